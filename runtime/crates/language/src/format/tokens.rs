//! Splits a manifest into tokens.

/// Symbols of several characters. Longer ones come first.
const MULTI_CHAR_SYMBOLS: [&str; 9] = ["...", "==", "!=", ">=", "<=", "&&", "||", "=>", "::"];

/// Words of a `for` expression that no value ends with.
const FOR_KEYWORDS: [&str; 3] = ["for", "in", "if"];

/// Smallest part of a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Token<'t> {
    pub kind: TokenKind,
    pub text: &'t str,
    /// Offset in the text, in bytes.
    pub start: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TokenKind {
    NewLine,
    /// Comment to the end of the line.
    LineComment,
    /// Comment between `/*` and `*/`.
    BlockComment,
    /// String in quotes, with its templates.
    Text,
    /// Heredoc up to its last marker.
    Heredoc,
    /// Name or number.
    Word,
    Symbol,
}

impl Token<'_> {
    pub fn opens(&self) -> bool {
        self.kind == TokenKind::Symbol && matches!(self.text, "{" | "[" | "(")
    }

    pub fn closes(&self) -> bool {
        self.kind == TokenKind::Symbol && matches!(self.text, "}" | "]" | ")")
    }

    /// Returns true if a value can end with the token. A bracket after it then is a call or an
    /// index, and a `-` a subtraction.
    pub fn ends_value(&self) -> bool {
        match self.kind {
            TokenKind::Word => !FOR_KEYWORDS.contains(&self.text),
            TokenKind::Text | TokenKind::Heredoc => true,
            TokenKind::Symbol => self.closes(),
            TokenKind::NewLine | TokenKind::LineComment | TokenKind::BlockComment => false,
        }
    }
}

/// More strings within each other than the parser accepts.
const MAX_STRING_DEPTH: usize = 128;

/// Returns the tokens of a text, without spaces.
pub fn tokens(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some((token, after)) = next(rest, 0) {
        let start = text.len() - after.len() - token.text.len();
        tokens.push(Token { start, ..token });
        rest = after;
    }
    tokens
}

/// Returns the first token of a text, and the text after it. `depth` is the number of strings
/// around it.
fn next(text: &str, depth: usize) -> Option<(Token<'_>, &str)> {
    let text = text.trim_start_matches([' ', '\t', '\r']);
    let first = text.chars().next()?;
    let (kind, length) = match first {
        '\n' => (TokenKind::NewLine, 1),
        '#' => (TokenKind::LineComment, line_length(text)),
        '/' if text.starts_with("//") => (TokenKind::LineComment, line_length(text)),
        '/' if text.starts_with("/*") => {
            (TokenKind::BlockComment, text.find("*/").map_or(text.len(), |end| end + 2))
        }
        '"' if depth > MAX_STRING_DEPTH => (TokenKind::Text, text.len()),
        '"' => (TokenKind::Text, string_length(text, depth + 1)),
        '<' if text.starts_with("<<") => (TokenKind::Heredoc, heredoc_length(text)),
        c if c.is_ascii_digit() => (TokenKind::Word, number_length(text)),
        c if c != '-' && is_word(c) => {
            (TokenKind::Word, text.find(|c| !is_word(c)).unwrap_or(text.len()))
        }
        c => {
            let symbol = MULTI_CHAR_SYMBOLS.iter().find(|symbol| text.starts_with(**symbol));
            (TokenKind::Symbol, symbol.map_or(c.len_utf8(), |symbol| symbol.len()))
        }
    };
    let (token, rest) = text.split_at(length);
    Some((Token { kind, text: token, start: 0 }, rest))
}

/// Returns true if a name can contain the character. All symbols are ASCII characters.
pub fn is_word(c: char) -> bool {
    c.is_ascii_alphanumeric() || matches!(c, '_' | '-') || !c.is_ascii()
}

/// Returns the length of the first line.
fn line_length(text: &str) -> usize {
    text.find('\n').unwrap_or(text.len())
}

fn number_length(text: &str) -> usize {
    let digits = |text: &str| text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let mut length = digits(text);
    if let Some(fraction) = text[length..].strip_prefix('.') {
        let count = digits(fraction);
        length += if count > 0 { count + 1 } else { 0 };
    }
    if let Some(exponent) = text[length..].strip_prefix(['e', 'E']) {
        let sign = usize::from(exponent.starts_with(['+', '-']));
        let count = digits(&exponent[sign..]);
        length += if count > 0 { 1 + sign + count } else { 0 };
    }
    length
}

/// Returns the length of the string at the start of a text, with its quotes and templates.
fn string_length(text: &str, depth: usize) -> usize {
    let mut rest = &text[1..];
    let mut directives = 0_usize;
    while let Some(c) = rest.chars().next() {
        if let Some(directive) = rest.strip_prefix("%{") {
            let word = directive.trim_start_matches(['~', ' ', '\t']);
            if ["for ", "if "].iter().any(|begin| word.starts_with(begin)) {
                directives += 1;
            } else if ["endfor", "endif"].iter().any(|end| word.starts_with(end)) {
                directives = directives.saturating_sub(1);
            }
        }
        rest = match c {
            // The parser accepts quotes between `%{ for }` and `%{ endfor }`.
            '"' if directives == 0 => return text.len() - rest.len() + 1,
            '\\' => rest.get(2..).unwrap_or_default(),
            _ if ["$${", "%%{"].iter().any(|escape| rest.starts_with(escape)) => &rest[3..],
            _ if ["${", "%{"].iter().any(|open| rest.starts_with(open)) => {
                skip_template(&rest[2..], depth)
            }
            c => &rest[c.len_utf8()..],
        };
    }
    text.len()
}

/// Returns the text after the `}` that ends a template.
fn skip_template(mut text: &str, depth: usize) -> &str {
    let mut open = 1_usize;
    while let Some((token, rest)) = next(text, depth) {
        text = rest;
        match token.text {
            "{" => open += 1,
            "}" => open -= 1,
            _ => {}
        }
        if open == 0 {
            return text;
        }
    }
    ""
}

/// Returns the length of the heredoc at the start of a text, up to its last marker.
fn heredoc_length(text: &str) -> usize {
    let marker = text[..line_length(text)].trim_start_matches("<<").trim_start_matches('-').trim();
    let mut start = line_length(text);
    while start < text.len() {
        let rest = text[start..].trim_start();
        if let Some(after) = rest.strip_prefix(marker).filter(|after| !after.starts_with(is_word)) {
            return text.len() - after.len();
        }
        start += 1 + line_length(&text[start + 1..]);
    }
    start
}
