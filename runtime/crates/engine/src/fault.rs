//! Converts errors of wasmtime to faults.
use std::time::{Duration, Instant};

use host_access::text::{escape, truncate};
use host_functions::log::Panic;
use wasmtime::Trap;

use super::error::Fault;

/// Maximum length of the description of a trap or panic, in bytes.
const MAX_MESSAGE_BYTES: usize = 300;

/// Returns a text of a guest or its worker, escaped and truncated.
pub(super) fn guest_text(text: &str) -> String {
    // Escaping makes a text longer, so the first cut only saves memory.
    let start = &text[..text.ceil_char_boundary(MAX_MESSAGE_BYTES + 1)];
    truncate(escape(start), MAX_MESSAGE_BYTES)
}

/// Returns the fault that ended a call. The call began at `started` with a deadline of `limit`.
/// `exceeded` is the limit that the store recorded.
pub(super) fn classify(
    error: &wasmtime::Error,
    exceeded: Option<Fault>,
    started: Instant,
    limit: Duration,
) -> Fault {
    if let Some(fault) = error.downcast_ref::<Fault>() {
        return fault.clone();
    }
    if let Some(Panic(message)) = error.downcast_ref() {
        // A guest that was refused memory may panic. The refusal is the cause.
        return exceeded.unwrap_or_else(|| Fault::Panic { message: guest_text(message) });
    }
    let trap = error.downcast_ref::<Trap>();
    if trap == Some(&Trap::Interrupt) || started.elapsed() >= limit && trap.is_none() {
        return Fault::Deadline { limit_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX) };
    }
    if trap == Some(&Trap::StackOverflow) {
        return Fault::Stack;
    }
    // A guest that was refused memory aborts with an unrelated trap. The refusal is the cause.
    if let Some(fault) = exceeded {
        return fault;
    }
    let message = trap.map_or_else(|| format!("{:#}", error.root_cause()), ToString::to_string);
    Fault::Trap { message: guest_text(&message) }
}
