//! A catalog in memory, for testing the orders that a definition derives.

use std::collections::BTreeMap;

use super::{Declaration, any_digest, compile, footprint};
use crate::catalog::CatalogSource;
use crate::{
    Catalog, Claim, Definition, DefinitionResult, Edge, Effect, Footprint, Peer, ResourceId, json,
};

/// Resources of a catalog, by address.
#[derive(Default)]
pub struct Peers {
    peers: BTreeMap<(String, String), Peer>,
}

impl Peers {
    /// Creates an empty catalog.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds the resource `name` of the type `T`.
    ///
    /// # Panics
    ///
    /// If the definition rejects the declaration.
    #[must_use]
    pub fn add<T: Definition>(mut self, name: &str, declaration: &Declaration) -> Self {
        let desired =
            compile::<T>(declaration, any_digest).expect("`compile` accepts the declaration");
        let desired = json::canonical(&desired).expect("the desired state has a canonical form");
        self.insert::<T>(name, declaration, Some(desired));
        self
    }

    /// Adds the resource `name` of the type `T`, whose desired state waits for the node.
    ///
    /// # Panics
    ///
    /// If the definition rejects the identity attributes.
    #[must_use]
    pub fn add_deferred<T: Definition>(mut self, name: &str, declaration: &Declaration) -> Self {
        self.insert::<T>(name, declaration, None);
        self
    }

    /// Adds any resource.
    #[must_use]
    pub fn add_peer(mut self, peer: Peer) -> Self {
        self.peers.insert((peer.id.type_name.clone(), peer.id.name.clone()), peer);
        self
    }

    fn insert<T: Definition>(
        &mut self,
        name: &str,
        declaration: &Declaration,
        desired: Option<String>,
    ) {
        let id = ResourceId { type_name: T::TYPE.into(), name: name.into() };
        let Footprint { claims, effects, affected_paths, .. } =
            footprint::<T>(declaration).expect("`footprint` accepts the declaration");
        let peer = Peer { id: id.clone(), desired, claims, effects, affected_paths };
        self.peers.insert((id.type_name, id.name), peer);
    }

    /// Returns the orders that the resource `name` of the type `T` derives.
    ///
    /// # Errors
    /// If the definition returns an error.
    ///
    /// # Panics
    ///
    /// If the catalog does not contain the resource, or an order does not have it at exactly one
    /// end.
    pub fn relationships<T: Definition>(&self, name: &str) -> DefinitionResult<Vec<Edge>> {
        let id = ResourceId { type_name: T::TYPE.into(), name: name.into() };
        let view = CatalogView { peers: self, asking: T::TYPE };
        let own = view.find(&id).expect("the resource is in the catalog");
        let desired = own.desired.as_deref().map(json::parse_canonical).transpose()?;
        let edges = T::relationships(&id, desired.as_ref(), &Catalog::new(&view))?;
        for edge in &edges {
            assert!(
                edge.prerequisite == id || edge.dependent == id,
                "`{id}` derives an order between two other resources"
            );
            assert!(edge.prerequisite != edge.dependent, "`{id}` derives an order with itself");
        }
        Ok(edges)
    }
}

/// The catalog as resources of one type see it.
struct CatalogView<'a> {
    peers: &'a Peers,
    asking: &'static str,
}

impl CatalogView<'_> {
    fn peers_where(&self, predicate: impl Fn(&Peer) -> bool) -> Vec<Peer> {
        let visible_peer = |peer: &Peer| {
            let desired =
                if peer.id.type_name == self.asking { peer.desired.clone() } else { None };
            Peer { desired, ..peer.clone() }
        };
        self.peers.peers.values().filter(|peer| predicate(peer)).map(visible_peer).collect()
    }
}

impl CatalogSource for CatalogView<'_> {
    fn of_type(&self, type_name: &str) -> Vec<Peer> {
        self.peers_where(|peer| peer.id.type_name == type_name)
    }

    fn all(&self) -> Vec<Peer> {
        self.peers_where(|_| true)
    }

    fn find(&self, id: &ResourceId) -> Option<Peer> {
        self.peers_where(|peer| peer.id == *id).pop()
    }

    fn above(&self, path: &[u8]) -> Vec<Peer> {
        self.peers_where(|peer| {
            peer.affected_paths.iter().any(|directory| is_above(directory, path))
        })
    }

    fn within(&self, path: &[u8]) -> Vec<Peer> {
        self.peers_where(|peer| {
            peer.affected_paths.iter().any(|affected| affected == path || is_above(path, affected))
        })
    }
}

/// Returns true if `directory` is above `path`, at any distance. Returns false if `directory` is
/// not absolute.
fn is_above(directory: &[u8], path: &[u8]) -> bool {
    if !directory.starts_with(b"/") {
        return false;
    }
    let directory = directory.strip_suffix(b"/").unwrap_or(directory);
    path.strip_prefix(directory).is_some_and(|rest| rest.len() > 1 && rest.starts_with(b"/"))
}

/// Creates a resource of a type whose Rust definition is not available.
pub fn foreign(
    address: &str,
    claims: Vec<Claim>,
    effects: Vec<Effect>,
    affected_paths: Vec<Vec<u8>>,
) -> Peer {
    let id = address.parse().expect("the address is `TYPE.NAME`");
    Peer { id, desired: None, claims, effects, affected_paths }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn above_and_within_match_host() {
        let peer = |name: &str, path: &str| foreign(name, vec![], vec![], vec![path.into()]);
        let peers = Peers::new()
            .add_peer(peer("file.a", "/a"))
            .add_peer(peer("file.b", "/a/b"))
            .add_peer(peer("file.c", "/ab"));
        let view = CatalogView { peers: &peers, asking: "file" };
        let names =
            |found: Vec<Peer>| found.into_iter().map(|peer| peer.id.name).collect::<Vec<_>>();
        assert_eq!(names(view.within(b"/a")), ["a", "b"]);
        assert_eq!(names(view.within(b"/")), ["a", "b", "c"]);
        assert_eq!(names(view.above(b"/a/b/c")), ["a", "b"]);
        for none in [&b""[..], b"a", b"a/b"] {
            assert_eq!(names([view.within(none), view.above(none)].concat()), [""; 0], "{none:?}");
        }
    }
}
