//! Deletes the objects of resources that are no longer declared.
//!
//! [`gather`] collects the facts about each object, and [`decide()`] gives it one of three fates. An object
//! that goes takes part in one more run, with `ensure = "absent"`. So the plan shows the deletion, policy
//! decides about it, and an interruption is recovered, as for every other change.

mod access;
pub(crate) mod commands;
pub(crate) mod decide;
mod dropped_roles;
mod gather;
pub(crate) mod history;
mod old_objects;
mod order;
pub(crate) mod projects;
mod secrets;
pub(crate) mod stored_modules;
pub(crate) mod undeclared;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::{Domain, PATH};
use host_functions::retire::Retirement;
use host_functions::retire::unit_at;
use runtime_model::catalog::{Catalog, CatalogModule, Claim, RESOURCE_DOMAIN, Resource};
use runtime_model::description::ABSENT;
use runtime_model::error::ErrorKind;
use runtime_model::ids::{OwnerName, ProviderName, ResourceId};
use runtime_model::project::ProjectId;
use runtime_model::properties::Properties;
use runtime_model::report::{Note, NoteKind, Outcome, ResourceReport, Severity};
use runtime_state::journal::ResourceRecord;
use runtime_state::{
    ApiObjectEntry, ApiObjectId, ApiObjects, ClaimHolding, DroppedPart, OldObjects, StateView,
    Store,
};

pub(crate) use self::access::{GatedAccess, declares_entry};
use self::decide::{Account, Departure, Fate, Heir, decide};
pub(crate) use self::gather::has_lost_access;
use self::gather::{Survey, Undeclared};
use self::history::RunTimes;
use self::history::{ClaimsOf, claims_by_holder, last_apply, own_claim};
pub(crate) use self::old_objects::old_object_address;
use self::old_objects::{
    dropped_parts, heirs, match_claims_to_records, moved_resources, renames_left_to_rules,
    with_real_paths,
};
pub(crate) use self::order::{is_nested, may_share_objects};
pub(crate) use self::secrets::SecretSources;
use crate::admission::{
    AdmittedBundle, AdmittedModule, AdmittedProvider, BuiltinModules, builtin_modules,
};
use crate::apply::Row;
use crate::apply::UnresolvedIntent;
use crate::context::RunContext;
use crate::ending::Ending;
use crate::error::NodeError;
use crate::namesakes::ObjectsOfOthers;
use crate::resolve::{TypeModules, denial, drop_exclusions, last_refresh, removal};

/// Objects that stay although their manifest wants them deleted.
#[derive(Default)]
pub(crate) struct KeptObjects {
    /// Resources with a note or a report of their own.
    pub(crate) noted: BTreeSet<ResourceId>,
    /// Objects of dropped roles that stay for a special reason, each with its name.
    pub(crate) of_dropped_roles: BTreeMap<ResourceId, String>,
    /// Resources that stay on record, so that a later run can delete their objects.
    pub(crate) retained: BTreeSet<ResourceId>,
    /// Resources of other manifests that declare such an object too.
    pub(crate) shared: Vec<(OwnerName, ResourceId)>,
    pub(crate) stuck: Vec<ResourceReport>,
    /// The facts about each of these objects, before the first change.
    pub(crate) stuck_departures: BTreeMap<ResourceId, Departure>,
    /// Objects of APIs that are stuck, or that stay because of their type.
    pub(crate) decided_api_objects: BTreeSet<ApiObjectId>,
    /// The new entries of those that stay.
    pub(crate) released_api_objects: ApiObjects,
    /// Deletions that must wait, each with the name of the resource that needs its object: a stuck resource, or one of another manifest.
    pub(crate) needed_by: BTreeMap<ResourceId, String>,
    /// Deletions whose files only runs have changed, so that no module needs to compare them.
    pub(crate) untouched: BTreeSet<ResourceId>,
    pub(crate) gated_access: Vec<GatedAccess>,
    pub(crate) old: OldObjects,
    /// Result of [`history::outdated_claims`].
    pub(crate) outdated: ClaimsOf,
    /// Objects that the run deletes, each with its project.
    pub(crate) deleted: Vec<(ResourceId, Option<ProjectId>)>,
    /// True if the run deletes an object in order to replace it.
    pub(crate) has_replacement: bool,
    /// Reasons to refuse the run, unless the operator allows its removals.
    pub(crate) too_many: Option<NodeError>,
    pub(crate) last_way_in: Option<NodeError>,
}

