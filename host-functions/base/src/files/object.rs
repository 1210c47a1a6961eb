//! Handles on paths, and the objects observed through them.

use std::sync::{Arc, Mutex, PoisonError};

use host_access::{AssetName, NodePath};
use rustix::fs::{FileType, Stat};
use serde::Serialize;

use crate::error::HostCallError;
use crate::tree::identity::StatFingerprint;

/// Set-user-ID and set-group-ID bits.
pub const SET_ID_BITS: u32 = 0o6000;

/// Expensive parts of an observation, done only on request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Detail {
    /// Computes the digest of a regular file's content.
    pub digest: bool,
    /// Checks that the object can be removed with everything in it.
    pub removal: bool,
}

/// Source of a staged file's content.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileContent {
    /// Asset of the resource.
    Asset(AssetName),
    /// Bytes from the guest.
    Inline(Arc<[u8]>),
}

/// Handle of a guest on a path. It keeps no file open.
#[derive(Debug)]
pub struct FileHandle {
    pub path: NodePath,
    pub last_observation: SharedObservation,
}

impl FileHandle {
    pub fn new(path: NodePath) -> Self {
        Self { path, last_observation: SharedObservation::default() }
    }
}

/// Kind of a file system object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub enum FileKind {
    /// A regular file.
    File,
    /// A directory.
    Directory,
    /// A symbolic link.
    Symlink,
    /// A named pipe.
    Fifo,
    /// A socket.
    Socket,
    /// A block device.
    BlockDevice,
    /// A character device.
    CharacterDevice,
}

/// State of an object at one moment. The WIT describes the fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[allow(missing_docs, reason = "each field is named after its field in the WIT")]
pub struct Observation {
    pub kind: FileKind,
    pub owner: u32,
    pub group: u32,
    pub mode: u32,
    pub size: u64,
    pub links: u64,
    pub target: Option<Vec<u8>>,
    pub digest: Option<ContentName>,
    pub obstacles: Obstacles,
}

/// Obstacles to a change, and its side effects. The WIT describes the flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[allow(missing_docs, reason = "each field is named after its flag in the WIT")]
pub struct Obstacles {
    pub mounted: bool,
    pub loses_capabilities: bool,
}

/// Description of a file's content for the guest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub enum ContentName {
    /// Name of a matching asset, or else the digest of the content.
    Asset(AssetName),
    /// The content may be a sensitive value, so the guest learns nothing about it.
    Hidden,
}

impl FileKind {
    pub fn of(stat: &Stat) -> Result<Self, HostCallError> {
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::RegularFile => Ok(FileKind::File),
            FileType::Directory => Ok(FileKind::Directory),
            FileType::Symlink => Ok(FileKind::Symlink),
            FileType::Fifo => Ok(FileKind::Fifo),
            FileType::Socket => Ok(FileKind::Socket),
            FileType::BlockDevice => Ok(FileKind::BlockDevice),
            FileType::CharacterDevice => Ok(FileKind::CharacterDevice),
            FileType::Unknown => Err(HostCallError::Other("unknown file type".to_owned())),
        }
    }

    /// Returns the kind with its article, for messages.
    pub fn with_article(self) -> &'static str {
        match self {
            FileKind::File => "a file",
            FileKind::Directory => "a directory",
            FileKind::Symlink => "a symbolic link",
            FileKind::Fifo => "a named pipe",
            FileKind::Socket => "a socket",
            FileKind::BlockDevice => "a block device",
            FileKind::CharacterDevice => "a character device",
        }
    }
}

/// Last observation through a handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LastObservation {
    /// The path was never observed.
    #[default]
    Never,
    /// No object existed at the path.
    Absent,
    /// An object existed, in this state.
    Present(StatFingerprint),
}

/// Required match between the observed and the current object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MatchLevel {
    /// Same object, with any content and attributes. Used to set attributes, and for directories.
    Identity,
    /// Same object in the same state. Used to replace or remove it.
    State,
}

impl LastObservation {
    /// Converts the result of a `stat` call.
    pub fn from(stat: Option<&Stat>) -> Self {
        stat.map_or(LastObservation::Absent, |stat| {
            LastObservation::Present(StatFingerprint::of(stat))
        })
    }

    /// Fails unless the current object matches the observed one.
    pub fn expect(
        self,
        now: Option<&Stat>,
        match_level: MatchLevel,
        display_path: &str,
    ) -> Result<(), HostCallError> {
        let changed = |what: &str| {
            Err(HostCallError::Changed(format!("`{display_path}` {what} since it was observed")))
        };
        match (self, now.map(StatFingerprint::of)) {
            (LastObservation::Never, _) => Err(HostCallError::invalid(format!(
                "`{display_path}` must be observed through the same handle before it is changed"
            ))),
            (LastObservation::Absent, None) => Ok(()),
            (LastObservation::Absent, Some(_)) => changed("was created"),
            (LastObservation::Present(_), None) => changed("was removed"),
            (LastObservation::Present(observed), Some(now)) => {
                let same = match match_level {
                    MatchLevel::Identity => {
                        observed.identity == now.identity && observed.kind == now.kind
                    }
                    MatchLevel::State => observed == now,
                };
                if same { Ok(()) } else { changed("was changed") }
            }
        }
    }
}

/// Last observation of a handle, shared with the files staged through it.
#[derive(Debug, Clone, Default)]
pub struct SharedObservation(Arc<Mutex<LastObservation>>);

impl SharedObservation {
    pub fn get(&self) -> LastObservation {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set(&self, observed: LastObservation) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = observed;
    }
}
