//! Formats a whole report as text: heading, notes, resources and summary.

use std::collections::BTreeMap;

use host_access::terminal::{line, paragraph};
use runtime_model::report::{Note, Outcome, Report, ResourceReport, RunMode, Severity, Summary};

use super::palette::{Palette, paint};
use super::resource;

/// Display options of a report.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReportStyle {
    pub palette: Palette,
    /// Adds unchanged resources, reasons, modules, whole diffs and the time and memory used (`-v`).
    pub details: bool,
}

/// Returns the report as text. The last line is the summary.
pub fn render(report: &Report, view: &ReportStyle) -> String {
    format!("{}\n{}", heading(report, view), body(report, view))
}

/// Returns the report without its heading.
pub fn body(report: &Report, view: &ReportStyle) -> String {
    let mut lines = Vec::new();
    for note in &report.notes {
        lines.extend(note_lines(note, &view.palette));
    }
    let is_visible = |resource: &&ResourceReport| {
        resource.outcome != Outcome::Unchanged
            || resource.drift
            || resource.has_warning()
            || view.details
    };
    let mut was_long = true;
    let skipped_group = |each: &ResourceReport| {
        let (group, _) =
            each.id.split_key().filter(|_| each.outcome == Outcome::Skipped && !view.details)?;
        Some((group, each.reason.clone()))
    };
    let mut skipped = BTreeMap::<_, usize>::new();
    report
        .resources
        .iter()
        .filter_map(skipped_group)
        .for_each(|group| *skipped.entry(group).or_default() += 1);
    for each in report.resources.iter().filter(is_visible) {
        // The first skipped instance of a `for_each` stands for the others.
        let Some(count) = skipped_group(each).map_or(Some(1), |group| skipped.remove(&group))
        else {
            continue;
        };
        let digest = report.modules.get(each.id.type_name.as_str());
        let mut resource = resource::render(each, digest, report.mode, view);
        if count > 1 {
            resource[0] += &format!(" (and {} more of its `for_each`)", count - 1);
        }
        let is_long = resource.len() > 1;
        if is_long || was_long {
            lines.push(String::new());
        }
        was_long = is_long;
        lines.extend(resource);
    }
    lines.push(String::new());
    lines.push(paint(view.palette.strong, &summary(report)));
    lines.join("\n") + "\n"
}

fn heading(report: &Report, view: &ReportStyle) -> String {
    let name = format!("{} of {}", command(report), report.owner);
    let heading = paint(view.palette.strong, &name);
    if !view.details || report.is_undo {
        return heading;
    }
    let run = report.run.as_ref().map(|run| format!("run {run}, ")).unwrap_or_default();
    format!(
        "{heading} ({run}serial {}, bundle {}, files read: {})",
        report.serial,
        report.bundle.short(),
        report.files_read
    )
}

fn command(report: &Report) -> &'static str {
    match report.mode {
        RunMode::Noop if report.is_undo => "planned undo",
        RunMode::Apply if report.is_undo => "undo",
        RunMode::Noop => "plan",
        RunMode::Apply => "apply",
    }
}

fn note_lines(note: &Note, palette: &Palette) -> Vec<String> {
    let (word, style) = match note.severity {
        Severity::Info => ("note:", palette.strong),
        Severity::Warning => ("warning:", palette.warning),
    };
    let mut lines = vec![format!("{} {}", paint(style, word), line(&note.message))];
    lines.extend(
        note.hint.iter().flat_map(|hint| {
            paragraph(&format!("  {}", paint(palette.hint, "hint:")), hint, "    ")
        }),
    );
    lines
}

/// Returns a line that counts the outcomes: `plan: 2 to create, 1 failed, 5 unchanged`.
pub fn summary(report: &Report) -> String {
    let changes: Vec<String> = resource::VERBS
        .into_iter()
        .filter_map(|verb| {
            let is_counted = |each: &&ResourceReport| {
                matches!(each.outcome, Outcome::Changed | Outcome::WouldChange)
                    && resource::verb(each) == verb
            };
            let count = report.resources.iter().filter(is_counted).count();
            let words = match report.mode {
                RunMode::Noop => format!("{count} to {}", verb.0),
                RunMode::Apply => format!("{count} {}", verb.1),
            };
            (count > 0).then_some(words)
        })
        .collect();
    format!("{}: {}", command(report), counts(changes, &report.summary()))
}

/// Returns the number of resources by outcome, after `changes` in the caller's words.
pub fn counts(changes: Vec<String>, counts: &Summary) -> String {
    let mut parts = if changes.is_empty() { vec!["no changes".to_owned()] } else { changes };
    let others = [
        (counts.failed, "failed"),
        (counts.refused, "refused"),
        (counts.unresolved, "unresolved"),
        (counts.unmet, "blocked"),
        (counts.no_provider, "without a provider"),
        (counts.cannot_plan, "cannot be planned"),
        (counts.not_reached, "not reached"),
        (counts.kept, "kept"),
        (counts.skipped, "skipped"),
        (counts.unchanged, "unchanged"),
    ];
    parts.extend(
        others
            .iter()
            .filter(|(count, _)| *count > 0)
            .map(|(count, word)| format!("{count} {word}")),
    );
    parts.join(", ")
}
