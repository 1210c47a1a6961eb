//! Formats the changed attributes of a resource, with their diffs.

use anstyle::Style;
use host_access::terminal::{block, line};
use runtime_model::asset::AssetRef;
use runtime_model::report::{Action, Change, ResourceReport};
use runtime_model::review::CommandPurpose;
use serde_json::Value as Json;

use super::palette::{Palette, paint};
use super::text::ReportStyle;
use super::values::{short_digest, value, whole_value};

/// Maximum number of added and removed lines of a diff without `-v`. Context does not count.
const MAX_DIFF_LINES: usize = 20;

/// Maximum width to which names are padded, in characters.
const MAX_NAME_COLUMN_CHARS: usize = 80;

/// Lists and maps that are longer together are shown item by item, in characters.
const MAX_COLLECTIONS_CHARS: usize = 90;

/// Start of the diff of a file that is new or empty.
const NEW_FILE_HEADER: &str = "@@ -0,0 ";

/// Returns the changed attributes with aligned values, followed by the diffs.
pub(super) fn lines(resource: &ResourceReport, view: &ReportStyle) -> Vec<String> {
    let (diffs, values): (Vec<&Change>, Vec<&Change>) = resource
        .changes
        .iter()
        .filter(|change| view.details || !is_implied(change, resource))
        .filter(|change| !restates_command(change, resource))
        .partition(|change| change.diff.is_some());

    let mut rows = Vec::new();
    for change in values {
        let mut own = item_rows(change, resource.action, view).unwrap_or_else(|| {
            vec![(line(&change.attribute), both_sides(change, resource.action, view))]
        });

        // A new object needs no reason for its values, and neither do two values that stand side by side.
        let is_obvious = change.reason.ends_with(" differs")
            && change.before.is_some()
            && change.after.is_some();
        own[0].1 += &reason(change, resource.action != Action::Create && !is_obvious, view);
        rows.extend(own);
    }
    let declared = resource.declared.iter();
    rows.extend(declared.map(|(name, value)| (line(name), format!("= {}", whole_value(value)))));

    let width = rows.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
    let width = width.min(MAX_NAME_COLUMN_CHARS);
    let rows = rows.into_iter().map(|(name, text)| format!("      {name:width$} {text}"));
    rows.chain(diffs.iter().flat_map(|change| diff_lines(change, resource, view))).collect()
}

/// Returns true for the change by which a type announces its command. The host's own line for the command is shown instead.
pub(super) fn restates_command(change: &Change, resource: &ResourceReport) -> bool {
    let names_object =
        resource.objects.iter().any(|object| change.attribute.ends_with(&object.name));
    change.before.is_none()
        && change.diff.is_none()
        && !names_object
        && resource.commands_for(CommandPurpose::Change).next().is_some()
}

/// Returns true if the change replaces or deletes something that the node has now.
pub(super) fn overwrites(change: &Change, action: Action) -> bool {
    match &change.diff {
        Some(diff) if diff.starts_with("@@") => !diff.starts_with(NEW_FILE_HEADER),
        Some(_) => action != Action::Create,
        None => action != Action::Create && change.before.is_some(),
    }
}

