//! Decides which components may run, and loads them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host_access::{CapabilityRequest, Grant};
use runtime_bundle::Bundle;
use runtime_engine::{Engine, EngineError, LoadedComponent, Module};
use runtime_model::catalog::Catalog;
use runtime_model::description::Capability;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;
use runtime_policy::{BuiltinVersion, Decision, ModuleIdentity, Policy};
use runtime_signing::ModuleMetadata;

use super::{AdmissionError, AdmittedModule, AdmittedProviders, SignedModules, required_access};

/// Built-in modules that policy allows to run.
#[derive(Default)]
pub struct BuiltinModules {
    pub modules: BTreeMap<TypeName, AdmittedModule>,
    pub providers: AdmittedProviders,
}

/// Grant of a component, and the rules that allow it.
pub(super) struct ComponentGrant {
    pub(super) grant: Grant,
    pub(super) by: String,
}

/// Asks policy about every component of the catalog. No component has been compiled at this point.
///
/// # Errors
/// Returns all refusals.
pub(super) fn decide(
    catalog: &Catalog,
    signed: &SignedModules,
    policy: &Policy,
) -> Result<BTreeMap<TypeName, ComponentGrant>, AdmissionError> {
    let mut granted = BTreeMap::new();
    let mut refusals = Vec::new();

    for (name, required) in required_access::by_type(catalog) {
        let digest = catalog.modules[name].component;
        let identity = ModuleIdentity {
            name,
            digest,
            builtin: policy.builtin_version(name, digest),
            signer: signed.signer(digest),
            required: &required,
        };
        match policy.decide(&identity) {
            Decision::Granted { grant, by } => {
                granted.insert(name.clone(), ComponentGrant { grant: *grant, by });
            }
            Decision::Refused(refusal) => refusals.push(refusal),
        }
    }

    if refusals.is_empty() { Ok(granted) } else { Err(AdmissionError::Policy(refusals)) }
}

/// Loads every component, and checks that it is the module that the catalog names.
pub(super) fn load(
    bundle: &Bundle,
    catalog: &Catalog,
    granted: BTreeMap<TypeName, ComponentGrant>,
    engine: &Engine,
) -> Result<BTreeMap<TypeName, AdmittedModule>, AdmissionError> {
    let mut modules = BTreeMap::new();
    for (name, granted) in granted {
        let entry = &catalog.modules[&name];
        let loaded =
            load_component(bundle, &name, entry.component, &granted.grant, engine)?.into_type();
        let module = loaded
            .map_err(|source| AdmissionError::Component { type_name: name.clone(), source })?;

        let expected = format!("{name}, schema version {}", entry.schema_version);
        let found = format!(
            "{}, schema version {}",
            module.type_name(),
            module.description().schema_version
        );
        if expected != found {
            return Err(AdmissionError::ModuleMismatch {
                digest: entry.component,
                expected,
                found,
            });
        }

        modules.insert(name, admit_module(module, granted.grant)?);
    }

    Ok(modules)
}

/// Loads a component of the bundle, which serves the type `name`. The policy must have granted it.
pub(super) fn load_component(
    bundle: &Bundle,
    name: &TypeName,
    digest: ComponentDigest,
    grant: &Grant,
    engine: &Engine,
) -> Result<LoadedComponent, AdmissionError> {
    let loaded = match engine.builtins().with_digest(&digest) {
        Some(builtin) => engine.load_builtin(builtin),
        None => load_granted(&bundle.component(digest)?, grant, engine),
    };
    loaded.map_err(|source| AdmissionError::Component { type_name: name.clone(), source })
}

/// Only the policy knows whether a component is the built-in module of another version.
fn load_granted(
    bytes: &[u8],
    grant: &Grant,
    engine: &Engine,
) -> Result<LoadedComponent, EngineError> {
    if grant.builtin { engine.load_released(bytes) } else { engine.load_any(bytes) }
}

/// Returns the built-in modules and providers of `types` with their grants, except those that
/// policy denies.
pub fn builtin_modules(
    types: &[&str],
    policy: &Policy,
    engine: &Engine,
) -> Result<BuiltinModules, AdmissionError> {
    let mut builtins = BuiltinModules::default();
    for builtin in engine.builtins().iter() {
        let served = engine.builtins().type_of_provider(builtin.name);
        if !types.iter().any(|&name| name == builtin.name || Some(name) == served) {
            continue;
        }

        let name: TypeName =
            builtin.name.parse().expect("the build checks the names of built-in modules");
        let required = BTreeSet::new();
        let identity = ModuleIdentity {
            name: &name,
            digest: builtin.digest,
            builtin: Some(BuiltinVersion::Same),
            signer: None,
            required: &required,
        };
        let Decision::Granted { grant, .. } = policy.decide(&identity) else { continue };

        let loaded = engine.load_builtin(builtin);
        match loaded
            .map_err(|source| AdmissionError::Component { type_name: name.clone(), source })?
        {
            LoadedComponent::Type(module) => {
                drop(builtins.modules.insert(name, admit_module(module, *grant)?))
            }
            LoadedComponent::Provider(provider) => {
                let of_type = builtins.providers.entry(provider.type_name().clone()).or_default();
                of_type.insert(
                    provider.name().clone(),
                    super::providers::admit_provider(provider, *grant)?,
                );
            }
        }
    }

    Ok(builtins)
}

/// Returns the module of the type `name` that an earlier run has stored. `None` if policy refuses
/// it, or it no longer loads.
pub fn stored_module(
    name: &TypeName,
    bytes: &[u8],
    policy: &Policy,
    engine: &Engine,
) -> Option<AdmittedModule> {
    let digest = ComponentDigest::of(bytes);
    let metadata = ModuleMetadata::verified(bytes).ok()?;
    let identity = ModuleIdentity {
        name,
        digest,
        builtin: policy.builtin_version(name, digest),
        signer: metadata.as_ref().map(|metadata| &metadata.signer),
        required: &BTreeSet::new(),
    };
    let Decision::Granted { grant, .. } = policy.decide(&identity) else { return None };
    let module = load_granted(bytes, &grant, engine).and_then(LoadedComponent::into_type).ok();
    admit_module(module.filter(|module| module.type_name() == name)?, *grant).ok()
}

fn admit_module(module: Module, grant: Grant) -> Result<AdmittedModule, AdmissionError> {
    let requested = requested_capabilities(module.type_name(), &module.description().capabilities)?;
    Ok(AdmittedModule { module, grant: Arc::new(grant), requested })
}

/// Returns the capabilities that the module `name` requests.
pub(super) fn requested_capabilities(
    name: &TypeName,
    capabilities: &[Capability],
) -> Result<Arc<Vec<CapabilityRequest>>, AdmissionError> {
    let parse = |capability: &Capability| {
        CapabilityRequest::parse(&capability.interface, &capability.action, &capability.scope)
    };
    let requested = capabilities.iter().map(parse).collect::<Result<Vec<CapabilityRequest>, _>>();
    requested
        .map(Arc::new)
        .map_err(|source| AdmissionError::CapabilityRequest { type_name: name.clone(), source })
}
