//! Access that the resources of one type declare, in the form that policy checks.

use std::collections::{BTreeMap, BTreeSet};

use host_access::{Domain, PATH, is_read_only};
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
        let mut access: Vec<_> = of_resource(resource).collect();
        // A path that the resource writes is also claimed.
        access.dedup();
        required.entry(&resource.id.type_name).or_default().extend(access);
    }
    // Sorting once is faster than inserting one by one.
    required
        .into_iter()
        .map(|(name, access)| (name, access.into_iter().collect::<BTreeSet<_>>()))
        .collect()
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
    of_answer(&resource.effects, &resource.claims, semantics)
}

/// Returns the access that follows from what a module has answered about one state.
pub(super) fn of_answer<'a>(
    effects: &'a [Effect],
    claims: &'a [Claim],
    semantics: Option<&'a Semantics>,
) -> impl Iterator<Item = RequiredAccess> + use<'a> {
    let is_program = |access: &RequiredAccess| {
        matches!(
            access,
            RequiredAccess::Object { domain: Domain::Process, verb: "run" | "query", .. }
        )
    };
    let objects =
        from_effects_and_claims(effects, claims).filter(move |access| !is_program(access));
    objects
        .chain(own_group_access(effects))
        .chain(semantics.into_iter().flat_map(|semantics| of_state(effects, semantics)))
}

/// Returns the access that the desired state of a resource adds. Effects name every program that
/// any state may run.
pub fn of_state<'r>(
    effects: &'r [Effect],
    semantics: &'r Semantics,
) -> impl Iterator<Item = RequiredAccess> + use<'r> {
    of_domain(effects, Domain::Process)
        .filter(|access| may_run(semantics, access))
        .chain(RequiredAccess::of_semantics(semantics))
}

/// Returns true if a state that names no programs may run the one of `access`.
fn may_run(semantics: &Semantics, access: &RequiredAccess) -> bool {
    match access {
        RequiredAccess::Object { domain: Domain::Process, verb, .. } => {
            semantics.programs.is_empty()
                && semantics
                    .capabilities
                    .iter()
                    .any(|name| name.strip_prefix("processes.") == Some(verb))
        }
        _ => false,
    }
}

/// A new user joins the group of its name, if that exists and no other is declared.
fn own_group_access(effects: &[Effect]) -> impl Iterator<Item = RequiredAccess> {
    of_domain(effects, Domain::User).filter_map(|access| match access {
        RequiredAccess::Object { domain: Domain::User, verb: "create", name } => {
            Some(RequiredAccess::OwnGroup(name))
        }
        _ => None,
    })
}

fn of_domain(effects: &[Effect], domain: Domain) -> impl Iterator<Item = RequiredAccess> {
    let effects = effects.iter().filter(move |effect| effect.domain == domain.as_str());
    effects.flat_map(RequiredAccess::of_effect)
}

pub(super) fn from_effects_and_claims<'c>(
    effects: &'c [Effect],
    claims: &'c [Claim],
) -> impl Iterator<Item = RequiredAccess> + use<'c> {
    let of_effects = effects.iter().flat_map(RequiredAccess::of_effect);
    let claims = claims.iter().filter(|claim| !effects.iter().any(|effect| changes(effect, claim)));
    of_effects.chain(claims.filter_map(RequiredAccess::of_claim))
}

/// Returns true if the effect already requires the right to change the claimed object. A claim alone can keep an object
/// from its deletion, so the right to read is not enough.
fn changes(effect: &Effect, claim: &Claim) -> bool {
    let is_change = |access: &RequiredAccess| matches!(access, RequiredAccess::Object { verb, .. } if !is_read_only(verb));
    effect.domain == claim.domain
        && effect.key == claim.key
        && claim.domain != PATH
        && RequiredAccess::of_effect(effect).iter().any(is_change)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claim_needs_right_to_change_its_object() {
        let claim = Claim { domain: "user".into(), key: "eve".into(), qualifier: String::new() };
        for (action, needs_hold) in [("read", true), ("unknown", true), ("modify", false)] {
            let actions = vec![action.to_owned()];
            let effect =
                Effect { domain: "user".into(), key: "eve".into(), actions, qualifier: None };

            let effects = [effect];
            let claims = [claim.clone()];
            let mut required = from_effects_and_claims(&effects, &claims);
            let has_hold = required.any(|access| matches!(access, RequiredAccess::Hold { .. }));
            assert_eq!(has_hold, needs_hold, "{action}");
        }
    }
}
