//! Orders between a simple resource and others that it names.

use crate::{Catalog, Edge, ResourceId, Value, json};

/// The place of a resource beside another one, which is named by its type and the values of its
/// identity attributes, in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    type_name: &'static str,
    key: String,
    is_before: bool,
}

impl Order {
    /// Comes after that resource. With `ensure = "absent"`, comes before it if its type is simple
    /// too.
    pub fn after(type_name: &'static str, identity: &[Value]) -> Self {
        Self { type_name, key: claim_key(identity), is_before: false }
    }

    /// Comes before that resource.
    pub fn before(type_name: &'static str, identity: &[Value]) -> Self {
        Self { is_before: true, ..Self::after(type_name, identity) }
    }

    pub(super) fn edge(&self, id: &ResourceId, is_absent: bool, catalog: &Catalog) -> Option<Edge> {
        let mut peers = catalog.of_type(self.type_name).into_iter().filter(|peer| peer.id != *id);
        let (peer, claim) = peers.find_map(|peer| {
            let claim = peer.claims.into_iter().find(|claim| claim.key == self.key.as_bytes())?;
            Some((peer.id, claim))
        })?;
        let (first, second) = match (self.is_before, is_absent) {
            (false, false) => (&peer, id),
            (false, true) if !claim.domain.ends_with("/name") => return None,
            _ => (id, &peer),
        };
        Some(Edge::after(second, first, "one names the object of the other"))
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
