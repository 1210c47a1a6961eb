//! Measures which code an input reaches, with counters that the compiler inserts at each edge of
//! the control flow.
//!
//! `cargo xtask fuzz` compiles this crate and the tested code with LLVM's pass `sancov-module`,
//! which stable rustc accepts. The instrumented code calls [`__sanitizer_cov_8bit_counters_init`]
//! before `main`. A normal build has no counters and never calls it.

use std::sync::atomic::{AtomicPtr, AtomicUsize, Ordering};

static START: AtomicPtr<u8> = AtomicPtr::new(std::ptr::null_mut());
static LENGTH: AtomicUsize = AtomicUsize::new(0);

/// Receives the location of all counters in the program. Every instrumented object file calls it.
#[expect(unsafe_code, reason = "instrumented code calls it by this name")]
#[unsafe(no_mangle)]
extern "C" fn __sanitizer_cov_8bit_counters_init(start: *mut u8, end: *mut u8) {
    START.store(start, Ordering::Relaxed);
    LENGTH.store((end as usize).saturating_sub(start as usize), Ordering::Relaxed);
}

/// Number of counters that are compared at once.
const CHUNK: usize = 64;

/// Code reached so far.
pub(crate) struct Coverage {
    /// Classes of counts seen so far, as one byte for each edge with a bit for each class.
    known_buckets: Vec<u8>,
    /// Number of edges reached.
    pub(crate) reached: usize,
}

impl Coverage {
    pub(crate) fn new() -> Self {
        Self { known_buckets: vec![0; edges()], reached: 0 }
    }

    /// Resets the counters before an input, so that code between two inputs does not count.
    pub(crate) fn begin() {
        counters().fill(0);
    }

    /// Evaluates the counters after an input. Returns true if the input reached something new.
    pub(crate) fn take(&mut self) -> bool {
        let mut is_new = false;
        for (chunk, known_buckets) in
            counters().chunks(CHUNK).zip(self.known_buckets.chunks_mut(CHUNK))
        {
            // Nearly all counters are zero. Comparing whole chunks avoids a loop that would cost
            // more than most inputs.
            if *chunk != [0; CHUNK][..chunk.len()] {
                for (count, known_buckets) in chunk.iter().zip(known_buckets) {
                    let class = class(*count);
                    if class & !*known_buckets != 0 {
                        self.reached += usize::from(*known_buckets == 0);
                        *known_buckets |= class;
                        is_new = true;
                    }
                }
            }
        }
        is_new
    }
}

/// Returns the number of edges with a counter, or 0 in a normal build.
pub(crate) fn edges() -> usize {
    LENGTH.load(Ordering::Relaxed)
}

/// Returns the class of a count as a bit. The classes are coarse, so that one more iteration of a
/// loop rarely counts as new.
fn class(count: u8) -> u8 {
    match count {
        0 => 0,
        1 => 1,
        2 => 2,
        3 => 4,
        4..=7 => 8,
        8..=15 => 16,
        16..=31 => 32,
        32..=127 => 64,
        128..=255 => 128,
    }
}

#[expect(unsafe_code, reason = "the counters are the compiler's")]
fn counters<'a>() -> &'a mut [u8] {
    if edges() == 0 {
        return &mut [];
    }
    // SAFETY: these are the bounds of a program section that contains only counters, and that
    // exists as long as the program runs. The timeout thread may count at the same time. An
    // inexact count does no harm.
    unsafe { std::slice::from_raw_parts_mut(START.load(Ordering::Relaxed), edges()) }
}
