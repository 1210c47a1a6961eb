//! Runs programs that print custom facts.
//!
//! Each program runs like any query, confined so that it cannot change the node. A program that
//! cannot be confined does not run. Policy cannot allow an exception, because the operator can
//! write the fact to a file instead. `custom` parses the output.

use std::time::{Duration, Instant};

use host_access::split;
use host_base::error::HostCallError;
use host_base::native::own::run_query;
use host_base::native::{ProcessStatus, RunError, Runner};
use host_base::tree::resolve::{self, PathTarget};
use host_base::tree::root::Root;

use super::MAX_FILE_BYTES;

/// Time limit of one program.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(5);

/// Time limit of all programs together.
pub(super) const TOTAL_TIMEOUT: Duration = Duration::from_secs(30);

/// Error of reading a fact file or running its program.
pub(super) enum FactFileError {
    /// The file cannot be read.
    Call(HostCallError),
    /// The program cannot be run.
    Run(RunError),
    /// The file is not a valid fact, for this reason.
    Invalid(String),
}

/// Runs the program at `path` and returns its output. `path` must not contain symbolic links. The
/// program is killed after its own time limit, or at `until`, the deadline of all programs.
pub fn run(
    root: &Root,
    runner: &Runner,
    path: &[u8],
    until: Instant,
) -> Result<Vec<u8>, FactFileError> {
    let invalid = |what: String| Err(FactFileError::Invalid(what));
    if !is_in_safe_directories(root, path).map_err(FactFileError::Call)? {
        return invalid(
            "other users can write to a directory in its path: check that nobody has replaced the program, then change the owner of these directories to root, and run `chmod go-w` on them"
                .to_owned(),
        );
    }
    let time = PROGRAM_TIMEOUT.min(until.saturating_duration_since(Instant::now()));
    let program = String::from_utf8_lossy(path).into_owned();
    let report = run_query(root, runner, program, time).map_err(FactFileError::Run)?;
    match report.ended {
        ProcessStatus::Exited(0) if report.cut || report.stdout.len() as u64 > MAX_FILE_BYTES => {
            invalid(format!("the output exceeds the limit of {MAX_FILE_BYTES} bytes"))
        }
        ProcessStatus::Exited(0) => Ok(report.stdout.to_vec()),
        ProcessStatus::Exited(code) => invalid(format!("the program exited with code {code}")),
        ProcessStatus::Killed(signal) => {
            invalid(format!("the program was killed by signal {signal}"))
        }
        ProcessStatus::TimedOut => invalid(format!(
            "the program timed out: the limit is {} s for each program, and {} s for all together",
            PROGRAM_TIMEOUT.as_secs(),
            TOTAL_TIMEOUT.as_secs()
        )),
    }
}

/// Returns true if no other user can replace the program at `path` or a directory above it.
fn is_in_safe_directories(root: &Root, path: &[u8]) -> Result<bool, HostCallError> {
    let mut at = path;
    while let Some((directory, _)) = split(at) {
        let PathTarget::Opened { fd, .. } = resolve::open_directory(root, directory)? else {
            return Ok(false);
        };
        let stat = rustix::fs::fstat(&fd).map_err(|errno| {
            HostCallError::system(errno, "reading the attributes of its directory")
        })?;
        if !resolve::is_trusted_directory(root, &stat) {
            return Ok(false);
        }
        at = directory;
    }
    Ok(true)
}
