//! The other resources of a catalog, and orders that depend on them.
//!
//! A [`CatalogSource`] provides the resources: the host in a component, a list in tests.

use crate::bindings::runtime::module::catalog_view;
use crate::{
    Claim, Definition, DefinitionResult, Diagnostic, Edge, EdgeReason, Effect, Peer, ResourceId,
    json,
};

/// Source of the other resources.
pub trait CatalogSource {
    /// Returns the resources of one type, sorted by address.
    fn of_type(&self, type_name: &str) -> Vec<Peer>;

    /// Returns every resource, sorted by address.
    fn all(&self) -> Vec<Peer>;

    /// Returns the resource at this address, if it exists.
    fn find(&self, id: &ResourceId) -> Option<Peer>;

    /// Returns the resources that change a directory above the path, sorted by address.
    fn above(&self, path: &[u8]) -> Vec<Peer>;

    /// Returns the resources that change the path or anything beneath it, sorted by address.
    fn within(&self, path: &[u8]) -> Vec<Peer>;
}

/// The catalog that the host shows to the current call.
pub(crate) struct HostCatalog;

impl CatalogSource for HostCatalog {
    fn of_type(&self, type_name: &str) -> Vec<Peer> {
        catalog_view::of_type(type_name)
    }

    fn all(&self) -> Vec<Peer> {
        catalog_view::all()
    }

    fn find(&self, id: &ResourceId) -> Option<Peer> {
        catalog_view::find(id)
    }

    fn above(&self, path: &[u8]) -> Vec<Peer> {
        catalog_view::above(path)
    }

    fn within(&self, path: &[u8]) -> Vec<Peer> {
        catalog_view::within(path)
    }
}

/// A fixed snapshot of the catalog. It includes the calling resource.
///
/// Each call copies its whole result from the host. If a catalog can contain many resources of a
/// type, call [`above`](Self::above) or [`find`](Self::find) instead of reading all of them.
#[derive(Clone, Copy)]
pub struct Catalog<'a> {
    source: &'a dyn CatalogSource,
}

impl<'a> Catalog<'a> {
    /// Creates a catalog from `source`.
    pub fn new(source: &'a dyn CatalogSource) -> Self {
        Self { source }
    }

    /// Returns the resources of the type that `D` defines, with decoded desired states. A desired
    /// state is present only if `D` is the calling type and the state does not wait for the node.
    ///
    /// # Errors
    /// If a desired state does not have the format of `D`. The error names the resource.
    pub fn of<D: Definition>(&self) -> DefinitionResult<Vec<TypedPeer<D>>> {
        self.source.of_type(D::TYPE).into_iter().map(TypedPeer::decode).collect()
    }

    /// Returns the resources of one type, sorted by address.
    pub fn of_type(&self, type_name: &str) -> Vec<Peer> {
        self.source.of_type(type_name)
    }

    /// Returns every resource, sorted by address.
    pub fn all(&self) -> Vec<Peer> {
        self.source.all()
    }

    /// Returns the resource at this address, if it exists.
    pub fn find(&self, id: &ResourceId) -> Option<Peer> {
        self.source.find(id)
    }

    /// Returns the resources that change a directory above `path`, sorted by address. One of their
    /// affected paths is such a directory.
    pub fn above(&self, path: impl AsRef<[u8]>) -> Vec<Peer> {
        self.source.above(path.as_ref())
    }

    /// Returns the resources that change `path` or anything beneath it, sorted by address. One of
    /// their affected paths is `path` or lies beneath it.
    pub fn within(&self, path: impl AsRef<[u8]>) -> Vec<Peer> {
        self.source.within(path.as_ref())
    }

    /// Returns the orders of a resource after those that create its file or a directory above it.
    pub fn edges_of_file(&self, id: &ResourceId) -> Vec<Edge> {
        let paths = self.find(id).map(|own| own.affected_paths).unwrap_or_default();
        // `permissions` comes after all that it covers.
        let above = paths
            .iter()
            .flat_map(|path| self.above(path))
            .filter(|peer| peer.id.type_name != "permissions");
        let above = above
            .map(|peer| Edge::after(id, &peer.id, "a directory is applied before its contents"));
        let creates = |peer: &Peer| {
            matches!(peer.id.type_name.as_str(), "file" | "user")
                && peer.affected_paths.iter().any(|path| paths.contains(path))
        };
        let same = paths.iter().flat_map(|path| self.within(path)).filter(creates);
        above
            .chain(
                same.map(|peer| {
                    Edge::after(id, &peer.id, "an object is created before it is filled")
                }),
            )
            .collect()
    }

