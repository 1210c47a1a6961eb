//! Formats the status of servers as one table.

use host_access::terminal::line;
#[cfg(target_os = "linux")]
use runtime_command::exit::Exit;
use runtime_fleet::age;
use runtime_model::health::HealthStatus;
use runtime_model::status::{CheckStatus, LastRun, Rollback, ServerStatus};

use super::table;

fn health(status: &ServerStatus) -> Option<HealthStatus> {
    status.checks.iter().map(|check| check.status).max()
}

/// Returns 1 for a server on which something is broken, and 3 for one that needs a person soon.
#[cfg(target_os = "linux")]
pub(in crate::cli) fn exit(status: &ServerStatus) -> Exit {
    let has_run =
        |outcomes: &[&str]| status.runs.iter().any(|run| outcomes.contains(&run.outcome.as_str()));
    if health(status) > Some(HealthStatus::Warning) || has_run(&["failed", "lost", "unresolved"]) {
        Exit::Failed
    } else if health(status) == Some(HealthStatus::Warning)
        || status.reboot.is_some()
        || status.runs.is_empty()
        || has_run(&["incomplete", "partial", "undone"])
    {
        Exit::NotConverged
    } else {
        Exit::Done
    }
}

/// Returns a row for each host, and below them each problem. A host without a status has its error.
pub(in crate::cli) fn render(hosts: &[(&str, Result<ServerStatus, String>)]) -> String {
    let mut rows = vec![["host", "last run", "by", "reboot", "health"].map(str::to_owned).to_vec()];
    let mut problems = Vec::new();
    for (host, status) in hosts {
        let cells = match status {
            Ok(status) => {
                let failing = status.checks.iter().filter(|check| check.status != HealthStatus::Ok);
                problems.extend(failing.map(|CheckStatus { resource, status, message }| {
                    format!("{host}: {resource}: {}", message.as_deref().unwrap_or(status.as_str()))
                }));
                let rollbacks = status.rollbacks.iter().flat_map(Rollback::lines);
                problems.extend(rollbacks.map(|text| format!("{host}: {text}")));
                cells(status)
            }
            Err(error) => {
                problems.push(format!("{host}: {error}"));
                ["-", "-", "-", "no answer"].map(str::to_owned)
            }
        };
        rows.push([(*host).to_owned()].into_iter().chain(cells).map(|cell| line(&cell)).collect());
    }
    let gap = (!problems.is_empty()).then(String::new);
    table(&rows, "")
        .into_iter()
        .chain(gap)
        .chain(problems.iter().map(|problem| line(problem)))
        .map(|line| line + "\n")
        .collect()
}

fn cells(status: &ServerStatus) -> [String; 4] {
    let list = |texts: Vec<String>, none: &str| {
        if texts.is_empty() { none.to_owned() } else { texts.join("; ") }
    };
    let run = |LastRun { owner, began, outcome, .. }: &LastRun| match status.runs.len() {
        1 => format!("{outcome} {}", age(*began)),
        _ => format!("{owner}: {outcome} {}", age(*began)),
    };
    let good_news = status
        .checks
        .iter()
        .filter(|check| check.status == HealthStatus::Ok)
        .filter_map(|check| check.message.clone());
    [
        list(status.runs.iter().map(run).collect(), "never"),
        list(status.runs.iter().filter_map(|run| run.by.clone()).collect(), "-"),
        if status.reboot.is_some() { "needed" } else { "no" }.to_owned(),
        list(
            health(status)
                .map(|worst| worst.as_str().to_owned())
                .into_iter()
                .chain(good_news)
                .collect(),
            "no checks",
        ),
    ]
}
