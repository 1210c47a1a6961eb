//! Decides which providers may run, loads them, and compares their results with the catalog.
//!
//! A provider that policy refuses is not used on this node, and a note reports this. The bundle is
//! refused only if the manifest selects such a provider.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;

use host_access::Grant;
use runtime_bundle::Bundle;
use runtime_engine::declaration::providers::{NoOptions, ProviderPreference, missing_option};
use runtime_engine::{DefinitionError, Engine, LoadedComponent, Provider};
use runtime_model::catalog::{Catalog, Footprint, ProviderOptions, Resource};
use runtime_model::ids::{ProviderName, TypeName};
use runtime_model::provider::module_name;
use runtime_model::report::{Note, Severity};
use runtime_policy::{Decision, ModuleIdentity, Policy, Refusal};

use super::deferred::{OptionLiterals, check_options};
use super::modules::{ComponentGrant, requested_capabilities};
use super::{AdmissionError, AdmittedProvider, AdmittedProviders, required_access};

/// Providers that policy allows to run, by resource type and name.
pub(super) type GrantedProviders = BTreeMap<TypeName, BTreeMap<ProviderName, ComponentGrant>>;

/// Decisions of the policy on the providers of a catalog.
pub(super) struct ProviderDecisions {
    pub(super) granted: GrantedProviders,
    /// Notes about the providers that may not run.
    pub(super) notes: Vec<Note>,
}

/// Asks policy about every provider of the catalog. No component has been compiled at this point.
///
/// # Errors
/// Returns all refusals of providers that the manifest selects, and of built-in providers for a
/// type that is not built in.
pub(super) fn decide(
    catalog: &Catalog,
    signed: &super::SignedModules,
    policy: &Policy,
) -> Result<ProviderDecisions, AdmissionError> {
    let mut decisions = ProviderDecisions { granted: GrantedProviders::new(), notes: Vec::new() };
    let mut refusals = Vec::new();
    let forced_providers: BTreeSet<(&TypeName, &ProviderName)> =
        catalog.resources.iter().filter_map(forced_provider).collect();

    for (type_name, known) in &catalog.providers {
        let is_builtin_type = catalog
            .modules
            .get(type_name)
            .is_some_and(|entry| policy.builtin_version(type_name, entry.component).is_some());
        for (name, entry) in known {
            let Ok(module) = module_name(type_name, name) else { continue };

            let required = required_access::of_provider(catalog, type_name, name);
            let builtin = policy.builtin_version(&module, entry.component);

            if builtin.is_some() && !is_builtin_type {
                let reason = format!(
                    "the built-in provider `{name}` serves only the built-in type `{type_name}`"
                );
                refusals.push(Refusal { reason, rule: None });
                continue;
            }

            let identity = ModuleIdentity {
                name: &module,
                digest: entry.component,
                builtin,
                signer: signed.signer(entry.component),
                required: &required,
            };
            match policy.decide(&identity) {
                Decision::Granted { grant, by } => {
                    let of_type = decisions.granted.entry(type_name.clone()).or_default();
                    of_type.insert(name.clone(), ComponentGrant { grant: *grant, by });
                }
                Decision::Refused(refusal) if forced_providers.contains(&(type_name, name)) => {
                    refusals.push(refusal)
                }
                Decision::Refused(refusal) => decisions.notes.push(Note {
                    kind: None,
                    severity: Severity::Info,
                    message: format!(
                        "the provider `{name}` of `{type_name}` is not used on this node: {refusal}"
                    ),
                    hint: refusal.hint(),
                }),
            }
        }
    }

    if refusals.is_empty() { Ok(decisions) } else { Err(AdmissionError::Policy(refusals)) }
}

fn forced_provider(resource: &Resource) -> Option<(&TypeName, &ProviderName)> {
    Some((&resource.id.type_name, resource.providers.as_ref()?.forced.as_ref()?))
}

/// Returns the policy on the providers of each type.
pub(super) fn provider_preferences(
    catalog: &Catalog,
    policy: &Policy,
) -> BTreeMap<TypeName, ProviderPreference> {
    let preference = |type_name: &TypeName| ProviderPreference {
        forced: None,
        required_by_policy: policy.used_provider(type_name).cloned(),
        forbidden: policy.forbidden_providers(type_name),
    };
    catalog.modules.keys().map(|type_name| (type_name.clone(), preference(type_name))).collect()
}

/// Loads every provider that may run, and checks that it is the one that the catalog names.
pub(super) fn load(
    bundle: &Bundle,
    catalog: &Catalog,
    granted: GrantedProviders,
    engine: &Engine,
) -> Result<AdmittedProviders, AdmissionError> {
    let mut providers = AdmittedProviders::new();
    for (type_name, of_type) in granted {
        for (name, granted) in of_type {
            let entry = &catalog.providers[&type_name][&name];
            let loaded = super::modules::load_component(
                bundle,
                &type_name,
                entry.component,
                &granted.grant,
                engine,
            )?;

            let expected = format!(
                "the provider {name} of {type_name}, schema version {}",
                entry.schema_version
            );
            let other = |found| AdmissionError::ModuleMismatch {
                digest: entry.component,
                expected: expected.clone(),
                found,
            };
            let provider = match loaded {
                LoadedComponent::Provider(provider) => provider,
                LoadedComponent::Type(module) => {
                    return Err(other(format!("the resource type {}", module.type_name())));
                }
            };
            let version = provider.description().schema_version;
            let found = format!(
                "the provider {} of {}, schema version {version}",
                provider.name(),
                provider.type_name()
            );
            if expected != found {
                return Err(other(found));
            }

            let of_type = providers.entry(type_name.clone()).or_default();
            of_type.insert(name, admit_provider(provider, granted.grant)?);
        }
    }

    Ok(providers)
}

