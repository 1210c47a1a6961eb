//! The WASI of a guest in a worker: no files, no variables and no network.

use std::time::Duration;

use wasmtime_wasi::p2::pipe::MemoryOutputPipe;
use wasmtime_wasi::{Deterministic, HostMonotonicClock, HostWallClock, WasiCtx};

use super::protocol::InstanceKind;

/// Maximum size of the standard error of one instance, in bytes.
const MAX_STDERR_BYTES: usize = 16 << 20;

/// Number of its last bytes that a trap shows.
const SHOWN_STDERR_BYTES: usize = 240;

/// The standard error of a guest, in which many languages say why they have trapped.
#[derive(Clone)]
pub(super) struct Stderr(MemoryOutputPipe);

impl Stderr {
    pub(super) fn new() -> Self {
        Self(MemoryOutputPipe::new(MAX_STDERR_BYTES))
    }

    /// Returns the end of the text, in one line. `None` if the guest has written nothing.
    pub(super) fn last_words(&self) -> Option<String> {
        let bytes = self.0.contents();
        let end = String::from_utf8_lossy(&bytes[bytes.len().saturating_sub(SHOWN_STDERR_BYTES)..]);
        let words: Vec<_> = end.split_whitespace().collect();
        (!words.is_empty()).then(|| words.join(" "))
    }
}

/// Returns the context of an instance. For definitions, its clocks and random numbers are the same
/// on every machine.
pub(super) fn context(kind: InstanceKind, stderr: &Stderr) -> WasiCtx {
    let mut builder = WasiCtx::builder();
    builder.max_random_size(1 << 20).stderr(stderr.0.clone());
    builder.allow_tcp(false).allow_udp(false).allow_ip_name_lookup(false);

    if let InstanceKind::Definition = kind {
        let numbers = || Deterministic::new((0..=u8::MAX).collect());
        builder.secure_random(numbers()).insecure_random(numbers()).insecure_random_seed(0);
        builder.wall_clock(StoppedClock).monotonic_clock(StoppedClock);
    }
    builder.build()
}

struct StoppedClock;

impl HostWallClock for StoppedClock {
    fn resolution(&self) -> Duration {
        Duration::from_secs(1)
    }

    fn now(&self) -> Duration {
        Duration::ZERO
    }
}

impl HostMonotonicClock for StoppedClock {
    fn resolution(&self) -> u64 {
        1
    }

    fn now(&self) -> u64 {
        0
    }
}
