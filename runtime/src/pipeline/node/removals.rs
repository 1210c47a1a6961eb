//! Deletes the objects of resources that are no longer declared.
//!
//! Such a resource takes part in one more run, with the declaration that it had and `ensure =
//! "absent"`. So the plan shows the deletion, policy decides about it, and an interruption is
//! recovered, as for every other change.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host_functions::Node;
use host_functions::access::{Domain, PATH};
use host_functions::retire::{Retirement, unit_at};
use serde_json::Value as Json;

use super::context::RunContext;
use super::error::NodeError;
use super::migration::records;
use super::old_objects::{ClaimsOf, content_claims, declared_claims, dropped_parts, moved, with_real_paths};
use super::undeclared::own_claim;
use crate::model::catalog::{Catalog, Claim, DIRECTORY, Edge, EdgeReason, Module, REST, Resource};
use crate::model::description::CONFIGURATION;
use crate::model::ids::{OwnerName, ProviderName, ResourceId};
use crate::model::properties::Properties;
use crate::model::report::{Note, Outcome, ResourceReport, Severity};
use crate::node::admission::{Admitted, AdmittedModule, AdmittedProvider, Builtins, builtin_modules};
use crate::node::apply::Unresolved;
use crate::node::journal::Recorded;
use crate::node::resolve::{TypeModules, denial, removal};
use crate::node::state::{DroppedPart, Holding, OldObjects, Store, View};
use crate::pipeline::error::RunError;

/// Objects that stay although their manifest wants them deleted.
#[derive(Default)]
pub(super) struct Kept {
    /// Resources with a note of their own.
    pub(super) noted: BTreeSet<ResourceId>,
    /// Resources that policy keeps. They stay on record, so a later run can delete their objects.
    pub(super) denied: BTreeSet<ResourceId>,
    /// Resources of other manifests that declare such an object too.
    pub(super) shared: Vec<(OwnerName, ResourceId)>,
    /// Reports of the objects that should go, and cannot. They stay on record too.
    pub(super) undeletable: Vec<ResourceReport>,
    pub(super) old: OldObjects,
}

impl Kept {
    fn add_undeletable(&mut self, id: &ResourceId, why: &str, owner: &OwnerName, claims: &[Claim]) {
        self.noted.insert(id.clone());
        self.denied.insert(id.clone());
        self.undeletable.push(ResourceReport::kept(id.clone(), why, owner, own_claim(id, claims)));
    }
}

/// A resource that deletes an object, with the modules of its type.
struct Deletion {
    module: AdmittedModule,
    providers: BTreeMap<ProviderName, AdmittedProvider>,
    resource: Resource,
}

