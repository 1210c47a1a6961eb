//! Objects that a resource no longer names, although it is still declared. Each gets an address of
//! its own, and is then deleted like the object of an undeclared resource.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use host_access::{Domain, PATH};
use host_functions::Node;
use runtime_engine::declaration::comparison::StateComparison;
use runtime_engine::{Module, canonical_json, on_large_stack};
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{
    CatalogState, Claim, DIRECTORY_QUALIFIER, PERMISSIONS_QUALIFIER, REST_QUALIFIER, Resource,
};
use runtime_model::description::ABSENT;
use runtime_model::digest::AssetDigest;
use runtime_model::expression::ExpressionKind;
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::secret::has_slot;
use runtime_state::journal::{Removal, ResourceRecord};
use runtime_state::{DroppedPart, StateView};
use serde_json::Value as Json;

use crate::admission::{AdmittedBundle, AdmittedModule};
use crate::error::NodeError;
use crate::removals::history::{ClaimsOf, own_claim};
use crate::resolve::{
    ListedPart, RealDirectories, attribute_with_parts, drop_exclusions, listed_parts,
};

/// Gives each record the claims of its own object. A run takes the claims of a new object before the resource's turn. If
/// that turn has not come, or a replacement has failed, the record still describes the old object.
pub(crate) fn match_claims_to_records<'m>(
    admitted: &AdmittedBundle,
    node: &Node,
    recorded: &BTreeMap<ResourceId, ResourceRecord>,
    own: &mut ClaimsOf,
    module: impl Fn(&ResourceId) -> Option<&'m AdmittedModule>,
) {
    let is_as_recorded = |resource: &&Resource| {
        recorded.get(&resource.id).map(|record| &record.inputs) == resource.state.desired()
    };
    let unedited = admitted.catalog.resources.iter().filter(is_as_recorded);
    let unedited: BTreeSet<&ResourceId> = unedited.map(|resource| &resource.id).collect();

    for (id, record) in recorded {
        let Some(held) = own.get_mut(id) else { continue };
        let Some(of_type @ AdmittedModule { module, grant, .. }) = module(id) else { continue };
        let can_replace = module.description().selectors.can_replace();
        if !can_replace && (unedited.contains(id) || !grant.builtin) {
            continue;
        }

        // The claims of a dropped part have left on purpose.
        let inputs = record.inputs.json();
        if !can_replace && attribute_with_parts(module, &inputs).is_some() {
            continue;
        }

        let Ok(validated) = on_large_stack(|| of_type.validate(&inputs)) else { continue };
        let mut declared = validated.footprint.claims;
        drop_exclusions(&mut declared);
        let claims = with_real_paths(node, &declared);

        if declared.iter().all(|claim| held.contains(claim)) {
            // An undo has added the record's part of a file to the part that a later run has claimed.
            let is_other_part = |held: &Claim| {
                held.is_on_part_of_file()
                    && !claims.contains(held)
                    && claims.iter().any(|claim| claim.key == held.key)
            };
            held.retain(|held| can_replace || !is_other_part(held));
        } else if can_replace || held.iter().any(|claim| !claims.contains(claim)) {
            *held = claims;
        }
    }
}

/// Returns the resources that name another object than in the last run. Each has a new address for
/// the old object: `file.site["/srv/old"]`.
pub(crate) fn moved_resources(
    admitted: &AdmittedBundle,
    own: &ClaimsOf,
    is_deletable: impl Fn(&ResourceId) -> bool,
) -> Vec<(ResourceId, ResourceId)> {
    let resources = admitted.catalog.resources.iter();
    let moved = resources.filter_map(|resource| {
        Some((resource.id.clone(), address_of_left_object(admitted, own, resource)?))
    });
    moved.filter(|(id, _)| is_deletable(id)).collect()
}

