//! Watches a program and keeps its output, up to a limit. The watch ends when the program ends,
//! its time is over, or the host is gone.

use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process_group};
use zeroize::{Zeroize as _, Zeroizing};

use super::confine::Sandbox;
use super::launch::{LaunchedProcess, to_process_status};
use super::spec::{
    BLOCKED_NAMESPACES, BLOCKED_NETWORK, BLOCKED_PROCESSES, ConfinedStatus, HelperError, Leftovers,
    ProcessReport, ProcessSpec, ProcessStatus, SensitiveBytes,
};
use super::tree;
use crate::system_tool::set_nonblocking;

/// Time for a program to end after SIGTERM.
const SIGTERM_GRACE: Duration = Duration::from_secs(5);

/// Time for leftover processes to end by themselves, such as the last one of a pipeline.
const LEFTOVER_GRACE: Duration = Duration::from_millis(500);

/// Interval between checks for leftover processes.
const LEFTOVER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum size of a message about a failed start, in bytes.
const MAX_FAILURE_BYTES: usize = 16 * 1024;

/// Waits for the end of `launched` and of everything that it started.
pub(super) fn watch(
    spec: &ProcessSpec,
    launched: LaunchedProcess,
    sandbox: Option<&Sandbox<'_>>,
    host: BorrowedFd<'_>,
    deadline: Instant,
) -> Result<ProcessReport, HelperError> {
    let LaunchedProcess { child, handle, stdout, stderr, failures, status } = launched;

    let limit = spec.output_limit as usize;
    let mut streams = [
        CapturePipe::new(stdout, limit)?,
        CapturePipe::new(stderr, limit)?,
        CapturePipe::new(failures, MAX_FAILURE_BYTES)?,
    ];
    let mut status =
        status.map(|status| CapturePipe::new(status, MAX_FAILURE_BYTES)).transpose()?;

    let outcome = wait_for_exit(&mut streams, (child, handle.as_fd()), host, deadline);
    let mut ended = None;
    let mut left_processes = false;
    if outcome == WatchOutcome::Ended {
        let reaped = tree::reap(Some(child));
        ended = reaped.status.and_then(to_process_status);
        left_processes = reaped.more
            && spec.leftovers == Leftovers::End
            && !wait_for_leftovers(&mut streams, deadline);
    }

    if outcome != WatchOutcome::Ended || left_processes {
        if let Some(group) = &spec.control_group {
            runtime_machine::kill_control_group(group);
        }
        tree::kill_descendants().map_err(|processes| HelperError::Living { processes })?;
    }

    // The last output may have arrived together with the exit.
    streams.iter_mut().chain(&mut status).for_each(CapturePipe::read);
    let [stdout, stderr, failures] = streams;
    if let Ok(failure) = serde_json::from_slice(&failures.captured) {
        return Err(failure);
    }

    // Only now, because a leftover process could still have opened a secret file.
    let touched_watched = sandbox.map_or(Ok(false), Sandbox::finish)?;

    let ended = match (outcome, status) {
        (WatchOutcome::HostGone, _) => {
            return Err(HelperError::other("watching the program", "the host process has exited"));
        }
        (WatchOutcome::TimedOut, _) => Some(ConfinedStatus::of(ProcessStatus::TimedOut)),
        (WatchOutcome::Ended, Some(status)) => serde_json::from_slice(&status.captured).ok(),
        (WatchOutcome::Ended, None) => ended.map(ConfinedStatus::of),
    };
    let missing =
        || HelperError::other("watching the program", "the program ended without an exit status");
    let ConfinedStatus { ended, mut blocked, mut blind_spot, sandbox_lacks, opened_moved_secret } =
        ended.ok_or_else(missing)?;

    let cut = stdout.cut || stderr.cut;
    // The program chooses the names of sockets and paths, so they are output too.
    if touched_watched || opened_moved_secret == Some(true) {
        let is_chosen = |name: &&mut String| {
            ![BLOCKED_NAMESPACES, BLOCKED_NETWORK, BLOCKED_PROCESSES].contains(&name.as_str())
        };
        blocked.iter_mut().filter(is_chosen).for_each(|name| *name = "a server".to_owned());
        blocked.sort();
        blocked.dedup();
        if let Some(spot) = &mut blind_spot {
            spot.what = format!("{} (the name may be sensitive)", spot.kind);
        }
    }

    Ok(ProcessReport {
        ended,
        stdout: SensitiveBytes::new(stdout.captured),
        stderr: SensitiveBytes::new(stderr.captured),
        cut,
        left_processes,
        blocked,
        blind_spot,
        sandbox_lacks,
        touched_watched,
        opened_moved_secret,
    })
}

