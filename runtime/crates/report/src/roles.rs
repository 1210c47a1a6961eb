//! Folds what a built-in role creates into one line for each object. The user has written the arguments of the role,
//! and not its files, so the plan shows those arguments.

use std::collections::BTreeMap;

use host_access::terminal::{line, paragraph};
use runtime_model::ids::ResourceId;
use runtime_model::report::{Action, Outcome, ResourceReport};
use runtime_model::review::CommandPurpose;
use serde_json::Value as Json;

use super::palette::paint;
use super::text::ReportStyle;
use super::values::whole_value;
use super::{changes, commands, resource};

/// Maximum length of a role's command in its line, in characters.
const MAX_COMMAND_CHARS: usize = 160;

/// Returns true for a change by a built-in role that overwrites nothing.
pub(super) fn is_folded(resource: &ResourceReport) -> bool {
    resource.role_arguments.is_some()
        && matches!(resource.outcome, Outcome::Changed | Outcome::WouldChange)
        && !matches!(resource.action, Action::Delete | Action::Replace)
        && !resource.drift
        && !resource.changes.iter().any(|change| changes::overwrites(change, resource.action))
}

/// Returns the heading of a role with its arguments, and the lines of its folded resources.
pub(super) fn block(
    role: &ResourceId,
    resources: &[&ResourceReport],
    view: &ReportStyle,
) -> Vec<String> {
    let arguments: BTreeMap<_, _> =
        resources.iter().flat_map(|resource| resource.role_arguments.iter().flatten()).collect();
    let mut lines = heading(role, &arguments, view);

    // Several packages share a line.
    let is_package = |resource: &ResourceReport| {
        resource.action == Action::Create
            && resource.warnings().next().is_none()
            && resource.objects.first().is_some_and(|object| object.kind == "package")
    };
    let (packages, others): (Vec<&ResourceReport>, Vec<_>) =
        resources.iter().partition(|resource| is_package(resource));
    if let Some(first) = packages.first() {
        let names: Vec<_> = packages.iter().copied().map(resource::object_names).collect();
        lines.push(entry(first, &names.join(", "), view));
    }

    for resource in others {
        lines.push(entry(resource, &describe(resource), view));
        lines.extend(resource::log_lines(resource, view));
    }
    lines
}

fn heading(
    role: &ResourceId,
    arguments: &BTreeMap<&String, &Json>,
    view: &ReportStyle,
) -> Vec<String> {
    let mut values = Vec::new();
    let mut texts = Vec::new();
    for (path, value) in arguments {
        match value.as_str() {
            Some(text) if text.contains('\n') => {
                let label = format!("      {}:", line(path));
                texts.extend(paragraph(&label, &format!("\n{text}"), "        "));
            }
            _ => values.push(format!("{} = {}", line(path), whole_value(value))),
        }
    }

    let mut title = paint(view.palette.strong, &line(&role.to_string()));
    if !values.is_empty() {
        title += &format!(" with {}", values.join(", "));
    }
    [title].into_iter().chain(texts.into_iter().map(|text| text.trim_end().to_owned())).collect()
}

fn entry(resource: &ResourceReport, text: &str, view: &ReportStyle) -> String {
    let (symbol, style) = resource::symbol(resource, &view.palette);
    format!("{} {} {text}", paint(style, &format!("{symbol:>3}")), resource.id.type_name)
}

fn describe(resource: &ResourceReport) -> String {
    if let Some(command) = resource.commands_for(CommandPurpose::Change).next() {
        let text = commands::text(command);
        let text = match text.trim_end_matches(['\'', '\n']).lines().count() {
            1 if text.chars().count() <= MAX_COMMAND_CHARS => line(&text),
            1 => "a command of the role".to_owned(),
            count => format!("a script of the role, with {count} lines"),
        };
        return format!("{}: {text}", commands::place(command));
    }

    let mut text = resource::object_names(resource);
    if text.is_empty() {
        text = line(&resource.id.to_string());
    }
    match (&resource.incomplete_preview, &resource.refresh) {
        (Some(cause), _) if resource.is_left_to_apply() => text += &format!(" ({})", line(cause)),
        (_, Some(_)) if resource.changes.is_empty() => text += " (refresh)",
        _ => {}
    }

    // The report of a service has its values, and no file that the arguments would stand for.
    if resource.action == Action::Update {
        let value = |change: &runtime_model::report::Change| {
            Some(format!("{} = {}", line(&change.attribute), whole_value(change.after.as_ref()?)))
        };
        let values: Vec<_> = resource.changes.iter().filter_map(value).collect();
        text.extend((!values.is_empty()).then(|| format!(": {}", values.join(", "))));
    }
    text
}
