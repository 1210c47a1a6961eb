//! The limited process: does one job, such as compiling a component, and exits.
//!
//! It reads its input from standard input. It writes its answer to standard output: one byte
//! for the kind, the length as 8 bytes (little endian), and the result or an error message.

use std::ffi::OsString;
use std::io::{self, Read as _, Write};
use std::process::ExitCode;

use super::subprocess::{self, CompilerFailure};
use super::{CompileLimits, WORKER_PROGRAM, limits};
use crate::configuration::configuration;
use crate::limits::MAX_COMPONENT_BYTES;
use crate::worker::{confine, serve};

/// Work on untrusted input that a subprocess does within limits.
#[derive(Debug, Clone, Copy)]
pub struct SubprocessJob {
    /// First argument that selects the job. A control character keeps it apart from all commands.
    pub argument: &'static str,
    /// Maximum size of the input, in bytes.
    pub max_input: u64,
    /// Returns the maximum size of the result for an input of this size, in bytes.
    pub max_result: fn(u64) -> u64,
}

pub(super) const COMPILE: SubprocessJob = SubprocessJob {
    argument: "\u{1}compile",
    max_input: MAX_COMPONENT_BYTES as u64,
    // Machine code has about four times the size of its component. The main process keeps it.
    max_result: |input| (8 * input + (8 << 20)).min(256 << 20),
};

/// Kind of an answer that holds the result.
pub(super) const ANSWER_RESULT: u8 = 1;

/// Kind of an answer that holds an error message.
pub(super) const ANSWER_ERROR: u8 = 2;

/// Maximum length of an error message, in bytes.
pub(super) const MAX_ERROR_BYTES: usize = 4 << 10;

/// Number of threads that compile one component.
const COMPILE_THREADS: usize = 4;

/// Compiles or runs one foreign component and returns the exit code, if `arguments` select a worker.
/// The first argument is the program's name.
///
/// Otherwise returns `None`, and engines start their workers from this executable. Call this first
/// in `main`, before any thread starts.
pub fn worker(arguments: &[OsString]) -> Option<ExitCode> {
    super::use_workers_of(subprocess::this_program());
    let compile = |component: &[u8]| compile(component).map_err(|error| format!("{error:#}"));
    serve::run(arguments).or_else(|| COMPILE.serve(arguments, compile))
}

fn compile(component: &[u8]) -> wasmtime::Result<Vec<u8>> {
    confine::drop_privileges()?;
    let engine = wasmtime::Engine::new(&configuration())?;
    // A confined process cannot start threads.
    rayon::ThreadPoolBuilder::new().num_threads(COMPILE_THREADS).build_global()?;
    confine::restrict_to_loading()?;

    engine.precompile_component(component)
}

impl SubprocessJob {
    /// Does the `work` and returns the exit code, if `arguments` select this job.
    pub fn serve(
        self,
        arguments: &[OsString],
        work: impl FnOnce(&[u8]) -> Result<Vec<u8>, String>,
    ) -> Option<ExitCode> {
        arguments.get(1).filter(|first| *first == self.argument)?;
        let serve = || {
            limits::set_own_limits(&arguments[2..])?;
            end_with_parent()?;
            let mut input = Vec::new();
            io::stdin().lock().take(self.max_input + 1).read_to_end(&mut input)?;
            match work(&input) {
                Ok(result) => write_answer(ANSWER_RESULT, &result),
                Err(reason) => write_answer(
                    ANSWER_ERROR,
                    &reason.as_bytes()[..reason.floor_char_boundary(MAX_ERROR_BYTES)],
                ),
            }
        };
        // Errors are not reported. The parent process notices that no answer arrives.
        Some(if serve().is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// Returns the result of the job, or a message. `None` if this executable serves no jobs.
    pub fn run(self, limits: CompileLimits, input: &[u8]) -> Option<Result<Vec<u8>, String>> {
        Some(subprocess::run(WORKER_PROGRAM.get()?, self, limits, input).map_err(|failure| {
            match failure {
                CompilerFailure::Invalid(reason) => reason,
                CompilerFailure::Limit(limit) => format!("it needs more than {limit}"),
                CompilerFailure::Compiler(_, error) => error.to_string(),
            }
        }))
    }
}

fn write_answer(kind: u8, bytes: &[u8]) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(&[kind])?;
    out.write_all(&(bytes.len() as u64).to_le_bytes())?;
    out.write_all(bytes)?;
    out.flush()
}

/// Makes the kernel kill this process when its parent ends.
#[cfg(target_os = "linux")]
fn end_with_parent() -> io::Result<()> {
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    Ok(())
}

/// Does nothing. An orphaned process ends at its CPU limit.
#[cfg(not(target_os = "linux"))]
fn end_with_parent() -> io::Result<()> {
    Ok(())
}
