//! Bounds what a foreign module leaves for an undo: its steps, its entries in the log, and its copies of old contents.
//!
//! The module chooses all three. Without bounds it could fill the disk, or use up the room that other resources need.

use std::collections::BTreeMap;
use std::time::Duration;

use host_base::error::HostCallError;
use serde::{Deserialize, Serialize};

/// Maximum number of programs and requests that one resource may name for an undo.
const MAX_STEPS: usize = 128;

/// Maximum size of these steps in the log, in bytes.
const MAX_STEP_BYTES: u64 = 2 << 20;

/// Least and most bytes of all entries of one module, whatever the size of the room.
const ENTRY_BYTES: (u64, u64) = (4 << 20, 64 << 20);

/// A resource of a foreign module, as the log knows it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct ForeignResource {
    pub(super) module: String,
    /// Time that the resource had for its change.
    pub(super) time_limit: Duration,
}

/// What foreign modules have used of one log.
#[derive(Default)]
pub(super) struct Shares {
    /// Maximum size of all old contents, in bytes.
    room: u64,
    modules: BTreeMap<String, ModuleUsage>,
    resources: BTreeMap<String, ResourceUsage>,
}

#[derive(Default)]
struct ModuleUsage {
    copy_bytes: u64,
    entry_bytes: u64,
}

#[derive(Default)]
struct ResourceUsage {
    is_in_log: bool,
    steps: usize,
    step_bytes: u64,
    remarks: usize,
}

impl Shares {
    pub(super) fn new(room: u64) -> Self {
        Self { room, ..Self::default() }
    }

    /// Returns true at the first call for a resource.
    pub(super) fn add_resource(&mut self, resource: &str) -> bool {
        !std::mem::replace(
            &mut self.resources.entry(resource.to_owned()).or_default().is_in_log,
            true,
        )
    }

    /// Takes room for a copy, and returns false if there is none. One module gets a quarter, and all together half.
    pub(super) fn take_copy(&mut self, module: &str, bytes: u64) -> bool {
        let of_all: u64 = self.modules.values().map(|usage| usage.copy_bytes).sum();
        let own = &mut self.modules.entry(module.to_owned()).or_default().copy_bytes;
        let fits = own.saturating_add(bytes) <= self.room / 4
            && of_all.saturating_add(bytes) <= self.room / 2;
        if fits {
            *own += bytes;
        }
        fits
    }

    fn entry_limit(&self) -> u64 {
        (self.room / 4).clamp(ENTRY_BYTES.0, ENTRY_BYTES.1)
    }

    /// Takes room for the state in which a change has left an object, and returns false if there is none.
    /// The limit is twice as high as that for new changes, because the change is made already.
    pub(super) fn take_later_state(&mut self, module: &str, bytes: u64) -> bool {
        let limit = 2 * self.entry_limit();
        let own = &mut self.modules.entry(module.to_owned()).or_default().entry_bytes;
        let fits = *own + bytes <= limit;
        if fits {
            *own += bytes;
        }
        fits
    }

    pub(super) fn take_entry(&mut self, module: &str, bytes: u64) -> Result<(), HostCallError> {
        let limit = self.entry_limit();
        let own = &mut self.modules.entry(module.to_owned()).or_default().entry_bytes;
        if *own + bytes > limit {
            return Err(HostCallError::TooLarge(format!(
                "the changes of one module may take {} MiB in the record for an undo",
                limit >> 20
            )));
        }
        *own += bytes;
        Ok(())
    }

    pub(super) fn take_steps(
        &mut self,
        resource: &str,
        count: usize,
        bytes: u64,
    ) -> Result<(), HostCallError> {
        let own = self.resources.entry(resource.to_owned()).or_default();
        if own.steps + count > MAX_STEPS || own.step_bytes + bytes > MAX_STEP_BYTES {
            return Err(HostCallError::TooLarge(format!(
                "the undo of one resource has at most {MAX_STEPS} steps, of {} MiB in total",
                MAX_STEP_BYTES >> 20
            )));
        }
        own.steps += count;
        own.step_bytes += bytes;
        Ok(())
    }

    /// Counts a remark on what an undo cannot reverse. Returns false once the resource has enough of them.
    pub(super) fn take_remark(&mut self, resource: &str) -> bool {
        let own = self.resources.entry(resource.to_owned()).or_default();
        own.remarks += 1;
        own.remarks <= MAX_STEPS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_modules_leave_half_of_the_room() {
        let mut shares = Shares::new(400);
        let copies = [("a", 101), ("a", 100), ("a", 1), ("b", 100), ("c", 1)];
        let taken = copies.map(|(module, bytes)| shares.take_copy(module, bytes));
        assert_eq!(taken, [false, true, false, true, false]);
    }

    #[test]
    fn states_after_changes_use_up_the_share() {
        let mut shares = Shares::new(0);
        let limit = shares.entry_limit();
        shares.take_entry("a", limit).unwrap();

        assert_eq!([limit, 1].map(|bytes| shares.take_later_state("a", bytes)), [true, false]);
        assert!(shares.take_later_state("b", limit));
        assert!(shares.take_entry("b", 1).is_err());
    }

    #[test]
    fn steps_are_counted_over_all_calls_of_a_resource() {
        let mut shares = Shares::new(0);
        let calls =
            [("a", 64, 1), ("a", 64, 1), ("a", 1, 1), ("b", 1, MAX_STEP_BYTES), ("b", 1, 1)];
        let taken =
            calls.map(|(resource, count, bytes)| shares.take_steps(resource, count, bytes).is_ok());
        assert_eq!(taken, [true, true, false, true, false]);
    }
}
