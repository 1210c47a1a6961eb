//! Access that the resources of one type declare, in the form that policy checks.

use std::collections::{BTreeMap, BTreeSet};

use host_access::{Domain, PATH};
use runtime_model::catalog::{
    Catalog, CatalogState, Claim, Effect, Footprint, Resource, Semantics,
};
use runtime_model::ids::{ProviderName, TypeName};
use runtime_policy::RequiredAccess;

/// Returns the access by resource type, from effects and claims on objects that the host knows.
/// Every type of the catalog has an entry.
pub fn by_type(catalog: &Catalog) -> BTreeMap<&TypeName, BTreeSet<RequiredAccess>> {
    let mut required: BTreeMap<&TypeName, Vec<RequiredAccess>> =
        catalog.modules.keys().map(|name| (name, Vec::new())).collect();
    for resource in &catalog.resources {
        let mut access = Vec::from_iter(of_resource(resource));
        // A path that the resource writes is also claimed.
        access.dedup();
        required.entry(&resource.id.type_name).or_default().extend(access);
    }
    // Sorting once is faster than inserting one by one.
    required.into_iter().map(|(name, access)| (name, BTreeSet::from_iter(access))).collect()
}

/// Returns the access that a provider requires: that of all resources that it may serve, and what
/// it adds itself.
pub fn of_provider(
    catalog: &Catalog,
    type_name: &TypeName,
    provider: &ProviderName,
) -> BTreeSet<RequiredAccess> {
    let mut required = BTreeSet::new();
    for resource in catalog.resources.iter().filter(|resource| resource.id.type_name == *type_name)
    {
        let candidates = resource.providers.as_ref().map(|providers| &providers.candidates);
        let Some(candidate) = candidates.and_then(|candidates| candidates.get(provider)) else {
            continue;
        };
        required.extend(of_resource(resource));
        if let Some(Footprint { claims, effects, .. }) = candidate.added() {
            required.extend(from_effects_and_claims(effects, claims));
        }
    }
    required
}

/// Returns the access that one resource requires. What depends on a deferred state is checked once
/// that is compiled.
pub fn of_resource(resource: &Resource) -> impl Iterator<Item = RequiredAccess> {
    let semantics = match &resource.state {
        CatalogState::Compiled { semantics, .. } => Some(semantics),
        CatalogState::Deferred { .. } | CatalogState::Skipped => None,
    };
    let is_program = |access: &RequiredAccess| {
        matches!(
            access,
            RequiredAccess::Object { domain: Domain::Process, verb: "run" | "query", .. }
        )
    };
    let objects = from_effects_and_claims(&resource.effects, &resource.claims)
        .filter(move |access| !is_program(access));
    objects
        .chain(own_group_access(resource))
        .chain(semantics.into_iter().flat_map(|semantics| of_state(resource, semantics)))
}

/// Returns the access that the desired state of a resource adds. Effects name every program that
/// any state may run.
pub fn of_state<'r>(
    resource: &'r Resource,
    semantics: &'r Semantics,
) -> impl Iterator<Item = RequiredAccess> + use<'r> {
    let is_run = |access: &RequiredAccess| match access {
        RequiredAccess::Object { domain: Domain::Process, verb, .. } => {
            semantics.programs.is_empty()
                && semantics
                    .capabilities
                    .iter()
                    .any(|name| name.strip_prefix("processes.") == Some(verb))
        }
        _ => false,
    };
    of_domain(resource, Domain::Process)
        .filter(is_run)
        .chain(RequiredAccess::of_semantics(semantics))
}

/// A new user joins the group of its name, if that exists and no other is declared.
fn own_group_access(resource: &Resource) -> impl Iterator<Item = RequiredAccess> {
    of_domain(resource, Domain::User).filter_map(|access| match access {
        RequiredAccess::Object { domain: Domain::User, verb: "create", name } => {
            Some(RequiredAccess::OwnGroup(name))
        }
        _ => None,
    })
}

fn of_domain(resource: &Resource, domain: Domain) -> impl Iterator<Item = RequiredAccess> {
    let effects = resource.effects.iter().filter(move |effect| effect.domain == domain.as_str());
    effects.flat_map(RequiredAccess::of_effect)
}

fn from_effects_and_claims<'c>(
    effects: &'c [Effect],
    claims: &'c [Claim],
) -> impl Iterator<Item = RequiredAccess> + use<'c> {
    let of_effects = effects.iter().flat_map(RequiredAccess::of_effect);
    // An effect on the same object already requires access, according to its actions.
    let has_effect = move |claim: &&Claim| {
        claim.domain != PATH
            && effects.iter().any(|effect| effect.domain == claim.domain && effect.key == claim.key)
    };
    let claims = claims.iter().filter(move |claim| !has_effect(claim));
    of_effects.chain(claims.filter_map(RequiredAccess::of_claim))
}