/// Adds a resource to the catalog for each object to delete. Objects that cannot be deleted stay, and
/// get a note.
///
/// # Errors
/// If the state cannot be read. With `limit`, also if more than half of the manifest's objects would
/// be deleted.
pub(super) fn add(
    admitted: &mut Admitted,
    view: &View,
    context: &RunContext,
    unresolved: &BTreeMap<ResourceId, Unresolved>,
    limit: bool,
) -> Result<Kept, RunError> {
    let owner = admitted.catalog.owner.clone();
    if !view.deletes_removed(&owner)? {
        return Ok(Kept::default());
    }
    let mut recorded = records(view, admitted)?.recorded;
    let (mut own, others) = holders(view, &owner)?;
    let builtins = OnceCell::new();
    let module = |id: &ResourceId| Some(modules(admitted, context, &builtins, id).ok()?.module.module.clone());
    let parts =
        dropped_parts(admitted, &context.node, &mut recorded, &mut own, |id| module(id).filter(|_| !unresolved.contains_key(id)));
    let mut kept = separate_old_objects(admitted, &mut recorded, &mut own, unresolved, parts);
    let declared: BTreeSet<&ResourceId> = admitted.catalog.resources.iter().map(|resource| &resource.id).collect();
    let is_gone = |(id, recorded): &(&ResourceId, &Recorded)| {
        let is_ours = recorded.removal.is_created || own.get(*id).is_some_and(|claims| claims.iter().any(gives_access_as_whole));
        recorded.removal.deletes && is_ours && !declared.contains(id) && !unresolved.contains_key(id)
    };
    let gone: BTreeMap<&ResourceId, &Recorded> = recorded.iter().filter(is_gone).collect();
    if gone.is_empty() {
        return Ok(kept);
    }
    let in_use = declared_claims(admitted, &context.node);
    let contents = with_real_paths(&context.node, admitted.catalog.resources.iter().flat_map(content_claims));
    let (mut removals, mut notes) = (Vec::new(), Vec::new());
    let last_applied = view.last_applied(&owner)?.unwrap_or_default();
    let is_new = |resource: &&Resource| {
        recorded.get(&resource.id).is_none_or(|recorded| resource.state.desired() != Some(&recorded.inputs))
    };
    for (&id, recorded) in &gone {
        // Without a claim, the object may belong to somebody else.
        let Some(claims) = own.get(id) else { continue };
        let is_used = |claim: &Claim| match claim.is_on_part_of_file() {
            true => contents.iter().any(|other| other.overlaps(claim)),
            false => in_use.iter().any(|other| other.overlaps(claim) && !other.leaves_room(claim)),
        };
        if claims.iter().any(is_used) {
            continue;
        }
        let is_shared = |holding: &&Holding| claims.iter().any(|claim| holding.held.claim.overlaps(claim));
        if let Some(inner) = own_claim(id, claims).and_then(|claim| in_use.iter().find(|other| lies_in(other, claim))) {
            kept.denied.insert(id.clone());
            kept.noted.insert(id.clone());
            notes.push(keeps(id, &format!("`{}` lies in it", inner.key)));
            continue;
        }
        let mut heirs = admitted.catalog.resources.iter().filter(|resource| may_take_over(resource, id, claims));
        let doubt = heirs.find(is_new).map(|heir| format!("`{}` may declare it now", heir.id));
        if let Some(why) = doubt.or_else(|| foreign_content(&context.node, recorded, claims, last_applied)) {
            kept.noted.insert(id.clone());
            notes.push(keeps(id, &why));
            continue;
        }
        if let Some(Holding { owner, held }) = others.iter().find(is_shared) {
            kept.shared.push((owner.clone(), held.resource.clone()));
            kept.noted.insert(id.clone());
            notes.push(keeps(id, &format!("`{owner}` declares it too")));
            continue;
        }
        let modules = modules(admitted, context, &builtins, id);
        // The general note names the objects of a type that deletes nothing.
        if modules.as_ref().is_ok_and(|modules| !modules.module.module.description().can_delete()) {
            continue;
        }
        let removal = modules.and_then(|modules| {
            let resource = deletion((id, recorded), configuration(admitted, id, recorded, modules).as_ref(), claims, modules)?;
            let providers = modules.providers.cloned().unwrap_or_default();
            denial(modules.module, &resource).map_or(Ok(Deletion { module: modules.module.clone(), providers, resource }), Err)
        });
        match removal {
            Ok(removal) => removals.push(removal),
            Err(why) => kept.add_undeletable(id, &why, &owner, claims),
        }
    }
    let units: BTreeSet<&str> =
        removals.iter().flat_map(|removal| &removal.resource.claims).filter_map(|claim| unit_at(&claim.key.0)).collect();
    let loses_unit = |claim: &Claim| claim.domain == Domain::Unit.as_str() && units.contains(claim.key.to_string().as_str());
    kept.noted.extend(own.iter().filter(|(_, claims)| claims.iter().any(loses_unit)).map(|(id, _)| id.clone()));
    let has_successor = |deletion: &&Deletion| {
        recorded[&deletion.resource.id].removal.successor.as_ref().is_some_and(|new| declared.contains(new))
    };
    let undeclared = removals.iter().filter(|deletion| !has_successor(deletion)).count();
    // The parts of a declared resource count as one object.
    let objects = recorded.len() - kept.old.parts.iter().filter(|part| declared.contains(&part.of)).count();
    if limit && undeclared * 2 > objects {
        return Err(NodeError::ManyRemovals { owner, removals: undeclared, objects }.into());
    }
    admitted.notes.extend(notes);
    extend(admitted, removals, &recorded);
    Ok(kept)
}

/// Returns true if the claim gives access, and is not one of several parts that [`dropped_parts`] finds.
fn gives_access_as_whole(claim: &Claim) -> bool {
    claim.gives_access() && !claim.qualifier.starts_with("key ")
}

