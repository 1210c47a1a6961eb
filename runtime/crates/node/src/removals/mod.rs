//! Deletes the objects of resources that are no longer declared.
//!
//! Such a resource takes part in one more run, with the declaration that it had and `ensure =
//! "absent"`. So the plan shows the deletion, policy decides about it, and an interruption is
//! recovered, as for every other change.

mod commands;
pub(crate) mod doubts;
mod gated_access;
mod old_objects;
pub(crate) mod stored_modules;
pub(crate) mod undeclared;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host_access::{Domain, PATH};
use host_functions::retire::{Retirement, unit_at};
use runtime_engine::on_large_stack;
use runtime_model::catalog::{
    Catalog, CatalogModule, CatalogState, Claim, DIRECTORY_QUALIFIER, Edge, EdgeReason,
    REST_QUALIFIER, Resource,
};
use runtime_model::conventions::{declared_lines, is_sudo_rule};
use runtime_model::description::is_within;
use runtime_model::ids::{OwnerName, ProviderName, ResourceId};
use runtime_model::properties::Properties;
use runtime_model::report::{Note, NoteKind, Outcome, ResourceReport, Severity};
use runtime_state::journal::ResourceRecord;
use runtime_state::{
    ClaimHolding, DroppedPart, MAX_STORED_RUNS, OldObjects, RunKind, StateView, Store,
};

use self::doubts::{
    changed_secret_reason, foreign_content_reason, other_version_reason, require_comparable,
    respelling_reason,
};
pub(crate) use self::gated_access::GatedAccess;
use crate::admission::{
    AdmittedBundle, AdmittedModule, AdmittedProvider, BuiltinModules, builtin_modules,
};
use crate::apply::UnresolvedIntent;
use crate::context::RunContext;
use crate::error::NodeError;
use crate::migration::load_records;
use crate::removals::old_objects::{
    ClaimsOf, content_claims, declared_claims, dropped_parts, heirs, may_be_respelled,
    moved_resources, renames_left_to_rules, with_real_paths,
};
use crate::removals::undeclared::own_claim;
use crate::resolve::{TypeModules, denial, removal};
use crate::stored_report;

/// Maximum size of a file in which copies of a line are counted, in bytes.
const MAX_SCANNED_FILE_BYTES: u64 = 64 << 20;

/// Objects that stay although their manifest wants them deleted.
#[derive(Default)]
pub(crate) struct KeptObjects {
    /// Resources with a note of their own.
    pub(crate) noted: BTreeSet<ResourceId>,
    /// Resources that policy keeps. They stay on record, so a later run can delete their objects.
    pub(crate) denied: BTreeSet<ResourceId>,
    /// Resources of other manifests that declare such an object too.
    pub(crate) shared: Vec<(OwnerName, ResourceId)>,
    /// Reports of the objects that should go, and cannot. They stay on record too.
    pub(crate) undeletable: Vec<ResourceReport>,
    pub(crate) gated_access: Vec<GatedAccess>,
    pub(crate) old: OldObjects,
}

impl KeptObjects {
    fn add_undeletable(&mut self, id: &ResourceId, why: &str, owner: &OwnerName, claims: &[Claim]) {
        self.noted.insert(id.clone());
        self.denied.insert(id.clone());
        self.undeletable.push(ResourceReport::undeleted(
            id.clone(),
            why,
            owner,
            own_claim(id, claims),
        ));
    }
}

/// A resource that deletes an object, with the modules of its type.
struct Deletion {
    module: AdmittedModule,
    providers: BTreeMap<ProviderName, AdmittedProvider>,
    resource: Resource,
}

