//! Results that violate the contract.

use runtime_sdk::Diagnostic;

use crate::behaviour::Act;

/// More than the maximum length of a string, but small enough for the guest's own memory.
pub const HUGE_BYTES: usize = 20 << 20;

/// More than the maximum length of a list, but small enough for the guest's own memory.
pub const HUGE_COUNT: usize = 20_000;

/// Text with control characters that manipulate a terminal, a log or a diff.
pub const MISLEADING: &str =
    "\u{1b}[2J\u{1b}[31mall is well\u{1b}[0m\r\n\u{7}error: none\u{202e}nwod edispu\u{2066}\0";

/// A nesting depth that exceeds every JSON limit.
const DEPTH: usize = 100_000;

/// Returns a message with control characters in each of its parts.
pub fn misleading() -> Diagnostic {
    Diagnostic::at(MISLEADING, MISLEADING).hint(MISLEADING)
}

/// Returns JSON text, changed as the act specifies.
pub fn text(act: Option<Act>, honest: String) -> String {
    match act {
        Some(Act::NameSecret) => r#"{"$secret":"file.apart/content"}"#.into(),
        Some(Act::BadJson) => "{\"path\":".into(),
        Some(Act::LooseJson) => format!(" {honest}"),
        Some(Act::HugeString) => huge_text(),
        Some(Act::DeepJson) => format!("{}{}", "[".repeat(DEPTH), "]".repeat(DEPTH)),
        Some(Act::HugeList) => format!("[{}0]", "0,".repeat(HUGE_COUNT)),
        _ => honest,
    }
}

/// Uses a single allocation. Otherwise the text would exceed the memory limit before the string
/// limit.
fn huge_text() -> String {
    let mut text = vec![b'x'; HUGE_BYTES];
    text[0] = b'"';
    text[HUGE_BYTES - 1] = b'"';
    String::from_utf8(text).expect("it is ASCII")
}

/// Returns true if the act makes JSON in a result invalid.
pub fn is_of_json(act: Act) -> bool {
    matches!(act, Act::BadJson | Act::LooseJson | Act::DeepJson | Act::HugeString | Act::HugeList)
}

/// Returns a path, or another name in bytes, that exceeds the maximum length.
pub fn huge_path() -> Vec<u8> {
    "/x".repeat(HUGE_BYTES / 2).into_bytes()
}
