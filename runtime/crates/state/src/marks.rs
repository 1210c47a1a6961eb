//! Marks beside the database, which show that a file of it is missing.
//!
//! Without its log, or with a part of it, a database of a lost run still opens, but has forgotten
//! that run. A missing database looks like a node without any runs. Both happen when a backup has
//! only some files.

use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};

use private_directory::own_file;
use runtime_model::ids::RunId;
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use super::database::{FILE_NAME, wal_path};
use super::error::{StoreError, failed};
use super::store::StateView;

/// File that exists while the log belongs to the database. It names the last run that has taken
/// claims.
const RUNNING_FILE: &str = "running";

/// Fails if the database or its log existed after the last run, and is missing now.
pub(super) fn check(directory: &Path, lock: BorrowedFd<'_>) -> Result<(), StoreError> {
    let database = directory.join(FILE_NAME);
    let size = rustix::fs::fstat(lock)
        .map_err(|error| failed("examine the lock in", directory, error))?
        .st_size;
    if size > 0 && own_file(directory, &database)?.is_none_or(|stat| stat.st_size == 0) {
        return Err(StoreError::Missing { path: database });
    }
    let log = wal_path(&database);
    if own_file(directory, &directory.join(RUNNING_FILE))?.is_some()
        && own_file(directory, &log)?.is_none()
    {
        return Err(StoreError::Missing { path: log });
    }
    Ok(())
}

/// Fails if the database has forgotten the claims of the run that the mark names.
pub(super) fn check_run(directory: &Path, view: &StateView) -> Result<(), StoreError> {
    let mut bytes = [0; 128];
    let opened = rustix::fs::open(
        directory.join(RUNNING_FILE),
        OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::empty(),
    );
    let length = opened.and_then(|file| rustix::io::read(file, &mut bytes)).unwrap_or(0);
    let Ok(run) = String::from_utf8_lossy(&bytes[..length]).parse::<RunId>() else { return Ok(()) };
    let query = "SELECT EXISTS (SELECT 1 FROM runs WHERE run = ?1 AND receipt IS NOT NULL)";
    if view
        .connection
        .query_row(query, [run.as_str()], |row| row.get(0))
        .map_err(view.failed("read runs"))?
    {
        Ok(())
    } else {
        Err(StoreError::Damaged {
            path: wal_path(&view.path),
            detail: format!("the records of the run {run} are lost"),
        })
    }
}

/// Mark for the time of a run. It must end before SQLite closes the database and removes the log.
#[derive(Debug)]
pub(super) struct RunningMark(PathBuf);

impl RunningMark {
    /// Records that the database and its log exist.
    pub(super) fn begin(directory: &Path, lock: BorrowedFd<'_>) -> Result<Self, StoreError> {
        let path = directory.join(RUNNING_FILE);
        let write = || match rustix::fs::fstat(lock)?.st_size {
            0 => rustix::io::pwrite(lock, b"\n", 0).and_then(|_| rustix::fs::fsync(lock)),
            _ => Ok(()),
        };
        write().map_err(|error| failed("write the lock in", directory, error))?;
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        match rustix::fs::open(&path, flags, Mode::RUSR | Mode::WUSR) {
            Ok(_) | Err(Errno::EXIST) => Ok(Self(path)),
            Err(error) => Err(failed("create the mark of the run", &path, error)),
        }
    }

    /// Names the run, once its claims are on disk.
    pub(super) fn name(&self, run: &RunId) -> Result<(), StoreError> {
        let opened = rustix::fs::open(
            &self.0,
            OFlags::WRONLY | OFlags::TRUNC | OFlags::NOFOLLOW | OFlags::CLOEXEC,
            Mode::empty(),
        );
        let written = opened.and_then(|file| rustix::io::write(file, run.as_str().as_bytes()));
        written.map(drop).map_err(|error| failed("write the mark of the run", &self.0, error))
    }

    /// Removes the mark. Returns false if that fails: the log must then stay, too.
    pub(super) fn end(&self) -> bool {
        matches!(rustix::fs::unlink(&self.0), Ok(()) | Err(Errno::NOENT))
    }
}