/// Returns the address of the object that the resource has left, if its type can delete that.
fn address_of_left_object(
    admitted: &AdmittedBundle,
    own: &ClaimsOf,
    resource: &Resource,
) -> Option<ResourceId> {
    let id = &resource.id;
    let held = own_claim(id, own.get(id)?)?;

    // A resource that may be skipped, or may not be replaced, must not lose its object. A login is stuck instead.
    let may_be_login =
        held.domain == Domain::User.as_str() || own[id].iter().any(Claim::is_in_own_domain);
    if (resource.control.is_some() || resource.forbids_replacement) && !may_be_login {
        return None;
    }

    let claim = own_claim(id, resource.all_claims())?;
    // Values of kernel parameters, for example, are not part of the object. Nor is a home part
    // of its account.
    let is_part = |held: &&Claim| {
        held.domain == claim.domain
            || (held.domain == PATH && claim.domain != Domain::User.as_str())
    };
    // A share of a directory does not include the files that others have there.
    let are_neighbours = |new: &Claim, old: &Claim| {
        new.is_on_part_of_file() != old.is_on_part_of_file() && new.can_coexist_with(old)
    };
    let is_shared = |held: &Claim| {
        resource.all_claims().any(|claim| claim.overlaps(held) && !are_neighbours(claim, held))
    };
    let is_other = held.domain == claim.domain
        && (&held.key, &held.qualifier) != (&claim.key, &claim.qualifier)
        && !own[id].iter().filter(is_part).any(is_shared);

    let can_delete = admitted.modules.get(&id.type_name)?.module.description().can_delete();
    (is_other && can_delete).then(|| old_object_address(id, held))?
}

/// Returns true if two names of values in a file differ only in their spelling. Many programs take
/// them for the same.
pub(crate) fn may_be_respelled(old: &Claim, new: &Claim) -> bool {
    let name = |claim: &Claim| claim.value_name().map(|name| name.to_lowercase().replace('-', "_"));
    old.key == new.key && name(old).is_some() && name(old) == name(new)
}

/// Returns true if the object is one part of a file, and no list of parts. Its claims are then names of the same part.
pub(super) fn has_single_part(admitted: &AdmittedBundle, resource: &Resource) -> bool {
    let module = admitted.modules.get(&resource.id.type_name);
    let desired = resource.state.desired();
    resource.claims.iter().all(Claim::is_on_part_of_file)
        && module.zip(desired).is_some_and(|(admitted, desired)| {
            attribute_with_parts(&admitted.module, &desired.json()).is_none()
        })
}

/// Returns true if the object is one part of a file that has a second name, such as a line with a pattern. A name with
/// a secret is in no claim.
pub(super) fn has_two_names(admitted: &AdmittedBundle, resource: &Resource) -> bool {
    let has_secret = || resource.state.desired().is_some_and(|state| has_slot(&state.json()));
    has_single_part(admitted, resource) && (resource.claims.len() > 1 || has_secret())
}

/// Like [`own_claim`], but passes over a directory that all resources of a type for a program share.
fn naming_claim<'c>(
    id: &ResourceId,
    claims: impl IntoIterator<Item = &'c Claim>,
) -> Option<&'c Claim> {
    let claims: Vec<&Claim> = claims.into_iter().collect();
    let own = own_claim(id, claims.iter().copied())?;
    match claims.into_iter().find(|claim| claim.is_in_own_domain()) {
        Some(name) if own.qualifier == DIRECTORY_QUALIFIER => Some(name),
        _ => Some(own),
    }
}

