//! Rules about the orders that a type derives between resources.

use std::collections::BTreeMap;
use std::sync::Arc;

use runtime_engine::{DerivedEdge, Peer, Peers, canonical_json};
use runtime_model::catalog::{Claim, EdgeReason, Effect};
use runtime_model::ids::ResourceId;
use runtime_model::key::Key;
use serde_json::Value as Json;

use crate::probe::{Probe, RefusalKind};
use crate::rule::ContractRule;
use crate::subject::{CompiledSample, refusal_message};

/// Maximum number of resources in the catalog.
const MAX_PEERS: usize = 16;

/// Actions that each resource lists as prerequisites.
type Prerequisites<'a> = BTreeMap<ResourceId, &'a [String]>;

pub(crate) fn check(probe: &Probe<'_>, subjects: &[CompiledSample]) {
    let known: Vec<&CompiledSample> =
        subjects.iter().filter(|subject| subject.validated.is_some()).take(MAX_PEERS).collect();
    let mut peers: Vec<Peer> = known.iter().filter_map(|subject| peer(probe, subject)).collect();
    peers.push(foreign_peer());
    let peers = Arc::new(Peers::new(peers));
    let prerequisites: Prerequisites<'_> = known
        .iter()
        .filter_map(|s| {
            Some((
                s.sample.id(probe.description()),
                s.validated.as_ref()?.semantics.prerequisites.as_slice(),
            ))
        })
        .collect();
    let mut found = 0;
    for subject in known {
        for desired in [subject.desired.as_ref(), None] {
            found += check_edges(probe, subject, desired, &peers, &prerequisites);
        }
    }
    if found == 0 {
        probe.ledger.not_applicable(
            ContractRule::RelationshipsActions,
            "no order was derived for an action",
        );
    }
}

fn peer(probe: &Probe<'_>, subject: &CompiledSample) -> Option<Peer> {
    let footprint = &subject.validated.as_ref()?.footprint;
    Some(Peer {
        id: subject.sample.id(probe.description()),
        desired: subject.desired.as_ref().and_then(|desired| canonical_json(desired).ok()),
        claims: footprint.claims.clone(),
        effects: footprint.effects.clone(),
        affected_paths: footprint.affected_paths.clone(),
    })
}

/// Returns a resource of another type. The module cannot read its state.
fn foreign_peer() -> Peer {
    let path = Key::from("/srv/sample/stranger");
    Peer {
        id: "stranger.other".parse().expect("a type and a name with a dot between are an address"),
        desired: None,
        claims: vec![Claim { domain: "path".into(), key: path.clone(), qualifier: String::new() }],
        effects: vec![Effect {
            domain: "path".into(),
            key: path.clone(),
            actions: vec!["write".into()],
            qualifier: None,
        }],
        affected_paths: vec![path],
    }
}

/// Checks the orders that one resource derives. Returns the number of orders for an action.
fn check_edges(
    probe: &Probe<'_>,
    subject: &CompiledSample,
    desired: Option<&Json>,
    peers: &Arc<Peers>,
    prerequisites: &Prerequisites<'_>,
) -> usize {
    let id = subject.sample.id(probe.description());
    let derive = || probe.module.relationships(&id, desired, Arc::clone(peers));
    let edges = match probe.call("relationships", Some(&subject.sample), derive) {
        None => return 0,
        Some(Err(refusal)) => {
            // A type can report a contradiction between resources, but not if the state of this
            // one is unknown.
            if desired.is_none() || refusal.case != RefusalKind::Invalid {
                let what =
                    format!("`relationships` returns an error: {}", refusal_message(&refusal));
                probe.fail(ContractRule::RelationshipsOwn, Some(&subject.sample), what);
            }
            return 0;
        }
        Some(Ok(edges)) => edges,
    };
    probe.ledger.tried(ContractRule::RelationshipsOwn);
    for edge in &edges {
        check_edge_ends(probe, subject, edge, peers);
    }
    edges.iter().filter(|edge| check_action_edge(probe, subject, edge, prerequisites)).count()
}

fn check_edge_ends(
    probe: &Probe<'_>,
    subject: &CompiledSample,
    edge: &DerivedEdge,
    peers: &[Peer],
) {
    for end in [&edge.prerequisite, &edge.dependent] {
        if !peers.iter().any(|peer| peer.id == *end) {
            let what = format!("a derived order names `{end}`, which is not in the catalog");
            probe.fail(ContractRule::RelationshipsOwn, Some(&subject.sample), what);
        }
    }
    if edge.prerequisite == edge.dependent {
        probe.fail(
            ContractRule::RelationshipsOwn,
            Some(&subject.sample),
            "a derived order connects the resource with itself",
        );
    }
}

/// Returns true if the edge is for an action. Checks that its dependent lists this action.
fn check_action_edge(
    probe: &Probe<'_>,
    subject: &CompiledSample,
    edge: &DerivedEdge,
    prerequisites: &Prerequisites<'_>,
) -> bool {
    let EdgeReason::Action(key) = &edge.reason else { return false };
    probe.ledger.tried(ContractRule::RelationshipsActions);
    if !prerequisites.get(&edge.dependent).is_some_and(|listed| listed.contains(key)) {
        let what = format!(
            "a derived order names the action `{key}`, which `{}` does not list as a prerequisite",
            edge.dependent
        );
        probe.fail(ContractRule::RelationshipsActions, Some(&subject.sample), what);
    }
    true
}
