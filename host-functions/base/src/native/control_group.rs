//! Control group for the processes of one operation, on nodes with cgroups version 2.
//!
//! The operation's intent contains the name of the group. After a crash, the next run finds the
//! leftover processes there and kills them. A group is a directory that is created before the
//! first program and removed after the last one.
use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use host_access::text::truncate;

/// Maximum time to wait for the end of a group's processes.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Prefix of all group names of this program.
const GROUP_NAME_PREFIX: &str = "runtime-";

/// Mount points of version 2: the first if it is used alone, the second if version 1 is used as
/// well.
const CGROUP2_MOUNT_POINTS: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

/// Control group of this program. Its path is relative to the cgroup mount, such as
/// `/system.slice/x.service/runtime-0123`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControlGroup {
    mount: PathBuf,
    path: String,
}

/// Error for a control group that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ControlGroupError {
    /// The path does not name a control group of this program.
    #[error("`{}` is not a control group of this program", path.escape_debug())]
    Name {
        /// Path, truncated.
        path: String,
    },
    /// The operating system returned an error.
    #[error("{failed_step} control group `{path}`")]
    System {
        /// Step that failed.
        failed_step: &'static str,
        /// Path of the group, relative to the mount.
        path: String,
        /// Cause of the failure.
        #[source]
        source: io::Error,
    },
    /// Processes in the group survived SIGKILL.
    #[error("processes in control group `{path}` survived SIGKILL")]
    ProcessesSurvived {
        /// Path of the group, relative to the mount.
        path: String,
    },
}

impl ControlGroup {
    /// Returns a group called `runtime-NAME` below the group of this process, without creating it.
    /// Returns `None` if the node has no cgroups version 2, or if this process may not create
    /// groups there.
    pub fn below_current(name: &str) -> Option<Self> {
        let mount = mount()?;
        let ours = own_group()?;
        let path = format!("{}/{GROUP_NAME_PREFIX}{name}", ours.trim_end_matches('/'));
        let group = Self { mount, path };
        let parent = group.directory().parent()?.to_owned();
        rustix::fs::access(&parent, rustix::fs::Access::WRITE_OK).is_ok().then_some(group)
    }

    /// Returns the group at `path`, which another run got from [`ControlGroup::path`]. Returns
    /// `None` if the node has no cgroups version 2, because the group cannot exist then.
    pub fn named(path: &str) -> Result<Option<Self>, ControlGroupError> {
        let last = path.rsplit('/').next().unwrap_or_default();
        let usual = path.starts_with('/')
            && !path.split('/').any(|part| part == "..")
            && !path.contains('\0');
        if !usual || last.strip_prefix(GROUP_NAME_PREFIX).is_none_or(str::is_empty) {
            return Err(ControlGroupError::Name { path: truncate(path, 80) });
        }
        Ok(mount().map(|mount| Self { mount, path: path.to_owned() }))
    }

    /// Returns the path of the group, relative to the cgroup mount.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the directory of the group.
    pub fn directory(&self) -> PathBuf {
        self.mount.join(self.path.trim_start_matches('/'))
    }

    /// Creates the group if it does not exist.
    #[allow(
        clippy::disallowed_methods,
        reason = "this is the interface that runs programs; a control group is a directory"
    )]
    pub fn make(&self) -> Result<(), ControlGroupError> {
        match std::fs::create_dir(self.directory()) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                Err(self.system_error("creating", error))
            }
            _ => Ok(()),
        }
    }

    /// Kills all processes in the group and removes it. Succeeds if the group does not exist.
    ///
    /// # Errors
    /// Fails if the operating system returns an error, or if the processes are still alive after a
    /// few seconds.
    pub fn end(&self) -> Result<(), ControlGroupError> {
        let until = Instant::now() + KILL_TIMEOUT;
        loop {
            runtime_machine::kill_control_group(&self.directory());
            match runtime_machine::remove_control_group(&self.directory()) {
                Ok(()) => return Ok(()),
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
                Err(_) if Instant::now() < until => std::thread::sleep(Duration::from_millis(2)),
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy => {
                    return Err(ControlGroupError::ProcessesSurvived { path: self.path.clone() });
                }
                Err(error) => return Err(self.system_error("removing", error)),
            }
        }
    }

    fn system_error(&self, failed_step: &'static str, source: io::Error) -> ControlGroupError {
        ControlGroupError::System { failed_step, path: self.path.clone(), source }
    }
}

fn mount() -> Option<PathBuf> {
    let is_version_2 = |path: &&str| {
        rustix::fs::statfs(*path)
            .is_ok_and(|stat| u64::try_from(stat.f_type).is_ok_and(|kind| kind == 0x6367_7270))
    };
    CGROUP2_MOUNT_POINTS.into_iter().find(is_version_2).map(PathBuf::from)
}

/// Returns the version 2 group of this process.
#[allow(
    clippy::disallowed_methods,
    reason = "reads the control group of this process from the kernel"
)]
fn own_group() -> Option<String> {
    let list = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    list.lines().find_map(|line| line.strip_prefix("0::")).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_rejects_foreign_paths() {
        for bad in [
            "",
            "/",
            "runtime-a",
            "/runtime-",
            "/a/../runtime-b",
            "/system.slice",
            "/runtime-a/x",
            "/a\0/runtime-b",
        ] {
            assert!(ControlGroup::named(bad).is_err(), "{bad:?}");
        }
        assert!(ControlGroup::named("/user.slice/runtime-0a").is_ok());
    }

    mod root {
        use super::*;

        #[test]
        #[ignore = "needs root"]
        fn end_kills_processes_in_group() {
            let name = format!("test-{}", std::process::id());
            let group = ControlGroup::below_current(&name)
                .expect("this test needs control groups of version 2, and the rights of root");
            group.make().unwrap();
            group.make().unwrap();
            let below = group.directory().join("container/init");
            std::fs::create_dir_all(&below).unwrap();
            let mut sleeper = std::process::Command::new("sleep").arg("600").spawn().unwrap();
            std::fs::write(below.join("cgroup.procs"), sleeper.id().to_string()).unwrap();
            let again = ControlGroup::named(group.path()).unwrap().unwrap();
            // A killed process only disappears when its parent waits for it.
            let waiting = std::thread::spawn(move || sleeper.wait().unwrap());
            again.end().unwrap();
            assert!(!waiting.join().unwrap().success());
            assert!(!group.directory().exists());
            again.end().unwrap();
        }
    }
}
