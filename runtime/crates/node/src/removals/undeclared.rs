//! Resources that an earlier version of the manifest declared, and this version does not.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashSet};

use host_access::PATH;
use runtime_model::catalog::{Catalog, CatalogState, Claim, Removed, Resource};
use runtime_model::ids::ResourceId;
use runtime_model::report::{Note, NoteKind, ResourceReport, Severity};
use runtime_state::journal::{CloseReason, ObligationStatus};
use runtime_state::{StateView, Store};

use crate::admission::AdmittedBundle;
use crate::apply::UnresolvedIntent;
use crate::ending::Ending;
use crate::error::NodeError;
use crate::removals::KeptObjects;
use crate::removals::dropped_roles::{self, dropped_role, is_last_refresh, object_name};
use crate::removals::history::{claim_rank, own_claim};
use crate::removals::old_objects::content_claims;

/// Maximum number of resources that have their own note.
const MAX_INDIVIDUAL_NOTES: usize = 20;

/// Deletes the records in `gone`, and closes the refreshes whose subscriber is no longer declared.
pub(crate) fn forget(
    store: &mut Store,
    admitted: &AdmittedBundle,
    gone: &[ResourceId],
) -> Result<(), NodeError> {
    if !gone.is_empty() {
        store.forget(&admitted.catalog.owner, gone)?;
    }
    let declared = LazyCell::new(|| declared_ids(admitted));
    for open in store.view().open_obligations(&admitted.catalog.owner)? {
        if open.status == ObligationStatus::Owed && !declared.contains(&open.subscriber) {
            store.close_obligation(open.obligation, CloseReason::Orphaned, None)?;
        }
    }
    Ok(())
}

/// The addresses that a manifest still has, whether or not this run applies them.
pub(super) struct DeclaredIds<'c>(HashSet<&'c ResourceId>, &'c Catalog);

impl DeclaredIds<'_> {
    pub(super) fn contains(&self, id: &ResourceId) -> bool {
        self.0.contains(id) || self.1.is_in_skipped_role(id)
    }
}

pub(super) fn declared_ids(admitted: &AdmittedBundle) -> DeclaredIds<'_> {
    let catalog = &*admitted.catalog;
    DeclaredIds(catalog.resources.iter().map(|resource| &resource.id).collect(), catalog)
}

/// Returns a report for each resource that is no longer declared but has an interrupted change.
pub(crate) fn unresolved_reports(
    admitted: &AdmittedBundle,
    unresolved: &BTreeMap<ResourceId, UnresolvedIntent>,
) -> Vec<ResourceReport> {
    let declared = LazyCell::new(|| declared_ids(admitted));
    let left = unresolved.iter().filter(|(id, _)| !declared.0.contains(id));
    left.map(|(id, UnresolvedIntent { reason, .. })| {
        let reason =
            format!("no longer declared, and an interrupted change is not recovered yet: {reason}");
        Ending::Unresolved(reason).into_report(id.clone())
    })
    .collect()
}

