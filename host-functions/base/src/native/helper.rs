//! Helper role of this executable: the reaper of one program and everything that it starts.
//!
//! The helper has one thread. It reads its spec from standard input and writes its report to
//! standard output. If its input closes, the host is gone. The helper then kills everything and
//! exits. Another byte on its input means that the program must end soon. The helper leads its own
//! session, so that signals from the host's terminal do not reach it.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::process::ExitCode;
use std::time::Instant;

use rustix::process::{
    DumpableBehavior, getpid, set_child_subreaper, set_dumpable_behavior, setsid,
};

use super::confine::Sandbox;
use super::spec::{HelperError, ProcessIsolation, ProcessReport, ProcessSpec, receive, send};
use super::{capture, launch};

/// First argument that makes this executable the helper. No command of the command line can look
/// like it.
pub const HELPER_ARGUMENT: &str = "\u{1}process";

/// Second argument with which the helper's standard error becomes the standard output of the program.
pub(super) const PASS_STDOUT: &str = "pass-stdout";

/// Serves one spec if `arguments` make this process a helper, and returns `None` otherwise.
/// `arguments` start with the program's name.
///
/// Every executable that runs programs through [`super::Runner::this_program`] must call this
/// first, before it starts a thread.
pub fn helper(arguments: &[OsString]) -> Option<ExitCode> {
    if arguments.get(1).is_none_or(|first| first != HELPER_ARGUMENT) {
        return None;
    }
    // There is no way to report an error here. The host notices the missing report.
    Some(if serve(arguments.get(2).is_some_and(|second| second == PASS_STDOUT)).is_ok() {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

fn serve(passes_stdout: bool) -> io::Result<()> {
    let stdin = io::stdin();
    // Without a buffer, so that bytes after the spec stay in the pipe.
    let spec = receive(&mut File::from(stdin.as_fd().try_clone_to_owned()?))?;
    let stdout = passes_stdout.then(|| io::stderr().as_fd().try_clone_to_owned()).transpose()?;
    let report = run(&spec, stdin.as_fd(), stdout);
    send(&mut io::stdout().lock(), &report)
}

fn run(
    spec: &ProcessSpec,
    host: BorrowedFd<'_>,
    stdout: Option<OwnedFd>,
) -> Result<ProcessReport, HelperError> {
    let deadline = Instant::now() + spec.timeout;

    runtime_machine::close_on_exec()
        .map_err(|error| HelperError::other("closing inherited files", error))?;
    // This only fails if the process already leads a group, which keeps it just as separate.
    let _ = setsid();
    set_child_subreaper(Some(getpid()))
        .map_err(|errno| HelperError::other("becoming the subreaper of the program", errno))?;

    let sandbox = match &spec.isolation {
        ProcessIsolation::Confined(view) => {
            Some(Sandbox::new(view, spec.root.as_deref().unwrap_or("/".as_ref()))?)
        }
        ProcessIsolation::Free | ProcessIsolation::NoNewRights => None,
    };
    let launched = launch::launch(spec, sandbox.as_ref(), stdout)?;

    // A core dump of this process could contain secrets. The program has its own setting.
    let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
    capture::watch(spec, launched, sandbox.as_ref(), host, deadline)
}