/// Returns the paths of the resources that delete an object, with those that runs have created for them.
pub(super) fn paths(catalog: &Catalog, recorded: &BTreeMap<ResourceId, Recorded>) -> BTreeSet<Vec<u8>> {
    let of_resource = |resource: &Resource| {
        let whole =
            resource.claims.iter().filter(|claim| claim.domain == PATH && claim.qualifier.is_empty()).map(|claim| &claim.key);
        let created = recorded.get(&resource.id).into_iter().flat_map(|recorded| &recorded.removal.created_paths);
        whole.chain(created).map(|path| path.0.clone()).collect::<Vec<_>>()
    };
    catalog.resources.iter().filter(|resource| resource.is_removal).flat_map(of_resource).collect()
}

/// Returns the units that a resource of the catalog claims, if any resource deletes an object.
pub(super) fn controlled_units(catalog: &Catalog) -> BTreeSet<String> {
    let resources = if catalog.resources.iter().any(|resource| resource.is_removal) { catalog.resources.as_slice() } else { &[] };
    let units = resources.iter().flat_map(Resource::all_claims).filter(|claim| claim.domain == Domain::Unit.as_str());
    units.map(|claim| claim.key.to_string()).collect()
}

/// Returns true if a resource of another type may declare the object of `id` in other words: it edits the same file, or fills
/// the directory with that file.
fn may_take_over(resource: &Resource, id: &ResourceId, held: &[Claim]) -> bool {
    let lists = |directory: &Claim, file: &Claim| {
        let name = directory.key.0.strip_suffix(b"**").and_then(|directory| file.key.0.strip_prefix(directory));
        let name = name.filter(|name| !name.ends_with(b"**")).map(String::from_utf8_lossy);
        name.is_some_and(|name| Properties::of(resource).files.is_none_or(|files| files.contains(&*name)))
    };
    let meets = |own: &Claim, old: &Claim| match own.qualifier.as_str() {
        REST => old.domain == PATH && lists(own, old),
        _ => own.is_on_part_of_file() && old.is_on_part_of_file() && own.key == old.key,
    };
    resource.id.type_name != id.type_name && resource.all_claims().any(|own| held.iter().any(|old| meets(own, old)))
}

/// Returns the reason to keep a file whose content its module cannot judge, because the record has none, or only a secret.
fn foreign_content(node: &Node, recorded: &Recorded, held: &[Claim], last_applied: i64) -> Option<String> {
    let (inputs, properties) = (recorded.inputs.json(), Properties::of_desired(&recorded.inputs.json()));
    let path = inputs["path"].as_str().filter(|_| held.iter().any(|claim| claim.domain == PATH))?;
    let inner = properties.files.iter().flatten().map(|name| format!("{path}/{name}"));
    inner.chain([path.to_owned()]).find_map(|path| match node.size_and_time(path.as_bytes())? {
        (1.., _) if properties.has_no_content() && properties.files.is_none() => {
            Some(format!("`{path}` has content that it did not declare"))
        }
        (_, written) if recorded.secrets.is_some() && written > last_applied => {
            Some(format!("somebody has changed `{path}` since the last run"))
        }
        _ => None,
    })
}

/// Returns true if `edges` lead from one resource to another.
fn leads(edges: &[Edge], from: &ResourceId, to: &ResourceId) -> bool {
    let (mut open, mut seen) = (vec![from], BTreeSet::new());
    while let Some(id) = open.pop() {
        open.extend(
            edges.iter().filter(|edge| edge.prerequisite == *id).map(|edge| &edge.dependent).filter(|id| seen.insert(*id)),
        );
    }
    seen.contains(to)
}

/// Gives the old objects of declared resources their own records and claims.
fn separate_old_objects(
    admitted: &Admitted,
    recorded: &mut BTreeMap<ResourceId, Recorded>,
    own: &mut ClaimsOf,
    unresolved: &BTreeMap<ResourceId, Unresolved>,
    parts: Vec<DroppedPart>,
) -> Kept {
    let is_deletable = |id: &ResourceId, recorded: &Recorded| {
        recorded.removal.deletes && recorded.removal.is_created && !unresolved.contains_key(id)
    };
    let moved = moved(admitted, own, |id| recorded.get(id).is_some_and(|recorded| is_deletable(id, recorded)));
    let mut kept = Kept { old: OldObjects { moved, parts }, ..Kept::default() };
    rename(recorded, &kept.old.moved);
    rename(own, &kept.old.moved);
    let old_addresses: BTreeMap<_, _> = kept.old.moved.iter().map(|(id, old)| (id, old)).collect();
    for resource in &admitted.catalog.resources {
        if let Some(claims) = old_addresses.get(&resource.id).and_then(|old| own.get_mut(*old)) {
            claims.retain(|claim| !resource.all_claims().any(|other| other.overlaps(claim)));
        }
    }
    for (id, old) in &kept.old.moved {
        if let Some(recorded) = recorded.get_mut(old) {
            recorded.removal.successor = Some(id.clone());
        }
    }
    kept.noted.extend(kept.old.moved.iter().map(|(id, _)| id.clone()));
    for part in &kept.old.parts {
        own.insert(part.id.clone(), part.claims.clone());
        recorded.insert(part.id.clone(), part.recorded.clone());
    }
    kept
}

