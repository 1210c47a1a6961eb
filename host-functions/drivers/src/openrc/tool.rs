//! Runs OpenRC's own tools.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Output, Stdio};
use std::time::Instant;

use host_base::system_tool::{self, AtDeadline, SYSTEM_PATH, StartedTool};

use super::OpenrcError;

/// Maximum size of the error output kept from a tool, in bytes.
const MAX_STDERR_BYTES: usize = 2_048;

/// Runs a tool and waits for it. Returns `None` if it exits with 0, or else the end of its error
/// output.
///
/// Processes that the tool leaves behind keep running: they are the service. A daemon may also
/// keep the error stream open, so the stream is not read to its end.
pub fn run(
    program: &str,
    arguments: &[&str],
    deadline: Instant,
) -> Result<Option<String>, OpenrcError> {
    let mut command = system_tool::command(
        program,
        &format!("/usr/local/sbin:/usr/local/bin:{SYSTEM_PATH}"),
        "C",
    );
    command
        .args(arguments)
        .current_dir("/")
        .process_group(0)
        .stdout(Stdio::null())
        .stderr(Stdio::piped());
    let output =
        StartedTool::new(&mut command).and_then(|tool| tool.wait(deadline, AtDeadline::KillTool));
    let Output { status, stderr, .. } = output.map_err(|source| match source.kind() {
        io::ErrorKind::TimedOut => OpenrcError::Deadline,
        _ => OpenrcError::System { failed_step: "running a program of OpenRC", source },
    })?;
    let text = String::from_utf8_lossy(&stderr[stderr.len().saturating_sub(MAX_STDERR_BYTES)..]);
    let lines: Vec<_> = text
        .lines()
        .map(|line| line.trim().trim_start_matches("* "))
        .filter(|line| !line.is_empty())
        .collect();
    Ok((!status.success())
        .then(|| if lines.is_empty() { status.to_string() } else { lines.join("; ") }))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(10)
    }

    fn shell(script: &str, deadline: Instant) -> Result<Option<String>, OpenrcError> {
        run("/bin/sh", &["-c", script], deadline)
    }

    #[test]
    fn failed_tool_returns_error_output() {
        assert!(matches!(shell("echo ignored; echo warning >&2", soon()), Ok(None)));
        let stderr =
            shell("echo ' * demo failed to start' >&2; echo why >&2; exit 3", soon()).unwrap();
        assert_eq!(stderr.as_deref(), Some("demo failed to start; why"));
        assert_eq!(shell("exit 3", soon()).unwrap().as_deref(), Some("exit status: 3"));
        let truncated =
            shell("head -c 1000000 /dev/zero | tr '\\0' x >&2; echo end >&2; exit 1", soon())
                .unwrap()
                .unwrap();
        assert!(
            truncated.ends_with("xx; end") || truncated.ends_with("xxend"),
            "{} bytes",
            truncated.len()
        );
        assert!(truncated.len() <= MAX_STDERR_BYTES + 2);
        assert!(matches!(run("/nonexistent", &[], soon()), Err(OpenrcError::System { .. })));
    }

    #[test]
    fn background_process_outlives_tool() {
        let directory = tempfile::tempdir().unwrap();
        let [go, done] = ["go", "done"].map(|name| directory.path().join(name));
        let script = format!(
            "(until [ -e {} ] || [ ! -d {} ]; do sleep 0.01; done; touch {}) & exit 0",
            go.display(),
            directory.path().display(),
            done.display()
        );
        assert!(matches!(shell(&script, soon()), Ok(None)));
        std::fs::write(go, "").unwrap();
        let deadline = soon();
        while !done.exists() {
            assert!(Instant::now() < deadline, "the background process has ended");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    #[test]
    fn tool_is_killed_at_deadline() {
        let deadline = Instant::now() + Duration::from_millis(100);
        assert!(matches!(shell("sleep 600", deadline), Err(OpenrcError::Deadline)));
    }
}
