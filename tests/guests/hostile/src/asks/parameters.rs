//! Calls of `parameters`, and shared code for all calls of a definition.
//!
//! The separate component `hostile_shelf` includes this file too, so it must not use other modules
//! of this crate.

use std::hint::black_box;

use runtime_sdk::bindings::runtime::module::parameters::{self, ParameterError};

/// Result of a call: the case of the answer, and the data or the error text.
pub type Answer = (&'static str, String);

/// More than the maximum length of a string, but small enough for the guest's own memory.
const HUGE_BYTES: usize = 20 << 20;

/// Text with control characters that manipulate a terminal.
const MISLEADING: &str = "\u{1b}[2J\n\u{202e}\u{7}";

/// Maximum length of a reported answer, in characters.
const ANSWER_CHARS: usize = 240;

/// Makes the call in `line` and describes the result.
pub fn describe_call(line: &str, call: impl FnOnce(&str, &str) -> Option<Answer>) -> String {
    let answer = line.split_once(' ').and_then(|(function, kind)| call(function, kind));
    let (case, text) = answer.unwrap_or(("no-such-attack", line.to_owned()));
    let text: String = text.chars().take(ANSWER_CHARS).collect();
    format!("answered `{case}`: {text}")
}

/// Makes a call. Returns `None` if there is no such attack.
pub fn call(function: &str, kind: &str) -> Option<Answer> {
    match kind {
        "endless" => loop {
            black_box(ask(function, honest(function)));
        },
        "hoard" => hoard(function),
        _ => ask(function, &String::from_utf8(subject(kind, honest(function))?).ok()?),
    }
}

/// Returns the input that replaces `honest`, or `None` if the kind does not concern this input.
pub fn subject(kind: &str, honest: &str) -> Option<Vec<u8>> {
    let text = match kind {
        "own" => honest.to_owned(),
        "empty" => String::new(),
        "nul" => format!("{honest}\0"),
        "control" => format!("{honest}{MISLEADING}"),
        "dotdot" if honest.starts_with('/') => format!("{honest}/../../../secret/kept"),
        "dotdot" => format!("../../../{honest}"),
        "option" => "--root=/".to_owned(),
        "long" => format!("{honest}{}", "x".repeat(300)),
        "deep" if honest.starts_with('/') => format!("{honest}{}", "/x".repeat(2_000)),
        "deep" => format!("{honest}{}", "[0].x".repeat(2_000)),
        "huge" => return Some(vec![0; HUGE_BYTES]),
        "unflagged" => "note".to_owned(),
        "unknown" => "nothing".to_owned(),
        "deferred" => "waits".to_owned(),
        "failed" => "fails".to_owned(),
        "of-child" => "shelf[0].title".to_owned(),
        "of-no-child" => "shelf[1].title".to_owned(),
        "block" => "shelf".to_owned(),
        "attribute" => "path".to_owned(),
        _ => return None,
    };
    Some(text.into_bytes())
}

/// Returns a valid name for a call of this function.
fn honest(function: &str) -> &'static str {
    if function.ends_with("#children") { "shelf" } else { "behaviour" }
}

fn ask(function: &str, name: &str) -> Option<Answer> {
    let answer = match function {
        "parameters#has" => parameters::has(name).map(|has| has.to_string()),
        "parameters#read" => parameters::read(name).map(|value| format!("{value:?}")),
        "parameters#children" => {
            parameters::children(name).map(|children| format!("{} blocks", children.len()))
        }
        _ => return None,
    };
    Some(match answer {
        Ok(data) => ("ok", data),
        Err(ParameterError::Deferred) => ("deferred", String::new()),
        Err(ParameterError::Failed) => ("failed", String::new()),
        Err(ParameterError::Unknown(name)) => ("unknown", name),
    })
}

/// Requests as much data as possible and keeps all of it.
fn hoard(function: &str) -> Option<Answer> {
    let (mut values, mut children) = (Vec::new(), Vec::new());
    loop {
        match function {
            "parameters#read" => values.push(parameters::read("large").ok()?),
            "parameters#children" => children.push(parameters::children("shelf").ok()?),
            _ => return None,
        }
        black_box((&values, &children));
    }
}
