//! Finds and ends the processes of a person.
//!
//! The id alone does not tell: the first user of a node and the user of most images both have the id 1000.

#![allow(clippy::disallowed_methods, reason = "reads what the kernel says of its processes")]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rustix::process::Uid;
use rustix::thread::{CapabilitySet, CapabilitySets, set_capabilities, set_thread_res_uid};

/// Services that start programs for people. Without logind, these programs stay in the control group of the service.
const LOGIN_SERVICES: [&str; 11] = [
    "atd",
    "console-getty",
    "cron",
    "crond",
    "cronie",
    "dropbear",
    "getty",
    "serial-getty",
    "ssh",
    "sshd",
    "tailscaled",
];

/// No account can have this id, which was -1 when ids had 16 bits.
const UNUSED_ID: u32 = 65_535;

const MAX_KILL_ROUNDS: usize = 250;
const PAUSE_BETWEEN_ROUNDS: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
struct Process {
    id: u32,
    parent: u32,
    name: String,
    /// The real, effective, saved and file system id.
    users: Vec<u32>,
    login: Option<u32>,
    /// Relative to the control group of process 1.
    control_group: String,
    /// True in another process namespace without another user namespace, which only root can create.
    is_in_container_of_root: bool,
}

/// The ids under which a person can run programs.
pub struct Person {
    pub id: u32,
    pub subordinate_ids: Vec<Range<u32>>,
}

#[derive(Debug, Default)]
pub struct PersonProcesses {
    /// Name of each process that the person has started, by its id.
    pub own: BTreeMap<u32, String>,
    /// Services and containers of the system that use an id of the person.
    pub services: BTreeSet<String>,
}

fn read(process: u32, file: &str) -> Option<String> {
    // A process chooses its name, which need not be UTF-8.
    Some(String::from_utf8_lossy(&fs::read(format!("/proc/{process}/{file}")).ok()?).into_owned())
}

fn control_group(process: u32) -> String {
    let lines = read(process, "cgroup").unwrap_or_default();
    let path =
        |hierarchy| lines.lines().find_map(|line| line.split_once(':')?.1.strip_prefix(hierarchy));
    // If the kernel has both hierarchies, systemd may use only one, and all processes are at the top of the other.
    let paths = [path("name=systemd:"), path(":")];
    paths.into_iter().flatten().max_by_key(|path| path.len()).unwrap_or_default().to_owned()
}

/// Returns the processes that have not ended.
fn running() -> Vec<Process> {
    let top = control_group(1);
    let top = top.trim_end_matches("init.scope").trim_end_matches('/');
    let process = |id: u32| {
        let status = read(id, "status")?;
        let field = |name| Some(status.lines().find_map(|line| line.strip_prefix(name))?.trim());
        // A process whose first thread has ended looks like a zombie, while its other threads go on.
        if field("State:")?.starts_with('Z') && field("Threads:")? == "1" {
            return None;
        }
        let shares = |kind| {
            let [own, other] = ["self", &id.to_string()]
                .map(|process| fs::read_link(format!("/proc/{process}/ns/{kind}")).ok());
            own == other || other.is_none()
        };
        let group = control_group(id);
        Some(Process {
            id,
            parent: field("PPid:")?.parse().ok()?,
            name: field("Name:")?.to_owned(),
            users: field("Uid:")?.split_whitespace().flat_map(str::parse).collect(),
            login: read(id, "loginuid").and_then(|login| login.parse().ok()),
            control_group: group.strip_prefix(top).unwrap_or(&group).to_owned(),
            is_in_container_of_root: !shares("pid") && shares("user"),
        })
    };
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| process(entry.file_name().to_str()?.parse().ok()?)).collect()
}

/// Returns the id of some process of this user.
pub fn any_of_user(user: u32) -> Option<u32> {
    running().iter().find(|process| process.users.contains(&user)).map(|process| process.id)
}

impl Process {
    /// Returns the name of the system service or container that the process belongs to.
    fn service(&self) -> Option<&str> {
        let unit = self
            .control_group
            .split('/')
            .find(|part| !part.is_empty() && !part.ends_with(".slice"));
        let stem =
            unit.and_then(|unit| unit.trim_start_matches("openrc.").split(['.', '@']).next());
        let is_login = self.control_group.starts_with("/user.slice/")
            || stem.is_none_or(|stem| stem == "init" || LOGIN_SERVICES.contains(&stem));
        if !is_login { unit } else { self.is_in_container_of_root.then_some("a container") }
    }
}

impl Person {
    fn slice(&self) -> String {
        format!("/user.slice/user-{}.slice", self.id)
    }

    fn has_id(&self, id: &u32) -> bool {
        *id == self.id || (*id != 0 && self.subordinate_ids.iter().any(|range| range.contains(id)))
    }

    pub fn processes(&self) -> PersonProcesses {
        self.select(&running())
    }

