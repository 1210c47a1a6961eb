//! Limits on the cost of evaluation.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Time for all work whose steps cannot be counted, such as compiling patterns and listing
/// directories.
const MAX_UNCOUNTED_TIME: Duration = Duration::from_secs(60);

/// A number of steps that several evaluations share. One step is a node of an expression, 64 bytes
/// of a new value, or one byte searched by a regular expression.
#[derive(Debug)]
pub struct Budget {
    remaining: AtomicU64,
    limit: u64,
    spent_micros: AtomicU64,
}

impl Budget {
    /// Budget of a whole manifest on the controller. Takes seconds, not minutes.
    pub const MANIFEST: u64 = 10_000_000;

    /// Budget of all expressions of a catalog on the node.
    pub const NODE: u64 = 20_000_000;

    pub fn new(steps: u64) -> Self {
        Self { remaining: AtomicU64::new(steps), limit: steps, spent_micros: AtomicU64::new(0) }
    }

    /// Returns the result of work whose steps cannot be counted.
    pub fn time<T>(&self, work: impl FnOnce() -> T) -> Result<T, String> {
        if Duration::from_micros(self.spent_micros.load(Ordering::Relaxed)) > MAX_UNCOUNTED_TIME {
            return Err(format!(
                "patterns and lists of files exceed the limit of {} s",
                MAX_UNCOUNTED_TIME.as_secs()
            ));
        }
        let started = Instant::now();
        let result = work();
        self.spent_micros.fetch_add(
            u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX),
            Ordering::Relaxed,
        );
        Ok(result)
    }

    /// Takes steps from the budget.
    pub fn spend(&self, steps: u64) -> Result<(), String> {
        let taken = self.remaining.try_update(Ordering::Relaxed, Ordering::Relaxed, |remaining| {
            remaining.checked_sub(steps)
        });
        taken
            .map(|_| ())
            .map_err(|_| format!("evaluation exceeds the limit of {} steps", self.limit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uncounted_work_ends_at_its_limit() {
        let budget = Budget::new(1);
        assert_eq!(budget.time(|| 1), Ok(1));
        budget.spent_micros.store(61_000_000, Ordering::Relaxed);
        assert!(budget.time(|| 1).is_err());
    }
}
