//! Runs a command in a machine, and ends as the command does.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitCode, ExitStatus};

use nix::sched::CloneFlags;
use rustix::fs::{FileType, Gid, Mode, Uid, fchown, fstat};
use rustix::process::{DumpableBehavior, Pid, PidfdFlags, pidfd_open};
use serde::{Deserialize, Serialize};

use crate::control_groups::{self, GroupPaths};
use crate::error::{MachineError, StepContext as _};
use crate::user_namespace::{self, FIRST_ID};
use crate::{keeper, system_calls, terminal};

/// Exit code if the command cannot be started, as in a shell.
const NOT_STARTED: u8 = 127;

#[derive(Serialize, Deserialize)]
pub(crate) struct Target {
    pub(crate) init: u32,
    pub(crate) groups: GroupPaths,
    pub(crate) is_confined: bool,
    pub(crate) entry: Entry,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Entry {
    /// The command gets the streams of this process.
    Streams,
    /// The command gets a terminal of the machine, which is relayed to that of this process.
    Terminal,
}

pub(crate) fn run(target: &OsStr, command: &[OsString]) -> ExitCode {
    match enter_and_wait(target, command) {
        Ok(status) => {
            if let Some(signal) =
                status.signal().and_then(|number| nix::sys::signal::Signal::try_from(number).ok())
            {
                let _ = nix::sys::signal::raise(signal);
            }
            ExitCode::from(status.code().unwrap_or(128 + status.signal().unwrap_or_default()) as u8)
        }
        Err(error) => {
            let _ = writeln!(io::stderr(), "{error}");
            ExitCode::from(NOT_STARTED)
        }
    }
}

fn enter_and_wait(target: &OsStr, command: &[OsString]) -> Result<ExitStatus, MachineError> {
    let target: Target =
        serde_json::from_slice(target.as_encoded_bytes()).step("read the target")?;
    let ended = || MachineError::new("the machine has ended");
    let pid = Pid::from_raw(target.init.cast_signed()).ok_or_else(ended)?;
    let init = pidfd_open(pid, PidfdFlags::empty()).map_err(|_| ended())?;
    // Another process may have the id by now.
    let own_group = target.groups.unified.file_name().unwrap_or_default().to_string_lossy();
    let groups = std::fs::read_to_string(format!("/proc/{}/cgroup", target.init));
    groups.ok().filter(|groups| groups.contains(&*own_group)).ok_or_else(ended)?;
    keeper::close_on_exec().step("close inherited files")?;
    let membership = target.groups.open_for_command();
    membership
        .and_then(|membership| control_groups::join(&membership))
        .step("join the control groups")?;
    let (program, arguments) = command.split_first().ok_or_else(ended)?;
    let has_terminal = target.entry == Entry::Terminal;
    let mut namespaces = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWNET
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWUTS
        | CloneFlags::CLONE_NEWCGROUP;
    if target.is_confined {
        namespaces |= CloneFlags::CLONE_NEWUSER;
        prepare_confinement(has_terminal)?;
    }
    nix::sched::setns(&init, namespaces).step("enter the machine")?;
    if target.is_confined {
        user_namespace::become_root()?;
        // Until it starts its program, the child has the files of this process.
        rustix::process::set_dumpable_behavior(DumpableBehavior::NotDumpable)
            .step("hide this process")?;
        system_calls::restrict()?;
    }
    let mut child = Command::new(program);
    child.args(arguments);
    let status = if has_terminal { terminal::run(child) } else { child.status() };
    status.step(format!("run {program:?}"))
}

fn prepare_confinement(has_terminal: bool) -> Result<(), MachineError> {
    // `/dev/tty` would lead to the terminal of the caller.
    rustix::process::setsid().step("leave the terminal")?;
    rustix::process::umask(Mode::from_raw_mode(0o022));
    let streams = (io::stdin(), io::stdout(), io::stderr());
    if !has_terminal {
        for stream in [streams.0.as_fd(), streams.1.as_fd(), streams.2.as_fd()].iter() {
            if !fstat(stream)
                .is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode) == FileType::Fifo)
            {
                return Err(MachineError::new("a confined machine gets only pipes"));
            }
            // Only its owner can open a pipe again, as `/dev/stdout`.
            let user = Uid::from_raw(FIRST_ID);
            let group = Gid::from_raw(FIRST_ID);
            fchown(stream, Some(user), Some(group)).step("hand over a pipe")?;
        }
    }
    user_namespace::lower_priority()
}
