//! Reads and writes files for module authors: components, crates and man pages. Never accesses a
//! node.
#![allow(
    clippy::disallowed_methods,
    reason = "reads and writes what its caller names on a developer's machine"
)]

use std::fs;
use std::io::{Read as _, Write as _};
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt as _, PermissionsExt};
use std::path::{Path, PathBuf};

use crate::cli::error::{CliError, MAX_COMPONENT_BYTES};

/// Returns the bytes of a component file.
///
/// # Errors
/// If the file cannot be read, or is larger than a component can be.
pub(in crate::cli) fn read_component(path: &Path) -> Result<Vec<u8>, CliError> {
    let read_error = |source| CliError::Read { path: path.to_owned(), source };
    let file = fs::File::open(path).map_err(read_error)?;
    let mut bytes = Vec::new();
    file.take(MAX_COMPONENT_BYTES + 1).read_to_end(&mut bytes).map_err(read_error)?;
    if bytes.len() as u64 > MAX_COMPONENT_BYTES {
        return Err(CliError::TooLarge { path: path.to_owned() });
    }
    Ok(bytes)
}

/// Writes a temporary file next to `path` and renames it, so that the file is never incomplete.
///
/// # Errors
/// If the file cannot be written. An existing file then stays unchanged.
pub(in crate::cli) fn write(path: &Path, bytes: &[u8]) -> Result<(), CliError> {
    let write_error = |source| CliError::Write { path: path.to_owned(), source };
    let directory = path
        .parent()
        .filter(|directory| !directory.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    let mut builder = tempfile::Builder::new();
    builder.prefix(".runtime-");
    #[cfg(unix)]
    builder.permissions(PermissionsExt::from_mode(0o644));
    let mut staged = builder.tempfile_in(directory).map_err(write_error)?;
    staged.write_all(bytes).map_err(write_error)?;
    staged.persist(path).map_err(|error| write_error(error.error))?;
    Ok(())
}

/// Returns the text of a manifest that was compiled before.
pub(in crate::cli) fn read_manifest(path: &Path) -> Result<String, CliError> {
    fs::read_to_string(path).map_err(|source| CliError::Read { path: path.to_owned(), source })
}

/// Replaces the content of a file. Its owner and mode stay the same.
///
/// # Errors
/// If the file cannot be written. It then stays unchanged.
pub(in crate::cli) fn replace(path: &Path, text: &str) -> Result<(), CliError> {
    let write_error = |source| CliError::Write { path: path.to_owned(), source };
    let path = path.canonicalize().map_err(write_error)?;
    let metadata = path.metadata().map_err(write_error)?;
    let directory = path.parent().unwrap_or(Path::new("/"));
    let mut staged =
        tempfile::Builder::new().prefix(".runtime-").tempfile_in(directory).map_err(write_error)?;
    staged.write_all(text.as_bytes()).map_err(write_error)?;
    #[cfg(unix)]
    {
        let (user, group) = (metadata.uid(), metadata.gid());
        std::os::unix::fs::fchown(staged.as_file(), Some(user), Some(group))
            .map_err(write_error)?;
    }
    staged.as_file().set_permissions(metadata.permissions()).map_err(write_error)?;
    staged.persist(&path).map_err(|error| write_error(error.error))?;
    Ok(())
}

/// Returns the path of a file in a directory. Without the directory if it is the working directory.
pub(in crate::cli) fn within(directory: &Path, name: &str) -> PathBuf {
    if directory == Path::new(".") { PathBuf::from(name) } else { directory.join(name) }
}

/// Returns the names in a directory, sorted.
pub(in crate::cli) fn names(directory: &Path) -> Result<Vec<String>, CliError> {
    let read_error = |source| CliError::Read { path: directory.to_owned(), source };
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
pub(in crate::cli) fn make_directory(path: &Path) -> Result<(), CliError> {
    fs::create_dir_all(path).map_err(|source| CliError::Write { path: path.to_owned(), source })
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
