//! Health checks: programs that test if a converged resource works. The host runs them.
//!
//! The command comes from the manifest, not from the module. No intent is written, because a check
//! must not change anything. A check that cannot start is retried like one that fails, since its
//! dependencies may still be starting.
use std::time::Duration;

use crate::ending::Ending;
use host_access::text::{escape, truncate};
use host_base::native::{ProcessReport, ProcessStatus};
use host_functions::Node;
use runtime_model::health::HealthTime;
use runtime_model::health::{Health, HealthFormat, HealthReport, HealthStatus};
use runtime_model::report::{Outcome, ResourceReport, RunMode};
use serde_json::Value as Json;

/// Maximum length of a stored message, in bytes.
const MAX_MESSAGE_BYTES: usize = 1_000;

/// Runs the checks that are due `when`, if the resource is in its desired state. A plan only reports them as pending.
pub(super) fn check_resource(
    run: &super::WalkState,
    checks: &[Health],
    when: Option<HealthTime>,
    report: &mut ResourceReport,
) {
    let due: Vec<_> = checks.iter().filter(|check| check.when == when).cloned().collect();
    // No service runs while an image is built.
    if due.is_empty() || run.builds_image {
        return;
    }

    match (report.outcome, run.mode) {
        (Outcome::Unchanged | Outcome::WouldChange, RunMode::Noop) if !run.health_only => {
            report.health =
                Some(HealthReport { status: HealthStatus::Pending, tries: 0, message: None });
        }
        (Outcome::Unchanged | Outcome::Changed, _) => {
            let Some(found) = check_all(&run.node, &due) else { return };
            if !found.status.is_healthy() {
                let reason = format!("the health check is {}", found.status.as_str());
                Ending::FailedAfterwards(reason).write_to(report);
            }
            report.health =
                report.health.take().into_iter().chain([found]).max_by_key(|health| health.status);
        }
        _ => {}
    }
}

/// Runs all checks, and returns the worst result. With several, its message names each command that
/// is not ok. Blocks.
pub(crate) fn check_all(node: &Node, checks: &[Health]) -> Option<HealthReport> {
    let results: Vec<HealthReport> = checks.iter().map(|health| check(node, health)).collect();
    let mut worst = results.iter().max_by_key(|result| result.status)?.clone();

    if checks.len() > 1 {
        let named = |(health, result): (&Health, &HealthReport)| {
            format!(
                "`{}`: {}",
                escape_and_truncate(&health.command.join(" ")),
                result.message.as_deref().unwrap_or(result.status.as_str())
            )
        };
        let messages: Vec<String> = checks
            .iter()
            .zip(&results)
            .filter(|(_, result)| result.status != HealthStatus::Ok)
            .map(named)
            .collect();
        worst.message = (!messages.is_empty()).then(|| messages.join("; "));
    }

    Some(worst)
}

/// Runs the check until it succeeds or all tries are used.
pub(crate) fn check(node: &Node, health: &Health) -> HealthReport {
    let mut tries = 1;
    loop {
        let (status, message) = run_once(node, health);
        if status.is_healthy() || tries >= health.tries {
            return HealthReport { status, tries, message };
        }
        std::thread::sleep(Duration::from_millis(health.sleep_ms));
        tries += 1;
    }
}

fn run_once(node: &Node, health: &Health) -> (HealthStatus, Option<String>) {
    match host_functions::processes::check_health(
        node,
        &health.command,
        Duration::from_millis(health.timeout_ms),
    ) {
        Ok(report) => {
            node.known_secrets().note_output(&report.stdout);
            node.known_secrets().note_output(&report.stderr);

            let (status, mut message) = parse_result(health.format, &report);
            message.iter_mut().for_each(|text| node.known_secrets().mask(text));
            (status, message.map(|message| escape_and_truncate(&message)))
        }
        Err(error) => {
            let source = std::error::Error::source(&error)
                .map(|source| format!(": {source}"))
                .unwrap_or_default();
            (HealthStatus::Unknown, Some(escape_and_truncate(&format!("{error}{source}"))))
        }
    }
}

fn parse_result(format: HealthFormat, report: &ProcessReport) -> (HealthStatus, Option<String>) {
    let code =
        match report.ended {
            ProcessStatus::Exited(code) => code,
            ProcessStatus::Killed(signal) => {
                return (HealthStatus::Unknown, Some(format!("killed by signal {signal}")));
            }
            ProcessStatus::TimedOut => return (
                HealthStatus::Unknown,
                Some(
                    "timed out; raise `timeout` in the `health` block, or in `meta` of the role"
                        .to_owned(),
                ),
            ),
        };

    match format {
        HealthFormat::Exit => parse_exit_code(code, report),
        HealthFormat::Nagios => parse_nagios(code, &report.stdout),
        HealthFormat::Goss => parse_goss(code, &report.stdout),
    }
}