/// Empties the claims and effects that the catalog lists for refused providers. Nobody has checked them, so a bundle
/// could use them to claim any object, or to keep it from being deleted.
pub(super) fn drop_unchecked_footprints(catalog: &mut Arc<Catalog>, admitted: &AdmittedProviders) {
    let is_refused = |type_name: &TypeName, name: &ProviderName| {
        !admitted.get(type_name).is_some_and(|of_type| of_type.contains_key(name))
    };
    let has_refused = |(type_name, known): (&TypeName, &BTreeMap<ProviderName, _>)| {
        known.keys().any(|name| is_refused(type_name, name))
    };

    // A change may copy the whole catalog.
    if !catalog.providers.iter().any(has_refused) {
        return;
    }

    for resource in &mut Arc::make_mut(catalog).resources {
        for (name, options) in resource.providers.iter_mut().flat_map(|all| &mut all.candidates) {
            if let ProviderOptions::Compiled { added, .. } | ProviderOptions::Deferred { added, .. } =
                options
                && is_refused(&resource.id.type_name, name)
            {
                *added = Footprint {
                    claims: Vec::new(),
                    effects: Vec::new(),
                    affected_paths: Vec::new(),
                };
            }
        }
    }
}

pub(super) fn admit_provider(
    provider: Provider,
    grant: Grant,
) -> Result<AdmittedProvider, AdmissionError> {
    let requested =
        requested_capabilities(&provider.module_name(), &provider.description().capabilities)?;
    Ok(AdmittedProvider { provider, grant: Arc::new(grant), requested })
}

/// Compares the results of every provider that may run with the catalog, for one resource.
/// Requires a large stack.
pub(super) fn check(
    resource: &Resource,
    providers: &AdmittedProviders,
) -> Result<(), AdmissionError> {
    let Some(candidates) = resource.providers.as_ref().map(|providers| &providers.candidates)
    else {
        return Ok(());
    };
    let Some(known) = providers.get(&resource.id.type_name) else { return Ok(()) };
    let base = resource.footprint();
    for (name, candidate) in candidates {
        if let Some(admitted) = known.get(name) {
            check_candidate(resource, &admitted.provider, &base, candidate)?;
        }
    }
    Ok(())
}

fn check_candidate(
    resource: &Resource,
    provider: &Provider,
    base: &Footprint,
    candidate: &ProviderOptions,
) -> Result<(), AdmissionError> {
    let failed = |source| AdmissionError::Definition { resource: resource.id.clone(), source };
    let disagrees =
        |what| Err(AdmissionError::CatalogMismatch { resource: resource.id.clone(), what });

    let desired = resource.state.desired().map(|desired| desired.json());
    let desired = desired.as_ref();

    match candidate {
        ProviderOptions::Compiled { options, semantics, added } => {
            let validated = provider.validate(options, base, desired).map_err(failed)?;
            if validated.footprint != *added {
                return disagrees("provider claims, effects or affected paths");
            }
            if validated.semantics == *semantics { Ok(()) } else { disagrees("provider options") }
        }
        ProviderOptions::Deferred { attributes, added, .. } => {
            check_options(resource, provider.description(), attributes)?;
            let literals = Rc::new(OptionLiterals {
                attributes: attributes.clone(),
                options: provider.description().options.clone(),
            });
            let footprint = provider.footprint(&resource.id, base, literals).map_err(failed)?;
            if footprint == *added {
                Ok(())
            } else {
                disagrees("provider claims, effects or affected paths")
            }
        }
        ProviderOptions::Refused { message, hint } => {
            match answer_without_options(resource, provider, base, desired) {
                NoOptionsAnswer::Rejected(rejection)
                    if (&rejection.0, &rejection.1) == (message, hint) =>
                {
                    Ok(())
                }
                NoOptionsAnswer::Rejected(_) | NoOptionsAnswer::Accepted => {
                    disagrees("provider refusal")
                }
                NoOptionsAnswer::DependsOnAssets => Ok(()),
                NoOptionsAnswer::Failed(source) => Err(failed(source)),
            }
        }
    }
}

/// Answer of a provider to a declaration that sets none of its options.
enum NoOptionsAnswer {
    /// Message and hint of the provider.
    Rejected((String, Option<String>)),
    Accepted,
    /// The answer depends on the content of assets, which is unknown here.
    DependsOnAssets,
    Failed(DefinitionError),
}

fn answer_without_options(
    resource: &Resource,
    provider: &Provider,
    base: &Footprint,
    desired: Option<&serde_json::Value>,
) -> NoOptionsAnswer {
    if let Some(missing) = missing_option(provider) {
        return NoOptionsAnswer::Rejected((missing.message, missing.hint));
    }

    let no_options = || Rc::new(NoOptions(provider.clone()));
    let compiled = provider
        .footprint(&resource.id, base, no_options())
        .and_then(|_| provider.compile_options(&resource.id, no_options()));
    let validated = match compiled {
        Ok(compiled) if !compiled.assets.is_empty() => return NoOptionsAnswer::DependsOnAssets,
        Ok(compiled) => provider.validate(&compiled.desired, base, desired).map(drop),
        Err(error) => Err(error),
    };

    match validated {
        Ok(()) => NoOptionsAnswer::Accepted,
        Err(DefinitionError::Invalid { first: diagnostic, .. }) => {
            NoOptionsAnswer::Rejected((diagnostic.message, diagnostic.hint))
        }
        Err(DefinitionError::Unsupported { message, .. }) => {
            NoOptionsAnswer::Rejected((message, None))
        }
        Err(error) => NoOptionsAnswer::Failed(error),
    }
}
