//! Formats manifests: `runtime fmt`.
//!
//! Only spaces change. Strings, heredocs and comments stay as they are.

pub mod tokens;

use tokens::{Token, TokenKind, tokens};

/// Spaces of one level.
const INDENT_SPACES: usize = 2;

/// A line of the text, or several with a heredoc.
struct FormattedLine {
    text: String,
    /// The `=` and the value of an attribute that ends in this line.
    assignment: Option<String>,
    /// Comment at the end of the line.
    comment: Option<String>,
}

/// Formats a text that [`parse::file`](super::parse::file) accepts, as `terraform fmt` does.
///
/// Nested lines are indented by two spaces. The `=` of consecutive lines are aligned, and so are
/// comments at their ends.
pub fn format(text: &str) -> String {
    let (mark, text) = text.strip_prefix('\u{feff}').map_or(("", text), |text| ("\u{feff}", text));
    let tokens = tokens(text);
    let first = tokens.iter().find(|token| token.kind == TokenKind::NewLine);
    let end =
        if first.is_some_and(|first| text[..first.start].ends_with('\r')) { "\r\n" } else { "\n" };
    let mut lines = lines(&tokens);
    append_column(&mut lines, |line| line.assignment.take());
    append_column(&mut lines, |line| line.comment.take());
    [mark].into_iter().chain(lines.iter().flat_map(|line| [line.text.as_str(), end])).collect()
}