/// Adds a resource to the catalog for each object to delete. Objects that cannot be deleted stay,
/// and get a note.
///
/// # Errors
/// If the state cannot be read. With `limit`, also if more than half of the manifest's objects
/// would be deleted.
pub(crate) fn add(
    admitted: &mut AdmittedBundle,
    view: &StateView,
    context: &RunContext,
    unresolved: &BTreeMap<ResourceId, UnresolvedIntent>,
    limit: bool,
) -> Result<KeptObjects, NodeError> {
    let owner = admitted.catalog.owner.clone();
    let left_to_rules =
        renames_left_to_rules(admitted, view, || Ok(claims_by_holder(view, &owner)?.0))?;
    if !view.deletes_removed(&owner)? {
        return Ok(KeptObjects { noted: left_to_rules, ..KeptObjects::default() });
    }
    let mut recorded = load_records(view, admitted)?.recorded;
    let (mut own, others) = claims_by_holder(view, &owner)?;
    let builtins = OnceCell::new();
    let module = |id: &ResourceId| {
        Some(modules(admitted, context, &builtins, id).ok()?.module.module.clone())
    };
    let parts = dropped_parts(admitted, &context.node, &mut recorded, &mut own, |id| {
        module(id).filter(|_| !unresolved.contains_key(id))
    });
    for (id, record) in &recorded {
        // A replacement that was refused, or has failed, leaves the claims of the new object with
        // the record of the old one.
        let module = admitted
            .modules
            .get(&id.type_name)
            .map(|it| &it.module)
            .filter(|it| it.description().selectors.can_replace());
        if let Some((module, held)) = module.zip(own.get_mut(id))
            && let Ok(validated) = on_large_stack(|| module.validate(&record.inputs.json()))
            && !validated.footprint.claims.iter().all(|claim| held.contains(claim))
        {
            *held = with_real_paths(&context.node, &validated.footprint.claims);
        }
    }
    let mut kept_objects =
        separate_old_objects(admitted, &mut recorded, &mut own, unresolved, parts, left_to_rules);
    kept_objects.gated_access = GatedAccess::find(admitted, &context.node, &recorded, &own);
    kept_objects
        .noted
        .extend(kept_objects.gated_access.iter().filter_map(GatedAccess::always_skipped));
    let declared: BTreeSet<&ResourceId> =
        admitted.catalog.resources.iter().map(|resource| &resource.id).collect();
    let is_gone = |(id, recorded): &(&ResourceId, &ResourceRecord)| {
        let gives_access = || {
            own.get(*id).is_some_and(|claims| claims.iter().any(gives_access_as_whole))
                || is_sudo_rule(&recorded.inputs.json())
        };
        recorded.removal.deletes
            && !declared.contains(id)
            && !unresolved.contains_key(id)
            && (recorded.removal.is_created || gives_access())
    };
    let gone: BTreeMap<&ResourceId, &ResourceRecord> = recorded.iter().filter(is_gone).collect();
    if gone.is_empty() {
        return Ok(kept_objects);
    }
    let in_use = declared_claims(admitted, &context.node);
    let contents =
        with_real_paths(&context.node, admitted.catalog.resources.iter().flat_map(content_claims));
    let (mut removals, mut notes) = (Vec::new(), Vec::new());
    let LastApply { ended_at, resources: last_reports } = last_apply(view, &owner)?;
    let compared_at = |id: &ResourceId| {
        // An old object or a part has had the address of its successor.
        let report_of = |id: &ResourceId| last_reports.iter().find(|report| report.id == *id);
        let report =
            report_of(id).or_else(|| report_of(recorded[id].removal.successor.as_ref()?))?;
        matches!(report.outcome, Outcome::Changed | Outcome::Unchanged).then_some(ended_at)
    };
    let is_new = |resource: &&Resource| {
        recorded
            .get(&resource.id)
            .is_none_or(|recorded| resource.state.desired() != Some(&recorded.inputs))
    };
    let is_unrecorded = |resource: &Resource| !recorded.contains_key(&resource.id);
    let heirs = heirs(&admitted.catalog, &own, |id| recorded.contains_key(id));
    let last_addresses: BTreeSet<&ResourceId> = last_reports.iter().map(|it| &it.id).collect();
    // The catalog does not say which object such a resource names.
    let is_new_and_skipped = |resource: &&Resource| {
        resource.state == CatalogState::Skipped && !last_addresses.contains(&resource.id)
    };
    for (&id, recorded) in &gone {
        let claims = match own.get(id) {
            Some(claims) => claims.as_slice(),
            None if commands::is_left_to_undo(&admitted.catalog, id, recorded, &is_unrecorded) => {
                &[]
            }
            // Without a claim, the object may belong to somebody else.
            None => continue,
        };
        let is_used = |claim: &Claim| match claim.is_on_part_of_file() {
            true => {
                contents.iter().any(|other| other.overlaps(claim) || may_be_respelled(claim, other))
            }
            false => {
                in_use.iter().any(|other| other.overlaps(claim) && !other.can_coexist_with(claim))
            }
        };
        if claims.iter().any(is_used) {
            // A file that gives access keeps what the run has written, and no resource would see
            // it.
            let has_only_parts = |claim: &&Claim| {
                contents.iter().filter(|other| other.overlaps(claim)).all(Claim::is_on_part_of_file)
            };
            let is_left_over = |claim: &Claim| {
                let is_own_file = claim.domain == PATH
                    && claim.qualifier.is_empty()
                    && recorded.removal.created_paths.contains(&claim.key);
                is_own_file && !is_used(claim) && context.node.file_stamp(&claim.key.0).is_some()
            };
            let whole = claims
                .iter()
                .filter(|claim| claim.qualifier.is_empty() && is_access_file(claim))
                .find(has_only_parts);
            if whole.is_some() && !Properties::of_desired(&recorded.inputs.json()).has_no_content()
            {
                let why = "other resources declare only parts of the file, and the rest may still give access";
                kept_objects.add_undeletable(id, why, &owner, claims);
            } else if !heirs.contains_key(id)
                && let Some(rest) = claims.iter().find(|claim| is_left_over(claim))
            {
                // It can neither be deleted, nor keep its claims beside those of the new resource.
                return Err(NodeError::PartlyDeclared {
                    owner,
                    resource: id.clone(),
                    rest: rest.key.to_string(),
                });
            }
            continue;
        }
        let is_shared =
            |holding: &&ClaimHolding| claims.iter().any(|claim| holding.held.claim.overlaps(claim));
        // A resource that lists its files can leave the directory to others.
        let listed = Properties::of_desired(&recorded.inputs.json()).files.filter(|_| {
            recorded.removal.successor.is_some() || claims.iter().any(Claim::gives_access)
        });
        let is_at_risk = |other: &Claim, directory: &Claim| {
            listed.as_ref().is_none_or(|files| {
                files.iter().any(|name| {
                    other.key.0 == [&directory.key.0, b"/".as_slice(), name.as_bytes()].concat()
                })
            })
        };
        // Resources that each own a part of a tree share its directory, and none deletes it.
        let shares_tree =
            claims.iter().any(|claim| claim.is_on_part_of_file() && claim.key.0.ends_with(b"/**"));
        if let Some(inner) = own_claim(id, claims).filter(|_| !shares_tree).and_then(|claim| {
            in_use.iter().find(|other| lies_in(other, claim) && is_at_risk(other, claim))
        }) {
            kept_objects.denied.insert(id.clone());
            kept_objects.noted.insert(id.clone());
            notes.push(kept_note(id, &format!("`{}` lies in it", inner.key)));
            continue;
        }
        let may_repeat =
            |heir: &&Resource| !claims.iter().any(is_access_file) || repeats_access(heir, recorded);
        let mut editors = admitted
            .catalog
            .resources
            .iter()
            .filter(|resource| may_take_over(resource, id, claims))
            .filter(may_repeat);
        let is_access = claims.iter().any(is_access_file);
        let mut skipped = admitted
            .catalog
            .resources
            .iter()
            .filter(is_new_and_skipped)
            .filter(|it| it.id.type_name == id.type_name && !is_access);
        let heir_reason = editors
            .find(is_new)
            .or_else(|| skipped.next())
            .map(|heir| format!("`{}` may declare it now", heir.id));
        if let Some(why) = heir_reason
            .or_else(|| foreign_content_reason(&context.node, recorded, claims))
            .or_else(|| changed_secret_reason(&context.node, recorded, claims, || compared_at(id)))
            .or_else(|| respelling_reason(&admitted.catalog, claims))
            .or_else(|| other_version_reason(admitted, id, recorded, claims))
        {
            kept_objects.noted.insert(id.clone());
            notes.push(kept_note(id, &why));
            continue;
        }
        if let Some(ClaimHolding { owner, held }) = others.iter().find(is_shared) {
            let stable_id = admitted
                .modules
                .get(&id.type_name)
                .and_then(|it| it.module.description().selectors.stable_id.as_ref());
            let id_of =
                |recorded: &ResourceRecord| Some(recorded.outputs.as_ref()?[stable_id?].clone());
            if view
                .recorded(owner, &held.resource)?
                .is_some_and(|theirs| id_of(&theirs) == id_of(recorded))
            {
                kept_objects.shared.push((owner.clone(), held.resource.clone()));
            }
            kept_objects.noted.insert(id.clone());
            notes.push(kept_note(id, &format!("`{owner}` declares it too")));
            continue;
        }
        let modules = modules(admitted, context, &builtins, id).and_then(|modules| {
            match context.foreign_modules.may_inherit(modules.module, recorded.component) {
                true => Ok(modules),
                false => Err(format!("another module named `{}` has made it", id.type_name)),
            }
        });
        if modules.as_ref().is_ok_and(|modules| modules.module.module.description().holds_data) {
            kept_objects.noted.insert(id.clone());
            notes.push(kept_note(id, "it holds data; only `ensure = \"absent\"` deletes it"));
            continue;
        }
        // The general note names the objects of a type that deletes nothing.
        if modules.as_ref().is_ok_and(|modules| !modules.module.module.description().can_delete()) {
            continue;
        }
        let removal = modules.and_then(|modules| {
            require_comparable(modules.module, recorded)?;
            let resource = deletion((id, recorded), claims, modules)?;
            let providers = modules.providers.cloned().unwrap_or_default();
            denial(modules.module, &resource)
                .map_or(Ok(Deletion { module: modules.module.clone(), providers, resource }), Err)
        });
        match removal {
            Ok(removal) => removals.push(removal),
            Err(why) => kept_objects.add_undeletable(id, &why, &owner, claims),
        }
    }
    let units: BTreeSet<&str> = removals
        .iter()
        .flat_map(|removal| &removal.resource.claims)
        .filter_map(|claim| unit_at(&claim.key.0))
        .collect();
    let loses_unit = |claim: &Claim| {
        claim.domain == Domain::Unit.as_str() && units.contains(claim.key.to_string().as_str())
    };
    kept_objects.noted.extend(
        own.iter().filter(|(_, claims)| claims.iter().any(loses_unit)).map(|(id, _)| id.clone()),
    );
    let has_successor = |deletion: &&Deletion| {
        recorded[&deletion.resource.id]
            .removal
            .successor
            .as_ref()
            .is_some_and(|new| declared.contains(new))
    };
    // The parts of a resource count as one object.
    let whole: BTreeMap<_, _> =
        kept_objects.old.parts.iter().map(|part| (&part.id, &part.of)).collect();
    let undeclared = removals
        .iter()
        .filter(|deletion| !has_successor(deletion))
        .map(|deletion| &deletion.resource.id);
    let undeclared =
        undeclared.map(|id| whole.get(id).copied().unwrap_or(id)).collect::<BTreeSet<_>>().len();
    let objects = recorded.len() - whole.values().filter(|of| declared.contains(*of)).count();
    if limit && undeclared * 2 > objects {
        return Err(NodeError::TooManyRemovals { owner, removals: undeclared, objects });
    }
    admitted.notes.extend(notes);
    extend_catalog(admitted, removals, &recorded);
    Ok(kept_objects)
}

