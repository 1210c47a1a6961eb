//! Makes text from guests and from the node safe to print. Escaped text cannot move the cursor,
//! hide text or start a new line.

use std::error::Error;

/// Returns true if `c` could mislead a reader of a terminal or log. These are control characters,
/// line and paragraph separators, and bidi controls.
pub fn needs_escape(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{061c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{feff}')
}

/// Escapes every character for which [`needs_escape`] is true, as `\u{…}`.
pub fn escape(text: &str) -> String {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return text.to_owned();
    }
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if needs_escape(c) {
            out.extend(c.escape_unicode());
        } else {
            out.push(c);
        }
    }
    out
}

/// Escapes `bytes`, usually a path, like [`escape`]. Bytes that are not UTF-8 become `\x…`.
pub fn escape_bytes(bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        out.push_str(&escape(chunk.valid()));
        for byte in chunk.invalid() {
            out.push_str(&format!("\\x{byte:02x}"));
        }
    }
    out
}

/// Truncates `text` to at most `limit` bytes, including a final `…`.
pub fn truncate(text: impl AsRef<str>, limit: usize) -> String {
    let text = text.as_ref();
    if text.len() <= limit {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(limit.saturating_sub('…'.len_utf8()));
    format!("{}…", &text[..end])
}

/// Replaces `word` where it is no part of a longer one.
pub fn replace_word(text: &str, word: &str, replacement: &str) -> String {
    if word.is_empty() {
        return text.to_owned();
    }

    let mut result = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(word) {
        let is_whole =
            !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric);
        result.extend([before, if is_whole { replacement } else { word }]);
        rest = after;
    }
    result + rest
}

/// Maximum size of a program's output in a message, in bytes.
const MAX_QUOTED_OUTPUT_BYTES: usize = 800;

/// Adds the last lines of a program's output to `message`, escaped and without blank ones. A single
/// line stays on the line of the message.
pub fn with_output(message: &str, output: &[u8]) -> String {
    let text = String::from_utf8_lossy(output);
    let lines: Vec<String> =
        text.lines().map(str::trim_end).filter(|line| !line.is_empty()).map(escape).collect();
    let mut room = MAX_QUOTED_OUTPUT_BYTES;
    let fits = |line: &&String| {
        room = room.saturating_sub(line.len() + 1);
        room > 0
    };
    let line_count = lines.iter().rev().take_while(fits).count().max(1).min(lines.len());
    match &lines[lines.len() - line_count..] {
        [] => message.to_owned(),
        [line] => format!("{message}: {}", truncate(line.trim_start(), MAX_QUOTED_OUTPUT_BYTES)),
        lines => format!("{message}:\n{}", lines.join("\n")),
    }
}

/// Joins an error and its causes: `it failed: no such file`.
pub fn error_chain(error: &dyn Error) -> String {
    let causes = std::iter::successors(error.source(), |&cause| cause.source());
    causes.fold(error.to_string(), |text, cause| format!("{text}: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_keeps_last_whole_lines() {
        let failed = |output: &str| with_output("it failed", output.as_bytes());
        assert_eq!(failed(" \n\n"), "it failed");
        assert_eq!(failed("\n  no \x1b[1mspace\r\n"), "it failed: no \\u{1b}[1mspace");
        let long = "x".repeat(MAX_QUOTED_OUTPUT_BYTES - 10);
        assert_eq!(failed(&format!("{long}\nsecond\n\n  third\n")), "it failed:\nsecond\n  third");
        assert_eq!(
            failed(&format!("first\n{long}{long}")).len(),
            "it failed: ".len() + MAX_QUOTED_OUTPUT_BYTES
        );
    }

    #[test]
    fn escape_covers_misleading_characters() {
        assert_eq!(escape("a\u{1b}[0m\nb\u{202e}é"), "a\\u{1b}[0m\\u{a}b\\u{202e}é");
        assert_eq!(escape_bytes(b"/a\xff\x07"), "/a\\xff\\u{7}");
    }

    #[test]
    fn truncate_keeps_characters_whole() {
        assert_eq!(truncate("abc", 3), "abc");
        assert_eq!(truncate("ééééé", 8), "éé…");
        assert!(truncate("x".repeat(2000), 1024).len() <= 1024);
    }
}
