//! Writes the log of a run.

use std::collections::BTreeMap;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use sha2::{Digest as _, Sha256};

use super::log::{self, UndoEntry};
use super::state::{Extent, ObjectName, ObjectState, PathKind};
use crate::error::HostCallError;

/// Place and settings of a log.
#[derive(Debug)]
pub struct LogSettings {
    /// Directory that only root can access. An existing log in it is continued.
    pub directory: PathBuf,
    /// First entry of the log.
    pub header: serde_json::Value,
    /// Key for the digests of contents.
    pub key: String,
    /// Maximum size of all old contents, in bytes.
    pub max_content_bytes: u64,
}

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
    /// Objects whose earlier state is in the log.
    pub(super) recorded: BTreeMap<ObjectName, Extent>,
    /// Objects whose change has not ended, by resource. True for one that did not exist.
    pub(super) changing: BTreeMap<String, BTreeMap<ObjectName, bool>>,
}

pub(super) struct OpenLog {
    file: File,
    directory: PathBuf,
    remaining_bytes: AtomicU64,
    copies: AtomicU64,
    /// Number of calls of [`Self::sync`].
    sync_requests: AtomicU64,
    /// Number of those calls whose entries are on disk. `None` after an error.
    synced: Mutex<Option<u64>>,
}

impl OpenLog {
    /// Makes the entries so far durable. The kernel reports a failed write to only one caller, and tells the other callers
    /// that all is well. So one thread asks at a time, and an error holds for the rest of the run.
    fn sync(&self) -> io::Result<()> {
        let own = self.sync_requests.fetch_add(1, Ordering::SeqCst) + 1;
        let mut synced = self.synced.lock().unwrap_or_else(PoisonError::into_inner);
        if synced.ok_or(rustix::io::Errno::IO)? < own {
            let requests = self.sync_requests.load(Ordering::SeqCst);
            *synced = None;
            self.file.sync_data()?;
            // If ext4 shuts down during a sync, that sync can succeed without the data. Any later write fails.
            rustix::io::write(&self.file, &[])?;
            *synced = Some(requests);
        }
        Ok(())
    }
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
            let LogSettings { directory, header, key, max_content_bytes } = create_log()?;
            let file = log::open_to_append(&directory, &header)?;
            recording.log = Some(Arc::new(OpenLog {
                file,
                directory,
                remaining_bytes: max_content_bytes.into(),
                copies: 0.into(),
                sync_requests: 0.into(),
                synced: Mutex::new(Some(0)),
            }));
            recording.key = key;
        }
        Ok(recording.log.clone())
    }

    /// Returns the keyed digest of the rest of `file`. With `keeps_copy`, also copies it to the
    /// log's directory, if there is room.
    pub(crate) fn digest(&self, file: &File, keeps_copy: bool) -> io::Result<String> {
        let log = if keeps_copy { self.log()? } else { None };
        // A file that keeps growing has an end too.
        let size = file.metadata()?.len();
        let take_room = |log: &Arc<OpenLog>| {
            log.remaining_bytes
                .fetch_update(Ordering::SeqCst, Ordering::SeqCst, |room| room.checked_sub(size))
        };
        let mut copy = log.filter(|log| take_room(log).is_ok()).map(|log| ContentCopy::new(&log));
        let write = |chunk: &[u8]| {
            if let Some(Ok(open)) = &mut copy
                && let Err(error) = open.file.write_all(chunk)
            {
                copy = Some(Err(error));
            }
        };
        let digest =
            hex::encode(hash(file.take(size), Sha256::new_with_prefix(self.key()), write)?);
        match copy.map(|copy| copy?.keep_as(&digest)) {
            // A full disk must not stop the change that would free it.
            Some(Err(error))
                if !matches!(
                    error.kind(),
                    io::ErrorKind::StorageFull
                        | io::ErrorKind::QuotaExceeded
                        | io::ErrorKind::FileTooLarge
                ) =>
            {
                Err(error)
            }
            _ => Ok(digest),
        }
    }

    /// Returns true if the log of this run has all that restoring `state` needs.
    pub(super) fn can_restore(&self, state: &ObjectState) -> bool {
        let Some(log) = self.lock().log.clone() else { return true };
        match state.path_kind() {
            Some(PathKind::File(Some(digest))) => {
                rustix::fs::stat(log.directory.join(digest)).is_ok()
            }
            kind => kind != Some(&PathKind::Special),
        }
    }

    pub(super) fn append(&self, entry: &UndoEntry) -> Result<(), HostCallError> {
        let Some(log) = self.log().map_err(recording_error)? else { return Ok(()) };
        log::append(&log.file, entry).map_err(recording_error)?;
        // An entry is on disk before its change, so an undo also finds what a power failure has left.
        // Without the later state, an undo takes the object for unchanged since.
        match entry {
            UndoEntry::After { .. } | UndoEntry::Subscriber { .. } => Ok(()),
            _ => log.sync().map_err(recording_error),
        }
    }
}

/// Reads `source` to its end into `hasher`, and passes each chunk to `observe`.
pub(crate) fn hash(
    mut source: impl Read,
    mut hasher: Sha256,
    mut observe: impl FnMut(&[u8]),
) -> io::Result<[u8; 32]> {
    let mut buffer = vec![0; 1 << 15];
    while let count @ 1.. = source.read(&mut buffer)? {
        hasher.update(&buffer[..count]);
        observe(&buffer[..count]);
    }
    Ok(hasher.finalize().into())
}

/// Old content on its way to the log's directory. Dropping it removes an unfinished copy.
struct ContentCopy {
    file: File,
    path: PathBuf,
}

#[expect(clippy::disallowed_methods, reason = "the log lies in the program's own state directory")]
impl ContentCopy {
    fn new(log: &OpenLog) -> io::Result<Self> {
        let path =
            log.directory.join(format!("copy-{}", log.copies.fetch_add(1, Ordering::SeqCst)));
        Ok(Self {
            file: OpenOptions::new()
                .write(true)
                .create(true)
                .truncate(true)
                .mode(0o600)
                .open(&path)?,
            path,
        })
    }

    fn keep_as(self, digest: &str) -> io::Result<()> {
        self.file.sync_data()?;
        std::fs::rename(&self.path, self.path.with_file_name(digest))?;
        File::open(self.path.with_file_name("."))?.sync_all()
    }
}

impl Drop for ContentCopy {
    fn drop(&mut self) {
        let _ = rustix::fs::unlink(&self.path);
    }
}

pub(super) fn recording_error(error: io::Error) -> HostCallError {
    let errno = rustix::io::Errno::from_io_error(&error).unwrap_or(rustix::io::Errno::IO);
    HostCallError::system(errno, "recording the present state for `runtime undo`")
}