fn lines(tokens: &[Token<'_>]) -> Vec<FormattedLine> {
    // For each level, the brackets that its first line has left open.
    let mut levels: Vec<isize> = Vec::new();
    let line = |tokens: &[Token<'_>]| {
        let tokens =
            tokens.split(|token| token.kind == TokenKind::NewLine).next().unwrap_or_default();
        let (tokens, comment) = match tokens {
            [rest @ .., last] if last.kind == TokenKind::LineComment && !rest.is_empty() => {
                (rest, Some(join_tokens(&[*last])))
            }
            all => (all, None),
        };
        let mut opened = bracket_balance(tokens);
        while opened < 0
            && let Some(level) = levels.pop()
        {
            levels.extend(Some(level + opened).filter(|left| *left > 0));
            opened = (level + opened).min(0);
        }
        let indent = if tokens.is_empty() { 0 } else { levels.len() * INDENT_SPACES };
        levels.extend((opened > 0).then_some(opened));
        let equals = tokens.iter().position(|token| token.text == "=");
        let equals = equals.filter(|index| *index > 0 && bracket_balance(&tokens[*index..]) == 0);
        let (name, assignment) = tokens.split_at(equals.unwrap_or(tokens.len()));
        FormattedLine {
            text: " ".repeat(indent) + &join_tokens(name),
            assignment: equals.map(|_| join_tokens(assignment)),
            comment,
        }
    };
    tokens.split_inclusive(|token| token.kind == TokenKind::NewLine).map(line).collect()
}

/// Returns the number of opening brackets, less that of closing ones.
fn bracket_balance(tokens: &[Token<'_>]) -> isize {
    tokens.iter().map(|token| isize::from(token.opens()) - isize::from(token.closes())).sum()
}

/// Appends a part to the lines that have it. In consecutive lines, it starts in the same column.
fn append_column(lines: &mut [FormattedLine], take: impl Fn(&mut FormattedLine) -> Option<String>) {
    let mut lines: Vec<_> = lines.iter_mut().map(|line| (take(line), &mut line.text)).collect();
    for run in lines.split_mut(|(part, _)| part.is_none()) {
        let width = run.iter().map(|(_, text)| text.chars().count()).max().unwrap_or_default();
        for (part, text) in run {
            text.extend(
                [" ".repeat(width + 1 - text.chars().count())].into_iter().chain(part.take()),
            );
        }
    }
}

/// Returns the text of tokens with the right spaces.
fn join_tokens(tokens: &[Token<'_>]) -> String {
    let mut text = String::new();
    for (index, token) in tokens.iter().enumerate() {
        let before = index
            .checked_sub(1)
            .map(|last| (&tokens[last], last.checked_sub(1).map(|earlier| &tokens[earlier])));
        if before.is_some_and(|(last, earlier)| has_space(earlier, last, token)) {
            text.push(' ');
        }
        text.push_str(token.text.trim_end_matches('\r'));
    }
    text
}

/// Returns true if a space separates two tokens. `earlier` precedes them.
fn has_space(earlier: Option<&Token<'_>>, left: &Token<'_>, right: &Token<'_>) -> bool {
    let is_word = |token: &Token<'_>| token.kind == TokenKind::Word;
    match (left.text, right.text) {
        (_, "(") if is_word(left) => false,
        ("{", "}") | ("." | "::", _) | (_, "," | "." | "..." | "::") => false,
        (",", _) => true,
        ("in", _) if earlier.is_some_and(is_word) => true,
        // An index after a splat: `a.*[0]`.
        ("*", "[") => earlier.is_none_or(|earlier| earlier.text != "."),
        (_, "[") if is_word(left) || left.closes() => false,
        ("!", _) => false,
        ("-", _) => earlier.is_some_and(Token::ends_value),
        ("(" | "[", _) | (_, ")" | "]") => false,
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    #[test]
    fn attributes_are_aligned_and_indented() {
        let text = "resource   \"file\" \"a\"{\n\tpath=\"/a\" # where\n content  =  <<-EOT\n   x\n\t  y\n   EOT\n\nmode   = \"0644\"// m\n\towner=var.x   # o\n tags = {\na=1\n  \"b c\"=2\n}\n meta{ require=[ file.b ,file.c ] }\n}\n";
        assert_snapshot!(format(text), @r#"
        resource "file" "a" {
          path    = "/a" # where
          content = <<-EOT
           x
        	  y
           EOT

          mode  = "0644" // m
          owner = var.x  # o
          tags = {
            a     = 1
            "b c" = 2
          }
          meta { require = [file.b, file.c] }
        }
        "#);
    }

    #[test]
    fn expressions_have_single_spaces() {
        let text = "locals {\n a=[ for  k,v in  { x=1 } :k if v>- 1&&! v ]\n b = upper ( a [ 0 ] . b )+-1-c\n d={}\n e = a ?b:c\n f=x . * . y\n g=x[ * ].y\n h=max(l ...)\n i = (1+2)*-3\n k = a.*[ 0 ]*[ 1 ]\n j = { for k in [1]: k=>k... }\n}";
        assert_snapshot!(format(text), @"
        locals {
          a = [for k, v in { x = 1 } : k if v > -1 && !v]
          b = upper(a[0].b) + -1 - c
          d = {}
          e = a ? b : c
          f = x.*.y
          g = x[*].y
          h = max(l...)
          i = (1 + 2) * -3
          k = a.*[0] * [1]
          j = { for k in [1] : k => k... }
        }
        ");
    }

    #[test]
    fn brackets_indent_as_in_terraform() {
        let text =
            "a = [{\nx = 1\n}, {\nx = 2\n}]\nb = f(g({\nx = 1\n}))\nc = f(\n1,\n[\n2,\n],\n)\n";
        assert_snapshot!(format(text), @"
        a = [{
          x = 1
          }, {
          x = 2
        }]
        b = f(g({
          x = 1
        }))
        c = f(
          1,
          [
            2,
          ],
        )
        ");
    }

    #[test]
    fn strings_and_comments_stay() {
        let quoted = "a = \"%{ if b }  \"x  %{ endif }\"\n";
        assert_eq!(format(quoted), quoted);
        let text = "a = \"x  ${ b[\"}\"]  } $${ \\\" {\"\n/* b\n   c */\n#   d\nb = 1 /* e */\n";
        assert_eq!(format(text), text);
        assert_eq!(format("a = 1\r\n  b=2\r\n"), "a = 1\r\nb = 2\r\n");
        assert_eq!(format("\r\na = \"x\ny\"\nb=2"), "\r\na = \"x\ny\"\r\nb = 2\r\n");
        assert_eq!(format(""), "");
    }
}
