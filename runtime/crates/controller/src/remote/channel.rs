//! Lines to and from one `ssh` process. No call waits beyond its limit.

use std::io::{self, BufWriter, Read, Write};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread;
use std::time::{Duration, Instant};

use host_base::subprocess::OwnedChild;
use zeroize::Zeroizing;

use super::RemoteError;
use super::answer::MemoryMeter;

/// Bytes of the standard error of `ssh` that are kept.
const MAX_STDERR_BYTES: usize = 64 << 10;

/// Time that `ssh` gets to end by itself.
const CLOSING_TIME: Duration = Duration::from_secs(1);

/// Interval at which a wait looks for Ctrl-C.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

type WriteJob = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// Limits of the answer to one request.
pub(super) struct AnswerLimits {
    time: Duration,
    deadline: Instant,
    memory_bytes: u64,
    meter: MemoryMeter,
    /// Number of interrupts that came before.
    seen_interrupts: usize,
}

impl AnswerLimits {
    /// Stops counting the lines so far, which the caller has dropped.
    pub(super) fn release_memory(&mut self) {
        self.meter = MemoryMeter::default();
    }
}

pub(super) struct Channel {
    child: OwnedChild,
    jobs: Option<Sender<WriteJob>>,
    write_error: Receiver<io::Error>,
    chunks: Receiver<Vec<u8>>,
    stderr: Receiver<Vec<u8>>,
    /// The standard error so far, after the last prompt.
    errors: Vec<u8>,
    /// A prompt to look for on standard error, and its answer until that is sent.
    prompt: Option<(&'static str, Option<Zeroizing<String>>)>,
    /// Bytes that have arrived, and the number of those that are consumed.
    received: Vec<u8>,
    consumed: usize,
    interrupts: Arc<AtomicUsize>,
}

impl Channel {
    pub(super) fn open(mut ssh: Command, interrupts: &Arc<AtomicUsize>) -> io::Result<Self> {
        // Ctrl-C must not end the connection over which the controller passes it on.
        #[cfg(unix)]
        std::os::unix::process::CommandExt::process_group(&mut ssh, 0);
        ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = OwnedChild(ssh.spawn()?);
        let mut stdin = BufWriter::new(child.0.stdin.take().expect("it is a pipe"));
        let mut stdout = child.0.stdout.take().expect("it is a pipe");
        let mut errors = child.0.stderr.take().expect("it is a pipe");
        let (jobs, job_queue) = mpsc::channel();
        let (error_sender, write_error) = mpsc::channel();
        let (chunk_sender, chunks) = mpsc::sync_channel(4);
        let (stderr_sender, stderr) = mpsc::channel();
        thread::Builder::new().spawn(move || {
            let write = |job: WriteJob| job(&mut stdin).and_then(|()| stdin.flush());
            job_queue.iter().try_for_each(write).or_else(|error| error_sender.send(error))
        })?;
        thread::Builder::new().spawn(move || {
            let mut buffer = vec![0; 64 << 10];
            while let Ok(count @ 1..) = stdout.read(&mut buffer)
                && chunk_sender.send(buffer[..count].to_vec()).is_ok()
            {}
        })?;
        thread::Builder::new().spawn(move || {
            let mut buffer = [0; 4096];
            let mut total = 0;
            while let Ok(count @ 1..) = errors.read(&mut buffer) {
                total += count;
                let _ = (total <= MAX_STDERR_BYTES)
                    .then(|| stderr_sender.send(buffer[..count].to_vec()));
            }
        })?;
        let jobs = Some(jobs);
        let interrupts = Arc::clone(interrupts);
        Ok(Self {
            child,
            jobs,
            write_error,
            chunks,
            stderr,
            errors: Vec::new(),
            prompt: None,
            received: Vec::new(),
            consumed: 0,
            interrupts,
        })
    }

