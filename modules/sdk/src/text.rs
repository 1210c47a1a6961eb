//! Text in parts, for programs and servers. The host inserts its sensitive values.

use crate::bindings::runtime::host::types::{SecretPart, TextPart};
use crate::{Sensitive, Text};

/// Notation of a sensitive value in a [`Text`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding<'a> {
    /// As it is.
    Raw,
    /// As it is, if it cannot end or continue its line. The call fails otherwise.
    Line,
    /// As it is, if it has no space, quote or other character that could end a word. The call fails
    /// otherwise.
    Word,
    /// A JSON string, with its quotes.
    Json,
    /// With `%XX` for all but letters, digits and `-._~`.
    Url,
    /// RFC 4648, with padding.
    Base64,
    /// `USER:VALUE` in Base64 for this user, for HTTP's basic authentication.
    Basic(&'a str),
    /// A string of standard SQL, with its quotes.
    Sql,
    /// The same with doubled backslashes, for MySQL's default mode.
    Mysql,
}

impl Text {
    /// Creates an empty text.
    pub fn empty() -> Self {
        Self { parts: Vec::new() }
    }

    /// Appends plain text.
    #[must_use]
    pub fn plain(mut self, text: impl Into<String>) -> Self {
        self.parts.push(TextPart::Plain(text.into()));
        self
    }

    /// Appends the sensitive value in `slot`.
    #[must_use]
    pub fn secret(mut self, slot: impl AsRef<str>, encoding: Encoding<'_>) -> Self {
        let prefix = match encoding {
            Encoding::Basic(user) => format!("{user}:"),
            _ => String::new(),
        };
        let encoding = match encoding {
            Encoding::Raw => "raw",
            Encoding::Line => "line",
            Encoding::Word => "word",
            Encoding::Json => "json",
            Encoding::Url => "url",
            Encoding::Base64 | Encoding::Basic(_) => "base64",
            Encoding::Sql => "sql",
            Encoding::Mysql => "mysql",
        };
        let part =
            SecretPart { slot: slot.as_ref().to_owned(), encoding: encoding.to_owned(), prefix };
        self.parts.push(TextPart::Secret(part));
        self
    }

    /// Appends the sensitive value in `slot` as a string of standard SQL.
    #[must_use]
    pub fn sql(self, slot: impl AsRef<str>) -> Self {
        self.secret(slot, Encoding::Sql)
    }

    /// Returns the text, or `None` if a part is sensitive.
    pub fn to_plain(&self) -> Option<String> {
        let plain = |part: &TextPart| match part {
            TextPart::Plain(text) => Some(text.clone()),
            TextPart::Secret(_) => None,
        };
        self.parts.iter().map(plain).collect()
    }
}

impl From<String> for Text {
    fn from(text: String) -> Self {
        Self::empty().plain(text)
    }
}

impl From<&String> for Text {
    fn from(text: &String) -> Self {
        Self::empty().plain(text)
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self::empty().plain(text)
    }
}

impl From<&Sensitive<String>> for Text {
    fn from(text: &Sensitive<String>) -> Self {
        match text {
            Sensitive::Plain(text) => Self::empty().plain(text),
            Sensitive::Slot(slot) => Self::empty().secret(slot, Encoding::Raw),
        }
    }
}
