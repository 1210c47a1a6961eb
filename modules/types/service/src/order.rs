//! Orders services after the resources that write service definitions.

use std::collections::BTreeMap;

use runtime_sdk::{Catalog, DefinitionResult, Diagnostic, Edge, ResourceId};
use service_provider::{DAEMON_RELOAD, Desired, UNIT_DIRECTORIES, is_unit_file};

/// Orders a service that is started or enabled after every resource that writes a unit file, of
/// any type. The file may define the service itself, or one that it needs.
pub fn edges(id: &ResourceId, desired: Option<&Desired>, catalog: &Catalog) -> Vec<Edge> {
    if desired.is_some_and(|desired| !desired.daemon_reload || !desired.needs_definition()) {
        return Vec::new();
    }
    let mut edges = BTreeMap::new();
    for producer in UNIT_DIRECTORIES.iter().flat_map(|directory| catalog.within(directory)) {
        if producer.id != *id && producer.affected_paths.iter().any(|path| is_unit_file(path)) {
            let address = producer.id.to_string();
            let way_out = format!(
                "set `daemon_reload = false` in `{id}` if it does not need the unit files of `{}`",
                producer.id
            );
            edges.insert(address, Edge::action(id, &producer.id, DAEMON_RELOAD).way_out(way_out));
        }
    }
    edges.into_values().collect()
}

/// Subscribes a service to a resource in its `reload_on`.
pub fn reload_edge(
    id: &ResourceId,
    source: &ResourceId,
    catalog: &Catalog,
) -> DefinitionResult<Edge> {
    let reason = match catalog.find(source) {
        None => "is merged with an equal declaration",
        Some(peer) if peer.affected_paths.iter().any(|path| is_unit_file(path)) => {
            "changes a unit, which needs a restart"
        }
        Some(_) => return Ok(Edge::refresh(id, source)),
    };
    Err(Diagnostic::at("reload_on", format!("`{source}` {reason}"))
        .hint("move it to `meta { subscribe }`")
        .into())
}
