//! Limits for the memory and the processes of a machine or a program. A machine also gets a group of version 2 for
//! its init system.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::fs::{DirBuilderExt as _, chown};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use rustix::mount::MountAttrFlags;
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};

use crate::error::{MachineError, StepContext as _};
use crate::mount_table::{self, MountEntry};
use crate::mounts::new_mount;
use crate::spec::Isolation;
use crate::user_namespace::FIRST_ID;

const PREFIX: &str = "runtime-machine-";

/// Group that the machine sees as its top. The limits lie above it, out of its reach.
const INNER_GROUP: &str = "machine";

/// Group for the commands of the caller, which the init system does not manage.
const COMMANDS_GROUP: &str = "machine/commands.scope";

const MAX_MACHINE_PROCESSES: u64 = 4096;
const MAX_GROUPS: u64 = 2048;

/// Time for the last processes to end.
const END_TIMEOUT: Duration = Duration::from_secs(10);

/// Directories of the groups. With version 2, they are all the same.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct GroupPaths {
    pub(crate) unified: PathBuf,
    memory: Option<PathBuf>,
    pids: Option<PathBuf>,
}

/// The groups of one machine or program. Dropping the value removes them.
#[derive(Default)]
pub struct ControlGroups {
    pub(crate) paths: GroupPaths,
    name: String,
    /// Mounts of this computer.
    table: Vec<MountEntry>,
    /// Each group, with the lock that shows that it is in use.
    locked: Vec<(PathBuf, File)>,
    /// Mount of version 2, on a computer that has none.
    own_mount: Option<OwnedFd>,
}

impl ControlGroups {
    fn new() -> Result<Self, MachineError> {
        let time = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos();
        let mut groups = Self::default();
        groups.name = format!("{PREFIX}{}-{time:x}", std::process::id());
        groups.table =
            mount_table::topmost(&fs::read("/proc/self/mountinfo").step("list the mounts")?);
        Ok(groups)
    }

    /// Creates the groups of a machine. Also removes those whose creator was killed.
    pub(crate) fn create(isolation: Isolation) -> Result<Self, MachineError> {
        let mut groups = Self::new()?;
        // Another mount would reset the options of an existing one.
        if groups.table.iter().all(|mount| mount.kind != "cgroup2") {
            groups.mount_unified().step("mount control groups of version 2")?;
        }
        let top = groups.table.iter().find(|mount| mount.kind == "cgroup2").expect("it is mounted");
        let unified = groups.add(&top.point.clone())?;
        fs::create_dir_all(unified.join(COMMANDS_GROUP)).step("create a control group")?;
        if let Isolation::Confined { memory_bytes } = isolation {
            groups.limit(memory_bytes, MAX_MACHINE_PROCESSES)?;
            delegate(&unified).step("set the limits of the machine")?;
        }
        groups.paths.unified = unified;
        Ok(groups)
    }

    /// Creates groups with these limits, for a program.
    ///
    /// # Errors
    /// If a controller is missing, or this process cannot create groups.
    pub fn limiting(memory_bytes: u64, processes: u64) -> Result<Self, MachineError> {
        let mut groups = Self::new()?;
        groups.limit(memory_bytes, processes).map(|()| groups)
    }

    /// Opens the files of the groups of a program. A process with one thread joins by writing `0` to each.
    pub fn open(&self) -> io::Result<Vec<File>> {
        // Only version 1 has `tasks`. A move of one thread does not wait for all other processors.
        let open = |(group, _): &(PathBuf, File)| {
            let open = |name| File::options().write(true).open(group.join(name));
            open("tasks").or_else(|_| open("cgroup.procs"))
        };
        self.locked.iter().map(open).collect()
    }

