//! Comparison of versions.

use std::cmp::Ordering;

use super::function::Function;
use super::times;

pub(super) const FUNCTIONS: &[Function] = &[Function::new(
    "version_compare",
    &["version", "other"],
    "Returns -1 if the first version is older, 0 if both are equal, and 1 if it is newer. Versions are compared as by dpkg, but without its epochs and revisions: numbers by \
     value, and `~` before everything, so `1.0~rc1` is older than `1.0`.",
    |a| times::sign(compare(a.text(0)?, a.text(1)?)),
)];

fn compare<'v>(mut left: &'v str, mut right: &'v str) -> Ordering {
    while !left.is_empty() || !right.is_empty() {
        let words = take_prefixes(&mut left, &mut right, false);
        let numbers = take_prefixes(&mut left, &mut right, true);
        let by_words = character_ranks(words.0).cmp(character_ranks(words.1));
        let by_numbers = || {
            let [left, right] = [numbers.0, numbers.1].map(|digits| digits.trim_start_matches('0'));
            left.len().cmp(&right.len()).then_with(|| left.cmp(right))
        };
        let ordering = by_words.then_with(by_numbers);
        if ordering.is_ne() {
            return ordering;
        }
    }
    Ordering::Equal
}

/// Removes the digits, or everything up to the next digit, from the start of both texts.
fn take_prefixes<'v>(left: &mut &'v str, right: &mut &'v str, digits: bool) -> (&'v str, &'v str) {
    let one = |text: &mut &'v str| {
        let end = text.find(|c: char| c.is_ascii_digit() != digits).unwrap_or(text.len());
        let (part, rest) = text.split_at(end);
        *text = rest;
        part
    };
    (one(left), one(right))
}

/// Returns the rank of each character and of the end: `~` is the lowest, then the end, letters and
/// all others.
fn character_ranks(word: &str) -> impl Iterator<Item = u32> {
    let rank = |c: char| match c {
        '~' => 0,
        c if c.is_ascii_alphabetic() => u32::from(c),
        c => u32::from(c) + 0x100,
    };
    word.chars().map(rank).chain([1])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_by_dpkg() {
        let sorted =
            ["1.0~~", "1.0~rc1", "1.0", "1.0a", "1.0-1", "1.0.1", "1.2", "1.10", "2", "10"];
        for (index, left) in sorted.iter().enumerate() {
            for (other, right) in sorted.iter().enumerate() {
                assert_eq!(compare(left, right), index.cmp(&other), "{left} {right}");
            }
        }
        assert_eq!(compare("1.02", "1.2"), Ordering::Equal);
    }
}
