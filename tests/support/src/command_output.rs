//! Output of a command, as text that is equal on every machine.

use std::fmt;
use std::process::Output;
use std::sync::LazyLock;

use regex::{Regex, RegexBuilder};

/// Exit code and output of a command, with all variable parts replaced.
///
/// Its `Display` is meant for snapshots. The replaced parts are the test's directory, digests
/// (long and short), run IDs, times of day, durations, sizes and random names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommandOutput {
    /// Exit code, or `None` if a signal ended the command.
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}

/// Patterns and their replacements, applied in this order.
const REPLACEMENTS: &[(&str, &str)] = &[
    (r"sha256:[0-9a-f]{64}", "sha256:[digest]"),
    (r"\.bundle-[0-9A-Za-z]+\.tmp", ".bundle-[random].tmp"),
    (r"\b[0-9a-f]{32}\b", "[run]"),
    (r"\b[0-9a-f]{12}\b", "[short]"),
    (r"\b\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?Z", "[time]"),
    (r"files read: \d+", "files read: [count]"),
    (r#""duration_us":\d+"#, r#""duration_us":"[duration]""#),
    (r#""memory_used_bytes":\d+"#, r#""memory_used_bytes":"[size]""#),
    (r#""took_ms":\d+"#, r#""took_ms":"[duration]""#),
    (r"used: [\d.]+ \w+ of", "used: [duration] of"),
    (r"took [\d.]+ (ms|s)\b", "took [duration]"),
    (r#""size":\d+"#, r#""size":"[size]""#),
    (r"\b\d+ (B|KiB|MiB)\b", "[size]"),
];

/// [`REPLACEMENTS`], compiled. Classes of Unicode would slow each test down.
static PATTERNS: LazyLock<Vec<(Regex, &str)>> = LazyLock::new(|| {
    let compile =
        |pattern| RegexBuilder::new(pattern).unicode(false).build().expect("the pattern is valid");
    REPLACEMENTS.iter().map(|&(pattern, text)| (compile(pattern), text)).collect()
});

impl CommandOutput {
    /// Converts the output of a command that ran in the directory `home`.
    pub fn new(output: &Output, home: &str) -> Self {
        let computer = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let users = ["root", "unknown"].map(|user| format!("{user}@{computer}"));
        let text = |bytes: &[u8]| {
            let text = String::from_utf8_lossy(bytes).replace(home, "$TEST");
            let text = users.iter().fold(text, |text, user| text.replace(user, "[user]"));
            PATTERNS
                .iter()
                .fold(text, |text, (pattern, with)| pattern.replace_all(&text, *with).into_owned())
        };
        Self {
            code: output.status.code(),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }

    /// Checks that the command exited with 0.
    ///
    /// # Panics
    /// If it did not, with its whole output.
    #[track_caller]
    pub fn success(self) -> Self {
        self.exits_with(0)
    }

    /// Checks that the command exited with `code`.
    ///
    /// # Panics
    /// If it did not, with its whole output.
    #[track_caller]
    pub fn exits_with(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "{self}");
        self
    }
}

impl fmt::Display for CommandOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.code {
            Some(code) => writeln!(f, "exit {code}")?,
            None => writeln!(f, "ended by a signal")?,
        }
        for (name, text) in [("stdout", &self.stdout), ("stderr", &self.stderr)] {
            if !text.is_empty() {
                writeln!(f, "--- {name}\n{}", text.trim_end_matches('\n'))?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use super::*;

    fn output(stdout: &str, status: i32) -> CommandOutput {
        let output = Output {
            status: std::process::ExitStatus::from_raw(status),
            stdout: stdout.as_bytes().to_vec(),
            stderr: b"words".to_vec(),
        };
        CommandOutput::new(&output, "/tmp/abc")
    }

    #[test]
    fn variable_parts_are_replaced() {
        let long = "ab".repeat(32);
        let text = output(
            &format!(
                "/tmp/abc/x sha256:{long} {} {} 12 KiB 2025-01-01T00:00:00.5Z",
                &long[..32],
                &long[..12]
            ),
            0,
        );
        assert_eq!(
            text.to_string(),
            "exit 0\n--- stdout\n$TEST/x sha256:[digest] [run] [short] [size] [time]\n--- stderr\nwords\n"
        );
    }

    #[test]
    fn signal_has_no_exit_code() {
        assert!(output("", 9).to_string().starts_with("ended by a signal\n"));
    }

    #[test]
    #[should_panic(expected = "exit 1")]
    fn wrong_exit_code_shows_output() {
        let _ = output("", 256).success();
    }
}
