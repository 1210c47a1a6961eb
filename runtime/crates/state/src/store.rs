use std::fmt;
use std::path::{Path, PathBuf};

use rusqlite::config::DbConfig;
use rusqlite::{Connection, Params, Row};

use super::batch::Batch;
use super::database::CheckedPages;
use super::error::StoreError;
use super::{database, error, lock, marks, schema};
use crate::journal::entry::JournalObserver;

/// Location of the state, and the root that it describes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateLocation {
    /// State directory, which need not exist yet.
    pub directory: PathBuf,
    /// Root of the managed tree: `/`, or the value of `--root`. It must exist.
    pub root: PathBuf,
}

/// All queries of the state. An empty or missing state directory gives the same results as a new
/// one.
#[derive(Debug)]
pub struct StateView {
    pub(super) connection: Connection,
    pub(super) path: PathBuf,
    /// Format of the file before it was opened.
    pub(super) found_format: u32,
}

impl StateView {
    /// Returns the earlier format, if opening has converted the state or a temporary copy of it.
    pub fn converted_from(&self) -> Option<u32> {
        (self.found_format < crate::FORMAT_VERSION).then_some(self.found_format)
    }

    /// Returns the path of the copy that a conversion from this format leaves.
    pub fn copy_in_format(&self, format: u32) -> PathBuf {
        self.path.with_added_extension(format!("format-{format}"))
    }

    /// Returns a function that converts errors of SQLite and adds the path of the database.
    pub(crate) fn failed(&self, doing: &'static str) -> impl Fn(rusqlite::Error) -> StoreError {
        error::database(self.path.clone(), doing)
    }

    /// Returns all rows of a query. An error says that the program cannot do `doing`.
    pub(super) fn query_all<T, C: FromIterator<T>>(
        &self,
        doing: &'static str,
        sql: &str,
        values: impl Params,
        read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<C, StoreError> {
        let failed = self.failed(doing);
        let mut statement = self.connection.prepare(sql).map_err(&failed)?;
        let rows = statement.query_map(values, read).map_err(&failed)?;
        rows.collect::<rusqlite::Result<C>>().map_err(&failed)
    }
}

/// Exclusive access to the state, for a run that may change something. Every commit is on disk
/// before it returns.
pub struct Store {
    pub(super) running: marks::RunningMark,
    pub(super) view: StateView,
    observer: Option<JournalObserver>,
    commits: u64,
    // Declared after the connection, so that the database is closed before another run can open
    // it.
    _lock: lock::RunLock,
}

impl Store {
    /// Takes the lock and opens the state at `location`. Creates the state if it does not exist.
    ///
    /// # Errors
    /// [`StoreError::Locked`] if another run holds the lock. Other errors if the directory is
    /// unsafe, belongs to another root, has another format, is damaged, or cannot be read or
    /// written. An existing state is then unchanged, but missing directories may have been
    /// created.
    pub fn open(location: &StateLocation) -> Result<Self, StoreError> {
        Self::open_checked(location, None)
    }

    /// Like [`Store::open`], but does not check the pages of the file in `checked` again.
    pub fn open_checked(
        location: &StateLocation,
        checked: Option<CheckedPages>,
    ) -> Result<Self, StoreError> {
        let root = schema::RootIdentity::of(&location.root)?;
        let directory = private_directory::create_private(&location.directory)?;
        let root = root.with_state(&directory);
        let lock = lock::RunLock::exclusive(&directory)?;
        let path = directory.join(database::FILE_NAME);
        marks::check(&directory, lock.file())?;
        let view = database::open_exclusive(&directory, &path, &root, checked)?;
        if let Err(error) = marks::check_run(&directory, &view) {
            // The log stays as it is, for whoever repairs the state.
            let _ = view.connection.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true);
            return Err(error);
        }
        // Only an accepted state gets the mark, so a refusal does not look like a lost run.
        let running = marks::RunningMark::begin(&directory, lock.file())?;
        Ok(Self { running, view, observer: None, commits: 0, _lock: lock })
    }

    /// Opens an existing state like [`Store::open`]. Returns `None` if there was never a run.
    pub fn open_existing(location: &StateLocation) -> Result<Option<Self>, StoreError> {
        match private_directory::existing(&location.directory)? {
            Some(_) => Self::open(location).map(Some),
            None => Ok(None),
        }
    }

    /// Calls `observer` for every journal entry from now on.
    pub fn observe(&mut self, observer: JournalObserver) {
        self.observer = Some(observer);
    }

    pub fn view(&self) -> &StateView {
        &self.view
    }

    /// Returns the number of transactions committed by this value. Each costs one wait for the
    /// disk.
    pub fn commits(&self) -> u64 {
        self.commits
    }

    pub(crate) fn batch(&mut self) -> Result<Batch<'_>, StoreError> {
        Batch::begin(&self.view, self.observer.as_ref(), &mut self.commits)
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if !self.running.end() {
            // Without a checkpoint, SQLite keeps the log.
            let _ = self
                .view
                .connection
                .set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true);
        }
    }
}

impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store")
            .field("path", &self.view.path)
            .field("commits", &self.commits)
            .finish_non_exhaustive()
    }
}

/// Shared access to the state, for a run that only reads. Writes and creates nothing in the state
/// directory.
#[derive(Debug)]
pub struct StateSnapshot {
    view: StateView,
    _lock: Option<lock::RunLock>,
}

impl StateSnapshot {
    /// Takes a shared lock and opens the state at `location` for reading. A missing directory is
    /// an empty state.
    ///
    /// After a lost run, SQLite would have to write to the directory in order to read it. Instead,
    /// a private copy is made in `scratch`, opened, and unlinked at once. `scratch` must be
    /// outside the state directory and, unless the root is `/`, outside the root.
    pub fn open(location: &StateLocation, scratch: &Path) -> Result<Self, StoreError> {
        Self::open_checked(location, scratch, None)
    }

    /// Like [`StateSnapshot::open`], but does not check the pages of the file in `checked` again.
    pub fn open_checked(
        location: &StateLocation,
        scratch: &Path,
        checked: Option<CheckedPages>,
    ) -> Result<Self, StoreError> {
        let snapshot = Self::read(location, scratch)?;
        database::check_other_pages(&snapshot.view.connection, &snapshot.view.path, checked)?;
        Ok(snapshot)
    }

    fn read(location: &StateLocation, scratch: &Path) -> Result<Self, StoreError> {
        let root = schema::RootIdentity::of(&location.root)?;
        let Some(directory) = private_directory::existing(&location.directory)? else {
            return Self::empty(&location.directory);
        };
        let root = root.with_state(&directory);
        let Some(lock) = lock::RunLock::shared(&directory)? else {
            return database::refuse_unlocked(&directory).and_then(|()| Self::empty(&directory));
        };
        marks::check(&directory, lock.file())?;
        let path = directory.join(database::FILE_NAME);
        let snapshot = match database::open_to_read(&directory, &path, &root, scratch)? {
            Some(view) => Self { view, _lock: Some(lock) },
            None => Self::empty(&directory)?,
        };
        marks::check_run(&directory, &snapshot.view).map(|()| snapshot)
    }

    fn empty(directory: &Path) -> Result<Self, StoreError> {
        let path = directory.join(database::FILE_NAME);
        let connection = schema::in_memory(crate::FORMAT_VERSION)
            .map_err(error::database(path.clone(), "prepare an empty state"))?;
        Ok(Self {
            view: StateView { connection, path, found_format: crate::FORMAT_VERSION },
            _lock: None,
        })
    }

    pub fn view(&self) -> &StateView {
        &self.view
    }
}
