//! The allocator, `memcpy`, `memmove`, `memcmp` and `bcmp` for the static program.
//!
//! musl compares one byte at a time, and on x86-64 starts the processor's string instructions even
//! for three bytes. A run copies and compares millions of short names, and spent a fifth of its time
//! there. These functions work on words. They replace only those of musl on x86-64.

// Without this, the compiler would turn the loops into calls of the same functions.
#![no_builtins]
#![expect(unsafe_code, reason = "the C library's functions take raw pointers")]

use std::cmp::Ordering;

/// The allocator of musl makes a run several times slower.
#[cfg(target_env = "musl")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Makes the allocator return free memory after 200 ms instead of a second. A large run then needs a
/// fifth less, because each of its steps frees what the step before has built.
#[cfg(target_env = "musl")]
pub fn return_free_memory_early() {
    use std::ffi::{c_int, c_long};
    /// `mi_option_purge_delay` of `mimalloc.h`, which the crate does not export.
    const PURGE_DELAY: c_int = 15;
    unsafe extern "C" {
        safe fn mi_option_set_default(option: c_int, value: c_long);
    }
    mi_option_set_default(PURGE_DELAY, 200);
}

/// Size from which the string instruction is faster than a loop, in bytes.
#[cfg(target_arch = "x86_64")]
const LONG_COPY_BYTES: usize = 1024;

/// A word at any address. `read_unaligned` would call `memcpy` in an unoptimised build.
#[repr(C, packed)]
struct Unaligned<T>(T);

#[inline(always)]
unsafe fn load<T: Copy>(bytes: *const u8, offset: usize) -> T {
    // SAFETY: the caller names bytes that can be read.
    unsafe { (*bytes.add(offset).cast::<Unaligned<T>>()).0 }
}

#[inline(always)]
unsafe fn store<T: Copy>(bytes: *mut u8, offset: usize, word: T) {
    // SAFETY: the caller names bytes that can be written.
    unsafe { (*bytes.add(offset).cast::<Unaligned<T>>()).0 = word }
}

/// Copies between one and two words. It reads both first, so source and target may overlap.
#[inline(always)]
unsafe fn copy_ends<T: Copy>(target: *mut u8, source: *const u8, count: usize) {
    let last = count - size_of::<T>();
    // SAFETY: both words lie within `count` bytes.
    unsafe {
        let (head, tail) = (load::<T>(source, 0), load::<T>(source, last));
        store(target, 0, head);
        store(target, last, tail);
    }
}

/// Copies `count` bytes, which may overlap, and returns `target`.
///
/// # Safety
/// `count` bytes can be read at `source`, and written at `target`.
#[cfg_attr(all(target_env = "musl", target_arch = "x86_64"), unsafe(no_mangle))]
pub unsafe extern "C" fn memmove(target: *mut u8, source: *const u8, count: usize) -> *mut u8 {
    // SAFETY: each arm stays within `count` bytes.
    unsafe {
        match count {
            0 => {}
            1 => copy_ends::<u8>(target, source, count),
            2..4 => copy_ends::<u16>(target, source, count),
            4..8 => copy_ends::<u32>(target, source, count),
            8..16 => copy_ends::<u64>(target, source, count),
            16..=32 => copy_ends::<u128>(target, source, count),
            #[cfg(target_arch = "x86_64")]
            LONG_COPY_BYTES.. if target.addr().abs_diff(source.addr()) >= count => std::arch::asm!(
                "rep movsb",
                inout("rdi") target => _, inout("rsi") source => _, inout("rcx") count => _,
                options(nostack, preserves_flags),
            ),
            _ => copy_words(target, source, count),
        }
    }
    target
}

/// Copies more than two words, in the direction in which no byte is overwritten before it is read.
#[inline(always)]
unsafe fn copy_words(target: *mut u8, source: *const u8, count: usize) {
    const WORD: usize = size_of::<u128>();
    let last = count - WORD;
    // SAFETY: no offset exceeds `last`.
    unsafe {
        let (head, tail) = (load::<u128>(source, 0), load::<u128>(source, last));
        let is_forward = target.addr() < source.addr();
        let mut done = 0;
        while done < last {
            let offset = if is_forward { done } else { last - done };
            store(target, offset, load::<u128>(source, offset));
            done += WORD;
        }
        store(target, 0, head);
        store(target, last, tail);
    }
}

/// # Safety
/// As for [`memmove`].
#[cfg_attr(all(target_env = "musl", target_arch = "x86_64"), unsafe(no_mangle))]
pub unsafe extern "C" fn memcpy(target: *mut u8, source: *const u8, count: usize) -> *mut u8 {
    // SAFETY: the caller's promise is the same.
    unsafe { memmove(target, source, count) }
}

/// Returns -1, 0 or 1, by the first byte that differs.
///
/// # Safety
/// `count` bytes can be read at `left` and at `right`.
#[cfg_attr(all(target_env = "musl", target_arch = "x86_64"), unsafe(no_mangle))]
pub unsafe extern "C" fn memcmp(left: *const u8, right: *const u8, count: usize) -> i32 {
    let mut offset = 0;
    // SAFETY: each read ends within `count` bytes.
    unsafe {
        while count - offset >= size_of::<u64>() {
            let (left, right) = (load::<u64>(left, offset), load::<u64>(right, offset));
            if left != right {
                return u64::from_be(left).cmp(&u64::from_be(right)) as i32;
            }
            offset += size_of::<u64>();
        }
        while offset < count {
            match load::<u8>(left, offset).cmp(&load(right, offset)) {
                Ordering::Equal => offset += 1,
                order => return order as i32,
            }
        }
    }
    0
}

/// # Safety
/// As for [`memcmp`].
#[cfg_attr(all(target_env = "musl", target_arch = "x86_64"), unsafe(no_mangle))]
pub unsafe extern "C" fn bcmp(left: *const u8, right: *const u8, count: usize) -> i32 {
    // SAFETY: the caller's promise is the same.
    unsafe { memcmp(left, right, count) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pattern(length: usize) -> Vec<u8> {
        (0..length).map(|index| (index % 251) as u8).collect()
    }

    #[test]
    fn memmove_equals_copy_within_for_every_overlap() {
        for count in (0..100).chain(1020..1030) {
            let (source, original) = (count + 20, pattern(3 * count + 40));
            for target in 0..=original.len() - count {
                let (mut found, mut expected) = (original.clone(), original.clone());
                expected.copy_within(source..source + count, target);
                let bytes = found.as_mut_ptr();
                // SAFETY: `copy_within` has accepted the same ranges.
                unsafe { memmove(bytes.add(target), bytes.add(source), count) };
                assert!(found == expected, "{count} bytes from {source} to {target}");
            }
        }
    }

    #[test]
    fn memcmp_orders_by_first_difference() {
        for (count, position) in (0..40).flat_map(|count| (0..41).map(move |at| (count, at))) {
            let (left, mut right) = (pattern(42), pattern(42));
            // The second difference has the other sign.
            (right[position], right[position + 1]) = (200, 0);
            for (left, right) in [(&left, &right), (&right, &left)] {
                // SAFETY: both have more than `count` bytes.
                let found = unsafe { memcmp(left.as_ptr(), right.as_ptr(), count) };
                assert_eq!(found, left[..count].cmp(&right[..count]) as i32, "{count} {position}");
            }
        }
    }
}
