//! Starts a program from the helper: the processes in between, and their settings.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::unistd::ForkResult;
use rustix::event::{PollFd, PollFlags};
use rustix::fs::{MemfdFlags, Mode, memfd_create};
use rustix::io::Errno;
use rustix::pipe::{PipeFlags, pipe_with};
use rustix::process::{
    Pid, PidfdFlags, Signal, WaitOptions, WaitStatus, pidfd_open, set_parent_process_death_signal,
};

use super::confine::{EnteredSandbox, Sandbox};
use super::own_root;
use super::spec::{
    ConfinedStatus, HelperError, ProcessCredentials, ProcessIsolation, ProcessSpec, ProcessStatus,
    starting,
};

/// Started program, with the descriptors to watch it.
pub(super) struct LaunchedProcess {
    /// Child of this process: the program, or the first process of its namespaces.
    pub(super) child: Pid,
    /// Handle that becomes readable when the child ends.
    pub(super) handle: OwnedFd,
    /// Standard output of the program.
    pub(super) stdout: OwnedFd,
    /// Standard error of the program.
    pub(super) stderr: OwnedFd,
    /// Reason for a failed start, as JSON. Empty if the program has started.
    pub(super) failures: OwnedFd,
    /// Exit status of the program, as JSON. `None` if the child is the program itself.
    pub(super) status: Option<OwnedFd>,
}

/// Pipe ends on the side of the program.
struct ChildPipes {
    stdin: File,
    stdout: OwnedFd,
    stderr: OwnedFd,
    failures: OwnedFd,
    status: OwnedFd,
}

pub(super) fn launch(
    spec: &ProcessSpec,
    sandbox: Option<&Sandbox<'_>>,
    passed_stdout: Option<OwnedFd>,
) -> Result<LaunchedProcess, HelperError> {
    let pipe = || {
        pipe_with(PipeFlags::CLOEXEC).map_err(|errno| HelperError::other("creating a pipe", errno))
    };
    let (stdout, stdout_end) = pipe()?;
    let (stderr, stderr_end) = pipe()?;
    let (failures, failures_end) = pipe()?;
    let (status, status_end) = pipe()?;

    let stdin = standard_input(&spec.stdin)
        .map_err(|error| HelperError::other("storing the program's input", error))?;
    let ends = ChildPipes {
        stdin,
        stdout: passed_stdout.unwrap_or(stdout_end),
        stderr: stderr_end,
        failures: failures_end,
        status: status_end,
    };

    let has_namespace = match (sandbox, &spec.root) {
        (None, None) => false,
        (Some(_), _) => unshare_pid_namespace()
            .map(|()| true)
            .map_err(|errno| HelperError::confine("creating a process namespace", errno))?,
        // See `own_root::enter` for containers that forbid namespaces.
        (None, Some(_)) => unshare_pid_namespace().is_ok(),
    };

    let child = fork_and_run(|| {
        if has_namespace {
            run_init(spec, ends, sandbox)
        } else {
            exec_program(spec, ends, StartLocation::CurrentRoot)
        }
    })?;

    let handle = pidfd_open(child, PidfdFlags::empty())
        .map_err(|errno| HelperError::other("watching the program", errno))?;
    Ok(LaunchedProcess {
        child,
        handle,
        stdout,
        stderr,
        failures,
        status: has_namespace.then_some(status),
    })
}

/// Gives the next children of this process their own process namespace.
fn unshare_pid_namespace() -> nix::Result<()> {
    nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWPID)
}

/// Runs `child` in a new process, which ends afterwards.
#[allow(unsafe_code, reason = "fork: this process has one thread, so its child may do anything")]
fn fork_and_run(child: impl FnOnce()) -> Result<Pid, HelperError> {
    // SAFETY: no process of the helper has another thread while it forks.
    match unsafe { nix::unistd::fork() }
        .map_err(|errno| HelperError::other("creating a process", errno))?
    {
        ForkResult::Parent { child } => {
            Ok(Pid::from_raw(child.as_raw()).expect("a child has an id"))
        }
        ForkResult::Child => {
            child();
            // SAFETY: the call only ends the process. It skips the exit handlers, which belong to
            // the parent.
            unsafe { libc::_exit(127) }
        }
    }
}

