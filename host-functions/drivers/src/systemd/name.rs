//! Names of units, as in systemd.unit(5).

use std::fmt;

/// Maximum length of a unit name, in bytes.
pub const MAX_UNIT_NAME_BYTES: usize = 255;

/// Suffixes of all unit types.
const SUFFIXES: [&str; 11] = [
    ".service",
    ".socket",
    ".device",
    ".mount",
    ".automount",
    ".swap",
    ".target",
    ".path",
    ".timer",
    ".slice",
    ".scope",
];

/// Name of one unit with its suffix, such as `nginx.service` or `getty@tty1.service`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UnitName(String);

/// Error for an invalid unit name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum UnitNameError {
    /// The name is empty or too long.
    #[error("a unit name must have 1 to {MAX_UNIT_NAME_BYTES} bytes")]
    Length,
    /// The name contains an invalid character.
    #[error("a unit name must contain only letters, digits and `:-_.\\@`")]
    Character,
    /// The suffix is missing or unknown.
    #[error("a unit name must end in its type, such as `nginx.service`")]
    Suffix,
    /// The part before the suffix or the `@` is empty, or the name has a second `@`.
    #[error("a unit name must have text before `@` and before its type, and at most one `@`")]
    Stem,
    /// The name is a template, which is not a unit without an instance.
    #[error("a template needs an instance, such as `getty@tty1.service`")]
    Template,
}

impl UnitName {
    /// Parses a name. It must be complete: no suffix is added, and nothing is escaped.
    pub fn parse(name: &str) -> Result<Self, UnitNameError> {
        if name.is_empty() || name.len() > MAX_UNIT_NAME_BYTES {
            return Err(UnitNameError::Length);
        }
        if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b":-_.\\@".contains(&byte)) {
            return Err(UnitNameError::Character);
        }
        let stem = SUFFIXES
            .iter()
            .find_map(|suffix| name.strip_suffix(suffix))
            .ok_or(UnitNameError::Suffix)?;
        match stem.split_once('@') {
            None if stem.is_empty() => Err(UnitNameError::Stem),
            None => Ok(Self(name.to_owned())),
            Some(("", _)) => Err(UnitNameError::Stem),
            Some((_, "")) => Err(UnitNameError::Template),
            Some((_, instance)) if instance.contains('@') => Err(UnitNameError::Stem),
            Some(_) => Ok(Self(name.to_owned())),
        }
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true for a service, which can have a main process.
    pub fn is_service(&self) -> bool {
        self.0.ends_with(".service")
    }
}

impl fmt::Display for UnitName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_accepts_valid_unit_names() {
        for name in [
            "nginx.service",
            "getty@tty1.service",
            "dev-disk-by\\x2dlabel.swap",
            "a.b:c_d.timer",
            "-.slice",
            "-.mount",
        ] {
            assert_eq!(UnitName::parse(name).unwrap().as_str(), name);
        }
    }

    #[test]
    fn parse_rejects_invalid_unit_names() {
        for (name, error) in [
            ("", UnitNameError::Length),
            (&format!("{}.service", "x".repeat(MAX_UNIT_NAME_BYTES)), UnitNameError::Length),
            ("nginx", UnitNameError::Suffix),
            ("nginx.services", UnitNameError::Suffix),
            ("nginx.conf", UnitNameError::Suffix),
            (".service", UnitNameError::Stem),
            ("@a.service", UnitNameError::Stem),
            ("a@b@c.service", UnitNameError::Stem),
            ("getty@.service", UnitNameError::Template),
            ("../nginx.service", UnitNameError::Character),
            ("a/b.service", UnitNameError::Character),
            ("--now.service\n", UnitNameError::Character),
            ("a b.service", UnitNameError::Character),
            ("*.service", UnitNameError::Character),
            ("é.service", UnitNameError::Character),
        ] {
            assert_eq!(UnitName::parse(name), Err(error), "{name}");
        }
    }
}
