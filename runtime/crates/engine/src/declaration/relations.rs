//! Edges that modules derive from a whole catalog.
//!
//! The controller derives them to add them to the catalog. A node derives them again to check the
//! catalog, and once more for each resource that it compiles. All three use this module. It checks
//! derived edges, not those that a manifest declares.
use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};

use host_access::text::escape;
use runtime_model::cache::{Cache, CacheKey};
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{CatalogState, Edge, EdgeReason, Resource, SourcePosition};
use runtime_model::ids::ResourceId;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::definition::PeerQuery;
use crate::{DefinitionError, DerivedEdge, Module, OneInstance, Peer, Peers, map_on_large_stacks};

/// Error for edges that a module derives.
#[derive(Debug, thiserror::Error)]
pub enum RelationError {
    #[error("cannot derive the order of `{deriving}`")]
    Definition {
        /// Resource whose module failed.
        deriving: ResourceId,
        #[source]
        source: DefinitionError,
    },
    /// One end of the edge is not in the catalog.
    #[error(
        "the module of `{deriving}` orders `{prerequisite}` before `{dependent}`, but `{unknown}` does not exist"
    )]
    UnknownEnd {
        /// Resource whose module derived the edge.
        deriving: ResourceId,
        /// Resource that should be applied first.
        prerequisite: ResourceId,
        /// Resource that should be applied afterwards.
        dependent: ResourceId,
        /// The end that is not in the catalog.
        unknown: ResourceId,
    },
    /// The edge is for a shared action that the dependent does not declare.
    #[error(
        "the module of `{deriving}` orders `{prerequisite}` before `{dependent}` for the action `{}`, which is not in \
         the `prerequisites` of `{dependent}`",
        escape(key)
    )]
    Action {
        /// Resource whose module derived the edge.
        deriving: ResourceId,
        /// Resource that should be applied first.
        prerequisite: ResourceId,
        /// Resource that should be applied afterwards.
        dependent: ResourceId,
        /// Key of the shared action.
        key: String,
    },
}

impl RelationError {
    /// Returns the resource whose module caused the error.
    pub fn deriving(&self) -> &ResourceId {
        match self {
            Self::Definition { deriving, .. }
            | Self::UnknownEnd { deriving, .. }
            | Self::Action { deriving, .. } => deriving,
        }
    }
}

/// View of a catalog for modules that derive edges.
pub struct Relations {
    members: HashMap<ResourceId, EdgeTarget>,
    /// Sorted by address, which does not depend on the edges to derive.
    peers: Arc<Peers>,
}

/// Data for checking an edge to this resource.
struct EdgeTarget {
    position: SourcePosition,
    /// Shared actions that it may request. `None` if the node compiles the resource.
    prerequisites: Option<Vec<String>>,
    /// True if the node compiles the resource.
    is_deferred: bool,
    /// True if the desired state may have the digest of a sensitive value. No cache gets that.
    is_sensitive: bool,
    /// Digest of what modules see of the resource.
    digest: OnceLock<CacheKey>,
}

/// The edges that a module has derived for one resource, in the cache.
#[derive(Serialize, Deserialize)]
struct CachedEdges {
    /// Questions about other resources, each with the digest of its answer.
    queries: Vec<(PeerQuery, [u64; 2])>,
    edges: Vec<DerivedEdge>,
}

