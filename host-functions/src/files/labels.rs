//! Extended attributes in which the host notes a fact about an object. They stay with it under any
//! name.

use std::os::fd::AsRawFd as _;

use rustix::fd::BorrowedFd;
use rustix::fs::XattrFlags;

use super::resolved_path::ResolvedPath;

/// Maximum size of a value, in bytes.
const MAX_VALUE_BYTES: usize = 32;

/// Fact about an object. The owner of an object can set a label, so only one [from
/// root](Self::is_from_root) may allow anything.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Label {
    /// The file holds a secret. The value is its widest mode in octal digits or nothing, `:`, and a
    /// digest of its path.
    Secret,
    /// Another user could once create files in the directory.
    TakenOver,
}

impl Label {
    /// Returns the names to try. A container cannot use the first, and an old tmpfs lacks the
    /// second.
    fn names(self) -> [&'static str; 2] {
        match self {
            Self::Secret => ["trusted.runtime.secret", "user.runtime.secret"],
            Self::TakenOver => ["trusted.runtime.taken-over", "user.runtime.taken-over"],
        }
    }

    /// Labels an open object, if its file system has extended attributes.
    pub(super) fn set(self, object: BorrowedFd<'_>, value: &[u8]) {
        let _ = self
            .names()
            .into_iter()
            .find(|name| rustix::fs::fsetxattr(object, *name, value, XattrFlags::empty()).is_ok());
    }

    pub(super) fn remove(self, object: BorrowedFd<'_>) {
        for name in self.names() {
            let _ = rustix::fs::fremovexattr(object, name);
        }
    }

    /// Returns true if an open object has the label.
    pub(crate) fn is_on(self, object: BorrowedFd<'_>) -> bool {
        self.names()
            .into_iter()
            .any(|name| rustix::fs::fgetxattr(object, name, &mut [0; MAX_VALUE_BYTES]).is_ok())
    }

    /// Returns true if the object has the label under the name that only root can set.
    pub(super) fn is_from_root(self, resolved: &ResolvedPath) -> bool {
        rustix::fs::lgetxattr(
            entry_path(resolved, &resolved.name),
            self.names()[0],
            &mut [0; MAX_VALUE_BYTES],
        )
        .is_ok()
    }

    /// Returns the value for the entry `name` in the directory of `resolved`, or `None` if it has
    /// no such label.
    pub(crate) fn read(self, resolved: &ResolvedPath, name: &[u8]) -> Option<Vec<u8>> {
        let (path, mut value) = (entry_path(resolved, name), [0; MAX_VALUE_BYTES]);
        let length = self
            .names()
            .into_iter()
            .find_map(|label| rustix::fs::lgetxattr(&path, label, &mut value).ok())?;
        Some(value[..length].to_vec())
    }
}

fn entry_path(resolved: &ResolvedPath, name: &[u8]) -> Vec<u8> {
    [format!("/proc/self/fd/{}/", resolved.parent.as_raw_fd()).as_bytes(), name].concat()
}
