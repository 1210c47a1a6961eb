//! Runs the programs of package managers, and other tools of the system, with a clean environment,
//! limited output and a deadline.
//!
//! A program that only reads runs with all file systems read-only, so it leaves no caches or logs
//! behind. A program that installs or removes packages is never killed, and finishes even if this
//! process or its service ends: it has its own session and systemd scope, and writes to files.
//!
//! With another root than `/`, programs run inside that root. Text from a guest reaches this module
//! only after a syntax check.

mod mount_flags;
pub(super) mod phase;
mod sandbox;

pub use phase::current_phase;

use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt as _;
use std::process::Output;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use host_access::text::with_output;
use host_base::error::HostCallError;
use host_base::interrupt::Interrupt;
use host_base::system_tool::{self, SYSTEM_PATH};
use host_base::system_tool::{AtDeadline, MAX_OUTPUT_BYTES, StartedTool};
use host_base::tree::root::Root;
use sandbox::ToolSandbox;

use crate::systemd::Systemd;

/// Time that a program gets to remove its lock file after SIGTERM.
const SIGTERM_GRACE: Duration = Duration::from_secs(5);

/// Time limit for moving a program to its own scope.
const SCOPE_TIMEOUT: Duration = Duration::from_secs(5);

/// Access of a program to the node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ToolMode {
    /// The program only reads.
    Read,
    /// The program fetches data, and can be killed at any time.
    Fetch,
    /// The program changes packages. Killing it would leave them half installed.
    Change,
}

/// Program to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ToolInvocation {
    /// Possible paths of the program. The first that exists is used.
    pub programs: &'static [&'static str],
    pub arguments: Vec<String>,
    /// Variables in addition to those that every program gets.
    pub environment: &'static [(&'static str, &'static str)],
    pub mode: ToolMode,
    /// Directories that a program must write to even when it only reads. The changes are
    /// discarded.
    pub scratch: &'static [&'static str],
}

impl ToolInvocation {
    pub fn new(mode: ToolMode, programs: &'static [&'static str], arguments: &[&str]) -> Self {
        let arguments = arguments.iter().map(|argument| (*argument).to_owned()).collect();
        Self { programs, arguments, environment: &[], mode, scratch: &[] }
    }

    /// Returns the name of the program, for messages.
    pub fn name(&self) -> &'static str {
        self.programs.first().and_then(|path| path.rsplit('/').next()).unwrap_or("the program")
    }

    /// Lets the program write to these directories, and discards the changes.
    pub(crate) fn scratch(mut self, directories: &'static [&'static str]) -> Self {
        self.scratch = directories;
        self
    }

    /// Adds arguments.
    pub fn and(mut self, arguments: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.arguments.extend(arguments.into_iter().map(Into::into));
        self
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ToolOutput {
    /// Exit code, or `None` if a signal killed the program.
    pub code: Option<i32>,
    pub stdout: Vec<u8>,
    pub stderr: Vec<u8>,
}

impl ToolOutput {
    /// Returns the standard output as text.
    pub fn text(&self) -> std::borrow::Cow<'_, str> {
        String::from_utf8_lossy(&self.stdout)
    }

    /// Returns the output of both streams as text.
    pub fn combined_output(&self) -> String {
        format!(
            "{}\n{}",
            String::from_utf8_lossy(&self.stdout),
            String::from_utf8_lossy(&self.stderr)
        )
    }

    /// Fails unless the program has exited with 0.
    pub fn require_success(&self, program: &str) -> Result<(), HostCallError> {
        if self.code == Some(0) { Ok(()) } else { Err(self.failure(program)) }
    }

    /// Converts a failure to an error, with the exit code and the end of the error output.
    pub fn failure(&self, program: &str) -> HostCallError {
        let complaint = if self.stderr.iter().all(u8::is_ascii_whitespace) {
            &self.stdout
        } else {
            &self.stderr
        };
        let end = self
            .code
            .map_or_else(|| "killed by a signal".to_owned(), |code| format!("exit code {code}"));
        HostCallError::Other(with_output(&format!("{program} failed ({end})"), complaint))
    }
}

/// Interface for running programs, which tests replace with a fake.
pub trait Tools {
    /// Runs a program and waits for it.
    ///
    /// # Errors
    /// Fails with `unsupported` if the program is not on the node. Kills it at the deadline and
    /// fails with `deadline`.
    fn run(&self, invocation: &ToolInvocation) -> Result<ToolOutput, HostCallError>;

    /// Returns the root of the node.
    fn root(&self) -> &Root;

