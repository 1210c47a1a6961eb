//! Runs programs of this computer that the test kit needs.

use std::ffi::OsStr;
use std::path::Path;
use std::process::Command;

/// Runs a program, which must succeed.
///
/// # Panics
/// If the program is missing or fails. The message contains its output, and `needs`, which
/// explains how to install it.
#[track_caller]
pub(crate) fn run<A: AsRef<OsStr>>(
    program: &str,
    arguments: impl IntoIterator<Item = A>,
    directory: &Path,
    needs: &str,
) {
    let output = Command::new(program).args(arguments).current_dir(directory).output();
    let output =
        output.unwrap_or_else(|error| panic!("`{program}` cannot be run ({error}): {needs}"));
    let output_text = [output.stdout, output.stderr].concat();
    let output_text = String::from_utf8_lossy(&output_text);
    let last: Vec<&str> = output_text.lines().rev().take(20).collect();
    let last: Vec<&str> = last.into_iter().rev().collect();
    assert!(
        output.status.success(),
        "`{program}` ended with {}: {needs}\n{}",
        output.status,
        last.join("\n")
    );
}
