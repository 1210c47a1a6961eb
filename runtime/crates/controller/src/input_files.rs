//! Reads the files that a command line names.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::error::ControllerError;
use runtime_model::error::ErrorKind;

/// Maximum size of a component, a manifest or a file of facts from the command line, in bytes.
const MAX_INPUT_BYTES: u64 = 64 << 20;

#[expect(clippy::disallowed_methods, reason = "reads files from the command line")]
pub(super) fn read(path: &Path) -> Result<Vec<u8>, ControllerError> {
    read_opened(path, File::open(path))
}

pub(super) fn read_opened(
    path: &Path,
    file: std::io::Result<impl Read>,
) -> Result<Vec<u8>, ControllerError> {
    let failed = |source| ControllerError::Input { path: path.to_owned(), source };
    let mut bytes = Vec::new();
    let file = file.map_err(failed)?;
    file.take(MAX_INPUT_BYTES + 1).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > MAX_INPUT_BYTES {
        return Err(ErrorKind::BadData
            .error(format!("`{}` exceeds the limit of {MAX_INPUT_BYTES} bytes", path.display()))
            .into());
    }
    Ok(bytes)
}

/// Returns the text of a file from the command line, which has a limited size.
pub fn read_text(path: &Path) -> Result<String, ControllerError> {
    into_text(path, read(path)?)
}

pub(super) fn into_text(path: &Path, bytes: Vec<u8>) -> Result<String, ControllerError> {
    String::from_utf8(bytes).map_err(|error| {
        if runtime_bundle::looks_like_bundle(error.as_bytes()) {
            ErrorKind::BadData
                .error(format!("`{}` is a bundle, not a text file", path.display()))
                .hint("use a bundle with `runtime inspect`, `runtime plan` or `runtime apply`")
                .into()
        } else {
            ErrorKind::BadData.error(format!("`{}` is not UTF-8 text", path.display())).into()
        }
    })
}

/// Returns the name of a directory, also for `.`. `None` for anything else.
#[expect(clippy::disallowed_methods, reason = "the manifest can be the working directory")]
pub(super) fn directory_name(path: &Path) -> Option<String> {
    let path = path.canonicalize().ok().filter(|path| path.is_dir())?;
    Some(path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default())
}

/// Returns the directory at which the paths in a manifest start.
pub fn manifest_directory(manifest: &Path) -> PathBuf {
    match manifest.parent() {
        _ if directory_name(manifest).is_some() => manifest.to_owned(),
        Some(directory) if !directory.as_os_str().is_empty() => directory.to_owned(),
        _ => PathBuf::from("."),
    }
}
