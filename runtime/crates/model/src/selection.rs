//! The part of a catalog that `--only` and `--skip` select.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::catalog::{Catalog, Edge, Resource};
use super::ids::ResourceId;

/// Addresses of resources and roles, and tags. The default selects everything.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Selection {
    pub only: Vec<String>,
    /// An empty one skips nothing, and makes the run partial all the same.
    pub skip: Vec<String>,
}

/// Returns true if the text can be a tag. Unlike an address, it has no dot.
pub fn is_tag(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c))
}

/// Returns true if `selector` is this address, or that of its `for_each` or of a role around it.
fn names_address(selector: &str, id: &ResourceId) -> bool {
    id.to_string()
        .strip_prefix(selector)
        .is_some_and(|rest| !is_tag(selector) && (rest.is_empty() || rest.starts_with(['.', '['])))
}

fn addresses(resource: &Resource) -> impl Iterator<Item = &ResourceId> {
    std::iter::once(&resource.id).chain(&resource.duplicates)
}

fn names_resource(selector: &str, resource: &Resource) -> bool {
    resource.tags.contains(selector) || addresses(resource).any(|id| names_address(selector, id))
}

/// Returns `start` with all resources to which `edges` lead from them.
fn reachable<'c>(
    start: impl Iterator<Item = &'c Resource>,
    edges: impl Iterator<Item = (&'c ResourceId, &'c ResourceId)>,
) -> BTreeSet<&'c ResourceId> {
    let mut targets = BTreeMap::<_, Vec<_>>::new();
    edges.for_each(|(from, to)| targets.entry(from).or_default().push(to));
    let mut reached = BTreeSet::new();
    let mut pending: Vec<_> = start.map(|resource| &resource.id).collect();
    while let Some(id) = pending.pop() {
        reached.insert(id);
        pending.extend(targets.remove(id).into_iter().flatten());
    }
    reached
}

impl Selection {
    pub fn is_everything(&self) -> bool {
        self.only.is_empty() && self.skip.is_empty()
    }

    /// Returns the selectors that name no resource of the catalog.
    pub fn unmatched(&self, catalog: &Catalog) -> Vec<&String> {
        let is_unmatched = |selector: &&String| {
            // The catalog has neither the resources of a skipped role nor their tags.
            let may_name = |role: &ResourceId| {
                is_tag(selector)
                    || names_address(selector, role)
                    || selector.starts_with(&format!("{role}."))
            };
            !catalog.resources.iter().any(|resource| names_resource(selector, resource))
                && !catalog.skipped_roles.iter().any(may_name)
        };
        let skip = self.skip.iter().filter(|selector| !selector.is_empty());
        self.only.iter().chain(skip).filter(is_unmatched).collect()
    }

    /// Returns the resources that a run leaves out, each with the reason.
    pub fn left_out<'c>(&self, catalog: &'c Catalog) -> BTreeMap<&'c ResourceId, Exclusion> {
        if self.is_everything() {
            return BTreeMap::new();
        }
        let resources = catalog.resources.iter();
        let edges = catalog.edges.iter();
        let is_named = |resource: &&Resource| {
            self.only.is_empty()
                || self.only.iter().any(|selector| names_resource(selector, resource))
        };
        // A resource that two roles declare stays unless both are skipped.
        let is_skipped = |resource: &&Resource| {
            self.skip.iter().any(|selector| resource.tags.contains(selector))
                || addresses(resource)
                    .all(|id| self.skip.iter().any(|selector| names_address(selector, id)))
        };
        let is_requirement = |edge: &&Edge| !edge.reason.is_subscription();
        let required = reachable(
            resources.clone().filter(is_named),
            edges.clone().map(|edge| (&edge.dependent, &edge.prerequisite)),
        );
        let blocked = reachable(
            resources.clone().filter(is_skipped),
            edges.filter(is_requirement).map(|edge| (&edge.prerequisite, &edge.dependent)),
        );
        let reason = |resource: &'c Resource| {
            let reason = match &resource.id {
                _ if resource.is_removal => Exclusion::Deletion,
                id if !required.contains(id) => Exclusion::NotSelected,
                _ if is_skipped(&resource) => Exclusion::Skipped,
                id if blocked.contains(id) => Exclusion::RequiresSkipped,
                _ => return None,
            };
            Some((&resource.id, reason))
        };
        resources.filter_map(reason).collect()
    }
}

/// Reason why a partial run leaves a resource out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exclusion {
    Deletion,
    NotSelected,
    Skipped,
    RequiresSkipped,
}

impl Exclusion {
    pub fn message(self) -> &'static str {
        match self {
            Self::Deletion => "a partial run deletes nothing that is no longer declared",
            Self::NotSelected => "`--only` does not name it",
            Self::Skipped => "`--skip` names it",
            Self::RequiresSkipped => "it requires a resource that `--skip` names",
        }
    }
}

/// Returns the addresses and tags of a catalog, for suggestions.
pub fn selectors(catalog: &Catalog) -> BTreeSet<String> {
    let tags = catalog.resources.iter().flat_map(|resource| resource.tags.iter().cloned());
    let with_roles = |id: &ResourceId| {
        let address = id.to_string();
        let role = address.strip_prefix("role.").and_then(|rest| rest.split(['.', '[']).next());
        role.map(|role| format!("role.{role}")).into_iter().chain([address])
    };
    tags.chain(catalog.resources.iter().flat_map(addresses).flat_map(with_roles)).collect()
}
