//! Names of files in a directory of the system, such as `/etc/cron.d`.

use serde::{Deserialize, Serialize};

use crate::{AttributeType, Diagnostic, Type, Value};

/// Maximum length of a name, in bytes.
const MAX_NAME_BYTES: usize = 100;

/// Name without extension: 1 to 100 letters, digits, `_` and `-`, starting with a letter or digit.
/// Many programs ignore files with other names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FileName(pub String);

impl FileName {
    /// Checks the name.
    ///
    /// # Errors
    /// If it has another form.
    pub fn check(&self, attribute: &str) -> Result<(), Diagnostic> {
        let is_known = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
        let is_valid = self.0.starts_with(|first: char| first.is_ascii_alphanumeric())
            && self.0.len() <= MAX_NAME_BYTES
            && self.0.chars().all(is_known);
        let message =
            format!("`{attribute}` needs 1 to {MAX_NAME_BYTES} letters, digits, `_` or `-`");
        if is_valid { Ok(()) } else { Err(Diagnostic::at(attribute, message)) }
    }
}

impl AttributeType for FileName {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let name = Self(String::from_value(attribute, value)?);
        name.check(attribute)?;
        Ok(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_has_no_dots_and_slashes() {
        let is_valid = |name: &str| FileName::from_value("name", name.into()).is_ok();
        assert!(is_valid("60-network_1") && is_valid(&"a".repeat(100)));
        for name in ["", "a.b", "a/b", "-a", "_a", "a b", "ä", &"a".repeat(101)] {
            assert!(!is_valid(name), "{name:?}");
        }
    }
}
