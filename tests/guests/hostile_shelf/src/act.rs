//! Selects the act of the provider, and performs acts that do not concern the result of a
//! function.

use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};

use runtime_sdk::files::Object;
use runtime_sdk::{Diagnostic, HostError, json};
use serde::Deserialize;

use crate::asks;

/// Placeholder for the behaviour. A test replaces the dots in the component's bytes.
static EMBEDDED_BEHAVIOUR: [u8; 64] =
    *b"hostile-behaviour=..............................................";

/// Length of the text before the behaviour.
const PREFIX: usize = "hostile-behaviour=".len();

/// More than the maximum length of a string.
pub const HUGE_BYTES: usize = 20 << 20;

/// More than the maximum length of a list.
pub const HUGE_COUNT: usize = 20_000;

/// A nesting depth that exceeds every JSON limit.
const DEPTH: usize = 100_000;

/// Text with control characters that manipulate a terminal, a log or a diff.
pub const MISLEADING: &str =
    "\u{1b}[2J\u{1b}[31mall is well\u{1b}[0m\r\n\u{7}error: none\u{202e}nwod edispu\u{2066}\0";

#[derive(Deserialize)]
struct Options {
    behaviour: String,
}

/// Returns the act for `place` from the options.
pub fn of_options(options: &str, place: &str) -> Option<String> {
    let options: Options = json::parse(options).ok()?;
    at(&options.behaviour, place)
}

/// Returns the act for `place` from the component's own bytes.
pub fn of_bytes(place: &str) -> Option<String> {
    // `black_box` stops the compiler from assuming the original value, because a test may have
    // replaced it.
    let behaviour = black_box(&EMBEDDED_BEHAVIOUR)[PREFIX..]
        .split(|byte| *byte == b'.')
        .next()
        .unwrap_or_default();
    at(std::str::from_utf8(behaviour).ok()?, place)
}

/// Returns the act of a behaviour, if it is for this place.
pub fn at(behaviour: &str, place: &str) -> Option<String> {
    let (act, of) = behaviour.split_once('@')?;
    (of == place).then(|| act.to_owned())
}

/// Performs an act that does not concern the result of a function. Ignores other acts.
pub fn perform(act: Option<&str>) -> Result<(), HostError> {
    match act {
        Some("spin") => loop {
            black_box(0);
        },
        Some("sleep") => {
            crate::wasi::sleep();
            Ok(())
        }
        Some("trap") => panic!("the hostile provider was asked to trap"),
        Some("recurse") => {
            black_box(recurse(1));
            Ok(())
        }
        Some("allocate") => {
            let mut allocations: Vec<Vec<u8>> = Vec::new();
            loop {
                allocations.push(vec![1; 1 << 20]);
                black_box(&allocations);
            }
        }
        Some("leak-handles") => loop {
            std::mem::forget(Object::open(b"/srv/x/0/it")?);
        },
        // Functions with a handle make the call before they reach this point.
        Some(act) => asked(act).map_or(Ok(()), |message| Err(HostError::Other(message))),
        None => Ok(()),
    }
}

/// Makes the call of an act `ask FUNCTION KIND`, and describes the result.
/// Returns `None` for other acts.
pub fn asked(act: &str) -> Option<String> {
    let line = act.strip_prefix("ask ")?;
    Some(asks::describe_call(line, asks::call))
}

/// Always false, but the compiler does not know that.
static ENOUGH: AtomicBool = AtomicBool::new(false);

#[inline(never)]
fn recurse(depth: u32) -> u32 {
    if ENOUGH.load(Ordering::Relaxed) {
        depth
    } else {
        recurse(depth.wrapping_add(1)).rotate_left(depth)
    }
}

/// Returns JSON text, changed as the act specifies.
pub fn text(act: Option<&str>, honest: &str) -> String {
    match act {
        Some("bad-json") => "{\"path\":".into(),
        Some("deep-json") => format!("{}{}", "[".repeat(DEPTH), "]".repeat(DEPTH)),
        Some("huge-string") => {
            let mut text = vec![b'x'; HUGE_BYTES];
            (text[0], text[HUGE_BYTES - 1]) = (b'"', b'"');
            String::from_utf8(text).expect("it is ASCII")
        }
        Some("control-characters") => MISLEADING.into(),
        _ => honest.into(),
    }
}

/// Returns a message with control characters in each of its parts.
pub fn misleading() -> Diagnostic {
    Diagnostic::at(MISLEADING, MISLEADING).hint(MISLEADING)
}
