//! Preallocated slots for component instances.
//!
//! A run creates one or more instances for each resource. Mapping and unmapping
//! their memories would cost more than most calls do, so slots are reused. wasmtime resets a slot
//! before it is used again. The module `limits` decides how much a guest may use.

use wasmtime::{Config, Enabled, InstanceAllocationStrategy, PoolingAllocationConfig};

use super::limits::{MAX_CORE_INSTANCES, MAX_TABLE_ELEMENTS};

/// Maximum number of definition calls at once: the longest chain of exports, and a reserve.
const MAX_DEFINITION_CALLS: u32 = 80;

/// Maximum number of concurrent attempts. The command line accepts no higher number.
pub const MAX_ATTEMPTS: u16 = 256;

/// Maximum number of memories, and of tables, of one component. Toolchains create one of each, and
/// their adapters one more.
const MAX_MEMORIES_PER_COMPONENT: u32 = 4;

/// Bytes of each memory and table that stay mapped and are reset by writing to them. Requires a
/// kernel that reports touched pages. The kernel drops all further pages.
const KEEP_RESIDENT_BYTES: usize = 256 << 10;

/// Method of resetting a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SlotReset {
    /// Overwrites touched pages, which stay mapped (Linux 6.7 and newer).
    Overwrite,
    /// Lets the kernel drop the pages.
    DropPages,
}

/// Configures slots for `attempts` concurrent attempts, each with an instance of its provider.
pub(super) fn apply(config: &mut Config, attempts: usize, reset: SlotReset) {
    let attempts = u32::try_from(attempts).unwrap_or(u32::from(MAX_ATTEMPTS)) * 2;
    let components = MAX_DEFINITION_CALLS + attempts;
    let mut pool = PoolingAllocationConfig::new();
    pool.total_component_instances(components)
        .total_core_instances(components * MAX_CORE_INSTANCES as u32)
        .max_core_instances_per_component(MAX_CORE_INSTANCES as u32)
        .max_memories_per_component(MAX_MEMORIES_PER_COMPONENT)
        .max_tables_per_component(MAX_MEMORIES_PER_COMPONENT)
        .max_tables_per_module(MAX_MEMORIES_PER_COMPONENT)
        .max_memories_per_module(MAX_MEMORIES_PER_COMPONENT)
        .total_memories(components * MAX_MEMORIES_PER_COMPONENT)
        .total_tables(components * MAX_MEMORIES_PER_COMPONENT)
        .table_elements(MAX_TABLE_ELEMENTS)
        .total_stacks(attempts + 2)
        .max_unused_warm_slots(8);
    if reset == SlotReset::Overwrite {
        pool.pagemap_scan(Enabled::Yes)
            .linear_memory_keep_resident(KEEP_RESIDENT_BYTES)
            .table_keep_resident(KEEP_RESIDENT_BYTES);
    }
    config.allocation_strategy(InstanceAllocationStrategy::Pooling(pool));
}

#[cfg(test)]
mod tests {
    use wasmtime::Store;
    use wasmtime::component::{Component, Linker};

    use super::*;
    use crate::{Engine, EngineOptions};

    /// A component with one instance that has one memory: `(core module (memory 1))` and
    /// `(core instance (instantiate 0))`.
    const COMPONENT: &[u8] =
        b"\0asm\x0d\0\x01\0\x01\x0d\0asm\x01\0\0\0\x05\x03\x01\0\x01\x02\x04\x01\0\0\0";

    #[test]
    fn pool_fits_max_attempts() {
        let attempts = usize::from(MAX_ATTEMPTS) + host_drivers::packages::MAX_WAITING_RESOURCES;
        let engine = Engine::new(EngineOptions { attempts, ..EngineOptions::default() }).unwrap();
        assert!(engine.has_slots());
        let component = Component::new(&engine.wasmtime, COMPONENT).unwrap();
        let linker = Linker::new(&engine.wasmtime);
        let expected = u64::from(MAX_DEFINITION_CALLS) + 2 * attempts as u64;
        let mut stores = Vec::new();
        for number in 1..=expected {
            let mut store = Store::new(&engine.wasmtime, ());
            store.set_epoch_deadline(1_000_000);
            linker
                .instantiate(&mut store, &component)
                .unwrap_or_else(|error| panic!("instance {number}: {error:#}"));
            stores.push(store);
        }
        let slots = engine.wasmtime.pooling_allocator_metrics().unwrap();
        assert_eq!((slots.component_instances(), slots.memories() as u64), (expected, expected));
    }
}