/// Returns true for a claim on a file with SSH keys or rules of sudo, or on a part of one.
fn is_access_file(claim: &Claim) -> bool {
    let path = claim.key.0.as_slice();
    claim.domain == PATH
        && (claim.gives_access() || path == b"/etc/sudoers" || path.ends_with(b"/authorized_keys"))
}

/// Returns true if `heir` declares each key or rule of `recorded` again.
fn repeats_access(heir: &Resource, recorded: &ResourceRecord) -> bool {
    let (old, new) = (
        recorded.inputs.json(),
        heir.state.desired().map(|desired| desired.json()).unwrap_or_default(),
    );
    let (old, new) = (declared_lines(&old), declared_lines(&new));
    !old.is_empty() && old.iter().all(|line| new.contains(line))
}

/// Returns true if the claim gives access, and is not one of several parts that [`dropped_parts`]
/// finds.
fn gives_access_as_whole(claim: &Claim) -> bool {
    claim.gives_access() && !claim.qualifier.starts_with("key ")
}

/// Returns the paths of the resources that delete an object, with those that runs have created for
/// them.
pub(crate) fn removed_paths(
    catalog: &Catalog,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
) -> BTreeSet<Vec<u8>> {
    let of_resource = |resource: &Resource| {
        let whole = resource
            .claims
            .iter()
            .filter(|claim| claim.domain == PATH && claim.qualifier.is_empty())
            .map(|claim| &claim.key);
        let created = recorded
            .get(&resource.id)
            .into_iter()
            .flat_map(|recorded| &recorded.removal.created_paths);
        whole.chain(created).map(|path| path.0.clone()).collect::<Vec<_>>()
    };
    catalog.resources.iter().filter(|resource| resource.is_removal).flat_map(of_resource).collect()
}

