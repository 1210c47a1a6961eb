//! Reads OpenRC's records of a service. `/run/openrc` has a directory for each state, and
//! `/etc/runlevels` has one for each runlevel.

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{Dir, Mode, OFlags};
use rustix::io::Errno;

use super::{OpenrcError, ServiceName};

/// Maximum number of entries read from a directory of daemons or runlevels.
const MAX_ENTRIES: usize = 256;

/// Maximum size read from a record, in bytes.
const MAX_RECORD_BYTES: usize = 16 * 1024;

/// State of a service at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// Current state.
    pub state: OpenrcState,
    /// Sorted names of the runlevels that start it.
    pub runlevels: Vec<String>,
}

/// State of a service in OpenRC's records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenrcState {
    /// The service does not run.
    Stopped,
    /// The service runs.
    Started,
    /// The service is starting.
    Starting,
    /// The service is stopping.
    Stopping,
    /// The service is started but waits for an event.
    Inactive,
    /// OpenRC records the service as started, but its process is gone.
    Crashed,
}

pub fn read(base: &Path, name: &ServiceName) -> Result<Option<Service>, OpenrcError> {
    let name = name.as_str();
    if !is_script(&base.join("etc/init.d").join(name))? {
        return Ok(None);
    }
    let records = base.join("run/openrc");
    let is_in = |state: &str| exists(&records.join(state).join(name));
    // The order matters: a service that is starting or stopping is in two directories.
    let state = if is_in("stopping")? {
        OpenrcState::Stopping
    } else if is_in("starting")? {
        OpenrcState::Starting
    } else if is_in("inactive")? {
        OpenrcState::Inactive
    } else if !is_in("started")? {
        OpenrcState::Stopped
    } else if has_crashed(base, &records.join("daemons").join(name))? {
        OpenrcState::Crashed
    } else {
        OpenrcState::Started
    };
    Ok(Some(Service { state, runlevels: runlevels(&base.join("etc/runlevels"), name)? }))
}

fn is_script(path: &Path) -> Result<bool, OpenrcError> {
    match rustix::fs::stat(path) {
        Ok(stat) => Ok(std::fs::Permissions::from_mode(stat.st_mode).mode() & 0o111 != 0),
        Err(Errno::NOENT) => Ok(false),
        Err(errno) => Err(system_error("checking an init script", errno)),
    }
}

fn exists(path: &Path) -> Result<bool, OpenrcError> {
    match rustix::fs::lstat(path) {
        Ok(_) => Ok(true),
        Err(Errno::NOENT) => Ok(false),
        Err(errno) => Err(system_error("checking the records of OpenRC", errno)),
    }
}