/// Returns a descriptor from which a program reads these bytes.
fn standard_input(bytes: &[u8]) -> io::Result<File> {
    if !crate::files::selinux::is_enabled() {
        return in_memory_file(bytes);
    }
    // SELinux silently takes a file in memory away from a confined program, but leaves it a pipe.
    let (reader, writer) = pipe_with(PipeFlags::CLOEXEC)?;
    rustix::pipe::fcntl_setpipe_size(&writer, bytes.len())?;
    // A program of another user may open `/dev/stdin`.
    rustix::fs::fchmod(&reader, Mode::from_raw_mode(0o444))?;
    File::from(writer).write_all(bytes)?;
    Ok(reader.into())
}

/// Returns an in-memory file with these bytes, positioned at its start.
pub(super) fn in_memory_file(bytes: &[u8]) -> io::Result<File> {
    let mut file = File::from(memfd_create("stdin", MemfdFlags::CLOEXEC)?);
    file.write_all(bytes)?;
    file.rewind()?;
    Ok(file)
}

/// Replaces this process with the program. Returns only if that fails, after reporting the
/// failure.
fn exec_program(spec: &ProcessSpec, ends: ChildPipes, location: StartLocation<'_>) {
    // `start` consumes the pipes, and its error must still reach the helper.
    let failures = ends.failures.as_fd().try_clone_to_owned();
    let Err(failure) = start(spec, ends, location);
    if let Ok(failures) = failures {
        report_failure(failures, &failure);
    }
}

/// Root in which a program starts.
enum StartLocation<'a> {
    /// This process's own root, or only a changed one.
    CurrentRoot,
    /// Another root, which this process has already entered.
    Root,
    /// Private copy of the node, which this process has already entered.
    Copy(&'a EnteredSandbox<'a>),
}

/// Runs as the first process of the program's namespaces. Enters the sandbox or the root, starts the program, reaps
/// leftover processes, and reports the exit status. When this process ends, the kernel kills all others in the
/// namespace.
fn run_init(spec: &ProcessSpec, ends: ChildPipes, sandbox: Option<&Sandbox<'_>>) {
    let entered = die_with_parent(ends.failures.as_fd()).and_then(|()| match sandbox {
        Some(sandbox) => sandbox.enter().map(Some),
        None => join_group(spec).and_then(|()| enter_root(spec)).map(|()| None),
    });
    let mut sandbox = match entered {
        Ok(sandbox) => sandbox,
        Err(failure) => return report_failure(ends.failures, &failure),
    };

    let (Ok(status), Ok(failures)) = (ends.status.try_clone(), ends.failures.try_clone()) else {
        return;
    };

    let location = sandbox.as_ref().map_or(StartLocation::Root, StartLocation::Copy);
    match (fork_and_run(|| exec_program(spec, ends, location)), &mut sandbox) {
        (Err(failure), _) => report_failure(failures, &failure),
        (Ok(child), None) => await_program(child, status, ConfinedStatus::of),
        (Ok(child), Some(sandbox)) => {
            // This starts threads, so it comes after the last fork.
            sandbox.supervise(child);
            await_program(child, status, |ended| sandbox.status(ended));
        }
    }
}

fn enter_root(spec: &ProcessSpec) -> Result<(), HelperError> {
    let Some(root) = &spec.root else { return Ok(()) };
    let entered = rustix::process::chdir(root)
        .and_then(|()| own_root::enter())
        .and_then(|()| own_root::limit_rights());
    entered.map_err(|errno| HelperError::other("changing to the root of the node", errno))
}

fn await_program(
    program: Pid,
    status: OwnedFd,
    describe: impl Fn(ProcessStatus) -> ConfinedStatus,
) {
    loop {
        match rustix::process::wait(WaitOptions::empty()) {
            Ok(Some((pid, ended))) if pid == program => {
                if let Some(ended) = to_process_status(ended) {
                    let text = serde_json::to_vec(&describe(ended)).unwrap_or_default();
                    let _ = File::from(status).write_all(&text);
                    return;
                }
            }
            Ok(_) | Err(Errno::INTR) => {}
            Err(_) => return,
        }
    }
}

/// Converts the status of a child. Returns `None` if the child has only stopped.
pub(super) fn to_process_status(status: WaitStatus) -> Option<ProcessStatus> {
    let code =
        status.exit_status().and_then(|code| u8::try_from(code).ok()).map(ProcessStatus::Exited);
    code.or_else(|| {
        status
            .terminating_signal()
            .and_then(|signal| u32::try_from(signal).ok())
            .map(ProcessStatus::Killed)
    })
}

