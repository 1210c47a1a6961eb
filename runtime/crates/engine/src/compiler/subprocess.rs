//! Runs the limited process for one job, within a deadline.
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;

use host_access::text::escape;
use host_base::subprocess::OwnedChild;
use runtime_model::digest::ComponentDigest;

use super::limits::CompileLimits;
use super::role::{ANSWER_ERROR, ANSWER_RESULT, MAX_ERROR_BYTES, SubprocessJob};
use crate::error::EngineError;

/// Reason why a component was not compiled.
#[derive(Debug)]
pub(super) enum CompilerFailure {
    /// The bytes are not a valid component. Holds the error of wasmtime.
    Invalid(String),
    /// Compilation exceeded the named limit.
    Limit(String),
    /// The compiler process failed. Holds the failed step and its error.
    Compiler(&'static str, io::Error),
}

impl CompilerFailure {
    pub(super) fn of(self, digest: ComponentDigest) -> EngineError {
        match self {
            Self::Invalid(reason) => {
                EngineError::Invalid { digest, source: wasmtime::Error::msg(escape(&reason)) }
            }
            Self::Limit(limit) => EngineError::CompileLimitExceeded { digest, limit },
            Self::Compiler(failed_step, source) => {
                EngineError::Compiler { digest, failed_step, source }
            }
        }
    }
}

/// Returns the result of a job, such as the machine code of a component.
pub(super) fn run(
    program: &Path,
    job: SubprocessJob,
    limits: CompileLimits,
    bytes: &[u8],
) -> Result<Vec<u8>, CompilerFailure> {
    let failed = |failed_step| move |error| CompilerFailure::Compiler(failed_step, error);
    let child = command(program, job, limits).spawn().map_err(failed("starting the compiler"))?;
    let mut compiler = OwnedChild(child);
    let mut input = compiler.0.stdin.take().expect("stdin is a pipe");
    let mut output = compiler.0.stdout.take().expect("stdout is a pipe");
    let (sender, answer) = mpsc::channel();
    let max_result = (job.max_result)(bytes.len() as u64);
    // The thread ends with the compiler, which the return from this function kills.
    thread::spawn(move || sender.send(read_answer(&mut output, max_result)));
    // The compiler reads all input before it writes. If it has already ended, the code below
    // reports that.
    let _ = input.write_all(bytes);
    drop(input);
    let Ok(answer) = answer.recv_timeout(limits.wall) else {
        return Err(CompilerFailure::Limit(format!("{} s", limits.wall.as_secs())));
    };
    // A hostile compiler could stay alive after its answer, or after it has closed its output.
    let _ = compiler.0.kill();
    let status = compiler.0.wait().map_err(failed("waiting for the compiler"))?;
    match answer {
        Ok((ANSWER_RESULT, code)) => Ok(code),
        Ok((ANSWER_ERROR, reason)) => {
            Err(CompilerFailure::Invalid(String::from_utf8_lossy(&reason).into_owned()))
        }
        Ok(_) => Err(CompilerFailure::Compiler(
            "reading the compiled code",
            io::Error::other(describe_exit(status)),
        )),
        Err(error) if error.kind() == io::ErrorKind::FileTooLarge => {
            Err(CompilerFailure::Limit(format!("{} MiB for its result", max_result >> 20)))
        }
        Err(error) => Err(failure_from_status(status, limits, error)),
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "this executable, started again to compile; nothing else is run"
)]
fn command(program: &Path, job: SubprocessJob, limits: CompileLimits) -> Command {
    let mut command = Command::new(program);
    command.arg(job.argument).args(limits.arguments()).env_clear().current_dir("/");
    // Each arena takes address space, which is limited.
    command.env("MALLOC_ARENA_MAX", "4");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    command
}

/// Returns the path of the running executable. It stays valid if the file on disk is replaced.
#[cfg(target_os = "linux")]
pub(super) fn this_program() -> PathBuf {
    "/proc/self/exe".into()
}

#[cfg(not(target_os = "linux"))]
#[expect(clippy::disallowed_methods, reason = "this executable, to be started again")]
pub(super) fn this_program() -> PathBuf {
    std::env::current_exe().unwrap_or_default()
}

fn read_answer(from: &mut impl Read, max_result: u64) -> io::Result<(u8, Vec<u8>)> {
    let mut kind = [0];
    let mut length = [0; 8];
    from.read_exact(&mut kind)?;
    from.read_exact(&mut length)?;
    let length = u64::from_le_bytes(length);
    let most = if kind == [ANSWER_RESULT] { max_result } else { MAX_ERROR_BYTES as u64 };
    if length > most {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let mut bytes = Vec::new();
    from.take(length).read_to_end(&mut bytes)?;
    if bytes.len() as u64 == length {
        Ok((kind[0], bytes))
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}

/// Returns the failure of a compiler that sent no answer.
fn failure_from_status(
    status: ExitStatus,
    limits: CompileLimits,
    error: io::Error,
) -> CompilerFailure {
    if let Some(limit) = exceeded_limit(status, limits) {
        return CompilerFailure::Limit(limit);
    }
    let error = if status.success() { error } else { io::Error::other(describe_exit(status)) };
    CompilerFailure::Compiler("reading the compiled code", error)
}

/// Returns the limit that the compiler exceeded. Some signals show it.
#[cfg(target_os = "linux")]
fn exceeded_limit(status: ExitStatus, limits: CompileLimits) -> Option<String> {
    use rustix::process::Signal;

    match Signal::from_named_raw(std::os::unix::process::ExitStatusExt::signal(&status)?)? {
        Signal::XCPU => Some(format!("{} s of processor time", limits.cpu_seconds)),
        Signal::KILL => Some("the free memory of this machine".into()),
        // A process that cannot allocate memory aborts. A confined process cannot signal itself, so
        // it aborts with an invalid instruction.
        Signal::ABORT | Signal::SEGV | Signal::TRAP => {
            Some(format!("{} MiB of memory", limits.memory_bytes >> 20))
        }
        _ => None,
    }
}

#[cfg(not(target_os = "linux"))]
fn exceeded_limit(_: ExitStatus, _: CompileLimits) -> Option<String> {
    None
}

fn describe_exit(status: ExitStatus) -> String {
    escape(&format!("the compiler ended with {status}"))
}
