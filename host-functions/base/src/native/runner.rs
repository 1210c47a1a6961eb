//! Host side: starts a helper for one program, sends it the spec, and waits for its report.

use std::io;
use std::os::fd::AsFd as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::helper::HELPER_ARGUMENT;
use super::spec::{HelperError, ProcessReport, ProcessSpec, receive, send};
use super::timed_output::TimedOutput;
use crate::interrupt::Interrupt;
use crate::subprocess::OwnedChild;

/// Additional time to wait for the report, after the program's own time. Killing a process tree
/// takes a while.
const REPORT_GRACE: Duration = Duration::from_secs(15);

/// Runs programs of the node.
#[derive(Debug, Clone)]
pub struct Runner {
    helper: PathBuf,
    interrupt: Arc<Interrupt>,
    passes_stdout: bool,
}

/// Error for a program that did not run to its end.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The program did not start.
    #[error("{doing}")]
    Start {
        /// Step that failed, such as starting the program or entering its directory.
        doing: String,
        /// Cause of the failure.
        #[source]
        source: io::Error,
    },
    /// The node cannot confine a program that must not change anything.
    #[error("this node cannot confine the program: {doing}: {why}")]
    Confine {
        /// Step that failed.
        doing: String,
        /// Cause of the failure.
        why: String,
    },
    /// Processes of the program survived SIGKILL.
    #[error("{processes} processes of the program survived SIGKILL (uninterruptible sleep)")]
    Living {
        /// Number of surviving processes.
        processes: usize,
    },
    /// The helper failed.
    #[error("{doing}: {why}")]
    Helper {
        /// Step that failed.
        doing: String,
        /// Cause of the failure.
        why: String,
    },
}

impl Runner {
    /// Returns a runner that uses this executable as the helper. Its `main` must start with
    /// [`super::helper()`].
    pub fn this_program() -> Self {
        Self::with_helper("/proc/self/exe".into())
    }

    /// Returns a runner that uses another executable as the helper.
    pub fn with_helper(helper: PathBuf) -> Self {
        Self { helper, interrupt: Arc::default(), passes_stdout: false }
    }

    /// Ends programs when `interrupt` requests it.
    #[must_use]
    pub fn with_interrupt(self, interrupt: Arc<Interrupt>) -> Self {
        Self { interrupt, ..self }
    }

    /// Sets whether the commands of resources write to the standard output of this process, past their reports.
    #[must_use]
    pub fn passing_stdout(self, passes_stdout: bool) -> Self {
        Self { passes_stdout, ..self }
    }

    pub fn interrupt(&self) -> &Interrupt {
        &self.interrupt
    }

    /// Runs the program to its end. Blocks until none of its processes is alive, except those that
    /// the spec allows to stay.
    pub fn run(&self, spec: &ProcessSpec) -> Result<ProcessReport, RunError> {
        self.run_helper(spec, false)
    }

    /// Like [`run`](Self::run), for the command of a resource.
    pub fn run_command(&self, spec: &ProcessSpec) -> Result<ProcessReport, RunError> {
        self.run_helper(spec, self.passes_stdout)
    }

    #[allow(clippy::disallowed_methods, reason = "this is the interface that runs programs")]
    fn run_helper(
        &self,
        spec: &ProcessSpec,
        passes_stdout: bool,
    ) -> Result<ProcessReport, RunError> {
        let failed = |doing: &str, error: io::Error| RunError::Helper {
            doing: doing.into(),
            why: error.to_string(),
        };

        let mut command = Command::new(&self.helper);
        command.arg(HELPER_ARGUMENT).env_clear().current_dir("/");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        if passes_stdout {
            command.arg(super::helper::PASS_STDOUT).stderr(io::stdout());
        }

        let child =
            command.spawn().map_err(|error| failed("starting the helper process", error))?;
        let mut helper = OwnedChild(child);

        // This pipe stays open until the report has arrived. The helper would take its end as the
        // end of the host.
        let mut spec_pipe = helper.0.stdin.take().expect("stdin is a pipe");
        send(&mut spec_pipe, spec)
            .map_err(|error| failed("sending the order to the helper process", error))?;
        let running = self
            .interrupt
            .add(helper.0.id(), spec_pipe.as_fd())
            .map_err(|error| failed("starting the program", error))?;

        let reports = helper.0.stdout.take().expect("stdout is a pipe");
        let mut reports =
            TimedOutput { from: reports, until: Instant::now() + spec.timeout + REPORT_GRACE };
        let report: Result<_, HelperError> = receive(&mut reports)
            .map_err(|error| failed("waiting for the report of the helper process", error))?;

        drop(running);
        helper.0.wait().map_err(|error| failed("waiting for the helper process to exit", error))?;
        drop(spec_pipe);
        report.map_err(RunError::from)
    }
}

impl From<HelperError> for RunError {
    fn from(failure: HelperError) -> Self {
        match failure {
            HelperError::Start { doing, errno } => {
                RunError::Start { doing, source: io::Error::from_raw_os_error(errno) }
            }
            HelperError::Confine { doing, why } => RunError::Confine { doing, why },
            HelperError::Living { processes } => RunError::Living { processes },
            HelperError::Other { doing, why } => RunError::Helper { doing, why },
        }
    }
}
