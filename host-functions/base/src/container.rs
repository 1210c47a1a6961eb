//! Recognises a container that lacks the capability for namespaces, as that of `docker build` does. No sandbox
//! can be made there.
#![allow(clippy::disallowed_methods, reason = "reads what the kernel says of this process")]

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::LazyLock;

/// Inode of the first namespace of process ids, `PROC_PID_INIT_INO`.
const FIRST_PID_NAMESPACE: u64 = 0xEFFF_FFFC;
const CAP_SYS_ADMIN: u32 = 21;

/// Returns true if this process is root of a container that lacks `CAP_SYS_ADMIN` as a whole. The answer is found once,
/// so no later failure of a sandbox can change it.
pub fn lacks_namespaces() -> bool {
    static ANSWER: LazyLock<bool> = LazyLock::new(|| {
        let is_container = std::fs::metadata("/proc/self/ns/pid")
            .is_ok_and(|metadata| metadata.ino() != FIRST_PID_NAMESPACE);
        // Process 1 shows the limit of the container, and not that of a unit or a parent inside it.
        let status = std::fs::read_to_string("/proc/1/status").unwrap_or_default();
        let limit = status
            .lines()
            .find_map(|line| u64::from_str_radix(line.strip_prefix("CapBnd:")?.trim(), 16).ok());
        is_container
            && rustix::process::geteuid().is_root()
            && limit.is_some_and(|bits| bits >> CAP_SYS_ADMIN & 1 == 0)
    });
    *ANSWER
}

/// Returns true if systemd or OpenRC runs.
pub fn has_init() -> bool {
    ["/run/systemd/system", "/run/openrc/softlevel"].iter().any(|path| Path::new(path).exists())
}

/// Returns true in a container that can neither start services nor change the kernel.
pub fn is_bare() -> bool {
    lacks_namespaces() && !has_init()
}

/// What a run lets the programs of built-in types do in such a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum WithoutSandbox {
    /// A plan must change nothing, so it runs none.
    #[default]
    Never,
    /// Those of modules with `unconfined_queries` in the policy run.
    IfGranted,
    /// All run, since the node has no policy.
    Always,
}
