//! Writes the log of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use host_base::error::HostCallError;
use host_base::undo_log::{self, LogSettings, OpenLog};

use super::log::{UndoAction, UndoEntry};
use super::share::Shares;
use super::state::{Extent, ObjectName, ObjectState, PathKind};
use crate::shared::node::Node;
use crate::shared::reserve::has_room;

type CreateLog = Box<dyn Fn() -> io::Result<LogSettings> + Send>;

/// Record of the current run. Without a log, it only knows which paths each resource has created.
#[derive(Default)]
pub struct Recorder(Mutex<Recording>);

#[derive(Default)]
pub(super) struct Recording {
    create_log: Option<CreateLog>,
    pub(super) log: Option<Arc<OpenLog>>,
    /// Key for the digests of contents: that of the log, or the one set for a plan of an undo.
    key: String,
    pub(super) shares: Shares,
    /// Resources whose objects a login needs.
    pub(super) logins: BTreeSet<String>,
    /// True once the log names the login of the run.
    pub(super) has_own_login: bool,
    /// Objects whose earlier state is in the log.
    pub(super) recorded: BTreeMap<ObjectName, Extent>,
    /// Objects whose change has not ended, by resource. True for one that did not exist.
    pub(super) changing: BTreeMap<String, BTreeMap<ObjectName, bool>>,
}

impl std::fmt::Debug for Recorder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recorder").finish_non_exhaustive()
    }
}

impl Recorder {
    /// Starts a new record. `create_log` is called at the first change, so a run without changes
    /// writes nothing.
    pub fn start(&self, create_log: impl Fn() -> io::Result<LogSettings> + Send + 'static) {
        *self.lock() = Recording { create_log: Some(Box::new(create_log)), ..Recording::default() };
    }

    /// Creates the log now.
    pub fn open_now(&self) -> io::Result<()> {
        self.log().map(drop)
    }

    /// Records a change of `resource` for which the log has no step. `what` begins the sentence "…, which cannot be undone".
    pub fn record_irreversible(&self, resource: &str, what: &str) -> Result<(), HostCallError> {
        let action = UndoAction::Irreversible(what.to_owned());
        self.append(&UndoEntry::Action { resource: resource.to_owned(), action })
    }

    /// Ends the record, and makes it durable.
    pub fn finish(&self) -> io::Result<()> {
        std::mem::take(&mut *self.lock()).log.map_or(Ok(()), |log| log.sync())
    }

    /// Sets the key for the digests of contents.
    pub fn set_key(&self, key: String) {
        self.lock().key = key;
    }

    pub(crate) fn key(&self) -> String {
        self.lock().key.clone()
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Recording> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn log(&self) -> io::Result<Option<Arc<OpenLog>>> {
        let mut recording = self.lock();
        if let (None, Some(create_log)) = (&recording.log, &recording.create_log) {
            let settings = create_log()?;
            recording.log = Some(Arc::new(OpenLog::open(&settings)?));
            recording.key = settings.key;
            recording.shares = Shares::new(settings.max_content_bytes);
        }
        Ok(recording.log.clone())
    }

    /// Returns the keyed digest of the rest of `file`. With `keeps_copy`, also copies it to the
    /// log's directory, if there is room. The copy for a `foreign` module counts towards its share, and leaves
    /// the reserve of the disk alone.
    pub(crate) fn digest(
        &self,
        file: &File,
        keeps_copy: bool,
        (resource, foreign): (&str, Option<&str>),
        deadline: Instant,
    ) -> io::Result<String> {
        let mut log = if keeps_copy { self.log()? } else { None };
        if let (Some(module), Some(open)) = (foreign, &log) {
            let bytes = file.metadata()?.len();
            if !has_room(open.directory(), bytes) || !self.lock().shares.take_copy(module, bytes) {
                log = None;
            }
        }
        let is_for_login = self.lock().logins.contains(resource);
        undo_log::digest(file, &self.key(), log.as_deref(), is_for_login, deadline)
    }

    /// Returns true if the log of this run has all that restoring `state` needs.
    pub(super) fn can_restore(&self, state: &ObjectState) -> bool {
        let Some(log) = self.lock().log.clone() else { return true };
        match state.path_kind() {
            Some(PathKind::File(Some(digest))) => log.has_copy(digest),
            kind => kind != Some(&PathKind::Special),
        }
    }

    pub(super) fn append(&self, entry: &UndoEntry) -> Result<(), HostCallError> {
        let Some(log) = self.log().map_err(recording_error)? else { return Ok(()) };
        log.append(entry).map_err(recording_error)?;
        // An entry is on disk before its change, so an undo also finds what a power failure has left.
        // Without the later state, an undo takes the object for unchanged since.
        match entry {
            UndoEntry::After { .. }
            | UndoEntry::Subscriber { .. }
            | UndoEntry::Validator(..)
            | UndoEntry::Login(_)
            | UndoEntry::OwnLogin(_)
            | UndoEntry::Foreign(..) => Ok(()),
            _ => log.sync().map_err(recording_error),
        }
    }
}

pub(super) fn recording_error(error: io::Error) -> HostCallError {
    let errno = rustix::io::Errno::from_io_error(&error).unwrap_or(rustix::io::Errno::IO);
    HostCallError::system(errno, "recording the present state for `runtime undo`")
}

impl Node {
    /// Returns the record of how objects were before this run changed them.
    pub fn recorder(&self) -> &Recorder {
        self.state(Recorder::default)
    }
}
