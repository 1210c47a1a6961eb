//! A worker as the main process sees it: a child that is killed when it takes too long or too much
//! memory.

use std::io::{self, BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdin, ChildStdout, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use host_base::subprocess::OwnedChild;

use super::serve::{OVERHEAD_BYTES, ROLE_ARGUMENT};
use super::wire;
use crate::limits::HOSTCALL_BYTES;

/// Maximum size of a worker's message, and of the values in it, in bytes. wasmtime stops an honest
/// worker's guest before that.
pub(super) const MAX_MESSAGE_BYTES: usize = 2 * HOSTCALL_BYTES;

/// Interval at which the supervising thread checks the clocks and the memory.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);

/// Copies of its code that a worker has while it loads: the message, its content, and the mapping.
const CODE_COPIES: u64 = 3;

/// Time that a worker may take for its next message.
#[derive(Debug, Clone, Copy)]
pub(super) struct Allowance {
    pub(super) until: Instant,
    /// Processor time that the worker may have used since its start.
    pub(super) processor_time: Option<Duration>,
}

/// Reason why a worker sent no message.
#[derive(Debug, thiserror::Error)]
pub(super) enum WorkerFailure {
    #[error("its worker process did not answer in time")]
    Overdue,
    #[error("its worker process used more than its memory limit")]
    OutOfMemory,
    #[error("its worker process sent more than {MAX_MESSAGE_BYTES} bytes at once")]
    TooLarge,
    #[error("its worker process crashed{}", .0.map(|status| format!(" ({status})")).unwrap_or_default())]
    Crashed(Option<ExitStatus>),
}

/// The limits that the supervising thread enforces.
struct WorkerLimits {
    /// Set while this process waits for the worker.
    allowance: Mutex<Option<Allowance>>,
    memory_bytes: AtomicU64,
}

/// A running worker. Dropping it kills the process, and waits for its end.
pub(super) struct WorkerProcess {
    id: u32,
    input: ChildStdin,
    output: BufReader<ChildStdout>,
    limits: Arc<WorkerLimits>,
    /// The thread ends the worker when the sender is dropped.
    supervisor: Option<(mpsc::Sender<()>, JoinHandle<WorkerFailure>)>,
}

impl WorkerProcess {
    /// Starts `program` as a worker, with a limit of `memory_bytes` for its guests.
    pub(super) fn start(program: &Path, memory_bytes: usize) -> io::Result<Self> {
        let mut command = command(program, memory_bytes);
        let limits = Arc::new(WorkerLimits {
            allowance: Mutex::default(),
            memory_bytes: AtomicU64::new((memory_bytes as u64).saturating_add(OVERHEAD_BYTES)),
        });
        let watched = Arc::clone(&limits);
        let (stop, stopped) = mpsc::channel();
        let (report_start, started) = mpsc::channel();

        // The kernel kills a worker when the thread that has started it ends.
        let run = move || {
            let mut child = match command.spawn() {
                Ok(child) => OwnedChild(child),
                Err(error) => {
                    let _ = report_start.send(Err(error));
                    return WorkerFailure::Crashed(None);
                }
            };
            let input = child.0.stdin.take().expect("stdin is a pipe");
            let output = child.0.stdout.take().expect("stdout is a pipe");
            let _ = report_start.send(Ok((child.0.id(), input, output)));
            supervise(child, &watched, &stopped)
        };
        let thread =
            thread::Builder::new().name("worker".into()).stack_size(128 << 10).spawn(run)?;

        let (id, input, output) = started.recv().map_err(io::Error::other)??;
        let output = BufReader::new(output);
        Ok(Self { id, input, output, limits, supervisor: Some((stop, thread)) })
    }

    /// Raises the memory limit by what loading `code_bytes` of machine code takes.
    pub(super) fn make_room_for_code(&self, code_bytes: usize) {
        self.limits.memory_bytes.fetch_add(CODE_COPIES * code_bytes as u64, Ordering::Relaxed);
    }

    /// Sends `message`, and returns the worker's next message. After an error, the worker has ended.
    pub(super) fn exchange(
        &mut self,
        message: &[u8],
        allowance: Allowance,
    ) -> Result<Vec<u8>, WorkerFailure> {
        if Instant::now() >= allowance.until {
            self.stop();
            return Err(WorkerFailure::Overdue);
        }

        self.set_allowance(Some(allowance));
        let sent = self.input.write_all(message);
        let reply = sent.and_then(|()| wire::receive(&mut self.output, MAX_MESSAGE_BYTES));
        self.set_allowance(None);

        reply.map_err(|error| {
            let failure = self.stop();
            if error.kind() == io::ErrorKind::InvalidData {
                WorkerFailure::TooLarge
            } else {
                failure
            }
        })
    }

    /// Returns the processor time that the worker has used.
    pub(super) fn processor_time(&self) -> Duration {
        processor_time(self.id)
    }

    fn set_allowance(&self, allowance: Option<Allowance>) {
        *self.limits.allowance.lock().unwrap_or_else(PoisonError::into_inner) = allowance;
    }

    fn stop(&mut self) -> WorkerFailure {
        let ended = self.supervisor.take().and_then(|(stop, thread)| {
            drop(stop);
            thread.join().ok()
        });
        ended.unwrap_or(WorkerFailure::Crashed(None))
    }
}

impl Drop for WorkerProcess {
    fn drop(&mut self) {
        self.stop();
    }
}

#[expect(clippy::disallowed_methods, reason = "this executable, started again as a worker")]
fn command(program: &Path, memory_bytes: usize) -> Command {
    let mut command = Command::new(program);
    command.arg(ROLE_ARGUMENT).arg(memory_bytes.to_string()).current_dir("/");
    // The static program's allocator would reserve 1 GiB at once, which counts as used memory.
    command.env_clear().env("MIMALLOC_ARENA_RESERVE", "32MiB");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    command
}

/// Kills `child` when it exceeds its limits, or when its owner stops it.
fn supervise(
    mut child: OwnedChild,
    limits: &WorkerLimits,
    stopped: &mpsc::Receiver<()>,
) -> WorkerFailure {
    while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        // The worker's own `RLIMIT_DATA` begins only after loading, and native code can get past it.
        match used_memory(child.0.id()) {
            Some(used) if used <= limits.memory_bytes.load(Ordering::Relaxed) => {}
            Some(_) => return WorkerFailure::OutOfMemory,
            None => break,
        }

        let allowance = limits.allowance.lock().unwrap_or_else(PoisonError::into_inner);
        let is_overdue = allowance.is_some_and(|allowance| {
            Instant::now() >= allowance.until
                || allowance.processor_time.is_some_and(|most| processor_time(child.0.id()) > most)
        });
        if is_overdue {
            return WorkerFailure::Overdue;
        }
    }

    // A worker that has crashed keeps its own status.
    let _ = child.0.kill();
    WorkerFailure::Crashed(child.0.wait().ok())
}

/// Returns the bytes that a process holds in memory, swap and page tables. Zero without `/proc`.
/// `None` once its first thread has ended, because the kernel then shows nothing of the others.
#[expect(clippy::disallowed_methods, reason = "a child of this process")]
fn used_memory(process: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
    if status.contains("\nState:\tZ") {
        return None;
    }

    let kibibytes = status.lines().filter_map(|line| match line.split_once(':')? {
        ("RssAnon" | "VmSwap" | "VmPTE", size) => size.trim().strip_suffix(" kB")?.parse().ok(),
        _ => None::<u64>,
    });
    Some(kibibytes.sum::<u64>() << 10)
}

#[cfg(target_os = "linux")]
fn processor_time(process: u32) -> Duration {
    let clock = nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(process.cast_signed()));
    clock.and_then(nix::time::clock_gettime).map(Duration::from).unwrap_or_default()
}

/// Other systems limit only the time that passes.
#[cfg(not(target_os = "linux"))]
fn processor_time(_: u32) -> Duration {
    Duration::ZERO
}
