//! Writes files and directories. Errors name the path.

use std::path::Path;
use std::{fs, io};

use crate::Failure;

/// Replaces a directory with an empty one.
pub(crate) fn recreate(directory: &Path) -> Result<(), Failure> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(directory)(error)),
        _ => make_directory(directory),
    }
}

pub(crate) fn make_directory(path: &Path) -> Result<(), Failure> {
    fs::create_dir_all(path).map_err(failed(path))
}

pub(crate) fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    make_directory(to.parent().unwrap_or(to))?;
    fs::copy(from, to).map(drop).map_err(failed(from))
}

pub(crate) fn write(path: &Path, content: &str) -> Result<(), Failure> {
    make_directory(path.parent().unwrap_or(path))?;
    fs::write(path, content).map_err(failed(path))
}

pub(crate) fn failed(path: &Path) -> impl FnOnce(io::Error) -> Failure {
    move |error| format!("`{}`: {error}", path.display())
}

/// Returns a path as an argument of a command.
pub(crate) fn text(path: &Path) -> String {
    path.display().to_string()
}