    fn select(&self, processes: &[Process]) -> PersonProcesses {
        let mut found = PersonProcesses::default();
        let slice = self.slice();
        let mut count = None;
        // A root shell from `sudo` is known by its parent, which may come later in the list.
        while count.replace(found.own.len()) != Some(found.own.len()) {
            for process in processes.iter().filter(|process| process.id != 1) {
                let has_id = process.users.iter().any(|id| self.has_id(id));
                // Without systemd, a daemon has the login of whoever has restarted it.
                let is_in_session = Path::new(&process.control_group).starts_with(&slice)
                    || (process.login == Some(self.id)
                        && process.control_group.ends_with(".service"));
                match process.service() {
                    Some(service) if !is_in_session => {
                        found.services.extend(has_id.then(|| service.to_owned()))
                    }
                    _ if is_in_session || has_id || found.own.contains_key(&process.parent) => {
                        found.own.insert(process.id, process.name.clone());
                    }
                    _ => {}
                }
            }
        }
        found
    }

    /// Kills the person's own processes. The caller must look for survivors.
    pub fn kill(&self) {
        let id = self.id;
        let signal_all =
            |signal| drop(std::thread::spawn(move || signal_all_as(id, signal)).join());
        for _ in 0..MAX_KILL_ROUNDS {
            // A process that keeps forking and exiting escapes every list, but not the kernel. If a service has the same id, all
            // processes of that id stand still for a moment, so that the list is complete.
            let _ = fs::write(format!("/sys/fs/cgroup{}/cgroup.kill", self.slice()), "1");
            let earlier = self.processes();
            let has_services = !earlier.services.is_empty();
            signal_all(if has_services { Signal::SIGSTOP } else { Signal::SIGKILL });
            let found = self.processes();
            // A root shell is known by its parent, which may be dead by now.
            for process in
                found.own.keys().chain(earlier.own.keys()).flat_map(|id| i32::try_from(*id))
            {
                let _ = kill(Pid::from_raw(process), Signal::SIGKILL);
            }
            if has_services {
                signal_all(Signal::SIGCONT);
            }
            if found.own.is_empty() && earlier.own.is_empty() {
                return;
            }
            std::thread::sleep(PAUSE_BETWEEN_ROUNDS);
        }
    }
}

/// Signals all that the user may signal. The calling thread loses its rights for good.
fn signal_all_as(user: u32, signal: Signal) -> std::io::Result<()> {
    // With the user's real id, the user could kill this process in turn.
    let unused = Uid::from_raw(UNUSED_ID);
    let none = CapabilitySet::empty();
    set_thread_res_uid(unused, Uid::from_raw(user), unused)?;
    set_capabilities(None, CapabilitySets { effective: none, permitted: none, inheritable: none })?;
    Ok(kill(Pid::from_raw(-1), signal)?)
}

/// Kills the process that holds a lock on `file`, unless root has started it.
pub fn kill_user_with_lock(file: &rustix::fd::OwnedFd) {
    use rustix::process::{FlockType, PidfdFlags, fcntl_getlk, pidfd_open, pidfd_send_signal};

    let holder = || fcntl_getlk(file, &FlockType::WriteLock.into()).ok()??.pid;
    let Some(id) = holder() else { return };
    let Ok(process) = pidfd_open(id, PidfdFlags::empty()) else { return };

    // The first of the ids is the real one, which a set-user-ID program keeps.
    let status = read(id.as_raw_nonzero().get().unsigned_abs(), "status").unwrap_or_default();
    let ids = status.lines().find_map(|line| line.strip_prefix("Uid:")).unwrap_or_default();
    let is_of_user = ids.split_whitespace().next().is_some_and(|real| real != "0");

    // Another process may have got the id before it was opened.
    if is_of_user && holder() == Some(id) {
        let _ = pidfd_send_signal(&process, rustix::process::Signal::KILL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_group_decides_whose_process_it_is() {
        let person =
            Person { id: 1000, subordinate_ids: Some(100_000..165_536).into_iter().collect() };
        for (user, login, group, is_own, is_named) in [
            (1000, None, "/", true, false),
            (1000, None, "/system.slice/cron.service", true, false),
            (1000, None, "/openrc.sshd", true, false),
            (1000, None, "/user.slice/user-0.slice/session-1.scope", true, false),
            (100_005, None, "/system.slice/atd.service", true, false),
            (0, None, "/user.slice/user-1000.slice/session-2.scope", true, false),
            (0, Some(1000), "/system.slice/ssh.service", true, false),
            (0, Some(1000), "/", false, false),
            (0, None, "/system.slice/ssh.service", false, false),
            (10_000, None, "/user.slice/user-10000.slice/session-3.scope", false, false),
            (1000, None, "/system.slice/shop.service", false, true),
            (1000, None, "/system.slice/docker-1a.scope/system.slice/cron.service", false, true),
            (1000, Some(1000), "/machine.slice/libpod-1a.scope/container", false, true),
            (100_000, None, "/lxc.payload.a/init.scope", false, true),
        ] {
            let process = Process {
                id: 7,
                users: vec![user],
                login,
                control_group: group.to_owned(),
                ..Process::default()
            };
            let found = person.select(&[process]);
            assert_eq!(
                (!found.own.is_empty(), !found.services.is_empty()),
                (is_own, is_named),
                "{user} in {group}"
            );
        }
    }
}