fn keeps(id: &ResourceId, why: &str) -> Note {
    Note { severity: Severity::Warning, message: format!("no longer declared: {id}, kept because {why}"), hint: None }
}

/// Returns true if `inner` is a path in the directory of `outer`, which is more than a part of it.
fn lies_in(inner: &Claim, outer: &Claim) -> bool {
    let is_directory = outer.domain == PATH && matches!(outer.qualifier.as_str(), "" | REST | DIRECTORY);
    let path = inner.key.0.strip_prefix(outer.key.0.as_slice());
    is_directory && inner.domain == PATH && path.is_some_and(|path| path.starts_with(b"/"))
}

/// Gives entries a new address.
pub(super) fn rename<T>(entries: &mut BTreeMap<ResourceId, T>, moved: &[(ResourceId, ResourceId)]) {
    for (from, to) in moved {
        if let Some(entry) = entries.remove(from) {
            entries.insert(to.clone(), entry);
        }
    }
}

/// Returns the resources that were only renamed, with their new address: the same type has a new
/// resource for the same object.
///
/// # Errors
/// If the state cannot be read.
pub(super) fn renamed(view: &View, admitted: &Admitted) -> Result<Vec<(ResourceId, ResourceId)>, RunError> {
    let recorded = view.recorded_of(&admitted.catalog.owner)?;
    let resources = &admitted.catalog.resources;
    let mut new = BTreeMap::new();
    for resource in resources.iter().filter(|resource| !recorded.contains_key(&resource.id)) {
        if let Some(claim) = own_claim(&resource.id, resource.all_claims()) {
            new.insert((&resource.id.type_name, claim), &resource.id);
        }
    }
    if new.is_empty() || recorded.is_empty() {
        return Ok(Vec::new());
    }
    let declared: BTreeSet<&ResourceId> = resources.iter().map(|resource| &resource.id).collect();
    let (own, _) = holders(view, &admitted.catalog.owner)?;
    let gone = own.iter().filter(|(id, _)| recorded.contains_key(id) && !declared.contains(id));
    let new_address = |(id, claims): (&ResourceId, &Vec<Claim>)| {
        let to = new.get(&(&id.type_name, own_claim(id, claims)?))?;
        Some((id.clone(), (*to).clone()))
    };
    Ok(gone.filter_map(new_address).collect())
}

/// Returns the claims of the owner by resource, and those of all other owners.
fn holders(view: &View, owner: &OwnerName) -> Result<(ClaimsOf, Vec<Holding>), RunError> {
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
    admitted: &'m Admitted,
    context: &RunContext,
    builtins: &'m OnceCell<Result<Builtins, String>>,
    id: &ResourceId,
) -> Result<TypeModules<'m>, String> {
    if let Some(module) = admitted.modules.get(&id.type_name) {
        return Ok(TypeModules { module, providers: admitted.providers.get(&id.type_name) });
    }
    let load = || builtin_modules(&context.policy, &context.engine).map_err(|error| error.to_string());
    let builtins = builtins.get_or_init(load).as_ref().map_err(String::clone)?;
    let module = builtins.modules.get(&id.type_name);
    let module = module.ok_or_else(|| format!("the bundle has no module `{}`", id.type_name))?;
    Ok(TypeModules { module, providers: builtins.providers.get(&id.type_name) })
}

/// Returns the configuration that the manifest has for the same server as the recorded one.
fn configuration(admitted: &Admitted, id: &ResourceId, recorded: &Recorded, modules: TypeModules<'_>) -> Option<Json> {
    let recorded = recorded.inputs.json();
    let recorded = recorded.get(CONFIGURATION)?;
    let finds = &modules.module.module.description().selectors.configuration;
    let is_same = |current: &Json| finds.iter().all(|name| current.get(name) == recorded.get(name));
    let of_type = admitted.catalog.resources.iter().filter(|resource| resource.id.type_name == id.type_name);
    let mut current = of_type.filter_map(|resource| resource.state.desired()?.json().get(CONFIGURATION).cloned());
    current.find(is_same)
}

