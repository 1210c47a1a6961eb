//! Reads and writes files that the user has named, and those of the agent. Never a managed object.
#![allow(clippy::disallowed_methods, reason = "reads and writes what its caller names")]

use std::fs;
use std::io::{Read as _, Write as _};
#[cfg(unix)]
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::error::{CommandError, MAX_COMPONENT_BYTES};
use private_directory::Durability;
use runtime_model::error::ErrorKind;

/// Returns the bytes of a component file.
///
/// # Errors
/// If the file cannot be read, or is larger than a component can be.
pub fn read_component(path: &Path) -> Result<Vec<u8>, CommandError> {
    let read_error = |source| CommandError::Read { path: path.to_owned(), source };
    let file = fs::File::open(path).map_err(read_error)?;
    let mut bytes = Vec::new();
    file.take(MAX_COMPONENT_BYTES + 1).read_to_end(&mut bytes).map_err(read_error)?;
    if bytes.len() as u64 > MAX_COMPONENT_BYTES {
        return Err(ErrorKind::BadData
            .error(format!(
                "`{}` exceeds the limit of {MAX_COMPONENT_BYTES} bytes for components",
                path.display()
            ))
            .into());
    }
    Ok(bytes)
}

/// Writes a temporary file next to `path` and renames it, so that the file is never incomplete.
///
/// # Errors
/// If the file cannot be written. An existing file then stays unchanged.
pub fn write(path: &Path, bytes: &[u8]) -> Result<(), CommandError> {
    private_directory::replace(path, bytes, 0o644, Durability::Cached)
        .map_err(|source| CommandError::Write { path: path.to_owned(), source })
}

/// Returns the text of a manifest that was compiled before.
pub fn read_manifest(path: &Path) -> Result<String, CommandError> {
    fs::read_to_string(path).map_err(|source| CommandError::Read { path: path.to_owned(), source })
}

/// Replaces the content of a file. Its owner and mode stay the same.
///
/// # Errors
/// If the file cannot be written. It then stays unchanged.
pub fn replace(path: &Path, text: &str) -> Result<(), CommandError> {
    let write_error = |source| CommandError::Write { path: path.to_owned(), source };
    let path = path.canonicalize().map_err(write_error)?;
    let metadata = path.metadata().map_err(write_error)?;
    let directory = path.parent().unwrap_or(Path::new("/"));
    let mut staged =
        tempfile::Builder::new().prefix(".runtime-").tempfile_in(directory).map_err(write_error)?;
    staged.write_all(text.as_bytes()).map_err(write_error)?;
    #[cfg(unix)]
    {
        let user = metadata.uid();
        let group = metadata.gid();
        std::os::unix::fs::fchown(staged.as_file(), Some(user), Some(group))
            .map_err(write_error)?;
    }
    staged.as_file().set_permissions(metadata.permissions()).map_err(write_error)?;
    staged.persist(&path).map_err(|error| write_error(error.error))?;
    Ok(())
}

/// Returns the path of a file in a directory. Without the directory if it is the working directory.
pub fn within(directory: &Path, name: &str) -> PathBuf {
    if directory == Path::new(".") { PathBuf::from(name) } else { directory.join(name) }
}

/// Returns the names in a directory, sorted.
pub fn names(directory: &Path) -> Result<Vec<String>, CommandError> {
    let read_error = |source| CommandError::Read { path: directory.to_owned(), source };
    let entries = fs::read_dir(directory)
        .map_err(read_error)?
        .collect::<Result<Vec<_>, _>>()
        .map_err(read_error)?;
    let mut names: Vec<String> =
        entries.into_iter().filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.sort_unstable();
    Ok(names)
}

/// Creates a directory and its missing parents.
pub fn make_directory(path: &Path) -> Result<(), CommandError> {
    fs::create_dir_all(path).map_err(|source| CommandError::Write { path: path.to_owned(), source })
}

/// Raises the usual limit of 1,024 open files, as far as the system allows. Programs inherit the limit.
pub fn raise_open_file_limit() {
    #[cfg(unix)]
    {
        use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
        const WANTED: u64 = 8192;
        let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
        let raised = current.map(|current| current.max(maximum.unwrap_or(WANTED).min(WANTED)));
        let _ = setrlimit(Resource::Nofile, Rlimit { current: raised, maximum });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn read_component_limits_size() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.wasm");
        assert_eq!(read_component(&path).unwrap_err().exit().code(), 74);
        write(&path, b"\0asm").unwrap();
        assert_eq!(read_component(&path).unwrap(), b"\0asm");
        fs::File::create(&path).unwrap().set_len(MAX_COMPONENT_BYTES + 1).unwrap();
        assert_eq!(read_component(&path).unwrap_err().exit().code(), 65);
    }

    #[test]
    fn failed_write_removes_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("taken");
        fs::create_dir(&path).unwrap();
        assert_eq!(write(&path, b"x").unwrap_err().exit().code(), 74);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1, "the staged file is gone");
    }
}
