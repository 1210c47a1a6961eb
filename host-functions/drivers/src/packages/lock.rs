//! Waits until no other process holds a manager's lock, and reports which process holds it.
//!
//! There are two kinds of lock. The kernel reports the holder of an fcntl lock. A lock file exists
//! while a process works. The manager still takes its own lock when it runs. Waiting here first
//! allows an error that names the holder.

use std::time::{Duration, Instant};

use host_access::text::escape;
use host_base::error::HostCallError;
use host_base::tree::resolve::{PathTarget, open};
use host_base::tree::root::Root;
use rustix::fs::OFlags;
use rustix::process::{Flock, FlockType, fcntl_getlk};

use super::tools::Tools;

/// Interval between checks of a lock.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Time reserved for the work itself. A lock that is held until this close to the deadline causes
/// a `busy` error, not a deadline error.
const MIN_WORK_TIME: Duration = Duration::from_secs(1);

/// Waits until no other process has locked any of `files`.
///
/// # Errors
/// Fails with `busy` and names the holder if a file is still locked shortly before the deadline.
pub fn wait(tools: &dyn Tools, files: &[&str]) -> Result<(), HostCallError> {
    let until = tools.deadline().checked_sub(MIN_WORK_TIME).unwrap_or_else(Instant::now);
    loop {
        let Some(held) =
            files.iter().find_map(|path| holder(tools.root(), path).transpose()).transpose()?
        else {
            return Ok(());
        };
        if Instant::now() >= until {
            return Err(HostCallError::Busy(held));
        }
        let _shown = super::tools::phase::RunningTool::show(format!("waiting: {held}"), None);
        std::thread::sleep(POLL_INTERVAL.min(until.saturating_duration_since(Instant::now())));
    }
}

/// Describes the holder of a lock. Returns `None` if the lock is free or the file does not exist.
fn holder(root: &Root, path: &str) -> Result<Option<String>, HostCallError> {
    // For a path with `!`, the existence of the file is the lock.
    if let Some(path) = path.strip_suffix('!') {
        let there = matches!(open(root, path.as_bytes(), OFlags::PATH)?, PathTarget::Opened { .. });
        return Ok(there.then(|| {
            format!(
                "the lock file `{path}` exists: a package manager is running or was interrupted"
            )
        }));
    }
    let PathTarget::Opened { fd, .. } =
        open(root, path.as_bytes(), OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY)?
    else {
        return Ok(None);
    };
    let lock = fcntl_getlk(&fd, &Flock::from(FlockType::WriteLock))
        .map_err(|errno| HostCallError::system(errno, "checking a lock"))?;
    Ok(lock.map(|lock| match lock.pid {
        Some(pid) => format!(
            "`{path}` is locked by process {} ({})",
            pid.as_raw_nonzero(),
            program_name(pid.as_raw_nonzero().get())
        ),
        None => format!("`{path}` is locked by another process"),
    }))
}

/// Returns the name of a running program.
fn program_name(pid: i32) -> String {
    #[expect(
        clippy::disallowed_methods,
        reason = "reads a small file of the kernel; the process may have ended"
    )]
    let name = std::fs::read_to_string(format!("/proc/{pid}/comm"));
    name.map_or_else(|_| "already ended".to_owned(), |name| escape(name.trim_end()))
}