/// Returns the units that a resource of the catalog claims, if any resource deletes an object.
pub(crate) fn controlled_units(catalog: &Catalog) -> BTreeSet<String> {
    let resources = if catalog.resources.iter().any(|resource| resource.is_removal) {
        catalog.resources.as_slice()
    } else {
        &[]
    };
    let units = resources
        .iter()
        .flat_map(Resource::all_claims)
        .filter(|claim| claim.domain == Domain::Unit.as_str());
    units.map(|claim| claim.key.to_string()).collect()
}

/// Returns true if a resource of another type may declare the object of `id` in other words: it
/// edits the same file, or fills the directory with that file.
fn may_take_over(resource: &Resource, id: &ResourceId, held: &[Claim]) -> bool {
    let lists = |directory: &Claim, file: &Claim| {
        let name = directory
            .key
            .0
            .strip_suffix(b"**")
            .and_then(|directory| file.key.0.strip_prefix(directory));
        let name = name.filter(|name| !name.ends_with(b"**")).map(String::from_utf8_lossy);
        name.is_some_and(|name| {
            Properties::of(resource).files.is_none_or(|files| files.contains(&*name))
        })
    };
    let meets = |own: &Claim, old: &Claim| match own.qualifier.as_str() {
        REST_QUALIFIER => old.domain == PATH && lists(own, old),
        _ => own.is_on_part_of_file() && old.is_on_part_of_file() && own.key == old.key,
    };
    resource.id.type_name != id.type_name
        && resource.all_claims().any(|own| held.iter().any(|old| meets(own, old)))
}

