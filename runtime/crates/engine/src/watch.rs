//! Passes guest memories to a test when they are freed, so that it can search them for secrets.
//!
//! The engine allocates guest memories itself only if a watch is set. Normal runs use the memories
//! of wasmtime.

use std::cell::UnsafeCell;
use std::sync::{Arc, OnceLock};

use wasmtime::{Config, LinearMemory, MemoryCreator, MemoryRequest};

/// Receives the content of a guest memory when it is freed.
pub type MemoryWatch = Arc<dyn Fn(&[u8]) + Send + Sync>;

static WATCH: OnceLock<MemoryWatch> = OnceLock::new();

/// Passes the content of every guest memory to `watch` when the memory is freed. Applies to
/// engines that this process creates later. For tests only. A second watch is ignored.
pub fn watch_memories(watch: MemoryWatch) {
    let _ = WATCH.set(watch);
}

/// Adds the watch to `config`. Returns false if there is none.
pub(super) fn apply(config: &mut Config) -> bool {
    let Some(watch) = WATCH.get() else { return false };
    config
        .memory_reservation(0)
        .memory_guard_size(0)
        .memory_reservation_for_growth(0)
        .memory_init_cow(false);
    config.with_host_memory(Arc::new(WatchedMemoryCreator(Arc::clone(watch))));
    true
}

struct WatchedMemoryCreator(MemoryWatch);

#[expect(unsafe_code, reason = "wasmtime accepts custom memories only through an unsafe trait")]
// SAFETY: each memory is a separate heap allocation. It is read only after wasmtime has dropped
// it.
unsafe impl MemoryCreator for WatchedMemoryCreator {
    fn new_memory(&self, request: &MemoryRequest<'_>) -> wasmtime::Result<Box<dyn LinearMemory>> {
        let minimum = request.minimum();
        if request.guard_size_in_bytes() != 0 || request.reserved_size_in_bytes() > minimum {
            wasmtime::bail!("watched memories do not support reservations or guards");
        }
        Ok(Box::new(WatchedMemory { bytes: zeros(minimum), watch: Arc::clone(&self.0) }))
    }
}

/// A guest memory. wasmtime writes to it through a pointer, behind a shared reference.
struct WatchedMemory {
    bytes: Box<[UnsafeCell<u8>]>,
    watch: MemoryWatch,
}

fn zeros(size: usize) -> Box<[UnsafeCell<u8>]> {
    (0..size).map(|_| UnsafeCell::new(0)).collect()
}

impl WatchedMemory {
    fn copy(&mut self) -> Vec<u8> {
        self.bytes.iter_mut().map(|byte| *byte.get_mut()).collect()
    }
}

#[expect(unsafe_code, reason = "as above")]
// SAFETY: only wasmtime uses the pointer, while it holds the memory. The memory moves only in
// `grow_to`, and wasmtime then asks for the pointer again.
unsafe impl Send for WatchedMemory {}

#[expect(unsafe_code, reason = "as above")]
// SAFETY: same as for `Send`.
unsafe impl Sync for WatchedMemory {}

#[expect(unsafe_code, reason = "as above")]
// SAFETY: size, capacity and pointer are those of one live allocation.
unsafe impl LinearMemory for WatchedMemory {
    fn byte_size(&self) -> usize {
        self.bytes.len()
    }

    fn byte_capacity(&self) -> usize {
        self.bytes.len()
    }

    fn grow_to(&mut self, new_size: usize) -> wasmtime::Result<()> {
        let old = self.copy();
        let mut grown = zeros(new_size);
        grown.iter_mut().zip(old).for_each(|(byte, old)| *byte.get_mut() = old);
        self.bytes = grown;
        Ok(())
    }

    fn as_ptr(&self) -> *mut u8 {
        self.bytes.as_ptr().cast::<u8>().cast_mut()
    }
}

impl Drop for WatchedMemory {
    fn drop(&mut self) {
        let copy = self.copy();
        (self.watch)(&copy);
    }
}
