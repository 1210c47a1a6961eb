//! Compares what was compiled on this node with the catalog. A resource is refused if its
//! component gives another result here than on the controller.
use std::collections::BTreeSet;

use host_access::text::{error_chain, escape};
use runtime_engine::declaration::compile::CompiledState;
use runtime_model::catalog::{Edge, EdgeReason, Footprint, Resource, Semantics};
use runtime_model::ids::ResourceId;
use serde_json::Value as Json;

use super::sources::ResolveInputs;

/// Compares a desired state with its resource in the catalog.
pub(super) fn check_state(
    sources: &ResolveInputs,
    resource: &Resource,
    compiled: &CompiledState<Semantics>,
) -> Result<(), String> {
    check_footprint("module", &compiled.validated.footprint, &resource.footprint())?;
    check_actions(sources, resource, &compiled.validated.semantics.prerequisites)?;
    check_derived_edges(sources, resource, &compiled.desired)
}

/// Compares claims, effects and affected paths. `component_kind` is the source that messages name:
/// the module or the provider.
pub(super) fn check_footprint(
    component_kind: &str,
    found: &Footprint,
    expected: &Footprint,
) -> Result<(), String> {
    let same = [
        ("claims", found.claims == expected.claims),
        ("effects", found.effects == expected.effects),
        ("affected paths", found.affected_paths == expected.affected_paths),
    ];
    match same.into_iter().find(|(_, same)| !same) {
        Some((what, _)) => Err(format!(
            "the {what} that the {component_kind} returns on this node differ from those in the bundle"
        )),
        None => Ok(()),
    }
}

/// Checks that the prerequisites, which are known only now, include each shared action for which
/// the catalog orders the resource.
fn check_actions(
    sources: &ResolveInputs,
    resource: &Resource,
    prerequisites: &[String],
) -> Result<(), String> {
    for edge in sources.actions_of(&resource.id) {
        if let EdgeReason::Action(key) = &edge.reason
            && !prerequisites.contains(key)
        {
            let before = &edge.prerequisite;
            let key = escape(key);
            return Err(format!(
                "the bundle orders this resource after `{before}` for the action `{key}`, which it does not need on this node"
            ));
        }
    }
    Ok(())
}

/// Checks that the module derives no order that is missing in the catalog, now that the desired
/// state is known. An order that is only in the catalog does no harm.
fn check_derived_edges(
    sources: &ResolveInputs,
    resource: &Resource,
    desired: &Json,
) -> Result<(), String> {
    let module = &sources.module(&resource.id).module;
    let derived = sources
        .relations()
        .of(&resource.id, module, Some(desired))
        .map_err(|error| error_chain(&error))?;
    let edges = &sources.catalog.edges;
    let is_kept = |edge: &Edge| {
        let is_plain_order = matches!(edge.reason, EdgeReason::Derived(_));
        edges.binary_search_by(|known| known.key().cmp(&edge.key())).is_ok()
            || (is_plain_order && precedes(edges, &edge.prerequisite, &edge.dependent))
    };

    let Some(Edge { prerequisite, dependent, reason, .. }) =
        derived.into_iter().find(|edge| !is_kept(edge))
    else {
        return Ok(());
    };
    let hint = match reason {
        EdgeReason::Derived(_) => format!("; add `{prerequisite}` to `require` of `{dependent}`"),
        _ => String::new(),
    };
    Err(format!(
        "on this node, the module orders `{prerequisite}` before `{dependent}`, but the bundle does not: {reason}{hint}"
    ))
}

/// Returns true if the sorted `edges` put `first` before `second`, also through other resources.
fn precedes(edges: &[Edge], first: &ResourceId, second: &ResourceId) -> bool {
    let mut pending = vec![first];
    let mut reached = BTreeSet::new();
    while let Some(id) = pending.pop() {
        let start = edges.partition_point(|edge| edge.prerequisite < *id);
        for edge in edges[start..].iter().take_while(|edge| edge.prerequisite == *id) {
            if reached.insert(&edge.dependent) {
                pending.push(&edge.dependent);
            }
        }
    }
    reached.contains(second)
}
