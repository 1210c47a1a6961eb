//! Version order of apk, see apk-package(5).
//!
//! A version has numbers, a letter, suffixes, and `-r` with a number. The suffixes sort as
//! `_alpha` < `_beta` < `_pre` < `_rc` < no suffix < `_cvs` < `_svn` < `_git` < `_hg` < `_p`.

use std::cmp::Ordering;

use super::{compare_numbers, split_while};

/// Suffixes in ascending order. Those before [`PRERELEASE_SUFFIX_COUNT`] are older than a version without a
/// suffix.
const SUFFIXES: [&str; 9] = ["alpha", "beta", "pre", "rc", "cvs", "svn", "git", "hg", "p"];
const PRERELEASE_SUFFIX_COUNT: usize = 4;

/// Compares two versions.
pub fn compare(left: &str, right: &str) -> Ordering {
    let left = Version::of(left);
    let right = Version::of(right);
    compare_number_lists(&left.numbers, &right.numbers)
        .then_with(|| left.letter.cmp(&right.letter))
        .then_with(|| compare_suffixes(&left.suffixes, &right.suffixes))
        .then_with(|| left.commit.cmp(&right.commit))
        .then_with(|| compare_revisions(left.revision, right.revision))
        // Invalid versions also need an order.
        .then_with(|| left.rest.cmp(right.rest))
}

/// Index of a suffix in `SUFFIXES`, and its number.
type Suffix<'v> = (usize, &'v [u8]);

#[derive(Debug)]
struct Version<'v> {
    numbers: Vec<&'v [u8]>,
    letter: Option<u8>,
    suffixes: Vec<Suffix<'v>>,
    /// Commit that the package was built from, after `~`.
    commit: Option<&'v [u8]>,
    /// Number after `-r`.
    revision: Option<&'v [u8]>,
    rest: &'v [u8],
}

impl<'v> Version<'v> {
    fn of(text: &'v str) -> Self {
        let mut version = Self {
            numbers: Vec::new(),
            letter: None,
            suffixes: Vec::new(),
            commit: None,
            revision: None,
            rest: &[],
        };
        let (first, mut rest) = split_digits(text.as_bytes());
        version.numbers.push(first);
        while rest.first() == Some(&b'.') {
            let (number, after) = split_digits(&rest[1..]);
            version.numbers.push(number);
            rest = after;
        }
        if rest.first().is_some_and(u8::is_ascii_lowercase) {
            version.letter = Some(rest[0]);
            rest = &rest[1..];
        }
        while let Some((suffix, after)) = parse_suffix(rest) {
            version.suffixes.push(suffix);
            rest = after;
        }
        if let Some(commit) = rest.strip_prefix(b"~") {
            let (commit, after) = split_while(commit, |byte| byte.is_ascii_hexdigit());
            version.commit = Some(commit);
            rest = after;
        }
        if let Some(revision) = rest.strip_prefix(b"-r") {
            let (revision, after) = split_digits(revision);
            version.revision = Some(revision);
            rest = after;
        }
        version.rest = rest;
        version
    }
}

fn split_digits(text: &[u8]) -> (&[u8], &[u8]) {
    split_while(text, |byte| byte.is_ascii_digit())
}

/// Parses `_NAME` with an optional number. Returns the suffix and the remaining text.
fn parse_suffix(text: &[u8]) -> Option<(Suffix<'_>, &[u8])> {
    let (name, rest) = split_while(text.strip_prefix(b"_")?, |byte| byte.is_ascii_lowercase());
    let rank = SUFFIXES.iter().position(|suffix| suffix.as_bytes() == name)?;
    let (number, rest) = split_digits(rest);
    Some(((rank, number), rest))
}

/// Compares the numbers between dots. If one of them starts with a zero, both compare like decimal
/// fractions. The first number always compares as an integer.
fn compare_number_lists(left: &[&[u8]], right: &[&[u8]]) -> Ordering {
    for at in 0..left.len().max(right.len()) {
        let order = match (left.get(at), right.get(at)) {
            (Some(left), Some(right))
                if at > 0 && (left.starts_with(b"0") || right.starts_with(b"0")) =>
            {
                left.cmp(right)
            }
            (Some(left), Some(right)) => compare_numbers(left, right),
            (left, right) => left.is_some().cmp(&right.is_some()),
        };
        if order != Ordering::Equal {
            return order;
        }
    }
    Ordering::Equal
}

fn compare_suffixes(left: &[Suffix<'_>], right: &[Suffix<'_>]) -> Ordering {
    // The end of a version ranks between the suffixes of pre-releases and those of later changes.
    let rank = |suffix: Option<&Suffix<'_>>| {
        suffix.map_or(2 * PRERELEASE_SUFFIX_COUNT, |(rank, _)| 2 * rank + 1)
    };
    for at in 0..left.len().max(right.len()) {
        let left = left.get(at);
        let right = right.get(at);
        let order = rank(left)
            .cmp(&rank(right))
            .then_with(|| compare_numbers(suffix_number(left), suffix_number(right)));
        if order != Ordering::Equal {
            return order;
        }
    }
    Ordering::Equal
}

/// Compares revisions. A missing one is older than any other.
fn compare_revisions(left: Option<&[u8]>, right: Option<&[u8]>) -> Ordering {
    match (left, right) {
        (Some(left), Some(right)) => compare_numbers(left, right),
        (left, right) => left.is_some().cmp(&right.is_some()),
    }
}

fn suffix_number<'v>(suffix: Option<&Suffix<'v>>) -> &'v [u8] {
    suffix.map_or(&[], |(_, number)| number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compare_follows_apk_order() {
        let ascending = [
            "0.1",
            "1.0_alpha1",
            "1.0_alpha2",
            "1.0_beta",
            "1.0_pre",
            "1.0_rc1",
            "1.0_rc2",
            "1.0-r0",
            "1.0-r1",
            "1.0-r10",
            "1.0_git20240101",
            "1.0_p1",
            "1.0a",
            "1.0b",
            "1.0.1",
            "1.2",
            "1.10",
            "2",
            "10",
            "20240101",
        ];
        for (at, left) in ascending.iter().enumerate() {
            for (other, right) in ascending.iter().enumerate() {
                assert_eq!(compare(left, right), at.cmp(&other), "{left} and {right}");
            }
        }
        assert_eq!(compare("1.0", "1.0-r0"), Ordering::Less);
        assert_eq!(compare("1.0~abc-r0", "1.0-r0"), Ordering::Greater);
        assert_eq!(compare("1.05", "1.5"), Ordering::Less, "a fraction");
    }
}
