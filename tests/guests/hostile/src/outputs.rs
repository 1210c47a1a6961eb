//! Outputs of the guest, valid or changed by the act.

use runtime_sdk::files::Object;

use crate::acts::WRITTEN;
use crate::behaviour::Act;

/// More than the maximum size of all outputs, but less than that of JSON text.
const HUGE_OUTPUT: usize = 2 << 20;

/// Returns true if the act changes only outputs.
pub fn spoils(act: Option<Act>) -> bool {
    matches!(
        act,
        Some(
            Act::WrongOutput
                | Act::MoreOutputs
                | Act::FewerOutputs
                | Act::NoOutputs
                | Act::HugeOutputs
                | Act::SlotOutput
        )
    )
}

/// Returns the outputs as JSON. `stamp` must not contain characters that JSON escapes.
pub fn of(act: Option<Act>, stamp: &str) -> Option<String> {
    let token = r#""token":"never-to-be-seen""#;
    Some(match act {
        Some(Act::NoOutputs) => return None,
        Some(Act::WrongOutput) => format!(r#"{{"stamp":1,{token}}}"#),
        Some(Act::MoreOutputs) => format!(r#"{{"more":"x","stamp":"{stamp}",{token}}}"#),
        Some(Act::FewerOutputs) => format!(r#"{{"stamp":"{stamp}"}}"#),
        Some(Act::HugeOutputs) => format!(r#"{{"stamp":"{}",{token}}}"#, "x".repeat(HUGE_OUTPUT)),
        Some(Act::SlotOutput) => format!(r#"{{"stamp":{{"$secret":"x"}},{token}}}"#),
        _ => format!(r#"{{"stamp":"{stamp}",{token}}}"#),
    })
}

/// Returns the stamp for the content that `apply` writes.
pub fn written_stamp() -> &'static str {
    std::str::from_utf8(WRITTEN).unwrap_or_default().trim_end()
}

/// Returns the stamp for the content at a path: its letters, digits, spaces and dashes.
pub fn found(path: &[u8]) -> String {
    let content = Object::open(path).and_then(|object| object.read(0, 64)).unwrap_or_default();
    let text = String::from_utf8_lossy(&content);
    text.chars().filter(|c| c.is_ascii_alphanumeric() || matches!(c, ' ' | '-')).collect()
}
