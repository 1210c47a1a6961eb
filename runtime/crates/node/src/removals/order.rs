//! Orders the deletions of a run among themselves, and among its declared resources.

use std::collections::{BTreeMap, BTreeSet};

use host_access::{Domain, PATH};
use host_functions::retire::unit_at;
use runtime_model::catalog::{Claim, Edge, EdgeReason, REST_QUALIFIER, Resource};
use runtime_model::description::is_within;
use runtime_model::ids::ResourceId;
use runtime_state::journal::{Removal, ResourceRecord};

use super::gather::may_take_over;
use super::history::own_claim;
use super::old_objects::has_single_part;
use crate::admission::AdmittedBundle;

/// Two resources, of which the first has its turn first.
type Order<'r> = (&'r ResourceId, &'r ResourceId);

struct Orders<'r> {
    admitted: &'r AdmittedBundle,
    recorded: &'r BTreeMap<ResourceId, ResourceRecord>,
    declared: BTreeMap<&'r ResourceId, &'r Resource>,
    deletions: BTreeMap<&'r ResourceId, &'r Resource>,
    deleted_paths: BTreeMap<&'r [u8], &'r ResourceId>,
    /// The deletions, and the resources that only take a last refresh.
    leaving: &'r BTreeSet<ResourceId>,
}

/// Returns the edges of a catalog that has its deletions, sorted.
pub(super) fn edges(
    admitted: &AdmittedBundle,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
    leaving: &BTreeSet<ResourceId>,
) -> Vec<Edge> {
    let resources = admitted.catalog.resources.iter().map(|resource| (&resource.id, resource));
    let (deletions, declared): (BTreeMap<_, _>, _) =
        resources.partition(|(_, resource)| resource.is_removal);
    let deleted_paths = deletions
        .values()
        .filter_map(|deletion| Some((path_of(deletion)?, &deletion.id)))
        .collect();
    let orders = Orders { admitted, recorded, declared, deletions, deleted_paths, leaving };

    let mut edges = admitted.catalog.edges.clone();
    for deletion in orders.deletions.values() {
        let required = [
            orders.of_successor(deletion),
            orders.reversed(deletion),
            orders.after_former_users(deletion),
        ];
        edges.extend(
            required.concat().into_iter().map(|order| edge(deletion, order, EdgeReason::Require)),
        );
        let subscribers = recorded[&deletion.id].removal.subscribers.iter();
        let subscribers = subscribers.filter(|id| orders.declared.contains_key(id));
        edges.extend(
            subscribers.map(|id| edge(deletion, (&deletion.id, id), EdgeReason::Subscribe)),
        );
    }

    // These orders are guesses, so each gives way to any order that is known.
    for deletion in orders.deletions.values() {
        let guessed = [
            orders.before_heirs(deletion),
            orders.after_units(deletion),
            orders.after_its_server(deletion),
            orders.after_users_of_successor(deletion),
            orders.undo_first(deletion),
            orders.last_refresh_first(deletion),
        ];
        for (first, later) in guessed.concat() {
            if !is_reachable(&edges, first, later) && !is_reachable(&edges, later, first) {
                edges.push(edge(deletion, (first, later), EdgeReason::Require));
            }
        }
    }

    edges.sort_by(|left, right| left.key().cmp(&right.key()));
    edges
}