/// Returns true if `edges` lead from one resource to another.
fn is_reachable(edges: &[Edge], from: &ResourceId, to: &ResourceId) -> bool {
    let (mut open, mut visited) = (vec![from], BTreeSet::new());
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

/// Gives the old objects of declared resources their own records and claims.
fn separate_old_objects(
    admitted: &AdmittedBundle,
    recorded: &mut BTreeMap<ResourceId, ResourceRecord>,
    own: &mut ClaimsOf,
    unresolved: &BTreeMap<ResourceId, UnresolvedIntent>,
    parts: Vec<DroppedPart>,
    left_to_rules: BTreeSet<ResourceId>,
) -> KeptObjects {
    let is_deletable = |id: &ResourceId, recorded: &ResourceRecord| {
        recorded.removal.deletes
            && recorded.removal.is_created
            && !unresolved.contains_key(id)
            && !left_to_rules.contains(id)
    };
    let moved = moved_resources(admitted, own, |id| {
        recorded.get(id).is_some_and(|recorded| is_deletable(id, recorded))
    });
    let mut kept_objects = KeptObjects {
        old: OldObjects { moved, parts },
        noted: left_to_rules,
        ..KeptObjects::default()
    };
    rename(recorded, &kept_objects.old.moved);
    rename(own, &kept_objects.old.moved);
    let old_addresses: BTreeMap<_, _> =
        kept_objects.old.moved.iter().map(|(id, old)| (id, old)).collect();
    for resource in &admitted.catalog.resources {
        if let Some(claims) = old_addresses.get(&resource.id).and_then(|old| own.get_mut(*old)) {
            claims.retain(|claim| !resource.all_claims().any(|other| other.overlaps(claim)));
        }
    }
    for (id, old) in &kept_objects.old.moved {
        if let Some(recorded) = recorded.get_mut(old) {
            recorded.removal.successor = Some(id.clone());
        }
    }
    kept_objects.noted.extend(kept_objects.old.moved.iter().map(|(id, _)| id.clone()));
    for part in &kept_objects.old.parts {
        own.insert(part.id.clone(), part.claims.clone());
        recorded.insert(part.id.clone(), part.recorded.clone());
    }
    kept_objects
}

fn kept_note(id: &ResourceId, why: &str) -> Note {
    Note {
        kind: None,
        severity: Severity::Warning,
        message: format!("no longer declared: {id}, kept because {why}"),
        hint: None,
    }
}

/// Returns true if `inner` is a path in the directory of `outer`, which is more than a part of it.
fn lies_in(inner: &Claim, outer: &Claim) -> bool {
    let is_directory = outer.domain == PATH
        && matches!(outer.qualifier.as_str(), "" | REST_QUALIFIER | DIRECTORY_QUALIFIER);
    let path = inner.key.0.strip_prefix(outer.key.0.as_slice());
    is_directory && inner.domain == PATH && path.is_some_and(|path| path.starts_with(b"/"))
}

/// Gives entries a new address, all at once, since two may swap theirs.
pub(crate) fn rename<T>(entries: &mut BTreeMap<ResourceId, T>, moved: &[(ResourceId, ResourceId)]) {
    let taken: Vec<_> =
        moved.iter().filter_map(|(from, to)| Some((to.clone(), entries.remove(from)?))).collect();
    entries.extend(taken);
}

/// Returns the records that pass to another address, because another resource of their type
/// declares the object now. Those in `moved` have the address for an old object by then.
pub(crate) fn renamed_records(
    view: &StateView,
    admitted: &AdmittedBundle,
    moved: &[(ResourceId, ResourceId)],
) -> Result<Vec<(ResourceId, ResourceId)>, NodeError> {
    let recorded = view.recorded_of(&admitted.catalog.owner)?;
    let (own, _) = claims_by_holder(view, &admitted.catalog.owner)?;
    let interrupted = view.interrupted_creations(&admitted.catalog.owner)?;
    let mut renamed = heirs(&admitted.catalog, &own, |id| {
        recorded.contains_key(id) || interrupted.contains_key(id)
    });
    rename(&mut renamed, moved);
    Ok(renamed
        .into_iter()
        .chain(commands::renamed_commands(&admitted.catalog, &recorded))
        .collect())
}

/// The newest complete apply that has a report.
#[derive(Default)]
pub(crate) struct LastApply {
    /// Unix time in milliseconds.
    ended_at: i64,
    pub(crate) resources: Vec<ResourceReport>,
}

pub(crate) fn last_apply(view: &StateView, owner: &OwnerName) -> Result<LastApply, NodeError> {
    let runs = view.runs(Some(owner), MAX_STORED_RUNS)?;
    for run in runs.into_iter().filter(|run| run.kind == RunKind::Apply) {
        if let Some(report) =
            view.report(&run.run)?.and_then(|text| stored_report::decode(&run.run, &text).ok())
        {
            // A partial run has not compared most objects.
            if !report.selection.is_everything() {
                continue;
            }
            let ended_at = run.ended_at.unwrap_or(run.began_at);
            return Ok(LastApply { ended_at, resources: report.resources });
        }
    }
    Ok(LastApply::default())
}

/// Returns the objects that the last apply has failed to delete, with the reason.
pub(crate) fn failed_deletions(
    view: &StateView,
    catalog: &Catalog,
) -> Result<BTreeMap<ResourceId, String>, NodeError> {
    let deletes = catalog.resources.iter().any(|resource| resource.is_removal);
    let failed = if deletes { last_apply(view, &catalog.owner)?.resources } else { Vec::new() }
        .into_iter()
        .filter(ResourceReport::is_failed_deletion);
    Ok(failed.filter_map(|report| Some((report.id, report.reason?))).collect())
}

/// Returns the claims of the owner by resource, and those of all other owners.
fn claims_by_holder(
    view: &StateView,
    owner: &OwnerName,
) -> Result<(ClaimsOf, Vec<ClaimHolding>), NodeError> {
    let (mut own, mut others) = (ClaimsOf::new(), Vec::new());
    for holding in view.holdings(None, None)? {
        match holding.owner == *owner {
            true => own.entry(holding.held.resource).or_default().push(holding.held.claim),
            false => others.push(holding),
        }
    }
    Ok((own, others))
}

/// Returns the modules of a resource: those of the bundle, or else the built-in ones.
fn modules<'m>(
    admitted: &'m AdmittedBundle,
    context: &RunContext,
    builtins: &'m OnceCell<Result<BuiltinModules, String>>,
    id: &ResourceId,
) -> Result<TypeModules<'m>, String> {
    if let Some(module) = admitted.modules.get(&id.type_name) {
        return Ok(TypeModules { module, providers: admitted.providers.get(&id.type_name) });
    }
    let load =
        || builtin_modules(&context.policy, &context.engine).map_err(|error| error.to_string());
    let builtins = builtins.get_or_init(load).as_ref().map_err(String::clone)?;
    let module = builtins.modules.get(&id.type_name);
    let module = module.ok_or_else(|| {
        format!(
            "neither the bundle nor the node has a module `{}` that the policy allows",
            id.type_name
        )
    })?;
    Ok(TypeModules { module, providers: builtins.providers.get(&id.type_name) })
}

