//! The description of a machine, and what its helpers report.

use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// Everything that makes a machine.
#[derive(Clone, Serialize, Deserialize)]
pub struct MachineSpec {
    pub root: MachineRoot,
    pub isolation: Isolation,
    /// Command that becomes process 1.
    pub init: Vec<String>,
    pub hostname: String,
    /// Addresses of its loopback interface, besides the usual ones.
    pub addresses: Vec<IpAddr>,
    /// Programs of this computer, each with its name in [`PROGRAM_DIRECTORY`](crate::PROGRAM_DIRECTORY).
    pub programs: Vec<(PathBuf, String)>,
    /// Files that exist before process 1 starts.
    pub files: Vec<AddedFile>,
    /// Paths that are deleted before process 1 starts.
    pub hidden: Vec<PathBuf>,
}

impl MachineSpec {
    /// Returns a machine whose process 1 only reaps orphans.
    pub fn new(root: MachineRoot, isolation: Isolation) -> Self {
        let init = ["/bin/sh", "-c", "trap : TERM; while :; do sleep 3600 & wait; done"];
        Self {
            root,
            isolation,
            init: init.map(str::to_owned).into(),
            hostname: "machine".to_owned(),
            addresses: Vec::new(),
            programs: Vec::new(),
            files: Vec::new(),
            hidden: Vec::new(),
        }
    }
}

/// The files that a machine starts with.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum MachineRoot {
    /// All local file systems of this computer, each under an overlay.
    Node,
    /// These directories under one overlay. The first one lies on top.
    Layers(Vec<PathBuf>),
    /// A copy of these directories, without an overlay. A machine in this machine then has room for its own.
    Copy(Vec<PathBuf>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Isolation {
    /// Root in the machine is nobody on this computer. The limit of memory includes all written files.
    Confined { memory_bytes: u64 },
    /// Root keeps its capabilities, so the machine only guards against accidents. With `reboots`, a reboot
    /// starts it again instead of ending it.
    Trusted { reboots: bool },
}

impl Isolation {
    pub(crate) fn is_confined(self) -> bool {
        matches!(self, Self::Confined { .. })
    }
}

/// A file of root. Missing directories get its mode, with the right to enter.
#[derive(Clone, Serialize, Deserialize)]
pub struct AddedFile {
    pub path: PathBuf,
    pub mode: u32,
    pub content: Vec<u8>,
}

impl AddedFile {
    /// Returns a file that everybody can read.
    pub fn new(path: impl Into<PathBuf>, content: impl Into<Vec<u8>>) -> Self {
        Self { path: path.into(), mode: 0o644, content: content.into() }
    }
}

/// A file system of the node that its copy lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeftOutMount {
    pub point: String,
    /// Type of the file system, such as `nfs4`.
    pub kind: String,
}

/// Line that the machine writes at each boot. Process ids are those of this computer.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Boot {
    pub(crate) init: u32,
    pub(crate) holder: u32,
    pub(crate) groups: crate::control_groups::GroupPaths,
    /// Mount point of each overlay, with the number of its layers.
    pub(crate) overlays: Vec<(Vec<u8>, usize)>,
    pub(crate) left_out: Vec<LeftOutMount>,
}
