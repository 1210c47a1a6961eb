//! Runs a program of the operator outside any sandbox: for `runtime run`, and for a step.

use std::io::{self, IsTerminal, Read as _, Write};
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
    /// True if `output` lacks the end.
    pub is_cut: bool,
    /// Reason why it has failed, if it has.
    pub failure: Option<String>,
}

/// An output of this process. A file or a pipe gets the exact bytes, and a terminal gets no control characters.
pub struct EscapedOnTerminal<W>(pub W);

impl<W: Write + IsTerminal> Write for EscapedOnTerminal<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.0.is_terminal() {
            return self.0.write(bytes);
        }
        let text = String::from_utf8_lossy(bytes).replace('\t', "    ");
        let lines: Vec<_> = text.split('\n').map(host_access::text::escape).collect();
        self.0.write_all(lines.join("\n").as_bytes()).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// Runs the command, and collects its output. A signal or the timeout kills its process group.
pub fn run(
    command: Command,
    stdin: Option<String>,
    timeout: Duration,
    interrupts: &Interrupts,
) -> ProgramEnd {
    let mut output = Vec::new();
    let collect = |_, piece: &[u8]| {
        if output.len() <= MAX_OUTPUT_BYTES {
            output.extend(piece);
        }
        Ok(())
    };
    let failure = watch(command, stdin, timeout, interrupts, false, collect).err();
    let is_cut = output.len() > MAX_OUTPUT_BYTES;
    ProgramEnd { output: String::from_utf8_lossy(&output).into_owned(), is_cut, failure }
}

/// Like [`run`], but passes all output on to the outputs of this process.
pub fn stream(
    command: Command,
    stdin: Option<String>,
    timeout: Duration,
    interrupts: &Interrupts,
) -> ProgramEnd {
    let pass_on = |is_stderr, piece: &[u8]| {
        if is_stderr {
            EscapedOnTerminal(io::stderr()).write_all(piece)
        } else {
            EscapedOnTerminal(io::stdout()).write_all(piece).and_then(|()| io::stdout().flush())
        }
    };
    let failure = watch(command, stdin, timeout, interrupts, true, pass_on).err();
    ProgramEnd { output: String::new(), is_cut: false, failure }
}

/// A piece of the output, after true if it is from a separate standard error.
type Piece = (bool, Vec<u8>);

fn start(
    mut command: Command,
    stdin: Option<String>,
    separates_stderr: bool,
) -> io::Result<(Child, mpsc::Receiver<Piece>)> {
    let (sender, pieces) = mpsc::sync_channel(1);
    let pipe = |is_stderr: bool| {
        let (mut reader, writer) = io::pipe()?;
        let sender = sender.clone();
        std::thread::spawn(move || {
            let mut buffer = vec![0; 64 << 10];
            while let Ok(count @ 1..) = reader.read(&mut buffer)
                && sender.send((is_stderr, buffer[..count].to_vec())).is_ok()
            {}
        });
        io::Result::Ok(writer)
    };
    let stdout = pipe(false)?;
    let stderr = if separates_stderr { pipe(true)? } else { stdout.try_clone()? };
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child = command.stdin(Stdio::piped()).stdout(stdout).stderr(stderr).spawn()?;
    let input = child.stdin.take().zip(stdin);
    std::thread::spawn(move || input.map(|(mut pipe, text)| pipe.write_all(text.as_bytes())));
    Ok((child, pieces))
}

/// Runs the command to its end, and gives its output to `write`. The error says why the command has failed.
fn watch(
    command: Command,
    stdin: Option<String>,
    timeout: Duration,
    interrupts: &Interrupts,
    separates_stderr: bool,
    mut write: impl FnMut(bool, &[u8]) -> io::Result<()>,
) -> Result<(), String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let failed = |error| format!("cannot run `{program}`: {error}");
    let mut write = |(is_stderr, piece): Piece| {
        write(is_stderr, &piece).map_err(|error| format!("cannot write the output: {error}"))
    };
    let (mut child, pieces) = start(command, stdin, separates_stderr).map_err(failed)?;
    let deadline = Instant::now() + timeout;
    let seen = interrupts.count();
    let result = loop {
        let goes_on = match child.try_wait().map_err(failed)? {
            Some(status) if status.success() => break Ok(()),
            Some(status) => {
                break Err(match status.code() {
                    Some(code) => format!("the command exited with code {code}"),
                    None => format!("the command ended with {status}"),
                });
            }
            None if interrupts.count() > seen => Err("the command was interrupted".to_owned()),
            None if Instant::now() > deadline => {
                Err(format!("the command was killed after {}", runtime_report::duration(timeout)))
            }
            None => match pieces.recv_timeout(POLL_INTERVAL) {
                Ok(piece) => write(piece),
                Err(_) => {
                    std::thread::sleep(Duration::from_millis(5));
                    Ok(())
                }
            },
        };
        if goes_on.is_err() {
            kill(&mut child).map_err(failed)?;
            break goes_on;
        }
    };
    // Only the wait for the program counts. A slow reader must still get the end of the output.
    let mut left = OUTPUT_GRACE;
    loop {
        let began = Instant::now();
        let Ok(piece) = pieces.recv_timeout(left) else { return result };
        let waited = began.elapsed().max(Duration::from_millis(1));
        write(piece)?;
        let Some(rest) = left.checked_sub(waited) else { return result };
        left = rest;
    }
}

fn kill(child: &mut Child) -> io::Result<()> {
    #[cfg(unix)]
    let _ = rustix::process::kill_process_group(
        rustix::process::Pid::from_child(child),
        rustix::process::Signal::KILL,
    );
    child.kill().and_then(|()| child.wait()).map(drop)
}
