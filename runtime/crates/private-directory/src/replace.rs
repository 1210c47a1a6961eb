//! Replaces a file with one rename, so that no reader sees a part of it.

use std::io::{self, Read};
use std::path::Path;

/// What a replaced file survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Durability {
    /// The end of this process. After a power cut, the file may be empty.
    Cached,
    /// A power cut.
    Synced,
}

/// Gives `path` a new file with this content. On Unix, the file gets `mode`, whatever the umask. A link at `path` is
/// replaced, and not followed.
///
/// # Errors
/// If the file cannot be written. An existing file then stays unchanged.
#[cfg_attr(
    unix,
    expect(clippy::disallowed_methods, reason = "syncs the directory that the caller has named")
)]
#[cfg_attr(not(unix), expect(unused_variables, reason = "only Unix has modes"))]
pub fn replace(
    path: &Path,
    mut content: impl Read,
    mode: u32,
    durability: Durability,
) -> io::Result<()> {
    let directory =
        path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut staged = tempfile::Builder::new().prefix(".runtime-").tempfile_in(directory)?;
    io::copy(&mut content, staged.as_file_mut())?;
    #[cfg(unix)]
    staged.as_file().set_permissions(std::os::unix::fs::PermissionsExt::from_mode(mode))?;
    if durability == Durability::Synced {
        staged.as_file().sync_all()?;
    }
    staged.persist(path)?;
    #[cfg(unix)]
    if durability == Durability::Synced {
        std::fs::File::open(directory)?.sync_all()?;
    }
    Ok(())
}