    /// Returns what the processes have run out of: `memory` or `processes`.
    pub fn reached_limit(&self) -> Option<&'static str> {
        self.paths.reached_limit()
    }

    fn mount_unified(&mut self) -> io::Result<()> {
        let number =
            self.own_mount.insert(new_mount("cgroup2", MountAttrFlags::empty())?).as_raw_fd();
        let point = format!("/proc/{}/fd/{number}", std::process::id()).into();
        self.table.push(MountEntry { point, kind: "cgroup2".to_owned(), ..MountEntry::default() });
        Ok(())
    }

    fn limit(&mut self, memory_bytes: u64, processes: u64) -> Result<(), MachineError> {
        let memory = self.with_controller("memory")?;
        let pids = self.with_controller("pids")?;
        let limit = || {
            // A kernel that does not count swap lacks the second file of each pair.
            if memory.join("memory.max").exists() {
                set(&memory, "memory.max", memory_bytes)?;
                let _ = set(&memory, "memory.swap.max", 0);
            } else {
                set(&memory, "memory.limit_in_bytes", memory_bytes)?;
                let _ = set(&memory, "memory.memsw.limit_in_bytes", memory_bytes);
                // Version 1 counts the buffers of TCP apart.
                let _ = set(&memory, "memory.kmem.tcp.limit_in_bytes", memory_bytes);
                set(&memory, "memory.swappiness", 0)?;
            }
            let all_ids = fs::read_to_string("/proc/sys/kernel/pid_max")?.trim().parse();
            set(&pids, "pids.max", processes.min(all_ids.unwrap_or(u64::MAX) / 8))
        };
        limit().step("set the limits")?;
        self.paths.memory = Some(memory);
        self.paths.pids = Some(pids);
        Ok(())
    }

    /// Returns the group in which `controller` sets limits.
    fn with_controller(&mut self, controller: &str) -> Result<PathBuf, MachineError> {
        let has_controller = |mount: &&MountEntry| {
            let names = match mount.kind.as_str() {
                "cgroup" => mount.options.clone(),
                "cgroup2" => fs::read_to_string(mount.point.join("cgroup.subtree_control"))
                    .unwrap_or_default(),
                _ => return false,
            };
            names.split([',', ' ', '\n']).any(|name| name == controller)
        };
        match self.table.iter().find(has_controller) {
            Some(mount) => self.add(&mount.point.clone()),
            None => Err(MachineError::new(format!(
                "control groups have no `{controller}` controller"
            ))
            .needs(
                "enable it in `cgroup.subtree_control` of the top group, or mount it as version 1",
            )),
        }
    }

    fn add(&mut self, top: &Path) -> Result<PathBuf, MachineError> {
        let path = top.join(&self.name);
        if self.locked.iter().any(|(other, _)| *other == path) {
            return Ok(path);
        }
        sweep(top);
        let create = || loop {
            DirBuilder::new().mode(0o711).create(&path)?;
            // Another sweep may take the group before it is locked.
            match File::open(&path).and_then(|lock| lock.lock().map(|()| lock)) {
                _ if !path.exists() => {}
                lock => return lock,
            }
        };
        let lock = create().step(format!("create the control group {path:?}"));
        let lock =
            lock.map_err(|error| error.needs("run it as root, where control groups are writable"))?;
        self.locked.push((path.clone(), lock));
        Ok(path)
    }
}

impl Drop for ControlGroups {
    fn drop(&mut self) {
        let deadline = Instant::now() + END_TIMEOUT;
        for (path, _) in &self.locked {
            // The processes that have entered the machine are not in its namespace.
            while remove(path).is_err() && path.exists() && Instant::now() < deadline {
                kill_all(path);
                std::thread::sleep(Duration::from_millis(2));
            }
        }
    }
}

fn set(group: &Path, name: &str, value: u64) -> io::Result<()> {
    fs::write(group.join(name), value.to_string())
}

