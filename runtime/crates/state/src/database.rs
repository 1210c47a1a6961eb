//! Opens the database file.
//!
//! The database uses a write-ahead log with `synchronous=FULL`. Each commit appends to the log and
//! waits for the disk once, where a rollback journal needs three or four waits.
//! `locking_mode=EXCLUSIVE` is possible because the lock of the run already excludes others.
//! SQLite then keeps the index of the log in memory, and creates no shared-memory file next to the
//! database.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs::File;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use private_directory::{own_file, sync};
use rusqlite::config::DbConfig;
use rusqlite::{Connection, OpenFlags};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use super::error::{StoreError, database, failed};
use super::schema::{
    DatabaseContent, FORMAT_VERSION, RootIdentity, check_pages, create, identify, migrate, verify,
};
use super::store::StateView;
use super::undo_logs::UndoLogs;

pub(super) const FILE_NAME: &str = "state.db";

/// Size of the buffer for rewriting the log, in bytes.
const WAL_BUFFER_BYTES: usize = 256 << 10;

/// Returns the path of the write-ahead log, as SQLite names it.
pub(super) fn wal_path(path: &Path) -> PathBuf {
    let mut name = OsString::from(path);
    name.push("-wal");
    name.into()
}

/// Size from which a check of all pages is worth a thread, in bytes.
const LARGE_DATABASE_BYTES: i64 = 1 << 20;

/// A version of the database file that has no damaged page: its inode, size and change time.
///
/// The check reads the whole history, so a run does it while the manifest is compiled, before it
/// takes the lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CheckedPages(u64, u64, i64, i64);

impl CheckedPages {
    /// Checks a large database in the state directory, without a lock. `None` for a small one, and
    /// after any error, which opening the state then reports.
    pub fn of(directory: &Path) -> Option<Self> {
        let directory = private_directory::existing(directory).ok()??;
        let path = directory.join(FILE_NAME);
        own_file(&directory, &path).ok()?.filter(|stat| stat.st_size >= LARGE_DATABASE_BYTES)?;
        let version = Self::version(&path)?;
        let connection = open_immutable(&path).ok()?;
        check_pages(&connection, &path).ok().map(|()| version)
    }

    /// `None` while a log has pages that the file lacks.
    fn version(path: &Path) -> Option<Self> {
        let file = path.symlink_metadata().ok()?;
        let has_log = wal_path(path).symlink_metadata().is_ok_and(|log| log.len() > 0);
        (!has_log).then(|| Self(file.ino(), file.len(), file.ctime(), file.ctime_nsec()))
    }
}

/// Checks all pages, unless the file is still the version in `checked`.
pub(super) fn check_other_pages(
    connection: &Connection,
    path: &Path,
    checked: Option<CheckedPages>,
) -> Result<(), StoreError> {
    if checked.is_some() && checked == CheckedPages::version(path) {
        return Ok(());
    }
    check_pages(connection, path)
}

/// Opens the database for a run that holds the exclusive lock. Creates the database if it does not
/// exist.
pub(super) fn open_exclusive(
    directory: &Path,
    path: &Path,
    root: &RootIdentity,
    checked: Option<CheckedPages>,
) -> Result<StateView, StoreError> {
    create_file(directory, path)?;
    let failed = database(path.into(), "open the state");
    if own_file(directory, &wal_path(path))?.is_none() {
        // A connection that may write would leave a log beside a database that it rejects.
        identify(&open_immutable(path).map_err(&failed)?, directory, path)?;
    }
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE
        | OpenFlags::SQLITE_OPEN_NO_MUTEX
        | OpenFlags::SQLITE_OPEN_NOFOLLOW;
    let mut connection = Connection::open_with_flags(path, flags).map_err(&failed)?;
    harden(&connection).map_err(&failed)?;
    lock_exclusively(&connection).map_err(&failed)?;
    let content = identify(&connection, directory, path)?;
    // Write only from here on, so that a rejected database stays unchanged.
    rewrite_wal(&wal_path(path))?;
    set_durable(&connection).map_err(&failed)?;
    let format = match content {
        DatabaseContent::Ours(format) => format,
        DatabaseContent::New => {
            create(&mut connection, root).map_err(database(path.into(), "create the tables"))?;
            FORMAT_VERSION
        }
    };
    // Both checks come before the migration, which must not copy or convert a damaged state.
    check_other_pages(&connection, path, checked)?;
    verify(&connection, format, directory, path, root)?;
    if format < FORMAT_VERSION {
        // The program that has made the run will roll it back, and cannot read a later format.
        UndoLogs::of(directory)?.refuse_unconfirmed()?;
        back_up(&connection, directory, format)?;
        migrate(&mut connection, format).map_err(database(path.into(), "migrate the state"))?;
    }
    // Makes the name of the log durable. SQLite does this too, but ignores errors.
    sync(directory)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false).map_err(&failed)?;
    Ok(StateView { connection, path: path.into(), found_format: format })
}