/// Returns the resources whose object another one of their type declares now, each with that heir.
pub(crate) fn heirs(
    admitted: &AdmittedBundle,
    own: &ClaimsOf,
    is_recorded: impl Fn(&ResourceId) -> bool,
) -> BTreeMap<ResourceId, ResourceId> {
    let keeps_object = |resource: &&Resource| {
        let held = if is_recorded(&resource.id) {
            own.get(&resource.id).map_or(&[][..], Vec::as_slice)
        } else {
            &[]
        };
        let domain = naming_claim(&resource.id, held).map(|claim| &claim.domain);
        held.iter()
            .filter(|held| Some(&held.domain) == domain)
            .any(|held| resource.all_claims().any(|claim| claim.overlaps(held)))
    };

    let (keeping, others): (Vec<_>, Vec<_>) =
        admitted.catalog.resources.iter().partition(keeps_object);
    let keeping: BTreeSet<&ResourceId> = keeping.into_iter().map(|resource| &resource.id).collect();
    let new = others.into_iter().filter(|resource| !resource.is_removal);
    let mut new: BTreeMap<_, _> = new
        .filter_map(|resource| {
            Some((
                (&resource.id.type_name, naming_claim(&resource.id, resource.all_claims())?),
                resource,
            ))
        })
        .collect();

    let left = own.iter().filter(|(id, _)| is_recorded(id) && !keeping.contains(id));
    left.filter_map(|(id, claims)| {
        let own = naming_claim(id, claims)?;
        let shares_name = |heir: &Resource| {
            heir.id.type_name == id.type_name
                && heir.claims.iter().any(|claim| claims.contains(claim))
                && has_single_part(admitted, heir)
        };
        let heir = match new.remove(&(&id.type_name, own)) {
            None if own.is_on_part_of_file() => {
                new.extract_if(.., |_, heir| shares_name(heir)).next()?.1
            }
            heir => heir?,
        };
        Some((id.clone(), heir.id.clone()))
    })
    .collect()
}

/// Returns the resources that name their object differently than in the last run, and whose type
/// has a rule for that: it is the same object, or the resource replaces it.
pub(crate) fn renames_left_to_rules(
    admitted: &AdmittedBundle,
    view: &StateView,
    own: impl Fn() -> Result<ClaimsOf, NodeError>,
) -> Result<BTreeSet<ResourceId>, NodeError> {
    let mut resources = BTreeSet::new();
    let interrupted = view.interrupted_creations(&admitted.catalog.owner)?;

    for resource in &admitted.catalog.resources {
        let module = &admitted.modules[&resource.id.type_name].module;
        let selectors = &module.description().selectors;
        if !selectors.can_replace() && selectors.equality.is_empty() {
            continue;
        }
        let Some(recorded) = view.recorded(&admitted.catalog.owner, &resource.id)? else {
            continue;
        };

        let last = recorded.inputs.json();
        let comparison = StateComparison(module);
        let desired = known_state(&last, &resource.state);
        // The turn of such a resource does not see its record, so no rule would delete the old object.
        if module.description().has_other_place(&last, &desired) {
            continue;
        }

        // A removal knows when a skipped resource may declare the old object.
        let is_skipped = |other: &Resource| {
            other.state == CatalogState::Skipped && other.id.type_name == resource.id.type_name
        };
        if recorded.removal.api_object.is_some()
            && recorded.removal.deletes
            && !comparison.has_same_name(&last, &desired)
            && (admitted.catalog.resources.iter().any(is_skipped)
                || super::gather::newly_skipped_role(&admitted.catalog, &recorded).is_some())
        {
            continue;
        }

        let is_respelled = module
            .description()
            .naming_attributes()
            .any(|attribute| last[&attribute.name] != desired[&attribute.name])
            && comparison.has_same_name(&last, &desired);
        let is_as_recorded = on_large_stack(|| module.validate(&last))
            .is_ok_and(|validated| validated.footprint.claims == resource.claims);

        if is_respelled
            || is_as_recorded
            || (!recorded.converged
                && interrupted.contains_key(&resource.id)
                && !admitted.modules[&resource.id.type_name].is_for_api())
            || (!may_be_absent(&resource.state, &desired)
                && comparison.relocating(&last, &desired).is_ok_and(|changes| !changes.is_empty()))
        {
            resources.insert(resource.id.clone());
        }
    }

    if !resources.is_empty() {
        // An heir gets another record, so it cannot replace its old object.
        for heir in heirs(admitted, &own()?, |_| true).values() {
            resources.remove(heir);
        }
    }
    Ok(resources)
}

/// A resource that the node may find absent replaces nothing, so its old object needs a removal of its own.
fn may_be_absent(state: &CatalogState, desired: &Json) -> bool {
    let mut own = state.deferred_parts().into_iter().filter(|(block, _)| block.is_none());
    desired["ensure"] == ABSENT
        || own.any(|(_, attributes)| {
            attributes
                .get("ensure")
                .is_some_and(|value| !matches!(value.kind, ExpressionKind::Literal(_)))
        })
}

