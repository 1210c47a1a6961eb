//! Counts the members of all objects in a text before it is parsed. `parse` rejects a text with too
//! many.
//!
//! For each key, the parser searches all other keys of the object for a duplicate. An object with
//! a million members would take hours. Attributes of blocks do not have this cost, and large
//! manifests have many of them. This module reads just enough of a text to distinguish the two,
//! and to skip strings, heredocs and comments. It does not reject invalid text, and its count is
//! then meaningless.

use hcl_edit::Ident;

/// Maximum number of open contexts. The parser allows fewer.
const MAX_OPEN_CONTEXTS: usize = 256;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ContainerKind {
    Body,
    /// Text that contains `${` and `%{`.
    Template,
}

/// Returns the number of members in all objects of `text`, or a higher number.
///
/// # Errors
/// The byte offset of a part that has no end, or that only the full parser can read.
pub(super) fn count_in_objects(text: &str, kind: ContainerKind) -> Result<usize, usize> {
    let outermost = if kind == ContainerKind::Body {
        SyntaxContext::Body { in_value: false }
    } else {
        SyntaxContext::Text
    };
    let mut reader = MemberScanner { text, at: 0, levels: vec![(outermost, 0)], members: 0 };
    reader.read()?;
    Ok(reader.members)
}

/// Syntactic context of the current position.
#[derive(Clone, Copy)]
enum SyntaxContext<'t> {
    /// Content of the whole text or of a block. `in_value` is true from the `=` of an attribute to
    /// the end of the line.
    Body { in_value: bool },
    /// Inside an expression: between braces, brackets or parentheses.
    Expression,
    /// Inside a quoted string.
    Quoted,
    /// Inside a heredoc: after `<<NAME`, until a line that is `NAME`.
    Heredoc(&'t str),
    /// The whole of a template.
    Text,
}

struct MemberScanner<'t> {
    text: &'t str,
    at: usize,
    /// Open contexts, with the byte offset at which each begins.
    levels: Vec<(SyntaxContext<'t>, usize)>,
    members: usize,
}

impl<'t> MemberScanner<'t> {
    fn read(&mut self) -> Result<(), usize> {
        while self.at < self.text.len() {
            match self.level() {
                SyntaxContext::Body { .. } | SyntaxContext::Expression => self.code()?,
                SyntaxContext::Quoted => self.quoted()?,
                SyntaxContext::Heredoc(name) => self.heredoc(name)?,
                SyntaxContext::Text => self.text()?,
            }
        }
        match self.levels.as_slice() {
            [_outermost] => Ok(()),
            [.., (_, begun)] => Err(*begun),
            [] => Err(self.at),
        }
    }

