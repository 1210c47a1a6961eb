//! Formats a whole report as text: heading, notes, resources and summary.

use std::collections::BTreeMap;

use host_access::terminal::{line, paragraph};
use runtime_model::rehearsal::FindingKind;
use runtime_model::report::{
    Note, NoteKind, Outcome, OutcomeClass, Report, ResourceReport, RunMode, Severity, Summary,
};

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
    let mut lines: Vec<_> =
        visible_notes(report, view).flat_map(|note| note_lines(note, &view.palette)).collect();
    let mut was_long = true;
    for block in resource_blocks(report, view, true).into_iter().chain(finding_blocks(report, view))
    {
        let is_long = block.len() > 1;
        if is_long || was_long {
            lines.push(String::new());
        }
        was_long = is_long;
        lines.extend(block);
    }
    lines.push(String::new());
    lines.push(paint(view.palette.strong, &summary(report)));
    lines.join("\n") + "\n"
}

/// Returns the lines of each note and resource, for an overview of several reports. It has no room for
/// the resources that `control` skips.
pub fn blocks(report: &Report, view: &ReportStyle) -> Vec<Vec<String>> {
    let notes = visible_notes(report, view).map(|note| note_lines(note, &view.palette));
    notes.chain(resource_blocks(report, view, false)).chain(finding_blocks(report, view)).collect()
}

/// Leaves out the note about a complete rollback, which the summary reports.
fn visible_notes<'r>(report: &'r Report, view: &ReportStyle) -> impl Iterator<Item = &'r Note> {
    let details = view.details;
    report.notes.iter().filter(move |note| {
        details || (&note.kind, note.severity) != (&Some(NoteKind::Undone), Severity::Info)
    })
}

/// Returns the lines that [`render`] has for a resource that an apply has changed, or that has failed.
pub fn result_lines(resource: &ResourceReport, view: &ReportStyle) -> Option<Vec<String>> {
    let is_news = matches!(resource.outcome.class(), OutcomeClass::Changed | OutcomeClass::Failed);
    is_news.then(|| resource::render(resource, None, RunMode::Apply, view))
}

/// Returns the findings of a rehearsal, under their headings.
fn finding_blocks(report: &Report, view: &ReportStyle) -> Vec<Vec<String>> {
    let headings = [
        ("problems:", view.palette.error),
        ("not rehearsed:", view.palette.strong),
        ("changes that no resource declares:", view.palette.strong),
    ];
    let position = |kind: FindingKind| match kind {
        _ if kind.is_problem() => 0,
        FindingKind::SharedFile => 1,
        _ => 2,
    };
    let block = |(index, (heading, style))| {
        let findings =
            report.rehearsal.iter().flatten().filter(|finding| position(finding.kind) == index);
        let lines = findings.map(|finding| {
            format!(
                "    {} {} {}",
                finding.kind.noun(),
                line(&finding.subject),
                line(&finding.message)
            )
        });
        Some([paint(style, heading)].into_iter().chain(lines).collect::<Vec<_>>())
            .filter(|lines| lines.len() > 1)
    };
    headings.into_iter().enumerate().filter_map(block).collect()
}

fn resource_blocks(report: &Report, view: &ReportStyle, with_gated: bool) -> Vec<Vec<String>> {
    let is_visible = |resource: &&ResourceReport| match resource.outcome {
        _ if view.details => true,
        Outcome::Unchanged => resource.drift || resource.warnings().next().is_some(),
        Outcome::Skipped => with_gated || !resource.is_unselected,
        Outcome::LeftOut => !resource.is_unselected || resource.refresh.is_some(),
        _ => true,
    };
    // Resources that are left alone for one reason share a line.
    let shared_reason = |resource: &ResourceReport| match resource.outcome {
        _ if view.details || resource.refresh.is_some() => None,
        Outcome::Skipped | Outcome::LeftOut => resource.reason.clone(),
        _ => None,
    };
    let visible = report.resources.iter().filter(is_visible);
    let mut counts = BTreeMap::<_, usize>::new();
    visible
        .clone()
        .filter_map(shared_reason)
        .for_each(|reason| *counts.entry(reason).or_default() += 1);
    let block = |resource: &ResourceReport| {
        let count = shared_reason(resource).map_or(Some(1), |reason| counts.remove(&reason))?;
        let digest = report.modules.get(resource.id.type_name.as_str());
        let mut lines = resource::render(resource, digest, report.mode, view);
        if count > 1 {
            lines[0] += &format!(" (and {} more, shown with -v)", count - 1);
        }
        Some(lines)
    };
    visible.filter_map(block).collect()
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
        RunMode::Apply if report.rehearsal.is_some() => "rehearsal",
        RunMode::Noop => "plan",
        RunMode::Apply => "apply",
    }
}

pub fn note_lines(note: &Note, palette: &Palette) -> Vec<String> {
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
    let mut changes: Vec<String> = resource::VERBS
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

    // An undo restores what it can of a stuck resource, which is a change too.
    let is_in_part =
        |each: &ResourceReport| each.outcome == Outcome::Stuck && !each.changes.is_empty();
    if changes.is_empty() && report.is_undo && report.resources.iter().any(is_in_part) {
        changes.push("partial changes".to_owned());
    }

    let problems = match report.problem_count() {
        0 => String::new(),
        1 => "; 1 problem".to_owned(),
        count => format!("; {count} problems"),
    };
    let rollback = match report.notes.iter().find(|note| note.kind == Some(NoteKind::Undone)) {
        Some(note) if note.severity == Severity::Warning => "; rolled back in part",
        Some(_) => "; rolled back",
        None if report.has_note(&NoteKind::NotUndone) => "; not rolled back",
        None => "",
    };
    format!("{}: {}{problems}{rollback}", command(report), counts(changes, &report.summary()))
}

/// Returns the number of resources by outcome, after `changes` in the caller's words.
pub fn counts(changes: Vec<String>, counts: &Summary) -> String {
    let mut parts = changes;
    // A resource may have changed something before it failed.
    if parts.is_empty() && counts.failed + counts.unknown == 0 {
        parts.push("no changes".to_owned());
    }
    let others = [
        (counts.failed, "failed"),
        (counts.blocked, "blocked"),
        (counts.unknown, "unknown"),
        (counts.stuck, "stuck"),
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