fn parse_exit_code(code: u8, report: &ProcessReport) -> (HealthStatus, Option<String>) {
    if code == 0 {
        return (HealthStatus::Ok, None);
    }
    let detail = if report.stderr.is_empty() {
        first_line(&report.stdout)
    } else {
        first_line(&report.stderr)
    };
    let detail = detail.map(|detail| format!(": {detail}")).unwrap_or_default();
    (HealthStatus::Critical, Some(format!("exited with code {code}{detail}")))
}

/// Parses the exit code and the first line of output, without the performance data after `|`.
fn parse_nagios(code: u8, stdout: &[u8]) -> (HealthStatus, Option<String>) {
    let status = match code {
        0 => HealthStatus::Ok,
        1 => HealthStatus::Warning,
        2 => HealthStatus::Critical,
        _ => HealthStatus::Unknown,
    };
    let line = first_line(stdout);
    (status, line.map(|line| line.split('|').next().unwrap_or_default().trim().to_owned()))
}

fn parse_goss(code: u8, stdout: &[u8]) -> (HealthStatus, Option<String>) {
    let answer: Option<Json> = serde_json::from_slice(stdout).ok();
    let count = |name: &str| answer.as_ref()?.get("summary")?.get(name)?.as_u64();
    match (count("failed-count"), count("test-count")) {
        (Some(0), Some(all)) if code == 0 && all > 0 => (HealthStatus::Ok, None),
        (Some(failed), Some(all)) => (
            HealthStatus::Critical,
            Some(format!("{failed} of {all} tests failed, exit code {code}")),
        ),
        _ => (
            HealthStatus::Unknown,
            Some("the output is not goss JSON: run goss with `--format json`".to_owned()),
        ),
    }
}

fn first_line(bytes: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(bytes);
    text.lines().map(str::trim).find(|line| !line.is_empty()).map(str::to_owned)
}

fn escape_and_truncate(text: &str) -> String {
    escape(&truncate(text, MAX_MESSAGE_BYTES))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(ended: ProcessStatus, stdout: &str, stderr: &str) -> ProcessReport {
        ProcessReport {
            blind_spot: None,
            sandbox_lacks: None,
            touched_watched: false,
            opened_moved_secret: None,
            ended,
            stdout: stdout.into(),
            stderr: stderr.into(),
            cut: false,
            left_processes: false,
            blocked: Vec::new(),
        }
    }

    #[test]
    fn read_parses_each_format() {
        let read = |format, code, stdout: &str| {
            parse_result(format, &report(ProcessStatus::Exited(code), stdout, ""))
        };
        assert_eq!(read(HealthFormat::Exit, 0, "x"), (HealthStatus::Ok, None));
        assert_eq!(
            read(HealthFormat::Exit, 1, "no\n"),
            (HealthStatus::Critical, Some("exited with code 1: no".into()))
        );
        assert_eq!(
            read(HealthFormat::Nagios, 1, "LOAD WARNING | a=1\nmore"),
            (HealthStatus::Warning, Some("LOAD WARNING".into()))
        );
        assert_eq!(read(HealthFormat::Nagios, 2, "").0, HealthStatus::Critical);
        assert_eq!(read(HealthFormat::Nagios, 4, "").0, HealthStatus::Unknown);
        let goss = |failed: u8, all: u8| {
            format!(r#"{{"results":[],"summary":{{"failed-count":{failed},"test-count":{all}}}}}"#)
        };
        assert_eq!(read(HealthFormat::Goss, 0, &goss(0, 2)).0, HealthStatus::Ok);
        assert_eq!(
            read(HealthFormat::Goss, 1, &goss(1, 2)),
            (HealthStatus::Critical, Some("1 of 2 tests failed, exit code 1".into()))
        );
        assert_eq!(
            read(HealthFormat::Goss, 0, &goss(0, 0)).0,
            HealthStatus::Critical,
            "no test has said anything"
        );
        assert_eq!(read(HealthFormat::Goss, 0, "fine").0, HealthStatus::Unknown);
    }

    #[test]
    fn unfinished_check_is_not_well() {
        for ended in [ProcessStatus::Killed(9), ProcessStatus::TimedOut] {
            assert!(!parse_result(HealthFormat::Exit, &report(ended, "", "")).0.is_healthy());
        }
    }
}
