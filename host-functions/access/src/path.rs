//! Paths as guests write them: absolute, normalized, in bytes.

use std::fmt;

use crate::text::escape_bytes;

/// Maximum length of a path, in bytes: `PATH_MAX` of Linux.
pub const MAX_PATH_BYTES: usize = 4096;

/// Maximum length of a file name on Linux, in bytes.
pub const MAX_NAME: usize = 255;

/// Absolute path without `.`, `..`, empty parts, NUL or trailing `/`. The root is `/`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(try_from = "Vec<u8>")]
pub struct NodePath(Vec<u8>);

impl TryFrom<Vec<u8>> for NodePath {
    type Error = PathError;

    fn try_from(bytes: Vec<u8>) -> Result<Self, PathError> {
        Self::parse(bytes)
    }
}

/// Error for an invalid path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// The path is longer than [`MAX_PATH_BYTES`].
    #[error("a path of {0} bytes exceeds the limit of {MAX_PATH_BYTES} bytes")]
    TooLong(usize),
    /// A name in the path is longer than [`MAX_NAME`].
    #[error("a file name in the path exceeds the limit of {MAX_NAME} bytes")]
    LongName,
    /// The path is relative or not normalized.
    #[error("path `{path}` {problem}")]
    Invalid {
        /// Path, escaped.
        path: String,
        /// Description of the problem.
        problem: &'static str,
    },
}

impl NodePath {
    /// Parses a path from a guest.
    ///
    /// # Errors
    /// Fails if the path is too long, relative, or not normalized.
    pub fn parse(bytes: Vec<u8>) -> Result<Self, PathError> {
        if bytes.len() > MAX_PATH_BYTES {
            return Err(PathError::TooLong(bytes.len()));
        }

        let invalid = |problem| Err(PathError::Invalid { path: escape_bytes(&bytes), problem });
        let Some(rest) = bytes.strip_prefix(b"/") else {
            return invalid("does not start with `/`");
        };
        if bytes.contains(&0) {
            return invalid("contains a NUL byte");
        }

        for name in rest.split(|byte| *byte == b'/') {
            match name {
                b"" if rest.is_empty() => {}
                b"" => return invalid("contains an empty part"),
                b"." | b".." => return invalid("contains a part `.` or `..`"),
                _ if name.len() > MAX_NAME => return Err(PathError::LongName),
                _ => {}
            }
        }

        Ok(Self(bytes))
    }

    /// Returns the bytes of the path.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the parent directory and the file name, or `None` for `/`.
    pub fn split(&self) -> Option<(&[u8], &[u8])> {
        split(&self.0)
    }
}

/// Splits an absolute, normalized path into its parent directory and file name. `None` for `/`.
pub fn split(path: &[u8]) -> Option<(&[u8], &[u8])> {
    let slash = path.iter().rposition(|byte| *byte == b'/')?;
    let name = &path[slash + 1..];
    (!name.is_empty()).then_some((if slash == 0 { b"/" } else { &path[..slash] }, name))
}

/// Joins `name` to `directory`, which must be absolute and normalized.
pub fn join(directory: &[u8], name: &[u8]) -> Vec<u8> {
    let mut path = if directory == b"/" { Vec::new() } else { directory.to_vec() };
    path.push(b'/');
    path.extend_from_slice(name);
    path
}

/// Returns true if `path` lies beneath `directory`. Both must be absolute and normalized. A path
/// is not beneath itself.
pub fn is_beneath(path: &[u8], directory: &[u8]) -> bool {
    if directory == b"/" {
        return path.len() > 1 && path.starts_with(b"/");
    }
    path.strip_prefix(directory).is_some_and(|rest| rest.starts_with(b"/"))
}

/// Returns true if `..` follows a name in `target`. If that name is a symbolic link, its target
/// decides where the path leads.
pub fn has_dot_dot_after_name(target: &[u8]) -> bool {
    let mut parts = target.split(|byte| *byte == b'/').filter(|part| !matches!(*part, b"" | b"."));
    parts.any(|part| part != b"..") && parts.any(|part| part == b"..")
}

/// Resolves the `target` of a symbolic link in `directory`, as if no part of it were a link. The
/// result is absolute and normalized.
pub fn lexical_target(directory: &[u8], target: &[u8]) -> Vec<u8> {
    let mut path = if target.starts_with(b"/") { b"/".to_vec() } else { directory.to_vec() };
    for part in target.split(|byte| *byte == b'/') {
        match part {
            b"" | b"." => {}
            b".." => {
                path = split(&path).map_or_else(|| b"/".to_vec(), |(parent, _)| parent.to_vec())
            }
            name => path = join(&path, name),
        }
    }
    path
}

impl fmt::Display for NodePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&escape_bytes(&self.0))
    }
}

impl fmt::Debug for NodePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_path_must_be_normalized() {
        for good in ["/", "/a", "/a/b.c", "/a/...", "/a b/\u{1b}"] {
            assert!(NodePath::parse(good.into()).is_ok(), "{good}");
        }
        for bad in ["", "a", "./a", "//", "/a/", "/a//b", "/.", "/a/./b", "/a/..", "/a\0b"] {
            assert!(
                matches!(NodePath::parse(bad.into()), Err(PathError::Invalid { .. })),
                "{bad:?}"
            );
        }
        let long = format!("/{}", "x".repeat(MAX_NAME + 1));
        assert!(matches!(NodePath::parse(long.into()), Err(PathError::LongName)));
        let longer = "/x".repeat(MAX_PATH_BYTES);
        assert!(matches!(NodePath::parse(longer.into()), Err(PathError::TooLong(_))));
    }

    #[test]
    fn climbing_from_name_is_detected() {
        for target in ["p/..", "../a/../b", "/a/./.."] {
            assert!(has_dot_dot_after_name(target.as_bytes()), "{target}");
        }
        for target in ["a/b", "../../a", "/a", "..", "./..a"] {
            assert!(!has_dot_dot_after_name(target.as_bytes()), "{target}");
        }
    }

    #[test]
    fn split_and_join_paths() {
        assert_eq!(split(b"/"), None);
        assert_eq!(split(b"/a"), Some((&b"/"[..], &b"a"[..])));
        assert_eq!(split(b"/a/b"), Some((&b"/a"[..], &b"b"[..])));
        assert_eq!(join(b"/", b"a"), b"/a");
        assert_eq!(join(b"/a", b"b"), b"/a/b");
        assert!(is_beneath(b"/a/b", b"/a") && is_beneath(b"/a", b"/"));
        assert!(!is_beneath(b"/ab", b"/a") && !is_beneath(b"/a", b"/a") && !is_beneath(b"/", b"/"));
    }

    #[test]
    fn link_targets_never_leave_the_root() {
        assert_eq!(lexical_target(b"/a/b", b"../c"), b"/a/c");
        assert_eq!(lexical_target(b"/a", b"../../../etc/./x"), b"/etc/x");
        assert_eq!(lexical_target(b"/a", b"/etc//x/"), b"/etc/x");
    }
}
