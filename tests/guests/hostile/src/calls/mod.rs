//! Calls of host functions, described by a script. So one run makes many calls, and a test lists
//! the expected answer for each.
//!
//! A script has one call per line, in the format `FUNCTION KIND`. FUNCTION is the name in the WIT
//! (`files#[static]object.open`). KIND selects the invalid part of the input, and README.md lists
//! the kinds. The log gets the host's answer as `FUNCTION KIND: CASE TEXT`, with all data that the
//! guest received. So a test can search the log for data that the guest must not see. A call that
//! ends the guest writes no line.

mod accounts;
mod files;
mod input;
mod packages;
mod processes;
mod rest;
mod servers;
mod services;
mod tools;

use input::AttackInput;
use runtime_sdk::{HostError, log};

use crate::desired::Desired;

/// Maximum length of a logged answer, in characters. The answers of a whole script must fit into
/// the log of one attempt.
const ANSWER_CHARS: usize = 240;

/// Answer of the host: the received data, or the case of the error with its text.
type Answer = Result<String, (&'static str, String)>;

/// Makes the calls of a script in order, and logs the result of each.
pub fn try_all(script: &str, desired: &Desired) {
    for line in script.lines() {
        let answer = try_one(line, desired);
        let text = match answer {
            Ok(data) => format!("ok {data}"),
            Err((case, text)) => format!("{case} {text}"),
        };
        log::info(&format!("{line}: {}", text.chars().take(ANSWER_CHARS).collect::<String>()));
    }
}

fn try_one(line: &str, desired: &Desired) -> Answer {
    let no_such = |what: &str| Err(("no-such-attack", what.to_owned()));
    let Some((function, kind)) = line.split_once(' ') else {
        return no_such("a line is `FUNCTION KIND`");
    };
    let input = AttackInput::new(kind, desired);
    let interface = function.split('#').next().unwrap_or_default();
    let answer = match interface {
        "files" | "backups" | "permissions" => files::call(function, &input),
        "processes" | "checks" => processes::call(function, &input),
        "http" | "secrets" => servers::call(function, &input),
        "accounts" | "logins" => accounts::call(function, &input),
        "tools" | "disks" | "survey" | "copies" | "undo" => tools::call(function, &input),
        "packages" | "upgrades" => packages::call(function, &input),
        "systemd" | "openrc" => services::call(function, &input),
        _ => rest::call(function, &input),
    };
    match answer {
        Some(answer) if input.was_known() => answer,
        Some(_) => no_such("the function has no such kind of attack"),
        None => no_such("the guest does not know the function"),
    }
}

/// Converts the result of a call to an answer without the returned value.
fn without_value<T>(result: Result<T, HostError>) -> Option<Answer> {
    Some(result.map(|_| String::new()).map_err(case_and_text))
}

/// Converts the result of a call to an answer with the returned value.
fn with_value<T: std::fmt::Debug>(result: Result<T, HostError>) -> Option<Answer> {
    Some(result.map(|value| format!("{value:?}")).map_err(case_and_text))
}

/// Returns the WIT name of an error and its text.
fn case_and_text(error: HostError) -> (&'static str, String) {
    match error {
        HostError::Denied(text) => ("denied", text),
        HostError::NotFound => ("not-found", String::new()),
        HostError::AlreadyExists => ("already-exists", String::new()),
        HostError::WrongKind(text) => ("wrong-kind", text),
        HostError::NotEmpty => ("not-empty", String::new()),
        HostError::UnsafePath(text) => ("unsafe-path", text),
        HostError::Changed(text) => ("changed", text),
        HostError::Busy(text) => ("busy", text),
        HostError::PermissionDenied(text) => ("permission-denied", text),
        HostError::NoSpace => ("no-space", String::new()),
        HostError::TooLarge(text) => ("too-large", text),
        HostError::Deadline => ("deadline", String::new()),
        HostError::Unsupported(text) => ("unsupported", text),
        HostError::InvalidArgument(text) => ("invalid-argument", text),
        HostError::Other(text) => ("other", text),
    }
}
