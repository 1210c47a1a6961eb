//! A directory tree as a value that can be compared.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

use sha2::{Digest as _, Sha256};

/// A directory and everything in it, by relative path. Empty if the directory does not exist.
///
/// Its `Debug` prints one line for each object.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct Tree {
    entries: BTreeMap<PathBuf, Entry>,
}

#[derive(Clone, PartialEq, Eq)]
struct Entry {
    mode: u32,
    owner: (u32, u32),
    content: String,
    trace: Option<InodeStamp>,
}

/// Attributes that change when an object is written or replaced, even with equal content.
#[derive(Clone, PartialEq, Eq)]
struct InodeStamp {
    inode: u64,
    links: u64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl Tree {
    /// Reads the attributes that an apply manages: kind, mode, owner and content. Such trees of
    /// different nodes can be compared.
    ///
    /// # Panics
    /// If something in the directory cannot be read.
    #[track_caller]
    pub fn state(directory: &Path) -> Self {
        Self::look(directory, false)
    }

    /// Reads the same attributes as [`state`](Self::state), and also inodes, links and times. Two
    /// such trees are equal only if nothing was written in between.
    ///
    /// # Panics
    /// If something in the directory cannot be read.
    #[track_caller]
    pub fn exact(directory: &Path) -> Self {
        Self::look(directory, true)
    }

    #[track_caller]
    fn look(directory: &Path, exact: bool) -> Self {
        let mut tree = Self::default();
        if fs::symlink_metadata(directory).is_ok() {
            tree.add(directory, PathBuf::new(), exact);
        }
        tree
    }

    #[track_caller]
    fn add(&mut self, directory: &Path, name: PathBuf, exact: bool) {
        // An empty name would add a slash, which only a directory may have.
        let path =
            if name.as_os_str().is_empty() { directory.to_owned() } else { directory.join(&name) };
        let metadata = fs::symlink_metadata(&path)
            .unwrap_or_else(|error| panic!("cannot look at {}: {error}", path.display()));
        let trace = exact.then(|| InodeStamp {
            inode: metadata.ino(),
            links: metadata.nlink(),
            modified: (metadata.mtime(), metadata.mtime_nsec()),
            changed: (metadata.ctime(), metadata.ctime_nsec()),
        });
        let owner = (metadata.uid(), metadata.gid());
        let entry =
            Entry { mode: metadata.mode(), owner, content: content(&path, &metadata), trace };
        self.entries.insert(name.clone(), entry);
        if metadata.is_dir() {
            for child in fs::read_dir(&path).expect("a directory can be listed") {
                self.add(
                    directory,
                    name.join(child.expect("a directory can be listed").file_name()),
                    exact,
                );
            }
        }
    }

    /// Returns the relative paths of all objects.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.entries.keys().map(PathBuf::as_path)
    }

    /// Returns the staged files of runs. A finished run leaves none.
    pub fn staged(&self) -> Vec<&Path> {
        let is_staged = |path: &&Path| {
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(".runtime-"))
        };
        self.paths().filter(is_staged).collect()
    }

    /// Returns the paths at which the two trees differ.
    pub fn differences<'t>(&'t self, other: &'t Self) -> Vec<&'t Path> {
        let mut paths: Vec<&Path> = self.paths().chain(other.paths()).collect();
        paths.sort();
        paths.dedup();
        paths.retain(|path| self.entries.get(*path) != other.entries.get(*path));
        paths
    }
}

fn content(path: &Path, metadata: &fs::Metadata) -> String {
    if metadata.is_symlink() {
        return format!("-> {}", fs::read_link(path).expect("a link can be read").display());
    }
    if !metadata.is_file() {
        return String::new();
    }
    let bytes =
        fs::read(path).unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()));
    hex::encode(Sha256::digest(bytes))
}

impl fmt::Debug for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (path, entry) in &self.entries {
            let Entry { mode, owner: (user, group), content, trace } = entry;
            write!(f, "\n{} {mode:o} {user}:{group} {content}", path.display())?;
            if let Some(InodeStamp { inode, links, modified, changed }) = trace {
                write!(f, " inode {inode}, {links} links, {modified:?} {changed:?}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rewritten_file_changes_only_exact_tree() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        fs::write(&path, "x").unwrap();
        let (state, exact) = (Tree::state(directory.path()), Tree::exact(directory.path()));
        assert_eq!(Tree::exact(directory.path()), exact);
        fs::remove_file(&path).unwrap();
        fs::write(&path, "x").unwrap();
        assert_eq!(Tree::state(directory.path()), state);
        assert_ne!(Tree::exact(directory.path()), exact);
        fs::write(&path, "y").unwrap();
        assert_eq!(Tree::state(directory.path()).differences(&state), [Path::new("a")]);
    }

    #[test]
    fn missing_directory_is_empty_tree() {
        assert_eq!(Tree::exact(Path::new("/nowhere/at/all")), Tree::default());
    }
}
