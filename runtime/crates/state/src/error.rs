use std::io;
use std::path::{Path, PathBuf};

use host_access::text::escape;
use private_directory::{DirectoryError, show};
use runtime_model::ids::{ResourceId, RunId};
use rusqlite::{ErrorCode, ffi};

use super::claims::ClaimConflicts;
use crate::journal::status::{IllegalOrder, IntentId};

/// Errors of opening, reading or writing the state.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Another run holds the lock. Exit code 75.
    #[error("another run{} holds the lock of the state directory `{}`", holder_note(*pid), show(directory))]
    Locked {
        directory: PathBuf,
        /// Process that holds the lock, if known.
        pid: Option<u32>,
    },
    /// Another program has the database open. Exit code 75.
    #[error("another program has the state database `{}` open", show(path))]
    Busy { path: PathBuf },
    /// A run may still be rolled back automatically. Exit code 75.
    #[error("run {run} awaits its confirmation")]
    AwaitsConfirmation { run: RunId },
    /// The state directory or a file in it cannot be used.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// The scratch directory is in a place where a dry run must not write.
    #[error(
        "the temporary directory `{}` is in `{}`, where a dry run must not write",
        show(scratch),
        show(within)
    )]
    ScratchInside {
        scratch: PathBuf,
        /// The root or the state directory.
        within: PathBuf,
    },
    /// A file of the state is gone, for example after an incomplete restore.
    #[error("the state file `{}` is missing", show(path))]
    Missing { path: PathBuf },
    #[error("the state directory `{}` has a database but no lock file", show(directory))]
    LockFileMissing { directory: PathBuf },
    #[error(
        "the state directory `{}` belongs to the root {recorded}, not to {requested}",
        show(directory)
    )]
    OtherRoot {
        directory: PathBuf,
        /// Root for which the state was created.
        recorded: String,
        /// Root of this run.
        requested: String,
    },
    #[error("the state in `{}` has format {found}, but this program writes format {supported}, and cannot read it{}", show(directory), open_work_note(open.as_ref()))]
    OtherVersion {
        directory: PathBuf,
        /// Format of the state.
        found: i64,
        /// Format that this program supports.
        supported: u32,
        /// Number of open intents and of open obligations, if they could be counted.
        open: Option<(u64, u64)>,
    },
    #[error("`{}` is not a state database of this program", show(path))]
    Foreign { path: PathBuf },
    #[error("the state file `{}` is damaged: {detail}", show(path))]
    Damaged {
        path: PathBuf,
        /// Description of the damage, escaped.
        detail: String,
    },
    #[error("cannot {doing}: no space left for the state database `{}`", show(path))]
    Full {
        path: PathBuf,
        /// Operation that failed.
        doing: &'static str,
    },
    #[error("cannot {doing}: the state database `{}` is not writable", show(path))]
    NotWritable {
        path: PathBuf,
        /// Operation that failed.
        doing: &'static str,
        #[source]
        source: rusqlite::Error,
    },
    /// Any other error of SQLite, including input and output errors.
    #[error("cannot {doing}: the state database `{}` returned an error", show(path))]
    Database {
        path: PathBuf,
        /// Operation that failed.
        doing: &'static str,
        #[source]
        source: rusqlite::Error,
    },
    /// Other resources hold conflicting claims. The run is refused with exit code 4.
    #[error("conflicting claims")]
    Conflicts(#[source] ClaimConflicts),
    #[error("`{resource}` has an unresolved change (intent {intent})")]
    Blocked { resource: ResourceId, intent: IntentId },
    /// The event is not allowed in the current status: a bug in this program.
    #[error("unexpected event for intent {intent}")]
    IllegalOrder {
        intent: IntentId,
        #[source]
        source: IllegalOrder,
    },
    /// A run must end only its own intents, and resolve only those of earlier runs: a bug in this
    /// program.
    #[error("intent {intent} belongs to the wrong run")]
    WrongRun { intent: IntentId },
    /// SQLite cannot store the number.
    #[error("{what} {value} exceeds the limit of {}", i64::MAX)]
    TooLarge {
        /// Name of the number.
        what: &'static str,
        value: u64,
    },
    /// The entry does not exist, or has already ended: a bug in this program.
    #[error("{what} does not exist or has already ended")]
    NotOnRecord {
        /// Description of the entry.
        what: String,
    },
}

