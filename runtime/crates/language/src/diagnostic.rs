//! Errors and warnings about a manifest, and their text form.
//!
//! A message never quotes an evaluated value, because it may be sensitive. It quotes source text,
//! names and types.
use std::fmt::{self, Write as _};

use host_access::text::{escape, needs_escape};
use runtime_model::expression::SourceSpan;
use runtime_model::ids::ResourceId;

use super::source::SourceTexts;

/// Maximum number of messages shown. The others are counted.
const MAX_MESSAGES: usize = 50;

/// Maximum number of related locations shown for one message. The others are counted.
const MAX_RELATED_SPANS: usize = 4;

/// Maximum number of messages shown for one location. The others are counted, because the
/// instances of a `for_each` share their errors.
const MAX_MESSAGES_PER_SPAN: usize = 3;

/// Maximum length of a displayed source line, in characters.
const MAX_LINE_CHARS: usize = 160;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DiagnosticSeverity {
    /// The manifest is rejected.
    Error,
    /// The manifest is accepted, but the author should check it.
    Warning,
}

/// An error in the text of a policy, which has only one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PolicyProblem {
    /// Line, from 1.
    pub line: usize,
    /// Column in characters, from 1.
    pub column: usize,
    /// Error message, escaped.
    pub message: String,
    /// Advice on how to fix the error.
    pub hint: Option<String>,
}

impl fmt::Display for PolicyProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}", self.line, self.column, self.message)
    }
}

/// An error or a warning.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Diagnostic {
    pub severity: DiagnosticSeverity,
    /// Description of the problem: one sentence without a full stop.
    pub summary: String,
    /// Location in the source, if any.
    pub span: Option<SourceSpan>,
    /// Short text below the marked source. Can be empty.
    pub label: String,
    /// Related locations, each with a short text.
    pub related: Vec<(SourceSpan, String)>,
    /// Advice on how to fix the problem.
    pub hint: Option<String>,
    /// Further information, one line each.
    pub notes: Vec<String>,
}

impl Diagnostic {
    /// Creates an error at a location.
    pub fn error(span: &SourceSpan, summary: impl Into<String>) -> Self {
        Self { span: Some(span.clone()), ..Self::general(summary) }
    }

    /// Creates an error without a location.
    pub fn general(summary: impl Into<String>) -> Self {
        Self {
            severity: DiagnosticSeverity::Error,
            summary: summary.into(),
            span: None,
            label: String::new(),
            related: Vec::new(),
            hint: None,
            notes: Vec::new(),
        }
    }

    #[must_use]
    pub fn into_warning(self) -> Self {
        Self { severity: DiagnosticSeverity::Warning, ..self }
    }

    /// Sets the text below the marked source.
    #[must_use]
    pub fn label(mut self, label: impl Into<String>) -> Self {
        self.label = label.into();
        self
    }

    /// Adds a related location.
    #[must_use]
    pub fn related(mut self, span: &SourceSpan, label: impl Into<String>) -> Self {
        self.related.push((span.clone(), label.into()));
        self
    }

    /// Sets the hint. `None` keeps the current one.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<Option<String>>) -> Self {
        self.hint = hint.into().or(self.hint);
        self
    }

    /// Adds a line of further information.
    #[must_use]
    pub fn note(mut self, note: impl Into<String>) -> Self {
        self.notes.push(note.into());
        self
    }

    /// Adds a note that names the `for_each` instance, which the location does not show.
    #[must_use]
    pub fn within(self, resource: Option<&ResourceId>) -> Self {
        match resource.filter(|id| id.name.is_instance()) {
            Some(id) => self.note(format!("in `{id}`")),
            None => self,
        }
    }

    /// Renders the message as text, with source lines if `sources` has them.
    pub fn render(&self, sources: &SourceTexts) -> String {
        let mut out = String::new();
        let heading = match self.severity {
            DiagnosticSeverity::Error => "error",
            DiagnosticSeverity::Warning => "warning",
        };
        let width = self.gutter_width();
        // Writing to a string cannot fail.
        let _ = writeln!(out, "{heading}: {}", escape(&self.summary));
        if let Some(span) = &self.span {
            snippet(&mut out, sources, span, &self.label, '^', width);
        }
        for (span, label) in self.related.iter().take(MAX_RELATED_SPANS) {
            snippet(&mut out, sources, span, label, '-', width);
        }
        if self.related.len() > MAX_RELATED_SPANS {
            let _ = writeln!(
                out,
                "{:width$} = note: and {} more places",
                "",
                self.related.len() - MAX_RELATED_SPANS
            );
        }
        for note in &self.notes {
            let _ = writeln!(out, "{:width$} = note: {}", "", escape(note));
        }
        if let Some(hint) = &self.hint {
            let _ = writeln!(out, "{:width$} = help: {}", "", escape(hint));
        }
        out
    }

    /// Returns the width of the widest line number.
    fn gutter_width(&self) -> usize {
        let spans = self.span.iter().chain(self.related.iter().map(|(span, _)| span));
        spans.map(|span| span.line.to_string().len()).max().unwrap_or(1)
    }
}

fn snippet(
    out: &mut String,
    sources: &SourceTexts,
    span: &SourceSpan,
    label: &str,
    mark: char,
    width: usize,
) {
    let _ = writeln!(out, "{:width$}--> {}", "", escape(&span.to_string()));
    let Some(source) = sources.get(&span.file) else { return };
    let column = span.column.saturating_sub(1) as usize;
    let (text, column) = visible_part(&source.masked_line(span.line), column);
    let length =
        (span.length as usize).clamp(1, text.chars().count().saturating_sub(column).max(1));
    let _ = writeln!(out, "{:width$} |", "");
    let _ = writeln!(out, "{:>width$} | {}", span.line, text.trim_end());
    let marks: String = std::iter::repeat_n(mark, length).collect();
    let line = format!("{:width$} | {:column$}{marks} {}", "", "", escape(label));
    let _ = writeln!(out, "{}", line.trim_end());
    let _ = writeln!(out, "{:width$} |", "");
}

