//! Finds resources that claim the same object, in nearly linear time. Claims are sorted, and a
//! claim on a directory tree is compared only with the claims beneath it.

use std::collections::BTreeSet;

use runtime_model::catalog::Claim;

/// Maximum number of pairs to report. Many resources with equal claims would produce far more.
const MAX_REPORTED_PAIRS: usize = 1000;

/// Returns all pairs of indices whose claims are on the same object and conflict, sorted. Each pair
/// is returned once, with the result of `conflict`.
pub(super) fn find<'a, T>(
    claims: impl IntoIterator<Item = (usize, &'a Claim)>,
    conflict: impl Fn((usize, &'a Claim), (usize, &'a Claim)) -> Option<T>,
) -> Vec<(usize, usize, T)> {
    let mut sorted: Vec<(usize, &Claim)> = claims.into_iter().collect();
    sorted
        .sort_by(|left, right| sort_key(left.1).cmp(&sort_key(right.1)).then(left.0.cmp(&right.0)));
    let mut reported_pairs = BTreeSet::new();
    let mut found = Vec::new();
    // Claims that may overlap the next ones.
    let mut open: Vec<(usize, &Claim)> = Vec::new();
    for (index, claim) in sorted {
        if found.len() >= MAX_REPORTED_PAIRS {
            break;
        }
        open.retain(|(_, earlier)| may_overlap(earlier, claim));
        for (other, earlier) in &open {
            let pair = (index.min(*other), index.max(*other));
            if index != *other
                && let Some(conflict) = conflict((index, claim), (*other, earlier))
                && reported_pairs.insert(pair)
            {
                found.push((pair.0, pair.1, conflict));
            }
        }
        open.push((index, claim));
    }
    found.sort_by_key(|(first, second, _)| (*first, *second));
    found
}

/// Returns a key that sorts a tree directly before everything beneath it.
fn sort_key(claim: &Claim) -> (&str, &[u8], bool) {
    match claim.key.0.strip_suffix(b"**") {
        Some(directory) if claim.domain == "path" => (&claim.domain, directory, false),
        _ => (&claim.domain, &claim.key.0, true),
    }
}

/// Returns true if `earlier` may overlap `claim` or later ones.
fn may_overlap(earlier: &Claim, claim: &Claim) -> bool {
    let (domain, key, exact) = sort_key(earlier);
    let (other_domain, other_key, _) = sort_key(claim);
    domain == other_domain && if exact { key == other_key } else { other_key.starts_with(key) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn claim(key: &str, qualifier: &str) -> Claim {
        Claim { domain: "path".into(), key: key.into(), qualifier: qualifier.into() }
    }

    fn pairs(claims: &[Claim]) -> Vec<(usize, usize)> {
        find(claims.iter().enumerate(), |(_, left), (_, right)| left.overlaps(right).then_some(()))
            .into_iter()
            .map(|(first, second, ())| (first, second))
            .collect()
    }

    #[test]
    fn equal_keys_and_trees_overlap() {
        assert_eq!(pairs(&[claim("/a", ""), claim("/b", ""), claim("/a", "")]), [(0, 2)]);
        assert_eq!(pairs(&[claim("/a/b", ""), claim("/a/**", ""), claim("/a", "")]), [(0, 1)]);
        assert_eq!(
            pairs(&[claim("/a", "x"), claim("/a", "y"), claim("/a", "*")]),
            [(0, 2), (1, 2)]
        );
    }

    proptest! {
        #[test]
        fn find_matches_pairwise_comparison(
            keys in proptest::collection::vec("(/[ab]){1,3}(/\\*\\*)?", 0..12),
            qualifiers in proptest::collection::vec("[x*]?", 12),
        ) {
            let claims: Vec<Claim> = keys.iter().zip(&qualifiers).map(|(key, qualifier)| claim(key, qualifier)).collect();
            let mut expected = Vec::new();
            for (first, left) in claims.iter().enumerate() {
                for (second, right) in claims.iter().enumerate().skip(first + 1) {
                    if left.overlaps(right) {
                        expected.push((first, second));
                    }
                }
            }
            prop_assert_eq!(pairs(&claims), expected);
        }
    }
}
