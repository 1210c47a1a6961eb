//! Extended attributes in which the host notes a fact about an object. They stay with it under any
//! name.

use std::os::fd::AsRawFd as _;
use std::sync::LazyLock;

use runtime_machine::mounts::path_of;
use rustix::fd::BorrowedFd;
use rustix::fs::XattrFlags;
use rustix::io::Errno;
use rustix::thread::CapabilitySet;

use super::resolved_path::ResolvedPath;

/// Maximum size of a value, in bytes.
const MAX_VALUE_BYTES: usize = 32;

/// True if this process can use the attributes `trusted.*`: it has `CAP_SYS_ADMIN` in the first user namespace, which
/// the kernel gives a fixed inode.
static SEES_TRUSTED_NAMES: LazyLock<bool> = LazyLock::new(|| {
    rustix::thread::capabilities(None)
        .is_ok_and(|held| held.effective.contains(CapabilitySet::SYS_ADMIN))
        && rustix::fs::stat("/proc/self/ns/user")
            .is_ok_and(|namespace| namespace.st_ino == 0xefff_fffd)
});

/// Fact about an object. The owner of an object can set a label, so only one [from
/// root](Self::is_from_root) may allow anything.
#[derive(Debug, Clone, Copy)]
pub enum Label {
    /// The file holds a secret. The value is its widest mode in octal digits or nothing, `:`, and a
    /// digest of its path.
    Secret,
    /// Another user could once create files in the directory.
    TakenOver,
    /// A run has kept the file as a backup, so a later run may drop it.
    Backup,
}

impl Label {
    /// Returns the names to try. A container cannot use the first, and an old tmpfs lacks the
    /// second.
    fn names(self) -> [&'static str; 2] {
        match self {
            Self::Secret => ["trusted.runtime.secret", "user.runtime.secret"],
            Self::TakenOver => ["trusted.runtime.taken-over", "user.runtime.taken-over"],
            Self::Backup => ["trusted.runtime.backup", "user.runtime.backup"],
        }
    }

    /// Labels an open object, if its file system has extended attributes.
    pub fn set(self, object: BorrowedFd<'_>, value: &[u8]) {
        let _ = self
            .names()
            .into_iter()
            .find(|name| rustix::fs::fsetxattr(object, *name, value, XattrFlags::empty()).is_ok());
    }

    pub fn remove(self, object: BorrowedFd<'_>) {
        for name in self.names() {
            let _ = rustix::fs::fremovexattr(object, name);
        }
    }

    /// Returns true if an open object has the label.
    pub fn is_on(self, object: BorrowedFd<'_>) -> bool {
        self.value(|name, value| rustix::fs::fgetxattr(object, name, value)).is_some()
    }

    /// Returns the value for the object behind a handle, which may be one with `O_PATH`.
    pub fn read(self, handle: BorrowedFd<'_>) -> Option<Vec<u8>> {
        let path = path_of(&handle);
        self.value(|name, value| rustix::fs::getxattr(&path, name, value))
    }

    /// Returns true if the object behind a handle has the label under the name that only root can set.
    pub fn is_from_root(self, handle: BorrowedFd<'_>) -> bool {
        rustix::fs::getxattr(path_of(&handle), self.names()[0], &mut [0; MAX_VALUE_BYTES]).is_ok()
    }

    /// Returns true if a directory above `resolved` has the label. `upwards` is `.`, `./..` and so on.
    pub fn is_above(self, resolved: &ResolvedPath, upwards: &[u8]) -> bool {
        let path = entry_path(resolved, upwards);
        self.value(|name, value| rustix::fs::lgetxattr(&path, name, value)).is_some()
    }

    fn value(self, get: impl Fn(&str, &mut [u8]) -> Result<usize, Errno>) -> Option<Vec<u8>> {
        let mut value = [0; MAX_VALUE_BYTES];
        let [of_root, of_user] = self.names();
        let length = match get(of_root, &mut value) {
            // The host would have used the first name, so the owner of the object has set any other.
            Err(Errno::NODATA) if *SEES_TRUSTED_NAMES => return None,
            found => found.or_else(|_| get(of_user, &mut value)).ok()?,
        };
        Some(value[..length].to_vec())
    }
}

fn entry_path(resolved: &ResolvedPath, name: &[u8]) -> Vec<u8> {
    [format!("/proc/self/fd/{}/", resolved.parent.as_raw_fd()).as_bytes(), name].concat()
}
