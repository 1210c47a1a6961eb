//! Guest messages for the operator, limited in size and escaped.

#[cfg(target_os = "linux")]
mod host;
pub(crate) mod requests;

use host_access::text::escape;

/// Maximum size of a message after escaping, in bytes. A longer one is truncated and gets a note.
pub const MAX_MESSAGE_BYTES: usize = 4 * 1024;

/// Maximum size of all messages of an attempt, in bytes. Later messages are dropped, and one
/// warning says so.
pub const MAX_TOTAL_BYTES: usize = 64 * 1024;

/// Replaces the message of a guest that has read a secret.
pub const WITHHELD_MESSAGE: &str =
    "the module's message is withheld, because it has read a file that holds a secret";

/// Error that ends a call in which the guest panicked. Contains the guest's message.
#[derive(Debug, thiserror::Error)]
#[error("the module panicked")]
pub struct Panic(pub String);

/// Severity of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// For the author of the module.
    Debug,
    /// For the operator.
    Info,
    /// A problem that the operator should look at.
    Warning,
}

/// One message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// Severity of the message.
    pub level: Level,
    /// Escaped text: at most [`MAX_MESSAGE_BYTES`] bytes, and a note if it was truncated.
    pub text: String,
}

/// Messages of one attempt, up to [`MAX_TOTAL_BYTES`] bytes.
#[derive(Debug, Clone, Default)]
pub struct LogBook {
    lines: Vec<Line>,
    bytes: usize,
    full: bool,
}

impl LogBook {
    /// Returns the messages, oldest first.
    pub fn lines(&self) -> &[Line] {
        &self.lines
    }

    /// Removes all messages and returns those for the operator.
    pub(crate) fn take_operator_messages(&mut self) -> Vec<Line> {
        self.lines.drain(..).filter(|line| line.level != Level::Debug).collect()
    }

    /// Adds the messages of a provider, which are already escaped.
    pub(crate) fn join(&mut self, other: &mut LogBook) {
        for line in std::mem::take(&mut other.lines) {
            self.add(line.level, &line.text);
        }
    }

    /// Adds a message and returns the stored line, or `None` if the log is full.
    pub(crate) fn add(&mut self, level: Level, message: &str) -> Option<&Line> {
        if self.full {
            return None;
        }
        let text = escape_and_truncate(message);
        // An empty message counts as one byte, or their number would be unlimited.
        self.bytes += text.len().max(1);
        if self.bytes > MAX_TOTAL_BYTES {
            self.full = true;
            let text = format!(
                "further messages are dropped: a resource can log at most {MAX_TOTAL_BYTES} bytes"
            );
            self.lines.push(Line { level: Level::Warning, text });
        } else {
            self.lines.push(Line { level, text });
        }
        self.lines.last()
    }
}

/// Escapes the message and truncates it to [`MAX_MESSAGE_BYTES`] bytes.
fn escape_and_truncate(message: &str) -> String {
    let end = message.floor_char_boundary(MAX_MESSAGE_BYTES);
    // Escaping makes text longer, so the limit applies again to the result.
    let escaped = escape(&message[..end]);
    let length = escaped.floor_char_boundary(MAX_MESSAGE_BYTES);
    if end == message.len() && length == escaped.len() {
        return escaped;
    }
    format!("{} (truncated: the message had {} bytes)", &escaped[..length], message.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_escaped_and_truncated() {
        let mut book = LogBook::default();
        assert_eq!(
            book.add(Level::Info, "a\u{1b}]0;x\u{7}\nb").unwrap().text,
            "a\\u{1b}]0;x\\u{7}\\u{a}b"
        );
        let long = "é".repeat(MAX_MESSAGE_BYTES);
        let text = &book.add(Level::Info, &long).unwrap().text;
        assert!(text.ends_with("(truncated: the message had 8192 bytes)"), "{text}");
        assert!(text.len() < MAX_MESSAGE_BYTES + 64);
        let controls = "\u{1b}".repeat(MAX_MESSAGE_BYTES);
        assert!(book.add(Level::Info, &controls).unwrap().text.len() < MAX_MESSAGE_BYTES + 64);
    }

    #[test]
    fn take_returns_operator_messages_once() {
        let mut book = LogBook::default();
        for (level, text) in [(Level::Debug, "a"), (Level::Info, "b"), (Level::Warning, "c")] {
            book.add(level, text);
        }
        let levels: Vec<_> = book.take_operator_messages().iter().map(|line| line.level).collect();
        assert_eq!(levels, [Level::Info, Level::Warning]);
        assert!(book.take_operator_messages().is_empty());
        for _ in 0..100 {
            book.add(Level::Info, &"x".repeat(MAX_MESSAGE_BYTES));
            book.take_operator_messages();
        }
        assert!(book.add(Level::Info, "x").is_none(), "taking makes no room");
    }

    #[test]
    fn full_log_adds_one_warning() {
        let mut book = LogBook::default();
        for _ in 0..100 {
            book.add(Level::Debug, &"x".repeat(MAX_MESSAGE_BYTES));
        }
        assert_eq!(book.lines().len(), MAX_TOTAL_BYTES / MAX_MESSAGE_BYTES + 1);
        assert!(book.lines().last().unwrap().text.starts_with("further messages are dropped"));
        let mut empty = LogBook::default();
        for _ in 0..2 * MAX_TOTAL_BYTES {
            empty.add(Level::Debug, "");
        }
        assert_eq!(empty.lines().len(), MAX_TOTAL_BYTES + 1, "empty messages are bounded too");
    }
}
