//! Starts and waits for the system tools behind accounts, OpenRC and packages.
//!
//! Each caller chooses where the output goes and what happens at the deadline: a tool of OpenRC
//! leaves a daemon behind, and a package manager must never be killed.

use std::io;
use std::os::fd::AsFd;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use rustix::fs::OFlags;
use rustix::io::Errno;
use rustix::process::{Pid, Signal};

/// `PATH` without `/usr/local`.
pub const SYSTEM_PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

/// Creates a command without input, whose environment contains only `PATH` and `LC_ALL`.
#[expect(
    clippy::disallowed_methods,
    reason = "starts the tools behind accounts, OpenRC and packages"
)]
pub fn command(program: &str, search_path: &str, locale: &str) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", search_path).env("LC_ALL", locale).stdin(Stdio::null());
    command
}

/// Waits for the child to exit, and calls `before_poll` before each check. Returns `None` at the
/// deadline and leaves the child running.
pub fn wait_until(
    child: &mut Child,
    deadline: Instant,
    interval: Duration,
    mut before_poll: impl FnMut(),
) -> io::Result<Option<ExitStatus>> {
    loop {
        before_poll();
        let status = child.try_wait()?;
        if status.is_some() || Instant::now() >= deadline {
            return Ok(status);
        }
        std::thread::sleep(interval);
    }
}

/// Sends a signal to the process group that the child leads.
pub fn signal_group(child: &Child, signal: Signal) {
    // The group may already be gone, which is no error. Other errors cannot be handled here.
    let _ = rustix::process::kill_process_group(Pid::from_child(child), signal);
}

pub fn set_nonblocking(pipe: impl AsFd) -> Result<(), Errno> {
    rustix::fs::fcntl_setfl(&pipe, rustix::fs::fcntl_getfl(&pipe)? | OFlags::NONBLOCK)
}
