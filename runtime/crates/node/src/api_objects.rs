//! Keeps the state's list of API objects current, and reports each object that no resource looks after.
//!
//! The records decide how a run deletes an object. The list makes sure that a lost record ends as a stuck object, and
//! never as a forgotten one.

use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use host_functions::undo::{ChangeKind, DeclaredState, Undo};
use runtime_model::catalog::{Catalog, Resource};
use runtime_model::description::CONFIGURATION_BLOCK;
use runtime_model::report::{Outcome, ResourceReport};
use runtime_state::{ApiObjectEntry, ApiObjectId, ApiObjectStatus, ApiObjects};
use serde_json::Value as Json;

use crate::apply::Row;
use crate::removals::decide::{DECLARE_ABSENT, UNKNOWN_CREATOR};
use crate::removals::{old_object_address, stuck_ending, stuck_unless_disowned};
use crate::resolve::ResolvedResource;

/// Returns the object of a resource whose type is for an API.
pub(crate) fn object_of(resolved: &ResolvedResource) -> Option<ApiObjectId> {
    if !resolved.admitted().is_for_api() {
        return None;
    }
    let claim = resolved.claims().find(|claim| claim.is_in_own_domain())?.clone();

    let description = resolved.module().description();
    let desired = resolved.desired.json();
    let settings = desired[CONFIGURATION_BLOCK].as_object().into_iter().flatten();
    let place = settings
        .filter(|(name, _)| {
            description.is_location_attribute(name) || description.server.as_deref() == Some(name)
        })
        .map(|(name, value)| (name.clone(), value.to_string()))
        .collect();
    Some(ApiObjectId { claim, place })
}

