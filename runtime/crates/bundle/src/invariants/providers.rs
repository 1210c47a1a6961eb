//! Rules for providers: the catalog lists exactly those that a node may select, each with a unique
//! module name.
use std::collections::BTreeSet;

use host_access::text::truncate;
use runtime_model::catalog::{
    Catalog, CatalogModule, CatalogState, Footprint, ProviderCandidates, ProviderOptions, Resource,
};
use runtime_model::ids::{ProviderName, TypeName};
use runtime_model::provider::module_name;

use super::{
    check_ascending, check_capability, check_claim, check_effect, check_path, check_word,
    rule_error,
};
use crate::catalog::CatalogError;

/// Maximum length of a provider's message, in characters.
const MAX_MESSAGE_CHARS: usize = 1_024;

/// Maximum number of providers of a resource type.
const MAX_PROVIDERS: usize = 64;

pub(super) fn check(catalog: &Catalog) -> Result<(), CatalogError> {
    let mut used: BTreeSet<(&TypeName, &ProviderName)> = BTreeSet::new();
    for resource in &catalog.resources {
        let type_name = &resource.id.type_name;
        let known = catalog.providers.get(type_name);
        let Some(providers) = &resource.providers else {
            if known.is_some() && resource.state != CatalogState::Skipped {
                return Err(rule_error(
                    resource,
                    "`providers` is missing, although its type has providers",
                ));
            }
            continue;
        };
        if let Some(name) = providers
            .candidates
            .keys()
            .find(|name| !known.is_some_and(|known| known.contains_key(*name)))
        {
            return Err(rule_error(
                resource,
                &format!("its provider `{name}` is not in the `providers` of the catalog"),
            ));
        }
        used.extend(providers.candidates.keys().map(|name| (type_name, name)));
        check_provider_options(resource, providers)?;
    }
    let listed = catalog
        .providers
        .iter()
        .flat_map(|(type_name, known)| known.keys().map(move |name| (type_name, name)));
    for (type_name, name) in listed {
        if !used.contains(&(type_name, name)) {
            return Err(CatalogError::rule(
                format!("provider `{name}` of `{type_name}`"),
                "no resource can use it",
            ));
        }
    }
    match catalog
        .providers
        .iter()
        .find(|(_, known)| known.is_empty() || known.len() > MAX_PROVIDERS)
    {
        Some((type_name, _)) => Err(CatalogError::rule(
            format!("providers of `{type_name}`"),
            format!("their number must be between 1 and {MAX_PROVIDERS}"),
        )),
        None => Ok(()),
    }
}

/// Returns the modules of providers, each under its name in policy.
pub(super) fn modules(catalog: &Catalog) -> Result<Vec<(TypeName, &CatalogModule)>, CatalogError> {
    let mut modules = Vec::new();
    let mut names: BTreeSet<TypeName> = catalog.modules.keys().cloned().collect();
    for (type_name, known) in &catalog.providers {
        for (provider, module) in known {
            let at = || format!("provider `{provider}` of `{type_name}`");
            let name = module_name(type_name, provider)
                .map_err(|error| CatalogError::rule(at(), error.to_string()))?;
            if !names.insert(name.clone()) {
                return Err(CatalogError::rule(
                    at(),
                    format!("another module has the same name `{name}`"),
                ));
            }
            modules.push((name, module));
        }
    }
    Ok(modules)
}

fn check_provider_options(
    resource: &Resource,
    providers: &ProviderCandidates,
) -> Result<(), CatalogError> {
    if let Some(forced) = &providers.forced
        && (providers.candidates.len() != 1 || !providers.candidates.contains_key(forced))
    {
        return Err(rule_error(
            resource,
            &format!("it requires the provider `{forced}`, which is not its only candidate"),
        ));
    }
    providers.candidates.values().try_for_each(|candidate| check_options_entry(resource, candidate))
}

fn check_options_entry(
    resource: &Resource,
    candidate: &ProviderOptions,
) -> Result<(), CatalogError> {
    match candidate {
        ProviderOptions::Compiled { semantics, added, .. } => {
            check_ascending(resource, "capabilities of options", &semantics.capabilities)?;
            check_ascending(resource, "assets of options", &semantics.assets)?;
            semantics
                .capabilities
                .iter()
                .try_for_each(|capability| check_capability(resource, capability))?;
            check_added_footprint(resource, added)
        }
        ProviderOptions::Deferred { attributes, sources, added } => {
            attributes.keys().try_for_each(|name| check_word(resource, "option", name))?;
            if let Some(name) = sources.keys().find(|name| !attributes.contains_key(*name)) {
                let name: String = truncate(name, 80);
                return Err(rule_error(
                    resource,
                    &format!("the source `{name}` is not an option of its provider"),
                ));
            }
            check_added_footprint(resource, added)
        }
        ProviderOptions::Refused { message, hint } => {
            let too_long = |text: &String| text.chars().count() > MAX_MESSAGE_CHARS;
            let unsafe_text = |text: &String| text.chars().any(host_access::text::needs_escape);
            if std::iter::once(message).chain(hint).any(|text| too_long(text) || unsafe_text(text))
            {
                return Err(rule_error(
                    resource,
                    "a message of a provider is too long or contains control characters",
                ));
            }
            Ok(())
        }
    }
}

fn check_added_footprint(resource: &Resource, added: &Footprint) -> Result<(), CatalogError> {
    check_ascending(resource, "claims of a provider", &added.claims)?;
    check_ascending(resource, "effects of a provider", &added.effects)?;
    check_ascending(resource, "affected paths of a provider", &added.affected_paths)?;
    added.claims.iter().try_for_each(|claim| check_claim(resource, claim))?;
    added.effects.iter().try_for_each(|effect| check_effect(resource, effect))?;
    added.affected_paths.iter().try_for_each(|path| check_path(resource, path))
}
