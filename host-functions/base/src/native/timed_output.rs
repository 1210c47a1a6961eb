//! Output of a child process, with a deadline.

use std::io::{self, Read};
use std::os::fd::AsFd as _;
use std::process::ChildStdout;
use std::time::Instant;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// Output of a child process. Reading fails with [`io::ErrorKind::TimedOut`] after the deadline.
#[derive(Debug)]
pub(super) struct TimedOutput {
    /// Standard output of the child.
    pub(super) from: ChildStdout,
    /// Deadline of every read.
    pub(super) until: Instant,
}

impl Read for TimedOutput {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.until.saturating_duration_since(Instant::now());
        let limit = Timespec {
            tv_sec: i64::try_from(left.as_secs()).unwrap_or(i64::MAX),
            tv_nsec: left.subsec_nanos().into(),
        };
        let mut polled = [PollFd::from_borrowed_fd(self.from.as_fd(), PollFlags::IN)];
        match poll(&mut polled, Some(&limit)) {
            Ok(0) => Err(io::ErrorKind::TimedOut.into()),
            Ok(_) => self.from.read(buffer),
            Err(errno) => Err(errno.into()),
        }
    }
}