    /// Returns the deadline of all programs.
    fn deadline(&self) -> Instant;
}

/// Runs the programs of a node.
pub struct NodeTools<'n> {
    pub root: &'n Root,
    pub systemd: &'n Systemd,
    pub interrupt: &'n Interrupt,
    pub deadline: Instant,
    /// Standard input of the programs. By default they get none.
    pub input: Option<&'n File>,
}

impl Tools for NodeTools<'_> {
    fn run(&self, invocation: &ToolInvocation) -> Result<ToolOutput, HostCallError> {
        for program in invocation.programs {
            match self.start(program, invocation) {
                Ok(tool) => return self.wait_for_output(tool, invocation),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => {
                    return Err(HostCallError::Other(format!("cannot start `{program}`: {error}")));
                }
            }
        }
        Err(HostCallError::Unsupported(format!(
            "`{}` is not installed on this node",
            invocation.name()
        )))
    }

    fn root(&self) -> &Root {
        self.root
    }

    fn deadline(&self) -> Instant {
        self.deadline
    }
}

impl NodeTools<'_> {
    fn start(&self, program: &str, invocation: &ToolInvocation) -> std::io::Result<StartedTool> {
        let mut command = system_tool::command(program, SYSTEM_PATH, "C.UTF-8");
        command.args(&invocation.arguments).env("HOME", "/root").env("COLUMNS", "250");
        command.envs(invocation.environment.iter().copied());
        command.envs(host_base::rehearsal::proxy_variables(true));
        if let Some(input) = self.input {
            command.stdin(input.try_clone()?);
        }
        let sandbox = ToolSandbox::of(self.root, invocation)?;
        #[allow(
            unsafe_code,
            reason = "between fork and exec, only system calls run, on memory that was allocated before"
        )]
        // SAFETY: `enter` does not allocate memory or take a lock.
        unsafe {
            command.pre_exec(move || sandbox.enter().map_err(Into::into));
        }
        match invocation.mode {
            ToolMode::Change => StartedTool::with_output_files(&mut command),
            _ => StartedTool::new(command.stdout(Stdio::piped()).stderr(Stdio::piped())),
        }
    }

    /// Reads the output of a program until it exits. At the deadline, leaves a program alone that
    /// changes packages, and kills any other.
    fn wait_for_output(
        &self,
        tool: StartedTool,
        invocation: &ToolInvocation,
    ) -> Result<ToolOutput, HostCallError> {
        let name = invocation.name();
        let process = tool.child.id();
        let gives_up = || self.interrupt.is_urgent();
        let at_deadline = match invocation.mode {
            ToolMode::Read => AtDeadline::KillGroup(Duration::ZERO),
            ToolMode::Fetch => AtDeadline::KillGroup(SIGTERM_GRACE),
            ToolMode::Change => {
                self.move_to_scope(&tool.child);
                AtDeadline::LetFinish(&gives_up)
            }
        };
        let _running = (invocation.mode != ToolMode::Read)
            .then(|| phase::RunningTool::new(name, tool.files.as_ref().map(|[stdout, _]| stdout)));
        let failed = |error: std::io::Error| match error.kind() {
            ErrorKind::TimedOut if invocation.mode == ToolMode::Change => {
                HostCallError::StillAtWork(format!(
                    "`{name}` is still at work (process {process}); the next run waits for it"
                ))
            }
            ErrorKind::TimedOut => HostCallError::Deadline,
            ErrorKind::FileTooLarge => HostCallError::TooLarge(format!(
                "the output of `{name}` exceeds the limit of {MAX_OUTPUT_BYTES} bytes"
            )),
            _ => HostCallError::Other(format!("waiting for `{name}`: {error}")),
        };
        let Output { status, stdout, stderr } =
            tool.wait(self.deadline, at_deadline).map_err(failed)?;
        tracing::debug!(program = name, %status, "a package manager's program ended");
        Ok(ToolOutput { code: status.code(), stdout, stderr })
    }

    /// Moves a program to a systemd scope of its own. It then finishes even if the service or
    /// session of this process is stopped.
    fn move_to_scope(&self, child: &Child) {
        if self.root.is_system() && self.systemd.is_init() {
            let name = format!("runtime-packages-{}.scope", child.id());
            if let Err(error) =
                self.systemd.start_scope(&name, child.id(), Instant::now() + SCOPE_TIMEOUT)
            {
                tracing::warn!(%error, "the package manager stays in the control group of this process");
            }
        }
    }
}