impl StoreError {
    /// Returns advice on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Locked { .. } => Some("wait until that run ends: the lock ends with its process".into()),
            Self::Busy { .. } => Some("close that program".into()),
            Self::Directory(error) => Some(format!("{}; if another user may have changed the state, also restore the state from a backup", error.hint()?)),
            Self::ScratchInside { .. } => Some("set `TMPDIR` to another directory".into()),
            Self::AwaitsConfirmation { run } => Some(format!("keep it with `runtime confirm {run}`, or wait for its undo")),
            Self::LockFileMissing { .. } => Some("run `runtime recover` to create it again".into()),
            Self::OtherRoot { .. } => Some("set `--root` to that root, or `--state-dir` to another directory".into()),
            Self::OtherVersion { found, supported, .. } if *found > i64::from(*supported) => {
                Some("a newer version of `runtime` has written the state: upgrade this program, or see `runtime help upgrades`".into())
            }
            Self::OtherVersion { .. } => Some("the state is from a build before 0.2.0: run `runtime recover` with that build, and move the directory away".into()),
            Self::Foreign { .. } => Some("set `--state-dir` to another directory".into()),
            Self::Missing { .. } | Self::Damaged { .. } => Some(
                "restore the state directory from a backup, or move it away: its claims and unfinished changes are then lost"
                    .into(),
            ),
            Self::Full { .. } => Some("free some space, and run again: earlier records are kept".into()),
            Self::NotWritable { .. } => Some("check that the file system is not mounted read-only".into()),
            Self::Blocked { .. } => Some("run `runtime recover`".into()),
            Self::Conflicts(_) => Some("manage the object in only one manifest, and run `runtime disown` for the other".into()),
            Self::Database { .. } | Self::TooLarge { .. } => None,
            Self::IllegalOrder { .. } | Self::WrongRun { .. } | Self::NotOnRecord { .. } => {
                Some("this is a bug in `runtime`".into())
            }
        }
    }

    /// Returns true if another process uses the state, so that a later attempt may succeed. Exit
    /// code 75.
    pub fn is_locked(&self) -> bool {
        matches!(self, Self::Locked { .. } | Self::Busy { .. } | Self::AwaitsConfirmation { .. })
    }

    /// Returns true if a request was refused before anything was written. Other requests in the
    /// same transaction are not affected.
    pub(crate) fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::Blocked { .. }
                | Self::IllegalOrder { .. }
                | Self::WrongRun { .. }
                | Self::NotOnRecord { .. }
        )
    }
}

/// Converts the error of a file or directory, for use in `map_err`.
pub(super) fn failed(doing: &'static str, path: &Path, error: impl Into<io::Error>) -> StoreError {
    private_directory::failed(doing, path, error).into()
}

fn holder_note(pid: Option<u32>) -> String {
    pid.map_or_else(String::new, |pid| format!(" ({})", super::lock::describe_holder(pid)))
}

fn open_work_note(open: Option<&(u64, u64)>) -> String {
    match open {
        Some((0, 0)) | None => String::new(),
        Some((intents, obligations)) => {
            format!("; it has {intents} open changes and {obligations} pending refreshes")
        }
    }
}

/// Converts an error of SQLite to the matching case, for use in `map_err`.
pub(super) fn database(
    path: PathBuf,
    doing: &'static str,
) -> impl Fn(rusqlite::Error) -> StoreError {
    move |source| {
        let path = path.clone();
        match source.sqlite_error_code() {
            Some(ErrorCode::DiskFull) => StoreError::Full { path, doing },
            Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => StoreError::Busy { path },
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => {
                StoreError::Damaged { path, detail: escape(&source.to_string()) }
            }
            Some(ErrorCode::ReadOnly | ErrorCode::CannotOpen | ErrorCode::PermissionDenied) => {
                StoreError::NotWritable { path, doing, source }
            }
            Some(ErrorCode::SystemIoFailure) if is_short_read(&source) => {
                StoreError::Damaged { path, detail: "the file is truncated".into() }
            }
            None if is_unreadable_value(&source) => {
                StoreError::Damaged { path, detail: escape(&source.to_string()) }
            }
            _ => StoreError::Database { path, doing, source },
        }
    }
}

fn is_short_read(error: &rusqlite::Error) -> bool {
    error
        .sqlite_error()
        .is_some_and(|error| error.extended_code.get() == ffi::SQLITE_IOERR_SHORT_READ)
}

fn is_unreadable_value(error: &rusqlite::Error) -> bool {
    use rusqlite::Error as E;
    matches!(
        error,
        E::FromSqlConversionFailure(..)
            | E::IntegralValueOutOfRange(..)
            | E::InvalidColumnType(..)
            | E::Utf8Error(..)
    )
}
