//! Finds overlapping claims. Has no side effects: the caller reads the existing claims from the
//! database.
use std::collections::{BTreeMap, HashMap};
use std::fmt;

use host_access::PATH;
use host_access::text::escape;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{Claim, DIRECTORY_QUALIFIER, REST_QUALIFIER};
use runtime_model::ids::{OwnerName, ResourceId};
use serde_json::Value as Json;

/// Maximum number of conflicts in a list. One is enough to refuse a run. The limit keeps a hostile
/// bundle from filling the memory.
pub const MAX_CONFLICTS: usize = 1000;

/// A claim and the resource that holds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct OwnedClaim {
    pub(super) claim: Claim,
    pub(super) owner: OwnerName,
    pub(super) resource: ResourceId,
    /// Attributes that the resource declares. `None` if some are not known yet. The object cannot
    /// be shared then.
    pub(super) declared: Option<CanonicalJson>,
}

impl OwnedClaim {
    /// Checks that two resources can share an object. They must have different owners and the same
    /// type, and no attribute with two different values.
    ///
    /// # Errors
    /// Returns the attribute that differs, if that is the reason.
    fn share_with(&self, other: &Self) -> Result<(), Option<String>> {
        let (Some(ours), Some(theirs)) = (&self.declared, &other.declared) else {
            return Err(None);
        };
        if self.owner == other.owner || self.resource.type_name != other.resource.type_name {
            return Err(None);
        }
        if ours == theirs {
            return Ok(());
        }
        let ours = ours.json();
        let theirs = theirs.json();
        let mut members = ours.as_object().into_iter().flatten();
        let contradicts = |(name, value): &(&String, &Json)| {
            theirs.get(name).is_some_and(|other| other != *value)
        };
        members.find(contradicts).map_or(Ok(()), |(name, _)| Err(Some(name.clone())))
    }
}

/// Two claims that cannot be held at the same time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimConflict {
    /// Owner that requests the claim.
    pub owner: OwnerName,
    /// Resource that requests the claim.
    pub resource: ResourceId,
    /// Requested claim.
    pub claim: Claim,
    /// Owner that holds the existing claim. It can be the same owner, for another of its
    /// resources.
    pub holder: OwnerName,
    /// Resource that holds the existing claim.
    pub holding_resource: ResourceId,
    /// Existing claim.
    pub held: Claim,
    /// Attribute that both resources declare with different values.
    pub attribute: Option<String>,
}

impl fmt::Display for ClaimConflict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { owner, resource, claim, holder, holding_resource, held, attribute } = self;
        write!(
            f,
            "`{resource}` of `{owner}` cannot claim {}: already claimed by `{holding_resource}` of `{holder}`",
            describe(claim)
        )?;
        if held.key != claim.key || held.qualifier != claim.qualifier {
            return write!(f, " with {}", describe(held));
        }
        match attribute {
            Some(attribute) => write!(f, " with another `{}`", escape(attribute)),
            None => Ok(()),
        }
    }
}

fn describe(claim: &Claim) -> String {
    let part = if claim.qualifier.is_empty() {
        String::new()
    } else {
        format!(" ({})", escape(&claim.qualifier))
    };
    format!("{} `{}`{part}", escape(&claim.domain), claim.key.display())
}

/// All conflicts of the claims that a run requests, or the first [`MAX_CONFLICTS`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClaimConflicts {
    /// Conflicts in the order of the requesting resources.
    pub list: Vec<ClaimConflict>,
    /// True if there are more.
    pub more: bool,
}

impl ClaimConflicts {
    pub fn is_empty(&self) -> bool {
        self.list.is_empty()
    }
}

impl std::error::Error for ClaimConflicts {}

impl fmt::Display for ClaimConflicts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, conflict) in self.list.iter().enumerate() {
            write!(f, "{}{conflict}", if index == 0 { "" } else { "\n" })?;
        }
        if self.more { f.write_str("\nand more") } else { Ok(()) }
    }
}

/// Index of claims by key, which finds the claims that overlap a given one.
///
/// A claim on a whole object is compared with all claims on that object. Any other claim is
/// compared with those of the same qualifier and those on the whole object. Everything found this
/// way does overlap, so the cost depends on the number of conflicts, not of claims.
#[derive(Default)]
pub(super) struct ClaimIndex {
    held: Vec<OwnedClaim>,
    all: HashMap<String, IndexesByKey>,
    by_qualifier: HashMap<(String, String), IndexesByKey>,
}