/// Returns true if the default output does not have all of the change.
pub(super) fn is_shown_in_part(change: &Change, view: &ReportStyle) -> bool {
    let is_cut =
        |side: &Option<Json>| side.as_ref().is_some_and(|json| value(json) != whole_value(json));
    match &change.diff {
        Some(diff) if !diff.starts_with("@@") => true,
        _ if view.details => false,
        Some(diff) => shown_line_count(&diff_body(diff), view) < diff_body(diff).len(),
        None => is_cut(&change.after) && item_rows(change, Action::Update, view).is_none(),
    }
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

fn both_sides(change: &Change, action: Action, view: &ReportStyle) -> String {
    let format_side = |side: &Option<Json>| match side {
        Some(json) if view.details => whole_value(&short_digest(json)),
        Some(json) => value(&short_digest(json)),
        None => "(none)".to_owned(),
    };
    match (&change.before, &change.after) {
        (None, None) => "= (changed)".to_owned(),
        (Some(_), _) if action != Action::Create => {
            format!("= {} -> {}", format_side(&change.before), format_side(&change.after))
        }
        _ => format!("= {}", format_side(&change.after)),
    }
}

/// Returns a row for each item in which two long lists or maps differ. Nobody finds one new item in two long lines.
fn item_rows(change: &Change, action: Action, view: &ReportStyle) -> Option<Vec<(String, String)>> {
    let after = change.after.as_ref()?;
    let before = if action == Action::Create { None } else { change.before.as_ref() };
    let length: usize = before.into_iter().chain([after]).map(|json| whole_value(json).len()).sum();
    if length <= MAX_COLLECTIONS_CHARS {
        return None;
    }

    let name = line(&change.attribute);
    let mut rows = Vec::new();
    match (before, after) {
        (None | Some(Json::Array(_)), Json::Array(new)) => {
            let old = before.and_then(Json::as_array).map_or(&[][..], Vec::as_slice);
            for (sign, items, others) in [("-=", old, &new[..]), ("+=", new, old)] {
                let own = items.iter().filter(|item| !others.contains(item));
                rows.extend(
                    own.map(|item| (name.clone(), format!("{sign} {}", whole_value(item)))),
                );
            }
        }
        (None | Some(Json::Object(_)), Json::Object(new)) => {
            let old = before.and_then(Json::as_object).cloned().unwrap_or_default();
            let dropped = old.keys().filter(|key| !new.contains_key(*key));
            for key in new.keys().chain(dropped).filter(|key| old.get(*key) != new.get(*key)) {
                let [before, after] = [&old, new].map(|members| members.get(key).cloned());
                let whole = ReportStyle { details: true, ..*view };
                let text = both_sides(&Change { before, after, ..change.clone() }, action, &whole);
                rows.push((format!("{name}.{}", line(key)), text));
            }
        }
        _ => {}
    }
    (!rows.is_empty()).then_some(rows)
}

fn reason(change: &Change, is_needed: bool, view: &ReportStyle) -> String {
    if !(view.details || is_needed) || change.reason.is_empty() {
        return String::new();
    }
    paint(view.palette.dim, &format!(" ({})", line(&change.reason)))
}

/// Returns the lines of a diff. The position says nothing for a new file.
fn diff_body(diff: &str) -> Vec<String> {
    let mut lines = block(diff);
    lines.retain(|text| !text.starts_with(NEW_FILE_HEADER));
    lines
}

fn shown_line_count(diff: &[String], view: &ReportStyle) -> usize {
    let mut changed = (0..diff.len()).filter(|&index| !diff[index].starts_with([' ', '@']));
    match changed.nth(MAX_DIFF_LINES) {
        // A single extra line is shown, because the line that counts it would need the same space.
        Some(first_hidden) if !view.details && changed.next().is_some() => first_hidden,
        _ => diff.len(),
    }
}

fn diff_lines(change: &Change, resource: &ResourceReport, view: &ReportStyle) -> Vec<String> {
    let main: Vec<_> = resource.objects.iter().filter(|object| !object.is_auxiliary).collect();
    let place = match (&change.path, main.as_slice()) {
        (Some(path), [only]) if only.name == *path => String::new(),
        (Some(path), _) => format!(" in {}", line(path)),
        (None, _) => String::new(),
    };
    let mut lines =
        vec![format!("      {}{place}:{}", line(&change.attribute), reason(change, false, view))];

    let diff = diff_body(change.diff.as_deref().unwrap_or_default());
    let line_count = shown_line_count(&diff, view);
    for text in &diff[..line_count] {
        lines.push(format!("        {}", paint(diff_style(text, &view.palette), text)));
    }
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
