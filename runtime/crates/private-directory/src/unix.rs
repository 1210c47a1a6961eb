//! Ensures that no other user can change or replace the state directory, the code cache or the
//! policy file.
//!
//! Every directory from `/` down must belong to root or to the current user. No other user may be
//! able to write to it. A directory with the sticky bit, such as `/tmp`, is allowed on the way,
//! because others cannot touch our files there. So is a directory that the user's private group can
//! write to. Neither is allowed as the private directory itself.
//!
//! Symbolic links are followed one at a time. Each must belong to root or to the current user.
//! After these checks, no other user can change where the path leads.
use std::collections::VecDeque;
use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Component, Path, PathBuf};

use host_access::text::escape;
use rustix::fs::{AtFlags, CWD, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;

/// Reason why a private directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// Other users could change the content of the directory, or replace it.
    #[error("the directory `{}` is not safe to use: `{}` {problem}", show(directory), show(path))]
    Unsafe {
        /// Directory, as given.
        directory: PathBuf,
        /// Part of the path that is not safe.
        path: PathBuf,
        problem: String,
    },
    #[error("cannot {doing} `{}`", show(path))]
    File {
        /// Operation that failed.
        doing: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
}

impl DirectoryError {
    /// Returns advice for the operator.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Unsafe { .. } => {
                Some("every directory from `/` down must belong to root or to you, and be writable only by its owner".into())
            }
            Self::File { .. } => None,
        }
    }
}

/// Escapes `path` for display.
pub fn show(path: &Path) -> String {
    escape(&path.to_string_lossy())
}

/// Maximum number of symbolic links in a path. Linux has the same limit.
const MAX_LINKS: usize = 40;

const WRITABLE_BY_OTHERS: Mode = Mode::WGRP.union(Mode::WOTH);

/// Kind of file at the end of a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum TargetKind {
    Directory,
    /// The caller checks owner and mode of the file.
    File,
}

struct PathWalk {
    /// Directory as given, for messages.
    directory: PathBuf,
    /// Checked part of the path, without links.
    resolved: PathBuf,
    /// Names at the end of the path that do not exist yet.
    missing: Vec<OsString>,
}

/// Checks a private directory and every directory above it.
///
/// # Errors
/// [`DirectoryError::Unsafe`] with the part that is not safe. [`DirectoryError::File`] if the
/// directory does not exist or cannot be examined.
pub fn check_private(directory: &Path) -> Result<(), DirectoryError> {
    existing(directory)?
        .map(drop)
        .ok_or_else(|| failed("find the directory", directory, Errno::NOENT))
}

/// Checks every directory above a file, so that no other user can replace the file. Returns its
/// path without links. The caller checks owner and mode of the file.
///
/// # Errors
/// [`DirectoryError::Unsafe`] with the part that is not safe. [`DirectoryError::File`] if the file
/// does not exist or cannot be examined.
pub fn check_ancestors(file: &Path) -> Result<PathBuf, DirectoryError> {
    let walk = walk(file, TargetKind::File)?;
    if walk.missing.is_empty() {
        Ok(walk.resolved)
    } else {
        Err(failed("find the file", file, Errno::NOENT))
    }
}

/// Checks a private directory. Returns its path without links, or `None` if it does not exist.
pub fn existing(directory: &Path) -> Result<Option<PathBuf>, DirectoryError> {
    let walk = walk(directory, TargetKind::Directory)?;
    if walk.missing.is_empty() {
        walk.check_not_writable_by_others().map(|()| Some(walk.resolved))
    } else {
        Ok(None)
    }
}

/// Checks a private directory and returns its path without links. Creates missing directories with
/// mode 0700, and syncs them to disk before it returns.
pub fn create_private(directory: &Path) -> Result<PathBuf, DirectoryError> {
    let mut walk = walk(directory, TargetKind::Directory)?;
    for name in std::mem::take(&mut walk.missing) {
        let parent = walk.resolved.clone();
        walk.resolved.push(name);
        match rustix::fs::mkdir(&walk.resolved, Mode::RWXU) {
            Ok(()) | Err(Errno::EXIST) => sync(&parent)?,
            Err(error) => return Err(failed("create the directory", &walk.resolved, error)),
        }
        let stat = walk.stat(&walk.resolved)?;
        walk.check_directory(&walk.resolved, &stat)?;
    }
    walk.check_not_writable_by_others()?;
    Ok(walk.resolved)
}

/// Syncs the entries of a directory to disk.
pub fn sync(directory: &Path) -> Result<(), DirectoryError> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    rustix::fs::open(directory, flags, Mode::empty())
        .and_then(rustix::fs::fsync)
        .map_err(|error| failed("sync the directory", directory, error))
}

/// Returns the metadata of one of our files, or `None` if it does not exist.
///
/// # Errors
/// If it is not a regular file with a single name. Also if it does not belong to root or the
/// current user, or other users can write to it.
pub fn own_file(directory: &Path, path: &Path) -> Result<Option<Stat>, DirectoryError> {
    let stat = match rustix::fs::lstat(path) {
        Ok(stat) => stat,
        Err(Errno::NOENT) => return Ok(None),
        Err(error) => return Err(failed("examine", path, error)),
    };
    let refuse = |problem: &str| DirectoryError::Unsafe {
        directory: directory.into(),
        path: path.into(),
        problem: problem.into(),
    };
    if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
        return Err(refuse("is not a regular file"));
    }
    if !is_trusted(stat.st_uid) {
        return Err(refuse(&format!("belongs to user id {}", stat.st_uid)));
    }
    if Mode::from_raw_mode(stat.st_mode).intersects(WRITABLE_BY_OTHERS) {
        return Err(refuse("can be written by other users"));
    }
    if stat.st_nlink != 1 {
        return Err(refuse("has several hard links"));
    }
    Ok(Some(stat))
}

