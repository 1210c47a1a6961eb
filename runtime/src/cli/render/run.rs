//! Formats a recorded run: the cause if it did not succeed, then everything that it found and did.

use host_access::terminal::{block, line, paragraph, shortened};
use runtime_command::count;
use runtime_model::status::Rollback;
use runtime_node::RunOnRecord;
use runtime_report::{FailureCause, Palette, ReportStyle, duration};
use runtime_state::journal::{JournalEntry, JournalEvent};
use runtime_state::{HeldClaim, RunEnding};
use serde_json::{Value as Json, json};

use super::history;
use super::history::{outcome, run_duration, start_time_text};

/// Maximum length of the cause at the top, in characters. Its resource shows the full text.
const MAX_CAUSE_CHARS: usize = 400;

/// Returns the run as text. If it did not succeed, the cause is on the second line and a hint
/// follows.
pub(in crate::cli) fn render(run: &RunOnRecord, report_style: &ReportStyle) -> String {
    let mut lines = vec![heading(run, &report_style.palette)];
    if let Some(cause) = cause(run) {
        let style = report_style.palette.error;
        lines.push(format!(
            "{style}cause:{style:#} {}",
            shortened(&line(&cause.message), MAX_CAUSE_CHARS)
        ));
        let style = report_style.palette.hint;
        lines.extend(
            cause
                .hint
                .iter()
                .flat_map(|hint| paragraph(&format!("{style}hint:{style:#}"), hint, "  ")),
        );
    }
    lines.extend(run.rollbacks.iter().flat_map(Rollback::lines).map(|text| line(&text)));
    lines.push(times(run));
    let body = match &run.report {
        Some(report) => runtime_report::body(report, report_style),
        None => journal(&run.entries),
    };
    lines.join("\n") + "\n" + &body
}

fn heading(run: &RunOnRecord, palette: &Palette) -> String {
    let record = &run.record;
    let name = format!("{}run {}{:#}", palette.strong, record.run, palette.strong);
    let owner = record.owner.as_ref().map(|owner| format!(" of `{owner}`")).unwrap_or_default();
    let style = match record.ending {
        Some(RunEnding::Converged | RunEnding::Disowned) => palette.strong,
        Some(RunEnding::Incomplete) => palette.warning,
        Some(RunEnding::Failed | RunEnding::Refused | RunEnding::Unresolved) | None => {
            palette.error
        }
    };
    format!("{name}: {}{owner}, {style}{}{style:#}", record.kind, outcome(record))
}

fn times(run: &RunOnRecord) -> String {
    let mut parts = Vec::new();
    parts.extend(run.report.as_ref().map(|report| format!("serial {}", report.serial)));
    parts.extend(run.record.bundle.as_ref().map(|bundle| format!("bundle {}", bundle.short())));
    parts.push(format!("began {}", start_time_text(&run.record)));
    parts.extend(run_duration(&run.record).map(|time| format!("took {}", duration(time))));
    parts.extend(run.record.author.as_ref().map(|author| format!("by {author}")));
    let selection = run.report.iter().map(|report| &report.selection);
    for (option, list) in
        selection.flat_map(|selection| [("--only", &selection.only), ("--skip", &selection.skip)])
    {
        parts.extend((!list.is_empty()).then(|| line(&format!("{option} {}", list.join(",")))));
    }
    parts.join(", ")
}

fn cause(run: &RunOnRecord) -> Option<FailureCause> {
    let Some(ending) = run.record.ending else { return Some(interruption_cause(run)) };
    if matches!(ending, RunEnding::Converged | RunEnding::Disowned) {
        return None;
    }
    let reported = run.report.as_ref().and_then(runtime_report::cause);
    reported.or_else(|| {
        let why = run
            .entries
            .iter()
            .rev()
            .find(|entry| entry.event == JournalEvent::RunEnded)?
            .detail
            .as_deref()?;
        let message = one_line(why);
        let hint = (ending == RunEnding::Unresolved).then(|| "run `runtime recover`".to_owned());
        Some(FailureCause { message, hint })
    })
}

/// Returns the first line, and the number of further lines.
fn one_line(text: &str) -> String {
    let lines = block(text);
    match lines.as_slice() {
        [] => String::new(),
        [only] => only.clone(),
        [first, more @ ..] => format!("{first} (and {} more)", more.len()),
    }
}

fn interruption_cause(run: &RunOnRecord) -> FailureCause {
    let began = "the run was interrupted: its process was killed, the machine stopped, or the state could not be written";
    match run.open.as_slice() {
        [] => FailureCause { message: began.to_owned(), hint: None },
        open => {
            let names: Vec<String> = open.iter().map(|id| format!("`{id}`")).collect();
            let message = format!("{began}; not recovered: {}", names.join(", "));
            FailureCause {
                message,
                hint: Some("apply the bundle again, or run `runtime recover`".to_owned()),
            }
        }
    }
}

/// Returns the journal as text, for a run without a report.
fn journal(entries: &[JournalEntry]) -> String {
    let disowned = entries.iter().filter(|entry| entry.event == JournalEvent::Disowned).count();
    let mut lines = vec![String::new()];
    lines.extend(entries.iter().filter_map(entry));
    if disowned > 0 {
        lines.push(String::new());
        lines.push(format!("disown: {} given up", count(disowned, "claim")));
    }
    if lines.len() == 1 { String::new() } else { lines.join("\n") + "\n" }
}

/// Returns an entry as text. `None` if the heading already contains its information.
fn entry(entry: &JournalEntry) -> Option<String> {
    match (&entry.event, &entry.resource) {
        (JournalEvent::Disowned, _) => {
            Some(format!("  {}", disowned_claim_text(entry.detail.as_deref().unwrap_or_default())))
        }
        (JournalEvent::Intent(event), Some(resource)) => {
            let why = entry
                .detail
                .as_deref()
                .map(|why| format!(": {}", one_line(why)))
                .unwrap_or_default();
            Some(format!("  {resource}: {}{why}", event.to_string().replace('_', " ")))
        }
        _ => None,
    }
}

/// Returns a disowned claim as text. `detail` is the claim as JSON, from the journal.
fn disowned_claim_text(detail: &str) -> String {
    serde_json::from_str(detail).map_or_else(|_| line(detail), |held| claim(&held))
}

/// Returns a claim and its resource as text.
pub(in crate::cli) fn claim(held: &HeldClaim) -> String {
    format!("{}: {}", held.resource, super::claim_text(&held.claim))
}

/// Returns the run as JSON, without its resources. Their records are written earlier, as in
/// `apply`.
pub(in crate::cli) fn fields(run: &RunOnRecord) -> Json {
    let cause = cause(run).map(|cause| json!({ "message": cause.message, "hint": cause.hint }));
    let entry = |entry: &JournalEntry| {
        let detail = match entry.event {
            JournalEvent::Disowned => {
                entry.detail.as_deref().and_then(|detail| serde_json::from_str::<Json>(detail).ok())
            }
            _ => entry.detail.as_deref().map(Json::from),
        };
        json!({ "event": entry.event.as_str(), "resource": entry.resource, "detail": detail })
    };
    let mut fields = json!({
        "run": history::fields(&run.record),
        "cause": cause,
        "open": run.open,
        "report": run.report.as_ref().map(runtime_report::conclusion),
        "journal": run.entries.iter().map(entry).collect::<Vec<Json>>(),
    });
    if !run.rollbacks.is_empty() {
        fields["rollbacks"] = json!(run.rollbacks);
    }
    fields
}

#[cfg(test)]
mod tests;
