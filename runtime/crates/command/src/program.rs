//! Runs a program of the operator outside any sandbox: for `runtime run`, and for a step.

use std::io::{self, Read as _, Write as _};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use crate::interrupts::{Interrupts, POLL_INTERVAL};

/// Bytes of the output that are kept.
const MAX_OUTPUT_BYTES: usize = 4 << 20;

/// Time in which the output must end after the program. A daemon may keep it open.
const OUTPUT_GRACE: Duration = Duration::from_millis(500);

pub struct ProgramEnd {
    /// Standard output and standard error.
    pub output: String,
    /// Reason why it has failed, if it has.
    pub failure: Option<String>,
}

/// Runs the command. A signal or the timeout kills its process group.
pub fn run(
    command: Command,
    stdin: Option<String>,
    timeout: Duration,
    interrupts: &Interrupts,
) -> ProgramEnd {
    let program = command.get_program().to_string_lossy().into_owned();
    try_run(command, stdin, timeout, interrupts).unwrap_or_else(|error| ProgramEnd {
        output: String::new(),
        failure: Some(format!("cannot run `{program}`: {error}")),
    })
}

fn try_run(
    mut command: Command,
    stdin: Option<String>,
    timeout: Duration,
    interrupts: &Interrupts,
) -> io::Result<ProgramEnd> {
    let (mut reader, writer) = io::pipe()?;
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child =
        command.stdin(Stdio::piped()).stdout(writer.try_clone()?).stderr(writer).spawn()?;
    // The command has this process's ends of the pipe.
    drop(command);
    let input = child.stdin.take().zip(stdin);
    std::thread::spawn(move || input.map(|(mut pipe, text)| pipe.write_all(text.as_bytes())));
    let (sender, chunks) = mpsc::channel();
    std::thread::spawn(move || {
        let (mut buffer, mut total) = ([0; 8192], 0);
        while let Ok(count @ 1..) = reader.read(&mut buffer) {
            if total <= MAX_OUTPUT_BYTES {
                total += count;
                let _ = sender.send(buffer[..count].to_vec());
            }
        }
    });
    let (deadline, seen) = (Instant::now() + timeout, interrupts.count());
    let failure = loop {
        let reason = match child.try_wait()? {
            Some(status) if status.success() => break None,
            Some(status) => {
                break Some(match status.code() {
                    Some(code) => format!("the command exited with code {code}"),
                    None => format!("the command ended with {status}"),
                });
            }
            None if interrupts.count() > seen => "the command was interrupted".to_owned(),
            None if Instant::now() > deadline => {
                format!("the command was killed after {}", runtime_report::duration(timeout))
            }
            None => {
                std::thread::sleep(POLL_INTERVAL);
                continue;
            }
        };
        kill(&mut child)?;
        break Some(reason);
    };
    let end = Instant::now() + OUTPUT_GRACE;
    let next = || chunks.recv_timeout(end.saturating_duration_since(Instant::now())).ok();
    let mut output = Vec::from_iter(std::iter::from_fn(next).flatten());
    if output.len() > MAX_OUTPUT_BYTES {
        output.extend(b"\n(the rest of the output is left out)");
    }
    Ok(ProgramEnd { output: String::from_utf8_lossy(&output).into_owned(), failure })
}

fn kill(child: &mut Child) -> io::Result<()> {
    #[cfg(unix)]
    let _ = rustix::process::kill_process_group(
        rustix::process::Pid::from_child(child),
        rustix::process::Signal::KILL,
    );
    child.kill().and_then(|()| child.wait()).map(drop)
}