    fn level(&self) -> SyntaxContext<'t> {
        self.levels.last().map_or(SyntaxContext::Text, |(level, _)| *level)
    }

    fn rest(&self) -> &'t str {
        &self.text[self.at..]
    }

    fn code(&mut self) -> Result<(), usize> {
        match self.rest().as_bytes() {
            // The line end is not skipped, because it can end a value.
            [b'#', ..] | [b'/', b'/', ..] => self.skip_to("\n"),
            [b'/', b'*', ..] => {
                self.skip(2);
                self.skip_to("*/");
                self.skip(2);
            }
            [b'"', ..] => self.enter(1, SyntaxContext::Quoted)?,
            [b'<', b'<', ..] => self.enter_heredoc()?,
            [b'{', ..] => self.enter(1, self.context_in_braces())?,
            [b'[' | b'(', ..] => self.enter(1, SyntaxContext::Expression)?,
            [b'}' | b']' | b')', ..] => self.leave(1)?,
            [b'=' | b':', ..] => self.read_separator(),
            [b'\n', ..] => self.end_line(),
            _ => self.skip(1),
        }
        Ok(())
    }

    /// Returns the context inside braces that begin here.
    fn context_in_braces(&self) -> SyntaxContext<'t> {
        match self.level() {
            SyntaxContext::Body { in_value: false } => SyntaxContext::Body { in_value: false },
            _ => SyntaxContext::Expression,
        }
    }

    fn read_separator(&mut self) {
        match self.levels.last_mut() {
            Some((SyntaxContext::Body { in_value }, _)) => *in_value = true,
            _ => self.members += 1,
        }
        self.skip(1);
    }

    fn end_line(&mut self) {
        if let Some((SyntaxContext::Body { in_value }, _)) = self.levels.last_mut() {
            *in_value = false;
        }
        self.skip(1);
    }

    fn quoted(&mut self) -> Result<(), usize> {
        match self.rest().as_bytes() {
            [b'\\', _, ..] => self.skip(2),
            [b'"', ..] => self.leave(1)?,
            _ => self.read_template_part()?,
        }
        Ok(())
    }

    fn heredoc(&mut self, name: &str) -> Result<(), usize> {
        match end_of_heredoc(self.rest(), name) {
            Some(end) => self.leave(end),
            None => self.read_template_part(),
        }
    }

    /// Reads the parts that strings and heredocs have in common. Fails at `%{`, because the text
    /// between two directives can end in ways that only the parser follows.
    fn read_template_part(&mut self) -> Result<(), usize> {
        match self.rest().as_bytes() {
            [b'%', b'{', ..] => Err(self.at),
            _ => self.text(),
        }
    }

    fn text(&mut self) -> Result<(), usize> {
        match self.rest().as_bytes() {
            [b'$', b'$', b'{', ..] | [b'%', b'%', b'{', ..] => self.skip(3),
            [b'$' | b'%', b'{', ..] => self.enter(2, SyntaxContext::Expression)?,
            _ => self.skip(1),
        }
        Ok(())
    }

    fn enter_heredoc(&mut self) -> Result<(), usize> {
        let after = &self.rest()[2..];
        let after = after.strip_prefix('-').unwrap_or(after);
        let (name, body) = after.split_at(after.find(['\r', '\n']).ok_or(self.at)?);
        // If the first line is the end marker already, the heredoc may be empty or continue to a
        // later marker. Only the parser knows.
        if Ident::try_new(name).is_err() || end_of_heredoc(body, name).is_some() {
            return Err(self.at);
        }
        self.enter(self.rest().len() - body.len(), SyntaxContext::Heredoc(name))
    }

    fn enter(&mut self, length: usize, level: SyntaxContext<'t>) -> Result<(), usize> {
        self.levels.push((level, self.at));
        if self.levels.len() > MAX_OPEN_CONTEXTS {
            return Err(self.at);
        }
        self.skip(length);
        Ok(())
    }

    fn leave(&mut self, length: usize) -> Result<(), usize> {
        if self.levels.len() == 1 {
            return Err(self.at);
        }
        self.levels.pop();
        self.skip(length);
        Ok(())
    }

    /// Skips `length` bytes, and the rest of the last character.
    fn skip(&mut self, length: usize) {
        self.at = self.text.ceil_char_boundary(self.at + length);
    }

    /// Skips to the next `end`, or to the end of the text.
    fn skip_to(&mut self, end: &str) {
        self.at = self.rest().find(end).map_or(self.text.len(), |found| self.at + found);
    }
}

/// Returns the length of the heredoc end that `text` begins with, if any. The length includes the
/// line break before it.
fn end_of_heredoc(text: &str, name: &str) -> Option<usize> {
    let line = text.strip_prefix('\n').or_else(|| text.strip_prefix("\r\n"))?;
    let after = line.trim_start_matches([' ', '\t']).strip_prefix(name)?;
    let goes_on =
        after.chars().next().is_some_and(|next| Ident::try_new(format!("a{next}")).is_ok());
    (!goes_on).then_some(text.len() - after.len())
}

#[cfg(test)]
mod tests {
    use hcl_edit::expr::Object;
    use hcl_edit::parser::{parse_body, parse_template};
    use hcl_edit::visit::{Visit, visit_object};
    use proptest::prelude::*;

    use super::*;

    fn in_body(text: &str) -> usize {
        count_in_objects(text, ContainerKind::Body)
            .unwrap_or_else(|at| panic!("not followed from {at} on: {text}"))
    }

    #[test]
    fn only_object_members_are_counted() {
        assert_eq!(in_body("a = 1\nb = 2\nx \"y\" {\n  c = 3\n  z {\n    d = 4\n  }\n}\n"), 0);
        assert_eq!(in_body("x { a = { b = { c = 1, d : 2 }, e = 3 } }\nf = { g = 4 }\n"), 5);
        assert_eq!(in_body("a = [\n  for x in {\n    b = 1\n    c = 2\n  } : x\n]\n"), 3);
        assert_eq!(in_body("a = /* \n */ { b = 1 }\n"), 1);
        assert_eq!(in_body("a = 4 /* *// { b = 1 }.b\n"), 1);
        assert_eq!(in_body("a = <<E\nE2\nE\nb = { c = 1 }\n"), 1);
        assert_eq!(in_body("a = \"${ { b = 1, c = 2 }.b }\"\n"), 2);
        let template = "a = b { c = d } ${ { e = 1 }.e } %{ if { f = 1 }.f }=\"%{ endif }";
        assert_eq!(count_in_objects(template, ContainerKind::Template), Ok(2));
    }

