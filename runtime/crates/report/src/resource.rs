//! Formats one resource of a report as text.

use std::time::Duration;

use anstyle::Style;
use host_access::terminal::{block, line, paragraph};
use runtime_model::asset::AssetRef;
use runtime_model::digest::ComponentDigest;
use runtime_model::health::{HealthReport, HealthStatus};
use runtime_model::report::{
    Action, Change, EffectClass, Failure, Outcome, OutcomeClass, Refresh, RefreshEnding,
    ResourceReport, RunMode,
};
use serde_json::Value as Json;

use super::amounts::{duration, size};
use super::palette::{Palette, paint};
use super::text::ReportStyle;
use super::values::{short_digest, value};

/// Maximum number of diff lines without `-v`.
const MAX_DIFF_LINES: usize = 20;

/// Maximum number of resources that are named as triggers of a refresh without `-v`.
const MAX_TRIGGERS: usize = 5;

/// Returns the lines of one resource. `module` is the component of its type.
pub(super) fn render(
    resource: &ResourceReport,
    module: Option<&ComponentDigest>,
    mode: RunMode,
    view: &ReportStyle,
) -> Vec<String> {
    let palette = &view.palette;
    let mut lines = vec![title(resource, palette)];
    lines.extend(change_lines(resource, view));
    if let Some(reason) = &resource.incomplete_preview
        && (mode == RunMode::Noop || view.details)
    {
        let label = if resource.is_undecided { "the apply decides:" } else { "may change more:" };
        lines.push(labelled(palette.strong, label, reason));
    }
    lines
        .extend(resource.irreversible.iter().map(|why| labelled(palette.warning, "no undo:", why)));
    for action in &resource.prerequisites {
        // Each package would repeat a shared action, such as the update of the index.
        let words = describe_action(action);
        if view.details || words == *action {
            lines.push(labelled(palette.strong, "first:", &words));
        }
    }
    lines.extend(
        resource
            .refresh
            .iter()
            .map(|refresh| labelled(palette.strong, "refresh:", &describe_refresh(refresh, view))),
    );
    lines.extend(
        resource
            .health
            .iter()
            .map(|health| labelled(palette.strong, "health:", &describe_health(health))),
    );
    lines.extend(resource.failure.iter().flat_map(|failure| failure_lines(failure, mode, view)));
    if view.details {
        lines.push(labelled(palette.dim, "module:", &describe_module(resource, module)));
        lines.extend(resource_usage(resource).map(|words| labelled(palette.dim, "used:", &words)));
    }
    for message in resource.log.iter().flat_map(|entry| block(&entry.to_string())) {
        lines.push(labelled(palette.dim, "log:", &message));
    }
    lines
}

/// Returns the time and memory that the attempt used, with its limits. `None` if there was no
/// attempt.
fn resource_usage(resource: &ResourceReport) -> Option<String> {
    let took = duration(Duration::from_micros(resource.duration_us));
    let Some(limits) = resource.limits else {
        return (resource.duration_us > 0).then_some(took);
    };
    let deadline = duration(Duration::from_millis(limits.deadline_ms));
    let memory = format!("{} of {}", size(limits.memory_used_bytes), size(limits.memory_bytes));
    Some(format!("{took} of {deadline}, {memory}"))
}

/// Returns the key of a shared action in words, without its version.
fn describe_action(key: &str) -> String {
    match key {
        "package.refresh_index.v1" => "update the package index".to_owned(),
        "systemd.daemon_reload.v1" => "reload systemd".to_owned(),
        _ => key.to_owned(),
    }
}

fn labelled(style: Style, label: &str, text: &str) -> String {
    format!("      {} {}", paint(style, label), line(text))
}

fn title(resource: &ResourceReport, palette: &Palette) -> String {
    let (symbol, style) = symbol(resource, palette);
    let id = paint(palette.strong, &line(&resource.id.to_string()));
    let mut title = format!("{} {id} {}", paint(style, &format!("{symbol:>3}")), words(resource));
    if let Some(provider) = &resource.provider
        && resource.outcome == Outcome::WouldChange
    {
        title += &paint(palette.dim, &format!(" by {provider}"));
    }
    if resource.drift {
        title += &paint(palette.warning, " (drift: changed since the last run)");
    }
    if let Some(reason) = &resource.reason {
        title += &format!(": {}", line(reason));
    }
    title
}

fn describe_module(resource: &ResourceReport, module: Option<&ComponentDigest>) -> String {
    let digest = module.map(|digest| format!(" {}", digest.short())).unwrap_or_default();
    let provider =
        resource.provider.as_ref().map(|name| format!(", provider {name}")).unwrap_or_default();
    format!("{}{digest}{provider}", resource.id.type_name)
}

