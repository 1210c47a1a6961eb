//! Reads the configuration of sudo: which files it has, by following the includes of `/etc/sudoers`, and what their lines permit.

use std::collections::BTreeSet;

use host_access::{join, split};
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::OFlags;

use crate::shared::node::Node;
use crate::undo::access::MAX_FILE_BYTES;

const SUDOERS: &[u8] = b"/etc/sudoers";

/// Ends the search in a configuration that includes far too much.
const MAX_FILES: usize = 10_000;

/// The items of a rule are the product of its lists, so a longer rule counts as one item.
const MAX_PLAIN_BYTES: usize = 2_000;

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

/// `#1501` is a user id, and `#include` a directive.
fn without_comment(line: &str) -> &str {
    if Include::parse(line).is_some() {
        return line.trim();
    }
    let starts_comment = |&(index, _): &(usize, &str)| {
        !line[..index].ends_with('\\') && !line[index + 1..].starts_with(char::is_numeric)
    };
    line.match_indices('#').find(starts_comment).map_or(line, |(index, _)| &line[..index]).trim()
}

/// Returns what the text permits, so that a text which permits less lacks an item. Each item comes with the user, group
/// or alias that it is for, except an include.
pub(crate) fn permissions(text: &str) -> impl Iterator<Item = (String, Option<String>)> {
    statements(text).flat_map(|statement| {
        // An include gives whatever its files contain, also at a time when sudo does not read them.
        if let Some(include) = Include::parse(&statement) {
            return vec![(format!("{include:?}"), None)];
        }

        let words: Vec<&str> = statement.split_whitespace().collect();
        let is_harmless_setting = statement.starts_with("Defaults")
            && !["!authenticate", "exempt_group"].iter().any(|setting| statement.contains(setting));
        if words.is_empty() || is_harmless_setting {
            return Vec::new();
        }

        // In doubt, each edit of a statement may permit less.
        let whole = || vec![(words.join(" "), Some(words[0].trim_end_matches(',').to_owned()))];
        plain_permissions(&statement).unwrap_or_else(whole)
    })
}

/// Splits a rule or an alias in which each part only adds to the others. Returns `None` for any other statement.
fn plain_permissions(statement: &str) -> Option<Vec<(String, Option<String>)>> {
    let (head, commands) = statement.split_once('=')?;
    let takes_back =
        statement.contains('!') || statement.replace("NOPASSWD", "").contains("PASSWD");
    let is_long = statement.len() > MAX_PLAIN_BYTES;
    if takes_back || is_long || commands.contains('=') || statement.starts_with("Defaults") {
        return None;
    }

    // The last word before `=` lists the hosts, or is the name of the alias.
    let head = head.split(',').map(str::trim).collect::<Vec<_>>().join(",");
    let (subjects, hosts) = match head.split_whitespace().collect::<Vec<_>>()[..] {
        [kind, alias] if kind.ends_with("_Alias") => (alias, ""),
        [subjects, hosts] => (subjects, hosts),
        _ => return None,
    };

    let allowed = allowed_commands(hosts, commands);
    let mut items = Vec::new();
    for subject in subjects.split(',') {
        for command in &allowed {
            items.push((format!("{subject} {command}"), Some(subject.to_owned())));
        }
    }
    Some(items)
}

/// Returns each command of a list, and once more with each of its hosts, target users and `NOPASSWD`. So a rule that gets
/// narrower in any of them loses an item.
fn allowed_commands(hosts: &str, mut list: &str) -> Vec<String> {
    // Targets and tags hold for the following commands too.
    let mut targets = "root";
    let mut needs_password = true;
    let mut allowed = Vec::new();

    while !list.is_empty() {
        if let Some((inside, rest)) =
            list.trim_start().strip_prefix('(').and_then(|rest| rest.split_once(')'))
        {
            // `(ALL)` and `(ALL:ALL)` are the same to most people, so the groups count only by themselves.
            targets = inside.split(':').find(|names| !names.trim().is_empty()).unwrap_or_default();
            list = rest;
        }
        let (item, rest) = list.split_once(',').unwrap_or((list, ""));
        list = rest;

        let (tags, words): (Vec<&str>, Vec<&str>) = item
            .split_inclusive(':')
            .flat_map(str::split_whitespace)
            .partition(|word| word.ends_with(':') && !word.contains(char::is_lowercase));
        needs_password &= !tags.contains(&"NOPASSWD:");
        let command = words.join(" ");
        if command.is_empty() {
            continue;
        }

        let users = targets.split(',').map(str::trim);
        let root = users.clone().any(|user| user == "ALL").then_some("root");
        allowed.extend(users.chain(root).map(|user| format!("as {user}: {command}")));
        allowed.extend(hosts.split(',').map(|host| format!("on {host}: {command}")));
        if !needs_password {
            allowed.push(format!("NOPASSWD: {command}"));
        }
        allowed.push(command);
    }
    allowed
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