    #[test]
    fn strings_and_comments_are_skipped() {
        for text in [
            "a = { b = \"}{ c = 1 = = \" }\n",
            "a = { b = \"\\\"}{==\" }\n",
            "a = { b = \"$${==\" }\n",
            "a = { # }{ = =\n b = 1 }\n",
            "a = { // }{ = =\n b = 1 }\n",
            "a = { /* }{ = =\n */ b = 1 }\n",
            "a = { b = <<EOT\n}{ == EOT\nEOTS\n$${==\n  EOT\n}\n",
        ] {
            assert!(parse_body(text).is_ok(), "{text}");
            assert_eq!(in_body(text), 1, "{text}");
        }
    }

    #[test]
    fn unreadable_part_is_located() {
        let deep = "[".repeat(300);
        for (text, at) in [
            ("a = <<E\nE\n", 4),
            ("a = \"= = =", 4),
            ("a = { b = 1\n", 4),
            ("a = } = =", 4),
            ("a = 1 <<<E\nf\nE\n", 6),
            ("a = \"%{ if true }\"%{ endif }\"\n", 5),
            ("a = <<E\n%{ if true }\nE\n%{ endif }\nE\n", 8),
            (&deep, MAX_OPEN_CONTEXTS - 1),
        ] {
            assert_eq!(count_in_objects(text, ContainerKind::Body), Err(at), "{text}");
        }
    }

    #[derive(Default)]
    struct MemberCounter(usize);

    impl Visit for MemberCounter {
        fn visit_object(&mut self, object: &Object) {
            self.0 += object.len();
            visit_object(self, object);
        }
    }

    /// Generates text that is often a valid expression, with many sequences that could confuse the
    /// reader.
    fn expression() -> impl Strategy<Value = String> {
        let odd = prop::sample::select(vec![
            "{", "}", "=", ":", " ", "\\\"", "\\\\", "\\", "$${", "%%{", "$", "%", "#", "//", "/*",
            "*/", "<<E", "E", "é", "\n", "'", "[", ")", "%{",
        ]);
        let odd = prop::collection::vec(odd, 0..8).prop_map(|parts| parts.concat());
        let leaf = prop_oneof![
            Just("1".to_owned()),
            odd.clone().prop_map(|text| format!("\"{text}\"")),
            odd.clone().prop_map(|text| format!("<<E\n{text}\nE\n")),
            odd.clone().prop_map(|text| format!("<<-E\nE{text}\n  E\n")),
            odd.clone().prop_map(|text| format!("1 <<<E\n{text}\nE\n")),
            odd.clone().prop_map(|text| format!("\"%{{ if true }}{text}\"%{{ endif }}\"")),
            odd.clone().prop_map(|text| format!("<<E\n%{{ if true }}\nE\n{text}%{{ endif }}\nE\n")),
            odd.clone().prop_map(|text| format!("/*{text}*/ 2")),
            odd.prop_map(|text| format!("4 /*{text}*// 2")),
        ];
        leaf.prop_recursive(4, 24, 5, |inner| {
            let values = prop::collection::vec(inner.clone(), 0..5);
            let object = |values: Vec<String>| {
                let members =
                    values.iter().enumerate().map(|(at, value)| format!("k{at} = {value}"));
                format!("{{\n{}\n}}", members.collect::<Vec<_>>().join("\n"))
            };
            prop_oneof![
                values.clone().prop_map(object),
                values.clone().prop_map(move |values| format!("{{ {} = 1 }}", object(values))),
                values.prop_map(move |values| format!("[\n  for x in {} : x\n]", object(values))),
                inner.clone().prop_map(|value| format!("\"}}{{${{ {value} }}\"")),
                inner.clone().prop_map(|value| format!("<<E\n}}{{${{ {value} }}\nE\n")),
                inner.prop_map(|value| format!("[ # \" {{\n {value} ]")),
            ]
        })
    }

    fn check(
        text: &str,
        kind: ContainerKind,
        visit: impl FnOnce(&mut MemberCounter),
    ) -> Result<(), TestCaseError> {
        let mut members = MemberCounter::default();
        visit(&mut members);
        // After an error there is no count to compare.
        if let Ok(counted) = count_in_objects(text, kind) {
            prop_assert!(counted >= members.0, "{} of {}: {}", counted, members.0, text);
        }
        Ok(())
    }

    proptest! {
        #[test]
        fn count_covers_all_parsed_objects(first in expression(), second in expression()) {
            let text = format!("b {{\n  a = {first}\n  c {{\n  }}\n  d = {second}\n}}\n");
            if let Ok(body) = parse_body(&text) {
                check(&text, ContainerKind::Body, |members| members.visit_body(&body))?;
            }
            let text = format!("}}\"{{${{ {first} }}%{{ if {second} }}\"%{{ endif }}");
            if let Ok(template) = parse_template(&text) {
                check(&text, ContainerKind::Template, |members| members.visit_template(&template))?;
            }
        }
    }
}
