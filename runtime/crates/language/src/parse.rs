//! Parses source text with `hcl-edit`, within limits.
//!
//! `hcl-edit` rejects nesting beyond 64 levels and operator chains beyond 128 before it recurses,
//! so hostile text cannot overflow the stack. This module adds two limits: the size of a text, and
//! the number of object members. The second one exists because the parser searches for duplicate
//! keys in quadratic time.

use std::sync::Arc;

use hcl_edit::parser::{Error, parse_body, parse_template};
use hcl_edit::structure::Body;
use hcl_edit::template::Template;

use super::diagnostic::{Diagnostic, Diagnostics};
use super::format::tokens::{Token, TokenKind, tokens};
use super::members::{self, ContainerKind};
use super::source::{SourceText, SourceTexts};

/// Maximum size of a source text, in bytes. Enough for some hundred thousand declarations.
pub const MAX_SOURCE_BYTES: usize = 16 << 20;

/// Maximum number of members in all objects of a text. An object with ten times as many takes
/// hours to parse.
const MAX_OBJECT_MEMBERS: usize = 100_000;

/// Minimum size of a [piece](pieces), in bytes.
const PIECE_BYTES: usize = 4 << 10;

/// Parses a file. Also returns its text, for further messages.
pub fn file(source: &Arc<SourceText>) -> Result<(Body, SourceTexts), Diagnostics> {
    let mut sources = SourceTexts::default();
    sources.add(Arc::clone(source));
    match body(source) {
        Ok(body) => Ok((body, sources)),
        Err(error) => Err(Diagnostics { list: vec![*error], sources }),
    }
}

/// Cuts a large text behind lines that seem to end a block. Empty for a small text.
///
/// A syntax tree has fifty times the size of its text, so a large manifest is parsed piece by piece.
/// A cut that is not between two blocks leaves something open, and its piece cannot be parsed.
pub fn pieces(source: &Arc<SourceText>) -> Vec<SourceText> {
    const BLOCK_END: &str = "\n}\n";
    let text = source.text();
    let is_allowed = || check_size(source).and(check_members(source, ContainerKind::Body)).is_ok();
    let mut pieces = Vec::new();
    let mut start = 0;
    if text.len() < 4 * PIECE_BYTES || !is_allowed() {
        return pieces;
    }
    while start < text.len() {
        let least = text.floor_char_boundary(start + PIECE_BYTES);
        let end =
            text[least..].find(BLOCK_END).map_or(text.len(), |at| least + at + BLOCK_END.len());
        pieces.push(source.piece(start..end));
        start = end;
    }
    pieces
}

/// Parses a manifest or a file of variables.
///
/// # Errors
/// The first syntax error. The parser stops there.
pub fn body(source: &SourceText) -> Result<Body, Box<Diagnostic>> {
    check_size(source)?;
    check_members(source, ContainerKind::Body)?;
    let parsed = parse_body(source.text()).or_else(|error| {
        if error.message().contains("nesting depth") {
            Err(error)
        } else {
            parse_body(&with_one_line_loops(source.text())).map_err(|_| error)
        }
    });
    parsed.map_err(|error| Box::new(syntax_error(source, &error)))
}

/// Returns the text with spaces in place of the line breaks and comments in each `{ for … }`. HCL
/// ignores these, but the parser does so only in some places. All offsets stay the same.
fn with_one_line_loops(text: &str) -> String {
    let tokens = tokens(text);
    let is_blank =
        |token: &Token<'_>| matches!(token.kind, TokenKind::NewLine | TokenKind::LineComment);
    let mut joined = text.to_owned();
    let mut open = Vec::new();
    for (index, token) in tokens.iter().enumerate() {
        if token.opens() {
            let mut next = tokens[index + 1..].iter().filter(|token| !is_blank(token));
            let is_loop = next.next().is_some_and(|first| first.text == "for");
            open.push(
                token.text == "{"
                    && is_loop
                    && next.next().is_some_and(|second| second.kind == TokenKind::Word),
            );
        } else if token.closes() {
            open.pop();
        } else if is_blank(token)
            && open.last() == Some(&true)
            && tokens[index - 1].kind != TokenKind::Heredoc
        {
            let start = token.start - usize::from(text[..token.start].ends_with('\r'));
            joined.replace_range(
                start..token.start + token.text.len(),
                &" ".repeat(token.start + token.text.len() - start),
            );
        }
    }
    joined
}

