//! Directory `undo` of the state: the logs of the newest runs that changed something, and the
//! releases that are held back.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use host_functions::undo::Log;
pub use host_functions::undo::UndoCause;
use private_directory::DirectoryError;
use runtime_model::ids::{OwnerName, RunId};
use runtime_model::project::OriginDigest;
use runtime_model::undo_limits::UndoLimits;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::error::StoreError;

/// File in the directory of a log that says that its undo has ended: `true` if no step failed.
const UNDO_ENDED_FILE: &str = "ended";

/// Exists in the log of a run that has only repaired drift, or has failed without a certain change.
const REPAIR_FILE: &str = "repair";

/// Names of the file while a run awaits its confirmation, and once the time is over.
pub const PENDING_FILE: &str = "pending";
pub const EXPIRED_FILE: &str = "expired";

/// A run that awaits its confirmation.
#[derive(Debug, Serialize, Deserialize)]
pub struct PendingConfirmation {
    pub run: RunId,
    /// Time from the end of the run.
    pub within: Duration,
    /// Only version 0.3.0 reads it. The process holds a lock on this file instead.
    pub process: i32,
    /// True if no person waits for a login, as with the agent. The rollback then gives no revoked access back.
    #[serde(default)]
    pub is_unattended: bool,
}

/// First entry of a log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LogHeader {
    pub run: RunId,
    pub owner: OwnerName,
    /// Start of the run, for people.
    pub began: String,
    /// Identity of the manifest with its files and variables. An undo has that of the run that it
    /// rolls back.
    pub release: String,
    /// `None` for an apply.
    pub undo: Option<UndoHeader>,
    /// Place of the manifest. `None` if it is unknown.
    #[serde(default)]
    pub origin: Option<OriginDigest>,
    /// True if `owner` alone says which project the run belongs to.
    #[serde(default)]
    pub is_named: bool,
}

/// Target and options of an undo.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UndoHeader {
    /// Run that it rolls back.
    pub of: RunId,
    /// True if it also restores versions of packages.
    pub packages: bool,
    /// True if the release is held back afterwards. The undo of an undo lifts the hold.
    pub holds: bool,
    /// A later run completes a killed undo for the same cause.
    #[serde(default, skip_serializing_if = "is_by_operator")]
    pub cause: UndoCause,
}

/// Version 0.3.0 cannot read a header with a cause.
fn is_by_operator(cause: &UndoCause) -> bool {
    *cause == UndoCause::Operator
}

/// A log in the state.
#[derive(Debug, Clone)]
pub struct StoredLog {
    pub directory: PathBuf,
    pub header: LogHeader,
    /// `None` for an apply, and for an undo that was interrupted. False if a step of the undo
    /// failed, or if it has left access revoked.
    pub has_succeeded: Option<bool>,
}

impl StoredLog {
    /// Reads all entries.
    pub fn read(&self) -> Result<Log, StoreError> {
        Log::read(&self.directory).map_err(failed("read", &self.directory))
    }

    pub fn is_interrupted_undo(&self) -> bool {
        self.header.undo.is_some() && self.has_succeeded.is_none()
    }

    /// Returns true for a manual undo that was killed before its first change. The operator may choose another way now.
    fn is_cancelled_undo(&self) -> bool {
        self.is_interrupted_undo()
            && self.header.undo.as_ref().is_some_and(|undo| undo.cause == UndoCause::Operator)
            && self.read().is_ok_and(|log| log.is_empty())
    }
}

/// The directory. It exists once a run has changed something.
#[derive(Debug, Clone)]
pub struct UndoLogs(PathBuf);

#[expect(clippy::disallowed_methods, reason = "the program's own state directory")]
impl UndoLogs {
    /// Opens the directory in the state directory `state`, and creates nothing.
    pub fn of(state: &Path) -> Result<Self, StoreError> {
        Ok(Self(
            private_directory::existing(state)?.unwrap_or_else(|| state.to_owned()).join("undo"),
        ))
    }

    /// Returns the path of a file beside the logs.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    /// Fails while a run awaits its confirmation. Its undo would meet the changes of another run.
    pub fn refuse_unconfirmed(&self) -> Result<(), StoreError> {
        self.unconfirmed_run().map_or(Ok(()), |run| Err(StoreError::AwaitsConfirmation { run }))
    }

    fn unconfirmed_run(&self) -> Option<RunId> {
        [PENDING_FILE, EXPIRED_FILE]
            .iter()
            .find_map(|name| read_json::<PendingConfirmation>(&self.file(name)))
            .map(|pending| pending.run)
    }

