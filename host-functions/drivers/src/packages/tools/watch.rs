//! Reads the output of a program until it exits, with a size limit and a deadline.

use std::io::Read;
use std::os::fd::{AsFd, OwnedFd};
use std::process::{Child, ChildStderr, ChildStdout};
use std::time::{Duration, Instant};

use host_base::system_tool;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, pidfd_open};

use super::MAX_OUTPUT_BYTES;

/// Interval between checks whether the caller gives up.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Output stream of a program.
pub(super) struct OutputPipe<F> {
    file: Option<F>,
    pub bytes: Vec<u8>,
    pub is_truncated: bool,
}

impl<F: Read + AsFd> OutputPipe<F> {
    fn of(file: Option<F>) -> Result<Self, Errno> {
        file.iter().try_for_each(system_tool::set_nonblocking)?;
        Ok(Self { file, bytes: Vec::new(), is_truncated: false })
    }

    /// Reads the available output.
    fn read_available(&mut self) {
        let mut block = [0; 64 * 1024];
        while let Some(file) = &mut self.file {
            match file.read(&mut block) {
                Ok(0) => self.file = None,
                Ok(read) => {
                    let room = MAX_OUTPUT_BYTES.saturating_sub(self.bytes.len()).min(read);
                    self.bytes.extend_from_slice(&block[..room]);
                    self.is_truncated |= room < read;
                }
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => return,
                Err(_) => self.file = None,
            }
        }
    }
}

/// Running program and its output streams.
pub(super) struct ChildWatcher {
    process: OwnedFd,
    pub stdout: OutputPipe<ChildStdout>,
    pub stderr: OutputPipe<ChildStderr>,
}

impl ChildWatcher {
    pub(super) fn of(child: &mut Child) -> Result<Self, Errno> {
        let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw).ok_or(Errno::SRCH)?;
        let process = pidfd_open(pid, PidfdFlags::empty())?;
        Ok(Self {
            process,
            stdout: OutputPipe::of(child.stdout.take())?,
            stderr: OutputPipe::of(child.stderr.take())?,
        })
    }

    /// Reads output until the program exits. Returns false if `deadline` passes first, or if the
    /// caller gives up.
    pub(super) fn wait_for_exit(&mut self, deadline: Instant, gives_up: impl Fn() -> bool) -> bool {
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() || gives_up() {
                return false;
            }
            let left = left.min(POLL_INTERVAL);
            let timeout = Timespec {
                tv_sec: left.as_secs().try_into().unwrap_or(i64::MAX),
                tv_nsec: left.subsec_nanos().into(),
            };
            let ended = {
                let mut fds = vec![PollFd::new(&self.process, PollFlags::IN)];
                fds.extend(self.stdout.file.as_ref().map(|file| PollFd::new(file, PollFlags::IN)));
                fds.extend(self.stderr.file.as_ref().map(|file| PollFd::new(file, PollFlags::IN)));
                match poll(&mut fds, Some(&timeout)) {
                    Ok(_) | Err(Errno::INTR) => !fds[0].revents().is_empty(),
                    Err(_) => return false,
                }
            };
            self.drain();
            if ended {
                return true;
            }
        }
    }

    pub(super) fn drain(&mut self) {
        self.stdout.read_available();
        self.stderr.read_available();
    }
}