type IndexesByKey = BTreeMap<Vec<u8>, Vec<usize>>;

impl ClaimIndex {
    /// Adds a claim, without a check for conflicts.
    pub(super) fn insert(&mut self, held: OwnedClaim) {
        let index = self.held.len();
        let Claim { domain, key, qualifier } = held.claim.clone();
        let qualified = self.by_qualifier.entry((domain.clone(), qualifier)).or_default();
        qualified.entry(key.0.clone()).or_default().push(index);
        self.all.entry(domain).or_default().entry(key.0).or_default().push(index);
        self.held.push(held);
    }

    /// Adds the conflicts of `requested` with existing claims to `conflicts`. Claims of the same
    /// resource never conflict, and those of the same owner can leave room for each other.
    pub(super) fn check(&self, requested: &OwnedClaim, conflicts: &mut ClaimConflicts) {
        for index in self.overlapping(&requested.claim) {
            let held = &self.held[index];
            let can_share = held.resource == requested.resource
                || held.claim.can_coexist_with(&requested.claim)
                || held.claim.is_object_and_part(&requested.claim);
            // Only within one manifest has the compiler checked that such claims do not contradict each other.
            if held.owner == requested.owner && can_share {
                continue;
            }
            let Err(attribute) = held.share_with(requested) else { continue };
            if conflicts.list.len() == MAX_CONFLICTS {
                conflicts.more = true;
                return;
            }
            conflicts.list.push(ClaimConflict {
                owner: requested.owner.clone(),
                resource: requested.resource.clone(),
                claim: requested.claim.clone(),
                holder: held.owner.clone(),
                holding_resource: held.resource.clone(),
                held: held.claim.clone(),
                attribute,
            });
        }
    }

    fn overlapping<'a>(&'a self, claim: &'a Claim) -> Box<dyn Iterator<Item = usize> + 'a> {
        let of_qualifier =
            |qualifier: &str| self.by_qualifier.get(&(claim.domain.clone(), qualifier.to_owned()));
        let maps = match (claim.is_on_whole_object(), claim.domain == PATH) {
            (true, _) => vec![self.all.get(&claim.domain)],
            (false, false) => [&claim.qualifier, "*"].map(of_qualifier).into(),
            (false, true) => [&claim.qualifier, "*", "", REST_QUALIFIER, DIRECTORY_QUALIFIER]
                .map(of_qualifier)
                .into(),
        };
        Box::new(maps.into_iter().flatten().flat_map(move |map| overlapping_keys(map, claim)))
    }
}