/// Lets the init system of a confined machine create groups, up to a limit.
fn delegate(unified: &Path) -> io::Result<()> {
    set(unified, "cgroup.max.descendants", MAX_GROUPS)?;
    set(unified, "cgroup.max.depth", 16)?;
    let _ = set(unified, "cpu.weight", 20);
    for name in ["", "cgroup.procs", "cgroup.threads", "cgroup.subtree_control"] {
        chown(unified.join(INNER_GROUP).join(name), Some(FIRST_ID), Some(FIRST_ID))?;
    }
    Ok(())
}

/// Returns half of the memory that this computer can spare, in bytes.
pub fn spare_memory() -> u64 {
    let text = fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
    line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok()).unwrap_or_default()
        << 9
}

/// Makes this process and its children the first to be killed when memory runs out. Returns true if the kernel
/// also pipes none of their core dumps to a program.
pub fn give_way() -> io::Result<bool> {
    fs::write("/proc/self/oom_score_adj", "1000")?;
    Ok(setrlimit(Resource::Core, Rlimit { current: Some(1), maximum: Some(1) }).is_ok())
}

impl GroupPaths {
    pub(crate) fn open_for_init(&self) -> io::Result<Vec<File>> {
        self.open(INNER_GROUP)
    }

    pub(crate) fn open_for_command(&self) -> io::Result<Vec<File>> {
        // A reboot removes the group.
        let _ = fs::create_dir(self.unified.join(COMMANDS_GROUP));
        self.open(COMMANDS_GROUP)
    }

    /// Opens the files through which a process [`join`]s the groups.
    fn open(&self, below: &str) -> io::Result<Vec<File>> {
        let others =
            self.memory.iter().chain(&self.pids).filter(|group| **group != self.unified).cloned();
        let groups = others.chain([self.unified.join(below)]);
        groups.map(|group| File::options().write(true).open(group.join("cgroup.procs"))).collect()
    }

    /// Returns what the machine has run out of.
    pub(crate) fn reached_limit(&self) -> Option<&'static str> {
        let has_counted = |group: &Option<PathBuf>, file: &str, counter: &str| {
            let text = group
                .iter()
                .flat_map(|directory| fs::read_to_string(directory.join(file)))
                .collect::<String>();
            text.lines().filter_map(|line| line.strip_prefix(counter)).any(|count| count != "0")
        };
        if has_counted(&self.memory, "memory.events.local", "oom ")
            || has_counted(&self.memory, "memory.oom_control", "oom_kill ")
        {
            return Some("memory");
        }
        has_counted(&self.pids, "pids.events", "max ").then_some("processes")
    }
}

pub(crate) fn join(membership: &[File]) -> io::Result<()> {
    membership.iter().try_for_each(|mut group| group.write_all(b"0"))
}

fn sweep(top: &Path) {
    let is_ours = |group: &PathBuf| {
        group.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PREFIX))
    };
    for group in subgroups(top).filter(is_ours) {
        if let Some(_lock) = File::open(&group).ok().filter(|file| file.try_lock().is_ok()) {
            // Its processes end without a keeper. The next sweep finds a group that still has some.
            let _ = remove(&group);
        }
    }
}

fn subgroups(group: &Path) -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir(group).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()))
        .map(|entry| entry.path())
}

/// Removes a group and all groups below it, which must be empty.
pub fn remove(group: &Path) -> io::Result<()> {
    subgroups(group).for_each(|below| drop(remove(&below)));
    fs::remove_dir(group)
}

/// Kills the processes in a group and in all groups below it.
pub fn kill_all(group: &Path) {
    // Linux before 5.14 does not have this file. It needs one signal for each process.
    if fs::write(group.join("cgroup.kill"), "1").is_ok() {
        return;
    }
    subgroups(group).for_each(|below| kill_all(&below));
    let Ok(list) = fs::read_to_string(group.join("cgroup.procs")) else { return };
    for pid in list.lines().filter_map(|line| rustix::process::Pid::from_raw(line.parse().ok()?)) {
        // The process may have ended already.
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
    }
}
