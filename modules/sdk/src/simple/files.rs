//! Whole text files of at most 1 MiB, and directories. [`Need::file`](super::Need::file) and
//! [`Need::directory`](super::Need::directory) allow them.

use super::undo::require_real_change;
use super::{Error, Result, host};
use crate::{HostError, Text};

/// Returns a function that converts the error of a host call on `path`.
fn failed(verb: &str, path: &str) -> impl FnOnce(HostError) -> Error {
    move |error| Error::of_host(&format!("{verb} `{path}`"), &error)
}

/// Returns the text of the file at an absolute path, or `None` if nothing is there.
///
/// # Errors
/// If something else than a regular file is there, or it is not UTF-8.
pub fn read_file(path: &str) -> Result<Option<String>> {
    let text = host::files::read(path).map_err(failed("read", path))?.map(String::from_utf8);
    text.transpose().map_err(|_| Error::new(format!("`{path}` is not UTF-8")))
}

/// Replaces the file atomically, or creates it in an existing directory. It keeps its owner and
/// mode, and an undo brings the old text back. Text with a secret or its hash makes it a secret file,
/// which only [`Need::secret_files`](super::Need::secret_files) can read again.
pub fn write_file(path: &str, text: impl Into<Text>) -> Result<()> {
    require_real_change()?;
    host::files::write(path, &text.into(), None, None).map_err(failed("write", path))
}

/// Removes the regular file, if it exists.
pub fn remove_file(path: &str) -> Result<()> {
    require_real_change()?;
    host::files::remove(path).map_err(failed("remove", path))
}

/// Returns the names in a directory, or `None` if nothing is there.
pub fn list_directory(path: &str) -> Result<Option<Vec<String>>> {
    host::files::list(path).map_err(failed("list", path))
}

/// Creates a directory for the user `owner` in an existing one, unless it exists. Another user than
/// root needs [`Need::OWNERS`](super::Need::OWNERS).
pub fn make_directory(path: &str, owner: &str) -> Result<()> {
    require_real_change()?;
    host::files::make_directory(path, user_id(owner)?).map_err(failed("create", path))
}

/// Removes a directory with everything in it.
pub fn remove_directory(path: &str) -> Result<()> {
    require_real_change()?;
    host::files::remove_tree(path).map_err(failed("remove", path))
}

/// Returns true if the object at `path` exists and belongs to this user.
pub fn is_owned_by(path: &str, owner: &str) -> Result<bool> {
    let found = host::files::access(path).map_err(failed("look at", path))?;
    Ok(found.map(|(owner, _)| owner) == Some(user_id(owner)?))
}

fn user_id(name: &str) -> Result<u32> {
    let id = if name == "root" { Some(0) } else { host::files::find_user(name)? };
    id.ok_or_else(|| Error::NotReady(format!("the user `{name}` does not exist")))
}

/// Owner and mode of a file. Another owner than root needs [`Need::OWNERS`](super::Need::OWNERS).
#[derive(Debug, Clone, Copy)]
pub struct FileAccess<'a> {
    /// Name of a user.
    pub owner: &'a str,
    /// Permission bits, such as `0o600`.
    pub mode: u32,
}

impl FileAccess<'_> {
    /// Returns true if the file has this owner and mode, or `None` if nothing is there.
    pub fn holds_for(self, path: &str) -> Result<Option<bool>> {
        let found = host::files::access(path).map_err(failed("look at", path))?;
        found.map(|found| Ok(found == (user_id(self.owner)?, self.mode))).transpose()
    }

    /// Gives an existing file this owner and mode.
    pub fn apply_to(self, path: &str) -> Result<()> {
        require_real_change()?;
        host::files::set_access(path, user_id(self.owner)?, self.mode)
            .map_err(failed("change", path))
    }

    /// Like [`write_file`], with this owner and mode from the first byte on.
    pub fn write(self, path: &str, text: impl Into<Text>) -> Result<()> {
        require_real_change()?;
        host::files::write(path, &text.into(), Some(user_id(self.owner)?), Some(self.mode))
            .map_err(failed("write", path))
    }
}
