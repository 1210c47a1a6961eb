//! Path with an open parent directory. All access to the object goes through that directory.

use std::sync::Arc;

use rustix::fd::{AsFd as _, BorrowedFd, OwnedFd};
use rustix::fs::{AtFlags, Mode, OFlags, Stat, StatxAttributes, StatxFlags};
use rustix::io::Errno;

use super::object::FileKind;
use crate::error::HostCallError;
use crate::tree::identity::FileIdentity;

/// Open directory that lies in nothing that is protected or denied.
#[derive(Debug)]
pub struct CheckedDirectory {
    pub fd: Arc<OwnedFd>,
    /// Path as the guest named it.
    pub named: Vec<u8>,
    /// Path without symbolic links.
    pub real: Vec<u8>,
}

/// Open parent directory, and a name in it.
#[derive(Debug)]
pub struct ResolvedPath {
    /// Opened with `O_PATH`, so it only serves to access entries by name.
    pub parent: Arc<OwnedFd>,
    /// Name in the parent directory. `.` is the root itself.
    pub name: Vec<u8>,
    /// Path as the guest named it, escaped.
    pub display_path: String,
}

impl ResolvedPath {
    /// Returns the metadata of the object without following a link, or `None` if nothing exists.
    pub fn stat(&self) -> Result<Option<Stat>, HostCallError> {
        self.stat_name(&self.name)
    }

    /// Returns the metadata of another entry in the same directory.
    pub fn stat_name(&self, name: &[u8]) -> Result<Option<Stat>, HostCallError> {
        match rustix::fs::statat(&self.parent, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => Ok(Some(stat)),
            Err(Errno::NOENT) => Ok(None),
            Err(errno) => Err(self.failed("accessing", errno)),
        }
    }

    /// Returns a handle on the object with its metadata. The handle pins the object without
    /// opening it.
    pub fn handle(&self) -> Result<Option<(OwnedFd, Stat)>, HostCallError> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let handle = match rustix::fs::openat(&self.parent, &self.name, flags, Mode::empty()) {
            Ok(handle) => handle,
            Err(Errno::NOENT) => return Ok(None),
            Err(errno) => return Err(self.failed("accessing", errno)),
        };
        let stat = rustix::fs::fstat(&handle).map_err(|errno| self.failed("accessing", errno))?;
        Ok(Some((handle, stat)))
    }

    /// Fails unless `stat` describes an object of the `expected` kind.
    pub fn require_kind(&self, stat: &Stat, expected: FileKind) -> Result<(), HostCallError> {
        let kind = FileKind::of(stat)?;
        if kind == expected {
            return Ok(());
        }
        Err(HostCallError::WrongKind(format!(
            "`{}` is {}, not {}",
            self.display_path,
            kind.with_article(),
            expected.with_article()
        )))
    }

    /// Fails unless `other` lies in the same directory.
    pub fn require_same_parent(&self, other: &Self) -> Result<(), HostCallError> {
        let directory = |resolved: &Self| {
            FileIdentity::of_fd(&resolved.parent)
                .map_err(|errno| resolved.failed("accessing the parent directory of", errno))
        };
        if directory(self)? == directory(other)? {
            return Ok(());
        }
        Err(HostCallError::Changed(format!(
            "the parent directory of `{}` was replaced since the file was staged",
            self.display_path
        )))
    }

    /// Returns true if the path is the root itself.
    pub fn is_root(&self) -> bool {
        self.name == b"."
    }

    /// Fails if the directory is append-only. A staged object could be created there, but never
    /// renamed or removed.
    pub fn refuse_append_only(&self) -> Result<(), HostCallError> {
        let statx = rustix::fs::statx(&self.parent, "", AtFlags::EMPTY_PATH, StatxFlags::empty());
        let statx =
            statx.map_err(|errno| self.failed("accessing the parent directory of", errno))?;
        if statx.stx_attributes.contains(StatxAttributes::APPEND) {
            let display_path = &self.display_path;
            return Err(HostCallError::PermissionDenied(format!(
                "the parent directory of `{display_path}` is append-only (chattr +a), so staged files in it cannot be renamed"
            )));
        }
        Ok(())
    }

    /// Converts `errno` to an error. If a flag or a mount forbids the change, the error names it.
    pub fn failed(&self, doing: &str, errno: Errno) -> HostCallError {
        let doing = format!("{doing} `{}`", self.display_path);
        match self.obstacle(errno) {
            Some(why) if errno == Errno::BUSY => HostCallError::Busy(format!("{doing}: {why}")),
            Some(why) => HostCallError::PermissionDenied(format!("{doing}: {why}")),
            None => HostCallError::system(errno, &doing),
        }
    }

    pub fn is_mount_point(&self) -> bool {
        self.has_attribute(&self.name, StatxAttributes::MOUNT_ROOT)
    }

    /// Returns true if the entry `name` has the attribute.
    pub(crate) fn has_attribute(&self, name: &[u8], attribute: StatxAttributes) -> bool {
        let statx = rustix::fs::statx(
            &self.parent,
            name,
            AtFlags::SYMLINK_NOFOLLOW | AtFlags::NO_AUTOMOUNT,
            StatxFlags::empty(),
        );
        statx.is_ok_and(|statx| statx.stx_attributes.contains(attribute))
    }

    fn obstacle(&self, errno: Errno) -> Option<&'static str> {
        match errno {
            Errno::BUSY if self.is_mount_point() => Some("it is a mount point"),
            Errno::PERM if self.has_attribute(&self.name, StatxAttributes::IMMUTABLE) => {
                Some("it is immutable (chattr +i)")
            }
            Errno::PERM if self.has_attribute(&self.name, StatxAttributes::APPEND) => {
                Some("it is append-only (chattr +a)")
            }
            Errno::PERM if self.has_attribute(b".", StatxAttributes::IMMUTABLE) => {
                Some("its parent directory is immutable (chattr +i)")
            }
            _ => None,
        }
    }

    /// Flushes changed names in the directory to disk.
    pub fn sync_directory(&self) -> Result<(), HostCallError> {
        self.sync_through_directory(|directory| rustix::fs::fsync(directory))
    }

    /// Flushes the whole file system to disk. Needed for objects that cannot be opened, and so not
    /// synced alone.
    pub fn sync_file_system(&self) -> Result<(), HostCallError> {
        self.sync_through_directory(|directory| rustix::fs::syncfs(directory))
    }

    fn sync_through_directory(
        &self,
        sync: impl FnOnce(BorrowedFd<'_>) -> Result<(), Errno>,
    ) -> Result<(), HostCallError> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let synced = match rustix::fs::openat(&self.parent, ".", flags, Mode::empty()) {
            Ok(directory) => sync(directory.as_fd()),
            // This user may write to the directory but not read it.
            Err(Errno::ACCESS) => {
                rustix::fs::sync();
                Ok(())
            }
            Err(errno) => Err(errno),
        };

        match synced {
            // The file system does not support syncing a directory.
            Ok(()) | Err(Errno::INVAL) => Ok(()),
            Err(errno) => Err(self.failed("syncing the parent directory of", errno)),
        }
    }
}
