//! Renders the order of resources as a graph: for Graphviz, for Markdown, or as a picture.
//!
//! This module builds the graph, and each submodule writes one format. An arrow points from a
//! resource to one that is processed after it. Control characters in texts from manifests and
//! modules are escaped here. Each format then escapes its own special characters.

mod dot;
mod mermaid;
mod svg;
use std::collections::{BTreeMap, BTreeSet};

use host_access::text::truncate;
use runtime_model::catalog::{Catalog, Edge, EdgeReason};
use runtime_model::ids::ResourceId;

use super::reason;
use crate::cli::args::GraphFormat;

/// Maximum length of one reason in a label, in characters.
const MAX_REASON_CHARS: usize = 80;

/// Resources of a bundle and their order.
pub(in crate::cli) struct Graph {
    /// Name of the manifest.
    owner: String,
    /// In catalog order: each resource follows everything that it depends on.
    resources: Vec<ResourceId>,
    /// Sorted by `from` and `to`, with at most one arrow for each pair.
    arrows: Vec<Arrow>,
}

/// Order of two resources.
struct Arrow {
    /// Index of the resource that is processed first.
    from: usize,
    /// Index of the resource that is processed after it.
    to: usize,
    kind: ArrowKind,
    /// All reasons, with the explanations of resource types.
    reasons: String,
    /// All reasons, in one word each.
    words: String,
}

/// Meaning of an arrow. If it has several reasons, the first variant takes precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ArrowKind {
    /// A change of the first resource refreshes the second.
    Refresh,
    /// The manifest declares the order, or an attribute reads the other resource.
    Declared,
    /// The resource type derived the order.
    Derived,
}

impl ArrowKind {
    fn of(reason: &EdgeReason) -> Self {
        if reason.is_subscription() {
            Self::Refresh
        } else if reason.is_derived() {
            Self::Derived
        } else {
            Self::Declared
        }
    }
}

impl Graph {
    /// Returns the graph of `catalog`. With `around`, keeps only that resource and everything
    /// before and after it. `None` if there is no such resource.
    pub(in crate::cli) fn of(catalog: &Catalog, around: Option<&ResourceId>) -> Option<Self> {
        let included = around.map(|id| connected(catalog, id));
        if included.as_ref().is_some_and(BTreeSet::is_empty) {
            return None;
        }
        let is_included =
            |id: &ResourceId| included.as_ref().is_none_or(|included| included.contains(id));
        let resources: Vec<ResourceId> = catalog
            .resources
            .iter()
            .map(|resource| resource.id.clone())
            .filter(is_included)
            .collect();
        let indices: BTreeMap<&ResourceId, usize> =
            resources.iter().enumerate().map(|(index, id)| (id, index)).collect();
        let mut pairs: BTreeMap<(usize, usize), Vec<&EdgeReason>> = BTreeMap::new();
        for Edge { prerequisite, dependent, reason, .. } in &catalog.edges {
            if let (Some(&from), Some(&to)) = (indices.get(prerequisite), indices.get(dependent)) {
                pairs.entry((from, to)).or_default().push(reason);
            }
        }
        let arrows =
            pairs.into_iter().map(|((from, to), reasons)| arrow(from, to, &reasons)).collect();
        Some(Self { owner: catalog.owner.to_string(), resources, arrows })
    }

    /// Returns the graph in `format`. `None` if it is too large for a picture.
    pub(in crate::cli) fn render(&self, format: GraphFormat) -> Option<String> {
        match format {
            GraphFormat::Dot => Some(dot::render(self)),
            GraphFormat::Mermaid => Some(mermaid::render(self)),
            GraphFormat::Svg => svg::render(self),
        }
    }

    /// Returns the number of resources and the number of arrows.
    pub(in crate::cli) fn counts(&self) -> (usize, usize) {
        (self.resources.len(), self.arrows.len())
    }
}

fn arrow(from: usize, to: usize, edges: &[&EdgeReason]) -> Arrow {
    let kind = edges.iter().map(|edge| ArrowKind::of(edge)).min().unwrap_or(ArrowKind::Declared);
    let listed = |describe: &dyn Fn(&EdgeReason) -> String| {
        let words: BTreeSet<String> = edges.iter().map(|edge| describe(edge)).collect();
        words.into_iter().collect::<Vec<_>>().join(", ")
    };
    Arrow {
        from,
        to,
        kind,
        reasons: listed(&|edge| truncate(reason(edge), MAX_REASON_CHARS)),
        words: listed(&word),
    }
}

/// Returns the reason in one word, for pictures with little space.
fn word(edge: &EdgeReason) -> String {
    match edge {
        EdgeReason::Derived(_) => "derived".to_owned(),
        EdgeReason::Action(_) => "action".to_owned(),
        known => reason(known),
    }
}

/// Returns `id` and everything before and after it. Empty if there is no such resource.
fn connected(catalog: &Catalog, id: &ResourceId) -> BTreeSet<ResourceId> {
    if !catalog.resources.iter().any(|resource| resource.id == *id) {
        return BTreeSet::new();
    }
    let before =
        reachable_from(id, catalog.edges.iter().map(|edge| (&edge.dependent, &edge.prerequisite)));
    let after =
        reachable_from(id, catalog.edges.iter().map(|edge| (&edge.prerequisite, &edge.dependent)));
    before.union(&after).cloned().collect()
}

/// Returns `start` and everything that the steps reach from it.
fn reachable_from<'c>(
    start: &ResourceId,
    steps: impl Iterator<Item = (&'c ResourceId, &'c ResourceId)>,
) -> BTreeSet<ResourceId> {
    let mut next: BTreeMap<&ResourceId, Vec<&ResourceId>> = BTreeMap::new();
    steps.for_each(|(from, to)| next.entry(from).or_default().push(to));
    let mut found = BTreeSet::from([start.clone()]);
    let mut open = vec![start];
    while let Some(id) = open.pop() {
        for &to in next.get(id).into_iter().flatten() {
            if found.insert(to.clone()) {
                open.push(to);
            }
        }
    }
    found
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