    /// Queues something to write. If that fails, the connection ends, and a later read says why.
    pub(super) fn write(
        &self,
        job: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
    ) {
        let _ = self.jobs.as_ref().map(|jobs| jobs.send(Box::new(job)));
    }

    pub(super) fn write_line(&self, line: String) {
        let line = Zeroizing::new(line);
        self.write(move |stdin| writeln!(stdin, "{}", *line));
    }

    /// Makes later reads send the `password` when the `prompt` appears, and fail if it appears again.
    pub(super) fn answer_prompt(&mut self, prompt: &'static str, password: Zeroizing<String>) {
        self.prompt = Some((prompt, Some(password)));
    }

    pub(super) fn ignore_prompt(&mut self) {
        self.prompt = None;
    }

    fn look_for_prompt(&mut self) -> Result<(), RemoteError> {
        let Some((prompt, password)) = &mut self.prompt else { return Ok(()) };
        self.errors.extend(self.stderr.try_iter().flatten());
        let text = String::from_utf8_lossy(&self.errors);
        // `ssh -v` prints the command, and the option with it.
        if text.replace(&format!("-p {prompt}"), "").contains(*prompt) {
            self.errors.clear();
            let password = password.take().ok_or(RemoteError::WrongSudoPassword)?;
            self.write(move |stdin| writeln!(stdin, "{}", *password));
        }
        Ok(())
    }

    pub(super) fn limits(&self, time: Duration, memory_bytes: u64) -> AnswerLimits {
        let deadline = Instant::now() + time;
        let seen_interrupts = self.interrupts.load(Ordering::SeqCst);
        AnswerLimits {
            time,
            deadline,
            memory_bytes,
            meter: MemoryMeter::default(),
            seen_interrupts,
        }
    }

    /// Returns the next line without its end. After [`RemoteError::Interrupted`], reading can go on.
    pub(super) fn read_line(&mut self, limits: &mut AnswerLimits) -> Result<Vec<u8>, RemoteError> {
        let mut searched = self.consumed;
        loop {
            let interrupts = self.interrupts.load(Ordering::SeqCst);
            if std::mem::replace(&mut limits.seen_interrupts, interrupts) < interrupts {
                return Err(RemoteError::Interrupted);
            }
            if let Some(length) = self.received[searched..].iter().position(|byte| *byte == b'\n') {
                let start = std::mem::replace(&mut self.consumed, searched + length + 1);
                return Ok(self.received[start..searched + length].to_vec());
            }
            self.received.drain(..std::mem::take(&mut self.consumed));
            searched = self.received.len();
            if Instant::now() > limits.deadline {
                return Err(RemoteError::Silent(limits.time));
            }
            self.look_for_prompt()?;
            match self.chunks.recv_timeout(POLL_INTERVAL) {
                Ok(chunk) if limits.meter.fits(&chunk, limits.memory_bytes) => {
                    self.received.extend(chunk)
                }
                Ok(_) => return Err(RemoteError::TooLarge),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => return Err(self.closed()),
            }
        }
    }

    /// Returns the reason why the connection has ended.
    fn closed(&mut self) -> RemoteError {
        if let Some(error) = self
            .write_error
            .try_recv()
            .ok()
            .filter(|error| error.kind() != io::ErrorKind::BrokenPipe)
        {
            return RemoteError::Failed(format!("cannot send the bundle: {error}"));
        }
        // A proxy of `ssh` may keep the pipe open.
        let chunks = std::iter::from_fn(|| self.stderr.recv_timeout(CLOSING_TIME).ok());
        let stderr: Vec<_> = self.errors.drain(..).chain(chunks.flatten()).collect();
        RemoteError::Closed(String::from_utf8_lossy(&stderr).trim().to_owned())
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        self.jobs = None;
        let deadline = Instant::now() + CLOSING_TIME;
        while let Some(left) = deadline.checked_duration_since(Instant::now())
            && self.chunks.recv_timeout(left).is_ok()
        {}
        let _ = self.child.0.kill();
    }
}