/// Fails if the state in `directory` has a format that this program cannot read. Takes no lock, and
/// ignores all other problems of the state.
pub fn check_format(directory: &Path) -> Result<(), StoreError> {
    let path = directory.join(FILE_NAME);
    let connection = own_file(directory, &path).ok().flatten().map(|_| open_immutable(&path));
    match connection.and_then(Result::ok).map(|connection| identify(&connection, directory, &path))
    {
        Some(Err(error @ StoreError::OtherVersion { .. })) => Err(error),
        _ => Ok(()),
    }
}

/// Writes a copy of the database, with the commits in its log. The copy gets its name only when it is on disk.
fn back_up(connection: &Connection, directory: &Path, format: u32) -> Result<(), StoreError> {
    let [partial, backup] = ["partial".to_owned(), format!("format-{format}")]
        .map(|suffix| directory.join(format!("{FILE_NAME}.{suffix}")));
    let failed = |error: std::io::Error| failed("back up the state to", &backup, error);
    let flags =
        OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = rustix::fs::open(&partial, flags, Mode::RUSR | Mode::WUSR)
        .map_err(|errno| failed(errno.into()))?;
    connection
        .execute("VACUUM INTO CAST(?1 AS TEXT)", [partial.as_os_str().as_bytes()])
        .map_err(database(backup.clone(), "back up the state"))?;
    rustix::fs::fsync(file)
        .and_then(|()| rustix::fs::rename(&partial, &backup))
        .map_err(|errno| failed(errno.into()))?;
    Ok(sync(directory)?)
}

/// Creates an empty file, which is an empty database to SQLite, and checks that the files are safe
/// to use. The new file is private from the start, and SQLite gives the log the same permissions.
fn create_file(directory: &Path, path: &Path) -> Result<(), StoreError> {
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    match rustix::fs::open(path, flags, Mode::RUSR | Mode::WUSR) {
        Ok(_) => sync(directory)?,
        Err(Errno::EXIST) => {}
        Err(error) => return Err(failed("create the state database", path, error)),
    }
    own_file(directory, path)?;
    own_file(directory, &wal_path(path))?;
    Ok(())
}

/// Writes the log of a lost run again, without changing it.
///
/// After a failed wait for the disk, Linux still returns the unwritten data from its cache, and
/// reports success the next time. A power failure would then lose all commits after the gap. Data
/// that is written again is also waited for again.
fn rewrite_wal(log: &Path) -> Result<(), StoreError> {
    let failed = |error: std::io::Error| failed("sync the log", log, error);
    let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = match rustix::fs::open(log, flags, Mode::empty()) {
        Ok(file) => File::from(file),
        Err(Errno::NOENT) => return Ok(()),
        Err(errno) => return Err(failed(errno.into())),
    };
    let mut bytes = vec![0; WAL_BUFFER_BYTES];
    let mut offset = 0;
    loop {
        let count = file.read_at(&mut bytes, offset).map_err(failed)?;
        if count == 0 {
            break;
        }
        file.write_all_at(&bytes[..count], offset).map_err(failed)?;
        offset += count as u64;
    }
    if offset == 0 { Ok(()) } else { file.sync_data().map_err(failed) }
}

fn harden(connection: &Connection) -> rusqlite::Result<()> {
    // Closing must not write a checkpoint until the database is known to be ours.
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_DEFENSIVE, true)?;
    connection.set_db_config(DbConfig::SQLITE_DBCONFIG_TRUSTED_SCHEMA, false)?;
    connection.busy_timeout(Duration::ZERO)?;
    connection.pragma_update(None, "temp_store", "MEMORY")?;
    connection.pragma_update(None, "cell_size_check", true)
}

fn lock_exclusively(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update_and_check(None, "locking_mode", "EXCLUSIVE", |_| Ok(()))
}

fn set_durable(connection: &Connection) -> rusqlite::Result<()> {
    connection.pragma_update_and_check(None, "journal_mode", "WAL", |_| Ok(()))?;
    connection.pragma_update(None, "synchronous", "FULL")?;
    connection.pragma_update(None, "foreign_keys", true)
}

