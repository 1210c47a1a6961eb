//! Creates the crate of `module new`: a working type, the SDK and the contract. It builds without
//! any other file of this project.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use include_dir::{Dir, File};
use runtime_command::error::{CommandError, usage};
use runtime_model::ids::TypeName;

mod embedded;

/// Placeholder for the name of the resource type.
const NAME_PLACEHOLDER: &str = "@NAME@";

/// Placeholder for the name of the Rust type.
const STRUCT_PLACEHOLDER: &str = "@STRUCT@";

/// The file from which the build of a type in Python starts.
pub const PYTHON_ENTRY: &str = "runtime_component.py";

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Language {
    Rust,
    Python,
}

/// Returns the files of a module for the type `name`, each with its relative path and its text.
pub fn files(name: &TypeName, language: Language) -> Vec<(PathBuf, String)> {
    let struct_name = struct_name(name);
    let fill = |text: &str| {
        text.replace(NAME_PLACEHOLDER, name.as_str())
            .replace(STRUCT_PLACEHOLDER, &struct_name)
            .replace("@VERSION@", env!("CARGO_PKG_VERSION"))
    };
    let (templates, directories) = match language {
        Language::Rust => (embedded::TEMPLATES, &embedded::COPIED_DIRECTORIES[..]),
        Language::Python => (embedded::PYTHON_TEMPLATES, &[][..]),
    };

    let mut files: Vec<_> =
        templates.iter().map(|(path, text)| (PathBuf::from(path), fill(text))).collect();
    for (path, directory) in directories {
        copy(Path::new(path), directory, &mut files);
    }
    files
}

fn copy(to: &Path, directory: &Dir<'_>, files: &mut Vec<(PathBuf, String)>) {
    let text = |file: &File<'_>| file.contents_utf8().unwrap_or_default().to_owned();
    files.extend(directory.files().map(|file| (to.join(file.path()), text(file))));
    directory.dirs().for_each(|beneath| copy(to, beneath, files));
}

/// Writes the crate to `directory`, which must be empty or missing. Returns the number of files.
///
/// # Errors
/// If the directory is not empty, or a file cannot be written. Files that are already written
/// remain.
pub fn write(name: &TypeName, language: Language, directory: &Path) -> Result<usize, CommandError> {
    check_empty(directory, "choose another directory: `runtime module new NAME DIR`")?;
    let files = files(name, language);
    for (path, text) in &files {
        write_file(&directory.join(path), text)?;
    }
    Ok(files.len())
}

/// Path of the SDK in a crate.
pub const SDK_DIRECTORY: &str = "vendor/runtime-sdk";

/// Writes or replaces the copy of the SDK in a crate. The old copy is deleted only when the new one is complete.
#[allow(clippy::disallowed_methods, reason = "writes to the crate of an author")]
pub fn update_sdk(directory: &Path) -> Result<(), CommandError> {
    let sdk = directory.join(SDK_DIRECTORY);
    let error = |source| CommandError::Write { path: sdk.clone(), source };
    std::fs::create_dir_all(&sdk).map_err(error)?;
    let staging = tempfile::tempdir_in(directory.join("vendor")).map_err(error)?;
    let [old, new] = ["old", "new"].map(|name| staging.path().join(name));
    for (path, text) in files(&"sdk".parse().expect("this is a name"), Language::Rust) {
        if let Ok(path) = path.strip_prefix(SDK_DIRECTORY) {
            write_file(&new.join(path), &text)?;
        }
    }
    std::fs::rename(&sdk, old).and_then(|()| std::fs::rename(new, &sdk)).map_err(error)
}

#[allow(
    clippy::disallowed_methods,
    reason = "writes a crate to the directory of its author, never to a node"
)]
pub fn write_file(path: &Path, content: impl AsRef<[u8]>) -> Result<(), CommandError> {
    let error = |source| CommandError::Write { path: path.to_owned(), source };
    if let Some(parent) = path.parent() {
        std::fs::create_dir_all(parent).map_err(error)?;
    }
    let mut file = std::fs::File::create_new(path).map_err(error)?;
    file.write_all(content.as_ref()).map_err(error)
}

#[allow(
    clippy::disallowed_methods,
    reason = "reads the directory where the author wants the crate"
)]
pub fn check_empty(directory: &Path, hint: &str) -> Result<(), CommandError> {
    let is_empty = match std::fs::read_dir(directory) {
        Ok(mut entries) => entries.next().is_none(),
        Err(source) if source.kind() == io::ErrorKind::NotFound => true,
        Err(source) if source.kind() == io::ErrorKind::NotADirectory => false,
        Err(source) => return Err(CommandError::Write { path: directory.to_owned(), source }),
    };
    if !is_empty {
        let message = format!("`{}` is not an empty directory", directory.display());
        return Err(usage(message, hint));
    }
    Ok(())
}

/// Converts `nginx_vhost` to `NginxVhost`.
fn struct_name(name: &TypeName) -> String {
    let capital = |word: &str| {
        let mut letters = word.chars();
        letters
            .next()
            .map(|first| first.to_ascii_uppercase().to_string() + letters.as_str())
            .unwrap_or_default()
    };
    name.as_str().split('_').map(capital).collect()
}

#[cfg(test)]
mod tests;
