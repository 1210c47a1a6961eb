//! The control group of a machine on this computer, and its removal.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{fs, io};

const PREFIX: &str = "runtime-machine-";

static NEXT: AtomicUsize = AtomicUsize::new(0);

/// A control group (cgroup v2) with all processes of a machine. Removed on drop, if it has no
/// process.
#[derive(Debug)]
pub struct ControlGroup {
    path: PathBuf,
    name: String,
}

impl ControlGroup {
    /// Creates a group named after this process. Removes empty groups of ended test processes
    /// first.
    ///
    /// # Panics
    /// If there is no writable cgroup v2 hierarchy.
    pub(crate) fn new() -> Self {
        let top = top();
        sweep(&top);
        let name =
            format!("{PREFIX}{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = top.join(&name);
        // Programs that a test starts run in `commands.scope`, which process 1 does not manage.
        fs::create_dir_all(path.join("commands.scope")).unwrap_or_else(|error| {
            panic!(
                "cannot make the control group {}: {error}: these tests need root",
                path.display()
            )
        });
        Self { path, name }
    }

    /// Returns its directory on this computer.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns its name, which is also the host name of the machine.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the file that moves a process into `commands.scope`.
    pub(crate) fn commands(&self) -> PathBuf {
        self.path.join("commands.scope/cgroup.procs")
    }

    /// Waits until no process is left in the group. Returns false after ten seconds.
    pub(crate) fn wait_until_empty(&self) -> bool {
        let end = Instant::now() + Duration::from_secs(10);
        while is_populated(&self.path) {
            if Instant::now() > end {
                return false;
            }
            sleep(Duration::from_millis(2));
        }
        true
    }
}

impl Drop for ControlGroup {
    fn drop(&mut self) {
        remove(&self.path);
    }
}

/// Returns the mount point of the cgroup v2 hierarchy, which may exist beside version 1.
fn top() -> PathBuf {
    let mounts = fs::read_to_string("/proc/self/mountinfo").expect("/proc is mounted");
    let found = mounts.lines().find_map(|line| {
        let (mount, kind) = line.split_once(" - ")?;
        kind.starts_with("cgroup2 ").then(|| mount.split(' ').nth(4)).flatten()
    });
    PathBuf::from(found.expect("these tests need a mounted cgroup2 hierarchy: `mount -t cgroup2 cgroup2 /sys/fs/cgroup/unified`"))
}

fn is_populated(group: &Path) -> bool {
    fs::read_to_string(group.join("cgroup.events"))
        .is_ok_and(|events| events.lines().any(|line| line == "populated 1"))
}

/// Removes groups that have no process and whose test process has ended.
fn sweep(top: &Path) {
    for entry in fs::read_dir(top).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let owner = name.strip_prefix(PREFIX).and_then(|rest| rest.split('-').next());
        if owner.is_some_and(|pid| !Path::new("/proc").join(pid).exists())
            && !is_populated(&entry.path())
        {
            remove(&entry.path());
        }
    }
}

/// Removes a group with its subgroups. The kernel refuses this while a process is left.
fn remove(group: &Path) {
    for entry in fs::read_dir(group).into_iter().flatten().flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            remove(&entry.path());
        }
    }
    let end = Instant::now() + Duration::from_secs(2);
    // The kernel may count a process for a moment after its end.
    while let Err(error) = fs::remove_dir(group) {
        if error.kind() != io::ErrorKind::ResourceBusy || Instant::now() > end {
            return;
        }
        sleep(Duration::from_millis(2));
    }
}
