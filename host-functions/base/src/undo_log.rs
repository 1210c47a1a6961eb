//! Stores the undo log of a run durably: its entries as lines of JSON, and a copy of each old content.
//! What the entries mean is up to the caller.

use std::fs::{File, OpenOptions};
use std::io::{self, Read, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use serde::Serialize;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

/// Name of the file with the entries.
pub const FILE_NAME: &str = "log";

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

pub struct OpenLog {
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
    /// Creates the log, or continues it.
    pub fn open(settings: &LogSettings) -> io::Result<Self> {
        Ok(Self {
            file: open_to_append(&settings.directory, &settings.header)?,
            directory: settings.directory.clone(),
            remaining_bytes: settings.max_content_bytes.into(),
            copies: 0.into(),
            sync_requests: 0.into(),
            synced: Mutex::new(Some(0)),
        })
    }

    /// Adds an entry. Only [`sync`](Self::sync) makes it durable.
    pub fn append(&self, entry: &impl Serialize) -> io::Result<()> {
        append(&self.file, entry)
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    pub fn has_copy(&self, digest: &str) -> bool {
        rustix::fs::stat(self.directory.join(digest)).is_ok()
    }

    /// Makes the entries so far durable. The kernel reports a failed write to only one caller, and tells the other callers
    /// that all is well. So one thread asks at a time, and an error holds for the rest of the run.
    pub fn sync(&self) -> io::Result<()> {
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

/// Opens the log in `directory`. A new one gets the `header`.
#[expect(clippy::disallowed_methods, reason = "the log lies in the program's own state directory")]
pub fn open_to_append(directory: &Path, header: &serde_json::Value) -> io::Result<File> {
    let mut file =
        OpenOptions::new().append(true).create(true).mode(0o600).open(directory.join(FILE_NAME))?;
    // The line end closes an entry that a crash has cut.
    let start = if file.metadata()?.len() == 0 { header.to_string() } else { String::new() };
    file.write_all((start + "\n").as_bytes())?;
    file.sync_data()?;
    File::open(directory)?.sync_all()?;
    Ok(file)
}

/// Appends an entry with one write, so that those of several threads do not mix.
pub fn append(mut file: &File, entry: &impl Serialize) -> io::Result<()> {
    // The first line end closes an entry that a full disk has cut.
    let mut line = Zeroizing::new(vec![b'\n']);
    serde_json::to_writer(&mut *line, entry)?;
    line.push(b'\n');
    file.write_all(&line)
}

/// Most bytes that a file may have in its holes, and still be read.
const MAX_HOLE_BYTES: u64 = 1 << 30;

/// Largest file of a login that is copied although other files have used up the room. A user can make those large.
const MAX_LOGIN_FILE_BYTES: u64 = 1 << 20;

/// Returns the keyed digest of the rest of `file`. Also copies the file to the directory of `log`, if there is room.
///
/// Anybody can make a file of terabytes in no time, by leaving holes. Such a file is not read: its size and time stand for it.
pub fn digest(
    file: &File,
    key: &str,
    log: Option<&OpenLog>,
    is_for_login: bool,
    deadline: Instant,
) -> io::Result<String> {
    // A file that keeps growing has an end too.
    let metadata = file.metadata()?;
    let size = metadata.len();
    if size.saturating_sub(metadata.blocks().saturating_mul(512)) > MAX_HOLE_BYTES {
        let stamp = format!("sparse {key} {size} {} {}", metadata.mtime(), metadata.mtime_nsec());
        return Ok(hex::encode(Sha256::digest(stamp)));
    }

    let take_room = |log: &OpenLog| {
        log.remaining_bytes
            .try_update(Ordering::SeqCst, Ordering::SeqCst, |room| room.checked_sub(size))
    };
    let needs_no_room = is_for_login && size <= MAX_LOGIN_FILE_BYTES;
    let mut copy = log.filter(|log| take_room(log).is_ok() || needs_no_room).map(ContentCopy::new);

    let write = |chunk: &[u8]| {
        if let Some(Ok(open)) = &mut copy
            && let Err(error) = open.file.write_all(chunk)
        {
            copy = Some(Err(error));
        }
    };
    let digest =
        hex::encode(hash(Timed(file.take(size), deadline), Sha256::new_with_prefix(key), write)?);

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

/// A reader that fails after a deadline.
struct Timed<R>(R, Instant);

impl<R: Read> Read for Timed<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if Instant::now() >= self.1 {
            return Err(io::ErrorKind::TimedOut.into());
        }
        self.0.read(buffer)
    }
}

/// Reads `source` to its end into `hasher`, and passes each chunk to `observe`.
pub fn hash(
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
