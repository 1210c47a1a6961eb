//! Reads and writes the files of a fleet's directory, and those of a member.
#![allow(clippy::disallowed_methods, reason = "the program's own files")]

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use private_directory::Durability;
use runtime_distribution::DistributionError;
use serde::Serialize;
use serde::de::DeserializeOwned;
use zeroize::Zeroizing;

use crate::Result;

pub(crate) const PRIVATE: u32 = 0o600;
pub(crate) const PUBLIC: u32 = 0o644;

fn failed(verb: &str, path: &Path) -> impl FnOnce(std::io::Error) -> DistributionError + use<> {
    DistributionError::io(format!("{verb} `{}`", path.display()))
}

/// Returns `None` if the file does not exist.
pub(crate) fn read(path: &Path) -> Result<Option<Zeroizing<Vec<u8>>>> {
    match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        bytes => Ok(Some(bytes.map_err(failed("read", path))?.into())),
    }
}

pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    // The message of the parser may repeat a key.
    let invalid = |error: serde_json::Error| {
        failed("read", path)(std::io::Error::other(format!("line {} is invalid", error.line())))
    };
    read(path)?.map(|bytes| serde_json::from_slice(&bytes).map_err(invalid)).transpose()
}

/// Replaces a file as a whole, and creates its directory. Both outlast a power cut.
pub(crate) fn write(path: &Path, bytes: &[u8], mode: u32) -> Result<()> {
    let directory = path.parent().unwrap_or(path);
    let write = || {
        std::fs::create_dir_all(directory)?;
        private_directory::replace(path, bytes, mode, Durability::Synced)
    };
    write().map_err(failed("write", path))
}

pub(crate) fn write_json(path: &Path, value: &impl Serialize, mode: u32) -> Result<()> {
    let text = serde_json::to_string_pretty(value).expect("it is plain data") + "\n";
    write(path, Zeroizing::new(text).as_bytes(), mode)
}

pub(crate) fn remove(path: &Path) -> Result<()> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.map_err(failed("delete", path)),
    }
}

/// Returns the sorted entries of a directory that may be missing, without hidden ones.
pub(crate) fn list(directory: &Path) -> Result<Vec<PathBuf>> {
    let entries = match directory.read_dir() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.and_then(Iterator::collect::<std::io::Result<Vec<_>>>),
    };
    let entries = entries.map_err(failed("read", directory))?.into_iter();
    let visible = entries.filter(|entry| !entry.file_name().as_encoded_bytes().starts_with(b"."));
    let mut paths: Vec<_> = visible.map(|entry| entry.path()).collect();
    paths.sort();
    Ok(paths)
}

pub(crate) fn modified(path: &Path) -> Option<std::time::SystemTime> {
    path.metadata().ok()?.modified().ok()
}

/// Returns true for a regular file that only the owner of its directory can use.
#[cfg(unix)]
pub(crate) fn is_private(path: &Path) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    let owner =
        path.parent().and_then(|parent| parent.metadata().ok()).map(|metadata| metadata.uid());
    path.symlink_metadata().is_ok_and(|metadata| {
        metadata.is_file() && metadata.mode() & 0o077 == 0 && Some(metadata.uid()) == owner
    })
}

#[cfg(not(unix))]
pub(crate) fn is_private(_: &Path) -> bool {
    true
}
