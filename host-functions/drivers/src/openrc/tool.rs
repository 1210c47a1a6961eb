//! Runs OpenRC's own tools.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStderr, Stdio};
use std::time::{Duration, Instant};

use host_base::system_tool;

use super::OpenrcError;

/// Maximum size of the error output kept from a tool, in bytes.
const MAX_STDERR_BYTES: usize = 2_048;

/// Interval between checks if the tool has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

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
    let failed =
        |source| OpenrcError::System { failed_step: "running a program of OpenRC", source };
    let mut child = start(program, arguments).map_err(failed)?;
    let mut stderr = StderrTail::new(child.stderr.take()).map_err(failed)?;
    let Some(status) =
        system_tool::wait_until(&mut child, deadline, POLL_INTERVAL, || stderr.read())
            .map_err(failed)?
    else {
        // Not the process group: it may contain the service.
        let _ = child.kill();
        let _ = child.wait();
        return Err(OpenrcError::Deadline);
    };
    if status.success() {
        return Ok(None);
    }
    stderr.read();
    Ok(Some(stderr.message().unwrap_or_else(|| status.to_string())))
}

fn start(program: &str, arguments: &[&str]) -> io::Result<Child> {
    let mut command = system_tool::command(
        program,
        "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        "C",
    );
    command
        .args(arguments)
        .current_dir("/")
        .process_group(0)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
}

/// Last part of a tool's error output.
struct StderrTail {
    stream: Option<ChildStderr>,
    end: Vec<u8>,
}

impl StderrTail {
    fn new(stream: Option<ChildStderr>) -> io::Result<Self> {
        stream.iter().try_for_each(system_tool::set_nonblocking)?;
        Ok(Self { stream, end: Vec::new() })
    }

    /// Reads the available output without blocking, and keeps its last part.
    fn read(&mut self) {
        let Some(stream) = &self.stream else { return };
        let mut buffer = [0; 4_096];
        // Reads at most the capacity of a pipe, so that an endless writer cannot block this loop.
        for _ in 0..16 {
            match rustix::io::read(stream, &mut buffer) {
                Ok(length) if length > 0 => self.end.extend_from_slice(&buffer[..length]),
                _ => break,
            }
        }
        let surplus = self.end.len().saturating_sub(MAX_STDERR_BYTES);
        self.end.drain(..surplus);
    }

    fn message(&self) -> Option<String> {
        let text = String::from_utf8_lossy(&self.end);
        let lines: Vec<&str> = text
            .lines()
            .map(|line| line.trim().trim_start_matches("* "))
            .filter(|line| !line.is_empty())
            .collect();
        (!lines.is_empty()).then(|| lines.join("; "))
    }
}

#[cfg(test)]
mod tests {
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
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    #[test]
    fn tool_is_killed_at_deadline() {
        let deadline = Instant::now() + Duration::from_millis(100);
        assert!(matches!(shell("sleep 600", deadline), Err(OpenrcError::Deadline)));
    }
}
