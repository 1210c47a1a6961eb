//! Patterns for names and command lines, in policy and in requested capabilities.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use super::{InputGrant, MAX_NAME};
use crate::path_pattern::PathPattern;

/// Maximum number of elements in a command line pattern.
pub const MAX_ARGUMENTS: usize = 256;

/// Maximum size of the pattern of one argument, in bytes. It is that of an argument in Linux.
pub const MAX_ARGUMENT_BYTES: usize = 128 << 10;

/// Error for an invalid name pattern or command line pattern.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum NamePatternError {
    /// The pattern is empty.
    #[error("a name pattern must not be empty")]
    Empty,
    /// The pattern is longer than any name.
    #[error("a name pattern must not exceed {MAX_NAME} bytes")]
    TooLong,
    /// The pattern has a control character.
    #[error("a name pattern must not contain control characters")]
    Control,
    /// The pattern has too many elements.
    #[error("a command line pattern must not exceed {MAX_ARGUMENTS} elements")]
    TooMany,
    /// The pattern of an argument is too long.
    #[error("the pattern of an argument must not exceed {MAX_ARGUMENT_BYTES} bytes")]
    LongArgument,
    /// The program is not an absolute path.
    #[error("a command line pattern must start with `*` or the absolute path of a program")]
    Program,
    /// `**` is not the last element.
    #[error("`**` must be the last element of a command line pattern")]
    Rest,
}

/// Set of names. `*` matches any sequence of characters, and `[*]` a `*`. No other character is
/// special.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NamePattern(String);

impl NamePattern {
    /// Returns the pattern that matches every name.
    pub fn everything() -> Self {
        Self("*".to_owned())
    }

    /// Returns the pattern as it was written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if `name` matches.
    pub fn matches(&self, name: &str) -> bool {
        let parts = self.parts();
        let (first, parts) = parts.split_first().expect("there is always a part");
        let Some(mut rest) = name.strip_prefix(first.as_str()) else { return false };
        let Some((last, parts)) = parts.split_last() else { return rest.is_empty() };
        for part in parts {
            match rest.find(part.as_str()) {
                Some(at) => rest = &rest[at + part.len()..],
                None => return false,
            }
        }
        rest.ends_with(last.as_str())
    }

    /// Returns the texts between the wildcards.
    fn parts(&self) -> Vec<String> {
        let mut parts = vec![String::new()];
        let mut rest = self.0.as_str();
        while let Some(at) = rest.find('*') {
            let is_literal = rest[..at].ends_with('[') && rest[at + 1..].starts_with(']');
            let text = parts.last_mut().expect("there is always a part");
            if is_literal {
                text.push_str(&rest[..at - 1]);
                text.push('*');
                rest = &rest[at + 2..];
            } else {
                text.push_str(&rest[..at]);
                parts.push(String::new());
                rest = &rest[at + 1..];
            }
        }

        parts.last_mut().expect("there is always a part").push_str(rest);
        parts
    }

    /// Splits a pattern of the form `NAME=VALUE`.
    pub(super) fn split_assignment(&self) -> Option<(Self, Self)> {
        self.0.split_once('=').map(|(name, value)| (Self(name.to_owned()), Self(value.to_owned())))
    }

    /// Returns the pattern that matches only `name`.
    pub fn exactly(name: &str) -> String {
        name.replace('*', "[*]")
    }
}

impl FromStr for NamePattern {
    type Err = NamePatternError;

