//! The keeper: reads the description from standard input, and ends the machine when that input closes.

use std::io::{self, BufRead as _, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd, RawFd};
use std::process::ExitCode;

use nix::sched::CloneFlags;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::{Errno, FdFlags, fcntl_setfd};
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{
    DumpableBehavior, Pid, PidfdFlags, Signal, WaitOptions, kill_process, pidfd_open, waitpid,
};

use crate::control_groups::ControlGroups;
use crate::error::{MachineError, StepContext as _};
use crate::spec::{Boot, MachineSpec};
use crate::{holder, layers, user_namespace};

const CHILD_STACK_BYTES: usize = 8 << 20;

pub(crate) fn run() -> ExitCode {
    ExitCode::from(report_failure(keep()))
}

fn keep() -> Result<(), MachineError> {
    close_on_exec().step("close inherited files")?;
    // Neither Ctrl-C nor the terminal itself may reach the machine.
    rustix::process::setsid().step("leave the terminal")?;
    let _ = rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable);
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let mut line = String::new();
    io::stdin().lock().read_line(&mut line).step("read the description of the machine")?;
    let spec: MachineSpec = serde_json::from_str(&line).step("read the description")?;
    let users = spec.isolation.is_confined().then(user_namespace::create).transpose()?;
    let users = users.as_ref().map(|namespace| namespace.as_fd());
    // After the next namespace, `/proc/self/exe` lies on a mount that cannot be cloned.
    let programs = spec.programs.iter().map(|(path, _)| layers::open_program(path, users));
    let programs = programs.collect::<Result<Vec<_>, _>>()?;
    let groups = ControlGroups::create(spec.isolation)?;
    let (keeper_end, life) = pipe_with(PipeFlags::CLOEXEC).step("create a pipe")?;
    let mut life = Some(life);
    let holder = spawn(CloneFlags::CLONE_NEWPID | CloneFlags::CLONE_NEWNS, || {
        drop(life.take());
        holder::run(&spec, users, &programs, &groups, keeper_end.as_fd())
    })
    .map_err(|error| error.needs("run it as root, outside of an unprivileged container"))?;
    if let Ok(holder_end) = pidfd_open(holder, PidfdFlags::empty()) {
        let stdin = io::stdin();
        let mut ends =
            [PollFd::new(&stdin, PollFlags::IN), PollFd::new(&holder_end, PollFlags::IN)];
        while poll(&mut ends, None) == Err(Errno::INTR) {}
    }
    let _ = kill_process(holder, Signal::KILL);
    wait_for(holder);
    Ok(())
}

/// Runs `work` in a copy of this process, in new namespaces. This process must have one thread.
#[allow(unsafe_code, reason = "creates a process without starting another program")]
pub(crate) fn spawn(
    namespaces: CloneFlags,
    mut work: impl FnMut() -> Result<(), MachineError>,
) -> Result<Pid, MachineError> {
    let mut stack = vec![0; CHILD_STACK_BYTES];
    let child = Box::new(|| isize::from(report_failure(work())));
    // SAFETY: no other thread can hold a lock, and the child has its own copy of all memory.
    let pid = unsafe { nix::sched::clone(child, &mut stack, namespaces, Some(libc::SIGCHLD)) };
    Ok(Pid::from_raw(pid.step("create namespaces")?.as_raw()).expect("a child has an id"))
}

pub(crate) fn wait_for(child: Pid) {
    while matches!(waitpid(Some(child), WaitOptions::empty()), Err(Errno::INTR)) {}
}

/// Writes a line to the caller of the keeper.
pub(crate) fn report(result: &Result<&Boot, MachineError>) {
    let line = serde_json::to_string(result).expect("it is plain data") + "\n";
    // Nobody listens if the caller has ended.
    let _ = io::stdout().write_all(line.as_bytes());
}

/// Reports an error, and returns the exit code.
fn report_failure(result: Result<(), MachineError>) -> u8 {
    result.map_err(|error| report(&Err(error))).map_or(1, |()| 0)
}

/// Returns the id that this process has in the `/proc` of this computer.
pub(crate) fn outer_pid() -> Result<u32, MachineError> {
    let link = std::fs::read_link("/proc/self").step("read `/proc/self`")?;
    link.to_string_lossy().parse().map_err(MachineError::new)
}

/// Marks all open files except the standard ones to be closed when a program starts. This process must
/// have one thread.
#[allow(unsafe_code, reason = "file descriptors by number")]
pub fn close_on_exec() -> io::Result<()> {
    for entry in std::fs::read_dir("/proc/self/fd")? {
        let number: Option<RawFd> = entry?.file_name().to_str().and_then(|name| name.parse().ok());
        let Some(number) = number.filter(|number| *number > 2) else { continue };
        // SAFETY: the descriptor was open a moment ago, and this process has only one thread. If
        // it is closed by now, the call fails without any other effect.
        let file = unsafe { BorrowedFd::borrow_raw(number) };
        match fcntl_setfd(file, FdFlags::CLOEXEC) {
            Ok(()) | Err(Errno::BADF) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(())
}