/// Returns the claims in `map` with the same key or with a tree around it. For a tree, also
/// returns the claims below it.
fn overlapping_keys<'a>(
    map: &'a IndexesByKey,
    claim: &'a Claim,
) -> Box<dyn Iterator<Item = usize> + 'a> {
    let key = &claim.key.0;
    let exact = map.get(key).into_iter().flatten().copied();
    if claim.domain != "path" {
        return Box::new(exact);
    }
    let around =
        key.iter().enumerate().filter(|&(_, &byte)| byte == b'/').filter_map(move |(at, _)| {
            let tree = [&key[..=at], b"**"].concat();
            if tree == *key { None } else { map.get(&tree) }
        });
    let beneath =
        key.strip_suffix(b"**").filter(|directory| directory.ends_with(b"/")).into_iter().flat_map(
            move |directory| {
                map.range(directory.to_vec()..)
                    .take_while(move |(found, _)| found.starts_with(directory))
                    .filter(move |&(found, _)| found != key)
            },
        );
    Box::new(
        exact
            .chain(around.flatten().copied())
            .chain(beneath.flat_map(|(_, found)| found.iter().copied())),
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use runtime_model::key::Key;

    use super::*;

    fn held(
        owner: &str,
        resource: &str,
        domain: &str,
        key: &str,
        qualifier: &str,
        declared: Option<&str>,
    ) -> OwnedClaim {
        OwnedClaim {
            claim: Claim {
                domain: domain.into(),
                key: Key::from(key),
                qualifier: qualifier.into(),
            },
            owner: owner.parse().unwrap(),
            resource: resource.parse().unwrap(),
            declared: declared.map(CanonicalJson::from_canonical),
        }
    }

    fn claims() -> impl Strategy<Value = OwnedClaim> {
        let keys = [
            "/", "/**", "/a", "/a/", "/a/**", "/a/b", "/a/b/**", "/a/bc", "/a/b**", "/ab", "**",
            "a",
        ];
        let part = |words: &'static [&'static str]| prop::sample::select(words);
        let desired = prop::sample::select(vec![None, Some(r#"{"a":1}"#), Some(r#"{"a":2}"#)]);
        (
            part(&["one", "two"]),
            part(&["file.a", "file.b"]),
            part(&["path", "unit"]),
            prop::sample::select(keys.to_vec()),
            part(&["", "*", "q", REST_QUALIFIER]),
            desired,
        )
            .prop_map(|(owner, resource, domain, key, qualifier, desired)| {
                held(owner, resource, domain, key, qualifier, desired)
            })
    }

    proptest! {
        #[test]
        fn index_matches_pairwise_comparison(all in prop::collection::vec(claims(), 0..24), requested in claims()) {
            let mut index = ClaimIndex::default();
            all.iter().cloned().for_each(|held| index.insert(held));
            let mut found: Vec<usize> = index.overlapping(&requested.claim).collect();
            found.sort_unstable();
            let expected: Vec<usize> =
                all.iter().enumerate().filter(|(_, held)| held.claim.overlaps(&requested.claim)).map(|(at, _)| at).collect();
            prop_assert_eq!(found, expected);
        }
    }

    #[test]
    fn owners_share_compatible_declarations() {
        let mut index = ClaimIndex::default();
        index.insert(held("one", "file.a", "path", "/x", "", Some(r#"{"mode":"0644","owner":1}"#)));
        let conflicts = |owner: &str, resource: &str, declared: Option<&str>| {
            let mut found = ClaimConflicts::default();
            index.check(&held(owner, resource, "path", "/x", "", declared), &mut found);
            found.list.pop().map(|conflict| conflict.attribute)
        };
        for shared in
            [r#"{"mode":"0644","owner":1}"#, r#"{"mode":"0644"}"#, r#"{"group":2,"owner":1}"#, "{}"]
        {
            assert_eq!(conflicts("two", "file.b", Some(shared)), None, "{shared}");
            assert_eq!(
                conflicts("one", "file.b", Some(shared)),
                Some(None),
                "within one owner nothing is shared"
            );
            assert_eq!(conflicts("two", "exec.b", Some(shared)), Some(None), "another type");
        }
        assert_eq!(
            conflicts("two", "file.b", Some(r#"{"mode":"0600","owner":1}"#)),
            Some(Some("mode".to_owned()))
        );
        assert_eq!(
            conflicts("two", "file.b", None),
            Some(None),
            "what is not yet known cannot be compared"
        );
    }

    #[test]
    fn rest_of_tree_is_shared_within_owner() {
        let mut index = ClaimIndex::default();
        index.insert(held("one", "archive.a", "path", "/srv/**", REST_QUALIFIER, None));
        let conflicts = |owner: &str| {
            let mut found = ClaimConflicts::default();
            index.check(&held(owner, "file.b", "path", "/srv/x", "", None), &mut found);
            found.list.len()
        };
        assert_eq!((conflicts("one"), conflicts("two")), (0, 1));
    }

    #[test]
    fn conflict_names_both_owners() {
        let mut index = ClaimIndex::default();
        index.insert(held("other", "tree.a", "path", "/srv/**", "", None));
        let mut found = ClaimConflicts::default();
        index.check(&held("site", "file.x", "path", "/srv/\u{1b}x", "", None), &mut found);
        assert_eq!(
            found.to_string(),
            "`file.x` of `site` cannot claim path `/srv/\\u{1b}x`: already claimed by `tree.a` of `other` with path `/srv/**`"
        );
    }

    #[test]
    fn index_scales_to_many_claims() {
        let mut index = ClaimIndex::default();
        for number in 0..100_000 {
            // All claims have the same directory and qualifier, so only the index can avoid a scan
            // of them all.
            index.insert(held(
                "one",
                "file.a",
                "path",
                &format!("/srv/d/{number}"),
                "theirs",
                None,
            ));
        }
        let mut found = ClaimConflicts::default();
        for number in 0..100_000 {
            index.check(
                &held("two", "file.b", "path", "/srv/**", &format!("mine{number}"), None),
                &mut found,
            );
            index.check(
                &held("two", "file.b", "path", &format!("/srv/e/{number}"), "theirs", None),
                &mut found,
            );
        }
        assert!(found.is_empty());
        index.check(&held("two", "file.b", "path", "/srv/**", "*", None), &mut found);
        assert_eq!((found.list.len(), found.more), (MAX_CONFLICTS, true));
    }
}
