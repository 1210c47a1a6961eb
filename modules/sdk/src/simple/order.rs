//! Orders between a simple resource and others that it names.

use crate::{Catalog, Edge, ResourceId, Value, json};

/// The place of a resource beside another one, which is named by its type and the values of its
/// identity attributes, in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    type_name: &'static str,
    /// `None` for all resources of the type.
    key: Option<String>,
    is_before: bool,
}

impl Order {
    /// Comes after that resource. With `ensure = "absent"`, comes before it if its type is simple
    /// too.
    pub fn after(type_name: &'static str, identity: &[Value]) -> Self {
        Self { type_name, key: Some(claim_key(identity)), is_before: false }
    }

    /// Comes before that resource.
    pub fn before(type_name: &'static str, identity: &[Value]) -> Self {
        Self { is_before: true, ..Self::after(type_name, identity) }
    }

    /// Comes before all resources of a type.
    pub fn before_all(type_name: &'static str) -> Self {
        Self { type_name, key: None, is_before: true }
    }

    pub(super) fn edges(&self, id: &ResourceId, is_absent: bool, catalog: &Catalog) -> Vec<Edge> {
        let peers = catalog.of_type(self.type_name).into_iter().filter(|peer| peer.id != *id);
        let Some(key) = &self.key else {
            let reason = "it comes before all resources of this type";
            return peers.map(|peer| Edge::after(&peer.id, id, reason)).collect();
        };
        let edges = peers.filter_map(|peer| {
            let claim = peer.claims.iter().find(|claim| claim.key == key.as_bytes())?;
            let (first, second) = match (self.is_before, is_absent) {
                (false, false) => (&peer.id, id),
                (false, true) if !claim.domain.ends_with("/name") => return None,
                _ => (id, &peer.id),
            };
            Some(Edge::after(second, first, "one names the object of the other"))
        });
        edges.take(1).collect()
    }
}

/// Returns the key of the claim on the object with these identity attributes.
pub(super) fn claim_key(identity: &[Value]) -> String {
    match identity {
        [Value::String(name)] if !name.is_empty() && !name.contains(char::is_control) => {
            name.clone()
        }
        _ => json::canonical(identity).unwrap_or_default(),
    }
}
