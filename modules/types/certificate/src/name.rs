//! Names that a certificate is valid for.

use std::net::IpAddr;

use runtime_sdk::{AttributeType, Diagnostic, Type, Value};
use serde::{Deserialize, Serialize};

/// Maximum length of a common name (RFC 5280).
const MAX_COMMON_NAME_BYTES: usize = 64;

/// A DNS name, possibly with `*` as its first part, or an IP address in its shortest form.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Name(pub String);

impl Name {
    /// Returns the name in the form of openssl's configuration: `DNS:example.org`, `IP:10.0.0.1`.
    pub fn to_openssl_entry(&self) -> String {
        let kind = if self.0.parse::<IpAddr>().is_ok() { "IP" } else { "DNS" };
        format!("{kind}:{}", self.0)
    }

    /// Returns the canonical form, or `None` if the text is not a name.
    pub fn parse(text: &str) -> Option<Self> {
        if let Ok(address) = text.parse::<IpAddr>() {
            return Some(Self(address.to_string()));
        }
        let is_part = |part: &str| {
            let is_inner = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
            (1..=63).contains(&part.len())
                && part.chars().all(is_inner)
                && !part.starts_with('-')
                && !part.ends_with('-')
        };
        let plain = text.strip_prefix("*.").unwrap_or(text);
        (text.len() <= 253 && plain.split('.').all(is_part))
            .then(|| Self(text.to_ascii_lowercase()))
    }

    pub fn refusal(attribute: &str) -> Diagnostic {
        Diagnostic::at(
            attribute,
            format!("`{attribute}` contains a text that is neither a DNS name nor an IP address"),
        )
        .hint("write `example.org`, `*.example.org` or `10.0.0.1`")
    }
}

impl AttributeType for Name {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        Self::parse(&String::from_value(attribute, value)?).ok_or_else(|| Self::refusal(attribute))
    }
}

/// Common name of a subject. It has no character with a meaning in openssl's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct CommonName(pub String);

impl CommonName {
    pub fn is_valid(&self) -> bool {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || " .-_*()@:/".contains(c);
        (1..=MAX_COMMON_NAME_BYTES).contains(&self.0.len())
            && self.0.trim() == self.0
            && self.0.chars().all(is_allowed)
    }

    pub fn refusal(attribute: &str) -> Diagnostic {
        Diagnostic::at(
            attribute,
            "the common name is empty, too long, or has an unsupported character",
        )
        .hint("use at most 64 letters, digits, spaces and `.-_*()@:/`")
    }
}

impl AttributeType for CommonName {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let name = Self(String::from_value(attribute, value)?);
        if name.is_valid() { Ok(name) } else { Err(Self::refusal(attribute)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_canonical_form() {
        let parsed = |text: &str| Name::parse(text).map(|name| name.to_openssl_entry());
        assert_eq!(parsed("Example.ORG").as_deref(), Some("DNS:example.org"));
        assert_eq!(parsed("*.example.org").as_deref(), Some("DNS:*.example.org"));
        assert_eq!(parsed("2001:DB8:0:0::1").as_deref(), Some("IP:2001:db8::1"));
        for bad in
            ["", "a..b", "-a", "a b", "a,DNS:b", "a\nb", "$ENV::HOME", "a.*.b", &"a".repeat(64)]
        {
            assert_eq!(parsed(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn common_name_cannot_change_configuration() {
        assert!(CommonName("Example CA (2026)".into()).is_valid());
        for bad in
            ["", " a", "a\n[ext]", "$x", "a#b", "a\\b", "\"a\"", "a;b", "a=b", "a,b", "O'Brien"]
        {
            assert!(!CommonName(bad.into()).is_valid(), "{bad:?}");
        }
    }
}
