//! Makes text safe for a terminal.

use crate::text::escape;

/// Returns `text` on one line. Writes control characters, line breaks and bidi controls as
/// `\u{…}`.
pub fn line(text: &str) -> String {
    escape(text)
}

/// Returns the lines of `text`, each escaped as by [`line()`]. Keeps tabs, and removes a carriage
/// return at the end of a line.
pub fn block(text: &str) -> Vec<String> {
    text.lines().map(|text| text.split('\t').map(escape).collect::<Vec<_>>().join("\t")).collect()
}

/// Returns `text` after `label`, with further lines indented.
pub fn paragraph(label: &str, text: &str, indent: &str) -> Vec<String> {
    let mut lines = block(text).into_iter();
    let first = format!("{label} {}", lines.next().unwrap_or_default());
    std::iter::once(first).chain(lines.map(|line| format!("{indent}{line}"))).collect()
}

/// Returns the first `limit` characters of `text`. Adds the total number if `text` is longer.
pub fn shortened(text: &str, limit: usize) -> String {
    match text.char_indices().nth(limit) {
        None => text.to_owned(),
        Some((end, _)) => format!("{}... ({} characters)", &text[..end], text.chars().count()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escaped_text_is_not_escaped_twice() {
        let once = line("a\u{1b}[31m\nb\u{202e}");
        assert_eq!(once, "a\\u{1b}[31m\\u{a}b\\u{202e}");
        assert_eq!(line(&once), once);
    }

    #[test]
    fn blocks_keep_lines_and_tabs_only() {
        assert_eq!(block("a\tb\r\n\u{1b}]0;x\u{7}\n"), ["a\tb", "\\u{1b}]0;x\\u{7}"]);
        assert_eq!(
            block("a\rb"),
            ["a\\u{d}b"],
            "a carriage return within a line could hide what stands before it"
        );
    }

    #[test]
    fn shortened_counts_characters() {
        assert_eq!(shortened("äöü", 3), "äöü");
        assert_eq!(shortened("äöüß", 3), "äöü... (4 characters)");
    }
}