fn describe_refresh(refresh: &Refresh, view: &ReportStyle) -> String {
    let limit = if view.details { usize::MAX } else { MAX_TRIGGERS };
    let named: Vec<String> =
        refresh.because_of.iter().take(limit).map(ToString::to_string).collect();
    let changed = match refresh.because_of.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more, shown with -v", named.join(", ")),
    };
    let ending = match refresh.ending {
        RefreshEnding::Would => "planned",
        RefreshEnding::Refreshed => "done",
        RefreshEnding::Handled => "included in this change",
        RefreshEnding::Suppressed => "not needed",
        RefreshEnding::Owed => "pending until the next run",
    };
    format!("{ending}, triggered by {changed}")
}

fn symbol(resource: &ResourceReport, palette: &Palette) -> (&'static str, Style) {
    match resource.outcome.class() {
        OutcomeClass::Changed | OutcomeClass::WouldChange => match resource.action {
            Action::Create => ("+", palette.create),
            Action::Update | Action::Unchanged | Action::Skip => ("~", palette.update),
            Action::Replace => ("-/+", palette.delete),
            Action::Delete => ("-", palette.delete),
        },
        OutcomeClass::Unchanged => ("=", palette.dim),
        OutcomeClass::Failed => ("!", palette.error),
        OutcomeClass::Skipped => (">", palette.dim),
        OutcomeClass::Blocked | OutcomeClass::Unknown | OutcomeClass::Stuck => {
            ("?", palette.warning)
        }
    }
}

/// Verb for a change: infinitive and past participle.
pub(super) type ChangeVerb = (&'static str, &'static str);

pub(super) const VERBS: [ChangeVerb; 6] = [
    ("create", "created"),
    ("update", "updated"),
    ("replace", "replaced"),
    ("delete", "deleted"),
    ("refresh", "refreshed"),
    ("change", "changed"),
];

pub(super) fn verb(resource: &ResourceReport) -> ChangeVerb {
    match resource.action {
        Action::Create => VERBS[0],
        Action::Update => VERBS[1],
        Action::Replace => VERBS[2],
        Action::Delete => VERBS[3],
        Action::Unchanged | Action::Skip if resource.refresh.is_some() => VERBS[4],
        Action::Unchanged | Action::Skip => VERBS[5],
    }
}

/// Returns the outcome in words that follow the name of the resource.
pub(super) fn words(resource: &ResourceReport) -> String {
    let fixed = match resource.outcome.class() {
        OutcomeClass::Changed => return verb(resource).1.to_owned(),
        OutcomeClass::WouldChange if resource.is_undecided => {
            return format!("may be {}", verb(resource).1);
        }
        OutcomeClass::WouldChange => return format!("will be {}", verb(resource).1),
        OutcomeClass::Unchanged => "is unchanged",
        OutcomeClass::Skipped => "is skipped",
        OutcomeClass::Failed => "failed",
        OutcomeClass::Blocked => "is blocked",
        OutcomeClass::Unknown if resource.outcome == Outcome::NotRehearsed => "is not rehearsed",
        OutcomeClass::Unknown => "has an unknown result",
        OutcomeClass::Stuck => "is stuck",
    };
    fixed.to_owned()
}

fn describe_health(health: &HealthReport) -> String {
    let tries =
        if health.tries > 1 { format!(" after {} tries", health.tries) } else { String::new() };
    let message = health.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
    match health.status {
        HealthStatus::Pending => "checked after the change".to_owned(),
        status => format!("{}{tries}{message}", status.as_str()),
    }
}

/// Maximum width to which names are padded, in characters.
const MAX_NAME_COLUMN_CHARS: usize = 80;

/// Returns the changed attributes with aligned values, followed by the diffs.
fn change_lines(resource: &ResourceReport, view: &ReportStyle) -> Vec<String> {
    let (diffs, values): (Vec<&Change>, Vec<&Change>) = resource
        .changes
        .iter()
        .filter(|change| view.details || !is_implied(change, resource))
        .partition(|change| change.diff.is_some());
    let width = values
        .iter()
        .map(|change| line(&change.attribute).chars().count())
        .max()
        .unwrap_or(0)
        .min(MAX_NAME_COLUMN_CHARS);
    // A new object needs no reason for its values.
    let values = values.into_iter().map(|change| {
        // Neither do two values that stand side by side.
        let is_obvious = change.reason.ends_with(" differs")
            && change.before.is_some()
            && change.after.is_some();
        let is_explained = resource.action != Action::Create && !is_obvious;
        let attribute = line(&change.attribute);
        format!(
            "      {attribute:width$} = {}{}",
            describe_change(change, resource.action),
            reason(change, is_explained, view)
        )
    });
    values.chain(diffs.iter().flat_map(|change| diff_lines(change, view))).collect()
}

