//! Messages for the operator. The host escapes them and limits their length. Outside a component
//! they are discarded.

/// Writes a detail that is shown only on request.
pub fn debug(message: &str) {
    write(Level::Debug, message);
}

/// Writes information for the operator.
pub fn info(message: &str) {
    write(Level::Info, message);
}

/// Writes a warning that may need action by the operator.
pub fn warning(message: &str) {
    write(Level::Warning, message);
}

use crate::bindings::runtime::host::log::Level;

#[cfg(target_arch = "wasm32")]
fn write(level: Level, message: &str) {
    crate::bindings::runtime::host::log::write(level, message);
}

#[cfg(not(target_arch = "wasm32"))]
fn write(_level: Level, _message: &str) {}
