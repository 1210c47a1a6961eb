//! Repeats the modules' part of the compilation on this node, and compares the results with the
//! catalog.
//!
//! For resources that are compiled on the node, only the footprint is compared here. `resolve`
//! compares the rest.

use std::collections::BTreeMap;

use runtime_engine::{ValidatedState, map_on_large_stacks};
use runtime_model::cache::{Cache, CacheKey};
use runtime_model::catalog::{Catalog, CatalogState, Resource, Semantics};
use runtime_model::ids::TypeName;

use super::{AdmissionError, AdmittedModule, AdmittedProviders, deferred, orders, providers};

type Modules = BTreeMap<TypeName, AdmittedModule>;

/// Checks that every module and provider agrees with the catalog. Built-in modules are
/// not called again for a catalog that this process has just compiled.
///
/// # Errors
/// Returns a difference between a module and the catalog.
pub(super) fn check(
    catalog: &Catalog,
    modules: &Modules,
    of_types: &AdmittedProviders,
    is_compiled_here: bool,
    cache: Option<&Cache>,
) -> Result<(), AdmissionError> {
    let has_answered = |resource: &Resource| {
        let name = &resource.id.type_name;
        let mut providers = of_types.get(name).into_iter().flat_map(BTreeMap::values);
        is_compiled_here
            && resource.state.desired().is_some()
            && modules[name].module.is_builtin()
            && providers.all(|admitted| admitted.provider.is_builtin())
    };

    let check_one = |resource: &Resource| {
        deferred::check_gate(resource)?;
        if has_answered(resource) {
            return Ok(());
        }
        check_state(resource, modules, cache)?;
        providers::check(resource, of_types)
    };

    map_on_large_stacks(&catalog.resources, check_one)?;

    orders::check_subscriptions(catalog)?;
    orders::check_reads(catalog, modules)?;
    // The compiler has derived and checked the edges of all modules with the same function.
    if is_compiled_here { Ok(()) } else { orders::check_derived(catalog, modules, cache) }
}

fn check_state(
    resource: &Resource,
    modules: &Modules,
    cache: Option<&Cache>,
) -> Result<(), AdmissionError> {
    let module = &modules[&resource.id.type_name].module;

    if resource.state != CatalogState::Skipped
        && module.description().has_providers != resource.providers.is_some()
    {
        return Err(AdmissionError::CatalogMismatch {
            resource: resource.id.clone(),
            what: "providers",
        });
    }

    let (desired, semantics) = match &resource.state {
        CatalogState::Compiled { desired, semantics } => (desired, semantics),
        CatalogState::Deferred { .. } => return deferred::check(resource, module),
        CatalogState::Skipped => return Ok(()),
    };

    // The key is all that is compared below. An entry says that the module has agreed with it.
    let key = || {
        let Resource { claims, effects, affected_paths, .. } = resource;
        CacheKey::of(&(
            "agrees",
            module.digest(),
            desired,
            claims,
            effects,
            affected_paths,
            semantics,
        ))
    };
    let cache = if semantics.sensitive { None } else { cache.map(|cache| (cache, key())) };

    if cache.is_none_or(|(cache, key)| cache.get(&key).is_none()) {
        let validated = module.validate(&desired.json()).map_err(|source| {
            AdmissionError::Definition { resource: resource.id.clone(), source }
        })?;
        if let Some(what) = first_differing_part(resource, semantics, &validated) {
            return Err(AdmissionError::CatalogMismatch { resource: resource.id.clone(), what });
        }
    }

    cache.inspect(|(cache, key)| cache.insert(*key, b""));
    Ok(())
}

/// Returns the first part in which the module differs from the catalog. The pattern names every
/// field, so that a new one cannot be forgotten.
fn first_differing_part(
    resource: &Resource,
    semantics: &Semantics,
    validated: &ValidatedState,
) -> Option<&'static str> {
    let Semantics {
        capabilities,
        assets,
        sensitive,
        accepts_refresh,
        timeout_ms,
        prerequisites,
        programs,
        uses,
        needs,
        access,
        command_effect,
        may_end_login,
    } = &validated.semantics;
    let footprint = &validated.footprint;

    let same = [
        ("claims", footprint.claims == resource.claims),
        ("effects", footprint.effects == resource.effects),
        ("affected paths", footprint.affected_paths == resource.affected_paths),
        ("capabilities", *capabilities == semantics.capabilities),
        ("assets", *assets == semantics.assets),
        ("sensitivity", *sensitive == semantics.sensitive),
        ("refresh support", *accepts_refresh == semantics.accepts_refresh),
        ("timeout", *timeout_ms == semantics.timeout_ms),
        ("prerequisites", *prerequisites == semantics.prerequisites),
        ("programs", *programs == semantics.programs),
        ("used objects", *uses == semantics.uses),
        ("needs", *needs == semantics.needs),
        ("access", *access == semantics.access),
        ("effect of the command", *command_effect == semantics.command_effect),
        ("confirmation", *may_end_login == semantics.may_end_login),
    ];
    same.into_iter().find(|(_, same)| !same).map(|(what, _)| what)
}
