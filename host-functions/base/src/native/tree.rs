//! Finds and kills all descendants of this process.
//!
//! This process is the reaper of its descendants. If the parent of one ends, it becomes a child of
//! this process, regardless of its forks, groups and sessions. So all descendants can be found
//! from here, and none is alive once this process has no children.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, wait};

/// Maximum time to kill a process tree. A process that hangs in the kernel cannot end before the
/// kernel releases it.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of rounds that stop processes before killing them. Each round finds the forks of
/// the previous one.
const MAX_STOP_ROUNDS: usize = 50;

/// Result of reaping children.
pub(super) struct ReapResult {
    /// Status of the requested child, if it has ended.
    pub(super) status: Option<WaitStatus>,
    /// True if there are more children.
    pub(super) more: bool,
}

/// Reaps all children that have ended. The result contains the status of the child `of`.
pub(super) fn reap(of: Option<Pid>) -> ReapResult {
    let mut status = None;
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, ended))) if Some(pid) == of => status = Some(ended),
            Ok(Some(_)) | Err(Errno::INTR) => {}
            Ok(None) => return ReapResult { status, more: true },
            Err(_) => return ReapResult { status, more: false },
        }
    }
}

/// Kills every descendant of this process.
///
/// All processes are stopped first, from the top, so that none can fork during the killing.
///
/// # Errors
/// Returns the number of processes that are still alive.
pub(super) fn kill_descendants() -> Result<(), usize> {
    let until = Instant::now() + KILL_TIMEOUT;
    stop_descendants();

    loop {
        let living = descendants();
        for pid in &living {
            // The process may have ended, or this process may not signal it. Survivors are counted
            // below.
            let _ = kill_process(*pid, Signal::KILL);
        }

        if !reap(None).more {
            return Ok(());
        }
        if Instant::now() >= until {
            return Err(descendants().len().max(1));
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

fn stop_descendants() {
    let mut stopped = BTreeSet::new();
    for _ in 0..MAX_STOP_ROUNDS {
        let new: Vec<Pid> =
            descendants().into_iter().filter(|pid| stopped.insert(pid.as_raw_nonzero())).collect();
        if new.is_empty() {
            return;
        }
        for pid in new {
            let _ = kill_process(pid, Signal::STOP);
        }
    }
}

/// Returns the descendants of this process that are alive, parents before their children.
fn descendants() -> Vec<Pid> {
    let mut children: BTreeMap<i32, Vec<i32>> = BTreeMap::new();
    for (pid, parent) in processes() {
        children.entry(parent).or_default().push(pid);
    }
    let mut found = vec![getpid().as_raw_nonzero().get()];
    let mut next = 0;
    while let Some(pid) = found.get(next) {
        next += 1;
        found.extend(children.remove(pid).unwrap_or_default());
    }
    found.into_iter().skip(1).filter_map(Pid::from_raw).collect()
}

/// Returns every process that is not a zombie, with its parent.
#[allow(clippy::disallowed_methods, reason = "the kernel's own list of processes")]
fn processes() -> Vec<(i32, i32)> {
    let Ok(entries) = std::fs::read_dir("/proc") else { return Vec::new() };
    let names =
        entries.filter_map(Result::ok).filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    names
        .filter_map(|pid: i32| {
            let stat = std::fs::read(format!("/proc/{pid}/stat")).ok()?;
            let (state, parent) = parse_stat(&stat)?;
            (state != b'Z' || has_threads(pid)).then_some((pid, parent))
        })
        .collect()
}

/// Returns true if a process has other running threads after its first thread has ended.
#[allow(clippy::disallowed_methods, reason = "the kernel's own list of threads")]
fn has_threads(pid: i32) -> bool {
    std::fs::read_dir(format!("/proc/{pid}/task")).is_ok_and(|tasks| tasks.count() > 1)
}

/// Parses the state and parent from `PID (NAME) STATE PARENT …`. The name may contain anything, so
/// they are read after the last `)`.
fn parse_stat(stat: &[u8]) -> Option<(u8, i32)> {
    let end = stat.iter().rposition(|byte| *byte == b')')?;
    let mut fields =
        stat.get(end + 1..)?.split(|byte| *byte == b' ').filter(|field| !field.is_empty());
    let state = *fields.next()?.first()?;
    let parent = std::str::from_utf8(fields.next()?).ok()?.parse().ok()?;
    Some((state, parent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_name_cannot_fake_parent() {
        assert_eq!(parse_stat(b"12 (a b) S 7 12 12 0"), Some((b'S', 7)));
        assert_eq!(parse_stat(b"12 (x) Z 1 ) R 7 12"), Some((b'R', 7)));
        assert_eq!(parse_stat(b"12 (x"), None);
        assert_eq!(parse_stat(b"12 (x)"), None);
    }

    #[test]
    fn process_list_contains_this_process() {
        let parent = rustix::process::getppid().map_or(0, |pid| pid.as_raw_nonzero().get());
        assert!(processes().contains(&(getpid().as_raw_nonzero().get(), parent)));
    }
}
