//! View of the node for a confined program: its current state, or the state after planned changes.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::path_bytes;
use super::spec::SensitiveBytes;
use crate::tcp_server::TcpServer;

/// Private copy of the node. Writes to it are discarded when the program ends, unless `writable`
/// is set.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PrivateCopy {
    /// Patterns of the only paths in the copy. Such a program does not see the node's network either, and cannot open
    /// a moved secret. `None` shows the whole node.
    pub visible: Option<Vec<String>>,
    /// Patterns of further paths beside `visible`. They are read-only, and the program can open only what every user may read.
    pub public: Vec<String>,
    /// Limit of memory, in bytes. `None` is half of what the node has available.
    pub memory_bytes: Option<u64>,
    /// True if the program must not start where its connections cannot be watched and relayed.
    pub needs_listener: bool,
    /// Local sockets of the node, or directories of sockets, that the program may connect to. The
    /// paths have no symbolic links.
    #[serde(with = "path_bytes")]
    pub sockets: Vec<PathBuf>,
    /// TCP servers that the program may connect to.
    pub servers: Vec<RelayedServer>,
    /// Directories of the node itself that the program may write, without symbolic links. If given,
    /// the rest of the copy is read-only, except for its temporary directories.
    #[serde(with = "path_bytes")]
    pub writable: Option<Vec<PathBuf>>,
    /// Objects that exist in the copy, but not yet on the node. Their paths have no symbolic links.
    pub objects: Vec<PlannedObject>,
    /// Files and directories of the node that are empty in the copy.
    pub hidden: Vec<OsString>,
    /// Patterns of files that a program with [`visible`](Self::visible) cannot open, even if they appear after its start.
    pub denied: Vec<String>,
    /// True if the program can write only to its temporary directories and to `writable`. It could otherwise
    /// give a `denied` file another name, and open that.
    pub is_read_only: bool,
    /// Files of the copy for which the report says if the program has touched one.
    #[serde(with = "path_bytes")]
    pub watched: Vec<PathBuf>,
    /// Files that are known to hold a secret. If given, the report says if the program has opened a
    /// secret elsewhere.
    #[serde(with = "path_bytes")]
    pub known_secret_files: Option<Vec<PathBuf>>,
    /// True if the program must not start where the kernel cannot watch its openings.
    pub requires_open_watch: bool,
    /// Paths in the program's command. If given, the report says what the program has looked for in vain.
    #[serde(with = "path_bytes")]
    pub named_paths: Option<Vec<PathBuf>>,
}

/// TCP server outside the network of a confined program.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelayedServer {
    /// Host and port, as the program names them.
    pub server: TcpServer,
    /// Its addresses in the network of the node.
    pub addresses: Vec<SocketAddr>,
}

/// Object at a path, in its state after planned changes. `C` is the content of a file, or its
/// name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedObject<C = PlannedContent> {
    /// Absolute path.
    #[serde(with = "path_bytes")]
    pub path: PathBuf,
    /// Kind and content.
    pub kind: PlannedKind<C>,
    /// Numeric owner. `None` keeps the current one.
    pub owner: Option<u32>,
    /// Numeric group. `None` keeps the current one.
    pub group: Option<u32>,
    /// Permission bits, 0 to 0o7777. `None` keeps the current ones.
    pub mode: Option<u32>,
}

/// Kind and content of a planned object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PlannedKind<C = PlannedContent> {
    /// The path does not exist.
    Absent,
    /// Directory. Existing entries stay.
    Directory,
    /// Symbolic link with this target.
    Symlink(#[serde(with = "path_bytes")] PathBuf),
    /// File with this content. `None` keeps the current content.
    File(Option<C>),
}

/// Content of a planned file.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PlannedContent {
    /// Bytes of the file.
    pub bytes: SensitiveBytes,
    /// True if the content is a sensitive value.
    pub is_secret: bool,
}

impl PlannedObject {
    /// Returns the new content of a file, if there is any.
    pub fn content(&self) -> Option<&PlannedContent> {
        match &self.kind {
            PlannedKind::File(content) => content.as_ref(),
            PlannedKind::Absent | PlannedKind::Directory | PlannedKind::Symlink(_) => None,
        }
    }
}