pub fn failed(doing: &'static str, path: &Path, error: impl Into<io::Error>) -> DirectoryError {
    DirectoryError::File { doing, path: path.into(), source: error.into() }
}

fn is_trusted(uid: u32) -> bool {
    uid == 0 || uid == rustix::process::geteuid().as_raw()
}

#[expect(clippy::disallowed_methods, reason = "a relative path starts at the current directory")]
fn walk(path_argument: &Path, target_kind: TargetKind) -> Result<PathWalk, DirectoryError> {
    let absolute = std::path::absolute(path_argument)
        .map_err(|error| failed("resolve the path", path_argument, error))?;
    let directory = if target_kind == TargetKind::File {
        absolute.parent().unwrap_or(&absolute)
    } else {
        path_argument
    };
    let mut walk =
        PathWalk { directory: directory.into(), resolved: PathBuf::from("/"), missing: Vec::new() };
    let root = walk.stat(&walk.resolved)?;
    walk.check_directory(&walk.resolved, &root)?;
    let mut pending: VecDeque<OsString> = names(&absolute).collect();
    let mut links = 0;
    while let Some(name) = pending.pop_front() {
        if name == ".." {
            walk.resolved.pop();
            continue;
        }
        let path = walk.resolved.join(&name);
        match rustix::fs::lstat(&path) {
            Ok(stat) if FileType::from_raw_mode(stat.st_mode) == FileType::Symlink => {
                links += 1;
                let target = walk.read_link(&path, &stat, links)?;
                if target.is_absolute() {
                    walk.resolved = PathBuf::from("/");
                }
                names(&target).rev().for_each(|name| pending.push_front(name));
            }
            Ok(_) if target_kind == TargetKind::File && pending.is_empty() => walk.resolved = path,
            Ok(stat) => {
                walk.check_directory(&path, &stat)?;
                walk.resolved = path;
            }
            Err(Errno::NOENT) => return walk.end_with_missing(name, pending),
            Err(error) => return Err(failed("examine", &path, error)),
        }
    }
    Ok(walk)
}

/// Returns the names in a path, without `/` and `.`.
fn names(path: &Path) -> impl DoubleEndedIterator<Item = OsString> + '_ {
    path.components().filter_map(|component| match component {
        Component::Normal(name) => Some(name.to_owned()),
        Component::ParentDir => Some("..".into()),
        Component::RootDir | Component::CurDir | Component::Prefix(_) => None,
    })
}

impl PathWalk {
    fn refuse(&self, path: &Path, problem: impl Into<String>) -> DirectoryError {
        DirectoryError::Unsafe {
            directory: self.directory.clone(),
            path: path.into(),
            problem: problem.into(),
        }
    }

    fn stat(&self, path: &Path) -> Result<Stat, DirectoryError> {
        rustix::fs::statat(CWD, path, AtFlags::SYMLINK_NOFOLLOW)
            .map_err(|error| failed("examine", path, error))
    }

    fn read_link(&self, path: &Path, stat: &Stat, links: usize) -> Result<PathBuf, DirectoryError> {
        if !is_trusted(stat.st_uid) {
            return Err(
                self.refuse(path, format!("is a link that belongs to user id {}", stat.st_uid))
            );
        }
        if links > MAX_LINKS {
            return Err(
                self.refuse(path, format!("exceeds the limit of {MAX_LINKS} symbolic links"))
            );
        }
        let target = rustix::fs::readlink(path, Vec::new())
            .map_err(|error| failed("read the link", path, error))?;
        Ok(PathBuf::from(OsString::from_vec(target.into_bytes())))
    }

    fn check_directory(&self, path: &Path, stat: &Stat) -> Result<(), DirectoryError> {
        if FileType::from_raw_mode(stat.st_mode) != FileType::Directory {
            return Err(self.refuse(path, "is not a directory"));
        }
        if !is_trusted(stat.st_uid) {
            return Err(self.refuse(path, format!("belongs to user id {}", stat.st_uid)));
        }
        let is_sticky = Mode::from_raw_mode(stat.st_mode).contains(Mode::SVTX);
        #[allow(clippy::useless_conversion, reason = "a mode has 16 bits on macOS")]
        if !is_sticky && crate::others_can_write(path, stat.st_mode.into(), stat.st_gid) {
            return Err(self.refuse(path, "can be written by other users"));
        }
        Ok(())
    }

    fn check_not_writable_by_others(&self) -> Result<(), DirectoryError> {
        let stat = self.stat(&self.resolved)?;
        if Mode::from_raw_mode(stat.st_mode).intersects(WRITABLE_BY_OTHERS) {
            return Err(self.refuse(&self.resolved, "can be written by other users"));
        }
        Ok(())
    }

    fn end_with_missing(
        mut self,
        first: OsString,
        rest: VecDeque<OsString>,
    ) -> Result<Self, DirectoryError> {
        self.missing = std::iter::once(first).chain(rest).collect();
        if self.missing.iter().any(|name| name == "..") {
            return Err(
                self.refuse(&self.directory, "does not exist, so `..` in it cannot be resolved")
            );
        }
        Ok(self)
    }
}
