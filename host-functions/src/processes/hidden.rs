//! Paths that a query cannot read.

use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use host_access::PathPattern;

use crate::context::HostContext;
use crate::error::HostCallError;

/// Maximum number of objects that one pattern hides. With more, their common directory is hidden.
const MAX_MATCHES_PER_PATTERN: usize = 4_096;

impl HostContext {
    /// Returns the paths that no query can read: secrets, the program's own files, and everything
    /// that policy denies.
    ///
    /// # Errors
    /// If policy denies files in any directory. They cannot be hidden without hiding the program.
    pub(super) fn hidden_from_queries(&self) -> Result<Vec<PathBuf>, HostCallError> {
        let root = self.node().root().path();
        let mut hidden = self.node().hidden().to_vec();
        for pattern in &self.permissions().grant.files.deny {
            let found = expand_pattern(root, pattern);
            if found.iter().any(|path| path == Path::new("/")) {
                return Err(HostCallError::Unsupported(format!(
                    "no query can run, because the policy denies `{pattern}`, which may be in any directory"
                )));
            }
            hidden.extend(found);
        }
        Ok(hidden)
    }

    /// Returns the value for [`PrivateCopy::known_secret_files`](super::native::PrivateCopy):
    /// `None` if no run has written a secret.
    pub(super) fn known_secret_files(&self) -> Option<Vec<PathBuf>> {
        let files = self.node().secret_files();
        (!files.paths().is_empty()).then(|| files.existing(self.node().root()))
    }

    /// Returns the files that hold a secret, except those that policy lets the module read.
    pub(super) fn secret_files_not_granted(&self) -> Vec<PathBuf> {
        let mut paths = self.node().secret_files().existing(self.node().root());
        paths.retain(|path| !self.may_read_secret(path.as_os_str().as_bytes()));
        paths
    }
}

/// Returns the existing objects that `pattern` covers, as paths of the node. A `**` covers the
/// whole directory before it.
fn expand_pattern(root: &Path, pattern: &PathPattern) -> Vec<PathBuf> {
    let mut found = vec![PathBuf::from("/")];
    for part in pattern.as_str().split('/').filter(|part| !part.is_empty()) {
        if part == "**" {
            break;
        }
        found = match part.contains('*') {
            false => found.into_iter().map(|directory| directory.join(part)).collect(),
            true => found
                .iter()
                .flat_map(|directory| entries(root, directory, part))
                .take(MAX_MATCHES_PER_PATTERN + 1)
                .collect(),
        };
        if found.len() > MAX_MATCHES_PER_PATTERN {
            found = vec![PathBuf::from(std::ffi::OsString::from_vec(pattern.literal_directory()))];
            break;
        }
    }
    found
}

/// Returns the entries of a directory whose names match `part`.
#[expect(
    clippy::disallowed_methods,
    reason = "reads names for the host itself, which it does not return to a guest"
)]
fn entries(root: &Path, directory: &Path, part: &str) -> Vec<PathBuf> {
    let Ok(pattern) = PathPattern::parse(&format!("/{part}")) else { return Vec::new() };
    let place = root.join(directory.strip_prefix("/").unwrap_or(directory));
    let names = std::fs::read_dir(place)
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.file_name()));
    let is_match = |name: &std::ffi::OsString| pattern.matches(&[b"/", name.as_bytes()].concat());
    names.filter(is_match).map(|name| directory.join(name)).collect()
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files")]
mod tests {
    use super::*;

    #[test]
    fn patterns_hide_existing_objects() {
        let root = tempfile::tempdir().unwrap();
        for directory in ["home/a/.ssh", "home/b/.ssh", "home/c"] {
            std::fs::create_dir_all(root.path().join(directory)).unwrap();
        }
        let hidden = |text: &str| {
            let mut found = expand_pattern(root.path(), &PathPattern::parse(text).unwrap());
            found.sort();
            found.iter().map(|path| path.to_str().unwrap().to_owned()).collect::<Vec<_>>()
        };
        assert_eq!(hidden("/home/*/.ssh/**"), ["/home/a/.ssh", "/home/b/.ssh", "/home/c/.ssh"]);
        assert_eq!(hidden("/home/b*"), ["/home/b"]);
        assert_eq!(hidden("/srv/**/key"), ["/srv"], "everything that may match");
        assert_eq!(hidden("/**/.env"), ["/"]);
    }
}