/// A resource that deletes an object, with the modules of its type.
struct Deletion {
    module: AdmittedModule,
    providers: BTreeMap<ProviderName, AdmittedProvider>,
    resource: Resource,
}

/// The records and claims of a manifest. Each old object has an address of its own.
struct Inventory {
    recorded: BTreeMap<ResourceId, ResourceRecord>,
    own: ClaimsOf,
    of_other_manifests: Vec<ClaimHolding>,
}

/// Prepares the deletions of one run.
struct Planner<'r> {
    admitted: &'r AdmittedBundle,
    view: &'r StateView,
    context: &'r RunContext,
    unresolved: &'r BTreeMap<ResourceId, UnresolvedIntent>,
    secrets: SecretSources<'r>,
    builtins: BTreeMap<&'static str, OnceCell<Result<BuiltinModules, String>>>,
}

/// Adds a resource to the catalog for each object to delete, and returns the others.
///
/// # Errors
/// If the state cannot be read, or if a resource can neither be deleted nor stay.
pub(crate) fn add(
    (admitted, notes): (&mut AdmittedBundle, &mut Vec<Note>),
    view: &StateView,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
    context: &RunContext,
    unresolved: &BTreeMap<ResourceId, UnresolvedIntent>,
    secrets: SecretSources<'_>,
) -> Result<KeptObjects, NodeError> {
    let owner = &admitted.catalog.owner;
    let left_to_rules =
        renames_left_to_rules(admitted, view, || Ok(claims_by_holder(view, owner)?.0))?;
    let mut retained = BTreeSet::new();
    if !admitted.catalog.skipped_roles.is_empty() {
        let holders = claims_by_holder(view, owner)?.0.into_keys();
        retained.extend(holders.filter(|id| admitted.catalog.is_in_skipped_role(id)));
    }

    // The record decides, and not the manifest, which no longer has the resource.
    if !recorded.values().any(|record| record.removal.deletes) {
        return Ok(KeptObjects { noted: left_to_rules, retained, ..KeptObjects::default() });
    }

    let planner = Planner {
        admitted,
        view,
        context,
        unresolved,
        secrets,
        builtins: context
            .engine
            .builtins()
            .iter()
            .map(|builtin| (builtin.name, OnceCell::new()))
            .collect(),
    };
    let (inventory, mut kept) = planner.inventory(recorded.clone(), left_to_rules)?;
    kept.retained.extend(retained);
    let (deletions, of_kept) = planner.plan(&inventory, &mut kept)?;
    notes.extend(of_kept);

    if !deletions.is_empty() {
        let leaving = deletions.iter().map(|deletion| deletion.resource.id.clone()).collect();
        for deletion in deletions {
            let rule = format!("module \"{}\"", deletion.resource.id.type_name);
            let unused = Some(NoteKind::UnusedRule { rule });
            notes.retain(|note| note.kind != unused);
            add_to_catalog(admitted, deletion);
        }
        Arc::make_mut(&mut admitted.catalog).edges =
            order::edges(admitted, &inventory.recorded, &leaving);
    }

    Ok(kept)
}

