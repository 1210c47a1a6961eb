//! Describes what a command does, so that the host recognises it under another name.

use runtime_sdk::{CommandEffect, Value};
use serde_json::json;

use crate::desired::Desired;
use crate::word::Word;

/// Returns the words with null for each sensitive one, since the name of its slot contains the address
/// of the resource.
fn plain(words: &[Word]) -> Value {
    words.iter().map(|word| json!(word.plain())).collect()
}

pub fn of(desired: &Desired) -> CommandEffect {
    let variables = desired.variables().map(|(name, value)| json!([name, value.plain()]));
    let place = json!([desired.directory, Value::from_iter(variables)]);
    let command = plain(&desired.command);
    let unless = desired.unless.as_deref().map(plain);
    // With a guard, any command that satisfies the guard does the same work.
    let has_guard = desired.creates.is_some() || unless.is_some();
    let id = json!([desired.creates, unless, place, (!has_guard).then_some(&command)]);
    let marks = [
        ("command", Some(command)),
        ("undo", desired.undo.as_deref().map(plain)),
        ("unless", unless),
    ];
    let marks = marks.into_iter().filter_map(|(name, words)| Some(format!("{name} {}", words?)));
    CommandEffect {
        id: id.to_string(),
        place: place.to_string(),
        marks: marks.collect(),
        undo_paths: desired.undo.as_ref().map(|undo| undo_paths(undo, desired)),
    }
}

/// Returns `creates`, and each word in the arguments of `undo` as a path. An argument can be a script.
fn undo_paths(undo: &[Word], desired: &Desired) -> Vec<String> {
    let directory = desired.directory.as_deref().unwrap_or_default().trim_end_matches('/');
    let arguments = undo.iter().skip(1).filter_map(Word::plain).chain(desired.creates.as_deref());
    arguments
        .flat_map(|text| text.split(|c: char| c.is_whitespace() || "\"';&|=".contains(c)))
        .filter(|word| !word.is_empty())
        .map(|word| {
            if word.starts_with('/') {
                word.to_owned()
            } else {
                format!("{directory}/{}", word.trim_start_matches("./"))
            }
        })
        .map(|path| path.trim_end_matches(['/', '*', '.']).to_owned())
        .filter(|path| !path.is_empty())
        .collect()
}