impl<'r> Orders<'r> {
    fn removal(&self, deletion: &Resource) -> &'r Removal {
        &self.recorded[&deletion.id].removal
    }

    fn has_required(&self, id: &ResourceId, required: &ResourceId) -> bool {
        self.recorded.get(id).is_some_and(|recorded| recorded.removal.requires.contains(required))
    }

    /// The old object of a resource that names another one goes once the new one exists.
    fn of_successor(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        let removal = self.removal(deletion);
        match removal.successor.as_ref().and_then(|id| self.declared.get(id)) {
            None => Vec::new(),
            // Such a line is deleted by its pattern, which may also match its successor.
            Some(new)
                if (removal.access.is_some() || self.recorded[&deletion.id].secrets.is_some())
                    && has_single_part(self.admitted, new)
                    && path_of(deletion) == path_of(new) =>
            {
                vec![(&deletion.id, &new.id)]
            }
            // A key is revoked in all its forms, and the successor then adds the form that it declares.
            Some(new)
                if removal
                    .access
                    .as_ref()
                    .is_some_and(|access| super::access::is_repeated(access, new))
                    && path_of(deletion) == path_of(new) =>
            {
                vec![(&deletion.id, &new.id)]
            }
            Some(new) if may_share_objects(deletion, new) => vec![(&deletion.id, &new.id)],
            // A revoked key waits for nothing that may fail.
            Some(_) if removal.access.is_some() => Vec::new(),
            // A value is in the way of the values that are nested under its name.
            Some(new)
                if deletion
                    .claims
                    .iter()
                    .any(|old| new.claims.iter().any(|new| is_nested(old, new))) =>
            {
                vec![(&deletion.id, &new.id)]
            }
            Some(new) => vec![(&new.id, &deletion.id)],
        }
    }

    /// An object goes before what it has required, and before its directories.
    fn reversed(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        let path = path_of(deletion).unwrap_or_default();
        let ends = (0..path.len()).filter(|end| path[*end] == b'/');
        let directories = ends.filter_map(|end| self.deleted_paths.get(&path[..end]).copied());
        let later: BTreeSet<&ResourceId> =
            self.leaving_requirements(deletion).chain(directories).collect();
        later.into_iter().map(|later| (&deletion.id, later)).collect()
    }

    /// Also follows the resources that leave without a step, such as the service between a container and its package.
    fn leaving_requirements(&self, deletion: &Resource) -> impl Iterator<Item = &'r ResourceId> {
        let mut open: Vec<_> = self.removal(deletion).requires.iter().collect();
        let mut found = BTreeSet::new();
        while let Some(id) = open.pop() {
            let is_kept = self.declared.contains_key(id) && !self.leaving.contains(id);
            if !is_kept && found.insert(id) && !self.deletions.contains_key(id) {
                open.extend(
                    self.recorded.get(id).into_iter().flat_map(|record| &record.removal.requires),
                );
            }
        }
        found.into_iter().filter(|id| self.leaving.contains(*id) && **id != deletion.id)
    }

    /// A service gets its last refresh while the package of its file is still there.
    fn last_refresh_first(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        let subscribers = self.removal(deletion).subscribers.iter();
        let refreshed =
            subscribers.filter(|id| self.leaving.contains(*id) && self.declared.contains_key(id));
        refreshed
            .flat_map(|id| self.leaving_requirements(deletion).map(move |later| (id, later)))
            .collect()
    }

    /// Declared resources that have required the object stop using it first.
    fn after_former_users(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        let removal = self.removal(deletion);
        // A resource between the deletion and a refresh could close a cycle.
        if removal.access.is_some()
            || removal.subscribers.iter().any(|id| self.declared.contains_key(id))
        {
            return Vec::new();
        }
        let users = self.declared.keys().filter(|id| self.has_required(id, &deletion.id));
        users.map(|user| (*user, &deletion.id)).collect()
    }

    /// A resource that declares the same value in other words then finds it missing, and adds it in
    /// this run.
    fn before_heirs(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        let heirs = self.declared.values().filter(|resource| {
            may_take_over(self.admitted, resource, &deletion.id, &deletion.claims)
                || may_share_objects(deletion, resource)
        });
        heirs.map(|heir| (&deletion.id, &heir.id)).collect()
    }

    /// An account cannot go while a service runs under it.
    fn after_units(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        if !deletion.claims.iter().any(|claim| claim.domain == Domain::User.as_str()) {
            return Vec::new();
        }
        let may_be_unit =
            |claim: &Claim| claim.qualifier == REST_QUALIFIER || unit_at(&claim.key.0).is_some();
        let units = self.deletions.values().filter(|other| other.claims.iter().any(may_be_unit));
        units.map(|unit| (&unit.id, &deletion.id)).collect()
    }

    /// An object inside a server cannot go while that server restarts.
    fn after_its_server(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        if !deletion.claims.iter().any(Claim::is_in_own_domain) {
            return Vec::new();
        }
        let required =
            self.removal(deletion).requires.iter().filter(|id| !self.leaving.contains(*id));
        let is_service = |resource: &&&Resource| {
            resource.all_effects().any(|effect| effect.domain == Domain::Unit.as_str())
        };
        required
            .filter_map(|id| self.declared.get(id))
            .filter(is_service)
            .map(|service| (&service.id, &deletion.id))
            .collect()
    }

    /// A server keeps an object while others refer to it, such as the old grant of a renamed role.
    fn after_users_of_successor(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        match &self.removal(deletion).successor {
            Some(successor) if deletion.claims.iter().any(Claim::is_in_own_domain) => {
                let all = self.declared.keys().chain(self.deletions.keys());
                all.filter(|id| self.has_required(id, successor))
                    .map(|user| (*user, &deletion.id))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    /// The undo of a command may need what goes with it, and must not roll back the work of a new command.
    fn undo_first(&self, deletion: &'r Resource) -> Vec<Order<'r>> {
        if !deletion.claims.is_empty() {
            return Vec::new();
        }
        let objects = self.deletions.values().filter(|other| !other.claims.is_empty());
        let new = self.declared.values().filter(|other| {
            other.id.type_name == deletion.id.type_name && !self.recorded.contains_key(&other.id)
        });
        objects.chain(new).map(|later| (&deletion.id, &later.id)).collect()
    }
}

/// Returns true if the identities differ only in attributes that one resource omits. An omitted name stands for all
/// objects, such as all tables, so the deletion may take a part of what `declared` wants.
pub(crate) fn may_share_objects(deletion: &Resource, declared: &Resource) -> bool {
    // A firewall keeps both rules apart, and must have the new rule first.
    if deletion.id.type_name != declared.id.type_name
        || deletion.all_effects().any(|effect| effect.domain == Domain::Firewall.as_str())
    {
        return false;
    }
    let identity = |resource: &Resource| {
        let claim = resource.claims.iter().find(|claim| claim.is_in_own_domain())?;
        serde_json::from_slice::<Vec<serde_json::Value>>(&claim.key.0).ok()
    };
    identity(deletion).zip(identity(declared)).is_some_and(|(old, new)| {
        old.iter().zip(&new).all(|(old, new)| old == new || old.is_null() || new.is_null())
    })
}

pub(crate) fn is_nested(old: &Claim, new: &Claim) -> bool {
    old.is_on_part_of_file()
        && old.key == new.key
        && (is_within(&old.qualifier, &new.qualifier) || is_within(&new.qualifier, &old.qualifier))
}

fn path_of(resource: &Resource) -> Option<&[u8]> {
    let claim = own_claim(&resource.id, &resource.claims)?;
    (claim.domain == PATH).then_some(claim.key.0.as_slice())
}

fn edge(deletion: &Resource, (first, later): Order<'_>, reason: EdgeReason) -> Edge {
    Edge {
        prerequisite: first.clone(),
        dependent: later.clone(),
        reason,
        source: deletion.source.clone(),
    }
}

/// Returns true if `edges` lead from one resource to another.
fn is_reachable(edges: &[Edge], from: &ResourceId, to: &ResourceId) -> bool {
    let mut open = vec![from];
    let mut visited = BTreeSet::new();
    while let Some(id) = open.pop() {
        open.extend(
            edges
                .iter()
                .filter(|edge| edge.prerequisite == *id)
                .map(|edge| &edge.dependent)
                .filter(|id| visited.insert(*id)),
        );
    }
    visited.contains(to)
}
