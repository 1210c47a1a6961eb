//! Digests of files that need not be read again, as in the index of git.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use host_access::digest::Digest;
use rustix::fd::AsFd;
use rustix::fs::Stat;
use serde::{Deserialize, Serialize};

/// Time after which a further change of a file gives it another change time. Some file systems
/// count in seconds.
const CHANGE_TIME_MARGIN: Duration = Duration::from_secs(2);

/// Types of file systems that update the change time with each write: ext, xfs, btrfs and f2fs. On
/// others, every file is read. tmpfs misses writes through a memory map, and an overlay may lie on
/// it.
const RELIABLE_FILE_SYSTEMS: [i64; 4] = [0xEF53, 0x5846_5342, 0x9123_683E, 0xF2F5_2010];

/// Returns true if the file system of `object` shows each write in the metadata of a file.
pub(crate) fn is_reliable(object: impl AsFd) -> bool {
    rustix::fs::fstatfs(object).is_ok_and(|found| RELIABLE_FILE_SYSTEMS.contains(&found.f_type))
}

/// Digest of a file, for as long as the file keeps its metadata.
///
/// Every write sets the change time, and no program can set it back. The exception is a write
/// through an existing memory map, which may leave all times as they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownContent {
    device: u64,
    inode: u64,
    size: i64,
    modified: (i64, i64),
    changed: (i64, i64),
    digest: Digest,
}

impl KnownContent {
    /// Returns the content of the file that `stat` describes, and whose reading started at `begun`.
    /// `None` if a later change might not be seen.
    pub fn new(file: impl AsFd, stat: &Stat, digest: Digest, begun: SystemTime) -> Option<Self> {
        let known = Self::from_stat(stat, digest);
        let changed = Duration::from_secs(u64::try_from(known.changed.0).ok()?);
        let is_settled = begun.duration_since(UNIX_EPOCH + changed).ok()? > CHANGE_TIME_MARGIN;
        (is_settled && is_reliable(file)).then_some(known)
    }

    fn from_stat(stat: &Stat, digest: Digest) -> Self {
        Self {
            device: stat.st_dev,
            inode: stat.st_ino,
            size: stat.st_size,
            modified: (stat.st_mtime, stat.st_mtime_nsec as i64),
            changed: (stat.st_ctime, stat.st_ctime_nsec as i64),
            digest,
        }
    }

    /// Returns the digest if `stat` describes the same state of the same file.
    pub fn digest_of(&self, stat: &Stat) -> Option<Digest> {
        (*self == Self::from_stat(stat, self.digest)).then_some(self.digest)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    #[test]
    fn content_is_known_until_file_changes() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a");
        let stat = || rustix::fs::stat(&path).unwrap();
        fs::write(&path, "one").unwrap();
        let file = File::open(&path).unwrap();
        let digest = Digest([1; 32]);
        let later = SystemTime::now() + 2 * CHANGE_TIME_MARGIN;
        assert_eq!(
            KnownContent::new(&file, &stat(), digest, SystemTime::now()),
            None,
            "it may change again at the same time"
        );
        let known = KnownContent::new(&file, &stat(), digest, later).unwrap();
        assert_eq!(known.digest_of(&stat()), Some(digest));
        let modified = fs::metadata(&path).unwrap().modified().unwrap();
        std::thread::sleep(Duration::from_millis(50));
        fs::write(&path, "two").unwrap();
        File::options().write(true).open(&path).unwrap().set_modified(modified).unwrap();
        assert_eq!((stat().st_size, known.digest_of(&stat())), (3, None));
        let virtual_file = File::open("/proc/self/status").unwrap();
        assert_eq!(KnownContent::new(&virtual_file, &stat(), digest, later), None);
    }
}
