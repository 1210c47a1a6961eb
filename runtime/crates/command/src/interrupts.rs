//! Counts Ctrl-C, for commands that pass it on to hosts and programs.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// Interval at which waits look for Ctrl-C.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Number of SIGINT and SIGTERM so far. The third one ends the process.
#[derive(Clone, Default)]
pub struct Interrupts(pub Arc<AtomicUsize>);

impl Interrupts {
    /// Starts to count. The first signal prints `notice`. On Windows, Ctrl-C ends the process.
    pub fn watch(notice: &'static str) -> Self {
        let interrupts = Self::default();
        #[cfg(unix)]
        {
            use signal_hook::consts::{SIGINT, SIGTERM};
            let count = Arc::clone(&interrupts.0);
            // Without the handler, the signals end the process as usual.
            let signals = signal_hook::iterator::Signals::new([SIGINT, SIGTERM]);
            std::thread::spawn(move || {
                for signal in signals.ok()?.forever() {
                    match count.fetch_add(1, Ordering::SeqCst) {
                        0 => drop(std::io::Write::write_all(
                            &mut std::io::stderr(),
                            notice.as_bytes(),
                        )),
                        1 => {}
                        _ => drop(signal_hook::low_level::emulate_default_handler(signal)),
                    }
                }
                Some(())
            });
        }
        #[cfg(not(unix))]
        let _ = notice;
        interrupts
    }

    pub fn count(&self) -> usize {
        self.0.load(Ordering::SeqCst)
    }

    /// Calls `work`, during which a signal ends the process.
    pub fn with_default_effect<T>(&self, work: impl FnOnce() -> T) -> T {
        const FATAL_COUNT: usize = 2;
        self.0.fetch_add(FATAL_COUNT, Ordering::SeqCst);
        let result = work();
        self.0.fetch_sub(FATAL_COUNT, Ordering::SeqCst);
        result
    }

    /// Sleeps, and returns false if a signal ends that early.
    pub fn sleep(&self, time: Duration) -> bool {
        let before = self.count();
        let end = Instant::now() + time;
        while self.count() == before && Instant::now() < end {
            std::thread::sleep(POLL_INTERVAL);
        }
        self.count() == before
    }
}
