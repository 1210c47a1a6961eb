//! Identity of file system objects by device and inode, independent of their names.

use rustix::fd::AsFd;
use rustix::fs::{AtFlags, FileType, Stat, StatxFlags};
use rustix::io::Errno;

/// Identity of a file system object. Valid while the object exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileIdentity {
    /// Device of the file system.
    pub device: u64,
    /// Inode number on that device.
    pub inode: u64,
}

impl FileIdentity {
    /// Returns the identity of the object that `stat` describes.
    pub fn of(stat: &Stat) -> Self {
        Self { device: stat.st_dev, inode: stat.st_ino }
    }

    /// Returns the identity of the object that `fd` refers to.
    pub fn of_fd(fd: impl AsFd) -> Result<Self, Errno> {
        rustix::fs::fstat(fd).map(|stat| Self::of(&stat))
    }
}

/// Metadata of one state of an object. Detects changes without reading the content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatFingerprint {
    pub identity: FileIdentity,
    pub kind: FileType,
    pub owner: u32,
    pub group: u32,
    /// Permission bits, including set-ID and sticky bits.
    pub mode: u32,
    pub size: i64,
    modified: (i64, i64),
    changed: (i64, i64),
}

impl StatFingerprint {
    pub fn of(stat: &Stat) -> Self {
        Self {
            identity: FileIdentity::of(stat),
            kind: FileType::from_raw_mode(stat.st_mode),
            owner: stat.st_uid,
            group: stat.st_gid,
            mode: stat.st_mode & 0o7777,
            size: stat.st_size,
            modified: (stat.st_mtime, stat.st_mtime_nsec as i64),
            changed: (stat.st_ctime, stat.st_ctime_nsec as i64),
        }
    }

    /// Returns true if both states are equal apart from the change time, which a rename updates.
    pub fn equals_ignoring_change_time(&self, other: &Self) -> bool {
        Self { changed: other.changed, ..*self } == *other
    }
}

/// Identity of a directory that stays unique for the whole run. Inode numbers are reused, so it
/// includes the creation time if the file system records one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct DirectoryIdentity {
    identity: FileIdentity,
    birth_time: Option<(i64, u32)>,
}

impl DirectoryIdentity {
    pub fn of_fd(fd: impl AsFd) -> Result<Self, Errno> {
        Ok(Self { identity: FileIdentity::of_fd(&fd)?, birth_time: birth_time(&fd)? })
    }
}

/// Returns the creation time of an object in seconds and nanoseconds, if its file system records one.
pub fn birth_time(fd: impl AsFd) -> Result<Option<(i64, u32)>, Errno> {
    let statx = rustix::fs::statx(&fd, "", AtFlags::EMPTY_PATH, StatxFlags::BTIME)?;
    let known = StatxFlags::from_bits_retain(statx.stx_mask).contains(StatxFlags::BTIME);
    Ok(known.then_some((statx.stx_btime.tv_sec, statx.stx_btime.tv_nsec)))
}
