//! Watches every step by which a program changes files. A test can count the steps, make one fail
//! or wait, or kill the program.
//!
//! The thread that starts the program installs a seccomp filter with user notification. The
//! program inherits it, with all its threads and child processes. Each call that can change a file
//! then waits for the test's decision. The program needs no special build. There is no list of its
//! steps, so none can be forgotten.
//!
//! Two things are out of scope: the results of calls, and writes to mapped memory.

mod calls;
mod disk;
mod filter;
mod listener;

use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

pub use calls::{Change, SyscallStep};
pub use disk::Disk;
use listener::{Listener, ListenerEvent};
pub use rustix::io::Errno;
use rustix::process::{Pid, Signal};

/// Interval at which the test checks whether the program still runs.
const LOOK: Duration = Duration::from_millis(100);

/// Decision about a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The step proceeds.
    Go,
    /// The step has no effect and fails with this error.
    Fail(Errno),
    /// The step has no effect, and the program is killed. Later steps of its child processes fail.
    Kill,
    /// The step proceeds after this delay. Other steps are decided in the meantime.
    Hold(Duration),
}

/// Result of a watched program.
#[derive(Debug)]
pub struct WatchedRun {
    /// Exit status and output.
    pub output: Output,
    /// Steps in the order of their calls.
    pub steps: Vec<SyscallStep>,
}

/// Runs `command` to its end, without input. Calls `decide` before every step in `directories`,
/// one at a time.
///
/// # Panics
/// If system calls cannot be watched (this needs root), or if the program cannot be started.
#[track_caller]
pub fn watch(
    command: &mut Command,
    directories: &[PathBuf],
    decide: impl FnMut(&SyscallStep) -> Verdict,
) -> WatchedRun {
    let (listeners, listener) = channel();
    let (pids, pid) = channel();
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    std::thread::scope(|scope| {
        let program = scope.spawn(move || {
            let watched = filter::install(&calls::numbers())
                .expect("system calls can be watched: by root, on Linux 5.9 or later");
            listeners.send(watched).expect("the process can be waited for");
            let child = command.spawn().expect("the program can be started");
            pids.send(child.id()).expect("the process can be waited for");
            child.wait_with_output().expect("its output can be read")
        });
        // If the thread panicked, there is no listener, and `join` returns the panic.
        let mut watch =
            StepWatcher { pid, decide, steps: Vec::new(), held: Vec::new(), killed: false };
        if let Ok(watched) = listener.recv() {
            watch.go(&Listener::new(watched), directories, || program.is_finished());
        }
        let output = program.join().unwrap_or_else(|grief| std::panic::resume_unwind(grief));
        WatchedRun { output, steps: watch.steps }
    })
}

struct StepWatcher<D> {
    pid: Receiver<u32>,
    decide: D,
    steps: Vec<SyscallStep>,
    /// Delayed calls, with the time at which each may proceed.
    held: Vec<(Instant, u64)>,
    killed: bool,
}

impl<D: FnMut(&SyscallStep) -> Verdict> StepWatcher<D> {
    fn go(&mut self, listener: &Listener, directories: &[PathBuf], is_over: impl Fn() -> bool) {
        loop {
            match listener.next(self.until_the_next_is_due(listener)) {
                ListenerEvent::Gone => return,
                ListenerEvent::Nothing if is_over() => return,
                ListenerEvent::Nothing => {}
                // The caller is dead as well, or it is another process, which may change nothing
                // any more.
                ListenerEvent::Call(call) if self.killed => listener.fail(call.id, Errno::IO),
                ListenerEvent::Call(call) => {
                    match SyscallStep::of(&call, directories, self.steps.len() + 1) {
                        None => listener.go_on(call.id),
                        Some(step) => self.decide(listener, call.id, step),
                    }
                }
            }
        }
    }

    fn decide(&mut self, listener: &Listener, call: u64, step: SyscallStep) {
        match (self.decide)(&step) {
            Verdict::Go => listener.go_on(call),
            Verdict::Fail(errno) => listener.fail(call, errno),
            Verdict::Hold(time) => self.held.push((Instant::now() + time, call)),
            Verdict::Kill => {
                self.kill();
                listener.fail(call, Errno::IO);
            }
        }
        self.steps.push(step);
    }

