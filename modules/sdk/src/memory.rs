//! The default allocator of components that use this crate.
//!
//! An instance lives for one call of a definition or one attempt, and most of them need about ten
//! KiB. The standard allocator of this target requests more memory from the host at its first
//! allocation. The host then changes its page tables twice, which takes longer than the rest of a
//! short call. So this allocator starts with an arena that is part of the component's initial
//! memory. It requests more memory from the host only when the arena is full.
//!
//! A component with another allocator disables the feature `allocator`.

use core::alloc::Layout;
use core::arch::wasm32::memory_grow;
use core::mem::MaybeUninit;

use talc::base::binning::Binning;
use talc::base::{CHUNK_UNIT, Talc};
use talc::cell::TalcSyncCell;
use talc::source::Source;
use talc::wasm::WasmBinning;

const ARENA_BYTES: usize = 128 << 10;

const PAGE_BYTES: usize = 64 << 10;

static mut ARENA: [MaybeUninit<u8>; ARENA_BYTES] = [MaybeUninit::uninit(); ARENA_BYTES];

#[global_allocator]
static ALLOCATOR: TalcSyncCell<ArenaThenGrowth, WasmBinning> =
    TalcSyncCell::new_wasm(ArenaThenGrowth { arena_is_taken: false });

/// Source of memory: first the arena, then pages from the host.
#[derive(Debug)]
struct ArenaThenGrowth {
    arena_is_taken: bool,
}

#[expect(unsafe_code, reason = "the allocator must implement this unsafe trait")]
// SAFETY: this code does not allocate, and accesses the allocator only through `talc`.
unsafe impl Source for ArenaThenGrowth {
    fn acquire<B: Binning>(talc: &mut Talc<Self, B>, layout: Layout) -> Result<(), ()> {
        let needed_bytes =
            layout.size().saturating_add(layout.align()).saturating_add(8 * CHUNK_UNIT);
        let (base, size) = if talc.source.arena_is_taken || needed_bytes > ARENA_BYTES / 2 {
            let pages = needed_bytes.div_ceil(PAGE_BYTES);
            match memory_grow::<0>(pages) {
                usize::MAX => return Err(()),
                before => ((before * PAGE_BYTES) as *mut u8, pages * PAGE_BYTES),
            }
        } else {
            talc.source.arena_is_taken = true;
            ((&raw mut ARENA).cast::<u8>(), ARENA_BYTES)
        };
        // SAFETY: no other code uses the arena, and it is claimed once. New pages have no other
        // owner.
        unsafe { talc.claim(base, size) }.map(drop).ok_or(())
    }
}
