//! Starts and waits for the system tools behind accounts, OpenRC and packages.
//!
//! Each caller chooses where the output goes and what happens at the deadline: a tool of OpenRC
//! leaves a daemon behind, and a package manager must never be killed.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::fd::AsFd;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{MemfdFlags, OFlags, memfd_create};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal, kill_process_group, pidfd_open};

/// Maximum size of a tool's output on one stream, in bytes.
pub const MAX_OUTPUT_BYTES: usize = 64 << 20;

/// Interval between checks whether the caller gives up.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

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

/// Treatment of a tool that still runs at its deadline.
#[derive(Clone, Copy)]
pub enum AtDeadline<'a> {
    /// Its process group gets SIGTERM, and after this time SIGKILL.
    KillGroup(Duration),
    /// The processes that it has started keep running.
    KillTool,
    /// It keeps running. The wait also ends once the function returns true.
    LetFinish(&'a dyn Fn() -> bool),
}

/// A tool that has started.
pub struct StartedTool {
    pub child: Child,
    /// Its standard output and error, unless they are pipes.
    pub files: Option<[File; 2]>,
}

impl StartedTool {
    /// Starts a tool with the streams that `command` has.
    pub fn new(command: &mut Command) -> io::Result<Self> {
        Ok(Self { child: command.spawn()?, files: None })
    }

    /// Starts a tool that writes to files in memory. A pipe would end the tool halfway if this process dies.
    pub fn with_output_files(command: &mut Command) -> io::Result<Self> {
        let file = || memfd_create(c"output", MemfdFlags::CLOEXEC).map(File::from);
        let files = [file()?, file()?];
        command.stdout(files[0].try_clone()?).stderr(files[1].try_clone()?);
        Ok(Self { child: command.spawn()?, files: Some(files) })
    }

    /// Returns the output once the tool exits, also if a process that it has left behind keeps the streams open.
    ///
    /// # Errors
    /// `TimedOut` at the deadline. `FileTooLarge` if a pipe has more than [`MAX_OUTPUT_BYTES`]; of a file, only the end is read.
    pub fn wait(mut self, deadline: Instant, at_deadline: AtDeadline<'_>) -> io::Result<Output> {
        let piped =
            self.read_until_exit(deadline, at_deadline).inspect_err(|_| self.end(at_deadline))?;
        let status = self.child.wait()?;
        let [stdout, stderr] = match self.files {
            Some([stdout, stderr]) => [read_end(stdout)?, read_end(stderr)?],
            None => piped,
        };
        if stdout.len().max(stderr.len()) > MAX_OUTPUT_BYTES {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        Ok(Output { status, stdout, stderr })
    }

    fn read_until_exit(
        &mut self,
        deadline: Instant,
        at_deadline: AtDeadline<'_>,
    ) -> io::Result<[Vec<u8>; 2]> {
        let process = pidfd_open(Pid::from_child(&self.child), PidfdFlags::empty())?;
        // The pipes stay in the child, so that it can still write while it ends.
        let mut pipes = [
            self.child.stdout.as_ref().map(AsFd::as_fd),
            self.child.stderr.as_ref().map(AsFd::as_fd),
        ];
        pipes.iter().flatten().try_for_each(set_nonblocking)?;

        // No pipe holds more than this, so one read after the exit gets the rest.
        let mut outputs = [Vec::new(), Vec::new()];
        let mut buffer = vec![0; 1 << 20];

        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero()
                || matches!(at_deadline, AtDeadline::LetFinish(gives_up) if gives_up())
            {
                return Err(io::ErrorKind::TimedOut.into());
            }

            let watched = [process.as_fd()].into_iter().chain(pipes.into_iter().flatten());
            let mut polled: Vec<_> =
                watched.map(|end| PollFd::from_borrowed_fd(end, PollFlags::IN)).collect();
            match poll(&mut polled, left.min(POLL_INTERVAL).try_into().ok().as_ref()) {
                Ok(_) | Err(Errno::INTR) => {}
                Err(errno) => return Err(errno.into()),
            }

            for (pipe, output) in pipes.iter_mut().zip(&mut outputs) {
                match pipe.map(|pipe| rustix::io::read(pipe, &mut buffer[..])) {
                    Some(Ok(length @ 1..)) if output.len() <= MAX_OUTPUT_BYTES => {
                        output.extend(&buffer[..length])
                    }
                    Some(Ok(1..) | Err(Errno::AGAIN | Errno::INTR)) => {}
                    _ => *pipe = None,
                }
            }

            if !polled[0].revents().is_empty() {
                return Ok(outputs);
            }
        }
    }

    /// Ignores errors, because the processes may already be gone.
    fn end(&mut self, at_deadline: AtDeadline<'_>) {
        match at_deadline {
            AtDeadline::LetFinish(_) => return,
            AtDeadline::KillTool => drop(self.child.kill()),
            AtDeadline::KillGroup(grace) => {
                let group = Pid::from_child(&self.child);
                let _ = kill_process_group(group, Signal::TERM);
                let _ = self.read_until_exit(Instant::now() + grace, at_deadline);
                let _ = kill_process_group(group, Signal::KILL);
            }
        }
        let _ = self.child.wait();
    }
}

fn read_end(mut file: File) -> io::Result<Vec<u8>> {
    let limit = MAX_OUTPUT_BYTES as u64;
    let mut bytes = Vec::new();
    file.seek(SeekFrom::Start(file.metadata()?.len().saturating_sub(limit)))?;
    file.take(limit).read_to_end(&mut bytes).map(|_| bytes)
}

pub fn set_nonblocking(pipe: impl AsFd) -> Result<(), Errno> {
    rustix::fs::fcntl_setfl(&pipe, rustix::fs::fcntl_getfl(&pipe)? | OFlags::NONBLOCK)
}
