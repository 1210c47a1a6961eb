//! Deadlines for built-in components, based on wasmtime epochs.

use std::time::{Duration, Instant};

use wasmtime::{EngineWeak, Store, UpdateDeadline};

/// Interval at which running guests check the clock.
const TICK_INTERVAL: Duration = Duration::from_millis(10);

/// Starts the thread that ticks for `engine`. The thread ends when the engine is dropped.
pub(super) fn start_ticking(engine: EngineWeak) -> std::io::Result<()> {
    let tick = move || {
        while let Some(engine) = engine.upgrade() {
            engine.increment_epoch();
            drop(engine);
            std::thread::sleep(TICK_INTERVAL);
        }
    };
    std::thread::Builder::new().name("epoch".into()).stack_size(64 << 10).spawn(tick).map(drop)
}

/// Interrupts guest code in `store` at the first tick after `deadline`. The clock decides, not the
/// number of ticks, because ticks can be late on a busy machine.
pub(super) fn set_deadline<T: 'static>(store: &mut Store<T>, deadline: Instant) {
    store.epoch_deadline_callback(move |_| {
        Ok(if Instant::now() >= deadline {
            UpdateDeadline::Interrupt
        } else {
            UpdateDeadline::Continue(1)
        })
    });
    store.set_epoch_deadline(1);
}

/// Returns the processor time that this thread has used.
pub(super) fn processor_time() -> Duration {
    cpu_time::ThreadTime::try_now().map(|time| time.as_duration()).unwrap_or_default()
}

/// Interrupts a pure function once it has used `limit` of this thread's processor time, so that a busy
/// machine gives the same result. `excused` returns the time that does not count.
pub(super) fn limit_processor_time<T: 'static>(
    store: &mut Store<T>,
    limit: Duration,
    excused: fn(&T) -> Duration,
) {
    // Most calls end before the first tick, and need no reading of the clock.
    let mut first = None;
    store.epoch_deadline_callback(move |store| {
        let used = processor_time().saturating_sub(excused(store.data()));
        let is_over = used.saturating_sub(*first.get_or_insert(used)) >= limit;
        Ok(if is_over { UpdateDeadline::Interrupt } else { UpdateDeadline::Continue(1) })
    });
    store.set_epoch_deadline(1);
}