/// Returns true if the change says nothing that the action does not: `ensure` is `present` after a
/// creation and `absent` after a deletion, and a new file has content.
fn is_implied(change: &Change, resource: &ResourceReport) -> bool {
    let action = resource.action;
    let after = change.after.as_ref().and_then(Json::as_str).unwrap_or_default();
    match action {
        Action::Create if change.diff.is_none() && after.parse::<AssetRef>().is_ok() => true,
        Action::Create => {
            let is_default = after == "present" || after == resource.id.type_name.as_str();
            (change.attribute == "ensure" && is_default)
                || (change.after.is_none() && change.diff.is_none())
        }
        Action::Delete => change.attribute == "ensure" && after == "absent",
        _ => false,
    }
}

fn describe_change(change: &Change, action: Action) -> String {
    let format_side = |side: &Option<Json>| {
        side.as_ref().map_or_else(|| "(none)".to_owned(), |json| value(&short_digest(json)))
    };
    match (&change.before, &change.after) {
        (None, None) => "(changed)".to_owned(),
        (None, _) => format_side(&change.after),
        _ if action == Action::Create => format_side(&change.after),
        _ => format!("{} -> {}", format_side(&change.before), format_side(&change.after)),
    }
}

fn reason(change: &Change, is_needed: bool, view: &ReportStyle) -> String {
    if !(view.details || is_needed) || change.reason.is_empty() {
        return String::new();
    }
    paint(view.palette.dim, &format!(" ({})", line(&change.reason)))
}

fn diff_lines(change: &Change, view: &ReportStyle) -> Vec<String> {
    let mut lines =
        vec![format!("      {}:{}", line(&change.attribute), reason(change, false, view))];
    let mut diff = block(change.diff.as_deref().unwrap_or_default());
    // The position says nothing for a new file.
    diff.retain(|text| !text.starts_with("@@ -0,0 "));
    let limit = if view.details { usize::MAX } else { MAX_DIFF_LINES };
    // A single extra line is shown, because the line that counts it would need the same space.
    let line_count = if diff.len() <= limit.saturating_add(1) { diff.len() } else { limit };
    lines.extend(
        diff[..line_count]
            .iter()
            .map(|text| format!("        {}", paint(diff_style(text, &view.palette), text))),
    );
    if line_count < diff.len() {
        let more = format!("        ({} more lines, shown with -v)", diff.len() - line_count);
        lines.push(paint(view.palette.dim, &more));
    }
    lines
}

fn diff_style(text: &str, palette: &Palette) -> Style {
    match text.as_bytes().first() {
        Some(b'+') => palette.create,
        Some(b'-') => palette.delete,
        Some(b'@') => palette.hint,
        _ => Style::new(),
    }
}

fn failure_lines(failure: &Failure, mode: RunMode, view: &ReportStyle) -> Vec<String> {
    let palette = &view.palette;
    let labelled_paragraph = |style, label, text: &str| {
        paragraph(&format!("      {}", paint(style, label)), text, "        ")
    };
    let attribute =
        failure.attribute.as_ref().map(|attribute| format!("{attribute}: ")).unwrap_or_default();
    let mut lines =
        labelled_paragraph(palette.error, "error:", &format!("{attribute}{}", failure.message));
    lines.extend(
        failure.hint.iter().flat_map(|hint| labelled_paragraph(palette.hint, "hint:", hint)),
    );
    if mode == RunMode::Apply && (view.details || failure.effect != EffectClass::BeforeChange) {
        lines.push(labelled(palette.strong, "state:", describe_effect(failure.effect)));
    }
    if view.details {
        let limit =
            failure.limit.as_ref().map(|limit| format!(", limit {limit}")).unwrap_or_default();
        let phase = failure.phase.as_str();
        lines.push(labelled(
            palette.dim,
            "where:",
            &format!("module {}, phase {phase}{limit}", failure.module),
        ));
    }
    lines
}

fn describe_effect(effect: EffectClass) -> &'static str {
    match effect {
        EffectClass::BeforeChange => "nothing was changed",
        EffectClass::PartialChange => "partly changed",
        EffectClass::UnknownOutcome => "unknown, may have changed",
        EffectClass::PartialChangeUnknown => "partly changed; the rest is unknown",
    }
}

#[cfg(test)]
mod tests;