impl Relations {
    /// Creates the view from all resources of a catalog, in any order.
    pub fn new<'r>(resources: impl IntoIterator<Item = &'r Resource>) -> Self {
        let resources: Vec<_> = resources.into_iter().collect();
        let managed = resources.iter().filter(|resource| resource.state != CatalogState::Skipped);
        Self {
            peers: Arc::new(Peers::new(managed.map(|resource| peer(resource)).collect())),
            members: resources
                .iter()
                .map(|resource| (resource.id.clone(), member(resource)))
                .collect(),
        }
    }

    /// Derives the edges of all resources. Returns them with the errors of individual modules.
    /// Runs modules on separate threads.
    pub fn derive<'m>(
        &self,
        module: impl Fn(&ResourceId) -> &'m Module + Sync,
        cache: Option<&Cache>,
    ) -> (EdgeSet, Vec<RelationError>) {
        let of_peer = |peer: &Peer| {
            let derived = self.derived_edges(peer, module(&peer.id), cache);
            Ok::<_, Infallible>(self.edges_with_hints(&peer.id, derived))
        };
        let Ok(derived) = map_on_large_stacks(self.peers.iter(), of_peer);
        let mut edges = EdgeSet::default();
        let mut errors = Vec::new();
        for derived in derived {
            match derived {
                Ok(derived) => derived
                    .into_iter()
                    .for_each(|(edge, cycle_hint)| edges.add_derived(edge, cycle_hint)),
                Err(error) => errors.push(error),
            }
        }
        (edges, errors)
    }

    /// Derives the edges of one resource, with `desired` as its desired state.
    ///
    /// # Errors
    /// Returns the first invalid edge.
    pub fn of(
        &self,
        id: &ResourceId,
        module: &Module,
        desired: Option<&Json>,
    ) -> Result<Vec<Edge>, RelationError> {
        let derived = module.relationships(id, desired, Arc::clone(&self.peers));
        Ok(self.edges_with_hints(id, derived)?.into_iter().map(|(edge, _)| edge).collect())
    }

    /// Returns true if the controller may have derived the edge from the known values of a resource that the node compiles.
    /// Such an edge says no more than a `require` or a `subscribe`, which a node cannot check either.
    pub fn may_be_early(&self, edge: &Edge) -> bool {
        let is_deriving = |id: &ResourceId| {
            self.members
                .get(id)
                .is_some_and(|member| member.is_deferred && member.position == edge.source)
        };
        matches!(edge.reason, EdgeReason::Derived(_) | EdgeReason::Refresh)
            && (is_deriving(&edge.dependent) || is_deriving(&edge.prerequisite))
    }

    /// Asks the module, unless the cache has its edges for the same resource among the same peers.
    fn derived_edges(
        &self,
        peer: &Peer,
        module: &Module,
        cache: Option<&Cache>,
    ) -> Result<Vec<DerivedEdge>, DefinitionError> {
        let key = || CacheKey::of(&("edges", module.digest(), &peer.id, &peer.desired));
        let cache = if self.members[&peer.id].is_sensitive { None } else { cache };
        let cache = cache.map(|cache| (cache, key()));
        if let Some((cache, key)) = cache
            && let Some(Ok(CachedEdges { queries, edges })) =
                cache.get(&key).map(serde_json::from_slice)
            && queries.iter().all(|(query, answer)| self.answer_digest(query) == Some(*answer))
        {
            cache.confirm(&key);
            return Ok(edges);
        }
        let desired = peer.desired.as_ref().map(CanonicalJson::json);
        let (edges, queries) = OneInstance::new(module).call("relationships", |session| {
            let edges =
                session.relationships(&peer.id, desired.as_ref(), Arc::clone(&self.peers))?;
            Ok((edges, session.state().peer_queries.take()))
        })?;
        let with_answer = |query| self.answer_digest(&query).map(|answer| (query, answer));
        if let Some(((cache, key), queries)) = cache.zip(queries)
            && let Some(queries) = queries.into_iter().map(with_answer).collect()
            && let Ok(encoded) = serde_json::to_vec(&CachedEdges { queries, edges: edges.clone() })
        {
            cache.insert(key, &encoded);
        }
        Ok(edges)
    }

    /// Returns `None` if the answer has a sensitive resource.
    fn answer_digest(&self, query: &PeerQuery) -> Option<[u64; 2]> {
        let digest = |peer: &Peer| {
            let member = &self.members[&peer.id];
            (!member.is_sensitive).then(|| member.digest.get_or_init(|| peer_digest(peer)))
        };
        let digests: Option<Vec<_>> = self.peers.select(query).into_iter().map(digest).collect();
        Some(CacheKey::of(&digests?).short())
    }

    /// Checks the edges of one resource. Returns each with the module's advice for avoiding it.
    fn edges_with_hints(
        &self,
        id: &ResourceId,
        derived: Result<Vec<DerivedEdge>, DefinitionError>,
    ) -> Result<Vec<(Edge, Option<String>)>, RelationError> {
        let derived =
            derived.map_err(|source| RelationError::Definition { deriving: id.clone(), source })?;
        let checked_edge = |mut derived: DerivedEdge| {
            let cycle_hint = derived.cycle_hint.take();
            Ok((self.checked_edge(id, derived)?, cycle_hint))
        };
        derived.into_iter().map(checked_edge).collect()
    }

    fn checked_edge(
        &self,
        deriving: &ResourceId,
        derived: DerivedEdge,
    ) -> Result<Edge, RelationError> {
        let DerivedEdge { prerequisite, dependent, reason, .. } = derived;
        let deriving = deriving.clone();
        let unknown = [&prerequisite, &dependent]
            .into_iter()
            .find(|end| !self.members.contains_key(end))
            .cloned();
        if let Some(unknown) = unknown {
            return Err(RelationError::UnknownEnd { deriving, unknown, prerequisite, dependent });
        }
        let known = self.members[&dependent].prerequisites.as_ref();
        match (reason, known) {
            (EdgeReason::Action(key), Some(known)) if !known.contains(&key) => {
                Err(RelationError::Action { deriving, key, prerequisite, dependent })
            }
            (reason, _) => {
                // One end is always the deriving resource: the engine rejects other edges.
                let source = self.members[&deriving].position.clone();
                Ok(Edge { prerequisite, dependent, reason, source })
            }
        }
    }
}