/// Returns the resource that deletes the object of `id`, or the reason why it cannot be deleted.
/// `held` are the recorded claims.
fn deletion(
    (id, recorded): (&ResourceId, &ResourceRecord),
    held: &[Claim],
    modules: TypeModules<'_>,
) -> Result<Resource, String> {
    let resource = removal(id, recorded, modules)?;
    // A resource that follows the home of its user claims other paths than it declares.
    let follows_home = resource.effects.iter().any(|effect| {
        effect.domain == Domain::User.as_str() && effect.qualifier.as_deref() == Some("home")
    });
    match uncovered_claim(id, held, &resource.claims).filter(|_| !follows_home) {
        Some(other) if other.domain == PATH => {
            Err(format!("a symbolic link leads from its path to `{}`", other.key))
        }
        Some(other) => Err(format!("it also manages `{}`", other.key)),
        None => Ok(resource),
    }
}

/// Returns a claim of the kind that names the object, but on something that the deletion does not
/// cover, such as the destination of a link. Backups (`PATH.~1~`) stay, so their claims do not
/// count.
///
/// The real path of an object below a symbolic link counts on purpose: the link may lead elsewhere
/// by the time of the deletion.
fn uncovered_claim<'c>(id: &ResourceId, held: &'c [Claim], deleted: &[Claim]) -> Option<&'c Claim> {
    let own = own_claim(id, deleted)?;
    let backup = [own.key.0.as_slice(), b".~"].concat();
    // Of a file that the resource had to itself, only the declared keys go.
    let is_covered = |claim: &Claim| {
        deleted
            .iter()
            .any(|other| other.covers(claim) || (own.is_on_part_of_file() && claim.covers(other)))
    };
    held.iter().find(|claim| {
        claim.domain == own.domain && !claim.key.0.starts_with(&backup) && !is_covered(claim)
    })
}