/// Returns the desired state, as far as the catalog knows it. The rest is that of the `last` run.
pub(super) fn known_state(last: &Json, state: &CatalogState) -> Json {
    state.desired().map_or_else(|| with_literals(last.clone(), state), CanonicalJson::json)
}

/// Returns `last` with the values that the catalog has for a deferred state. They include all that
/// name the object.
fn with_literals(mut last: Json, state: &CatalogState) -> Json {
    for (block, attributes) in state.deferred_parts() {
        let part = match block {
            Some(block) => last.get_mut(&block.name),
            None => Some(&mut last),
        };
        let literals = attributes.iter().filter_map(|(name, expression)| {
            if let ExpressionKind::Literal(value) = &expression.kind {
                Some((name.clone(), value.clone()))
            } else {
                None
            }
        });
        if let Some(Json::Object(fields)) = part {
            fields.extend(literals);
        }
    }
    last
}

/// Returns the address for the old object of `id`. A name that is too long is replaced by its
/// digest.
pub(crate) fn old_object_address(id: &ResourceId, held: &Claim) -> Option<ResourceId> {
    let (group, key) = id.split_key().unwrap_or_else(|| (id.clone(), String::new()));
    let key = format!("{key} {} {}", held.key, held.qualifier);
    group
        .instance(key.trim())
        .or_else(|_| group.instance(&AssetDigest::of(key.as_bytes()).short()))
        .ok()
}

/// Returns the claims of one resource, with their declared paths and with symbolic links resolved.
pub(crate) fn with_real_paths<'c>(
    node: &Node,
    claims: impl IntoIterator<Item = &'c Claim>,
) -> Vec<Claim> {
    let mut claims = claims.into_iter().cloned().collect();
    RealDirectories::default().add_claims(node, &mut claims);
    claims
}

/// The same for claims of a declared resource, which may be that of a foreign module.
pub(super) fn with_granted_paths<'c>(
    node: &Node,
    (admitted, resource): (&AdmittedBundle, &Resource),
    claims: impl IntoIterator<Item = &'c Claim>,
) -> Vec<Claim> {
    let mut claims = claims.into_iter().cloned().collect();
    let holder = (admitted, &resource.id.type_name);
    RealDirectories::default().add_granted_claims(node, holder, &mut claims);
    claims
}

/// Returns the claims that decide what is in a file. Others only set its owner and mode, or fill a
/// directory above it.
pub(crate) fn content_claims<'r>(
    admitted: &'r AdmittedBundle,
    resource: &'r Resource,
) -> impl Iterator<Item = &'r Claim> {
    let has_no_content = LazyCell::new(|| admitted.properties(resource).has_no_content());
    resource.all_claims().filter(move |claim| match claim.qualifier.as_str() {
        REST_QUALIFIER | PERMISSIONS_QUALIFIER | DIRECTORY_QUALIFIER => false,
        "" => claim.domain != PATH || !*has_no_content,
        _ => true,
    })
}

