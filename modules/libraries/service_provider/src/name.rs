//! Names of services: one syntax for init systems with and without unit types.

use std::fmt;

use runtime_sdk::attribute_type::AttributeType;
use runtime_sdk::{Diagnostic, Type, Value};
use serde::{Deserialize, Serialize};

const MAX_NAME_BYTES: usize = 255;

/// Unit type of a name without one.
const DEFAULT_UNIT_TYPE: &str = ".service";

/// Unit types that have a file, and can be started and stopped.
pub const UNIT_TYPES: [&str; 9] = [
    DEFAULT_UNIT_TYPE,
    ".socket",
    ".timer",
    ".path",
    ".target",
    ".mount",
    ".automount",
    ".swap",
    ".slice",
];

/// Unit types that only other programs create.
const FOREIGN_UNIT_TYPES: [&str; 2] = [".device", ".scope"];

/// Name of a service with its unit type: `nginx.service` for `nginx`. Each service has only one
/// such name, so two declarations of it conflict.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ServiceName(String);

impl ServiceName {
    /// Parses a name with or without a unit type.
    pub fn parse(attribute: &str, text: &str) -> Result<Self, Diagnostic> {
        let first =
            text.bytes().next().is_some_and(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        let sound =
            text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":-_.\\@+".contains(&byte));
        if !first || !sound {
            let message = format!(
                "`{attribute}` must consist of letters, digits, `:`, `-`, `_`, `.`, `\\`, `@` and `+`, starting with a letter, a digit or `_`"
            );
            return Err(Diagnostic::at(attribute, message));
        }
        if FOREIGN_UNIT_TYPES.iter().any(|kind| text.ends_with(kind)) {
            return Err(Diagnostic::at(
                attribute,
                format!("`{attribute}` has a unit type that cannot be started and stopped"),
            ));
        }
        let name = if UNIT_TYPES.iter().any(|kind| text.ends_with(kind)) {
            text.to_owned()
        } else {
            format!("{text}{DEFAULT_UNIT_TYPE}")
        };
        let stem = UNIT_TYPES.iter().find_map(|kind| name.strip_suffix(kind)).unwrap_or_default();
        if stem.is_empty() || name.len() > MAX_NAME_BYTES {
            return Err(Diagnostic::at(
                attribute,
                format!(
                    "`{attribute}` must have a name before the unit type, and at most {MAX_NAME_BYTES} bytes"
                ),
            ));
        }
        if stem.ends_with('@') || stem.starts_with('@') {
            return Err(Diagnostic::at(
                attribute,
                format!("`{attribute}` is a template, which cannot run itself"),
            )
            .hint("name an instance, such as `getty@tty1`"));
        }
        Ok(Self(name))
    }

    /// Returns the name with its unit type.
    pub fn unit(&self) -> &str {
        &self.0
    }

    /// Returns the name without its unit type, for init systems that have no types. `None` if the
    /// unit is not a service.
    pub fn script(&self) -> Option<&str> {
        self.0.strip_suffix(DEFAULT_UNIT_TYPE)
    }
}

impl fmt::Display for ServiceName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl AttributeType for ServiceName {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        Self::parse(attribute, &String::from_value(attribute, value)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_gets_unit_type() {
        let unit = |text: &str| ServiceName::parse("name", text).unwrap().unit().to_owned();
        assert_eq!(unit("nginx"), "nginx.service");
        assert_eq!(unit("nginx.service"), "nginx.service");
        assert_eq!(unit("php8.2-fpm"), "php8.2-fpm.service");
        assert_eq!(unit("getty@tty1"), "getty@tty1.service");
        assert_eq!(unit("ssh.socket"), "ssh.socket");
        assert_eq!(ServiceName::parse("name", "nginx").unwrap().script(), Some("nginx"));
        assert_eq!(ServiceName::parse("name", "ssh.socket").unwrap().script(), None);
    }

    #[test]
    fn parse_rejects_invalid_names() {
        let long = "a".repeat(248);
        for text in [
            "",
            "-.mount",
            ".service",
            "a b",
            "a/b",
            "getty@",
            "getty@.service",
            "@a",
            "sda.device",
            "x.scope",
            "ä",
            &long,
        ] {
            assert!(ServiceName::parse("name", text).is_err(), "{text:?}");
        }
    }
}