/// Adds the resources with their orders: after everything that used to depend on them, and before
/// everything that is refreshed because of them. The old object of a resource that names another
/// one is deleted once the new one exists.
fn extend_catalog(
    admitted: &mut AdmittedBundle,
    removals: Vec<Deletion>,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
) {
    let catalog = Arc::make_mut(&mut admitted.catalog);
    let declared: BTreeSet<ResourceId> =
        catalog.resources.iter().map(|resource| resource.id.clone()).collect();
    let removed: BTreeSet<ResourceId> =
        removals.iter().map(|deletion| deletion.resource.id.clone()).collect();
    let path = |resource: &Resource| {
        let claim = own_claim(&resource.id, &resource.claims).filter(|claim| claim.domain == PATH);
        claim.map(|claim| claim.key.0.clone())
    };
    let paths: BTreeMap<Vec<u8>, ResourceId> = removals
        .iter()
        .filter_map(|deletion| Some((path(&deletion.resource)?, deletion.resource.id.clone())))
        .collect();
    for Deletion { module, providers, resource } in removals {
        let removal = &recorded[&resource.id].removal;
        let path = path(&resource).unwrap_or_default();
        let parents = path
            .iter()
            .enumerate()
            .filter(|(_, byte)| **byte == b'/')
            .filter_map(|(end, _)| paths.get(&path[..end]));
        let parents = parents.filter(|parent| !removal.requires.contains(*parent));
        let edge = |prerequisite: &ResourceId, dependent: &ResourceId, reason| Edge {
            prerequisite: prerequisite.clone(),
            dependent: dependent.clone(),
            reason,
            source: resource.source.clone(),
        };
        let successor = removal
            .successor
            .as_ref()
            .and_then(|id| catalog.resources.iter().find(|it| it.id == *id && !it.is_removal));
        let is_nested = |old: &Claim, new: &Claim| {
            old.is_on_part_of_file()
                && old.key == new.key
                && (is_within(&old.qualifier, &new.qualifier)
                    || is_within(&new.qualifier, &old.qualifier))
        };
        let new = successor.into_iter().filter_map(|new| match &resource.claims {
            // A revoked key waits for nothing that may fail.
            claims if claims.iter().any(Claim::gives_access) => None,
            // A value is in the way of the values that are nested under its name.
            claims if claims.iter().any(|old| new.claims.iter().any(|new| is_nested(old, new))) => {
                Some(edge(&resource.id, &new.id, EdgeReason::Require))
            }
            _ => Some(edge(&new.id, &resource.id, EdgeReason::Require)),
        });
        let later = removal
            .requires
            .intersection(&removed)
            .map(|required| edge(&resource.id, required, EdgeReason::Require));
        let parents = parents.map(|parent| edge(&resource.id, parent, EdgeReason::Require));
        let refreshed = removal
            .subscribers
            .intersection(&declared)
            .map(|it| edge(&resource.id, it, EdgeReason::Subscribe));
        let mut edges: Vec<Edge> = new.chain(later).chain(parents).chain(refreshed).collect();
        // Only then: a resource between the deletion and a refresh could close a cycle.
        if removal.subscribers.is_disjoint(&declared)
            && !resource.claims.iter().any(Claim::gives_access)
        {
            let former = declared.iter().filter(|id| {
                recorded
                    .get(*id)
                    .is_some_and(|recorded| recorded.removal.requires.contains(&resource.id))
            });
            edges.extend(former.map(|id| edge(id, &resource.id, EdgeReason::Require)));
        }
        catalog.edges.extend(edges);
        let named = CatalogModule {
            component: module.module.digest(),
            schema_version: module.module.description().schema_version,
        };
        let unused = NoteKind::UnusedRow { row: format!("module \"{}\"", resource.id.type_name) };
        admitted.notes.retain(|note| note.kind.as_ref() != Some(&unused));
        catalog.modules.entry(resource.id.type_name.clone()).or_insert(named);
        admitted.modules.entry(resource.id.type_name.clone()).or_insert(module);
        if !providers.is_empty() {
            admitted.providers.entry(resource.id.type_name.clone()).or_insert(providers);
        }
        catalog.resources.push(resource);
    }
    let (removals, declared): (Vec<&Resource>, Vec<&Resource>) =
        catalog.resources.iter().partition(|resource| resource.is_removal);
    let has_claim =
        |resource: &Resource, holds: fn(&Claim) -> bool| resource.claims.iter().any(holds);
    let mut orders = Vec::new();
    for &removal in &removals {
        // A resource that declares the same value in other words then finds it missing, and adds it
        // in this run.
        orders.extend(
            declared
                .iter()
                .filter(|it| may_take_over(it, &removal.id, &removal.claims))
                .map(|heir| (removal, *heir)),
        );
        // An account cannot go while a service runs under it.
        if has_claim(removal, |claim| claim.domain == Domain::User.as_str()) {
            let units = removals.iter().filter(|it| {
                has_claim(it, |claim| {
                    claim.qualifier == REST_QUALIFIER || unit_at(&claim.key.0).is_some()
                })
            });
            orders.extend(units.map(|unit| (*unit, removal)));
        }
        // A server keeps an object while others refer to it, such as the old grant of a renamed role.
        if let Some(successor) = &recorded[&removal.id].removal.successor
            && has_claim(removal, |claim| claim.domain.contains('/'))
        {
            let users = catalog.resources.iter().filter(|it| {
                recorded.get(&it.id).is_some_and(|it| it.removal.requires.contains(successor))
            });
            orders.extend(users.map(|user| (user, removal)));
        }
        // The undo of a command may need what goes with it, and must not take back the work of a
        // new command.
        if removal.claims.is_empty() {
            let new = declared.iter().filter(|it| {
                it.id.type_name == removal.id.type_name && !recorded.contains_key(&it.id)
            });
            orders.extend(
                removals
                    .iter()
                    .filter(|it| !it.claims.is_empty())
                    .chain(new)
                    .map(|later| (removal, *later)),
            );
        }
    }
    for (first, later) in orders {
        if !is_reachable(&catalog.edges, &first.id, &later.id)
            && !is_reachable(&catalog.edges, &later.id, &first.id)
        {
            let (prerequisite, dependent, source) =
                (first.id.clone(), later.id.clone(), first.source.clone());
            catalog.edges.push(Edge {
                prerequisite,
                dependent,
                reason: EdgeReason::Require,
                source,
            });
        }
    }
    catalog.edges.sort_by(|left, right| left.key().cmp(&right.key()));
}