impl Planner<'_> {
    fn inventory(
        &self,
        mut recorded: BTreeMap<ResourceId, ResourceRecord>,
        left_to_rules: BTreeSet<ResourceId>,
    ) -> Result<(Inventory, KeptObjects), NodeError> {
        let Self { admitted, view, context, unresolved, .. } = *self;
        let (mut own, of_other_manifests) = claims_by_holder(view, &admitted.catalog.owner)?;
        own.values_mut().for_each(drop_exclusions);

        let parts = dropped_parts(admitted, &context.node, &mut recorded, &mut own, |id| {
            let modules = self.modules(id).ok()?;
            (!unresolved.contains_key(id)).then(|| modules.module.clone())
        });

        match_claims_to_records(admitted, &context.node, &recorded, &mut own, |id| {
            Some(self.modules(id).ok()?.module)
        });

        let mut kept = separate_old_objects(
            admitted,
            &mut recorded,
            &mut own,
            unresolved,
            parts,
            left_to_rules,
        );
        kept.gated_access = GatedAccess::find(admitted, &context.node, &recorded, &own);
        kept.noted.extend(kept.gated_access.iter().filter_map(GatedAccess::always_skipped));

        Ok((Inventory { recorded, own, of_other_manifests }, kept))
    }

    /// Returns the objects whose resources have left the manifest. The fate of an account depends on that of its keys,
    /// and the fate of an object that was there before on all deletions. So these come last.
    fn undeclared<'i>(
        &self,
        inventory: &'i Inventory,
        split: &[DroppedPart],
    ) -> Vec<Undeclared<'i>> {
        let declared = undeclared::declared_ids(self.admitted);
        let mut objects = Vec::new();
        for (id, recorded) in &inventory.recorded {
            if recorded.removal.deletes
                && !declared.contains(id)
                && !self.unresolved.contains_key(id)
                && !split.iter().any(|part| part.of == *id)
                && recorded.inputs.json()["ensure"] != ABSENT
            {
                objects.push(Undeclared {
                    id,
                    recorded,
                    claims: inventory.own.get(id).map_or(&[], Vec::as_slice),
                });
            }
        }

        objects.sort_by_key(|object| {
            let removal = &object.recorded.removal;
            (!removal.is_created && removal.access.is_none(), object.account().is_some())
        });
        objects
    }

    /// Returns the deletions, and a note for each object that stays for a special reason.
    fn plan(
        &self,
        inventory: &Inventory,
        kept: &mut KeptObjects,
    ) -> Result<(Vec<Deletion>, Vec<Note>), NodeError> {
        let Self { admitted, view, context: RunContext { node, .. }, .. } = *self;
        let owner = &admitted.catalog.owner;
        let objects = self.undeclared(inventory, &kept.old.parts);
        let mut deletions = Vec::new();
        let mut deleted = Vec::new();
        let mut notes = Vec::new();
        if objects.is_empty() {
            return Ok((deletions, notes));
        }

        let last_apply = last_apply(view, owner)?;
        let claims = (&inventory.own, inventory.of_other_manifests.as_slice());
        let survey = Survey::new(
            admitted,
            node,
            RunTimes::read(view, owner)?,
            &inventory.recorded,
            claims,
            ObjectsOfOthers::read(view, self.context, &inventory.of_other_manifests)?,
            &last_apply,
        );

        let listed = view.api_objects(owner, None)?;
        for object in objects {
            let id = object.id;
            let api_object = object.recorded.removal.api_object.as_deref();
            let claim = own_claim(object.id, object.claims);
            let mut departure = survey.departure(
                object,
                self.modules(id).ok().map(|modules| modules.module),
                &deleted,
            );
            if let Some((object, entry)) = api_object.and_then(|id| listed.get_key_value(id))
                && entry.awaits_deletion()
            {
                if departure.data.is_some() || departure.is_permanent {
                    let entry = ApiObjectEntry { deletes: false, ..entry.clone() };
                    kept.released_api_objects.insert(object.clone(), entry);
                    kept.decided_api_objects.insert(object.clone());
                } else {
                    departure.is_listed = true;
                }
            }
            if let (None, Some(name)) = (&departure.account, object.account())
                && node.person_can_log_in(&name, |key| access::revoker(&deleted, key).is_none())
            {
                departure.account = Some(Account::Open(name));
            }

            // The record has the order of an earlier manifest.
            if admitted.catalog.orders_keep && !object.recorded.removal.overrides_keep {
                let why = "its resource has not run since the manifest says `removed = \"keep\"`";
                departure.obstacle = Some(why.to_owned());
            }

            // Only a deletion that is wanted may read secrets.
            if decide(&departure) == Fate::Delete {
                match self.deletion(object) {
                    Ok(deletion) => deletions.push(deletion),
                    Err(obstacle) => departure.obstacle = Some(obstacle),
                }
            }

            match decide(&departure) {
                Fate::Delete => {
                    // The second name of a part may find its successor, which is no change by hand.
                    let has_two_names = |resource| old_objects::has_two_names(admitted, resource);
                    let is_replaced =
                        object.recorded.removal.successor.as_ref().is_some_and(|id| {
                            let new = admitted.catalog.resources.iter().find(|new| new.id == *id);
                            let old = deletions.last().map(|deletion| &deletion.resource);
                            old.into_iter().chain(new).any(has_two_names)
                        });
                    if is_replaced || survey.is_restored_tree(object) {
                        kept.untouched.insert(id.clone());
                    }
                    if let Some(dependent) = self.dependent_of_account(object, inventory)? {
                        kept.needed_by.insert(id.clone(), dependent);
                    }
                    deleted.push(object);
                }
                Fate::LeaveInPlace(None) => {}
                Fate::LeaveInPlace(Some(why)) => {
                    let is_news = last_apply.outcome(id).is_some()
                        || kept.old.moved.iter().any(|(_, old)| old == id);
                    if self.leave_in_place(object, &departure, kept)? || is_news {
                        if dropped_roles::dropped_role(&admitted.catalog, id).is_some() {
                            let name = match claim.map(dropped_roles::object_name) {
                                Some(name) if departure.heir.is_none() => name,
                                _ => why,
                            };
                            kept.of_dropped_roles.insert(id.clone(), name);
                        } else {
                            notes.push(left_in_place_note(id, &why));
                        }
                    }
                }
                Fate::Stuck { why, way_out } => {
                    kept.noted.insert(id.clone());
                    kept.retained.insert(id.clone());
                    let ending = stuck_ending(id, &why, &way_out, owner, claim);
                    kept.stuck.push(ending.into_report(id.clone()));
                    kept.decided_api_objects.extend(api_object.cloned());
                    kept.stuck_departures.insert(id.clone(), departure.clone());
                    if departure.obstacle.is_some() {
                        hold_back_required(id, &inventory.recorded, &mut kept.needed_by);
                    }
                }
                Fate::Refuse(rest) => {
                    let message = format!(
                        "`{id}` cannot be deleted: another resource declares one of its files, and `{rest}` would stay"
                    );
                    let hint = format!(
                        "apply once without the new resource, or keep the file with `runtime disown {owner} path:{rest}`"
                    );
                    return Err(ErrorKind::Refused.error(message).hint(hint).into());
                }
            }
        }

        // A service whose unit goes needs no note of its own.
        let claims = deletions.iter().flat_map(|deletion| &deletion.resource.claims);
        let retirement = Retirement::new(node, "", &[]);
        let deadline = Instant::now() + Duration::from_secs(60);
        let units_of = |claim: &Claim| {
            if claim.domain == Domain::Package.as_str() {
                // Without an answer, the service keeps its note and its last refresh.
                let files =
                    node.files_of_package(&claim.key.to_string(), deadline).unwrap_or_default();
                files
                    .iter()
                    .filter_map(|path| unit_at(path.as_bytes()))
                    .map(str::to_owned)
                    .collect()
            } else {
                retirement.units_of(&claim.key.0).into_iter().collect::<Vec<_>>()
            }
        };
        let units: BTreeSet<_> = claims.flat_map(units_of).collect();
        let loses_unit = |claim: &Claim| {
            claim.domain == Domain::Unit.as_str() && units.contains(&claim.key.to_string())
        };
        let services = inventory.own.iter().filter(|(_, claims)| claims.iter().any(loses_unit));
        kept.noted.extend(services.map(|(id, _)| id.clone()));

        // A service that leaves together with its files would otherwise go on serving them.
        let declared = undeclared::declared_ids(admitted);
        let subscribers: BTreeSet<_> =
            deleted.iter().flat_map(|object| &object.recorded.removal.subscribers).collect();
        let keeps_unit = |id: &ResourceId| {
            inventory.own.get(id).is_none_or(|claims| !claims.iter().any(loses_unit))
        };
        let leaving = subscribers.into_iter().filter(|id| !declared.contains(id) && keeps_unit(id));
        deletions.splice(
            ..0,
            leaving.filter_map(|id| self.last_refresh(id, inventory.recorded.get(id)?)),
        );

        kept.deleted = deleted
            .iter()
            .map(|object| (object.id.clone(), object.recorded.removal.project))
            .collect();
        kept.too_many = self.limit_count(inventory, &kept.old.parts, &deleted).err();
        kept.last_way_in = access::keep_way_in(admitted, node, &inventory.recorded, &deleted).err();
        Ok((deletions, notes))
    }

    /// Names a resource of another manifest that needs this account, such as its SSH key. The run then only locks the account.
    ///
    /// Other objects cannot be locked, so another manifest could keep their access alive by needing them.
    fn dependent_of_account(
        &self,
        object: Undeclared<'_>,
        inventory: &Inventory,
    ) -> Result<Option<String>, NodeError> {
        let Some((name, claim)) = object.account().zip(own_claim(object.id, object.claims)) else {
            return Ok(None);
        };

        let owners: BTreeSet<_> =
            inventory.of_other_manifests.iter().map(|holding| &holding.owner).collect();
        for owner in owners {
            for (id, record) in self.view.recorded_of(owner)? {
                // Searching the text first saves loading most modules.
                if !record.inputs.text().contains(&name) {
                    continue;
                }
                let Ok(TypeModules { module, .. }) = self.modules(&id) else { continue };
                let description = module.module.description();
                if module.grant.builtin
                    && Properties::of_desired(&record.inputs.json(), description).needs(claim)
                {
                    return Ok(Some(format!("`{id}` of the manifest `{owner}`")));
                }
            }
        }
        Ok(None)
    }

    /// Returns true if the run forgets the object.
    fn leave_in_place(
        &self,
        object: Undeclared<'_>,
        departure: &Departure,
        kept: &mut KeptObjects,
    ) -> Result<bool, NodeError> {
        kept.noted.insert(object.id.clone());

        match &departure.heir {
            // The directory can go once the resource in it does.
            Some(Heir::Inside(_)) => {
                kept.retained.insert(object.id.clone());
                return Ok(false);
            }
            // The other manifest can delete the object later, if it is the same one.
            Some(Heir::Manifest(owner, resource)) => {
                let module = self.admitted.modules.get(&object.id.type_name);
                let stable_id = module
                    .and_then(|module| module.module.description().selectors.stable_id.as_ref());
                let id_of = |recorded: &ResourceRecord| {
                    Some(recorded.outputs.as_ref()?[stable_id?].clone())
                };
                if self
                    .view
                    .recorded(owner, resource)?
                    .is_some_and(|theirs| id_of(&theirs) == id_of(object.recorded))
                {
                    kept.shared.push((owner.clone(), resource.clone()));
                }
            }
            _ => {}
        }

        Ok(true)
    }

    /// Fails if more than half of the manifest's objects would go without a successor.
    fn limit_count(
        &self,
        inventory: &Inventory,
        parts: &[DroppedPart],
        deleted: &[Undeclared<'_>],
    ) -> Result<(), NodeError> {
        let declared = undeclared::declared_ids(self.admitted);

        // The parts of a resource count as one object.
        let whole: BTreeMap<_, _> = parts.iter().map(|part| (&part.id, &part.of)).collect();
        let is_replaced = |object: &Undeclared<'_>| {
            object.recorded.removal.successor.as_ref().is_some_and(|new| declared.contains(new))
        };
        let count = |ids: &mut dyn Iterator<Item = &ResourceId>| {
            ids.map(|id| whole.get(id).copied().unwrap_or(id)).collect::<BTreeSet<_>>().len()
        };

        let gone: BTreeSet<_> =
            deleted.iter().filter(|object| !is_replaced(object)).map(|object| object.id).collect();
        let has_other_parts = |of: &ResourceId| {
            inventory.own.get(of).is_some_and(|claims| claims.iter().any(Claim::is_on_part_of_file))
        };
        let removals = count(
            &mut gone.into_iter().filter(|id| whole.get(id).is_none_or(|of| !has_other_parts(of))),
        );
        let objects = count(&mut inventory.recorded.keys());

        let owner = &self.admitted.catalog.owner;
        if removals * 2 > objects {
            return Err(NodeError::needs_option(
                "--allow-removals",
                format!(
                    "{removals} of the {objects} objects of `{owner}` are no longer declared and would be deleted"
                ),
                "check the plan, and then",
            ));
        }
        Ok(())
    }

    /// Returns the modules of a resource: those of the bundle, or else the built-in ones.
    fn modules(&self, id: &ResourceId) -> Result<TypeModules<'_>, String> {
        let admitted = self.admitted;
        let context = self.context;
        let name = &id.type_name;
        if let Some(module) = admitted.modules.get(name) {
            return Ok(TypeModules { module, providers: admitted.providers.get(name) });
        }
        let load = || {
            builtin_modules(&[name.as_str()], &context.policy, &context.engine)
                .map_err(|error| error.to_string())
        };
        let missing = || {
            format!(
                "neither the bundle nor the node has a module `{name}` that the policy allows; restore its rule in the policy if it had one"
            )
        };
        let of_type = self.builtins.get(name.as_str()).ok_or_else(missing)?;
        let builtins = of_type.get_or_init(load).as_ref().map_err(String::clone)?;
        let module = builtins.modules.get(name).ok_or_else(missing)?;
        Ok(TypeModules { module, providers: builtins.providers.get(name) })
    }

    /// Returns true if this run may change a link above the path of `deletion`, which would then reach another file.
    fn may_redirect(&self, deletion: &Resource) -> bool {
        let is_above = |link: &Claim| {
            deletion.claims.iter().any(|claim| {
                claim
                    .key
                    .0
                    .strip_prefix(link.key.0.as_slice())
                    .is_some_and(|rest| rest.starts_with(b"/"))
            })
        };
        let is_as_recorded = |resource: &Resource| {
            self.view.recorded(&self.admitted.catalog.owner, &resource.id).is_ok_and(|last| {
                last.is_some_and(|last| resource.state.desired() == Some(&last.inputs))
            })
        };

        self.admitted
            .catalog
            .resources
            .iter()
            .any(|resource| resource.claims.iter().any(is_above) && !is_as_recorded(resource))
    }

    fn last_refresh(&self, id: &ResourceId, recorded: &ResourceRecord) -> Option<Deletion> {
        let modules = self.modules(id).ok()?;
        let module = modules.module;
        let resource = last_refresh(id, recorded, modules)?;
        let is_allowed = module.grant.builtin && denial(module, &resource).is_none();
        let providers = modules.providers.cloned().unwrap_or_default();
        is_allowed.then(|| Deletion { module: module.clone(), providers, resource })
    }

    /// Returns the resource that deletes the object, or the reason why none can.
    fn deletion(
        &self,
        Undeclared { id, recorded, claims }: Undeclared<'_>,
    ) -> Result<Deletion, String> {
        let modules = self.modules(id)?;
        let module = modules.module;
        if !self.context.foreign_modules.may_inherit(module, recorded.component) {
            return Err(format!("another module named `{}` has made it", id.type_name));
        }
        // This version may find another object under a name that only the module understands. It may also take
        // another attribute of the record for the server.
        let has_server = module.module.description().server.is_some();
        if !module.grant.builtin
            && module.module.digest() != recorded.component
            && (has_server || claims.iter().any(Claim::is_in_own_domain))
        {
            return Err(
                "another version of its module has made it; `ensure = \"absent\"` deletes it"
                    .to_owned(),
            );
        }

        let of_foreign_type = (!module.grant.builtin).then(|| secrets::for_address(recorded, id));
        let recorded = of_foreign_type.as_ref().unwrap_or(recorded);
        let description = module.module.description();
        let configured =
            self.secrets.with_kept_credentials(id, recorded, description, self.admitted);
        let recorded = configured.as_ref().unwrap_or(recorded);
        let mut resource = removal(id, recorded, modules, &[])?;
        let lost_secrets = self.secrets.restore(
            (&resource, module),
            recorded,
            self.admitted,
            &self.context.policy,
        );
        if !lost_secrets.is_empty() {
            resource = removal(id, recorded, modules, &lost_secrets)?;
        }

        // A resource that follows the home of its user claims other paths than it declares.
        let follows_home = resource
            .effects
            .iter()
            .any(|effect| effect.domain == Domain::User.as_str() && effect.qualifier.is_some());
        // A key or a sudo rule must not outlive its declaration only because a link is on its path.
        let gives_access = recorded.removal.access.is_some();
        let revokes_entry = gives_access && resource.claims.iter().any(Claim::is_on_part_of_file);
        let mut deleted = with_real_paths(&self.context.node, &resource.claims);
        if !gives_access && deleted.len() > resource.claims.len() && self.may_redirect(&resource) {
            deleted.clone_from(&resource.claims);
        }
        match uncovered_claim(id, claims, &deleted) {
            Some(_) if follows_home || revokes_entry => {}
            Some(other) if other.domain == PATH => {
                return Err(format!("a symbolic link leads from its path to `{}`", other.key));
            }
            Some(other) => return Err(format!("it also manages `{}`", other.key)),
            None => {}
        }

        let providers = modules.providers.cloned().unwrap_or_default();
        denial(module, &resource)
            .map_or(Ok(Deletion { module: module.clone(), providers, resource }), Err)
    }
}