fn member(resource: &Resource) -> EdgeTarget {
    let semantics = resource.state.semantics();
    EdgeTarget {
        position: resource.source.clone(),
        prerequisites: semantics.map(|semantics| semantics.prerequisites.clone()),
        is_deferred: matches!(resource.state, CatalogState::Deferred { .. }),
        is_sensitive: semantics.is_some_and(|semantics| semantics.sensitive),
        digest: OnceLock::new(),
    }
}

fn peer_digest(Peer { id, desired, claims, effects, affected_paths }: &Peer) -> CacheKey {
    CacheKey::of(&(id, desired, claims, effects, affected_paths))
}

fn peer(resource: &Resource) -> Peer {
    Peer {
        id: resource.id.clone(),
        desired: resource.state.desired().cloned(),
        claims: with_provider_items(&resource.claims, resource.added().map(|added| &added.claims)),
        effects: with_provider_items(
            &resource.effects,
            resource.added().map(|added| &added.effects),
        ),
        affected_paths: with_provider_items(
            &resource.affected_paths,
            resource.added().map(|added| &added.affected_paths),
        ),
    }
}

/// Combines the type's own items with those of all its providers. The provider is not yet selected
/// when edges are derived.
fn with_provider_items<'r, T: Ord + Clone + 'r>(
    own: &'r [T],
    more: impl Iterator<Item = &'r Vec<T>>,
) -> Vec<T> {
    let mut all = own.to_vec();
    all.extend(more.flatten().cloned());
    all.sort();
    all.dedup();
    all
}

/// Prerequisite, dependent and reason.
pub type EdgeKey = (ResourceId, ResourceId, EdgeReason);

/// Advice from modules for avoiding a derived edge. Shown when edges form a cycle.
pub type CycleHints = BTreeMap<EdgeKey, String>;

/// Collects the edges of a catalog. Equal edges are merged and keep the first source position.
#[derive(Debug, Default)]
pub struct EdgeSet {
    positions: BTreeMap<EdgeKey, SourcePosition>,
    cycle_hints: CycleHints,
}

impl EdgeSet {
    /// Adds an edge. Of equal edges, the first source position is kept.
    pub fn add(&mut self, edge: Edge) {
        let position = self
            .positions
            .entry((edge.prerequisite, edge.dependent, edge.reason))
            .or_insert_with(|| edge.source.clone());
        if edge.source < *position {
            *position = edge.source;
        }
    }

    fn add_derived(&mut self, edge: Edge, cycle_hint: Option<String>) {
        if let Some(cycle_hint) = cycle_hint {
            let key = (edge.prerequisite.clone(), edge.dependent.clone(), edge.reason.clone());
            self.cycle_hints.insert(key, cycle_hint);
        }
        self.add(edge);
    }

    pub fn cycle_hints(&self) -> &CycleHints {
        &self.cycle_hints
    }

    pub fn into_sorted(self) -> Vec<Edge> {
        let edge = |((prerequisite, dependent, reason), source)| Edge {
            prerequisite,
            dependent,
            reason,
            source,
        };
        self.positions.into_iter().map(edge).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_edges_keep_first_position() {
        let edge = |reason, line| Edge {
            prerequisite: "file.a".parse().unwrap(),
            dependent: "file.b".parse().unwrap(),
            reason,
            source: SourcePosition { file: "m".into(), line, column: 1 },
        };
        let mut edges = EdgeSet::default();
        for (reason, line) in
            [(EdgeReason::Require, 4), (EdgeReason::Reference, 9), (EdgeReason::Reference, 3)]
        {
            edges.add(edge(reason, line));
        }
        assert_eq!(
            edges.into_sorted(),
            [edge(EdgeReason::Require, 4), edge(EdgeReason::Reference, 3)]
        );
    }
}
