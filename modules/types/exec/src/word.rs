//! Text for a program, plain or sensitive. One argument can be secret while the others are shown.

use std::fmt;

use runtime_sdk::processes::Text;
use runtime_sdk::{AttributeType, Diagnostic, Sensitive, Type, Value};
use serde::{Deserialize, Serialize};

/// One argument, the value of one environment variable, or the input of a program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Word(pub Sensitive<String>);

impl AttributeType for Word {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        Sensitive::from_value(attribute, value).map(Self)
    }
}

impl Word {
    /// Returns the text, or `None` if it is sensitive.
    pub fn plain(&self) -> Option<&str> {
        match &self.0 {
            Sensitive::Plain(text) => Some(text),
            Sensitive::Slot(_) => None,
        }
    }

    /// Converts the text for a host call.
    pub fn text(&self) -> Text {
        Text::from(&self.0)
    }
}

/// Quotes the text as a shell would expect it. A sensitive text is shown as `(sensitive)`.
impl fmt::Display for Word {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plain = |text: &str| {
            text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-=:,@%+".contains(&byte))
        };
        match self.plain() {
            None => f.write_str("(sensitive)"),
            Some(text) if !text.is_empty() && plain(text) => f.write_str(text),
            Some(text) => write!(f, "'{}'", text.replace('\'', r"'\''")),
        }
    }
}

/// Returns a command line for messages, quoted for a shell.
pub fn command_line(words: &[Word]) -> String {
    words.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn line_hides_only_sensitive_words() {
        let words: Vec<Word> =
            Vec::from_value("command", json!(["a b", {"$secret": "s"}, "it's", ""])).unwrap();
        assert_eq!(command_line(&words), r"'a b' (sensitive) 'it'\''s' ''");
        assert!(!Vec::<Word>::is_sensitive(), "or none could be shown");
        assert!(Vec::<Word>::from_value("command", json!({"$secret": "s"})).is_err());
    }
}
