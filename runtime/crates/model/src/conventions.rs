//! Reads desired states by the usual names of their fields, for decisions about deletion that span
//! resource types.

use serde_json::Value as Json;

use super::catalog::Claim;
use super::description::ABSENT;
use super::secret::slot_of;

/// Returns `value` with null for each slot, since the name of a slot contains the address of its
/// resource.
fn without_slots(value: &Json) -> Json {
    match value {
        _ if slot_of(value).is_ok_and(|slot| slot.is_some()) => Json::Null,
        Json::Array(items) => items.iter().map(without_slots).collect(),
        Json::Object(members) => {
            members.iter().map(|(name, member)| (name.clone(), without_slots(member))).collect()
        }
        value => value.clone(),
    }
}

/// Returns true if both states have the same value for each of `fields`, or none.
pub fn fields_match(fields: &[&str], one: &Json, other: &Json) -> bool {
    fields.iter().all(|field| without_slots(&one[field]) == without_slots(&other[field]))
}

/// Fields of a command that say where it runs.
pub const COMMAND_CONTEXT_FIELDS: [&str; 2] = ["directory", "environment"];

/// Returns true if two commands have the same effect, as far as their guards or their words say.
pub fn have_same_effect(one: &Json, other: &Json) -> bool {
    let has_guard = !one["creates"].is_null() || !one["unless"].is_null();
    fields_match(&["creates", "unless"], one, other)
        && fields_match(&COMMAND_CONTEXT_FIELDS, one, other)
        && (has_guard || fields_match(&["command"], one, other))
}

/// Returns the absolute paths that the `undo` of a command may remove.
pub fn undone_paths(command: &Json) -> Vec<String> {
    let arguments = command["undo"]
        .as_array()
        .into_iter()
        .flatten()
        .skip(1)
        .chain([&command["creates"]])
        .filter_map(Json::as_str);
    let words =
        arguments.flat_map(|text| text.split(|c: char| c.is_whitespace() || "\"';&|=".contains(c)));
    let absolute = |word: &str| match command["directory"].as_str() {
        _ if word.starts_with('/') => word.to_owned(),
        directory => format!(
            "{}/{}",
            directory.unwrap_or_default().trim_end_matches('/'),
            word.trim_start_matches("./")
        ),
    };
    let paths = words
        .filter(|word| !word.is_empty())
        .map(absolute)
        .map(|path| path.trim_end_matches(['/', '*', '.']).to_owned());
    paths.filter(|path| !path.is_empty()).collect()
}

/// Returns the keys, lines and blocks that a state declares for a file, line by line.
pub fn declared_lines(state: &Json) -> Vec<&str> {
    let texts = ["keys", "line", "content"].into_iter().flat_map(|name| {
        state[name].as_array().map_or(std::slice::from_ref(&state[name]), Vec::as_slice)
    });
    texts.filter_map(Json::as_str).flat_map(str::lines).map(str::trim).collect()
}

/// Returns true for a line of `/etc/sudoers` that gives somebody rights whom the system has not
/// given any.
pub fn is_sudo_rule(state: &Json) -> bool {
    let is_of_system = |word: &str| {
        word.starts_with(['#', '@'])
            || word.starts_with("Defaults")
            || word.ends_with("_Alias")
            || ["root", "%sudo", "%wheel", "%admin"].contains(&word)
    };
    let first_word = state["line"].as_str().and_then(|line| line.split_whitespace().next());
    state["path"] == "/etc/sudoers"
        && state["ensure"] != ABSENT
        && first_word.is_some_and(|word| !is_of_system(word))
}

/// Returns how many lines of `text` the removal of a declared line would remove. `None` if the
/// state declares none.
pub fn copies_of_line(state: &Json, text: impl FnOnce() -> Option<String>) -> Option<usize> {
    let (line, text) = (state["line"].as_str()?, text()?);
    let Some(header) = state["after"].as_str().filter(|after| after.starts_with('[')) else {
        return Some(text.lines().filter(|other| *other == line).count());
    };
    let section = text
        .lines()
        .skip_while(|other| other.trim() != header)
        .skip(1)
        .take_while(|other| !other.starts_with('['));
    Some(section.filter(|other| *other == line).count())
}

/// Returns true if a state needs the object of `claim`, such as its owner or its issuer.
pub fn refers_to(state: &Json, claim: &Claim) -> bool {
    let fields: &[&str] = match claim.domain.as_str() {
        "user" => &["owner", "user", "members"],
        "group" => &["group", "groups"],
        "path" => &["issuer", "issuer_key", "target"],
        _ => &[],
    };
    let mut values = fields.iter().flat_map(|name| {
        state[name].as_array().map_or(std::slice::from_ref(&state[name]), Vec::as_slice)
    });
    state["ensure"] != ABSENT
        && values.any(|value| value.as_str().is_some_and(|name| name.as_bytes() == claim.key.0))
}