/// Parses a template file.
pub fn template(source: &SourceText) -> Result<Template, Box<Diagnostic>> {
    check_size(source)?;
    check_members(source, ContainerKind::Template)?;
    parse_template(source.text()).map_err(|error| Box::new(syntax_error(source, &error)))
}

fn check_size(source: &SourceText) -> Result<(), Box<Diagnostic>> {
    if source.text().len() > MAX_SOURCE_BYTES {
        let summary = format!("`{}` is larger than {} MiB", source.name(), MAX_SOURCE_BYTES >> 20);
        return Err(Box::new(Diagnostic::general(summary)));
    }
    Ok(())
}

fn check_members(source: &SourceText, kind: ContainerKind) -> Result<(), Box<Diagnostic>> {
    // Each member needs one of these characters. Most texts have too few of them to exceed the
    // limit.
    if source.text().bytes().filter(|byte| matches!(byte, b'=' | b':')).count()
        <= MAX_OBJECT_MEMBERS
    {
        return Ok(());
    }
    match members::count_in_objects(source.text(), kind) {
        Ok(members) if members <= MAX_OBJECT_MEMBERS => Ok(()),
        Ok(_) => {
            let summary = format!(
                "the objects in `{}` have more than {MAX_OBJECT_MEMBERS} members",
                source.name()
            );
            let hint = "read large tables with `jsondecode(file(\"...\"))`, and move large texts to separate files".to_owned();
            Err(Box::new(Diagnostic::general(summary).hint(hint)))
        }
        Err(offset) => {
            let summary = format!(
                "cannot parse this part of a text with more than {MAX_OBJECT_MEMBERS} `=` and `:`"
            );
            let hint = "close this part; a text of this size cannot have `%{` in strings and heredocs, or empty heredocs";
            Err(Box::new(
                Diagnostic::error(&source.span(offset..offset), summary)
                    .label("here")
                    .hint(hint.to_owned()),
            ))
        }
    }
}

fn syntax_error(source: &SourceText, error: &Error) -> Diagnostic {
    // The parser can stop within a character.
    let offset = source.text().floor_char_boundary(error.location().offset());
    if source.text().contains("sensitive") {
        // Nothing is known yet about the values in the text, so the message shows none of this
        // line.
        let start = source.text()[..offset].rfind('\n').map_or(0, |end| end + 1);
        let end = source.text()[offset..]
            .find('\n')
            .map_or(source.text().len(), |length| offset + length);
        source.text()[start..end]
            .find('"')
            .into_iter()
            .for_each(|quote| source.hide(start + quote..end));
    }
    let span = source.span(offset..offset + 1);
    let message = error.message();
    if message.contains("redefined attribute") {
        return Diagnostic::error(&span, "duplicate attribute in a block").label("already defined");
    }
    if message.contains("redefined object key") {
        return Diagnostic::error(&span, "duplicate key in an object").label("already defined");
    }
    if message.contains("nesting depth") {
        return Diagnostic::error(&span, "nested deeper than 64 levels").label("too deep");
    }
    let label = message.replace('\n', "\\n");
    let hint = if message.contains("heredoc end delimiter") {
        Some("end the text with a line that has only the word after `<<`".to_owned())
    } else {
        hint(source, offset)
    };
    Diagnostic::error(&span, "invalid HCL syntax").label(label).hint(hint)
}

