//! Patterns for string attributes. The host checks them, so they also work for sensitive values,
//! which a module never receives.
use std::fmt;

use host_access::text::escape;
use regex::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

use super::attribute_type::InvalidTypeError;

/// Maximum length of a pattern, in bytes.
const MAX_PATTERN_BYTES: usize = 512;

/// Maximum size of a compiled pattern, in bytes. Patterns come from untrusted modules.
const MAX_COMPILED_BYTES: usize = 64 << 10;

/// Maximum length of a form's description, in bytes.
const MAX_DESCRIPTION_BYTES: usize = 120;

/// Pattern that a string must match, with its description.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TextForm {
    /// Regular expression for the whole text.
    pub pattern: String,
    /// Description for messages, for example "a hash as crypt(5) has them".
    pub is: String,
}

impl TextForm {
    /// Returns true if the whole `text` matches the pattern.
    pub fn matches(&self, text: &str) -> bool {
        build(&self.anchored()).is_ok_and(|regex| regex.is_match(text))
    }

    /// Returns the pattern with anchors at both ends.
    pub fn anchored(&self) -> String {
        format!("^(?:{})$", self.pattern)
    }

    pub(super) fn check(&self) -> Result<(), InvalidTypeError> {
        let refuse = |reason: &str| Err(InvalidTypeError { reason: reason.to_owned() });
        if self.pattern.len() > MAX_PATTERN_BYTES {
            return refuse(&format!(
                "the pattern of a text exceeds the limit of {MAX_PATTERN_BYTES} bytes"
            ));
        }
        if self.is.is_empty()
            || self.is.len() > MAX_DESCRIPTION_BYTES
            || escape(&self.is) != self.is
        {
            return refuse(&format!(
                "the description of a text must have 1 to {MAX_DESCRIPTION_BYTES} bytes without control characters"
            ));
        }
        // The parser's own message quotes the pattern over several lines.
        // `a)|(b` is valid only between the anchors, and would escape them.
        build(&self.anchored()).and_then(|_| build(&self.pattern)).map(drop).or_else(|_| {
            refuse("the pattern of a text is not a valid regular expression, or is too large")
        })
    }
}

fn build(pattern: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(pattern).size_limit(MAX_COMPILED_BYTES).build()
}

impl fmt::Display for TextForm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.is)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form(pattern: &str, is: &str) -> TextForm {
        TextForm { pattern: pattern.into(), is: is.into() }
    }

    #[test]
    fn pattern_must_match_whole_text() {
        let either = form("a+|b", "letters");
        assert!(either.matches("aa") && either.matches("b"));
        for other in ["", "ab", "xa", "ax", "b\n"] {
            assert!(!either.matches(other), "{other:?}");
        }
    }

    #[test]
    fn check_rejects_invalid_forms() {
        form("[a-z]+", "a word").check().unwrap();
        let bad = [
            form("(", "a word"),
            form("a)|(b", "a word"),
            form("[a-z]{1,60}{1,60}{1,60}", "a word"),
            form(&"a".repeat(MAX_PATTERN_BYTES + 1), "a word"),
            form("a", ""),
            form("a", "a\u{1b}[31m"),
            form("a", &"a".repeat(MAX_DESCRIPTION_BYTES + 1)),
        ];
        for bad in bad {
            assert!(bad.check().is_err(), "{bad:?}");
        }
    }
}