/// Returns the resource that deletes the object of `id`, or the reason why it cannot be deleted.
/// `held` are the recorded claims.
fn deletion(
    (id, recorded): (&ResourceId, &Recorded),
    configuration: Option<&Json>,
    held: &[Claim],
    modules: TypeModules<'_>,
) -> Result<Resource, String> {
    let resource = removal(id, recorded, configuration, modules)?;
    match other_object(id, held, &resource.claims) {
        Some(other) if other.domain == PATH => Err(format!("a symbolic link leads from its path to `{}`", other.key)),
        Some(other) => Err(format!("it also manages `{}`", other.key)),
        None => Ok(resource),
    }
}

/// Returns a claim of the kind that names the object, but on something that the deletion does not
/// cover, such as the destination of a link. Backups (`PATH.~1~`) stay, so their claims do not count.
///
/// The real path of an object below a symbolic link counts on purpose: the link may lead elsewhere by the time
/// of the deletion.
fn other_object<'c>(id: &ResourceId, held: &'c [Claim], deleted: &[Claim]) -> Option<&'c Claim> {
    let own = own_claim(id, deleted)?;
    let backup = [own.key.0.as_slice(), b".~"].concat();
    // Of a file that the resource had to itself, only the declared keys go.
    let is_covered =
        |claim: &Claim| deleted.iter().any(|other| other.covers(claim) || (own.is_on_part_of_file() && claim.covers(other)));
    held.iter().find(|claim| claim.domain == own.domain && !claim.key.0.starts_with(&backup) && !is_covered(claim))
}

/// Adds the resources with their orders: after everything that used to depend on them, and before
/// everything that is refreshed because of them. The old object of a resource that names another one is
/// deleted once the new one exists.
fn extend(admitted: &mut Admitted, removals: Vec<Deletion>, recorded: &BTreeMap<ResourceId, Recorded>) {
    let catalog = Arc::make_mut(&mut admitted.catalog);
    let declared: BTreeSet<ResourceId> = catalog.resources.iter().map(|resource| resource.id.clone()).collect();
    let removed: BTreeSet<ResourceId> = removals.iter().map(|deletion| deletion.resource.id.clone()).collect();
    let path = |resource: &Resource| {
        let claim = own_claim(&resource.id, &resource.claims).filter(|claim| claim.domain == PATH);
        claim.map(|claim| claim.key.0.clone())
    };
    let paths: BTreeMap<Vec<u8>, ResourceId> =
        removals.iter().filter_map(|deletion| Some((path(&deletion.resource)?, deletion.resource.id.clone()))).collect();
    for Deletion { module, providers, resource } in removals {
        let removal = &recorded[&resource.id].removal;
        let path = path(&resource).unwrap_or_default();
        let parents = path.iter().enumerate().filter(|(_, byte)| **byte == b'/').filter_map(|(end, _)| paths.get(&path[..end]));
        let parents = parents.filter(|parent| !removal.requires.contains(*parent));
        let edge = |prerequisite: &ResourceId, dependent: &ResourceId, reason| Edge {
            prerequisite: prerequisite.clone(),
            dependent: dependent.clone(),
            reason,
            source: resource.source.clone(),
        };
        let new = removal
            .successor
            .iter()
            .filter(|new| declared.contains(*new))
            .map(|new| edge(new, &resource.id, EdgeReason::Require));
        let later = removal.requires.intersection(&removed).map(|required| edge(&resource.id, required, EdgeReason::Require));
        let parents = parents.map(|parent| edge(&resource.id, parent, EdgeReason::Require));
        let refreshed = removal.subscribers.intersection(&declared).map(|it| edge(&resource.id, it, EdgeReason::Subscribe));
        let mut edges: Vec<Edge> = new.chain(later).chain(parents).chain(refreshed).collect();
        // Only then: a resource between the deletion and a refresh could close a cycle.
        if removal.subscribers.is_disjoint(&declared) {
            let former = declared
                .iter()
                .filter(|id| recorded.get(*id).is_some_and(|recorded| recorded.removal.requires.contains(&resource.id)));
            edges.extend(former.map(|id| edge(id, &resource.id, EdgeReason::Require)));
        }
        catalog.edges.extend(edges);
        let named = Module { component: module.module.digest(), schema_version: module.module.description().schema_version };
        catalog.modules.entry(resource.id.type_name.clone()).or_insert(named);
        admitted.modules.entry(resource.id.type_name.clone()).or_insert(module);
        if !providers.is_empty() {
            admitted.providers.entry(resource.id.type_name.clone()).or_insert(providers);
        }
        catalog.resources.push(resource);
    }
    // A resource that declares the same value in other words then finds it missing, and adds it in this run.
    for removal in catalog.resources.iter().filter(|resource| resource.is_removal) {
        for heir in catalog.resources.iter().filter(|it| !it.is_removal && may_take_over(it, &removal.id, &removal.claims)) {
            if !leads(&catalog.edges, &heir.id, &removal.id) && !leads(&catalog.edges, &removal.id, &heir.id) {
                let (prerequisite, dependent, source) = (removal.id.clone(), heir.id.clone(), removal.source.clone());
                catalog.edges.push(Edge { prerequisite, dependent, reason: EdgeReason::Require, source });
            }
        }
    }
    // An account cannot go while a service runs under it.
    let removals = || catalog.resources.iter().filter(|resource| resource.is_removal);
    let has_claim = |resource: &Resource, holds: fn(&Claim) -> bool| resource.claims.iter().any(holds);
    for account in removals().filter(|it| has_claim(it, |claim| claim.domain == Domain::User.as_str())) {
        for unit in removals().filter(|it| has_claim(it, |claim| claim.qualifier == REST || unit_at(&claim.key.0).is_some())) {
            if !leads(&catalog.edges, &account.id, &unit.id) && !leads(&catalog.edges, &unit.id, &account.id) {
                let (prerequisite, dependent, source) = (unit.id.clone(), account.id.clone(), unit.source.clone());
                catalog.edges.push(Edge { prerequisite, dependent, reason: EdgeReason::Require, source });
            }
        }
    }
    catalog.edges.sort_by(|left, right| left.key().cmp(&right.key()));
}

