//! Keeps a foreign module from filling a disk to its last block or inode. The journal and a rollback need the rest.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::{AsFd, AsRawFd as _};
use std::path::Path;

use host_access::NodePath;
use host_base::error::HostCallError;
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::{FallocateFlags, StatVfs};

use crate::HostContext;

const RESERVED_BYTES: u64 = 128 << 20;
const RESERVED_INODES: u64 = 128;

/// A small file system reserves only this part of its size.
const MAX_FRACTION: u64 = 20;

/// Returns the bytes and the inodes that must stay free. Both are 0 if the file system has no such limit.
fn floor(usage: &StatVfs) -> (u64, u64) {
    let size = usage.f_blocks.saturating_mul(usage.f_frsize);
    (RESERVED_BYTES.min(size / MAX_FRACTION), RESERVED_INODES.min(usage.f_files / MAX_FRACTION))
}

fn free_bytes(usage: &StatVfs) -> u64 {
    usage.f_bfree.saturating_mul(usage.f_frsize)
}

fn usage_of(directory: impl AsFd) -> Result<StatVfs, HostCallError> {
    rustix::fs::fstatvfs(directory)
        .map_err(|errno| HostCallError::system(errno, "reading the free space"))
}

/// Returns true if the file system of `directory` can take `more_bytes`, and still has its reserve.
pub(crate) fn has_room(directory: &Path, more_bytes: u64) -> bool {
    rustix::fs::statvfs(directory).is_ok_and(|usage| leaves_reserve(&usage, more_bytes))
}

fn leaves_reserve(usage: &StatVfs, more_bytes: u64) -> bool {
    let (bytes, inodes) = floor(usage);
    // A file system without a size, such as ramfs, reports no free block.
    usage.f_blocks == 0
        || (free_bytes(usage) >= bytes.saturating_add(more_bytes) && usage.f_ffree >= inodes)
}

impl HostContext {
    /// Fails if a foreign module would use the reserve by writing `more_bytes` into `directory`.
    ///
    /// It holds nothing, because the journal and other resources go on writing.
    pub(crate) fn keep_reserve(
        &self,
        directory: impl AsFd,
        more_bytes: u64,
    ) -> Result<(), HostCallError> {
        if self.permissions().grant.builtin || leaves_reserve(&usage_of(directory)?, more_bytes) {
            Ok(())
        } else {
            Err(HostCallError::NoSpace)
        }
    }

    /// Holds the reserve of each file system that the program of a foreign module may write.
    pub(crate) fn hold_reserves(&self, writes: &[NodePath]) -> Result<Vec<Reserve>, HostCallError> {
        let mut reserves = BTreeMap::new();
        for path in writes {
            if let PathTarget::Opened { fd, .. } =
                resolve::open_directory(self.node().root(), path.as_bytes())?
            {
                reserves.entry(usage_of(&fd)?.f_fsid).or_insert_with(|| Reserve::hold(&fd));
            }
        }
        Ok(reserves.into_values().collect())
    }
}

/// Files without a name that occupy the reserve. The kernel frees them when they are dropped, or when the process dies.
pub(crate) struct Reserve {
    _files: Vec<File>,
}

impl Reserve {
    /// Takes what is left of the reserve, while something writes whose size nobody knows beforehand.
    /// A file system that cannot allocate space in advance, such as ZFS, keeps only its inodes.
    pub(crate) fn hold(directory: impl AsFd) -> Self {
        let Ok(usage) = rustix::fs::fstatvfs(&directory) else {
            return Self { _files: Vec::new() };
        };
        let (bytes, inodes) = floor(&usage);

        let path = format!("/proc/self/fd/{}", directory.as_fd().as_raw_fd());
        let files: Vec<File> =
            (0..inodes.max(1)).map_while(|_| tempfile::tempfile_in(&path).ok()).collect();
        if let Some(file) = files.first() {
            let mut sizes =
                std::iter::successors(Some(bytes.min(free_bytes(&usage))), |size| Some(size / 2))
                    .take_while(|size| *size > 0);
            sizes.any(|size| rustix::fs::fallocate(file, FallocateFlags::empty(), 0, size).is_ok());
        }
        Self { _files: files }
    }
}
