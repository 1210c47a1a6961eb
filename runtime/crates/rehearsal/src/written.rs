//! Lists what the copy has written, from the upper layers of its overlays.

use std::collections::BTreeMap;
use std::ffi::{CStr, OsStr};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use runtime_machine::Machine;
use runtime_machine::mounts::path_of;
use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, openat, statat};

const MAX_ENTRIES: usize = 500_000;
const MAX_PATH_BYTES: usize = 512;

/// A file or link that the copy has written, or any object that it has deleted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WrittenFile {
    pub is_deleted: bool,
    pub mode: u32,
    /// True for a program that was not replaced, but changed under its old inode.
    pub is_changed_in_place: bool,
    /// Time of the last change of its content, in seconds.
    pub modified: i64,
    /// Space that it takes, in bytes.
    pub bytes: u64,
    /// Time of its last change, in seconds and nanoseconds.
    changed: (i64, u64),
}

pub type WrittenFiles = BTreeMap<PathBuf, WrittenFile>;

pub fn list(machine: &Machine) -> WrittenFiles {
    let mut files = WrittenFiles::new();
    let mut budget = MAX_ENTRIES;
    for (point, upper) in machine.written() {
        if let Ok(directory) =
            rustix::fs::open(upper, OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())
        {
            add(&directory, point, &mut files, &mut budget);
        }
    }
    files
}

/// Returns the entries of `after` that `before` lacks or has in another state.
pub fn since<'a>(
    before: &'a WrittenFiles,
    after: &'a WrittenFiles,
) -> impl Iterator<Item = (&'a PathBuf, &'a WrittenFile)> {
    after.iter().filter(|(path, file)| before.get(*path) != Some(file))
}

/// Adds the files beneath `directory`. Follows no link, because the copy may replace any entry.
fn add(directory: &OwnedFd, path: &Path, files: &mut WrittenFiles, budget: &mut usize) {
    for entry in Dir::read_from(directory).into_iter().flatten().map_while(Result::ok) {
        let (name, Some(rest)) = (entry.file_name(), budget.checked_sub(1)) else { return };
        let path = path.join(OsStr::from_bytes(name.to_bytes()));
        if matches!(name.to_bytes(), b"." | b"..") || path.as_os_str().len() > MAX_PATH_BYTES {
            continue;
        }
        *budget = rest;
        let Ok(stat) = statat(directory, name, AtFlags::SYMLINK_NOFOLLOW) else { continue };
        let kind = FileType::from_raw_mode(stat.st_mode);
        if kind != FileType::Directory {
            let is_deleted = kind == FileType::CharacterDevice;
            let changed = (stat.st_ctime, stat.st_ctime_nsec);
            #[allow(clippy::useless_conversion, reason = "the count has 32 bits on arm64")]
            let bytes = stat.st_blocks.unsigned_abs() * 512 / u64::from(stat.st_nlink).max(1);
            let mode = stat.st_mode;
            let modified = stat.st_mtime;
            let is_changed_in_place = mode & 0o111 != 0 && has_origin(directory, name);
            let file =
                WrittenFile { is_deleted, mode, is_changed_in_place, modified, bytes, changed };
            files.insert(path, file);
        } else if let Ok(below) = openat(
            directory,
            name,
            OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC,
            Mode::empty(),
        ) {
            add(&below, &path, files, budget);
        }
    }
}

/// Returns true if the overlay has copied this entry from its lower layer.
fn has_origin(directory: &OwnedFd, name: &CStr) -> bool {
    let path = PathBuf::from(path_of(directory)).join(OsStr::from_bytes(name.to_bytes()));
    rustix::fs::lgetxattr(path, "trusted.overlay.origin", &mut [0_u8; 0]).is_ok()
}
