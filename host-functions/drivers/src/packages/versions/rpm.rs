//! Version order of rpm: epoch, version and release, each compared like rpmvercmp. `~` sorts
//! before everything. `^` sorts after the end, but before all other characters.

use std::cmp::Ordering;

use super::{compare_numbers, split_epoch, split_while};

/// Compares two versions. Ignores the release if one of them has none.
pub fn compare(left: &str, right: &str) -> Ordering {
    compare_with(left, right, compare_part)
}

/// Compares the epochs, and then version and release with `compare_part`.
pub(super) fn compare_with(
    left: &str,
    right: &str,
    compare_part: fn(&[u8], &[u8]) -> Ordering,
) -> Ordering {
    let (left_epoch, left) = split_epoch(left);
    let (right_epoch, right) = split_epoch(right);
    let (left, left_release) = split_release(left);
    let (right, right_release) = split_release(right);
    let releases = || match (left_release, right_release) {
        (Some(left), Some(right)) => compare_part(left, right),
        _ => Ordering::Equal,
    };
    compare_numbers(left_epoch, right_epoch)
        .then_with(|| compare_part(left, right))
        .then_with(releases)
}

/// Splits a version into version and release, at the last `-`.
fn split_release(version: &[u8]) -> (&[u8], Option<&[u8]>) {
    match version.iter().rposition(|byte| *byte == b'-') {
        Some(hyphen) => (&version[..hyphen], Some(&version[hyphen + 1..])),
        None => (version, None),
    }
}

/// Compares two texts like rpmvercmp.
fn compare_part(mut left: &[u8], mut right: &[u8]) -> Ordering {
    let separator = |byte: u8| !byte.is_ascii_alphanumeric() && byte != b'~' && byte != b'^';
    loop {
        left = split_while(left, separator).1;
        right = split_while(right, separator).1;
        match (left.first(), right.first()) {
            (Some(b'~'), Some(b'~')) | (Some(b'^'), Some(b'^')) => {
                left = &left[1..];
                right = &right[1..];
            }
            (Some(b'~'), _) => return Ordering::Less,
            (_, Some(b'~')) => return Ordering::Greater,
            (Some(b'^'), None) => return Ordering::Greater,
            (None, Some(b'^')) => return Ordering::Less,
            (Some(b'^'), _) => return Ordering::Less,
            (_, Some(b'^')) => return Ordering::Greater,
            (None, None) => return Ordering::Equal,
            (None, _) => return Ordering::Less,
            (_, None) => return Ordering::Greater,
            (Some(first), Some(_)) => match compare_next_segment(*first, &mut left, &mut right) {
                Ordering::Equal => {}
                order => return order,
            },
        }
    }
}

/// Removes one run of digits or letters from each text and compares the two. `first`, the first
/// byte of `left`, selects the kind.
pub(super) fn compare_next_segment(first: u8, left: &mut &[u8], right: &mut &[u8]) -> Ordering {
    let numeric = first.is_ascii_digit();
    let kind = |byte: u8| if numeric { byte.is_ascii_digit() } else { byte.is_ascii_alphabetic() };
    let (left_part, left_rest) = split_while(left, kind);
    let (right_part, right_rest) = split_while(right, kind);
    if right_part.is_empty() {
        // The runs are of different kinds. Numbers are newer than letters.
        return if numeric { Ordering::Greater } else { Ordering::Less };
    }
    *left = left_rest;
    *right = right_rest;
    if numeric { compare_numbers(left_part, right_part) } else { left_part.cmp(right_part) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compare_follows_rpm_order() {
        for (left, right, order) in [
            ("1.0", "1.0", Ordering::Equal),
            ("1.0", "2.0", Ordering::Less),
            ("2.0.1", "2.0.1a", Ordering::Less),
            ("5.5p1", "5.5p10", Ordering::Less),
            ("10xyz", "10.1xyz", Ordering::Less),
            ("xyz10", "xyz10.1", Ordering::Less),
            ("xyz.4", "8", Ordering::Less),
            ("5.5p2", "5.6p1", Ordering::Less),
            ("6.0.rc1", "6.0", Ordering::Greater),
            ("10b2", "10a1", Ordering::Greater),
            ("1.0a", "1.0aa", Ordering::Less),
            ("10.0001", "10.1", Ordering::Equal),
            ("4.999.9", "5.0", Ordering::Less),
            ("20101121", "20101122", Ordering::Less),
            ("2_0", "2.0", Ordering::Equal),
            ("a+", "a_", Ordering::Equal),
            ("1.0~rc1", "1.0", Ordering::Less),
            ("1.0~rc1~git123", "1.0~rc1", Ordering::Less),
            ("1.0^", "1.0", Ordering::Greater),
            ("1.0^git1", "1.01", Ordering::Less),
            ("1.0^20160101", "1.0.1", Ordering::Less),
            ("1.0^20160101^git1", "1.0^20160102", Ordering::Less),
            ("1.0~rc1^git1", "1.0~rc1", Ordering::Greater),
            ("1.0^git1~pre", "1.0^git1", Ordering::Less),
            ("1:1.0-1", "2.0-9", Ordering::Greater),
            ("1.0-1.fc42", "1.0-2.fc41", Ordering::Less),
            ("1.0", "1.0-2", Ordering::Equal),
            ("0:1.0-1", "1.0-1", Ordering::Equal),
        ] {
            assert_eq!(compare(left, right), order, "{left} and {right}");
            assert_eq!(compare(right, left), order.reverse(), "{right} and {left}");
        }
    }
}
