//! Source texts, and spans in them.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use runtime_model::expression::SourceSpan;

/// Distance in bytes between two positions with a known character count. Keeps spans in long lines
/// cheap.
const CHAR_COUNT_STRIDE_BYTES: usize = 32;

/// A source text. It can hold sensitive values, so debug output shows only its name.
pub struct SourceText {
    name: Arc<str>,
    text: String,
    /// Byte offset of the start of each line.
    lines: Vec<usize>,
    /// Number of characters before each multiple of [`CHAR_COUNT_STRIDE_BYTES`].
    character_counts: Vec<u32>,
    /// Byte ranges that are not shown.
    hidden: Mutex<Vec<Range<usize>>>,
    /// For a piece: the whole text, and the numbers of bytes and of lines before the piece.
    whole: Option<(Arc<SourceText>, usize, usize)>,
}

/// Replacement for a character that is not shown.
const MASK_CHAR: char = '\u{2022}';

impl fmt::Debug for SourceText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Source({})", self.name)
    }
}

impl SourceText {
    /// Creates a source text. Spans in it carry `name`. Removes a leading byte order mark.
    pub fn new(name: &str, text: String) -> Self {
        Self::of(name.into(), without_byte_order_mark(text))
    }

    /// Returns whole lines as a text of their own. Its spans are those of this text.
    pub(crate) fn piece(self: &Arc<Self>, range: Range<usize>) -> Self {
        let lines_before = self.lines.partition_point(|line| *line < range.start);
        let whole = Some((Arc::clone(self), range.start, lines_before));
        Self { whole, ..Self::of(Arc::clone(&self.name), self.text[range].to_owned()) }
    }

    fn of(name: Arc<str>, text: String) -> Self {
        let lines =
            std::iter::once(0).chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        let mut character_counts = vec![0];
        for block in text.as_bytes().chunks(CHAR_COUNT_STRIDE_BYTES) {
            character_counts
                .push(character_counts[character_counts.len() - 1] + count_characters(block));
        }
        Self { name, text, lines, character_counts, hidden: Mutex::default(), whole: None }
    }

    /// Creates a source text that is never shown, because all of it may be sensitive.
    pub fn private(name: &str, text: String) -> Self {
        let source = Self::new(name, text);
        source.hide(0..source.text.len());
        source
    }

    /// Hides a range of bytes, because it holds a sensitive value.
    pub fn hide(&self, range: Range<usize>) {
        match &self.whole {
            Some((whole, start, _)) => whole.hide(start + range.start..start + range.end),
            None => self.hidden.lock().unwrap_or_else(PoisonError::into_inner).push(range),
        }
    }

    /// Hides the text at `span`, if that starts with a quote. A reference, such as `var.password`, holds no value.
    pub fn hide_quoted(&self, span: &SourceSpan) {
        let line = self.line(span.line);
        let start =
            self.lines.get(span.line.saturating_sub(1) as usize).copied().unwrap_or_default();
        let offset = |column: u32| {
            line.char_indices()
                .nth(column.saturating_sub(1) as usize)
                .map_or(line.len(), |(at, _)| at)
        };
        let range = offset(span.column)..offset(span.column + span.length);
        if line[range.clone()].starts_with('"') {
            self.hide(start + range.start..start + range.end);
        }
    }

    /// Returns a line with hidden characters replaced. The number of characters stays the same.
    pub fn masked_line(&self, number: u32) -> String {
        let line = self.line(number);
        let start = line.as_ptr() as usize - self.text.as_ptr() as usize;
        let hidden = self.hidden.lock().unwrap_or_else(PoisonError::into_inner);
        let is_hidden = |at: usize| hidden.iter().any(|range| range.contains(&(start + at)));
        line.char_indices()
            .map(|(at, c)| if is_hidden(at) && !c.is_whitespace() { MASK_CHAR } else { c })
            .collect()
    }

    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the span of a byte range. It is at least one character long and does not extend
    /// beyond its first line.
    pub fn span(&self, range: Range<usize>) -> SourceSpan {
        let start = range.start.min(self.text.len());
        let index = self.lines.partition_point(|line| *line <= start) - 1;
        let line_end = self.lines.get(index + 1).map_or(self.text.len(), |next| next - 1);
        let end = range.end.clamp(start, line_end.max(start));
        let column = self.characters_before(start) - self.characters_before(self.lines[index]) + 1;
        let length = (self.characters_before(end) - self.characters_before(start)).max(1);
        let lines_before = self.whole.as_ref().map_or(0, |(_, _, lines)| *lines);
        SourceSpan {
            file: self.name.clone(),
            line: u32::try_from(lines_before + index + 1).unwrap_or(u32::MAX),
            column,
            length,
        }
    }

