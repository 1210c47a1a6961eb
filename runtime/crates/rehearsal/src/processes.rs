//! Lists the processes of the node, which include those of its copy.

use std::fs;
use std::path::{Path, PathBuf};

/// Returns the directory of each process.
pub(crate) fn all() -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().as_encoded_bytes()[0].is_ascii_digit())
        .map(|entry| entry.path())
}

/// Returns the system service of a process, or else its name.
pub(crate) fn owner_name(process: &Path) -> String {
    let read = |name| {
        String::from_utf8_lossy(&fs::read(process.join(name)).unwrap_or_default()).into_owned()
    };
    let groups = read("cgroup");
    // A user chooses the name of a process, and of the groups beneath `user@.service`.
    let lines = groups
        .lines()
        .rev()
        .filter(|line| line.starts_with("0::") || line.contains(":name=systemd:"));
    let service = lines.flat_map(|line| line.split('/')).find(|name| name.ends_with(".service"));
    service.map_or_else(|| read("comm").trim().replace(".service", ""), str::to_owned)
}
