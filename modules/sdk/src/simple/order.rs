//! Orders between a simple resource and others that it names.

use crate::{Catalog, Edge, Peer, ResourceId, Value, json};

/// The place of a resource beside another one, which is named by its type and the values of its
/// identity attributes, in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Order {
    others: Others,
    is_before: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Others {
    One {
        type_name: &'static str,
        key: String,
    },
    All {
        type_name: &'static str,
    },
    /// Those that change this path, a directory above it, or with `entries` an entry of it.
    Path {
        path: String,
        entries: bool,
    },
    /// Those of one type that change exactly this path. Their change is a refresh.
    Writers {
        type_name: &'static str,
        path: String,
    },
}

impl Order {
    /// Comes after that resource. With `ensure = "absent"`, comes before it if its type is simple
    /// too.
    pub fn after(type_name: &'static str, identity: &[Value]) -> Self {
        Self { others: Others::One { type_name, key: claim_key(identity) }, is_before: false }
    }

    /// Comes before that resource.
    pub fn before(type_name: &'static str, identity: &[Value]) -> Self {
        Self { is_before: true, ..Self::after(type_name, identity) }
    }

    /// Comes before all resources of a type.
    pub fn before_all(type_name: &'static str) -> Self {
        Self { others: Others::All { type_name }, is_before: true }
    }

    /// Comes after all resources of a type.
    pub fn after_all(type_name: &'static str) -> Self {
        Self { is_before: false, ..Self::before_all(type_name) }
    }

    /// Comes after the resources that change an absolute path, or a directory above it.
    pub fn after_path(path: &str) -> Self {
        Self { others: Others::Path { path: path.to_owned(), entries: false }, is_before: false }
    }

    /// The same, and also after those that change an entry of this directory.
    pub fn after_entries(directory: &str) -> Self {
        Self {
            others: Others::Path { path: directory.to_owned(), entries: true },
            is_before: false,
        }
    }

    /// Subscribes to the resources of a type that change the file at this absolute path. A path with other
    /// resources beneath it is a directory, and has no such subscription.
    pub fn subscribe_to_file(type_name: &'static str, path: &str) -> Self {
        Self { others: Others::Writers { type_name, path: path.to_owned() }, is_before: false }
    }

    pub(super) fn edges(&self, id: &ResourceId, is_absent: bool, catalog: &Catalog) -> Vec<Edge> {
        let is_other = |peer: &Peer| peer.id != *id;
        let edge = |peer: &Peer, is_before: bool, reason| {
            if is_before {
                Edge::after(&peer.id, id, reason)
            } else {
                Edge::after(id, &peer.id, reason)
            }
        };
        match &self.others {
            Others::All { type_name } => {
                let place = if self.is_before { "before" } else { "after" };
                let reason = format!("it comes {place} all resources of this type");
                let peers = catalog.of_type(type_name).into_iter().filter(is_other);
                peers.map(|peer| edge(&peer, self.is_before, reason.as_str())).collect()
            }
            Others::Path { path, .. } | Others::Writers { path, .. }
                if is_absent || crate::path::check(path).is_err() =>
            {
                Vec::new()
            }
            Others::Path { path, entries } => {
                let is_near = |affected: &Vec<u8>| {
                    let rest = affected.strip_prefix(path.as_bytes());
                    rest.is_some_and(|rest| {
                        rest.is_empty() || (*entries && !rest[1..].contains(&b'/'))
                    })
                };
                let near = catalog
                    .within(path)
                    .into_iter()
                    .filter(|peer| peer.affected_paths.iter().any(is_near));
                let peers = near.chain(catalog.above(path)).filter(is_other);
                peers.map(|peer| edge(&peer, false, "it reads this path")).collect()
            }
            Others::Writers { type_name, path } => {
                let is_writer =
                    |peer: &Peer| peer.affected_paths.iter().any(|own| own == path.as_bytes());
                let peers = catalog.within(path);
                if !peers.iter().all(is_writer) {
                    return Vec::new();
                }

                let writers = peers.iter().filter(|peer| peer.id.type_name == *type_name);
                writers.map(|peer| Edge::refresh(id, &peer.id)).collect()
            }
            Others::One { type_name, key } => {
                let edges =
                    catalog.of_type(type_name).into_iter().filter(is_other).filter_map(|peer| {
                        let claim = peer.claims.iter().find(|claim| claim.key == key.as_bytes())?;
                        let is_unordered =
                            is_absent && !self.is_before && !claim.domain.ends_with("/name");
                        let reason = "one names the object of the other";
                        (!is_unordered).then(|| edge(&peer, self.is_before || is_absent, reason))
                    });
                edges.take(1).collect()
            }
        }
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
