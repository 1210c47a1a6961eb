//! Version orders of the package managers, as their own tools define them.
//!
//! Any two texts can be compared, even if they are no valid versions. Tests compare the results
//! with the real tools.

pub mod apk;
pub mod dpkg;
pub mod pacman;
pub mod rpm;

use std::cmp::Ordering;

/// Splits `text` before the first byte for which `part` is false.
fn split_while(text: &[u8], part: impl Fn(u8) -> bool) -> (&[u8], &[u8]) {
    let end = text.iter().position(|byte| !part(*byte)).unwrap_or(text.len());
    text.split_at(end)
}

/// Compares two runs of digits as numbers of any length.
fn compare_numbers(left: &[u8], right: &[u8]) -> Ordering {
    let left = without_leading_zeros(left);
    let right = without_leading_zeros(right);
    left.len().cmp(&right.len()).then_with(|| left.cmp(right))
}

fn without_leading_zeros(digits: &[u8]) -> &[u8] {
    split_while(digits, |byte| byte == b'0').1
}

/// Splits a version into epoch and rest, at the first `:`. A missing epoch is empty, which counts
/// as zero.
fn split_epoch(version: &str) -> (&[u8], &[u8]) {
    let bytes = version.as_bytes();
    match bytes.iter().position(|byte| *byte == b':') {
        Some(colon) if bytes[..colon].iter().all(u8::is_ascii_digit) => {
            (&bytes[..colon], &bytes[colon + 1..])
        }
        _ => (&[], bytes),
    }
}
