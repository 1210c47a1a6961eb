//! Equal declarations of one object count as one resource, so that two roles can both ask for a
//! package.

use std::collections::HashMap;
use std::collections::{BTreeMap, BTreeSet};

use runtime_model::catalog::{
    CatalogState, Control, Edge, EdgeReason, ProviderOptions, Removed, Resource,
};
use runtime_model::expression::{Expression, ExpressionKind};
use runtime_model::ids::ResourceId;

use super::resource::CompiledResource;

/// Declarations that another one stands for, each with the address of that one.
#[derive(Default)]
pub(super) struct Duplicates(BTreeMap<ResourceId, ResourceId>);

impl Duplicates {
    /// Finds declarations that claim an object and equal an earlier one. Those that the node reads
    /// must stay.
    pub(super) fn find(compiled: &[CompiledResource]) -> Self {
        let mut firsts = HashMap::<_, Vec<&CompiledResource>>::new();
        let mut duplicates = BTreeMap::new();
        for one in compiled {
            let Some(claim) = one.resource.claims.first() else { continue };
            let earlier = firsts.entry(claim).or_default();
            match earlier.iter().find(|first| is_equal(first, one)) {
                Some(first) => {
                    drop(duplicates.insert(one.resource.id.clone(), first.resource.id.clone()))
                }
                // More than a few on one object are a conflict in any case.
                None => earlier.extend((earlier.len() < 16).then_some(one)),
            }
        }
        if !duplicates.is_empty() {
            for expression in compiled.iter().flat_map(|one| expressions(&one.resource)) {
                expression.walk(&mut |part| {
                    if let ExpressionKind::Export { resource, .. } = &part.kind {
                        duplicates.remove(resource);
                    }
                });
            }
        }
        Self(duplicates)
    }

    /// Drops the duplicates. The resources that stand for them get their addresses and tags, and keep their objects if
    /// any of the declarations does.
    pub(super) fn merge(&self, compiled: Vec<CompiledResource>) -> Vec<CompiledResource> {
        if self.0.is_empty() {
            return compiled;
        }
        let (dropped, mut kept): (Vec<_>, Vec<_>) =
            compiled.into_iter().partition(|one| self.0.contains_key(&one.resource.id));
        let mut by_first = BTreeMap::<_, Vec<Resource>>::new();
        for CompiledResource { resource, .. } in dropped {
            by_first.entry(&self.0[&resource.id]).or_default().push(resource);
        }
        for CompiledResource { resource, .. } in &mut kept {
            for duplicate in by_first.remove(&resource.id).into_iter().flatten() {
                if duplicate.removed == Removed::Keep {
                    resource.removed = Removed::Keep;
                }
                resource.tags.extend(duplicate.tags);
                resource.duplicates.insert(duplicate.id);
            }
        }
        kept
    }

    /// Moves the edges of duplicates to the resources that stand for them.
    ///
    /// If one role requires another, their common resource would have to come both first and last.
    /// It then comes first.
    pub(super) fn redirect(&self, edges: Vec<Edge>) -> Vec<Edge> {
        if self.0.is_empty() {
            return edges;
        }
        let representative = |id: &ResourceId| self.0.get(id).unwrap_or(id).clone();
        let edges = edges.into_iter().map(|edge| Edge {
            prerequisite: representative(&edge.prerequisite),
            dependent: representative(&edge.dependent),
            ..edge
        });
        let mut edges: Vec<Edge> =
            edges.filter(|edge| edge.prerequisite != edge.dependent).collect();
        for merged in self.0.values().collect::<BTreeSet<_>>() {
            let later = reachable(&edges, merged);
            let is_only_order =
                |edge: &Edge| matches!(edge.reason, EdgeReason::Require | EdgeReason::Before);
            edges.retain(|edge| {
                !(edge.dependent == *merged
                    && is_only_order(edge)
                    && later.contains(&edge.prerequisite))
            });
        }
        edges
    }
}

fn reachable(edges: &[Edge], start: &ResourceId) -> BTreeSet<ResourceId> {
    let mut dependents = BTreeMap::<_, Vec<_>>::new();
    edges
        .iter()
        .for_each(|edge| dependents.entry(&edge.prerequisite).or_default().push(&edge.dependent));
    let mut reached = BTreeSet::new();
    let mut open = vec![start];
    while let Some(id) = open.pop() {
        open.extend(
            dependents
                .remove(id)
                .into_iter()
                .flatten()
                .filter(|next| reached.insert((*next).clone())),
        );
    }
    reached
}

fn is_equal(first: &CompiledResource, second: &CompiledResource) -> bool {
    // A constant `control` has let the resource through.
    let comparable = |resource: &Resource| Resource {
        id: first.resource.id.clone(),
        source: first.resource.source.clone(),
        tags: BTreeSet::new(),
        removed: Removed::Keep,
        control: resource.control.clone().filter(|control| !Control::is_constant(control)),
        ..resource.clone()
    };
    first.resource.id.type_name == second.resource.id.type_name
        && comparable(&first.resource) == comparable(&second.resource)
        && first
            .pending()
            .map(|asset| (&asset.origin, asset.checksum))
            .eq(second.pending().map(|asset| (&asset.origin, asset.checksum)))
}

/// Returns the expressions that the node evaluates for a resource.
fn expressions(resource: &Resource) -> Vec<&Expression> {
    let mut all: Vec<&Expression> = resource
        .control
        .iter()
        .flat_map(|control| control.if_.iter().chain(&control.unless))
        .collect();
    if let CatalogState::Deferred { attributes, blocks, .. } = &resource.state {
        all.extend(
            attributes.values().chain(blocks.iter().flat_map(|block| block.attributes.values())),
        );
    }
    let options = resource.providers.iter().flat_map(|providers| providers.candidates.values());
    all.extend(options.filter_map(ProviderOptions::deferred).flat_map(BTreeMap::values));
    all
}
