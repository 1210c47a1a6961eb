//! Limits the number of queries in sandboxes at one time. Sixteen on one processor would all reach their time limits together.

use std::sync::{Condvar, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// A sandbox waits for the kernel during about half of its start.
const SLOTS_PER_PROCESSOR: usize = 2;

/// After this time a query no longer counts. A query that waits for a server must not hold up all others.
const LEASE: Duration = Duration::from_secs(10);

static SLOTS: LazyLock<Slots> = LazyLock::new(|| {
    Slots::new(
        std::thread::available_parallelism().map_or(1, usize::from) * SLOTS_PER_PROCESSOR,
        LEASE,
    )
});

/// Waits for a free slot, at most until `deadline`.
pub fn take(deadline: Instant) -> Slot<'static> {
    SLOTS.take(deadline)
}

struct Slots {
    count: usize,
    lease: Duration,
    /// The end of each lease, the earliest first.
    leases: Mutex<Vec<Instant>>,
    freed: Condvar,
}

/// A slot that is taken until the value is dropped.
pub struct Slot<'s> {
    slots: &'s Slots,
    lease_end: Instant,
}

impl Slots {
    fn new(count: usize, lease: Duration) -> Self {
        Self { count, lease, leases: Mutex::default(), freed: Condvar::new() }
    }

    fn leases(&self) -> MutexGuard<'_, Vec<Instant>> {
        self.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, deadline: Instant) -> Slot<'_> {
        let mut leases = self.leases();
        loop {
            let now = Instant::now();
            leases.retain(|end| *end > now);
            if leases.len() < self.count || now >= deadline {
                leases.push(now + self.lease);
                return Slot { slots: self, lease_end: now + self.lease };
            }
            let wait = leases[0].min(deadline) - now;
            leases =
                self.freed.wait_timeout(leases, wait).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

impl Drop for Slot<'_> {
    fn drop(&mut self) {
        let mut leases = self.slots.leases();
        if let Some(own) = leases.iter().position(|end| *end == self.lease_end) {
            leases.remove(own);
        }
        self.slots.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[test]
    fn holders_never_exceed_the_slots() {
        let slots = Slots::new(2, HOUR);
        std::thread::scope(|scope| {
            for _ in 0..16 {
                scope.spawn(|| {
                    let _slot = slots.take(Instant::now() + HOUR);
                    std::thread::sleep(Duration::from_millis(5));
                    assert!(slots.leases().len() <= 2);
                });
            }
        });
    }

    #[test]
    fn stuck_holder_loses_its_slot() {
        let slots = Slots::new(1, Duration::from_millis(5));
        let [stuck, next] = [(); 2].map(|()| slots.take(Instant::now() + HOUR));
        assert_eq!(*slots.leases(), [next.lease_end]);
        drop(stuck);
    }
}