/// Returns the parts of files that runs have added and that no resource lists now, such as SSH
/// keys. Each has a record of its own, and takes its claims from its resource in `own`.
pub(crate) fn dropped_parts(
    admitted: &AdmittedBundle,
    node: &Node,
    recorded: &mut BTreeMap<ResourceId, ResourceRecord>,
    own: &mut ClaimsOf,
    module: impl Fn(&ResourceId) -> Option<AdmittedModule>,
) -> Vec<DroppedPart> {
    let resources = &admitted.catalog.resources;
    // For each claim, the types of the resources that have it.
    let listed = LazyCell::new(|| {
        let mut listed = BTreeMap::<Claim, BTreeSet<&TypeName>>::new();
        for resource in resources {
            let claims = content_claims(admitted, resource);
            for claim in with_granted_paths(node, (admitted, resource), claims) {
                listed.entry(claim).or_default().insert(&resource.id.type_name);
            }
        }
        listed
    });
    let is_among = |claim: &Claim, claims: &BTreeSet<Claim>| {
        with_real_paths(node, [claim]).iter().any(|claim| claims.contains(claim))
    };

    let mut dropped = Vec::new();
    for (id, record) in recorded.iter_mut().filter(|(_, record)| record.removal.deletes) {
        let has_heir = |types: &BTreeSet<&TypeName>| {
            types.iter().any(|heir| admitted.may_inherit(heir, &id.type_name))
        };
        let is_listed = |claim: &Claim| {
            listed.iter().any(|(other, types)| {
                (other.overlaps(claim) || may_be_respelled(claim, other)) && has_heir(types)
            })
        };
        let is_used = |claim: &Claim| {
            listed.get(claim).is_some_and(has_heir)
                || with_real_paths(node, [claim]).iter().any(is_listed)
        };

        // A resource that may be skipped must not lose its parts.
        let is_gated =
            || resources.iter().any(|resource| resource.id == *id && resource.control.is_some());
        if record.removal.created_parts.iter().all(is_used) || is_gated() {
            continue;
        }
        let (Some(module), Some(held)) = (module(id), own.get_mut(id)) else { continue };

        let mut parts = listed_parts(&module, &record.inputs);
        let declared = resources.iter().find(|resource| resource.id == *id);
        if let Some(renamed) = declared
            .and_then(|resource| under_new_path(node, &module.module, resource, record, &parts))
        {
            parts = listed_parts(&module, &renamed);
        }

        // A single part is the whole object of its resource, and so are values that all go
        // together. A replaced key is not: its new path may be another name of the same file.
        let is_declared = declared.is_some();
        // A run that has failed at a new path has already given each old value a record of its own.
        let has_parts =
            parts.iter().flat_map(|part| &part.claims).any(|claim| held.contains(claim));
        let goes_whole = match record.removal.access {
            Some(_) => parts.len() == 1 && !is_declared,
            None => {
                parts.len() == 1
                    || (!is_declared
                        && (has_parts || parts.is_empty())
                        && !held.iter().any(is_used))
            }
        };
        if record.removal.is_created && goes_whole {
            continue;
        }

        record.removal.is_created = false;
        let created = std::mem::take(&mut record.removal.created_parts);
        let created: BTreeSet<_> = with_real_paths(node, &created).into_iter().collect();

        let mut leaving = BTreeSet::new();
        for ListedPart { inputs, claims, access } in parts {
            let with_real = with_real_paths(node, &claims);
            // False if a symbolic link on the path leads elsewhere than in the last run.
            let is_held = with_real.iter().all(|claim| held.contains(claim));
            let is_dropped = (is_held || access.is_some())
                && claims.iter().all(|claim| is_among(claim, &created) && !is_used(claim));
            let claim = if is_dropped { own_claim(id, &claims) } else { None };
            let Some(address) = claim.and_then(|claim| old_object_address(id, claim)) else {
                continue;
            };

            leaving.extend(with_real);
            let access = record.removal.access.as_ref().and(access);
            let removal = Removal {
                is_created: true,
                // A resource may list the part again before its deletion has had a turn.
                created_parts: claims.iter().cloned().collect(),
                successor: Some(id.clone()),
                access,
                ..record.removal.clone()
            };
            dropped.push(DroppedPart {
                of: id.clone(),
                id: address,
                recorded: ResourceRecord { inputs, removal, ..record.clone() },
                claims,
            });
        }

        held.retain(|claim| !is_among(claim, &leaving));
    }

    dropped
}

/// Returns the recorded state of keys with the path that `resource` has now, if that is another name
/// of the same file. A run refuses to reach one file by two names.
fn under_new_path(
    node: &Node,
    module: &Module,
    resource: &Resource,
    record: &ResourceRecord,
    parts: &[ListedPart],
) -> Option<CanonicalJson> {
    let old = own_claim(&resource.id, &parts.iter().find(|part| part.access.is_some())?.claims)?;
    let new = own_claim(&resource.id, &resource.claims)?;
    let real_path = |claim| with_real_paths(node, [claim]).pop().map(|claim| claim.key);
    if old.key == new.key || real_path(old) != real_path(new) {
        return None;
    }

    let last = record.inputs.json();
    let mut state = resource.state.desired()?.json();
    for name in [attribute_with_parts(module, &last)?, "ensure"] {
        state[name] = last[name].clone();
    }
    canonical_json(&state).ok()
}
