//! Reads the configuration of sudo: which files it has, by following the includes of `/etc/sudoers`, and what their lines permit.

use std::collections::BTreeSet;

use host_access::{join, split};
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::OFlags;

use crate::shared::node::Node;
use crate::undo::access::MAX_FILE_BYTES;

pub(crate) const SUDOERS: &[u8] = b"/etc/sudoers";

/// Ends the search in a configuration that includes far too much.
const MAX_FILES: usize = 10_000;

/// A line with `@include` or `@includedir`, with its path.
#[derive(Debug, PartialEq, Eq)]
enum Include<Path = Vec<u8>> {
    File(Path),
    Directory(Path),
}

impl Include<String> {
    /// Parses a line whose continuation lines are joined.
    fn parse(line: &str) -> Option<Self> {
        let directive = line.trim_start().strip_prefix(['@', '#'])?;
        let (keyword, rest) = directive.split_once(char::is_whitespace)?;
        let kind = match keyword {
            "include" => Self::File,
            "includedir" => Self::Directory,
            _ => return None,
        };

        let rest = rest.trim_start();
        let is_quoted = rest.starts_with('"');
        let mut characters = rest[usize::from(is_quoted)..].chars();
        let mut path = String::new();
        while let Some(character) = characters.next() {
            match character {
                '\\' => path.extend(unescape(&mut characters, is_quoted)),
                '"' if is_quoted => break,
                _ if character.is_whitespace() && !is_quoted => break,
                _ => path.push(character),
            }
        }
        Some(kind(path))
    }

    /// Returns the include with the absolute path that it has in the file at `including`.
    fn resolve(&self, node: &Node, including: &[u8]) -> Option<Include> {
        let (Self::File(written) | Self::Directory(written)) = self;
        let hostname = node.facts().get(["hostname"]);
        let hostname = hostname.as_ref().and_then(|name| name.as_str()).unwrap_or_default();
        let written = written.replace("%h", hostname.split('.').next()?);

        let mut path = if written.starts_with('/') { b"/" } else { split(including)?.0 }.to_vec();
        for name in written.split('/') {
            path = match name {
                "" | "." => path,
                ".." => {
                    let real = node.real_directory(&path)?;
                    split(&real).map_or(&b"/"[..], |(parent, _)| parent).to_vec()
                }
                name => join(&path, name.as_bytes()),
            };
        }

        Some(match self {
            Self::File(_) => Include::File(path),
            Self::Directory(_) => Include::Directory(path),
        })
    }
}

/// Returns what a backslash in a path stands for, and takes that from `rest`.
fn unescape(rest: &mut std::str::Chars<'_>, is_quoted: bool) -> Option<char> {
    if is_quoted && !rest.as_str().starts_with('"') {
        return Some('\\');
    }
    let digits = rest.as_str().strip_prefix('x').and_then(|digits| digits.get(..2));
    match digits.and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
        Some(byte) => rest.nth(2).and(Some(byte.into())),
        None => rest.next(),
    }
}

/// Returns the lines of a file without their comments, each with its continuation lines. A backslash continues no comment.
fn statements(text: &str) -> impl Iterator<Item = String> {
    let mut lines = text.lines().map(without_comment);
    std::iter::from_fn(move || {
        let mut statement = lines.next()?.to_owned();
        while statement.ends_with('\\') {
            statement.pop();
            statement.push(' ');
            statement += lines.next().unwrap_or_default();
        }
        Some(statement)
    })
}

/// `#1501` is a user id, and `#include` a directive. Between quotes, `#` is text.
fn without_comment(line: &str) -> &str {
    if Include::parse(line).is_some() {
        return line.trim();
    }
    let starts_comment = |&(index, _): &(usize, &str)| {
        let is_quoted = line[..index].matches('"').count() % 2 == 1;
        !is_quoted
            && !line[..index].ends_with('\\')
            && !line[index + 1..].starts_with(char::is_numeric)
    };
    line.match_indices('#').find(starts_comment).map_or(line, |(index, _)| &line[..index]).trim()
}

/// Returns false for a comment, and for a setting that lets nobody do more.
pub(crate) fn may_permit(line: &str) -> bool {
    if line.starts_with("Defaults") {
        return ["!authenticate", "exempt_group"].iter().any(|setting| line.contains(setting));
    }
    !without_comment(line).is_empty()
}

