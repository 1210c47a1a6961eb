//! Runs one account tool in the node's root, with a clean environment and a deadline.
//!
//! Errors include the beginning of the tool's error output. The output of a tool that receives a
//! password hash is never shown.

use std::io::Write as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use host_access::text::with_output;
use host_base::error::HostCallError;
use host_base::native::own_root;
use host_base::system_tool::{self, AtDeadline, SYSTEM_PATH, StartedTool};
use host_base::tree::resolve::{self, PathTarget};
use host_base::tree::root::Root;
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::{Mode, OFlags};
use zeroize::Zeroizing;

use super::{NO_PASSWORD, TOOL_DIRECTORIES, ToolCommand, ToolFamily};

/// Maximum size of the error output kept from a tool, in bytes.
const MAX_STDERR_BYTES: usize = 4096;

/// Returns the path of a tool beneath the root, or `None` if it does not exist.
pub(super) fn find(root: &Root, tool: &str) -> Result<Option<String>, HostCallError> {
    for directory in TOOL_DIRECTORIES {
        let path = format!("{directory}/{tool}");
        if let PathTarget::Opened { .. } = resolve::open(root, path.as_bytes(), OFlags::PATH)? {
            return Ok(Some(path));
        }
    }
    Ok(None)
}

/// Runs one step.
pub(super) fn step(
    root: &Root,
    family: ToolFamily,
    step: &ToolCommand,
    hash: Option<&Zeroizing<Vec<u8>>>,
    deadline: Instant,
) -> Result<(), HostCallError> {
    let input = step.password.as_ref().map(|line| {
        let mut input = Zeroizing::new(
            format!("{}:{}", line.name, if line.locked { "!" } else { "" }).into_bytes(),
        );
        input.extend(hash.map_or(NO_PASSWORD.as_bytes(), |hash| hash.as_slice()));
        input.push(b'\n');
        input
    });
    let (program, applet) = match family {
        ToolFamily::Shadow => (step.tool, None),
        ToolFamily::Busybox => ("busybox", Some(step.tool)),
    };
    let path = find(root, program)?.ok_or_else(|| {
        HostCallError::Unsupported(format!("`{program}` is not installed on this node"))
    })?;
    let mut command = command(root, &path)?;
    command.args(applet).args(&step.arguments);
    let finished = run(command, step.tool, input.as_ref().map(|input| input.as_slice()), deadline)?;
    if finished.status.success() { Ok(()) } else { Err(failure(&finished, step)) }
}

/// Returns the output of a tool that changes nothing. Returns `None` if the tool fails or is not
/// installed.
pub(in crate::accounts) fn query(
    root: &Root,
    tool: &str,
    arguments: &[&str],
    deadline: Instant,
) -> Result<Option<String>, HostCallError> {
    let Some(path) = find(root, tool)? else { return Ok(None) };
    let mut command = command(root, &path)?;
    command.args(arguments);
    let finished = run(command, tool, None, deadline)?;
    Ok(finished.status.success().then(|| String::from_utf8_lossy(&finished.stdout).into_owned()))
}

/// Creates the command for the program at `path` beneath the root. It runs in its own process
/// group.
fn command(root: &Root, path: &str) -> Result<Command, HostCallError> {
    let mut command = system_tool::command(path, SYSTEM_PATH, "C");
    command.current_dir("/").process_group(0);
    if !root.is_system() {
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let directory = rustix::fs::openat(root.fd(), ".", flags, Mode::empty());
        let directory = directory
            .map_err(|errno| HostCallError::system(errno, "opening the root of the node"))?;
        chroot_before_exec(&mut command, directory);
    }
    Ok(command)
}

/// Makes the program start with `directory` as its root.
#[allow(unsafe_code, reason = "only a function that runs in the child can change its root")]
fn chroot_before_exec(command: &mut Command, directory: OwnedFd) {
    let enter = move || {
        rustix::process::fchdir(directory.as_fd())?;
        own_root::enter()?;
        Ok(own_root::limit_rights()?)
    };
    // SAFETY: the function only makes system calls. It does not allocate memory or take a lock.
    unsafe { command.pre_exec(enter) };
}