/// Reason why the watch has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum WatchOutcome {
    Ended,
    TimedOut,
    HostGone,
}

fn wait_for_exit(
    streams: &mut [CapturePipe; 3],
    child: (Pid, BorrowedFd<'_>),
    host: BorrowedFd<'_>,
    deadline: Instant,
) -> WatchOutcome {
    let mut deadline = deadline;
    let mut listens = PollFlags::IN;
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let watched = [
            PollFd::from_borrowed_fd(child.1, PollFlags::IN),
            PollFd::from_borrowed_fd(host, listens),
        ];
        let [child_ended, host_spoke] = wait(streams, watched, left);

        if host_spoke {
            if rustix::io::read(host, &mut [0; 1]) != Ok(1) {
                return WatchOutcome::HostGone;
            }
            // The program leads its own process group.
            let _ = kill_process_group(child.0, Signal::TERM);
            deadline = deadline.min(Instant::now() + SIGTERM_GRACE);
            listens = PollFlags::empty();
        }

        if child_ended {
            return WatchOutcome::Ended;
        }
        if left.is_zero() {
            return WatchOutcome::TimedOut;
        }
    }
}

/// Returns true if the leftover processes end by themselves within `LEFTOVER_GRACE`.
fn wait_for_leftovers(streams: &mut [CapturePipe; 3], deadline: Instant) -> bool {
    let until = deadline.min(Instant::now() + LEFTOVER_GRACE);
    while tree::reap(None).more {
        if Instant::now() >= until {
            return false;
        }
        let [] = wait(streams, [], LEFTOVER_POLL_INTERVAL);
        // A stream that is always ready makes this a busy loop, but only until the time above.
    }
    true
}

/// Waits for an event and reads available output. Returns true for each descriptor in `watched`
/// with an event.
fn wait<const N: usize>(
    streams: &mut [CapturePipe; 3],
    watched: [PollFd<'_>; N],
    limit: Duration,
) -> [bool; N] {
    let mut happened = [false; N];
    let mut ready = [false; 3];
    {
        let mut polled: Vec<PollFd<'_>> = watched.into();
        let open = streams.iter().filter_map(|stream| stream.end.as_ref());
        polled.extend(open.map(|end| PollFd::from_borrowed_fd(end.as_fd(), PollFlags::IN)));
        let seconds = i64::try_from(limit.as_secs()).unwrap_or(i64::MAX);
        let limit = Timespec { tv_sec: seconds, tv_nsec: limit.subsec_nanos().into() };

        match poll(&mut polled, Some(&limit)) {
            Ok(_) => {
                for (happened, polled) in happened.iter_mut().zip(&polled) {
                    *happened = !polled.revents().is_empty();
                }
                let mut rest = polled[N..].iter();
                for (ready, stream) in ready.iter_mut().zip(streams.iter()) {
                    *ready = stream.end.is_some()
                        && rest.next().is_some_and(|polled| !polled.revents().is_empty());
                }
            }
            Err(_) => std::thread::sleep(LEFTOVER_POLL_INTERVAL),
        }
    }

    for (stream, _) in streams.iter_mut().zip(ready).filter(|(_, ready)| *ready) {
        stream.read();
    }
    happened
}

/// Reading end of a pipe.
struct CapturePipe {
    /// `None` after the end of the stream.
    end: Option<OwnedFd>,
    captured: Zeroizing<Vec<u8>>,
    limit: usize,
    cut: bool,
}

impl CapturePipe {
    fn new(end: OwnedFd, limit: usize) -> Result<Self, HelperError> {
        set_nonblocking(&end).map_err(|errno| HelperError::other("watching the program", errno))?;
        Ok(Self { end: Some(end), captured: Zeroizing::default(), limit, cut: false })
    }

    /// Reads available output, at most a few buffers. A program that writes without end must not
    /// delay the check of the deadline.
    fn read(&mut self) {
        let mut buffer = [0; 64 * 1024];
        for _ in 0..16 {
            let Some(end) = &self.end else { return };
            match rustix::io::read(end, &mut buffer[..]) {
                Ok(0) => self.end = None,
                Ok(length) => {
                    self.append_up_to_limit(&buffer[..length]);
                    // To erase the whole buffer took most of this process's time, for each line of output.
                    buffer[..length].zeroize();
                }
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return,
                Err(_) => self.end = None,
            }
        }
    }

    fn append_up_to_limit(&mut self, bytes: &[u8]) {
        let room = self.limit.saturating_sub(self.captured.len()).min(bytes.len());
        self.captured.extend_from_slice(&bytes[..room]);
        self.cut |= room < bytes.len();
    }
}
