//! Link in `/proc/self/fd` to the object behind an `O_PATH` handle. A few system calls accept only
//! a path, and not such a handle.

use rustix::fd::{AsFd as _, AsRawFd as _, BorrowedFd};
use rustix::fs::{Mode, OFlags};

use super::resolved_path::ResolvedPath;
use crate::error::HostCallError;
use crate::tree::resolve::PROC_MAGIC;

/// Path that leads to the object while its handle is open.
pub struct ProcLink<'h> {
    path: String,
    _handle: BorrowedFd<'h>,
}

impl<'h> ProcLink<'h> {
    /// Returns the link to the object behind `handle`, which is at `resolved`.
    pub fn to(resolved: &ResolvedPath, handle: BorrowedFd<'h>) -> Result<Self, HostCallError> {
        let failed = |errno| resolved.failed("accessing", errno);
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let links = rustix::fs::open("/proc/self/fd", flags, Mode::empty()).map_err(failed)?;
        if rustix::fs::fstatfs(links.as_fd()).map_err(failed)?.f_type as u64 != PROC_MAGIC {
            return Err(HostCallError::Other(format!(
                "accessing `{}`: `/proc` is not a procfs mount",
                resolved.display_path
            )));
        }
        Ok(Self { path: format!("/proc/self/fd/{}", handle.as_raw_fd()), _handle: handle })
    }

    pub fn path(&self) -> &str {
        &self.path
    }
}