/// Notes that the objects which `stuck` has required must stay too. Otherwise a run would delete a user,
/// and leave the user's entry in a server behind.
fn hold_back_required(
    stuck: &ResourceId,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
    needed_by: &mut BTreeMap<ResourceId, String>,
) {
    let mut open = vec![stuck];
    while let Some(id) = open.pop() {
        for required in recorded.get(id).into_iter().flat_map(|recorded| &recorded.removal.requires)
        {
            if needed_by.insert(required.clone(), format!("`{stuck}`")).is_none() {
                open.push(required);
            }
        }
    }
}

/// Returns the ending of an object that is no longer declared, and stuck.
pub(crate) fn stuck_ending(
    id: &ResourceId,
    why: &str,
    way_out: &str,
    owner: &OwnerName,
    claim: Option<&Claim>,
) -> Ending {
    stuck_unless_disowned(
        id,
        &format!("it is no longer declared, but {why}; {way_out}"),
        owner,
        claim,
    )
}

/// Adds the command that keeps the object to `why`.
pub(crate) fn stuck_unless_disowned(
    id: &ResourceId,
    why: &str,
    owner: &OwnerName,
    claim: Option<&Claim>,
) -> Ending {
    Ending::Stuck(format!("{why}, or keep it with `{}`", disown_command(id, owner, claim)))
}

