//! Signals during `apply`: the run finishes the resources in progress and reports.

use std::io::{self, Write as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::thread;

use host_base::interrupt::Interrupt;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::exit::Exit;

const INTERRUPT_NOTICE: &str =
    "interrupted: the resources in progress finish first; interrupt again to end their commands\n";

/// True while signals end the process at once, although they are forwarded.
static HAS_DEFAULT_EFFECT: AtomicBool = AtomicBool::new(false);

/// Calls `work`, which changes nothing and cannot be interrupted in another way.
pub fn with_default_effect<T>(work: impl FnOnce() -> T) -> T {
    HAS_DEFAULT_EFFECT.store(true, Ordering::SeqCst);
    let result = work();
    HAS_DEFAULT_EFFECT.store(false, Ordering::SeqCst);
    result
}

/// Handler for the signals that end a run. They have their usual effect again once this value is
/// dropped.
pub struct Interruptions {
    first: Arc<AtomicI32>,
    is_over: Arc<AtomicBool>,
}

impl Interruptions {
    /// Passes signals to `interrupt`. The third one ends the process at once. `nohup` keeps its
    /// effect: SIGHUP stays ignored.
    pub fn forward_to(interrupt: &Arc<Interrupt>) -> io::Result<Self> {
        let mut signals = Signals::new([SIGINT, SIGTERM])?;
        if !ignores_hangup()? {
            signals.add_signal(SIGHUP)?;
        }
        let first = Arc::new(AtomicI32::new(0));
        let is_over = Arc::new(AtomicBool::new(false));
        let noted = Arc::clone(&first);
        let over = Arc::clone(&is_over);
        let interrupt = Arc::clone(interrupt);
        thread::Builder::new().name("signals".into()).spawn(move || {
            for (number, signal) in signals.forever().enumerate() {
                match number {
                    _ if over.load(Ordering::SeqCst)
                        || HAS_DEFAULT_EFFECT.load(Ordering::SeqCst) =>
                    {
                        drop(emulate_default_handler(signal))
                    }
                    0 => {
                        noted.store(signal, Ordering::SeqCst);
                        // The terminal may be gone.
                        let _ = io::stderr().write_all(INTERRUPT_NOTICE.as_bytes());
                    }
                    1 => {}
                    _ => drop(emulate_default_handler(signal)),
                }
                interrupt.request();
            }
        })?;
        Ok(Self { first, is_over })
    }

    /// Returns the exit code for the first signal, or `None` if there was none.
    pub fn exit(&self) -> Option<Exit> {
        match self.first.load(Ordering::SeqCst) {
            SIGHUP => Some(Exit::HungUp),
            SIGINT => Some(Exit::Interrupted),
            SIGTERM => Some(Exit::Terminated),
            _ => None,
        }
    }
}

impl Drop for Interruptions {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::SeqCst);
    }
}

/// Returns true if the caller of this program, such as `nohup`, has made it ignore SIGHUP.
#[expect(clippy::disallowed_methods, reason = "reads the kernel's own list of ignored signals")]
fn ignores_hangup() -> io::Result<bool> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let ignored = status
        .lines()
        .find_map(|line| u64::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    // The first bit is signal 1, SIGHUP.
    Ok(ignored.is_some_and(|ignored| ignored & 1 == 1))
}
