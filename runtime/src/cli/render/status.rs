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
        || (status.runs.is_empty() && !status.is_changing)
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
                problems.extend(disown_hints(status).map(|text| format!("{host}: {text}")));
                cells(status)
            }
            Err(error) => {
                problems.push(format!("{host}: {error}"));
                vec![["-", "-", "-", "no answer"].map(str::to_owned)]
            }
        };
        // Each further manifest of the host has a row of its own.
        for (index, cells) in cells.into_iter().enumerate() {
            let first = if index == 0 { *host } else { "" };
            rows.push(
                [first].into_iter().chain(cells.iter().map(String::as_str)).map(line).collect(),
            );
        }
    }
    let gap = (!problems.is_empty()).then(String::new);
    table(&rows, "")
        .into_iter()
        .chain(gap)
        .chain(problems.iter().map(|problem| line(problem)))
        .map(|line| line + "\n")
        .collect()
}

/// One of several manifests may be a forgotten experiment, which would keep the server from ever being in order.
fn disown_hints(status: &ServerStatus) -> impl Iterator<Item = String> {
    let runs = if status.runs.len() > 1 { status.runs.as_slice() } else { &[] };
    let open = runs.iter().filter(|run| ["failed", "undone"].contains(&run.outcome.as_str()));
    open.map(|LastRun { owner, .. }| {
        format!("apply `{owner}` again, or give that manifest up with `runtime disown {owner}`")
    })
}

/// Returns the cells for each manifest of a host, and at least one row.
fn cells(status: &ServerStatus) -> Vec<[String; 4]> {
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
    let worst = health(status).map(|worst| worst.as_str().to_owned());
    let mut of_host = Some([
        if status.reboot.is_some() { "needed" } else { "no" }.to_owned(),
        list(worst.into_iter().chain(good_news).collect(), "no checks"),
    ]);

    let by = |run: &LastRun| run.by.clone().unwrap_or_else(|| "-".to_owned());
    let mut runs: Vec<_> = status.runs.iter().map(|last| (run(last), by(last))).collect();
    if runs.is_empty() {
        let text = if status.is_changing { "running now" } else { "never" };
        runs.push((text.to_owned(), "-".to_owned()));
    }

    let row = |(run, by)| {
        let [reboot, health] = of_host.take().unwrap_or_default();
        [run, by, reboot, health]
    };
    runs.into_iter().map(row).collect()
}
