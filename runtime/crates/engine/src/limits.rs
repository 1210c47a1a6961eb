//! Memory and table limits of a component instance.
//!
//! One budget covers all memories of a store, and another all its tables. Exceeding it ends a
//! definition call: a guest that continued without the memory would return a result that depends
//! on the limit.

use wasmtime::{ResourceLimiter, Store};

use super::error::Fault;

/// Stack size of a guest, in bytes.
pub(super) const WASM_STACK_BYTES: usize = 512 << 10;

/// Maximum number of table elements of one instance. Function tables of modules have a few
/// thousand.
pub(super) const MAX_TABLE_ELEMENTS: usize = 100_000;

/// Maximum number of core instances, of memories and of tables of one component. Even composed
/// components have far fewer.
pub(super) const MAX_CORE_INSTANCES: usize = 64;

/// Maximum size of the values that the host allocates for one call, in bytes.
pub(super) const HOSTCALL_BYTES: usize = 16 << 20;

/// Maximum number of handles that a component can hold.
pub(super) const MAX_HANDLES: usize = 1_000;

/// Limits what the guest of `store` can make the host allocate in calls.
pub(super) fn limit_calls<T>(store: &mut Store<T>) {
    store.set_hostcall_fuel(HOSTCALL_BYTES);
    store.set_max_component_handles(MAX_HANDLES);
}

/// A limit that has refused a request of the guest.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Exceeded {
    Memory,
    Table,
}

/// The state of a worker's [`Limiter`], which the worker sends with each message.
pub(crate) struct Usage {
    pub(crate) memory: usize,
    pub(crate) exceeded: Option<Exceeded>,
}

/// Tracks the usage of a store and refuses growth beyond its limits.
pub(crate) struct Limiter {
    memory_limit: usize,
    memory: usize,
    table: usize,
    ends_call: bool,
    exceeded: Option<Exceeded>,
}

impl Limiter {
    /// Creates the limiter of a definition call. Growth beyond `memory_limit` bytes ends the call.
    pub(super) fn strict(memory_limit: usize) -> Self {
        Self { memory_limit, memory: 0, table: 0, ends_call: true, exceeded: None }
    }

    /// Creates the limiter of a lifecycle call. Growth beyond `memory_limit` bytes fails in the
    /// guest.
    pub(super) fn lenient(memory_limit: usize) -> Self {
        Self { ends_call: false, ..Self::strict(memory_limit) }
    }

    /// Returns the exceeded limit, if any.
    pub(super) fn exceeded(&self) -> Option<Fault> {
        self.exceeded.map(|exceeded| self.fault(exceeded))
    }

    pub(super) fn usage(&self) -> Usage {
        Usage { memory: self.memory, exceeded: self.exceeded }
    }

    /// Takes over what a worker has reported. It only serves reports, so a lie gains nothing.
    pub(super) fn record(&mut self, usage: Usage) {
        self.memory = usage.memory.min(self.memory_limit);
        self.exceeded = usage.exceeded;
    }

    /// Returns the size of all memories, in bytes. Memories never shrink, so this is also the
    /// peak.
    pub(super) fn memory_used(&self) -> usize {
        self.memory
    }

    fn fault(&self, exceeded: Exceeded) -> Fault {
        match exceeded {
            Exceeded::Memory => Fault::Memory { limit: self.memory_limit },
            Exceeded::Table => Fault::Table { limit: MAX_TABLE_ELEMENTS },
        }
    }

    fn refuse(&mut self, exceeded: Exceeded) -> wasmtime::Result<bool> {
        self.exceeded = Some(exceeded);
        if self.ends_call { Err(self.fault(exceeded).into()) } else { Ok(false) }
    }
}

impl ResourceLimiter for Limiter {
    fn memory_growing(
        &mut self,
        current: usize,
        desired: usize,
        _: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let total = self.memory.saturating_add(desired.saturating_sub(current));
        if total > self.memory_limit {
            return self.refuse(Exceeded::Memory);
        }
        self.memory = total;
        Ok(true)
    }

    fn table_growing(
        &mut self,
        current: usize,
        desired: usize,
        _: Option<usize>,
    ) -> wasmtime::Result<bool> {
        let total = self.table.saturating_add(desired.saturating_sub(current));
        if total > MAX_TABLE_ELEMENTS {
            return self.refuse(Exceeded::Table);
        }
        self.table = total;
        Ok(true)
    }

    fn instances(&self) -> usize {
        MAX_CORE_INSTANCES
    }

    fn tables(&self) -> usize {
        MAX_CORE_INSTANCES
    }

    fn memories(&self) -> usize {
        MAX_CORE_INSTANCES
    }
}

/// Maximum size of a component, in bytes. Rust modules have 0.5 MiB, those of Python and
/// JavaScript up to 20 MiB.
pub const MAX_COMPONENT_BYTES: usize = 64 << 20;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memories_share_one_budget() {
        let mut limiter = Limiter::lenient(100);
        assert!(limiter.memory_growing(0, 60, None).unwrap());
        assert!(!limiter.memory_growing(0, 60, None).unwrap(), "a second memory shares the budget");
        assert_eq!(limiter.exceeded(), Some(Fault::Memory { limit: 100 }));
        assert_eq!(limiter.memory_used(), 60, "what was refused is not used");
        assert!(limiter.memory_growing(60, 100, None).unwrap());
        assert_eq!(limiter.memory_used(), 100);
    }

    #[test]
    fn exceeding_memory_limit_ends_definition() {
        let mut limiter = Limiter::strict(100);
        assert!(limiter.memory_growing(0, 101, None).is_err());
        assert!(limiter.table_growing(0, MAX_TABLE_ELEMENTS + 1, None).is_err());
    }
}
