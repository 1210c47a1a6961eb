//! Texts of the editor, and positions in them. The protocol counts columns in units of UTF-16.
#![expect(clippy::disallowed_methods, reason = "reads the files beside those that are open")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::str::FromStr as _;
use std::sync::Arc;

use lsp_types::{Location, Position, Range, Uri};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use runtime_controller::UnsavedFiles;
use runtime_controller::manifest::Repository;

use super::outline::{DeclaredName, outline};

/// Manifest of a directory whose files belong together.
const MAIN_MANIFEST: &str = "main.hcl";

/// Maximum number of lines of a declaration that a hover shows.
const MAX_HOVER_LINES: usize = 12;

/// Characters that an address contains as they are.
const URI_ENCODE_SET: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

#[derive(Default)]
pub(super) struct Documents {
    open: UnsavedFiles,
    /// Files with errors, by manifest.
    pub(super) reported: BTreeMap<PathBuf, BTreeSet<PathBuf>>,
}

impl Documents {
    /// Sets the text of a file. `None` if it is closed.
    pub(super) fn set(&mut self, path: &Path, text: Option<String>) {
        let open = Arc::make_mut(&mut self.open);
        match text {
            Some(text) => drop(open.insert(path.to_owned(), text)),
            None => drop(open.remove(path)),
        }
    }

    pub(super) fn open(&self) -> &UnsavedFiles {
        &self.open
    }

    /// Returns the text of a file, as in the editor if it is open there.
    pub(super) fn text(&self, path: &Path) -> Option<String> {
        self.open.get(path).cloned().or_else(|| std::fs::read_to_string(path).ok())
    }

    /// Returns everything that a manifest declares, in all of its files.
    pub(super) fn outline(&self, path: &Path) -> Vec<DeclaredName> {
        let items =
            |path: PathBuf| self.text(&path).map(|text| outline(&path, &text)).unwrap_or_default();
        files_of(path).into_iter().flat_map(items).collect()
    }

    /// Returns everything that the manifest of a role declares.
    pub(super) fn outline_of_role(&self, role: &DeclaredName) -> Vec<DeclaredName> {
        let source = role.source.as_deref().unwrap_or_default();
        let directory = match Repository::parse(source) {
            Ok(Some((repository, directory))) => {
                Path::new(&repository.copy_directory()).join(directory)
            }
            _ => PathBuf::from(source),
        };
        self.outline(&role.path.with_file_name(directory).join(MAIN_MANIFEST))
    }

    /// Returns the lines that declare a name, at most [`MAX_HOVER_LINES`].
    pub(super) fn declaration(&self, item: &DeclaredName) -> Option<String> {
        let text = self.text(&item.path)?;
        let start = text.get(..item.start)?.rfind('\n').map_or(0, |newline| newline + 1);
        let indent = text[start..].len() - text[start..].trim_start().len();
        let is_inside =
            |line: &&str| line.trim().is_empty() || line.len() - line.trim_start().len() > indent;
        let mut lines = text[start..].lines();
        let first = lines.next()?;
        let inner: Vec<&str> = lines.by_ref().take_while(is_inside).take(MAX_HOVER_LINES).collect();
        let end = if first.trim_end().ends_with('{') && inner.len() < MAX_HOVER_LINES {
            "\n}"
        } else {
            ""
        };
        let inner: String = if !end.is_empty() {
            inner.iter().map(|line| format!("\n{line}")).collect()
        } else {
            String::new()
        };
        Some(format!("{}{inner}{end}", first.trim_start()))
    }

    /// Returns the position of a declared name.
    pub(super) fn location(&self, item: &DeclaredName) -> Option<Location> {
        let text = self.text(&item.path)?;
        let range = Range {
            start: position(&text, item.start),
            end: position(&text, item.start + item.length),
        };
        Some(Location { uri: uri_of(&item.path)?, range })
    }
}

/// Returns the manifest that contains a file: its directory if it has a `main.hcl`, or else the
/// file.
pub(super) fn manifest_of(path: &Path) -> PathBuf {
    match path.parent().filter(|directory| directory.join(MAIN_MANIFEST).is_file()) {
        Some(directory) => directory.to_owned(),
        None => path.to_owned(),
    }
}

fn files_of(path: &Path) -> Vec<PathBuf> {
    let manifest = manifest_of(path);
    if manifest == path {
        return vec![manifest];
    }
    let entries =
        std::fs::read_dir(manifest).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_part = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "hcl");
    entries.filter(is_part).collect()
}

/// Returns the path of a `file` address.
pub(super) fn path_of(uri: &Uri) -> Option<PathBuf> {
    let path = uri.as_str().strip_prefix("file://")?;
    let path = percent_decode_str(path).decode_utf8().ok()?;
    // On Windows, the address of `C:\a` is `file:///C:/a`.
    let path = if cfg!(windows) { path.trim_start_matches('/') } else { &path };
    Some(PathBuf::from(path))
}

pub(super) fn uri_of(path: &Path) -> Option<Uri> {
    let path = path.to_str()?.replace('\\', "/");
    let separator = if path.starts_with('/') { "" } else { "/" };
    Uri::from_str(&format!("file://{separator}{}", utf8_percent_encode(&path, URI_ENCODE_SET))).ok()
}

/// Returns the offset of a position, in bytes.
pub(super) fn offset(text: &str, position: Position) -> usize {
    let mut lines = text.split_inclusive('\n');
    let before: usize = lines.by_ref().take(position.line as usize).map(str::len).sum();
    let line = lines.next().unwrap_or_default().trim_end_matches(['\r', '\n']);
    let mut column = 0;
    for (index, c) in line.char_indices() {
        if column >= position.character as usize {
            return before + index;
        }
        column += c.len_utf16();
    }
    before + line.len()
}

/// Returns the position of an offset.
pub(super) fn position(text: &str, offset: usize) -> Position {
    let before = &text[..text.floor_char_boundary(offset)];
    let start = before.rfind('\n').map_or(0, |newline| newline + 1);
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    Position {
        line: number(before.matches('\n').count()),
        character: number(before[start..].encode_utf16().count()),
    }
}

/// Returns the range of a whole text.
pub(super) fn full_range(text: &str) -> Range {
    Range { start: Position::default(), end: position(text, text.len()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_count_utf16_units() {
        let text = "a\r\nx😀y\n";
        for (line, character, expected) in
            [(0, 0, 0), (0, 9, 1), (1, 1, 4), (1, 3, 8), (1, 4, 9), (7, 0, text.len())]
        {
            assert_eq!(offset(text, Position { line, character }), expected, "{line}:{character}");
        }
        assert_eq!(position(text, 8), Position { line: 1, character: 3 });
    }

    #[test]
    fn addresses_and_paths_correspond() {
        let path = Path::new("/srv/a b/ü.hcl");
        let uri = uri_of(path).unwrap();
        assert_eq!(uri.as_str(), "file:///srv/a%20b/%C3%BC.hcl");
        assert_eq!(path_of(&uri).unwrap(), path);
        assert_eq!(path_of(&Uri::from_str("untitled:a").unwrap()), None);
    }
}
