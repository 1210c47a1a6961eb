//! The grammar of paths and link targets.
use serde::Serialize;

use crate::{AttributeType, Diagnostic, Type, Value};

/// Linux's limit for a path in a system call, without the final NUL.
const MAX_PATH_BYTES: usize = 4_095;

/// Linux's limit for one name in a path.
const MAX_NAME_BYTES: usize = 255;

/// Error of a text that is not a valid path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// The path does not start with a slash.
    #[error("the path is not absolute")]
    Relative,
    /// The path ends in a slash.
    #[error("the path ends in a slash")]
    TrailingSlash,
    /// The path contains `.`, `..` or an empty part.
    #[error("the path contains `.`, `..` or a double slash")]
    NotNormal,
    /// The path contains a NUL byte.
    #[error("the path contains a NUL character")]
    Nul,
    /// The path, or a name in it, is too long.
    #[error("the path exceeds 4,095 bytes, or a name in it exceeds 255 bytes")]
    TooLong,
}

impl PathError {
    /// Returns a suggestion for fixing the error.
    pub fn hint(self) -> &'static str {
        match self {
            Self::Relative => "start the path with `/`",
            Self::TrailingSlash => "remove the final slash",
            Self::NotNormal => "write the path in its shortest form",
            Self::Nul => "remove the NUL character",
            Self::TooLong => "use a shorter path",
        }
    }

    /// Converts the error to a message about an attribute.
    pub fn at(self, attribute: &str) -> Diagnostic {
        Diagnostic::at(attribute, self.to_string()).hint(self.hint())
    }
}

/// An absolute path in normal form.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct AbsolutePath(pub String);

impl std::ops::Deref for AbsolutePath {
    type Target = String;

    fn deref(&self) -> &String {
        &self.0
    }
}

impl std::fmt::Display for AbsolutePath {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl AttributeType for AbsolutePath {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let path = String::from_value(attribute, value)?;
        check(&path).map_err(|error| error.at(attribute))?;
        Ok(Self(path))
    }
}

/// The target of a symbolic link, exactly as declared.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Target(pub String);

impl AttributeType for Target {
    fn attribute_type() -> Type {
        Type::String
    }

    fn from_value(attribute: &str, value: Value) -> Result<Self, Diagnostic> {
        let target = String::from_value(attribute, value)?;
        if is_target(&target) { Ok(Self(target)) } else { Err(no_target(attribute)) }
    }
}

/// Returns the error for an invalid link target.
pub fn no_target(attribute: &str) -> Diagnostic {
    Diagnostic::at(
        attribute,
        format!("`{attribute}` is empty, exceeds 4,095 bytes, or contains a NUL character"),
    )
}

/// Checks that the text is an absolute path in normal form.
pub fn check(path: &str) -> Result<(), PathError> {
    let Some(names) = path.strip_prefix('/') else { return Err(PathError::Relative) };
    if path.len() > MAX_PATH_BYTES {
        return Err(PathError::TooLong);
    }
    if names.is_empty() {
        return Ok(());
    }
    if names.ends_with('/') {
        return Err(PathError::TrailingSlash);
    }
    names.split('/').try_for_each(check_name)
}

fn check_name(name: &str) -> Result<(), PathError> {
    match name {
        "" | "." | ".." => Err(PathError::NotNormal),
        _ if name.contains('\0') => Err(PathError::Nul),
        _ if name.len() > MAX_NAME_BYTES => Err(PathError::TooLong),
        _ => Ok(()),
    }
}

/// Returns true if the text is a valid target for a symbolic link.
pub fn is_target(target: &str) -> bool {
    !target.is_empty() && target.len() <= MAX_PATH_BYTES && !target.contains('\0')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_accepts_normalized_paths() {
        for path in ["/", "/a", "/etc/motd", "/a b/.c/..d", "/é\n"] {
            assert_eq!(check(path), Ok(()), "{path}");
        }
    }

    #[test]
    fn check_returns_reason_for_rejection() {
        let long_name = format!("/{}", "a".repeat(256));
        let long_path = "/a".repeat(2_048);
        let invalid = [
            ("", PathError::Relative),
            ("etc/motd", PathError::Relative),
            ("/etc/", PathError::TrailingSlash),
            ("//", PathError::TrailingSlash),
            ("//etc", PathError::NotNormal),
            ("/etc/./motd", PathError::NotNormal),
            ("/etc/..", PathError::NotNormal),
            ("/et\0c", PathError::Nul),
            (&long_name, PathError::TooLong),
            (&long_path, PathError::TooLong),
        ];
        for (path, reason) in invalid {
            assert_eq!(check(path), Err(reason), "{path:?}");
        }
    }

    #[test]
    fn target_may_be_relative() {
        assert!(is_target("../a") && is_target("/"));
        assert!(!is_target("") && !is_target("a\0b") && !is_target(&"a".repeat(4_096)));
    }
}