    /// Returns the directories of all logs with their numbers, oldest first.
    fn directories(&self) -> Vec<(u64, PathBuf)> {
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let mut numbered: Vec<_> = entries
            .filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry.path())))
            .collect();
        numbered.sort();
        numbered
    }

    /// Returns the logs, oldest first, without those of cancelled undos.
    pub fn list(&self) -> Vec<StoredLog> {
        let stored = |(_, directory): (u64, PathBuf)| {
            Some(StoredLog {
                header: Log::header(&directory)?,
                has_succeeded: read_json(&directory.join(UNDO_ENDED_FILE)),
                directory,
            })
        };
        let logs = self.directories().into_iter().filter_map(stored);
        logs.filter(|log| !log.is_cancelled_undo()).collect()
    }

    /// Creates the directory for a new log.
    pub fn create(&self) -> io::Result<PathBuf> {
        let directory = self
            .0
            .join((self.directories().last().map_or(0, |(number, _)| *number) + 1).to_string());
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        directory
            .ancestors()
            .skip(1)
            .take(2)
            .try_for_each(|parent| fs::File::open(parent)?.sync_all())?;
        Ok(directory)
    }

    /// Notes that the undo with the log in `directory` has ended.
    pub fn end_undo(directory: &Path, has_succeeded: bool) -> Result<(), StoreError> {
        write_json(&directory.join(UNDO_ENDED_FILE), &has_succeeded)
    }

    /// Notes that the run with the log in `directory` has only repaired drift, or has failed without a certain change.
    pub fn mark_repair(directory: &Path) -> Result<(), StoreError> {
        write_json(&directory.join(REPAIR_FILE), &true)
    }

    /// Removes one log with its old contents.
    pub fn remove(directory: &Path) -> Result<(), StoreError> {
        // Without its header, a rest of it is no log.
        let _ = fs::remove_file(directory.join("log"));
        fs::remove_dir_all(directory).map_err(failed("remove", directory))
    }

    /// Removes logs until the others fit the limits, and returns the runs of those. Repairs go first, then the oldest.
    ///
    /// Only applies count as runs, so that each of them can be undone in turn. A run that awaits its confirmation always stays.
    pub fn prune(&self, limits: UndoLimits) -> Result<BTreeSet<RunId>, StoreError> {
        let mut retained = BTreeSet::new();
        let mut applies = 0;
        let mut bytes = 0;
        let mut is_full = false;
        let mut directories = self.directories();
        let unconfirmed = self.unconfirmed_run();
        directories.reverse();
        // Otherwise a file that drifts each hour would push out the change that somebody wants to roll back.
        if let [_newest, earlier @ ..] = &mut directories[..] {
            earlier.sort_by_cached_key(|(_, directory)| {
                read_json::<bool>(&directory.join(REPAIR_FILE)).is_some()
            });
        }
        for (_, directory) in directories {
            let files = fs::read_dir(&directory)
                .into_iter()
                .flatten()
                .flatten()
                .filter(|file| file.file_name() != "log");
            bytes += files.filter_map(|file| Some(file.metadata().ok()?.len())).sum::<u64>();
            is_full |= applies >= limits.runs || (bytes > limits.bytes && !retained.is_empty());
            let header = Log::header::<LogHeader>(&directory)
                .filter(|header| !is_full || Some(&header.run) == unconfirmed.as_ref());
            match header {
                Some(header) => {
                    applies += usize::from(header.undo.is_none());
                    retained.insert(header.run);
                }
                None => Self::remove(&directory)?,
            }
        }
        Ok(retained)
    }

    /// Returns the releases of `owner` that an undo has rolled back.
    pub fn held(&self, owner: &OwnerName) -> BTreeSet<String> {
        read_json(&self.file(&format!("held-{owner}"))).unwrap_or_default()
    }

    /// Replaces the releases that are held back.
    pub fn set_held(
        &self,
        owner: &OwnerName,
        releases: &BTreeSet<String>,
    ) -> Result<(), StoreError> {
        if *releases == self.held(owner) {
            Ok(())
        } else {
            write_json(&self.file(&format!("held-{owner}")), releases)
        }
    }
}

/// Reads a file of the directory. `None` if it is missing.
#[expect(clippy::disallowed_methods, reason = "the program's own state directory")]
pub fn read_json<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Replaces a file of the directory durably, with one rename.
#[expect(clippy::disallowed_methods, reason = "the program's own state directory")]
pub fn write_json(path: &Path, value: &impl Serialize) -> Result<(), StoreError> {
    let directory = path.parent().unwrap_or(path);
    let beside = path.with_file_name("new");
    let write = || {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        let mut file = fs::OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&beside)?;
        file.write_all(&serde_json::to_vec(value)?)?;
        file.sync_all()?;
        fs::rename(&beside, path)?;
        fs::File::open(directory)?.sync_all()
    };
    // On a full disk, the part that was written would keep the disk full.
    write().inspect_err(|_| drop(fs::remove_file(&beside))).map_err(failed("write", path))
}

pub fn failed(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> StoreError {
    let path = path.to_owned();
    move |source| DirectoryError::File { doing, path, source }.into()
}