    /// Returns the orders of a resource that fills a directory: after those that change a directory
    /// above it, and before those that change something in it.
    pub fn edges_of_directory(&self, id: &ResourceId) -> Vec<Edge> {
        // One aspect of a tree, such as an entry of an access list, may need the files in it.
        let is_aspect = |claim: &Claim| {
            claim.key.ends_with(b"/**") && matches!(claim.part, Some(crate::Part::Named(_)))
        };
        let own = self.find(id).filter(|own| !own.claims.iter().any(is_aspect));
        let paths = own.map(|own| own.affected_paths).unwrap_or_default();
        let within = paths.iter().flat_map(|path| {
            let beneath = [path.as_slice(), b"/"].concat();
            let is_beneath = move |peer: &Peer| {
                peer.affected_paths.iter().any(|path| path.starts_with(&beneath))
            };
            self.within(path).into_iter().filter(is_beneath)
        });
        let before = within.map(|peer| {
            Edge::after(&peer.id, id, "a directory is applied before other files in it")
        });
        self.edges_of_file(id).into_iter().chain(before).collect()
    }
}

/// A resource of a known type.
pub struct TypedPeer<D: Definition> {
    /// Address of the resource.
    pub id: ResourceId,
    /// Desired state. Present only for resources of the calling type, and absent while the state
    /// waits for the node.
    pub desired: Option<D::Desired>,
    /// Claims of the resource.
    pub claims: Vec<Claim>,
    /// Objects that the resource may access.
    pub effects: Vec<Effect>,
    /// Paths that change when the resource does.
    pub affected_paths: Vec<Vec<u8>>,
}

impl<D: Definition> TypedPeer<D> {
    /// Decodes a resource of the type `D`.
    ///
    /// # Errors
    /// If the resource has another type, or its desired state does not have the format of `D`. The
    /// error names the resource.
    pub fn decode(peer: Peer) -> DefinitionResult<Self> {
        let Peer { id, desired, claims, effects, affected_paths, .. } = peer;
        if id.type_name != D::TYPE {
            return Err(Diagnostic::new(format!("`{id}` is not of the type `{}`", D::TYPE)).into());
        }
        let unreadable =
            |error| Diagnostic::new(format!("invalid desired state of `{id}`: {error}"));
        let desired =
            desired.as_deref().map(json::parse_canonical).transpose().map_err(unreadable)?;
        Ok(Self { id, desired, claims, effects, affected_paths })
    }
}

impl Edge {
    /// Creates an order: `dependent` is applied after `prerequisite`. `reason` explains it to the
    /// reader, without values: "the directory must exist first".
    pub fn after(
        dependent: &ResourceId,
        prerequisite: &ResourceId,
        reason: impl Into<String>,
    ) -> Self {
        let reason = EdgeReason::Order(reason.into());
        Self {
            prerequisite: prerequisite.clone(),
            dependent: dependent.clone(),
            reason,
            way_out: None,
        }
    }

    /// Creates an order in which `dependent` needs the shared action `key` once `prerequisite` has
    /// changed. The dependent's `validate` must list the key as a prerequisite.
    pub fn action(
        dependent: &ResourceId,
        prerequisite: &ResourceId,
        key: impl Into<String>,
    ) -> Self {
        let reason = EdgeReason::Action(key.into());
        Self {
            prerequisite: prerequisite.clone(),
            dependent: dependent.clone(),
            reason,
            way_out: None,
        }
    }

    /// Creates an order in which `dependent` is refreshed once `prerequisite` has changed, as with
    /// `subscribe`.
    pub fn refresh(dependent: &ResourceId, prerequisite: &ResourceId) -> Self {
        Self {
            prerequisite: prerequisite.clone(),
            dependent: dependent.clone(),
            reason: EdgeReason::Refresh,
            way_out: None,
        }
    }

    /// Adds advice for avoiding this order in a manifest. The host shows it when orders form a
    /// cycle.
    #[must_use]
    pub fn way_out(mut self, words: impl Into<String>) -> Self {
        self.way_out = Some(words.into());
        self
    }
}

#[cfg(test)]
mod tests;
