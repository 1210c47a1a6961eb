//! Creates directories in the profile of the user, which other users cannot change.

use std::io;
use std::path::{Path, PathBuf};

/// Creates `directory` and its missing parents.
#[expect(clippy::disallowed_methods, reason = "creates our own directories")]
pub fn create_private(directory: &Path) -> io::Result<PathBuf> {
    std::fs::create_dir_all(directory)?;
    std::path::absolute(directory)
}

/// Returns the absolute path of `directory`, or `None` if it does not exist.
#[expect(clippy::disallowed_methods, reason = "looks for our own directories")]
pub fn existing(directory: &Path) -> io::Result<Option<PathBuf>> {
    directory.try_exists()?.then(|| std::path::absolute(directory)).transpose()
}