/// Returns a note for each object that is no longer declared. The objects themselves stay
/// unchanged.
pub(crate) fn notes(
    view: &StateView,
    admitted: &AdmittedBundle,
    unresolved: &BTreeMap<ResourceId, UnresolvedIntent>,
    KeptObjects { noted, outdated, of_dropped_roles, .. }: &KeptObjects,
) -> Result<Vec<Note>, NodeError> {
    let resources = &admitted.catalog.resources;
    let claims = LazyCell::new(|| {
        HashSet::<&Claim>::from_iter(resources.iter().flat_map(Resource::all_claims))
    });
    let managed = LazyCell::new(|| {
        HashSet::<_>::from_iter(claims.iter().map(|claim| (&claim.domain, &claim.key)))
    });
    let declared = LazyCell::new(|| declared_ids(admitted));

    let mut objects: BTreeMap<ResourceId, Claim> = BTreeMap::new();
    let mut same: BTreeSet<ResourceId> = BTreeSet::new();
    let mut parts: BTreeMap<(ResourceId, String), Claim> = BTreeMap::new();
    let is_dropped_part = |claim: &Claim| {
        let is_part = claim.is_on_part_of_file() && !claims.contains(claim);
        is_part
            && !admitted
                .catalog
                .resources
                .iter()
                .flat_map(|resource| content_claims(admitted, resource))
                .any(|other| other.covers(claim))
    };
    let keeps_a_name = |held: &[Claim]| {
        held.iter().all(Claim::is_on_part_of_file)
            && resources.iter().any(|resource| {
                resource.claims.iter().any(|claim| held.contains(claim))
                    && super::old_objects::has_single_part(admitted, resource)
            })
    };
    let mut files = Vec::new();
    let by_id = LazyCell::new(|| {
        resources.iter().map(|resource| (&resource.id, resource)).collect::<BTreeMap<_, _>>()
    });

    let mut of_roles = of_dropped_roles.clone();
    let is_of_dropped_role = |id: &ResourceId| dropped_role(&admitted.catalog, id).is_some();
    for resource in resources.iter().filter(|resource| is_last_refresh(resource)) {
        if let Some(unit) = crate::units::refreshed_unit(resource) {
            of_roles.insert(resource.id.clone(), unit.to_string());
        }
    }

    let held = outdated
        .iter()
        .filter(|(_, held)| !keeps_a_name(held))
        .flat_map(|(id, held)| held.iter().map(|claim| (id.clone(), claim.clone())));
    for (resource, claim) in held {
        // A resource that `control` skips on every node has no claims, but is still declared.
        let is_skipped =
            by_id.get(&resource).is_some_and(|declared| declared.state == CatalogState::Skipped)
                || admitted.catalog.is_in_skipped_role(&resource);
        if is_skipped || unresolved.contains_key(&resource) || noted.contains(&resource) {
            continue;
        }

        if !claims.contains(&claim)
            && let Some(current) = by_id
                .get(&resource)
                .filter(|declared| !declared.is_removal && declared.control.is_none())
            && is_dropped_file(view, admitted, current, &claim)?
        {
            files.push((resource.clone(), claim.clone()));
        }

        let is_managed = managed.contains(&(&claim.domain, &claim.key));
        // A unit has aliases and a path may have links, which only a run finds.
        if is_managed && declared.contains(&resource) {
            same.insert(resource.clone());
        }

        if is_managed && is_dropped_part(&claim) {
            // Sorted by path, so the file replaces its directory, but `authorized_keys2` does not
            // replace `authorized_keys`.
            let named =
                parts.entry((resource, claim.qualifier.clone())).or_insert_with(|| claim.clone());
            if claim
                .key
                .0
                .strip_prefix(named.key.0.as_slice())
                .is_none_or(|rest| rest.starts_with(b"/"))
            {
                *named = claim;
            }
        } else if objects
            .get(&resource)
            .is_none_or(|other| claim_rank(&resource, &claim) < claim_rank(&resource, other))
        {
            objects.insert(resource, claim);
        }
    }

    objects.retain(|resource, claim| {
        !same.contains(resource) && !managed.contains(&(&claim.domain, &claim.key))
    });
    let files: Vec<_> = files
        .into_iter()
        .filter(|(resource, claim)| {
            same.contains(resource) && !managed.contains(&(&claim.domain, &claim.key))
        })
        .collect();

    let mut of_access = Vec::new();
    for id in objects.keys().chain(parts.keys().map(|(id, _)| id)).collect::<BTreeSet<_>>() {
        if view
            .recorded(&admitted.catalog.owner, id)?
            .is_some_and(|last| last.removal.access.is_some())
        {
            of_access.push(Note {
                kind: None,
                severity: Severity::Warning,
                message: format!("the access that `{id}` no longer declares has not ended"),
                hint: Some("declare the old object with `ensure = \"absent\"`".to_owned()),
            });
        }
    }

    // Other resources may use the object, as the rules of other roles use a firewall. It is left all the same.
    for (id, held) in outdated {
        let is_reported =
            declared.contains(id) || unresolved.contains_key(id) || noted.contains(id);
        if !is_reported
            && is_of_dropped_role(id)
            && let Some(claim) = own_claim(id, held)
            && !claims.contains(claim)
        {
            of_roles.insert(id.clone(), object_name(claim));
        }
    }
    objects.retain(|id, _| !is_of_dropped_role(id));
    parts.retain(|(id, _), _| !is_of_dropped_role(id));

    let parts = parts
        .iter()
        .map(|((resource, part), claim)| format!("{resource} (`{part}` in {})", claim.key))
        .collect();
    let objects: Vec<_> = objects
        .into_iter()
        .chain(files)
        .map(|(resource, claim)| format!("{resource} ({})", claim.key))
        .collect();

    let deletes = objects.is_empty()
        || view.deletes_removed(&admitted.catalog.owner)?
        || admitted.catalog.resources.iter().any(|resource| resource.removed == Removed::Delete);
    let deletion = (!deletes)
        .then_some("`manifest { removed = \"delete\" }` lets later runs delete what they created");
    let by_hand = "remove them from their files, or declare them with `ensure = \"absent\"`";

    let unclaimed = view
        .recorded_without_claims(&admitted.catalog.owner)?
        .into_iter()
        .filter(|(id, _)| !declared.contains(id) && !noted.contains(id));
    let is_declared = |inputs: &str| {
        admitted.catalog.resources.iter().any(|resource| {
            resource.state.desired().is_some_and(|desired| desired.text() == inputs)
        })
    };
    let commands = unclaimed
        .filter(|(id, inputs)| !is_declared(inputs) && !is_of_dropped_role(id))
        .map(|(id, _)| format!("{id} (what its command has done)"))
        .collect();

    Ok([
        kept_notes(parts, Some(by_hand)),
        kept_notes(objects, deletion),
        kept_notes(commands, None),
        dropped_roles::notes(&admitted.catalog, &of_roles),
        of_access,
    ]
    .concat())
}

/// Returns true for a file that an attribute of `resource` has named in the last run, such as the
/// key of a certificate.
fn is_dropped_file(
    view: &StateView,
    admitted: &AdmittedBundle,
    resource: &Resource,
    claim: &Claim,
) -> Result<bool, NodeError> {
    if claim.domain != PATH || !claim.qualifier.is_empty() {
        return Ok(false);
    }
    let last = view
        .recorded(&admitted.catalog.owner, &resource.id)?
        .map(|recorded| recorded.inputs.json())
        .unwrap_or_default();
    Ok(last.as_object().is_some_and(|fields| {
        fields
            .values()
            .any(|value| value.as_str().is_some_and(|path| path.as_bytes() == claim.key.0))
    }))
}

/// Returns a note for each object. The last one has the hint.
fn kept_notes(objects: Vec<String>, hint: Option<&str>) -> Vec<Note> {
    let more = objects.len().saturating_sub(MAX_INDIVIDUAL_NOTES);
    let named = objects
        .into_iter()
        .take(MAX_INDIVIDUAL_NOTES)
        .chain((more > 0).then(|| format!("{more} more")));
    let note = |object| Note {
        kind: Some(NoteKind::Undeclared),
        severity: Severity::Info,
        message: format!("no longer declared: {object}, left in place"),
        hint: None,
    };
    let mut notes: Vec<Note> = named.map(note).collect();
    if let Some(last) = notes.last_mut() {
        last.hint = hint.map(str::to_owned);
    }
    notes
}
