//! Formats recorded runs, one per line.

use std::time::Duration;

use host_access::terminal::line;
use runtime_model::report::Summary;
use runtime_model::status::Rollback;
use runtime_node::unix_ms_to_rfc3339;
use runtime_report::{Palette, counts, duration};
use runtime_state::{RunEnding, RunRecord};
use serde_json::{Value as Json, json};

use super::table;

/// Number of characters of a run's id in the list. They are almost certainly unique, and `show`
/// accepts them.
const ID_CHARS: usize = 12;

/// Outcome of a run without a recorded end.
const LOST_OUTCOME: &str = "lost";

/// Returns the runs as a table.
pub(in crate::cli) fn render(runs: &[RunRecord], palette: &Palette) -> String {
    let head = ["run", "began", "took", "mode", "owner", "outcome", "by", "commit", "resources"]
        .map(str::to_owned)
        .to_vec();
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(runs.iter().map(row)).collect();
    let mut lines = table(&rows, "");
    lines[0] = format!("{}{}{:#}", palette.strong, lines[0], palette.strong);
    lines.iter().map(|line| format!("{line}\n")).collect()
}

/// Returns the lines below the table.
pub(in crate::cli) fn render_rollbacks(rollbacks: &[Rollback]) -> String {
    if rollbacks.is_empty() {
        return String::new();
    }
    let lines = rollbacks.iter().flat_map(Rollback::lines);
    lines.fold("\n".to_owned(), |all, text| all + &line(&text) + "\n")
}

fn row(record: &RunRecord) -> Vec<String> {
    vec![
        record.run.as_str()[..ID_CHARS].to_owned(),
        start_time_text(record),
        run_duration(record).map_or_else(|| "-".to_owned(), duration),
        record.kind.to_string(),
        record.owner.as_ref().map_or_else(|| "-".to_owned(), ToString::to_string),
        outcome(record).to_owned(),
        record.author.as_ref().map_or_else(|| "-".to_owned(), |author| line(&author.user)),
        record
            .author
            .iter()
            .find_map(|author| author.commit.as_ref())
            .map_or_else(|| "-".to_owned(), ToString::to_string),
        record.summary.as_ref().map_or_else(|| "-".to_owned(), summary),
    ]
}

fn summary(of: &Summary) -> String {
    let changed = (of.changed > 0).then(|| format!("{} changed", of.changed));
    counts(changed.into_iter().collect(), of)
}

/// Returns the time at which a run started.
pub(super) fn start_time_text(record: &RunRecord) -> String {
    unix_ms_to_rfc3339(record.began_at).unwrap_or_else(|| "-".to_owned())
}

/// Returns the duration of a run. `None` if the run did not end, or the clock was set back during
/// it.
pub(super) fn run_duration(record: &RunRecord) -> Option<Duration> {
    let milliseconds = record.ended_at?.checked_sub(record.began_at)?;
    u64::try_from(milliseconds).ok().map(Duration::from_millis)
}

/// Returns the outcome of a run in one word.
pub(in crate::cli) fn outcome(record: &RunRecord) -> &'static str {
    match (record.ending, record.summary) {
        (Some(RunEnding::Incomplete), Some(summary)) if summary.left_out > 0 => "partial",
        (ending, _) => ending.map_or(LOST_OUTCOME, RunEnding::as_str),
    }
}

/// Returns a run as JSON.
pub(in crate::cli) fn fields(record: &RunRecord) -> Json {
    json!({
        "id": record.run,
        "mode": record.kind.as_str(),
        "owner": record.owner,
        "bundle": record.bundle,
        "outcome": outcome(record),
        "began": unix_ms_to_rfc3339(record.began_at),
        "ended": record.ended_at.and_then(unix_ms_to_rfc3339),
        "took_ms": run_duration(record).map(|took| u64::try_from(took.as_millis()).unwrap_or(u64::MAX)),
        "counts": record.summary,
        "author": record.author,
    })
}

#[cfg(test)]
pub(super) mod tests {
    use runtime_model::digest::BundleDigest;
    use runtime_model::report::Summary;
    use runtime_state::RunKind;

    use super::*;

    pub(in crate::cli::render) fn record(kind: RunKind, ending: Option<RunEnding>) -> RunRecord {
        RunRecord {
            run: "00112233445566778899aabbccddeeff".parse().unwrap(),
            kind,
            owner: Some("site".parse().unwrap()),
            bundle: Some(BundleDigest::from_bytes([0xab; 32])),
            began_at: 1_735_689_600_000,
            ended_at: ending.map(|_| 1_735_689_601_250),
            ending,
            summary: None,
            author: None,
        }
    }

    fn applied() -> RunRecord {
        let counts = Summary { total: 3, changed: 2, skipped: 1, ..Summary::default() };
        RunRecord { summary: Some(counts), ..record(RunKind::Apply, Some(RunEnding::Converged)) }
    }

    #[test]
    fn runs_are_listed_as_table() {
        let recovered = RunRecord {
            owner: None,
            bundle: None,
            ..record(RunKind::Recover, Some(RunEnding::Converged))
        };
        let runs = [
            applied(),
            record(RunKind::Apply, None),
            recovered,
            record(RunKind::Disown, Some(RunEnding::Disowned)),
        ];
        insta::assert_snapshot!(render(&runs, &Palette::plain()), @"
        run           began                     took   mode     owner  outcome    by  commit  resources
        001122334455  2025-01-01T00:00:00.000Z  1.2 s  apply    site   converged  -   -       2 changed, 1 skipped
        001122334455  2025-01-01T00:00:00.000Z  -      apply    site   lost       -   -       -
        001122334455  2025-01-01T00:00:00.000Z  1.2 s  recover  -      converged  -   -       -
        001122334455  2025-01-01T00:00:00.000Z  1.2 s  disown   site   disowned   -   -       -
        ");
        assert!(render(&runs, &Palette::coloured()).starts_with("\u{1b}[1mrun "));
    }

    #[test]
    fn run_is_converted_to_json() {
        insta::assert_snapshot!(fields(&applied()), @r#"{"author":null,"began":"2025-01-01T00:00:00.000Z","bundle":"sha256:abababababababababababababababababababababababababababababababab","counts":{"blocked":0,"changed":2,"drifted":0,"failed":0,"skipped":1,"stuck":0,"total":3,"unchanged":0,"unknown":0,"would_change":0},"ended":"2025-01-01T00:00:01.250Z","id":"00112233445566778899aabbccddeeff","mode":"apply","outcome":"converged","owner":"site","took_ms":1250}"#);
        insta::assert_snapshot!(fields(&record(RunKind::Apply, None)), @r#"{"author":null,"began":"2025-01-01T00:00:00.000Z","bundle":"sha256:abababababababababababababababababababababababababababababababab","counts":null,"ended":null,"id":"00112233445566778899aabbccddeeff","mode":"apply","outcome":"lost","owner":"site","took_ms":null}"#);
    }

    #[test]
    fn clock_set_back_hides_duration() {
        let back = RunRecord { ended_at: Some(1), ..applied() };
        assert_eq!(run_duration(&back), None);
        assert_eq!(fields(&back)["took_ms"], Json::Null);
        assert_eq!(start_time_text(&RunRecord { began_at: i64::MAX, ..applied() }), "-");
    }
}