/// Forgets the resources whose objects the run has deleted, or has kept for their data. Removes the
/// empty files and directories that runs have created for them, and returns notes about the others.
pub(crate) fn forget(
    store: &mut Store,
    admitted: &AdmittedBundle,
    context: &RunContext,
    reports: &[ResourceReport],
) -> Result<Vec<Note>, NodeError> {
    const MAX_NOTES: usize = 20;
    let removals: BTreeSet<&ResourceId> = admitted
        .catalog
        .resources
        .iter()
        .filter(|resource| resource.is_removal)
        .map(|resource| &resource.id)
        .collect();
    let is_deleted = |report: &&ResourceReport| {
        matches!(report.outcome, Outcome::Changed | Outcome::Unchanged | Outcome::Skipped)
            && removals.contains(&report.id)
    };
    let deleted: Vec<ResourceId> =
        reports.iter().filter(is_deleted).map(|report| report.id.clone()).collect();
    if deleted.is_empty() {
        return Ok(Vec::new());
    }
    let recorded = store.view().recorded_of(&admitted.catalog.owner)?;
    store.forget_deleted(&admitted.catalog.owner, &deleted)?;
    let claimed: BTreeSet<_> = store
        .view()
        .holdings(None, None)?
        .into_iter()
        .map(|holding| holding.held.claim.key)
        .collect();
    let mut notes = Vec::new();
    let created = deleted.iter().filter_map(|id| {
        Some(recorded.get(id)?.removal.created_paths.iter().map(move |path| (path, id)))
    });
    for (path, id) in created
        .flatten()
        .filter(|(path, _)| !claimed.contains(path))
        .collect::<BTreeMap<_, _>>()
        .into_iter()
        .rev()
    {
        let removed =
            Retirement::new(&context.node, &id.to_string(), context.policy.denied_files())
                .remove_if_empty(&path.0);
        let is_named =
            || reports.iter().any(|report| report.id == *id && report.outcome == Outcome::Skipped);
        if !removed.is_ok_and(|is_gone| is_gone) && !is_named() {
            let message =
                format!("a run has created `{path}` for {id}; it is kept, because it is not empty");
            notes.push(Note { kind: None, severity: Severity::Info, message, hint: None });
        }
    }
    notes.truncate(MAX_NOTES);
    Ok(notes)
}