/// Returns the command that gives up an object. The object of a command has no claim, so its resource stands for it.
pub(crate) fn disown_command(id: &ResourceId, owner: &OwnerName, claim: Option<&Claim>) -> String {
    let mut word = match claim {
        Some(claim) => format!("{}:{}", claim.domain, claim.key),
        None => format!("{RESOURCE_DOMAIN}:{id}"),
    };
    if word.contains(|c: char| !c.is_alphanumeric() && !"/:._-@+,=".contains(c)) {
        word = format!("'{}'", word.replace('\'', r"'\''"));
    }
    format!("runtime disown {owner} {word}")
}

fn left_in_place_note(id: &ResourceId, why: &str) -> Note {
    let message = format!("no longer declared: {id}, left in place because {why}");
    Note { kind: Some(NoteKind::Undeclared), severity: Severity::Info, message, hint: None }
}

/// Adds a deletion and its modules.
fn add_to_catalog(
    admitted: &mut AdmittedBundle,
    Deletion { module, providers, resource }: Deletion,
) {
    let catalog = Arc::make_mut(&mut admitted.catalog);
    let name = &resource.id.type_name;
    catalog.modules.entry(name.clone()).or_insert(CatalogModule {
        component: module.module.digest(),
        schema_version: module.module.description().schema_version,
    });
    admitted.modules.entry(name.clone()).or_insert(module);
    if !providers.is_empty() {
        admitted.providers.entry(name.clone()).or_insert(providers);
    }
    catalog.resources.push(resource);
}