/// Forgets the resources whose objects the run has deleted, or has kept for their data. Removes the empty files and directories that
/// runs have created for them, and returns notes about the others.
///
/// # Errors
/// If the state cannot be written.
pub(super) fn forget(
    store: &mut Store,
    admitted: &Admitted,
    context: &RunContext,
    reports: &[ResourceReport],
) -> Result<Vec<Note>, RunError> {
    const MAX_NOTES: usize = 20;
    let removals: BTreeSet<&ResourceId> =
        admitted.catalog.resources.iter().filter(|resource| resource.is_removal).map(|resource| &resource.id).collect();
    let is_deleted = |report: &&ResourceReport| {
        matches!(report.outcome, Outcome::Changed | Outcome::Unchanged | Outcome::Skipped) && removals.contains(&report.id)
    };
    let deleted: Vec<ResourceId> = reports.iter().filter(is_deleted).map(|report| report.id.clone()).collect();
    if deleted.is_empty() {
        return Ok(Vec::new());
    }
    let recorded = store.view().recorded_of(&admitted.catalog.owner)?;
    store.forget_deleted(&admitted.catalog.owner, &deleted)?;
    let claimed: BTreeSet<_> = store.view().holdings(None, None)?.into_iter().map(|holding| holding.held.claim.key).collect();
    let mut notes = Vec::new();
    let created =
        deleted.iter().filter_map(|id| Some(recorded.get(id)?.removal.created_paths.iter().map(move |path| (path, id))));
    for (path, id) in created.flatten().filter(|(path, _)| !claimed.contains(path)).collect::<BTreeMap<_, _>>().into_iter().rev()
    {
        let removed = Retirement::new(&context.node, &id.to_string(), context.policy.denied_files()).remove_if_empty(&path.0);
        let is_named = || reports.iter().any(|report| report.id == *id && report.outcome == Outcome::Skipped);
        if !removed.is_ok_and(|is_gone| is_gone) && !is_named() {
            let message = format!("a run has created `{path}` for {id}; it is kept, because it holds something else");
            notes.push(Note { severity: Severity::Info, message, hint: None });
        }
    }
    notes.truncate(MAX_NOTES);
    Ok(notes)
}