/// Returns advice for mistakes that the parser's message does not explain.
fn hint(source: &SourceText, offset: usize) -> Option<String> {
    let rest = source.text().get(offset..)?;
    if rest.starts_with('\'') {
        return Some("write strings in double quotes".to_owned());
    }
    if rest.starts_with(';') {
        return Some("write each attribute on its own line, without `;`".to_owned());
    }
    let before = source.text()[..offset].rsplit('\n').next().unwrap_or_default();
    if before.rsplit_once("${").is_some_and(|(_, inner)| !inner.contains('}'))
        && rest.starts_with([':', '#', '%', '/', '@', '!'])
    {
        return Some(
            "`${` starts an expression of the manifest; for the shell, write `$${`".to_owned(),
        );
    }
    if before.trim().is_empty() && rest.starts_with('[') {
        return Some("this file is HCL, with blocks such as `host \"web1\" { … }`; for an INI inventory, pass `--hosts FILE.ini`".to_owned());
    }
    if rest.starts_with(':') || (before.trim().is_empty() && rest.starts_with('-')) {
        return Some(
            "a manifest is not YAML: write `NAME = VALUE`, and see `runtime help from-ansible`"
                .to_owned(),
        );
    }
    let line = rest.lines().next().unwrap_or_default();
    if line.replace("\\\"", "").matches('"').count() % 2 == 1 {
        return Some(
            "close the string on the same line, or write several lines as a heredoc, `<<EOT`"
                .to_owned(),
        );
    }
    rest.trim()
        .is_empty()
        .then(|| "the text ends too early: check that every `{` is closed".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(text: String) -> String {
        let error = body(&SourceText::new("site.hcl", text)).expect_err("it is refused");
        format!("{error:?}")
    }

    #[test]
    fn syntax_error_hides_values_beside_sensitive() {
        let source = SourceText::new(
            "site.hcl",
            "variable \"pw\" { sensitive = true, default = \"hunter2\" }\n".to_owned(),
        );
        let error = body(&source).unwrap_err();
        let mut sources = SourceTexts::default();
        sources.add(Arc::new(source));
        let message = Diagnostics { list: vec![*error], sources }.to_string();
        assert!(
            message.contains("invalid HCL syntax") && !message.contains("hunter2"),
            "{message}"
        );
    }

    #[test]
    fn loop_of_object_spans_lines() {
        let text = "a = { for k in l : k => c # why\n  ? 1\n  : { x = 1\n y = 2 }\n}\n";
        assert!(body(&SourceText::new("site.hcl", text.to_owned())).is_ok());
    }

    #[test]
    fn only_object_members_are_limited() {
        let blocks = "x \"y\" {\n  a = 1\n  b = 2\n  c = 3\n}\n".repeat(MAX_OBJECT_MEMBERS / 2);
        assert_eq!(
            body(&SourceText::new("site.hcl", blocks.clone())).unwrap().len(),
            MAX_OBJECT_MEMBERS / 2
        );
        let objects = format!("{blocks}z = [{}]\n", "{ a = 1 }, ".repeat(MAX_OBJECT_MEMBERS + 1));
        assert!(
            error_of(objects).contains("the objects in `site.hcl` have more than 100000 members")
        );
        let open = error_of(format!("{blocks}z = {{\n  a = 1\n"));
        assert!(open.contains("cannot parse this part"), "{open}");
        assert!(
            open.contains(&format!("line: {}, column: 5", MAX_OBJECT_MEMBERS / 2 * 5 + 1)),
            "{open}"
        );
    }

    #[test]
    fn templates_have_same_member_limit() {
        let text = "a = 1\n".repeat(MAX_OBJECT_MEMBERS + 1);
        assert!(template(&SourceText::new("a.tpl", text.clone())).is_ok());
        let objects = format!("{text}${{[{}]}}", "{ a = 1 }, ".repeat(MAX_OBJECT_MEMBERS + 1));
        let error = template(&SourceText::new("a.tpl", objects)).expect_err("it is refused");
        assert!(
            error.summary.contains("the objects in `a.tpl` have more than 100000 members"),
            "{error:?}"
        );
    }

    #[test]
    fn small_texts_get_parser_errors() {
        let open = error_of("a = \"$".to_owned());
        assert!(open.contains("invalid HCL syntax"), "{open}");
        let endless = error_of("a = <<END\n-----BEGIN\n".to_owned());
        assert!(endless.contains("only the word after `<<`"), "{endless}");
        let many = format!("a = {}{}\n", "[".repeat(300), "]".repeat(300));
        assert!(error_of(many).contains("nested deeper than 64 levels"));
        let empty = "a = <<E\nE\nb = \"%{ if true }x%{ endif }\"\n".to_owned();
        assert!(body(&SourceText::new("site.hcl", empty)).is_ok());
    }
}
