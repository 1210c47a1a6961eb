//! An allocator with a limit. An input that needs more memory than its target allows is a finding.

use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering};

static LIVE: AtomicUsize = AtomicUsize::new(0);
static BOUND: AtomicUsize = AtomicUsize::new(usize::MAX);

/// Allows `bytes` more than are allocated now. A request beyond that fails, and the process
/// aborts.
pub(crate) fn allow(bytes: usize) {
    BOUND.store(LIVE.load(Ordering::Relaxed).saturating_add(bytes), Ordering::Relaxed);
}

/// The system allocator, with a count of the allocated bytes.
pub(crate) struct BoundedAllocator;

#[expect(unsafe_code, reason = "an allocator is unsafe to write")]
// SAFETY: the system allocator does the work, and a null pointer is the specified result for
// missing memory.
unsafe impl GlobalAlloc for BoundedAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let live = LIVE.fetch_add(layout.size(), Ordering::Relaxed) + layout.size();
        if live > BOUND.load(Ordering::Relaxed) {
            LIVE.fetch_sub(layout.size(), Ordering::Relaxed);
            // Reporting the failure needs memory, too.
            BOUND.store(usize::MAX, Ordering::Relaxed);
            return std::ptr::null_mut();
        }
        // SAFETY: the caller fulfils the requirements of this function, which are the same.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        LIVE.fetch_sub(layout.size(), Ordering::Relaxed);
        // SAFETY: as above.
        unsafe { System.dealloc(pointer, layout) }
    }
}
