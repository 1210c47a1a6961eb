//! Simulates the contents of a directory after a power failure. In the worst case, only synced
//! data survives.
//!
//! Written bytes survive once their file is synced, and names once their directory is synced.
//! After a failed sync, earlier writes are lost for good, as on Linux: they can still be read, and
//! the next sync succeeds. Removals survive at once, which is the worse case for a journal.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use super::calls::{Change, SyscallStep};

/// A directory without subdirectories.
#[derive(Debug)]
pub struct Disk {
    directory: PathBuf,
    /// Files by their current path.
    files: BTreeMap<PathBuf, Content>,
    /// Paths whose names are on disk.
    names: BTreeSet<PathBuf>,
}

#[derive(Debug, Default)]
struct Content {
    on_disk: Vec<u8>,
    /// Changes that are not synced yet.
    pending: Vec<Change>,
}

impl Disk {
    /// Starts with the current contents of the directory, all of them on disk. The directory may
    /// not exist yet.
    ///
    /// # Panics
    /// If the directory cannot be read.
    pub fn new(directory: &Path) -> Self {
        let content = |path: &PathBuf| Content {
            on_disk: fs::read(path).expect("a file can be read"),
            pending: Vec::new(),
        };
        let names = names(directory);
        let files = names.iter().map(|path| (path.clone(), content(path))).collect();
        Self { directory: directory.to_owned(), files, names }
    }

    /// Records a step that is about to succeed.
    pub fn done(&mut self, step: &SyscallStep) {
        if step.path == self.directory && step.change == Change::Sync {
            self.names = names(&self.directory);
        }
        if step.path.parent() != Some(&self.directory) || step.path.is_dir() {
            return;
        }
        match (&step.change, &step.to) {
            (Change::Open { truncate }, _) => {
                let file = self.files.entry(step.path.clone()).or_default();
                if *truncate {
                    file.pending.push(Change::Truncate(0));
                }
            }
            (change @ (Change::Write { .. } | Change::Truncate(_)), _) => {
                self.files.entry(step.path.clone()).or_default().pending.push(change.clone());
            }
            (Change::Sync, _) => self.files.entry(step.path.clone()).or_default().write_to_disk(),
            (Change::Remove, _) => drop(self.files.remove(&step.path)),
            (Change::Rename, Some(to)) => {
                let file = self.files.remove(&step.path).unwrap_or_default();
                self.files.insert(to.clone(), file);
            }
            (Change::Rename | Change::Other, _) => {}
        }
    }

    /// Records a step that fails.
    pub fn failed(&mut self, step: &SyscallStep) {
        if let (Change::Sync, Some(file)) = (&step.change, self.files.get_mut(&step.path)) {
            file.pending.clear();
        }
    }

    /// Returns a new directory with the files that survive.
    ///
    /// # Panics
    /// If the files cannot be written.
    #[must_use]
    pub fn after_a_power_failure(&self) -> tempfile::TempDir {
        let left = tempfile::tempdir().expect("a temporary directory can be made");
        for path in self.names.iter().filter(|path| self.files.contains_key(*path)) {
            let name = path.file_name().expect("a file has a name");
            fs::write(left.path().join(name), &self.files[path].on_disk)
                .expect("a file can be written");
        }
        left
    }
}

/// Returns the current paths in a directory.
fn names(directory: &Path) -> BTreeSet<PathBuf> {
    let Ok(entries) = fs::read_dir(directory) else { return BTreeSet::new() };
    entries
        .map(|entry| entry.expect("a directory can be listed").path())
        .filter(|path| !path.is_dir())
        .collect()
}

impl Content {
    fn write_to_disk(&mut self) {
        for change in std::mem::take(&mut self.pending) {
            match change {
                Change::Write { offset, bytes } => {
                    let start = usize::try_from(offset).expect("it is small");
                    let end = start + bytes.len();
                    self.on_disk.resize(self.on_disk.len().max(end), 0);
                    self.on_disk[start..end].copy_from_slice(&bytes);
                }
                Change::Truncate(length) => {
                    self.on_disk.resize(usize::try_from(length).expect("it is small"), 0)
                }
                Change::Open { .. }
                | Change::Sync
                | Change::Remove
                | Change::Rename
                | Change::Other => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(directory: &Path, name: &str, change: Change) -> SyscallStep {
        SyscallStep { number: 1, call: "test", path: directory.join(name), to: None, change }
    }

    fn written(bytes: &[u8]) -> Change {
        Change::Write { offset: 0, bytes: bytes.to_vec() }
    }

    fn left(disk: &Disk, name: &str) -> Option<Vec<u8>> {
        fs::read(disk.after_a_power_failure().path().join(name)).ok()
    }

    #[test]
    fn bytes_survive_after_file_sync() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("a"), "old").unwrap();
        let mut disk = Disk::new(directory.path());
        disk.done(&step(directory.path(), "a", written(b"new")));
        assert_eq!(left(&disk, "a").unwrap(), b"old");
        disk.done(&step(directory.path(), "a", Change::Sync));
        assert_eq!(left(&disk, "a").unwrap(), b"new");
    }

    #[test]
    fn failed_sync_loses_earlier_writes() {
        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("a"), "old").unwrap();
        let mut disk = Disk::new(directory.path());
        disk.done(&step(directory.path(), "a", written(b"new")));
        disk.failed(&step(directory.path(), "a", Change::Sync));
        disk.done(&step(directory.path(), "a", Change::Sync));
        assert_eq!(left(&disk, "a").unwrap(), b"old");
    }

    #[test]
    fn names_survive_after_directory_sync() {
        let directory = tempfile::tempdir().unwrap();
        let mut disk = Disk::new(directory.path());
        disk.done(&step(directory.path(), "a", Change::Open { truncate: false }));
        fs::write(directory.path().join("a"), "new").unwrap();
        disk.done(&step(directory.path(), "a", written(b"new")));
        disk.done(&step(directory.path(), "a", Change::Sync));
        assert_eq!(left(&disk, "a"), None);
        disk.done(&step(directory.path(), "", Change::Sync));
        assert_eq!(left(&disk, "a").unwrap(), b"new");
    }
}