    /// Returns a line without its line end. Lines are counted from 1.
    pub fn line(&self, number: u32) -> &str {
        let index = number.saturating_sub(1) as usize;
        let start = self.lines.get(index).copied().unwrap_or(self.text.len());
        let end = self.lines.get(index + 1).map_or(self.text.len(), |next| next - 1);
        self.text[start..end].trim_end_matches('\r')
    }

    fn characters_before(&self, offset: usize) -> u32 {
        let block = offset / CHAR_COUNT_STRIDE_BYTES;
        self.character_counts[block]
            + count_characters(&self.text.as_bytes()[block * CHAR_COUNT_STRIDE_BYTES..offset])
    }
}

/// Removes the byte order mark with which some editors begin a file.
pub fn without_byte_order_mark(mut text: String) -> String {
    if text.starts_with('\u{feff}') {
        text.drain(..'\u{feff}'.len_utf8());
    }
    text
}

fn count_characters(bytes: &[u8]) -> u32 {
    // Continuation bytes of UTF-8 are 10xxxxxx. The maximum size of a text fits into u32.
    bytes.iter().filter(|byte| **byte & 0xC0 != 0x80).count() as u32
}

/// Source texts by name, for messages that refer to them. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct SourceTexts(BTreeMap<Arc<str>, Arc<SourceText>>);

impl SourceTexts {
    /// Returns the size of all texts, in bytes.
    pub fn bytes(&self) -> usize {
        self.0.values().map(|source| source.text().len()).sum()
    }

    /// Adds a text. Replaces one with the same name.
    pub fn add(&mut self, source: Arc<SourceText>) {
        self.0.insert(source.name().clone(), source);
    }

    /// Returns these texts and those of `others`.
    #[must_use]
    pub fn joined(&self, others: &SourceTexts) -> Self {
        let mut joined = self.clone();
        joined.0.extend(others.0.iter().map(|(name, source)| (name.clone(), source.clone())));
        joined
    }

    pub fn get(&self, name: &str) -> Option<&Arc<SourceText>> {
        self.0.get(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_text_keeps_columns() {
        let source = SourceText::new("a", "é = \"hush\" # x\nb = 1\n".to_owned());
        let start = source.text().find("hush").unwrap();
        source.hide(start..start + 4);
        assert_eq!(
            (source.masked_line(1).as_str(), source.masked_line(2).as_str()),
            ("é = \"••••\" # x", "b = 1")
        );
        assert_eq!(SourceText::private("a", "a = 1\n".to_owned()).masked_line(1), "• • •");
        assert_eq!(source.masked_line(99), "");
    }

    #[test]
    fn source_leaves_out_byte_order_mark() {
        let source = SourceText::new("a", "\u{feff}a = \u{feff}1\n".to_owned());
        assert_eq!((source.text(), source.span(0..1).column), ("a = \u{feff}1\n", 1));
    }

    #[test]
    fn spans_count_characters() {
        let source = SourceText::new("a", format!("x = 1\r\n{}é = \"y\nz\"\n", "ü".repeat(300)));
        let span = source.span(0..1);
        assert_eq!((span.line, span.column, span.length), (1, 1, 1));
        let start = source.text().find('é').unwrap();
        let span = source.span(start..start + 2);
        assert_eq!((span.line, span.column, span.length), (2, 301, 1));
        let quote = source.text().find('"').unwrap();
        let span = source.span(quote..quote + 5);
        assert_eq!(
            (span.line, span.column, span.length),
            (2, 305, 2),
            "cut at the end of its first line"
        );
        assert_eq!(source.line(1), "x = 1");
        assert_eq!(source.line(3), "z\"");
        assert_eq!((source.line(4), source.line(99)), ("", ""));
        let end = source.span(usize::MAX - 1..usize::MAX);
        assert_eq!((end.line, end.column, end.length), (4, 1, 1));
    }
}
