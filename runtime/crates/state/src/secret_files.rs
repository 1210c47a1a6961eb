//! List of the files that hold a secret.
//!
//! It lies next to the database, because a host function must store a mark before it writes the
//! secret, and only the journal's thread writes to the database.

use std::fs::File;
use std::io::{self, BufReader, Write as _};
use std::path::Path;

use host_functions::files::{SecretFile, SecretFiles};
use rustix::fs::{Mode, OFlags};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::error::{StoreError, failed};

const FILE_NAME: &str = "secret-files";

/// Returns the marks in the state directory `directory`, or `None` if no run has saved any.
pub fn read(directory: &Path) -> Result<Option<Vec<SecretFile>>, StoreError> {
    read_list(directory, FILE_NAME)
}

/// Reads a list next to the database. A missing file is an empty list, and a damaged file is an error.
pub fn read_list<T: DeserializeOwned + Default>(
    directory: &Path,
    name: &str,
) -> Result<T, StoreError> {
    let Some(directory) = private_directory::existing(directory)? else { return Ok(T::default()) };
    let path = directory.join(name);
    if private_directory::own_file(&directory, &path)?.is_none() {
        return Ok(T::default());
    }
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = File::from(
        rustix::fs::open(&path, flags, Mode::empty())
            .map_err(|errno| failed("open", &path, errno))?,
    );
    serde_json::from_reader(BufReader::new(file))
        .map_err(|error| StoreError::Damaged { path, detail: error.to_string() })
}

/// Stores the marks of `files`, and each later change of them. The caller must hold the lock of the
/// directory.
pub fn persist(directory: &Path, files: &SecretFiles) -> Result<(), StoreError> {
    let saved = read(directory)?.unwrap_or_default();
    let owned = directory.to_owned();
    let saving =
        files.save_with(&saved, Box::new(move |marks| write_list(&owned, FILE_NAME, &marks)));
    saving.map_err(|error| failed("write", &directory.join(FILE_NAME), error))
}

/// Replaces a list next to the database durably.
pub fn write_list(directory: &Path, name: &str, list: &impl Serialize) -> io::Result<()> {
    let beside = directory.join(name).with_extension("new");
    let flags =
        OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut file = File::from(rustix::fs::open(&beside, flags, Mode::RUSR | Mode::WUSR)?);
    file.write_all(&serde_json::to_vec(list)?)?;
    file.sync_all()?;
    rustix::fs::rename(&beside, directory.join(name))?;
    private_directory::sync(directory).map_err(io::Error::other)
}