/// The list during one walk.
pub(crate) struct ApiObjectList {
    entries: Mutex<ApiObjects>,
    /// Objects that a resource has had its turn for, or whose fate is already reported.
    handled: Mutex<BTreeSet<ApiObjectId>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ApiObjectList {
    pub(crate) fn new(entries: ApiObjects, decided: BTreeSet<ApiObjectId>) -> Self {
        Self { entries: Mutex::new(entries), handled: Mutex::new(decided) }
    }

    pub(crate) fn get(&self, object: &ApiObjectId) -> Option<ApiObjectEntry> {
        lock(&self.entries).get(object).cloned()
    }

    /// Returns true if the entry is new or different.
    pub(crate) fn set(&self, object: &ApiObjectId, entry: &ApiObjectEntry) -> bool {
        lock(&self.entries).insert(object.clone(), entry.clone()).as_ref() != Some(entry)
    }

    pub(crate) fn note_handled(&self, object: Option<ApiObjectId>) {
        lock(&self.handled).extend(object);
    }

    /// Returns a report for each object that awaits its deletion, and that the walk with these `reports` has passed over.
    /// `others` are the reports about further objects.
    pub(crate) fn stuck_reports(
        &self,
        catalog: &Catalog,
        rows: &[Row],
        reports: &[ResourceReport],
        others: &[ResourceReport],
    ) -> Vec<ResourceReport> {
        let handled = lock(&self.handled);
        let mut stuck = Vec::<ResourceReport>::new();
        for (object, entry) in lock(&self.entries).iter() {
            let mut resources = catalog.resources.iter().zip(rows).zip(reports);
            if !entry.awaits_deletion()
                || handled.contains(object)
                || resources.any(|((resource, row), report)| {
                    waits_for_turn(object, entry, resource, row, report.outcome)
                })
            {
                continue;
            }

            let claim = &object.claim;
            let mut id = entry.resource.clone();
            if reports.iter().chain(others).chain(&stuck).any(|report| report.id == id) {
                id = old_object_address(&id, claim).unwrap_or(id);
            }
            let is_skipped = catalog.is_in_skipped_role(&entry.resource)
                || reports.iter().any(|report| {
                    report.id == entry.resource && report.outcome == Outcome::Skipped
                });
            let ending = if is_skipped {
                let why = format!(
                    "`{}` is skipped, but the object that it had may still give access; {DECLARE_ABSENT}",
                    entry.resource
                );
                stuck_unless_disowned(&id, &why, &catalog.owner, Some(claim))
            } else {
                stuck_ending(&id, UNKNOWN_CREATOR, DECLARE_ABSENT, &catalog.owner, Some(claim))
            };
            stuck.push(ending.into_report(id));
        }
        stuck
    }
}

/// Returns true if the resource has failed or is blocked, and its next turn may look after the object.
fn waits_for_turn(
    object: &ApiObjectId,
    entry: &ApiObjectEntry,
    resource: &Resource,
    row: &Row,
    outcome: Outcome,
) -> bool {
    let is_claimed = resource.all_claims().any(|claim| *claim == object.claim);
    let recorded = row.record.as_ref().and_then(|record| record.removal.api_object.as_deref());
    let was_declared = resource.id == entry.resource || recorded == Some(object);
    match outcome {
        Outcome::Changed | Outcome::Unchanged | Outcome::WouldChange => false,
        // The object keeps giving access, and the catalog does not even say which object a skipped resource names.
        Outcome::Skipped | Outcome::NoProvider => false,
        _ => is_claimed || was_declared,
    }
}

/// Returns true if the undo log's `state` is one of the object.
pub(crate) fn is_state_of(state: &DeclaredState, object: &ApiObjectId) -> bool {
    let ApiObjectId { claim, place } = object;
    let is_at_place = || {
        let desired: Json = serde_json::from_str(&state.desired).unwrap_or_default();
        let setting = |name: &str| desired[CONFIGURATION_BLOCK][name].to_string();
        place.iter().all(|(name, value)| setting(name) == *value)
    };
    state.claims.contains(&(claim.domain.clone(), claim.key.to_string())) && is_at_place()
}

/// Returns the entries of the deleted objects that `undo` is about to create again. It may be killed before it can say so.
/// `later` has the entries that were written after the undone run.
pub(crate) fn before_undo(undo: &Undo, mut entries: ApiObjects, later: &ApiObjects) -> ApiObjects {
    let steps = undo.steps.iter().filter(|step| step.is_inverse && step.is_change());
    let states: Vec<_> = steps.flat_map(|step| undo.declared_states(&step.resource)).collect();

    entries.retain(|object, entry| {
        !entry.may_exist() && has_change(&states, ChangeKind::Deletion, object)
    });
    for (object, entry) in &mut entries {
        entry.status = ApiObjectStatus::Uncertain;
        // The undo sends the credentials of its run, about which such an entry says nothing.
        if later.contains_key(object) {
            entry.login.clear();
            entry.deletes = true;
        }
    }
    entries
}

/// Returns the entries of the objects that `undo` has deleted or created again.
pub(crate) fn after_undo(undo: &Undo, mut entries: ApiObjects) -> ApiObjects {
    let (made, left): (Vec<_>, Vec<_>) = undo.steps.iter().partition(|step| step.is_change());
    let left: BTreeSet<_> = left.into_iter().map(|step| &step.resource).collect();
    let restored =
        made.into_iter().filter(|step| step.is_inverse && !left.contains(&step.resource));
    let restored: Vec<_> = restored.flat_map(|step| undo.declared_states(&step.resource)).collect();
    let all: Vec<_> = undo.all_declared_states().collect();

    entries.retain(|object, entry| {
        // A replacement can delete an object and create another under its name.
        entry.status = if has_change(&restored, ChangeKind::Deletion, object) {
            ApiObjectStatus::Created
        } else if has_change(&restored, ChangeKind::Creation, object)
            && !has_change(&all, ChangeKind::Deletion, object)
        {
            ApiObjectStatus::Deleted
        } else {
            return false;
        };
        true
    });
    entries
}

fn has_change(states: &[&DeclaredState], change: ChangeKind, object: &ApiObjectId) -> bool {
    states.iter().any(|state| state.change == change && is_state_of(state, object))
}
