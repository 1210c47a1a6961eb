//! Lock of a run. It uses `flock`, so the kernel releases it when the process ends for any reason.

use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use private_directory::own_file;
use runtime_model::author::RunAuthor;
use rustix::fs::{FlockOperation, Mode, OFlags, Stat};
use rustix::io::Errno;

use super::error::{StoreError, failed};

pub(super) const FILE_NAME: &str = "lock";

/// Maximum wait for the lock. It outlasts a killed run by a moment: the kernel first frees the
/// memory of the process, and each child has a copy of the lock between `fork` and `exec`.
const MAX_WAIT: Duration = Duration::from_secs(2);

const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// A held lock. Programs that the run starts do not inherit it.
#[derive(Debug)]
pub(super) struct RunLock {
    file: OwnedFd,
}

impl RunLock {
    pub(super) fn file(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }

    /// Takes the lock for a run that may change something. Creates the file if it does not exist.
    pub(super) fn exclusive(directory: &Path) -> Result<Self, StoreError> {
        let flags = OFlags::RDWR | OFlags::CREATE;
        Self::take(directory, flags, FlockOperation::NonBlockingLockExclusive)?
            .ok_or_else(|| failed("open the lock", &directory.join(FILE_NAME), Errno::NOENT))
    }

    /// Takes the lock for a run that only reads. Returns `None` if no run has created the file.
    pub(super) fn shared(directory: &Path) -> Result<Option<Self>, StoreError> {
        Self::take(directory, OFlags::RDONLY, FlockOperation::NonBlockingLockShared)
    }

    fn take(
        directory: &Path,
        flags: OFlags,
        operation: FlockOperation,
    ) -> Result<Option<Self>, StoreError> {
        let path = directory.join(FILE_NAME);
        let deadline = Instant::now() + MAX_WAIT;
        loop {
            own_file(directory, &path)?;
            let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            let file = match rustix::fs::open(&path, flags, Mode::RUSR | Mode::WUSR) {
                Ok(file) => file,
                Err(Errno::NOENT) => return Ok(None),
                Err(error) => return Err(failed("open the lock", &path, error)),
            };
            let stat = rustix::fs::fstat(&file).map_err(|error| failed("examine", &path, error))?;
            match rustix::fs::flock(&file, operation) {
                Ok(()) if is_same_file(&path, &stat) => return Ok(Some(Self { file })),
                // The file was removed between opening and locking, so other runs would lock a new
                // one. Try again.
                Ok(()) | Err(Errno::INTR) => {}
                Err(Errno::WOULDBLOCK) if Instant::now() < deadline => {
                    std::thread::sleep(RETRY_INTERVAL)
                }
                Err(Errno::WOULDBLOCK) => {
                    return Err(StoreError::Locked {
                        directory: directory.into(),
                        pid: holder(&stat),
                    });
                }
                Err(error) => return Err(failed("lock", &path, error)),
            }
        }
    }
}

fn is_same_file(path: &PathBuf, locked: &Stat) -> bool {
    rustix::fs::lstat(path)
        .is_ok_and(|now| (now.st_dev, now.st_ino) == (locked.st_dev, locked.st_ino))
}

/// Returns the process that holds a lock on the file, if the kernel lists it.
fn holder(stat: &Stat) -> Option<u32> {
    parse_holder(&std::fs::read_to_string("/proc/locks").ok()?, stat.st_ino)
}

/// Returns the process, and who has started it over `ssh` and when, if it is such a run.
pub(super) fn describe_holder(pid: u32) -> String {
    let started_by = || {
        let arguments = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).ok()?;
        let author =
            arguments.split('\0').find_map(|argument| argument.strip_prefix("--author="))?;
        let author: RunAuthor = serde_json::from_str(author).ok()?;
        let seconds = host_drivers::reboot::process_age(pid)?.as_secs();
        Some(format!(", started {seconds} s ago by {author}"))
    };
    format!("process {pid}{}", started_by().unwrap_or_default())
}

/// Finds the process in the text of `/proc/locks`. The fields of a line are the process, then the
/// device in hex and the inode: `1: FLOCK  ADVISORY  WRITE 1234 fe:00:5678 0 EOF`.
fn parse_holder(locks: &str, inode: u64) -> Option<u32> {
    // On btrfs and overlays, the device differs from that of `stat`.
    let file = format!(":{inode}");
    locks.lines().find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            [_, "FLOCK", _, _, pid, locked_file, ..] if locked_file.ends_with(&file) => {
                pid.parse().ok().filter(|&pid| pid > 0)
            }
            _ => None,
        }
    })
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn starting_programs_does_not_block_next_run() {
        let directory = tempfile::tempdir().unwrap();
        std::thread::scope(|scope| {
            let programs = scope.spawn(|| {
                (0..200).for_each(|_| assert!(Command::new("true").status().unwrap().success()))
            });
            while !programs.is_finished() {
                RunLock::exclusive(directory.path()).unwrap();
            }
        });
    }

    #[test]
    fn holder_is_parsed_from_proc_locks() {
        let locks = "1: POSIX  ADVISORY  WRITE 7 fe:00:99 0 EOF\n\
                     2: FLOCK  ADVISORY  WRITE 0 fe:00:99 0 EOF\n\
                     3: -> FLOCK ADVISORY WRITE 8 fe:00:99 0 EOF\n\
                     4: FLOCK  ADVISORY  WRITE 1234 fe:00:99 0 EOF\n";
        assert_eq!(parse_holder(locks, 99), Some(1234));
        assert_eq!(parse_holder(locks, 98), None);
        assert_eq!(parse_holder("rubbish\n", 99), None);
    }
}