fn run(
    mut command: Command,
    tool: &str,
    input: Option<&[u8]>,
    deadline: Instant,
) -> Result<Output, HostCallError> {
    let failed = |error: std::io::Error| match error.raw_os_error() {
        Some(errno) => HostCallError::system(
            rustix::io::Errno::from_raw_os_error(errno),
            &format!("running `{tool}`"),
        ),
        None if error.kind() == std::io::ErrorKind::TimedOut => HostCallError::Deadline,
        None => HostCallError::Other(format!("running `{tool}`: {}", error.kind())),
    };
    command.stdin(if input.is_some() { Stdio::piped() } else { Stdio::null() });
    let mut started = StartedTool::with_output_files(&mut command).map_err(failed)?;
    if let (Some(mut stdin), Some(input)) = (started.child.stdin.take(), input) {
        // The line fits into the buffer of the pipe, so this does not block. A tool that does not
        // read it reports its own error.
        let _ = stdin.write_all(input);
    }
    let mut output =
        started.wait(deadline, AtDeadline::KillGroup(Duration::ZERO)).map_err(failed)?;
    output.stderr.truncate(MAX_STDERR_BYTES);
    Ok(output)
}

/// Converts the result of a failed tool to an error, by the exit codes of the shadow suite.
/// A code that means "nothing changed" gives an error that [`is_refusal`](super::is_refusal)
/// recognises.
fn failure(output: &Output, step: &ToolCommand) -> HostCallError {
    let text = match (output.status.code(), output.status.signal()) {
        (Some(code), _) => format!("`{}` exited with code {code}", step.tool),
        (None, signal) => {
            format!("`{}` was killed by signal {}", step.tool, signal.unwrap_or_default())
        }
    };
    // The output could quote the password.
    let text = if step.password.is_some() { text } else { with_output(&text, &output.stderr) };
    match (step.tool, output.status.code()) {
        ("useradd" | "usermod" | "groupadd" | "groupmod", Some(2 | 3 | 4 | 6 | 9))
        | ("groupdel", Some(8)) => HostCallError::InvalidArgument(text),
        ("usermod" | "userdel", Some(8)) => HostCallError::Busy(text),
        _ => HostCallError::Other(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Command {
        let root = Root::open(std::path::Path::new("/")).unwrap();
        let mut command = command(&root, "/bin/sh").unwrap();
        command.args(["-c", script]);
        command
    }

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(20)
    }

    #[test]
    fn tool_gets_clean_environment_and_input() {
        let finished =
            run(shell("read line; env >&2; echo \"$line\" >&2"), "sh", Some(b"hello\n"), soon())
                .unwrap();
        let stderr = String::from_utf8(finished.stderr).unwrap();
        let mut lines: Vec<&str> = stderr
            .lines()
            .filter(|line| !line.starts_with("_=") && !line.starts_with("PWD="))
            .collect();
        lines.sort_unstable();
        assert_eq!(lines, ["LC_ALL=C", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "hello"]);
    }

    #[test]
    fn long_error_output_is_truncated() {
        let finished = run(shell("head -c 1000000 /dev/zero >&2"), "sh", None, soon()).unwrap();
        assert!(finished.status.success());
        assert_eq!(finished.stderr.len(), MAX_STDERR_BYTES);
    }

    #[test]
    fn process_group_is_killed_at_deadline() {
        let result = run(
            shell("sleep 600 & sleep 600"),
            "sh",
            None,
            Instant::now() + Duration::from_millis(200),
        );
        assert!(matches!(result, Err(HostCallError::Deadline)));
    }

    #[test]
    fn background_process_does_not_delay_result() {
        let finished = run(shell("sleep 200 & echo done >&2"), "sh", None, soon()).unwrap();
        assert_eq!(finished.stderr, b"done\n");
    }

    #[test]
    fn failure_includes_tool_and_output() {
        let finished =
            run(shell("echo \"usermod: no 'x'\" >&2; exit 6"), "usermod", None, soon()).unwrap();
        let error = failure(&finished, &ToolCommand::new("usermod", ["x"]));
        assert!(matches!(error, HostCallError::InvalidArgument(_)));
        assert_eq!(error.to_string(), "`usermod` exited with code 6: usermod: no 'x'");
        let finished = run(shell("kill -9 $$"), "useradd", None, soon()).unwrap();
        let error = failure(&finished, &ToolCommand::new("useradd", ["x"]));
        assert!(
            matches!(error, HostCallError::Other(_))
                && error.to_string() == "`useradd` was killed by signal 9"
        );
    }

    #[test]
    fn password_tool_output_is_hidden() {
        let finished =
            run(shell("cat >&2; exit 1"), "chpasswd", Some(b"web:$6$abc$0123456789\n"), soon())
                .unwrap();
        let error = failure(&finished, &ToolCommand::password("web", false));
        assert_eq!(error.to_string(), "`chpasswd` exited with code 1");
    }
}
