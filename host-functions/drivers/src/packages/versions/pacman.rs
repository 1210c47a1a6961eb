//! Version order of pacman, see vercmp(8): epoch, version and release.
//!
//! It differs from rpm's order in three ways:
//!
//! - A run of letters after a number is older than the end, so `1.0rc1` comes before `1.0`.
//! - `~` and `^` have no special meaning.
//! - The number of separators counts.

use std::cmp::Ordering;

use super::rpm::{compare_next_segment, compare_with};
use super::split_while;

/// Compares two versions. Ignores the release if one of them has none.
pub fn compare(left: &str, right: &str) -> Ordering {
    compare_with(left, right, compare_part)
}

fn compare_part(mut left: &[u8], mut right: &[u8]) -> Ordering {
    if left == right {
        return Ordering::Equal;
    }
    let separator = |byte: u8| !byte.is_ascii_alphanumeric();
    while !left.is_empty() && !right.is_empty() {
        let (left_gap, left_rest) = split_while(left, separator);
        let (right_gap, right_rest) = split_while(right, separator);
        left = left_rest;
        right = right_rest;
        if left.is_empty() || right.is_empty() {
            break;
        }
        if left_gap.len() != right_gap.len() {
            return left_gap.len().cmp(&right_gap.len());
        }
        let order = compare_next_segment(left[0], &mut left, &mut right);
        if order != Ordering::Equal {
            return order;
        }
    }
    compare_remainder(left, right)
}

/// Compares the rest of one version with the end of the other. Letters are older than the end, and
/// everything else is newer.
fn compare_remainder(left: &[u8], right: &[u8]) -> Ordering {
    let letters = |rest: &[u8]| rest.first().is_some_and(u8::is_ascii_alphabetic);
    match (left.is_empty(), right.is_empty()) {
        (true, true) => Ordering::Equal,
        (true, false) => {
            if letters(right) {
                Ordering::Greater
            } else {
                Ordering::Less
            }
        }
        (false, _) => {
            if letters(left) {
                Ordering::Less
            } else {
                Ordering::Greater
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compare_follows_pacman_order() {
        // These cases come from pacman's own test of vercmp.
        for (left, right, order) in [
            ("1.5.0", "1.5.0", Ordering::Equal),
            ("1.5.1", "1.5.0", Ordering::Greater),
            ("1.5.1", "1.5", Ordering::Greater),
            ("1.5.0-1", "1.5.0-2", Ordering::Less),
            ("1.5.0-1", "1.5.1-1", Ordering::Less),
            ("1.5.0-2", "1.5.1-1", Ordering::Less),
            ("1.5", "1.5-1", Ordering::Equal),
            ("1.1-1", "1.1", Ordering::Equal),
            ("1.0-1", "1.1", Ordering::Less),
            ("1.5b-1", "1.5-1", Ordering::Less),
            ("1.5b", "1.5", Ordering::Less),
            ("1.5b-1", "1.5", Ordering::Less),
            ("1.5b", "1.5.1", Ordering::Less),
            ("1.0a", "1.0alpha", Ordering::Less),
            ("1.0alpha", "1.0b", Ordering::Less),
            ("1.0b", "1.0beta", Ordering::Less),
            ("1.0beta", "1.0rc", Ordering::Less),
            ("1.0rc", "1.0", Ordering::Less),
            ("1.5.a", "1.5", Ordering::Greater),
            ("1.5.b", "1.5.a", Ordering::Greater),
            ("1.5.1", "1.5.b", Ordering::Greater),
            ("1.5.b-1", "1.5.b", Ordering::Equal),
            ("1.5-1", "1.5.b", Ordering::Less),
            ("2.0", "2_0", Ordering::Equal),
            ("2.0_a", "2_0.a", Ordering::Equal),
            ("2.0a", "2.0.a", Ordering::Less),
            ("2___a", "2_a", Ordering::Greater),
            ("0:1.0", "0:1.0", Ordering::Equal),
            ("1:1.0", "0:1.0", Ordering::Greater),
            ("1:1.0", "2:1.1", Ordering::Less),
            ("1:1.0", "0:1.0-1", Ordering::Greater),
            ("0:1.0", "1.0", Ordering::Equal),
            ("1:1.0", "1.1", Ordering::Greater),
        ] {
            assert_eq!(compare(left, right), order, "{left} and {right}");
            assert_eq!(compare(right, left), order.reverse(), "{right} and {left}");
        }
    }
}