/// Returns the statements that may permit something, each with the user, group or alias that it is for. An include has none.
///
/// A statement counts as a whole. Only sudo knows if an edited rule still permits all that it did.
pub(crate) fn permissions(text: &str) -> impl Iterator<Item = (String, Option<String>)> {
    statements(text).filter_map(|statement| {
        // An include gives whatever its files contain, also at a time when sudo does not read them.
        if let Some(include) = Include::parse(&statement) {
            return Some((format!("{include:?}"), None));
        }

        if !may_permit(&statement) {
            return None;
        }

        let words: Vec<&str> = statement.split_whitespace().collect();
        let subject = words.iter().find(|word| !word.ends_with("_Alias"))?.trim_end_matches(',');
        Some((words.join(" "), Some(subject.to_owned())))
    })
}

/// The places from which sudo reads rules.
#[derive(Debug, Default)]
struct SudoPlaces {
    /// Files that sudo reads now.
    files: BTreeSet<Vec<u8>>,
    /// The same files without symbolic links, as an undo log names them.
    real_files: BTreeSet<Vec<u8>>,
    /// Directories whose files sudo reads, with and without symbolic links.
    directories: BTreeSet<Vec<u8>>,
}

impl SudoPlaces {
    fn of(node: &Node) -> Self {
        let mut places = Self::default();
        // Only root can read `/etc/sudoers`, and each distribution includes this directory.
        let mut pending =
            vec![Include::Directory(b"/etc/sudoers.d".to_vec()), Include::File(SUDOERS.to_vec())];

        while let Some(include) = pending.pop()
            && places.files.len() < MAX_FILES
        {
            pending.extend(match include {
                Include::File(path) => places.add_file(node, path),
                Include::Directory(path) => places.add_directory(node, path),
            });
        }
        places
    }

    /// Returns what a new file includes.
    fn add_file(&mut self, node: &Node, path: Vec<u8>) -> Vec<Include> {
        if !self.files.insert(path.clone()) {
            return Vec::new();
        }
        self.real_files.extend(node.real_entry(&path));
        // The target of a link counts also while it is missing, since a run may create it.
        let target = resolve::open(node.root(), &path, OFlags::PATH);
        self.real_files.extend(target.map(|target| target.path().to_vec()));

        let bytes = node.root().read_file(&path, MAX_FILE_BYTES).ok().flatten().unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let includes = statements(&text).filter_map(|statement| Include::parse(&statement));
        includes.filter_map(|include| include.resolve(node, &path)).collect()
    }

    /// Returns the files of a new directory. sudo skips backups, such as `admins.bak`.
    fn add_directory(&mut self, node: &Node, directory: Vec<u8>) -> Vec<Include> {
        if !self.directories.insert(directory.clone()) {
            return Vec::new();
        }
        let Ok(target) = resolve::open_directory(node.root(), &directory) else {
            return Vec::new();
        };
        self.directories.insert(target.path().to_vec());
        let PathTarget::Opened { fd, .. } = target else { return Vec::new() };

        let mut names = resolve::entries(fd, "*");
        names.retain(|name| !name.contains(&b'.') && !name.ends_with(b"~"));
        names.iter().map(|name| Include::File(join(&directory, name))).collect()
    }
}

impl Node {
    /// Returns the paths of the files that sudo reads now.
    pub fn sudo_files(&self) -> Vec<Vec<u8>> {
        SudoPlaces::of(self).files.into_iter().collect()
    }

    /// Returns true if sudo reads rules from `path`, or would if that file existed. The includes are read once for each run.
    pub(crate) fn lists_sudo_rules(&self, path: &[u8]) -> bool {
        if path.starts_with(SUDOERS) {
            return true;
        }
        let places = self.state(|| SudoPlaces::of(self));
        places.files.contains(path)
            || places.real_files.contains(path)
            || split(path).is_some_and(|(directory, _)| places.directories.contains(directory))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn include_ends_where_sudo_ends_its_path() {
        let file = |path: &str| Some(Include::File(path.to_owned()));
        for (line, expected) in [
            ("#includedir\tsudo.d", Some(Include::Directory("sudo.d".to_owned()))),
            ("  @include   ../opt/rules\t# ours", file("../opt/rules")),
            (r#"@include "/opt/our \"rules\"" # ours"#, file(r#"/opt/our "rules""#)),
            (r"@include /opt/our\ rules", file("/opt/our rules")),
            (r"@include /opt/our\x20rules", file("/opt/our rules")),
            (r#"@include "/opt/a\b""#, file(r"/opt/a\b")),
            ("# include /opt/rules", None),
            ("#included are the administrators", None),
        ] {
            assert_eq!(Include::parse(line), expected, "{line}");
        }
    }
}
