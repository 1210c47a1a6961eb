//! Limits on all calls of one foreign module in one run.
//!
//! A module decides how often the host calls it, for example once for each of its assets, and the
//! run keeps many of its answers. So the limits of a single call do not bound the run.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::error::Fault;

/// Size of an answer that each instance may give, in bytes. The manifest decides the number of
/// instances whose answers a run keeps.
pub(super) const FREE_ANSWER_BYTES: usize = 32 << 10;

/// Bytes by which the largest answers of all instances together may exceed [`FREE_ANSWER_BYTES`].
const SHARED_ANSWER_BYTES: usize = 64 << 20;

/// Time of all definition calls together, as a multiple of the deadline of one call.
const DEFINITION_TIME_FACTOR: u32 = 60;

pub(super) struct RunBudget {
    definition_time: Duration,
    used: Mutex<Used>,
}

#[derive(Default)]
struct Used {
    answer_bytes: usize,
    definition_time: Duration,
}

impl RunBudget {
    pub(super) fn new(definition_deadline: Duration) -> Self {
        let definition_time = definition_deadline * DEFINITION_TIME_FACTOR;
        Self { definition_time, used: Mutex::default() }
    }

    /// Begins the next run.
    pub(super) fn renew(&self) {
        *self.used() = Used::default();
    }

    /// Takes `bytes` for an answer. Takes nothing if they are not left.
    pub(super) fn take_answer_bytes(&self, bytes: usize) -> Result<(), Fault> {
        let mut used = self.used();
        if bytes > SHARED_ANSWER_BYTES - used.answer_bytes {
            return Err(Fault::AllAnswers { limit: SHARED_ANSWER_BYTES });
        }
        used.answer_bytes += bytes;
        Ok(())
    }

    /// Returns the time that is left for definition calls. Fails if there is none.
    pub(super) fn definition_time_left(&self) -> Result<Duration, Fault> {
        let left = self.definition_time.saturating_sub(self.used().definition_time);
        if left.is_zero() {
            return Err(Fault::AllDefinitions { limit_s: self.definition_time.as_secs() });
        }
        Ok(left)
    }

    pub(super) fn spend_definition_time(&self, time: Duration) {
        self.used().definition_time += time;
    }

    fn used(&self) -> MutexGuard<'_, Used> {
        self.used.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
