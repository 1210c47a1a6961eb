//! What all commands share: their environment, errors, exit codes and output. It knows no command line.
#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

pub mod environment;
pub mod error;
pub mod exit;
pub mod files;
pub mod interrupts;
pub mod live;
#[cfg(target_os = "linux")]
pub mod manifest;
pub mod markdown;
pub mod observe;
pub mod output;
pub mod printer;
pub mod program;
#[cfg(target_os = "linux")]
pub mod progress;
pub mod question;
pub mod settings;
#[cfg(target_os = "linux")]
pub mod signals;
pub mod wrap;

use runtime_language::diagnostic::Diagnostic;
use runtime_model::report::{Note, Severity};

/// Returns the number and its noun, in the plural unless the number is 1.
pub fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Returns the flags that are set.
pub fn set_flags<const N: usize>(flags: [(&str, bool); N]) -> impl Iterator<Item = String> {
    flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag.to_owned())
}

/// Returns a warning of the compiler as a note of a report.
pub fn warning_note(diagnostic: &Diagnostic) -> Note {
    let position = diagnostic.span.as_ref().map(|span| format!(" ({span})")).unwrap_or_default();
    warning(format!("{}{position}", diagnostic.summary), diagnostic.hint.as_deref())
}

pub fn warning(message: String, hint: Option<&str>) -> Note {
    Note { kind: None, severity: Severity::Warning, message, hint: hint.map(str::to_owned) }
}