/// Returns true if a daemon of the service is gone. Only daemons with a recorded pidfile count.
fn has_crashed(base: &Path, daemons: &Path) -> Result<bool, OpenrcError> {
    for daemon in entry_names(daemons)? {
        let record = read_record(&daemons.join(daemon))?;
        let pid_file = record
            .lines()
            .find_map(|line| line.strip_prefix("pidfile="))
            .filter(|path| path.starts_with('/'));
        let Some(pid_file) = pid_file else { continue };
        let pid = read_record(&base.join(pid_file.trim_start_matches('/')))?;
        let is_there = pid
            .split_whitespace()
            .next()
            .and_then(|pid| pid.parse::<u32>().ok())
            .is_some_and(|pid| is_alive(base, pid));
        if !is_there {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns true if a process exists and is not a zombie.
fn is_alive(base: &Path, pid: u32) -> bool {
    let status = read_record(&base.join(format!("proc/{pid}/status"))).unwrap_or_default();
    status.lines().any(|line| line.starts_with("State:"))
        && !status.lines().any(|line| line.starts_with("State:\tZ"))
}

fn runlevels(directory: &Path, name: &str) -> Result<Vec<String>, OpenrcError> {
    let mut found = Vec::new();
    for runlevel in entry_names(directory)? {
        if exists(&directory.join(&runlevel).join(name))? {
            found.push(runlevel);
        }
    }
    found.sort();
    Ok(found)
}

/// Returns the names in a directory, or an empty list if it does not exist.
fn entry_names(directory: &Path) -> Result<Vec<String>, OpenrcError> {
    let failed_step = "listing the records of OpenRC";
    let fd = match rustix::fs::open(
        directory,
        OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC,
        Mode::empty(),
    ) {
        Err(Errno::NOENT) => return Ok(Vec::new()),
        opened => opened.map_err(|errno| system_error(failed_step, errno))?,
    };
    let mut names = Vec::new();
    for entry in
        Dir::read_from(&fd).map_err(|errno| system_error(failed_step, errno))?.take(MAX_ENTRIES)
    {
        let entry = entry.map_err(|errno| system_error(failed_step, errno))?;
        names.extend(
            entry
                .file_name()
                .to_str()
                .ok()
                .filter(|name| !matches!(*name, "." | ".."))
                .map(str::to_owned),
        );
    }
    Ok(names)
}

/// Reads the beginning of a file as text. Returns an empty string if the file does not exist.
fn read_record(path: &PathBuf) -> Result<String, OpenrcError> {
    let failed_step = "reading the records of OpenRC";
    let fd = match rustix::fs::open(
        path,
        OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC,
        Mode::empty(),
    ) {
        Err(Errno::NOENT) => return Ok(String::new()),
        opened => opened.map_err(|errno| system_error(failed_step, errno))?,
    };
    let mut bytes = vec![0; MAX_RECORD_BYTES];
    let mut length = 0;
    while length < bytes.len() {
        match rustix::io::read(&fd, &mut bytes[length..]) {
            Ok(0) => break,
            Ok(more) => length += more,
            Err(errno) => return Err(system_error(failed_step, errno)),
        }
    }
    Ok(String::from_utf8_lossy(&bytes[..length]).into_owned())
}

fn system_error(failed_step: &'static str, errno: Errno) -> OpenrcError {
    OpenrcError::System { failed_step, source: io::Error::from(errno) }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    struct Root(tempfile::TempDir);

    impl Root {
        fn new() -> Self {
            let root = Self(tempfile::tempdir().unwrap());
            root.write("etc/init.d/demo", "#!/sbin/openrc-run\n");
            fs::set_permissions(
                root.0.path().join("etc/init.d/demo"),
                fs::Permissions::from_mode(0o755),
            )
            .unwrap();
            root
        }

        fn write(&self, path: &str, content: &str) {
            let path = self.0.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }

        fn link(&self, path: &str) {
            let path = self.0.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            symlink("/etc/init.d/demo", path).unwrap();
        }

        fn state(&self) -> OpenrcState {
            read(self.0.path(), &ServiceName::parse("demo").unwrap()).unwrap().unwrap().state
        }
    }

    #[test]
    fn state_follows_record_directory() {
        let root = Root::new();
        assert_eq!(root.state(), OpenrcState::Stopped);
        for (directory, state) in [
            ("started", OpenrcState::Started),
            ("inactive", OpenrcState::Inactive),
            ("starting", OpenrcState::Starting),
            ("stopping", OpenrcState::Stopping),
        ] {
            root.link(&format!("run/openrc/{directory}/demo"));
            assert_eq!(root.state(), state);
        }
    }

    #[test]
    fn missing_process_means_crashed() {
        let root = Root::new();
        root.link("run/openrc/started/demo");
        root.write("run/openrc/daemons/demo/001", "exec=/bin/sleep\npidfile=/run/demo.pid\n");
        assert_eq!(root.state(), OpenrcState::Crashed, "there is no file with its process");
        root.write("run/demo.pid", "17\n");
        assert_eq!(root.state(), OpenrcState::Crashed);
        root.write("proc/17/status", "Name:\tsleep\nState:\tZ (zombie)\n");
        assert_eq!(root.state(), OpenrcState::Crashed);
        root.write("proc/17/status", "Name:\tsleep\nState:\tS (sleeping)\n");
        assert_eq!(root.state(), OpenrcState::Started);
    }

    #[test]
    fn read_returns_runlevels_of_scripts() {
        let root = Root::new();
        root.link("etc/runlevels/default/demo");
        root.link("etc/runlevels/boot/demo");
        root.write("etc/init.d/readme", "text");
        let read = |name: &str| read(root.0.path(), &ServiceName::parse(name).unwrap()).unwrap();
        assert_eq!(read("demo").unwrap().runlevels, ["boot", "default"]);
        assert_eq!((read("readme"), read("none")), (None, None));
    }
}
