//! Finds the files from which sudo reads its rules, by following the includes of `/etc/sudoers`.

use std::collections::BTreeSet;

use host_access::{join, split};
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::OFlags;

use crate::shared::node::Node;
use crate::undo::access::MAX_FILE_BYTES;

const SUDOERS: &[u8] = b"/etc/sudoers";

/// Ends the search in a configuration that includes far too much.
const MAX_FILES: usize = 10_000;

#[derive(Debug, PartialEq, Eq)]
enum Include {
    File(Vec<u8>),
    Directory(Vec<u8>),
}

impl Include {
    /// Parses a line of the file at `path`. sudo replaces `%h` with the short name of the host.
    fn parse(path: &[u8], line: &str, hostname: &str) -> Option<Self> {
        let directive = line.trim_start().strip_prefix(['@', '#'])?;
        let (keyword, target) = directive.split_once([' ', '\t'])?;
        let kind = match keyword {
            "include" => Self::File,
            "includedir" => Self::Directory,
            _ => return None,
        };

        let target = target.trim();
        let target = match target.strip_prefix('"') {
            Some(quoted) => quoted.split('"').next()?.to_owned(),
            None => target.split(" #").next()?.trim_end().replace("\\ ", " "),
        };
        let target = target.replace("%h", hostname.split('.').next()?);

        let mut absolute = if target.starts_with('/') { b"/" } else { split(path)?.0 }.to_vec();
        for name in target.split('/') {
            absolute = match name {
                "" | "." => absolute,
                ".." => split(&absolute).map_or(&b"/"[..], |(parent, _)| parent).to_vec(),
                name => join(&absolute, name.as_bytes()),
            };
        }
        Some(kind(absolute))
    }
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
        let hostname = node.facts().get(["hostname"]);
        let hostname = hostname.as_ref().and_then(|name| name.as_str()).unwrap_or_default();
        let mut places = Self::default();
        // Only root can read `/etc/sudoers`, and each distribution includes this directory.
        let mut pending =
            vec![Include::Directory(b"/etc/sudoers.d".to_vec()), Include::File(SUDOERS.to_vec())];

        while let Some(include) = pending.pop()
            && places.files.len() < MAX_FILES
        {
            pending.extend(match include {
                Include::File(path) => places.add_file(node, path, hostname),
                Include::Directory(path) => places.add_directory(node, path),
            });
        }
        places
    }

    /// Returns what a new file includes.
    fn add_file(&mut self, node: &Node, path: Vec<u8>, hostname: &str) -> Vec<Include> {
        if !self.files.insert(path.clone()) {
            return Vec::new();
        }
        self.real_files.extend(node.real_entry(&path));
        if let Ok(PathTarget::Opened { path, .. }) = resolve::open(node.root(), &path, OFlags::PATH)
        {
            self.real_files.insert(path);
        }

        let bytes = node.root().read_file(&path, MAX_FILE_BYTES).ok().flatten().unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        text.lines().filter_map(|line| Include::parse(&path, line, hostname)).collect()
    }

    /// Returns the files of a new directory. sudo skips backups, such as `admins.bak`.
    fn add_directory(&mut self, node: &Node, directory: Vec<u8>) -> Vec<Include> {
        if !self.directories.insert(directory.clone()) {
            return Vec::new();
        }
        let Ok(PathTarget::Opened { fd, path }) = resolve::open_directory(node.root(), &directory)
        else {
            return Vec::new();
        };
        self.directories.insert(path);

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
    fn include_names_an_absolute_path() {
        let file = |path: &str| Some(Include::File(path.into()));
        for (line, expected) in [
            ("@includedir /opt/sudo.d/", Some(Include::Directory(b"/opt/sudo.d".to_vec()))),
            ("#includedir\tsudo.d", Some(Include::Directory(b"/etc/sudo.d".to_vec()))),
            ("  #include ../opt/rules # ours", file("/opt/rules")),
            ("@include /etc/rules.%h", file("/etc/rules.web1")),
            (r#"@include "/opt/our rules""#, file("/opt/our rules")),
            (r"@include /opt/our\ rules", file("/opt/our rules")),
            ("# include /opt/rules", None),
            ("#included are the administrators", None),
        ] {
            assert_eq!(Include::parse(SUDOERS, line, "web1.example.org"), expected, "{line}");
        }
    }
}
