//! Repeats the modules' part of the compilation on this node, and compares the results with the
//! catalog.
//!
//! For resources that are compiled on the node, only the footprint is compared here. `resolve`
//! compares the rest.

use std::collections::BTreeMap;

use runtime_engine::{ValidatedState, map_on_large_stacks};
use runtime_model::catalog::{Catalog, CatalogState, Resource, Semantics};
use runtime_model::ids::TypeName;

use super::{AdmissionError, AdmittedModule, AdmittedProviders, deferred, orders, providers};

type Modules = BTreeMap<TypeName, AdmittedModule>;

/// Checks that every module and provider agrees with the catalog.
///
/// # Errors
/// Returns a difference between a module and the catalog.
pub(super) fn check(
    catalog: &Catalog,
    modules: &Modules,
    of_types: &AdmittedProviders,
) -> Result<(), AdmissionError> {
    let check_one = |resource: &Resource| {
        check_state(resource, modules)?;
        providers::check(resource, of_types)
    };
    map_on_large_stacks(&catalog.resources, check_one)?;
    orders::check_subscriptions(catalog)?;
    orders::check_reads(catalog, modules)?;
    orders::check_derived(catalog, modules)
}

fn check_state(resource: &Resource, modules: &Modules) -> Result<(), AdmissionError> {
    deferred::check_gate(resource)?;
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
    let validated = module.validate(&desired.json());
    let validated = validated
        .map_err(|source| AdmissionError::Definition { resource: resource.id.clone(), source })?;
    match first_differing_part(resource, semantics, &validated) {
        Some(what) => Err(AdmissionError::CatalogMismatch { resource: resource.id.clone(), what }),
        None => Ok(()),
    }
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
        needs,
        access,
        command_effect,
        confirm_within_s,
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
        ("needs", *needs == semantics.needs),
        ("access", *access == semantics.access),
        ("effect of the command", *command_effect == semantics.command_effect),
        ("confirmation", *confirm_within_s == semantics.confirm_within_s),
    ];
    same.into_iter().find(|(_, same)| !same).map(|(what, _)| what)
}