/// Returns the paths of the resources that delete an object, with those that runs have created for
/// them.
pub(crate) fn removed_paths(catalog: &Catalog, rows: &[Row]) -> BTreeSet<Vec<u8>> {
    let of_resource = |(resource, row): (&Resource, &Row)| {
        let whole = resource
            .claims
            .iter()
            .filter(|claim| claim.domain == PATH && claim.qualifier.is_empty())
            .map(|claim| &claim.key);
        let created = row.record.iter().flat_map(|record| &record.removal.created_paths);
        whole.chain(created).map(|path| path.0.clone()).collect::<Vec<_>>()
    };
    catalog
        .resources
        .iter()
        .zip(rows)
        .filter(|(resource, _)| resource.is_removal)
        .flat_map(of_resource)
        .collect()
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

/// Gives the old objects of declared resources their own records and claims.
fn separate_old_objects(
    admitted: &AdmittedBundle,
    recorded: &mut BTreeMap<ResourceId, ResourceRecord>,
    own: &mut ClaimsOf,
    unresolved: &BTreeMap<ResourceId, UnresolvedIntent>,
    parts: Vec<DroppedPart>,
    left_to_rules: BTreeSet<ResourceId>,
) -> KeptObjects {
    let may_give_access = |id: &ResourceId, recorded: &ResourceRecord| {
        let description = admitted.modules[&id.type_name].module.description();
        let properties = Properties::of_desired(&recorded.inputs.json(), description);
        !gather::memberships(own_claim(id, &own[id]), &properties).is_empty()
            || gather::declared_right(description, recorded).is_some()
    };
    let is_deletable = |id: &ResourceId, recorded: &ResourceRecord| {
        recorded.removal.deletes
            && (recorded.removal.is_created || may_give_access(id, recorded))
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

    record_old_objects(recorded, &kept_objects.old);
    rename(own, &kept_objects.old.moved);

    let old_addresses: BTreeMap<_, _> =
        kept_objects.old.moved.iter().map(|(id, old)| (id, old)).collect();
    for resource in &admitted.catalog.resources {
        if let Some(claims) = old_addresses.get(&resource.id).and_then(|old| own.get_mut(*old)) {
            claims.retain(|claim| !resource.all_claims().any(|other| other.overlaps(claim)));
        }
    }

    kept_objects.noted.extend(kept_objects.old.moved.iter().map(|(id, _)| id.clone()));
    for part in &kept_objects.old.parts {
        // All keys that leave a resource are deleted, so none is left in place.
        if part.recorded.removal.access.is_some() {
            kept_objects.noted.insert(part.of.clone());
        }
        own.insert(part.id.clone(), part.claims.clone());
    }

    kept_objects
}

/// Gives each old object its record, under an address of its own.
pub(crate) fn record_old_objects(
    recorded: &mut BTreeMap<ResourceId, ResourceRecord>,
    old: &OldObjects,
) {
    for (id, _) in &old.moved {
        if let Some(record) = recorded.get_mut(id) {
            record.removal.successor = Some(id.clone());
        }
    }
    rename(recorded, &old.moved);
    recorded.extend(old.parts.iter().map(|part| (part.id.clone(), part.recorded.clone())));
}

/// Gives entries a new address, all at once, since two may swap theirs.
pub(crate) fn rename<T>(entries: &mut BTreeMap<ResourceId, T>, moved: &[(ResourceId, ResourceId)]) {
    let taken: Vec<_> =
        moved.iter().filter_map(|(from, to)| Some((to.clone(), entries.remove(from)?))).collect();
    entries.extend(taken);
}

/// Returns the records that pass to another address, because another resource of their type
/// declares the object now. Moved resources have the address for an old object by then.
pub(crate) fn renamed_records(
    view: &StateView,
    admitted: &AdmittedBundle,
    kept: &KeptObjects,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
) -> Result<Vec<(ResourceId, ResourceId)>, NodeError> {
    if kept.outdated.is_empty() && !commands::has_new_command(recorded, &admitted.catalog) {
        return Ok(Vec::new());
    }

    let (own, _) = claims_by_holder(view, &admitted.catalog.owner)?;
    let interrupted = view.interrupted_creations(&admitted.catalog.owner)?;
    let mut renamed =
        heirs(admitted, &own, |id| recorded.contains_key(id) || interrupted.contains_key(id));
    rename(&mut renamed, &kept.old.moved);
    Ok(renamed.into_iter().chain(commands::renamed_commands(&admitted.catalog, recorded)).collect())
}

/// Returns a claim of the kind that names the object, but on something that the deletion does not
/// cover, such as the destination of a link. Backups (`PATH.~1~`) stay, so their claims do not
/// count. Nor does `PATH/**`, which has only let the resource replace a directory.
fn uncovered_claim<'c>(id: &ResourceId, held: &'c [Claim], deleted: &[Claim]) -> Option<&'c Claim> {
    let own = own_claim(id, deleted)?;
    let backup = [own.key.0.as_slice(), b".~"].concat();
    let beneath = [own.key.0.as_slice(), b"/**"].concat();
    // Of a file that the resource had to itself, only the declared keys go.
    let is_covered = |claim: &Claim| {
        deleted.iter().any(|other| {
            other.covers(claim)
                || (own.is_on_part_of_file() && claim.covers(other))
                || (other.key == claim.key && other.qualifier.is_empty())
        })
    };
    held.iter().find(|claim| {
        let stays = claim.key.0.starts_with(&backup) || claim.key.0 == beneath;
        claim.domain == own.domain && !stays && !is_covered(claim)
    })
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
    let mut deleted: Vec<ResourceId> =
        reports.iter().filter(is_deleted).map(|report| report.id.clone()).collect();
    if deleted.is_empty() {
        return Ok(Vec::new());
    }

    // The note of its role has named such a service, so the next run must not name it again.
    if deleted.len() == removals.len() {
        let catalog = &admitted.catalog;
        for (resource, report) in catalog.resources.iter().zip(reports) {
            if dropped_roles::is_last_refresh(resource)
                && report.outcome.meets_requirement()
                && dropped_roles::dropped_role(catalog, &resource.id).is_some()
            {
                deleted.push(resource.id.clone());
            }
        }
    }

    // The records list the created paths, so they are read before they are forgotten.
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
        let has_existed = context.node.path_exists(&path.0).unwrap_or_default();
        let removed =
            Retirement::new(&context.node, &id.to_string(), context.policy.denied_files())
                .remove_if_empty(&path.0);
        let ends_as =
            |outcome| reports.iter().any(|report| report.id == *id && report.outcome == outcome);

        let fate = match removed {
            Ok(true) if has_existed && ends_as(Outcome::Unchanged) => {
                "deleted, because it is empty"
            }
            Ok(true) => continue,
            _ if ends_as(Outcome::Skipped) => continue,
            _ => "left in place, because it is not empty",
        };
        let message = format!("a run has created `{path}` for {id}; it is {fate}");
        notes.push(Note { kind: None, severity: Severity::Info, message, hint: None });
    }

    notes.truncate(MAX_NOTES);
    Ok(notes)
}