    fn from_str(text: &str) -> Result<Self, NamePatternError> {
        if text.is_empty() {
            return Err(NamePatternError::Empty);
        }
        if text.len() > MAX_NAME {
            return Err(NamePatternError::TooLong);
        }
        if text.chars().any(char::is_control) {
            return Err(NamePatternError::Control);
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Set of command lines: a pattern for the program and one for each argument. With `rest`, more
/// arguments may follow. The programs may also get the inputs in `inputs`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ArgumentsPattern {
    elements: Vec<NamePattern>,
    rest: bool,
    inputs: Arc<InputGrant>,
}

impl ArgumentsPattern {
    /// Parses the pattern of the program, then those of its arguments. A last element `**` allows
    /// more arguments. `["**"]` matches every command line.
    ///
    /// # Errors
    /// Fails if the pattern is empty, too long, has `**` before its end, or does not start with an
    /// absolute path or `*`.
    pub fn parse<'t>(texts: impl IntoIterator<Item = &'t str>) -> Result<Self, NamePatternError> {
        let mut texts: Vec<&str> = texts.into_iter().take(MAX_ARGUMENTS + 1).collect();
        if texts.len() > MAX_ARGUMENTS {
            return Err(NamePatternError::TooMany);
        }

        let rest = texts.pop_if(|last| *last == "**").is_some();
        if texts.contains(&"**") {
            return Err(NamePatternError::Rest);
        }

        match texts.first() {
            None if rest => texts.push("*"),
            Some(program) if program.starts_with(['/', '*']) || program.starts_with(super::TCP) => {
            }
            _ => return Err(NamePatternError::Program),
        }

        let mut elements = vec![texts[0].parse()?];
        for text in &texts[1..] {
            if text.len() > MAX_ARGUMENT_BYTES {
                return Err(NamePatternError::LongArgument);
            }
            // An argument may be empty or have several lines, unlike a name.
            elements.push(NamePattern((*text).to_owned()));
        }

        Ok(Self { elements, rest, inputs: Arc::default() })
    }

    /// Allows these inputs, besides the arguments.
    #[must_use]
    pub fn with_inputs(self, inputs: Arc<InputGrant>) -> Self {
        Self { inputs, ..self }
    }

    /// Returns the allowed inputs.
    pub fn inputs(&self) -> &InputGrant {
        &self.inputs
    }

    /// Returns the pattern of the program.
    pub fn program(&self) -> &NamePattern {
        &self.elements[0]
    }

    /// Returns the patterns of all files that may be run: the program, and what its arguments and
    /// working directories name. Each of those may be a script, or a directory of scripts.
    pub fn files(&self) -> impl Iterator<Item = NamePattern> {
        let arguments = self.elements[1..].iter().flat_map(|element| words(element.as_str()));
        let directories = self.inputs.directories.iter().map(PathPattern::as_str);
        let paths =
            arguments.chain(directories).filter(|path| path.starts_with('/') && *path != "/");
        let paths =
            paths.flat_map(|path| [path.to_owned(), format!("{}/*", path.trim_end_matches('/'))]);
        std::iter::once(self.program().clone()).chain(paths.map(NamePattern))
    }

    /// Returns false if no command line can match both this pattern and `program` with these patterns of
    /// arguments.
    pub fn may_overlap(&self, program: &str, arguments: &[String]) -> bool {
        let (arguments, rest) = match arguments.split_last() {
            Some((last, others)) if last == "**" => (others, true),
            _ => (arguments, false),
        };
        let own = self.elements.len();
        let theirs = arguments.len() + 1;
        let words = [program].into_iter().chain(arguments.iter().map(String::as_str));
        (own >= theirs || self.rest)
            && (own <= theirs || rest)
            && self.elements.iter().zip(words).all(|(own, word)| may_overlap(own.as_str(), word))
    }

    /// Returns true if the program may have any arguments.
    pub fn is_open(&self) -> bool {
        self.rest && self.elements.len() == 1
    }

    /// Returns true if a command line matches: the program, then its arguments. `None` is a
    /// sensitive value, which only `*` and `**` match.
    pub fn matches(&self, arguments: &[Option<&str>]) -> bool {
        let enough = if self.rest {
            arguments.len() >= self.elements.len()
        } else {
            arguments.len() == self.elements.len()
        };

        enough
            && self
                .elements
                .iter()
                .zip(arguments)
                .all(|(element, argument)| argument_fits(element, *argument))
    }

    /// Returns elements from which [`parse`](Self::parse) creates the same pattern.
    pub fn texts(&self) -> Vec<&str> {
        self.elements.iter().map(NamePattern::as_str).chain(self.rest.then_some("**")).collect()
    }
}

/// `None` is a sensitive value.
fn argument_fits(element: &NamePattern, argument: Option<&str>) -> bool {
    match argument {
        // An owner reads `/etc/app/*` as "in that directory".
        Some(text)
            if element.as_str().starts_with('/') && steps_up(text) > steps_up(element.as_str()) =>
        {
            false
        }
        Some(text) => element.matches(text),
        None => element.as_str() == "*",
    }
}

fn steps_up(path: &str) -> usize {
    path.split('/').filter(|part| *part == "..").count()
}

/// Returns the texts that a program may take for paths: the argument itself, its words as a shell
/// splits them, and the values of options such as `--file=PATH` and `-fPATH`.
pub fn words(argument: &str) -> impl Iterator<Item = &str> {
    let words = argument.split(|c: char| c.is_whitespace() || "=,:;&|<>()\"'`@".contains(c));
    let words = words.map(|word| {
        let slash = if word.starts_with('-') { word.find('/') } else { None };
        slash.map_or(word, |slash| &word[slash..])
    });
    std::iter::once(argument).chain(words.filter(move |word| !word.is_empty() && *word != argument))
}

/// Returns false if no text can match both patterns. Compares only what precedes the first `*`.
pub(super) fn may_overlap(left: &str, right: &str) -> bool {
    let admits = |pattern: &str, other: &str| {
        pattern.split_once('*').is_some_and(|(start, _)| other.starts_with(start))
    };
    left == right || admits(left, right) || admits(right, left)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> NamePattern {
        text.parse().unwrap()
    }

    #[test]
    fn star_is_only_wildcard_in_names() {
        assert!(
            name("nginx").matches("nginx")
                && !name("nginx").matches("nginx-full")
                && !name("nginx").matches("n")
        );
        assert!(name("nginx*").matches("nginx") && name("nginx*").matches("nginx-full"));
        assert!(name("*-dev").matches("x-dev") && !name("*-dev").matches("x-dev2"));
        assert!(name("a*b*c").matches("axbxc") && !name("a*b*c").matches("axcxb"));
        assert!(name("a*a").matches("aa") && !name("a*a").matches("a"), "the ends do not overlap");
        assert!(name("*").matches(""));
        assert!(!name("a?").matches("ab") && name("a.").matches("a."));
        for text in ["rm *", "[*]", "*", "a[*", "x*]*"] {
            let exact = name(&NamePattern::exactly(text));
            assert!(exact.matches(text) && !exact.matches(&text.replace('*', "b")), "{text}");
        }
        for text in ["", "a\u{1b}"] {
            assert!(text.parse::<NamePattern>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn pattern_matches_whole_command_line() {
        let pattern = ArgumentsPattern::parse(["/usr/sbin/nginx", "-t"]).unwrap();
        assert!(pattern.matches(&[Some("/usr/sbin/nginx"), Some("-t")]));
        assert!(!pattern.matches(&[Some("/usr/sbin/nginx")]));
        assert!(!pattern.matches(&[Some("/usr/sbin/nginx"), Some("-t"), Some("-c")]));
        let open = ArgumentsPattern::parse(["/usr/sbin/nginx", "**"]).unwrap();
        assert!(
            open.is_open()
                && open.matches(&[Some("/usr/sbin/nginx")])
                && open.matches(&[Some("/usr/sbin/nginx"), None])
        );
        assert!(!open.matches(&[Some("/bin/sh"), Some("-c")]));
        let any = ArgumentsPattern::parse(["**"]).unwrap();
        assert!(any.matches(&[Some("/bin/true")]) && any.is_open());
    }

    #[test]
    fn scripts_are_among_files() {
        let files = |line: &[&str]| {
            let pattern = ArgumentsPattern::parse(line.iter().copied()).unwrap();
            pattern.files().skip(1).map(|file| file.to_string()).collect::<Vec<_>>()
        };
        for argument in ["/srv/job", "--file=/srv/job", "-f/srv/job", "cd / && /srv/job"] {
            assert_eq!(
                files(&["/bin/sh", "-e", argument, "**"]),
                ["/srv/job", "/srv/job/*"],
                "{argument}"
            );
        }
    }

    #[test]
    fn sensitive_argument_matches_only_star() {
        let pattern = ArgumentsPattern::parse(["/bin/login", "-p*"]).unwrap();
        assert!(!pattern.matches(&[Some("/bin/login"), None]));
        assert!(
            ArgumentsPattern::parse(["/bin/login", "*"])
                .unwrap()
                .matches(&[Some("/bin/login"), None])
        );
    }

    #[test]
    fn invalid_command_patterns_are_rejected() {
        for texts in [&[][..], &["nginx"], &["/a", "**", "b"], &["", "**"]] {
            assert!(ArgumentsPattern::parse(texts.iter().copied()).is_err(), "{texts:?}");
        }
        let many = vec!["/a"; MAX_ARGUMENTS + 1];
        assert_eq!(ArgumentsPattern::parse(many), Err(NamePatternError::TooMany));
    }
}
