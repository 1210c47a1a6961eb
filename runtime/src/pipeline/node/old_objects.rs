//! Objects that a resource no longer names, although it is still declared. Each gets an address of its
//! own, and is then deleted like the object of an undeclared resource.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

use host_functions::Node;
use host_functions::access::PATH;

use super::undeclared::own_claim;
use crate::engine::Module;
use crate::model::catalog::{Claim, DIRECTORY, PERMISSIONS, REST, Resource};
use crate::model::digest::AssetDigest;
use crate::model::ids::ResourceId;
use crate::model::properties::Properties;
use crate::node::admission::Admitted;
use crate::node::journal::{Recorded, Removal};
use crate::node::resolve::{RealDirectories, listed_parts};
use crate::node::state::DroppedPart;

/// Claims by resource.
pub(super) type ClaimsOf = BTreeMap<ResourceId, Vec<Claim>>;

/// Returns the resources that name another object than in the last run. Each has a new address for the
/// old object: `file.site["/srv/old"]`.
pub(super) fn moved(
    admitted: &Admitted,
    own: &ClaimsOf,
    is_deletable: impl Fn(&ResourceId) -> bool,
) -> Vec<(ResourceId, ResourceId)> {
    let old_address = |resource: &Resource| {
        let id = &resource.id;
        // A resource that may be skipped must not lose its object.
        if resource.control.is_some() {
            return None;
        }
        let held = own_claim(id, own.get(id)?)?;
        let claim = own_claim(id, resource.all_claims())?;
        // Values of kernel parameters, for example, are not part of the object.
        let is_part = |held: &&Claim| held.domain == PATH || held.domain == claim.domain;
        let is_shared = |held: &Claim| resource.all_claims().any(|claim| claim.overlaps(held));
        let is_other = held.domain == claim.domain
            && (&held.key, &held.qualifier) != (&claim.key, &claim.qualifier)
            && !own[id].iter().filter(is_part).any(is_shared);
        let can_delete = admitted.modules.get(&id.type_name)?.module.description().can_delete();
        (is_other && can_delete && is_deletable(id)).then(|| address(id, held))?
    };
    let resources = admitted.catalog.resources.iter();
    resources.filter_map(|resource| Some((resource.id.clone(), old_address(resource)?))).collect()
}

/// Returns the address for the old object of `id`. A name that is too long is replaced by its digest.
fn address(id: &ResourceId, held: &Claim) -> Option<ResourceId> {
    let (group, key) = id.split_key().unwrap_or_else(|| (id.clone(), String::new()));
    let key = format!("{key} {} {}", held.key, held.qualifier);
    group.instance(key.trim()).or_else(|_| group.instance(&AssetDigest::of(key.as_bytes()).short())).ok()
}

/// Returns the claims of one resource, with their declared paths and with symbolic links resolved.
pub(super) fn with_real_paths<'c>(node: &Node, claims: impl IntoIterator<Item = &'c Claim>) -> Vec<Claim> {
    let mut claims = claims.into_iter().cloned().collect();
    RealDirectories::default().add_claims(node, &mut claims);
    claims
}

/// Returns the claims of all resources, [`with_real_paths`].
pub(super) fn declared_claims(admitted: &Admitted, node: &Node) -> BTreeSet<Claim> {
    admitted.catalog.resources.iter().flat_map(|resource| with_real_paths(node, resource.all_claims())).collect()
}

/// Returns the claims that decide what is in a file. Others only set its owner and mode, or fill a directory above it.
pub(super) fn content_claims(resource: &Resource) -> impl Iterator<Item = &Claim> {
    let has_no_content = LazyCell::new(|| Properties::of(resource).has_no_content());
    resource.all_claims().filter(move |claim| match claim.qualifier.as_str() {
        REST | PERMISSIONS | DIRECTORY => false,
        "" => claim.domain != PATH || !*has_no_content,
        _ => true,
    })
}

/// Returns the parts of files that runs have added and that no resource lists now, such as SSH keys. Each
/// has a record of its own, and takes its claims from its resource in `own`.
pub(super) fn dropped_parts(
    admitted: &Admitted,
    node: &Node,
    recorded: &mut BTreeMap<ResourceId, Recorded>,
    own: &mut ClaimsOf,
    module: impl Fn(&ResourceId) -> Option<Module>,
) -> Vec<DroppedPart> {
    let resources = &admitted.catalog.resources;
    let listed = LazyCell::new(|| BTreeSet::from_iter(with_real_paths(node, resources.iter().flat_map(content_claims))));
    let is_listed = |claim: &Claim| listed.iter().any(|other| other.overlaps(claim));
    let is_used = |claim: &Claim| listed.contains(claim) || with_real_paths(node, [claim]).iter().any(is_listed);
    let mut dropped = Vec::new();
    for (id, record) in recorded.iter_mut().filter(|(_, record)| record.removal.deletes) {
        // A resource that may be skipped must not lose its parts.
        let is_gated = || resources.iter().any(|resource| resource.id == *id && resource.control.is_some());
        if record.removal.created_parts.iter().all(is_used) || is_gated() {
            continue;
        }
        let (Some(module), Some(held)) = (module(id), own.get_mut(id)) else { continue };
        let parts = listed_parts(&module, &record.inputs);
        // A single part is the whole object of its resource.
        if parts.len() == 1 && record.removal.is_created {
            continue;
        }
        record.removal.is_created = false;
        let created = std::mem::take(&mut record.removal.created_parts);
        for (inputs, claims) in parts {
            // False if a symbolic link on the path leads elsewhere than in the last run.
            let is_held = with_real_paths(node, &claims).iter().all(|claim| held.contains(claim));
            let is_dropped = is_held && claims.iter().all(|claim| created.contains(claim) && !is_used(claim));
            let Some(address) = own_claim(id, &claims).filter(|_| is_dropped).and_then(|claim| address(id, claim)) else {
                continue;
            };
            held.retain(|claim| !claims.contains(claim));
            let removal = Removal { is_created: true, successor: Some(id.clone()), ..record.removal.clone() };
            dropped.push(DroppedPart {
                of: id.clone(),
                id: address,
                recorded: Recorded { inputs, removal, ..record.clone() },
                claims,
            });
        }
    }
    dropped
}