/// Returns the visible part of a line, with one column for each character, and the new position of
/// `column`.
fn visible_part(line: &str, column: usize) -> (String, usize) {
    let start = if column < MAX_LINE_CHARS * 3 / 4 { 0 } else { column - MAX_LINE_CHARS / 2 };
    let visible = line.chars().skip(start).take(MAX_LINE_CHARS).map(|c| match c {
        '\t' => ' ',
        c if needs_escape(c) => '\u{fffd}',
        c => c,
    });
    (visible.collect(), column - start)
}

/// All messages of one run, with the source texts that they refer to.
#[derive(Debug, Clone, Default)]
pub struct Diagnostics {
    /// Messages in the order of discovery, or by location after `sort`.
    pub list: Vec<Diagnostic>,
    pub sources: SourceTexts,
}

impl Diagnostics {
    /// Sorts messages by location and then by summary. Those without a location come last. Merges
    /// equal messages. The remaining fields break ties, because threads add messages in any order.
    pub fn sort(&mut self) {
        self.list.sort_by(|left, right| {
            let span =
                |diagnostic: &Diagnostic| (diagnostic.span.is_none(), diagnostic.span.clone());
            span(left)
                .cmp(&span(right))
                .then_with(|| left.summary.cmp(&right.summary))
                .then_with(|| left.cmp(right))
        });
        self.list.dedup();
    }

    /// Returns true if any message is an error.
    pub fn has_errors(&self) -> bool {
        self.list.iter().any(|diagnostic| diagnostic.severity == DiagnosticSeverity::Error)
    }
}

impl fmt::Display for Diagnostics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let same_span =
            |left: &Diagnostic, right: &Diagnostic| left.span.is_some() && left.span == right.span;
        let mut printed = 0;
        let mut counted = 0;
        for group in self.list.chunk_by(same_span) {
            if printed == MAX_MESSAGES {
                break;
            }
            let printable = group.len().min(MAX_MESSAGES_PER_SPAN).min(MAX_MESSAGES - printed);
            for diagnostic in &group[..printable] {
                if printed > 0 {
                    f.write_char('\n')?;
                }
                f.write_str(&diagnostic.render(&self.sources))?;
                printed += 1;
            }
            if group.len() > printable {
                writeln!(f, "\nand {} more at the same place", group.len() - printable)?;
            }
            counted += group.len();
        }
        match self.list.len() - counted {
            0 => Ok(()),
            more => writeln!(f, "\nand {more} more"),
        }
    }
}

impl std::error::Error for Diagnostics {}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::source::SourceText;
    use super::*;

    fn sources(text: &str) -> (SourceTexts, Arc<SourceText>) {
        let source = Arc::new(SourceText::new("site.hcl", text.to_owned()));
        let mut sources = SourceTexts::default();
        sources.add(source.clone());
        (sources, source)
    }

    #[test]
    fn message_shows_all_parts() {
        let (sources, source) = sources("a = 1\n\tb = \u{1b}[31mvar.nmae\n");
        let start = source.text().find("var").unwrap();
        let message =
            Diagnostic::error(&source.span(start..start + 8), "unknown variable `nm\u{202e}ae`")
                .label("not declared")
                .related(&source.span(0..1), "first here")
                .note("one note")
                .hint("did you mean `name`?".to_owned());
        insta::assert_snapshot!(message.render(&sources), @r"
        error: unknown variable `nm\u{202e}ae`
         --> site.hcl:2:11
          |
        2 |  b = �[31mvar.nmae
          |           ^^^^^^^^ not declared
          |
         --> site.hcl:1:1
          |
        1 | a = 1
          | - first here
          |
          = note: one note
          = help: did you mean `name`?
        ");
    }

    #[test]
    fn long_lines_are_cut_around_span() {
        let (sources, source) = sources(&format!("{}HERE{}", "x".repeat(5000), "y".repeat(5000)));
        let text = Diagnostic::error(&source.span(5000..5004), "long").render(&sources);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines.iter().all(|line| line.len() < MAX_LINE_CHARS + 10), "{text}");
        assert_eq!(lines[3].find("HERE"), lines[4].find("^^^^"));
    }

    #[test]
    fn messages_at_one_place_are_counted() {
        let (_, source) = sources("a = 1\nb = 2\n");
        let mut list: Vec<_> =
            (0..9).map(|n| Diagnostic::error(&source.span(0..1), format!("message {n}"))).collect();
        list.push(Diagnostic::error(&source.span(6..7), "another"));
        let text = Diagnostics { list, sources: SourceTexts::default() }.to_string();
        let lines: Vec<&str> =
            text.lines().filter(|line| !line.contains("-->") && !line.is_empty()).collect();
        let expected = [
            "error: message 0",
            "error: message 1",
            "error: message 2",
            "and 6 more at the same place",
            "error: another",
        ];
        assert_eq!(lines, expected);
    }

    #[test]
    fn many_messages_are_counted() {
        let list = (0..60).map(|n| Diagnostic::general(format!("message {n}"))).collect();
        let text = Diagnostics { list, sources: SourceTexts::default() }.to_string();
        assert!(text.ends_with("\nand 10 more\n"), "{text}");
    }
}
