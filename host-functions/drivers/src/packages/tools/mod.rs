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
mod phase;
mod sandbox;
mod watch;

pub use phase::current_phase;

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use host_access::text::with_output;
use host_base::error::HostCallError;
use host_base::interrupt::Interrupt;
use host_base::system_tool::{self, SYSTEM_PATH};
use host_base::tree::root::Root;
use rustix::process::Signal;
use sandbox::ToolSandbox;
use watch::ChildWatcher;

use crate::systemd::Systemd;

/// Maximum size of a program's output on one stream, in bytes.
pub const MAX_OUTPUT_BYTES: usize = 64 * 1024 * 1024;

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
        let failed = |errno| HostCallError::system(errno, "creating a file for a program's output");
        let files = if invocation.mode == ToolMode::Change {
            Some(OutputFiles::new().map_err(failed)?)
        } else {
            None
        };
        for program in invocation.programs {
            match self.start(program, invocation, files.as_ref()) {
                Ok(child) => return self.wait_for_output(child, invocation, files),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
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
    fn start(
        &self,
        program: &str,
        invocation: &ToolInvocation,
        files: Option<&OutputFiles>,
    ) -> std::io::Result<Child> {
        let mut command = system_tool::command(program, SYSTEM_PATH, "C.UTF-8");
        command.args(&invocation.arguments).env("HOME", "/root").env("COLUMNS", "250");
        command.envs(invocation.environment.iter().copied());
        command.envs(host_base::rehearsal::proxy_variables(true));
        if let Some(input) = self.input {
            command.stdin(input.try_clone()?);
        }
        match files {
            Some(files) => {
                command.stdout(files.stdout.try_clone()?).stderr(files.stderr.try_clone()?)
            }
            None => command.stdout(Stdio::piped()).stderr(Stdio::piped()),
        };
        let sandbox = ToolSandbox::of(self.root, invocation)?;
        #[allow(
            unsafe_code,
            reason = "between fork and exec, only system calls run, on memory that was allocated before"
        )]
        // SAFETY: `enter` does not allocate memory or take a lock.
        unsafe {
            command.pre_exec(move || sandbox.enter().map_err(Into::into));
        }
        command.spawn()
    }

    /// Reads the output of a program until it exits. At the deadline, leaves a program alone that
    /// changes packages, and kills any other.
    fn wait_for_output(
        &self,
        mut child: Child,
        invocation: &ToolInvocation,
        files: Option<OutputFiles>,
    ) -> Result<ToolOutput, HostCallError> {
        let must_finish = invocation.mode == ToolMode::Change;
        if must_finish {
            self.move_to_scope(&child);
        }
        let _running = (must_finish || invocation.mode == ToolMode::Fetch).then(|| {
            phase::RunningTool::new(invocation.name(), files.as_ref().map(|files| &files.stdout))
        });
        let watcher = ChildWatcher::of(&mut child)
            .map_err(|errno| HostCallError::system(errno, "watching a program"));
        let mut watcher = match watcher {
            Ok(watcher) => watcher,
            Err(error) => {
                if !must_finish {
                    terminate(&mut child, Duration::ZERO);
                }
                return Err(error);
            }
        };
        if !watcher.wait_for_exit(self.deadline, || must_finish && self.interrupt.is_urgent()) {
            if must_finish {
                let message = format!(
                    "`{}` is still at work (process {}); the next run waits for it",
                    invocation.name(),
                    child.id()
                );
                return Err(HostCallError::StillAtWork(message));
            }
            terminate(
                &mut child,
                if invocation.mode == ToolMode::Fetch { SIGTERM_GRACE } else { Duration::ZERO },
            );
            return Err(HostCallError::Deadline);
        }
        let status = child.wait().map_err(|error| {
            HostCallError::Other(format!("waiting for `{}`: {error}", invocation.name()))
        })?;
        // A daemon that a package has started may keep the streams open, so this only reads the
        // available output.
        watcher.drain();
        let ChildWatcher { stdout, stderr, .. } = watcher;
        if stdout.is_truncated || stderr.is_truncated {
            let message = format!(
                "the output of `{}` exceeds the limit of {MAX_OUTPUT_BYTES} bytes",
                invocation.name()
            );
            return Err(HostCallError::TooLarge(message));
        }
        tracing::debug!(program = invocation.name(), code = ?status.code(), signal = ?status.signal(), "a package manager's program ended");
        let (stdout, stderr) = match files {
            Some(files) => files.read().map_err(|error| {
                HostCallError::Other(format!("reading the output of a program: {error}"))
            })?,
            None => (stdout.bytes, stderr.bytes),
        };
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

/// Output files of a program. Unlike a pipe, they exist as long as the program.
struct OutputFiles {
    stdout: File,
    stderr: File,
}

impl OutputFiles {
    fn new() -> Result<Self, rustix::io::Errno> {
        let file =
            || rustix::fs::memfd_create(c"output", rustix::fs::MemfdFlags::CLOEXEC).map(File::from);
        Ok(Self { stdout: file()?, stderr: file()? })
    }

    /// Returns the last `MAX_OUTPUT_BYTES` bytes of each.
    fn read(self) -> std::io::Result<(Vec<u8>, Vec<u8>)> {
        let last = |mut file: File| {
            let end = file.metadata()?.len();
            file.seek(SeekFrom::Start(end.saturating_sub(MAX_OUTPUT_BYTES as u64)))?;
            let mut bytes = Vec::new();
            file.take(MAX_OUTPUT_BYTES as u64).read_to_end(&mut bytes).map(|_| bytes)
        };
        Ok((last(self.stdout)?, last(self.stderr)?))
    }
}

/// Terminates a program and its process group, and waits for it. After `grace`, kills them.
fn terminate(child: &mut Child, grace: Duration) {
    let until = Instant::now() + grace;
    system_tool::signal_group(child, Signal::TERM);
    while Instant::now() < until && matches!(child.try_wait(), Ok(None)) {
        std::thread::sleep(Duration::from_millis(20));
    }
    system_tool::signal_group(child, Signal::KILL);
    let _ = child.wait();
}