/// Opens the database for a run that holds the shared lock. Returns `None` if nothing was ever
/// committed.
pub(super) fn open_to_read(
    directory: &Path,
    path: &Path,
    root: &RootIdentity,
    scratch: &Path,
) -> Result<Option<StateView>, StoreError> {
    let size = |stat: Option<rustix::fs::Stat>| stat.map_or(0, |stat| stat.st_size);
    let main = size(own_file(directory, path)?);
    let log = size(own_file(directory, &wal_path(path))?);
    let (connection, content) = match (main, log) {
        (0, 0) => return Ok(None),
        (_, 0) => {
            let connection =
                open_immutable(path).map_err(database(path.into(), "open the state"))?;
            match identify(&connection, directory, path)? {
                // A plan writes nothing, so it converts a copy.
                DatabaseContent::Ours(..FORMAT_VERSION) => {
                    open_copy(directory, path, root, scratch)?
                }
                content => (connection, content),
            }
        }
        // An immutable connection would ignore the commits in the log of a lost run.
        _ => open_copy(directory, path, root, scratch)?,
    };
    let DatabaseContent::Ours(found_format) = content else { return Ok(None) };
    verify(&connection, FORMAT_VERSION, directory, path, root)?;
    Ok(Some(StateView { connection, path: path.into(), found_format }))
}

/// Rejects a directory that has a database but no lock file.
pub(super) fn refuse_unlocked(directory: &Path) -> Result<(), StoreError> {
    match own_file(directory, &directory.join(FILE_NAME))? {
        Some(stat) if stat.st_size > 0 => {
            Err(StoreError::LockFileMissing { directory: directory.into() })
        }
        _ => Ok(()),
    }
}

/// Opens the database with `immutable`: SQLite then takes no lock, looks for no log, and touches
/// no file next to the database.
fn open_immutable(path: &Path) -> rusqlite::Result<Connection> {
    let mut uri = String::from("file:");
    for &byte in path.as_os_str().as_bytes() {
        match byte {
            b'/' | b'-' | b'_' | b'.' | b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' => {
                uri.push(char::from(byte))
            }
            _ => write!(uri, "%{byte:02x}").expect("writing to a string cannot fail"),
        }
    }
    uri.push_str("?immutable=1");
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY
        | OpenFlags::SQLITE_OPEN_NO_MUTEX
        | OpenFlags::SQLITE_OPEN_URI;
    let connection = Connection::open_with_flags(uri, flags)?;
    harden(&connection)?;
    Ok(connection)
}

/// Reads the database from a private copy, which can be repaired after a lost run, and migrated. The copy is
/// unlinked as soon as it is open. Also returns what the original contains.
fn open_copy(
    directory: &Path,
    path: &Path,
    root: &RootIdentity,
    scratch: &Path,
) -> Result<(Connection, DatabaseContent), StoreError> {
    refuse_scratch_inside(directory, root, scratch)?;
    let failed_here = |error: std::io::Error| failed("copy the state to", scratch, error);
    let private = tempfile::Builder::new()
        .prefix("runtime-state-")
        .tempdir_in(scratch)
        .map_err(failed_here)?;
    let copy = private.path().join(FILE_NAME);
    std::fs::copy(path, &copy).map_err(failed_here)?;
    if own_file(directory, &wal_path(path))?.is_some() {
        std::fs::copy(wal_path(path), wal_path(&copy)).map_err(failed_here)?;
    }
    let failed = database(path.into(), "read a copy of the state");
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let mut connection = Connection::open_with_flags(&copy, flags).map_err(&failed)?;
    harden(&connection).map_err(&failed)?;
    lock_exclusively(&connection).map_err(&failed)?;
    // The first query opens the log. Both files can then be unlinked.
    let content = identify(&connection, directory, path)?;
    if let DatabaseContent::Ours(format @ ..FORMAT_VERSION) = content {
        migrate(&mut connection, format).map_err(&failed)?;
    }
    connection.pragma_update(None, "query_only", true).map_err(&failed)?;
    private.close().map_err(failed_here)?;
    Ok((connection, content))
}

fn refuse_scratch_inside(
    directory: &Path,
    root: &RootIdentity,
    scratch: &Path,
) -> Result<(), StoreError> {
    let real = scratch
        .canonicalize()
        .map_err(|error| failed("use the temporary directory", scratch, error))?;
    // Every temporary directory lies in `/`, so only another root can be kept free of it.
    let whole_node = root.path() == Path::new("/");
    let within = [Some(directory), (!whole_node).then(|| root.path())]
        .into_iter()
        .flatten()
        .find(|path| real.starts_with(path));
    match within {
        Some(within) => {
            Err(StoreError::ScratchInside { scratch: scratch.into(), within: within.into() })
        }
        None => Ok(()),
    }
}
