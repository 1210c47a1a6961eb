//! Keeps a change behind a symbolic link away from the objects of other manifests.
//!
//! Admission compares claims, also at the real paths of the links that exist by then. It cannot know a link that the run
//! makes later, or a link inside a claimed tree. So the host asks again whenever a path leads somewhere else.

use std::collections::HashMap;

use host_access::PATH;
use host_base::tree::registry::{ClaimsOfOthers, ObjectHolder};
use runtime_model::catalog::Claim;
use runtime_model::key::Key;
use runtime_state::{ClaimHolding, ResourceClaims};

#[derive(Debug)]
pub(crate) struct LinkedClaims {
    /// Admitted claims of this run, by the address of their resource.
    own: HashMap<String, Vec<Claim>>,
    others: Vec<ClaimHolding>,
}

impl LinkedClaims {
    /// Returns `None` if no other manifest claims a path.
    pub(crate) fn new(own: &[ResourceClaims], others: &[ClaimHolding]) -> Option<Self> {
        let others: Vec<ClaimHolding> =
            others.iter().filter(|other| other.held.claim.domain == PATH).cloned().collect();
        if others.is_empty() {
            return None;
        }

        let own = own.iter().map(|own| (own.resource.to_string(), own.claims.clone())).collect();
        Some(Self { own, others })
    }
}

impl ClaimsOfOthers for LinkedClaims {
    fn holder(
        &self,
        resource: &str,
        declared: &[u8],
        real: &[u8],
    ) -> Option<(String, ObjectHolder)> {
        let own = self.own.get(resource)?;
        let moved: Vec<Claim> = own.iter().flat_map(|claim| moved(claim, declared, real)).collect();

        let other = self.others.iter().find(|other| {
            let overlaps = |claim: &Claim| claim.overlaps(&other.held.claim);
            // An overlap that admission has accepted is an object which both manifests share.
            moved.iter().any(overlaps) && !own.iter().any(overlaps)
        })?;

        let holder = ObjectHolder {
            resource: other.held.resource.to_string(),
            path: other.held.claim.key.0.clone(),
        };
        Some((other.owner.to_string(), holder))
    }
}

/// Returns what `claim` has of the object at `declared` and of the tree beneath it, as claims on the `real` path.
fn moved(claim: &Claim, declared: &[u8], real: &[u8]) -> Vec<Claim> {
    let at = |path: &[u8], suffix: &str| Claim {
        domain: PATH.to_owned(),
        key: Key([path, suffix.as_bytes()].concat()),
        qualifier: claim.qualifier.clone(),
    };
    let suffixes = ["", "/**"].into_iter().filter(|suffix| claim.covers(&at(declared, suffix)));
    suffixes.map(|suffix| at(real, suffix)).collect()
}

#[cfg(test)]
mod tests {
    use runtime_state::HeldClaim;

    use super::*;

    /// Reads `KEY` or `KEY QUALIFIER`.
    fn claim(text: &str) -> Claim {
        let (key, qualifier) = text.split_once(' ').unwrap_or((text, ""));
        Claim { domain: PATH.into(), key: key.into(), qualifier: qualifier.into() }
    }

    #[test]
    fn link_leads_to_no_object_of_other_manifest() {
        // `/own/link/a` is really `/other/a`.
        for (own, other, is_refused) in [
            (&["/own/link/a"][..], "/other/a", true),
            (&["/own/link/a"], "/other/**", true),
            (&["/own/link/a"], "/other/b", false),
            (&["/own/link/a"], "/other/a/b", false),
            (&["/own/**"], "/other/a", true),
            (&["/own/**"], "/other/a/b", true),
            (&["/own/link/a one"], "/other/a", true),
            (&["/own/link/a one"], "/other/a two", false),
            (&["/own/link/a", "/other/a"], "/other/a", false),
        ] {
            let own = ResourceClaims {
                resource: "file.own".parse().unwrap(),
                claims: own.iter().copied().map(claim).collect(),
                declared: None,
                digest: None,
            };
            let holding = ClaimHolding {
                owner: "other".parse().unwrap(),
                held: HeldClaim { resource: "file.other".parse().unwrap(), claim: claim(other) },
            };
            let claims = LinkedClaims::new(&[own], &[holding]).unwrap();

            let holder = claims.holder("file.own", b"/own/link/a", b"/other/a");

            assert_eq!(holder.is_some(), is_refused, "{claims:?}");
        }
    }
}