fn report_failure(to: OwnedFd, failure: &HelperError) {
    if let Ok(text) = serde_json::to_vec(failure) {
        // Only the helper reads this. If it is gone, nobody needs the failure.
        let _ = File::from(to).write_all(&text);
    }
}

/// Makes the kernel kill this process when its parent ends.
fn die_with_parent(failures: BorrowedFd<'_>) -> Result<(), HelperError> {
    set_parent_process_death_signal(Some(Signal::KILL))
        .map_err(|errno| HelperError::other("linking the program to its helper", errno))?;
    // The parent may have ended just before. Then the other end of the pipe is closed.
    let mut poll = [PollFd::from_borrowed_fd(failures, PollFlags::OUT)];
    let _ =
        rustix::event::poll(&mut poll, Some(&rustix::event::Timespec { tv_sec: 0, tv_nsec: 0 }));
    if poll[0].revents().contains(PollFlags::ERR) {
        return Err(HelperError::other(
            "linking the program to its helper",
            "the helper has exited",
        ));
    }
    Ok(())
}

#[allow(clippy::disallowed_methods, reason = "this is the interface that runs programs")]
fn start(
    spec: &ProcessSpec,
    ends: ChildPipes,
    location: StartLocation<'_>,
) -> Result<std::convert::Infallible, HelperError> {
    let failed = |doing: &str, errno: Errno| HelperError::start(doing, errno);
    // In its own session, the program has no terminal, and its signals to a group reach nobody
    // else.
    rustix::process::setsid().map_err(|errno| failed("creating a session", errno))?;
    die_with_parent(ends.failures.as_fd())?;

    if matches!(location, StartLocation::CurrentRoot) {
        join_group(spec)?;
        enter_root(spec)?;
    }

    match location {
        StartLocation::Copy(sandbox) => sandbox.restrict(|| become_user(spec.identity.as_ref()))?,
        _ => become_user(spec.identity.as_ref())?,
    }
    // The change of user has cleared the signal.
    die_with_parent(ends.failures.as_fd())?;

    // The private socket of systemd does not work from another process namespace.
    let use_bus =
        matches!(location, StartLocation::Copy(_)).then_some(("SYSTEMCTL_FORCE_BUS", "1"));
    if spec.isolation == ProcessIsolation::NoNewRights {
        rustix::thread::set_no_new_privs(true)
            .map_err(|errno| failed("setting `no_new_privs`", errno))?;
    }
    rustix::process::umask(Mode::from_raw_mode(spec.umask));
    // After the change of user, so that the program cannot start in a directory that is closed to its user.
    rustix::process::chdir(spec.directory.as_str()).map_err(|errno| {
        HelperError::start(format!("entering the directory `{}`", spec.directory), errno)
    })?;

    let mut command = Command::new(&spec.program);
    command.env_clear().envs(use_bus).stdin(ends.stdin).stdout(ends.stdout).stderr(ends.stderr);
    command.args(spec.arguments.iter().map(|argument| as_os_str(argument)));
    command.envs(spec.environment.iter().map(|(name, value)| (name, as_os_str(value))));
    Err(HelperError::start(starting(&spec.program), command.exec()))
}

fn as_os_str(bytes: &[u8]) -> &std::ffi::OsStr {
    std::os::unix::ffi::OsStrExt::from_bytes(bytes)
}

#[allow(clippy::disallowed_methods, reason = "this is the interface that runs programs")]
fn join_group(spec: &ProcessSpec) -> Result<(), HelperError> {
    let Some(group) = &spec.control_group else { return Ok(()) };
    std::fs::write(group.join("cgroup.procs"), "0")
        .map_err(|error| HelperError::other("entering the control group", error))
}

/// Switches to the user and groups of the program. The program cannot undo this.
fn become_user(identity: Option<&ProcessCredentials>) -> Result<(), HelperError> {
    let Some(ProcessCredentials { user, group, groups }) = identity else { return Ok(()) };
    let groups: Vec<_> = groups.iter().map(|group| nix::unistd::Gid::from_raw(*group)).collect();
    let user = nix::unistd::Uid::from_raw(*user);
    let group = nix::unistd::Gid::from_raw(*group);
    // The user comes last, because only root may change the groups.
    nix::unistd::setgroups(&groups)
        .and_then(|()| nix::unistd::setresgid(group, group, group))
        .and_then(|()| nix::unistd::setresuid(user, user, user))
        .map_err(|errno| HelperError::start("switching to another user", errno))
}