    fn kill(&mut self) {
        let pid = self.pid.recv().expect("the program was started");
        let pid = Pid::from_raw(pid.cast_signed()).expect("a process has a number");
        rustix::process::kill_process(pid, Signal::KILL)
            .expect("the program is alive while its call is blocked");
        self.killed = true;
    }

    /// Lets calls proceed whose delay is over. Returns the time until the next check.
    fn until_the_next_is_due(&mut self, listener: &Listener) -> Duration {
        let now = Instant::now();
        self.held.retain(|(due, call)| {
            if *due <= now {
                listener.go_on(*call);
            }
            *due > now
        });
        self.held.iter().map(|(due, _)| *due - now).min().unwrap_or(LOOK).min(LOOK)
    }
}

#[cfg(test)]
mod root_tests {
    use std::os::unix::process::ExitStatusExt as _;
    use std::path::Path;

    use super::*;

    fn shell(directory: &Path, script: &str) -> Command {
        let mut command = Command::new("/bin/sh");
        command.args(["-ec", script]).current_dir(directory);
        command
    }

    fn scratch() -> (tempfile::TempDir, Vec<PathBuf>) {
        let directory = tempfile::tempdir().unwrap();
        let real = directory.path().canonicalize().unwrap();
        (directory, vec![real])
    }

    fn names(directory: &Path) -> Vec<String> {
        let mut names: Vec<String> = std::fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    #[ignore = "needs root"]
    fn only_file_changes_are_steps() {
        let (directory, directories) = scratch();
        let script = "echo one > a; cat a > /dev/null; ls > /dev/null; mv a b; ln -s x l; mkdir d; chmod 700 d; rmdir d; sync b; rm b l";
        let watched = watch(&mut shell(directory.path(), script), &directories, |_| Verdict::Go);
        assert!(watched.output.status.success(), "{watched:?}");
        let descriptions: Vec<String> =
            watched.steps.iter().map(|step| step.describe(&directories[0])).collect();
        let expected = [
            "open a",
            "write a",
            "rename a -> b",
            "symlink l",
            "mkdir d",
            "chmod d",
            "unlink d",
            "fsync b",
            "unlink b",
            "unlink l",
        ];
        assert_eq!(descriptions, expected);
        let written = watched.steps.iter().find(|step| step.call == "write").unwrap();
        assert_eq!(written.change, Change::Write { offset: 0, bytes: b"one\n".to_vec() });
    }

    #[test]
    #[ignore = "needs root"]
    fn kill_prevents_current_step() {
        let script = "mkdir a; mkdir b; mkdir c";
        for last in 1..=3 {
            let (directory, directories) = scratch();
            let kill =
                |step: &SyscallStep| if step.number == last { Verdict::Kill } else { Verdict::Go };
            let watched = watch(&mut shell(directory.path(), script), &directories, kill);
            assert_eq!(names(directory.path()), ["a", "b", "c"][..last - 1], "{watched:?}");
            assert_eq!(watched.steps.len(), last);
        }
        let (directory, directories) = scratch();
        // The shell itself makes this step, so the shell is the process that dies.
        let watched = watch(&mut shell(directory.path(), ": > a"), &directories, |_| Verdict::Kill);
        assert_eq!(watched.output.status.signal(), Some(9));
    }

    #[test]
    #[ignore = "needs root"]
    fn failed_step_returns_error() {
        let (directory, directories) = scratch();
        let fail = |step: &SyscallStep| {
            if step.call == "mkdir" { Verdict::Fail(Errno::NOSPC) } else { Verdict::Go }
        };
        let watched = watch(&mut shell(directory.path(), "mkdir a || : > b"), &directories, fail);
        assert!(
            String::from_utf8_lossy(&watched.output.stderr).contains("No space left on device"),
            "{watched:?}"
        );
        assert_eq!(names(directory.path()), ["b"]);
    }

    #[test]
    #[ignore = "needs root"]
    fn delayed_step_does_not_block_others() {
        let (directory, directories) = scratch();
        let since = Instant::now();
        let hold = |step: &SyscallStep| {
            if step.path.ends_with("slow") {
                Verdict::Hold(Duration::from_millis(200))
            } else {
                Verdict::Go
            }
        };
        let watched = watch(
            &mut shell(directory.path(), "mkdir slow & sleep 0.05; mkdir quick; wait"),
            &directories,
            hold,
        );
        assert!(watched.output.status.success() && since.elapsed() >= Duration::from_millis(200));
        assert_eq!(names(directory.path()), ["quick", "slow"]);
    }
}
