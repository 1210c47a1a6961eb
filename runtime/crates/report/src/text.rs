//! Formats a whole report as text: heading, notes, resources and summary.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use host_access::terminal::{line, paragraph};
use runtime_model::ids::ResourceId;
use runtime_model::rehearsal::FindingKind;
use runtime_model::report::{
    Note, NoteKind, Outcome, OutcomeClass, Report, ResourceReport, RunMode, Severity, Summary,
};

use super::palette::{Palette, paint};
use super::review::Review;
use super::{commands, resource, roles};

/// Display options of a report.
#[derive(Debug, Clone, Copy, Default)]
pub struct ReportStyle {
    pub palette: Palette,
    /// Adds unchanged resources, reasons, modules, whole diffs and the time and memory used (`-v`).
    pub details: bool,
    /// Leaves out the changes of an apply whose plan the user has just approved.
    pub is_approved: bool,
}

/// Returns the report as text. The last line is the summary.
pub fn render(report: &Report, view: &ReportStyle) -> String {
    format!("{}\n{}", heading(report, view), body(report, view))
}

/// Returns the report without its heading.
pub fn body(report: &Report, view: &ReportStyle) -> String {
    let mut lines: Vec<_> =
        visible_notes(report, view).flat_map(|note| note_lines(note, &view.palette)).collect();
    let blocks =
        resource_blocks(report, view, true).into_iter().chain(finding_blocks(report, view));

    let mut was_long = true;
    for block in blocks {
        let is_long = block.len() > 1;
        if is_long || was_long {
            lines.push(String::new());
        }
        was_long = is_long;
        lines.extend(block);
    }

    if !lines.is_empty() {
        lines.push(String::new());
    }
    lines.extend(Review::of(report, view).lines(view));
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

/// Returns true if the default output has an entry for the resource.
fn is_news(resource: &ResourceReport, with_gated: bool) -> bool {
    let has_warning = resource.warnings().next().is_some();
    let is_of_builtin_role = resource.role_arguments.is_some();
    match resource.outcome {
        Outcome::Unchanged => {
            let has_new_command =
                resource.commands.iter().any(|command| commands::is_news(command, resource));
            resource.drift || has_warning || (has_new_command && !is_of_builtin_role)
        }
        // A built-in role declares what only some servers need. But the user must hear of an argument without effect.
        Outcome::Skipped if let Some(arguments) = &resource.role_arguments => {
            has_warning || !(resource.is_unselected || arguments.is_empty())
        }
        Outcome::Skipped => with_gated || !resource.is_unselected,
        Outcome::LeftOut => !resource.is_unselected || resource.refresh.is_some(),
        _ => true,
    }
}

/// Returns the visible resources of each role together, in the order in which the roles first occur.
fn groups<'r>(
    report: &'r Report,
    view: &ReportStyle,
    with_gated: bool,
) -> Vec<(Option<ResourceId>, Vec<&'r ResourceReport>)> {
    let mut positions = BTreeMap::new();
    let mut groups = Vec::new();
    for resource in report.resources.iter().filter(|each| view.details || is_news(each, with_gated))
    {
        let role = resource.id.role();
        let position = *positions.entry(role.clone()).or_insert(groups.len());
        if position == groups.len() {
            groups.push((role, Vec::new()));
        }
        groups[position].1.push(resource);
    }
    groups
}

/// Returns the reason for which a resource is left alone, if other resources may share its line.
fn shared_skip<'r>(resource: &'r ResourceReport, view: &ReportStyle) -> Option<&'r String> {
    let is_skipped = matches!(resource.outcome, Outcome::Skipped | Outcome::LeftOut);
    let has_more =
        view.details || resource.refresh.is_some() || resource.warnings().next().is_some();
    if is_skipped && !has_more { resource.reason.as_ref() } else { None }
}

fn resource_blocks(report: &Report, view: &ReportStyle, with_gated: bool) -> Vec<Vec<String>> {
    let groups = groups(report, view, with_gated);
    let mut skip_counts = BTreeMap::<_, usize>::new();
    for reason in
        groups.iter().flat_map(|(_, group)| group).filter_map(|each| shared_skip(each, view))
    {
        *skip_counts.entry(reason).or_default() += 1;
    }

    let mut blocks = Vec::new();
    let mut shared_doubts = BTreeSet::new();
    for (role, mut resources) in groups {
        if let Some(role) = role
            && report.mode == RunMode::Noop
            && !view.details
        {
            let folded: Vec<_> = resources.extract_if(.., |each| roles::is_folded(each)).collect();
            blocks.extend((!folded.is_empty()).then(|| roles::block(&role, &folded, view)));
        }

        for resource in resources {
            let count =
                shared_skip(resource, view).map_or(Some(1), |reason| skip_counts.remove(reason));
            let Some(count) = count else { continue };

            // Each package would repeat that the index is fetched first.
            let mut resource = Cow::Borrowed(resource);
            if !view.details
                && !resource.prerequisites.is_empty()
                && !resource.is_left_to_apply()
                && !shared_doubts.insert(resource.incomplete_preview.clone())
            {
                resource.to_mut().incomplete_preview = None;
            }

            let digest = report.modules.get(resource.id.type_name.as_str());
            let mut lines = resource::render(&resource, digest, report.mode, view);
            if count > 1 {
                lines[0] += &format!(" (and {} more, shown with -v)", count - 1);
            }
            blocks.push(lines);
        }
    }
    blocks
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
                    && !each.is_left_to_apply()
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
    if parts.is_empty() && counts.failed + counts.unknown + counts.undecided == 0 {
        parts.push("no changes".to_owned());
    }
    let others = [
        (counts.undecided, "left to the apply"),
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
