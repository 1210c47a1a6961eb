//! Regular expressions for single lines, in the notation of Python, which Ansible uses.

pub use fancy_regex::escape;
use fancy_regex::{Regex, RegexBuilder};
use runtime_sdk::Diagnostic;

/// Limit for one line. Look-around and back-references can take exponential time.
const MAX_BACKTRACKS: usize = 100_000;

/// The regular expression of an attribute. A search fails if it reaches the limit of its work.
pub struct Pattern {
    attribute: &'static str,
    regex: Regex,
}

impl Pattern {
    /// Parses the `text` of this `attribute`.
    pub fn new(attribute: &'static str, text: &str) -> Result<Self, Diagnostic> {
        let unescaped = text.replace(r"\\", "");
        let mut outside_classes =
            unescaped.split('[').map(|part| part.split_once(']').map_or(part, |(_, rest)| rest));
        if outside_classes.any(|part| part.contains('\n') || part.contains(r"\n")) {
            return Err(Diagnostic::at(
                attribute,
                format!("`{attribute}` has a line break, but sees one line at a time"),
            )
            .hint("match a single line, or use `block` or `file`"));
        }
        // This library takes them for the edges of a word, and Python for the characters.
        if unescaped.contains(r"\<") || unescaped.contains(r"\>") {
            return Err(Diagnostic::at(
                attribute,
                format!(r"`{attribute}` has `\<` or `\>`, which tools read differently"),
            )
            .hint(r"write `<` and `>` without a backslash, or `\b` for the edge of a word"));
        }
        let regex =
            RegexBuilder::new(&with_plain_classes(text)).backtrack_limit(MAX_BACKTRACKS).build();
        regex.map(|regex| Self { attribute, regex }).map_err(|error| {
            Diagnostic::at(attribute, format!("`{attribute}` is no regular expression: {error}"))
        })
    }

    /// Returns true if the pattern occurs anywhere in the line.
    pub fn is_match(&self, line: &str) -> Result<bool, Diagnostic> {
        self.regex.is_match(line).map_err(|_| self.limit_error())
    }

    /// Returns the indices of the lines that match.
    pub fn positions(&self, lines: &[String]) -> Result<Vec<usize>, Diagnostic> {
        lines
            .iter()
            .enumerate()
            .filter_map(|(index, line)| {
                self.is_match(line).map(|is_match| is_match.then_some(index)).transpose()
            })
            .collect()
    }

    /// Replaces each match, as `re.sub` of Python does. Also fails for an invalid `replacement`.
    pub fn replace_all(&self, line: &str, replacement: &str) -> Result<String, Diagnostic> {
        self.regex
            .try_replacen(line, 0, self.template(replacement)?.as_str())
            .map(Into::into)
            .map_err(|_| self.limit_error())
    }

    /// Returns true if `text` refers to a group of the pattern, as `\1` and `\g<NAME>` do in a replacement.
    pub fn has_group_in(&self, text: &str) -> bool {
        let numbers = (1..self.regex.captures_len()).map(|number| number.to_string());
        let mut names = numbers.chain(self.regex.capture_names().flatten().map(str::to_owned));
        names.any(|name| {
            text.contains(&format!(r"\{name}")) || text.contains(&format!(r"\g<{name}>"))
        })
    }

    /// Returns a replacement in the notation of the library.
    fn template(&self, replacement: &str) -> Result<String, Diagnostic> {
        let escaped = replacement.replace('$', "$$");
        let mut template = String::new();
        let mut rest = escaped.as_str();
        while let Some((plain, escape)) = rest.split_once('\\') {
            let digits = escape.bytes().take(2).take_while(u8::is_ascii_digit).count();
            let text;
            (text, rest) = match escape.chars().next() {
                Some('g')
                    if let Some((name, after)) =
                        escape.strip_prefix("g<").and_then(|name| name.split_once('>')) =>
                {
                    (self.group(name)?, after)
                }
                Some('1'..='9') => (self.group(&escape[..digits])?, &escape[digits..]),
                Some('t') => ("\t".to_owned(), &escape[1..]),
                Some('\\') => (r"\".to_owned(), &escape[1..]),
                Some(other) if !other.is_ascii_alphanumeric() => (r"\".to_owned(), escape),
                _ => {
                    return Err(Diagnostic::at("replacement", "`replacement` has an unknown escape")
                        .hint(r"it can have `\1`, `\g<1>`, `\g<NAME>`, `\t` and `\\`; `\g<0>` is the whole match"));
                }
            };
            template.extend([plain, &text]);
        }
        Ok(template + rest)
    }

    fn group(&self, name: &str) -> Result<String, Diagnostic> {
        let number = name
            .parse()
            .ok()
            .or_else(|| self.regex.capture_names().position(|other| other == Some(name)));
        number
            .filter(|number| *number < self.regex.captures_len())
            .map(|number| format!("${{{number}}}"))
            .ok_or_else(|| {
                Diagnostic::at("replacement", format!("`pattern` has no group {name}"))
                    .hint(r"if a digit follows a group, write `\g<1>`")
            })
    }

    fn limit_error(&self) -> Diagnostic {
        Diagnostic::at(
            self.attribute,
            format!("`{}` needs too many steps for one line", self.attribute),
        )
        .hint("start the pattern with `^`, and repeat no group that has `*` or `+` in it")
    }
}

/// Escapes `[`, `&` and `~` in each class. Python takes them for characters, and the library for operations on sets.
fn with_plain_classes(pattern: &str) -> String {
    let mut escaped = String::new();
    let mut in_class = false;
    let mut rest = pattern;
    while let Some(first) = rest.chars().next() {
        let length = match first {
            '\\' => rest.chars().take(2).map(char::len_utf8).sum(),
            // A `]` at the start of a class does not end it.
            '[' if !in_class => {
                in_class = true;
                ["[^]", "[]"]
                    .iter()
                    .find(|start| rest.starts_with(**start))
                    .map_or(1, |start| start.len())
            }
            '[' if let Some((name, _)) =
                rest.strip_prefix("[:").and_then(|name| name.split_once(":]")) =>
            {
                name.len() + "[::]".len()
            }
            '[' | '&' | '~' if in_class => {
                escaped.push('\\');
                1
            }
            _ => {
                in_class &= first != ']';
                first.len_utf8()
            }
        };
        escaped.push_str(&rest[..length]);
        rest = &rest[length..];
    }
    escaped
}
