//! Calls of `parameters`, and shared code for all calls of a definition.
//!
//! The separate component `hostile_shelf` includes this file too, so it must not use other modules
//! of this crate.

use std::hint::black_box;
use std::mem::ManuallyDrop;

use runtime_sdk::bindings::runtime::module::parameters::{Child, ParameterError, Parameters};

/// Result of a call: the case of the answer, and the data or the error text.
pub type Answer = (&'static str, String);

/// More than the maximum length of a string, but small enough for the guest's own memory.
const HUGE_BYTES: usize = 20 << 20;

/// Text with control characters that manipulate a terminal.
const MISLEADING: &str = "\u{1b}[2J\n\u{202e}\u{7}";

/// Maximum length of a reported answer, in characters.
const ANSWER_CHARS: usize = 240;

/// A number that no handle has.
const FORGED: u32 = 12_345;

/// The number of the first handle in an instance.
const GUESSED: u32 = 1;

/// Makes the call in `line` and describes the result.
pub fn describe_call(line: &str, call: impl FnOnce(&str, &str) -> Option<Answer>) -> String {
    let answer = line.split_once(' ').and_then(|(function, kind)| call(function, kind));
    let (case, text) = answer.unwrap_or(("no-such-attack", line.to_owned()));
    let text: String = text.chars().take(ANSWER_CHARS).collect();
    format!("answered `{case}`: {text}")
}

/// Makes a call on the handle with this number. Returns `None` if there is no such attack.
pub fn call(function: &str, kind: &str, handle: Option<u32>) -> Option<Answer> {
    let parameters = on(of_kind(kind, handle)?);
    match kind {
        "closed" => drop(ManuallyDrop::into_inner(on(parameters.handle()))),
        "endless" => loop {
            black_box(ask(function, &parameters, honest(function)));
        },
        "hoard" => return hoard(function, &parameters),
        "of-child" | "closed-child" => {
            let child = child(&parameters)?;
            if kind == "of-child" {
                return ask(function, &child, "title");
            }
            let number = child.handle();
            drop(child);
            return ask(function, &on(number), "title");
        }
        _ => {}
    }
    let name = String::from_utf8(subject(kind, honest(function))?).ok()?;
    ask(function, &parameters, &name)
}

/// Returns the number of the handle for a call of this kind.
pub fn of_kind(kind: &str, handle: Option<u32>) -> Option<u32> {
    match kind {
        "forged" => Some(FORGED),
        "guessed" => Some(GUESSED),
        _ => handle,
    }
}

/// Returns the input that replaces `honest`, or `None` if the kind does not concern this input.
pub fn subject(kind: &str, honest: &str) -> Option<Vec<u8>> {
    let text = match kind {
        "own" | "confused" | "closed" | "forged" | "guessed" => honest.to_owned(),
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
        "block" => "shelf".to_owned(),
        "attribute" => "path".to_owned(),
        _ => return None,
    };
    Some(text.into_bytes())
}

/// Returns a valid name for a call of this function.
fn honest(function: &str) -> &'static str {
    if function.ends_with(".children") { "shelf" } else { "behaviour" }
}

#[expect(unsafe_code, reason = "a handle can only be forged by going behind the bindings")]
fn on(number: u32) -> ManuallyDrop<Parameters> {
    // SAFETY: the handle may be invalid on purpose. The host must reject a number that it never
    // issued, or whose handle was returned.
    ManuallyDrop::new(unsafe { Parameters::from_handle(number) })
}

fn child(parameters: &Parameters) -> Option<Parameters> {
    parameters.children("shelf").ok()?.into_iter().next().map(|child: Child| child.parameters)
}

fn ask(function: &str, parameters: &Parameters, name: &str) -> Option<Answer> {
    let answer = match function {
        "parameters#[method]parameters.has" => parameters.has(name).map(|has| has.to_string()),
        "parameters#[method]parameters.read" => {
            parameters.read(name).map(|value| format!("{value:?}"))
        }
        "parameters#[method]parameters.children" => {
            parameters.children(name).map(|children| format!("{} blocks", children.len()))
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
fn hoard(function: &str, parameters: &Parameters) -> Option<Answer> {
    let (mut values, mut children) = (Vec::new(), Vec::new());
    loop {
        match function {
            "parameters#[method]parameters.read" => values.push(parameters.read("large").ok()?),
            "parameters#[method]parameters.children" => {
                children.push(parameters.children("shelf").ok()?)
            }
            _ => return None,
        }
        black_box((&values, &children));
    }
}
