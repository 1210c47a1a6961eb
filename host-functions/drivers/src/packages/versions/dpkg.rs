//! Version order of dpkg, see deb-version(7): epoch, upstream version and revision. `~` sorts
//! before everything, even the end.

use std::cmp::Ordering;

use super::{compare_numbers, split_epoch, split_while};

/// Compares two versions.
pub fn compare(left: &str, right: &str) -> Ordering {
    let (left_epoch, left) = split_epoch(left);
    let (right_epoch, right) = split_epoch(right);
    let (left, left_revision) = split_revision(left);
    let (right, right_revision) = split_revision(right);
    compare_numbers(left_epoch, right_epoch)
        .then_with(|| compare_part(left, right))
        .then_with(|| compare_part(left_revision, right_revision))
}

/// Splits a version into the upstream version and the revision, which follows the last `-`.
fn split_revision(version: &[u8]) -> (&[u8], &[u8]) {
    match version.iter().rposition(|byte| *byte == b'-') {
        Some(hyphen) => (&version[..hyphen], &version[hyphen + 1..]),
        None => (version, &[]),
    }
}

/// Compares runs of non-digits by weight and runs of digits as numbers, in turn.
fn compare_part(mut left: &[u8], mut right: &[u8]) -> Ordering {
    while !left.is_empty() || !right.is_empty() {
        let (left_text, left_rest) = split_while(left, |byte| !byte.is_ascii_digit());
        let (right_text, right_rest) = split_while(right, |byte| !byte.is_ascii_digit());
        let (left_number, left_rest) = split_while(left_rest, |byte| byte.is_ascii_digit());
        let (right_number, right_rest) = split_while(right_rest, |byte| byte.is_ascii_digit());
        let order = compare_non_digits(left_text, right_text)
            .then_with(|| compare_numbers(left_number, right_number));
        if order != Ordering::Equal {
            return order;
        }
        left = left_rest;
        right = right_rest;
    }
    Ordering::Equal
}

fn compare_non_digits(left: &[u8], right: &[u8]) -> Ordering {
    let longest = left.len().max(right.len());
    let weights = |text: &[u8], at: usize| weight(text.get(at).copied());
    (0..longest)
        .map(|at| weights(left, at).cmp(&weights(right, at)))
        .find(|order| *order != Ordering::Equal)
        .unwrap_or(Ordering::Equal)
}

/// Returns the sort weight of a character: first `~`, then the end, letters, and all others.
fn weight(byte: Option<u8>) -> i32 {
    match byte {
        Some(b'~') => -1,
        None => 0,
        Some(byte) if byte.is_ascii_alphabetic() => i32::from(byte),
        Some(byte) => i32::from(byte) + 256,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compare_follows_dpkg_order() {
        let ascending = [
            "0~~",
            "0~~a",
            "0~",
            "0",
            "0.1",
            "1.0~beta1~svn1",
            "1.0~beta1",
            "1.0",
            "1.0-0+b1",
            "1.0-1~bpo1",
            "1.0-1",
            "1.0-1+b1",
            "1.0-1.1",
            "1.0-2",
            "1.0-10",
            "1.0a",
            "1.0+dfsg",
            "1.0.1",
            "1.2",
            "1.10",
            "20240101",
            "1:0.1",
            "2:0",
            "10:0",
        ];
        for (at, left) in ascending.iter().enumerate() {
            for (other, right) in ascending.iter().enumerate() {
                assert_eq!(compare(left, right), at.cmp(&other), "{left} and {right}");
            }
        }
        for (left, right) in [("1.0", "1.00"), ("0:1", "1"), ("1-0", "1"), ("01", "1"), ("", "0")] {
            assert_eq!(compare(left, right), Ordering::Equal, "{left} and {right}");
        }
    }
}
