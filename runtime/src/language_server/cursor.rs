//! Determines what somebody types at a position.

pub(super) use runtime_language::format::tokens::is_word;
use runtime_language::format::tokens::{Token, TokenKind, tokens};

/// Position in a manifest.
#[derive(Debug, PartialEq)]
pub(super) struct Cursor<'t> {
    /// Blocks around the position, outermost first.
    pub(super) blocks: Vec<BlockHeader<'t>>,
    pub(super) position: CursorPosition<'t>,
    /// Start of the word at the position.
    pub(super) word: &'t str,
    /// Names before the word, separated by dots: `file` and `site` for `file.site.pa`.
    pub(super) path: Vec<&'t str>,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct BlockHeader<'t> {
    pub(super) name: &'t str,
    pub(super) labels: Vec<&'t str>,
}

#[derive(Debug, PartialEq)]
pub(super) enum CursorPosition<'t> {
    /// Name of an attribute or a block.
    Name,
    /// Label of a block, after these others.
    Label(BlockHeader<'t>),
    /// Part of the value of this attribute.
    Value(&'t str),
    /// Text in quotes in the value of this attribute.
    Text(&'t str),
    Comment,
}

impl<'t> Cursor<'t> {
    /// Returns the position at the end of `before`, which is the text up to there.
    pub(super) fn at(before: &'t str) -> Self {
        let mut tokens = tokens(before);
        let is_at_end = |token: &Token<'_>| token.start + token.text.len() == before.len();
        let last = tokens.pop_if(|token| {
            is_at_end(token) && !matches!(token.kind, TokenKind::NewLine | TokenKind::Symbol)
        });
        let (blocks, line) = open_blocks(&tokens);
        let attribute = if line.iter().any(|token| token.text == "=") {
            line.first().map(|token| unquoted(token.text))
        } else {
            None
        };
        let own =
            |position, word| Self { blocks: blocks.clone(), position, word, path: path(&tokens) };
        let position = match attribute {
            Some(attribute) => CursorPosition::Value(attribute),
            None if line.is_empty() => CursorPosition::Name,
            None => CursorPosition::Label(header(&line)),
        };
        match last {
            Some(Token { kind: TokenKind::LineComment | TokenKind::BlockComment, .. }) => {
                own(CursorPosition::Comment, "")
            }
            Some(Token { kind: TokenKind::Text | TokenKind::Heredoc, text, .. }) => {
                match (template(text), position) {
                    (Some(inner), _) => {
                        let Self { word, path, .. } = Self::at(inner);
                        Self {
                            blocks,
                            position: CursorPosition::Value(attribute.unwrap_or_default()),
                            word,
                            path,
                        }
                    }
                    (None, CursorPosition::Value(attribute)) => {
                        own(CursorPosition::Text(attribute), unquoted(text))
                    }
                    (None, position) => own(position, unquoted(text)),
                }
            }
            Some(Token { text, .. }) => own(position, text),
            None => own(position, ""),
        }
    }
}

/// Returns the blocks that are open after `tokens`, and the tokens of the last line in the
/// innermost one.
fn open_blocks<'t>(tokens: &[Token<'t>]) -> (Vec<BlockHeader<'t>>, Vec<Token<'t>>) {
    // The lines around each open bracket. `true` if it belongs to a block.
    let mut open: Vec<(Vec<Token<'t>>, bool)> = Vec::new();
    let mut line = Vec::new();
    for token in tokens {
        let is_in_block = open.last().is_none_or(|(_, is_block)| *is_block);
        if token.opens() {
            let is_block = token.text == "{" && is_in_block && is_header(&line);
            open.push((std::mem::take(&mut line), is_block));
        } else if token.closes() {
            let (outer, is_block) = open.pop().unwrap_or_default();
            line = if is_block { Vec::new() } else { outer };
        } else if token.kind == TokenKind::NewLine {
            if is_in_block {
                line.clear();
            }
        } else {
            line.push(*token);
        }
    }
    let blocks =
        open.iter().filter(|(_, is_block)| *is_block).map(|(line, _)| header(line)).collect();
    // In a value, the line is that of its attribute.
    let outer = open
        .iter()
        .rev()
        .take_while(|(_, is_block)| !is_block)
        .last()
        .map(|(line, _)| line.clone());
    (blocks, outer.unwrap_or(line))
}

fn is_header(line: &[Token<'_>]) -> bool {
    line.first().is_some_and(|first| first.kind == TokenKind::Word)
        && line.iter().all(|token| matches!(token.kind, TokenKind::Word | TokenKind::Text))
}

fn header<'t>(line: &[Token<'t>]) -> BlockHeader<'t> {
    let mut words = line.iter().map(|token| unquoted(token.text));
    BlockHeader { name: words.next().unwrap_or_default(), labels: words.collect() }
}

/// Returns the names before the last one, if dots separate them.
fn path<'t>(tokens: &[Token<'t>]) -> Vec<&'t str> {
    let mut path = Vec::new();
    let mut rest = tokens;
    while let [before @ .., dot] = rest
        && dot.text == "."
    {
        // Leave out an index, such as `["www"]`.
        let before = match before {
            [.., end] if end.text == "]" => before
                .iter()
                .rposition(|token| token.text == "[")
                .map_or(before, |start| &before[..start]),
            before => before,
        };
        let [before @ .., name] = before else { break };
        path.insert(0, name.text);
        rest = before;
    }
    path
}

pub(super) fn unquoted(text: &str) -> &str {
    text.trim_matches('"')
}

/// Returns the text after the last `${` that is still open.
fn template(text: &str) -> Option<&str> {
    let start = text.rfind("${").max(text.rfind("%{"))? + 2;
    (!text[start..].contains('}')).then_some(&text[start..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> String {
        let Cursor { blocks, position, word, path } = Cursor::at(text);
        let blocks: Vec<String> = blocks
            .iter()
            .map(|block| [&[block.name], block.labels.as_slice()].concat().join(" "))
            .collect();
        format!("[{}] {position:?} {} `{word}`", blocks.join(", "), path.join("."))
    }

    #[test]
    fn cursor_knows_its_block() {
        const BLOCK: &str = "resource \"file\" \"a\" {\n  tags = {\n    x = 1\n  }\n";
        insta::assert_snapshot!(at("res"), @"[] Name  `res`");
        insta::assert_snapshot!(at("resource \"fi"), @r#"[] Label(BlockHeader { name: "resource", labels: [] })  `fi`"#);
        insta::assert_snapshot!(at(&format!("{BLOCK}  pa")), @"[resource file a] Name  `pa`");
        insta::assert_snapshot!(at(&format!("{BLOCK}  ensure = \"pre")), @r#"[resource file a] Text("ensure")  `pre`"#);
        insta::assert_snapshot!(at(&format!("{BLOCK}  content = upper(\n    var.")), @r#"[resource file a] Value("content") var ``"#);
        insta::assert_snapshot!(at(&format!("{BLOCK}  content = \"a ${{file.site[\"x\"].pa")), @r#"[resource file a] Value("content") file.site `pa`"#);
        insta::assert_snapshot!(at(&format!("{BLOCK}  meta {{ require = [file.")), @r#"[resource file a, meta] Value("require") file ``"#);
        insta::assert_snapshot!(at(&format!("{BLOCK}  # pa")), @"[resource file a] Comment  ``");
        insta::assert_snapshot!(at(&format!("{BLOCK}}}\n\nvar")), @"[] Name  `var`");
    }
}
