//! Creates directories in the profile of the user, which other users cannot change.

use std::io;
use std::path::{Path, PathBuf};

/// Creates `directory` and its missing parents.
#[expect(clippy::disallowed_methods, reason = "creates our own directories")]
pub fn create_private(directory: &Path) -> io::Result<PathBuf> {
    std::fs::create_dir_all(directory)?;
    std::path::absolute(directory)
}
