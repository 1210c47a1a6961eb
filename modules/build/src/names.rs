//! Lists of components, from a file or from the directories of their crates.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

/// Names of components. Each is the name of a directory and of its package. Unique, in the order
/// of the list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Names(Vec<String>);

/// Error of a list of component names.
#[derive(Debug, thiserror::Error)]
pub enum NamesError {
    /// The list cannot be read.
    #[error("cannot read the list `{}`", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A line is not a valid name.
    #[error("invalid name `{}` in line {line} of the list: use lower-case letters, digits, `-` and `_`", found.escape_debug())]
    InvalidName {
        /// Line number, starting at 1.
        line: usize,
        found: String,
    },
    /// A name occurs twice.
    #[error("duplicate name `{name}` in line {line} of the list")]
    Duplicate {
        /// Line number of the second occurrence, starting at 1.
        line: usize,
        name: String,
    },
}

impl Names {
    /// Parses a list with one name per line. Ignores blank lines and text after `#`.
    ///
    /// # Errors
    /// If a line is not a valid name, or a name occurs twice.
    pub fn parse(text: &str) -> Result<Self, NamesError> {
        let mut names: Vec<String> = Vec::new();
        for (index, line) in text.lines().enumerate() {
            let name = line.split('#').next().unwrap_or_default().trim();
            if name.is_empty() {
                continue;
            }
            if !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_')) {
                return Err(NamesError::InvalidName { line: index + 1, found: name.to_owned() });
            }
            if names.iter().any(|known| known == name) {
                return Err(NamesError::Duplicate { line: index + 1, name: name.to_owned() });
            }
            names.push(name.to_owned());
        }
        Ok(Self(names))
    }

    /// Reads a list from its file.
    ///
    /// # Errors
    /// If the file cannot be read, a line is not a valid name, or a name occurs twice.
    pub fn read(path: &Path) -> Result<Self, NamesError> {
        let text = std::fs::read_to_string(path)
            .map_err(|source| NamesError::Read { path: path.to_owned(), source })?;
        Self::parse(&text)
    }

    /// Returns the subdirectories of `directory` that contain a `Cargo.toml`, sorted.
    ///
    /// # Errors
    /// If the directory cannot be read, or the name of a subdirectory is not a valid component
    /// name.
    pub fn of_directories(directory: &Path) -> Result<Self, NamesError> {
        let read = |source| NamesError::Read { path: directory.to_owned(), source };
        let mut names = BTreeSet::new();
        for entry in std::fs::read_dir(directory).map_err(read)? {
            let entry = entry.map_err(read)?;
            if entry.path().join("Cargo.toml").is_file() {
                names.insert(entry.file_name().to_string_lossy().into_owned());
            }
        }
        Self::parse(&names.into_iter().collect::<Vec<_>>().join("\n"))
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    /// Returns the names in the form that `Guests` needs.
    pub fn to_vec(&self) -> Vec<&str> {
        self.iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_allows_comments_and_blank_lines() {
        let names = Names::parse("# built in\nfile\n\n  user-account # later\r\n").unwrap();
        assert_eq!(names.to_vec(), ["file", "user-account"]);
    }

    #[test]
    fn list_rejects_paths_and_duplicates() {
        let path = Names::parse("file\n../etc").unwrap_err();
        assert_eq!(
            path.to_string(),
            "invalid name `../etc` in line 2 of the list: use lower-case letters, digits, `-` and `_`"
        );
        assert!(matches!(Names::parse("file\nfile"), Err(NamesError::Duplicate { line: 2, .. })));
    }
}
