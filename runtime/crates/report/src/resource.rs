//! Formats one resource of a report as text.

use std::time::Duration;

use anstyle::Style;
use host_access::PATH;
use host_access::terminal::{block, line, paragraph};
use runtime_model::digest::ComponentDigest;
use runtime_model::health::{HealthReport, HealthStatus};
use runtime_model::report::{
    Action, EffectClass, Failure, LogEntry, Outcome, OutcomeClass, Refresh, RefreshEnding,
    ResourceReport, RunMode,
};
use runtime_model::review::ReportedObject;

use super::amounts::{duration, size};
use super::palette::{Palette, paint};
use super::text::ReportStyle;
use super::{changes, commands, roles};

/// Maximum number of objects in the title of a built-in type.
const MAX_OBJECTS_IN_TITLE: usize = 6;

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

    let is_approved = view.is_approved && resource.outcome == Outcome::Changed;
    if !view.details && (is_approved || roles::is_folded(resource)) {
        if resource.health.as_ref().is_some_and(|health| health.status != HealthStatus::Ok) {
            lines.extend(health_line(resource, view));
        }
        lines.extend(log_lines(resource, view));
        return lines;
    }

    lines.extend(changes::lines(resource, view));
    lines.extend(commands::lines(resource, view));
    for change in &resource.changes {
        if changes::restates_command(change, resource) && resource.source.is_some() {
            lines.push(labelled(palette.strong, "because:", &change.reason));
        }
    }
    if let Some(reason) = &resource.incomplete_preview
        && (mode == RunMode::Noop || view.details)
    {
        let label =
            if resource.is_left_to_apply() { "the apply decides:" } else { "may change more:" };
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
    lines.extend(health_line(resource, view));
    lines.extend(resource.failure.iter().flat_map(|failure| failure_lines(failure, mode, view)));
    if view.details {
        let auxiliary = resource.objects.iter().filter(|object| object.is_auxiliary);
        let names: Vec<_> = auxiliary.map(|object| object_name(object, resource)).collect();
        if !names.is_empty() {
            lines.push(labelled(palette.dim, "may also use:", &names.join(", ")));
        }
        lines.push(labelled(palette.dim, "module:", &describe_module(resource, module)));
        lines.extend(resource_usage(resource).map(|words| labelled(palette.dim, "used:", &words)));
    }
    lines.extend(log_lines(resource, view));
    lines
}

/// A plan shows the command of a check instead.
fn health_line(resource: &ResourceReport, view: &ReportStyle) -> Option<String> {
    let health =
        resource.health.as_ref().filter(|health| health.status != HealthStatus::Pending)?;
    Some(labelled(view.palette.strong, "health:", &describe_health(health)))
}

/// The plan of a built-in role has only its warnings, since the reader cannot act on its other messages.
pub(super) fn log_lines(resource: &ResourceReport, view: &ReportStyle) -> Vec<String> {
    let has_only_warnings =
        !view.details && resource.outcome == Outcome::WouldChange && roles::is_folded(resource);
    let is_shown = |entry: &&LogEntry| !has_only_warnings || matches!(entry, LogEntry::Warning(_));

    let messages = resource.log.iter().filter(is_shown).flat_map(|entry| block(&entry.to_string()));
    messages.map(|message| labelled(view.palette.dim, "log:", &message)).collect()
}

/// Returns the name of an object, after its kind unless the reader knows that.
fn object_name(object: &ReportedObject, resource: &ResourceReport) -> String {
    match (object.kind.as_str(), object.name.as_str()) {
        ("process", "*") => "any program".to_owned(),
        ("process", name) => format!("the program {}", line(name)),
        (kind, name) if [PATH, "unit", resource.id.type_name.as_str()].contains(&kind) => {
            line(name)
        }
        (kind, name) => line(&format!("{kind} {name}")),
    }
}

/// Returns the main objects of a resource. A foreign module must not be able to push one out of the list.
pub(super) fn object_names(resource: &ResourceReport) -> String {
    let main = resource.objects.iter().filter(|object| !object.is_auxiliary);
    let mut names: Vec<_> = main.map(|object| object_name(object, resource)).collect();
    let mut seen = std::collections::BTreeSet::new();
    names.retain(|name| seen.insert(name.clone()));

    if !resource.is_foreign && names.len() > MAX_OBJECTS_IN_TITLE {
        let more = names.len() - MAX_OBJECTS_IN_TITLE;
        names.truncate(MAX_OBJECTS_IN_TITLE);
        return format!("{} and {more} more", names.join(", "));
    }
    names.join(", ")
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

    let objects = object_names(resource);
    let is_change = matches!(resource.outcome, Outcome::Changed | Outcome::WouldChange);
    match &resource.reason {
        Some(reason) if is_change && !objects.is_empty() => {
            title += &format!(": {objects} ({})", line(reason));
        }
        Some(reason) => title += &format!(": {}", line(reason)),
        None if !objects.is_empty() => title += &format!(": {objects}"),
        None => {}
    }
    if resource.drift {
        title += &paint(palette.warning, " (drift: changed since the last run)");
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

pub(super) fn symbol(resource: &ResourceReport, palette: &Palette) -> (&'static str, Style) {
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

pub(super) const VERBS: [ChangeVerb; 5] = [
    ("create", "created"),
    ("update", "updated"),
    ("replace", "replaced"),
    ("delete", "deleted"),
    ("refresh", "refreshed"),
];

pub(super) fn verb(resource: &ResourceReport) -> ChangeVerb {
    match resource.action {
        Action::Create => VERBS[0],
        Action::Update => VERBS[1],
        Action::Replace => VERBS[2],
        Action::Delete => VERBS[3],
        Action::Unchanged | Action::Skip if resource.refresh.is_some() => VERBS[4],
        Action::Unchanged | Action::Skip => VERBS[1],
    }
}

/// Returns the outcome in words that follow the name of the resource.
pub(super) fn words(resource: &ResourceReport) -> String {
    let fixed = match resource.outcome.class() {
        OutcomeClass::Changed => return verb(resource).1.to_owned(),
        OutcomeClass::WouldChange
            if resource.action == Action::Skip && resource.refresh.is_none() =>
        {
            "may be created or updated"
        }
        OutcomeClass::WouldChange if resource.is_left_to_apply() => {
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
    format!("{}{tries}{message}", health.status.as_str())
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
