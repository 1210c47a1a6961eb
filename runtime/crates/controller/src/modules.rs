//! Loads the modules for compiling a manifest: the built-in ones and those from the command line,
//! both types and providers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use runtime_engine::{Engine, LoadedComponent, Module, Provider};
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::TypeName;

use crate::compile::ProvidersByType;
use crate::error::ControllerError;
use crate::preparation::read;

/// Modules that a manifest can use.
#[derive(Default)]
pub(super) struct LoadedModules {
    /// Modules by resource type.
    pub(super) types: BTreeMap<TypeName, Module>,
    pub(super) providers: ProvidersByType,
    /// Bytes of each component, for the bundle.
    pub(super) bytes: BTreeMap<ComponentDigest, Arc<[u8]>>,
}

/// Loads the modules in `module_paths`, and the built-in ones for the `declared` types. The name of
/// each module in it must be its resource type or `TYPE_PROVIDER`.
///
/// Loads all built-in modules if one of the types is unknown, so that an error can suggest a name.
pub(super) fn load_modules(
    engine: &Engine,
    module_paths: &[(String, PathBuf)],
    declared: &BTreeSet<&TypeName>,
) -> Result<LoadedModules, ControllerError> {
    let mut modules = LoadedModules::default();
    // The name of a provider starts with its type.
    let type_of = |name: &str| name.split('_').next().unwrap_or_default().to_owned();
    let names: BTreeSet<&str> = module_paths
        .iter()
        .map(|(name, _)| name.as_str())
        .chain(engine.builtins().iter().map(|builtin| builtin.name))
        .collect();
    let all_known = declared.iter().all(|name| names.contains(name.as_str()));
    let needed: BTreeSet<String> = declared
        .iter()
        .map(ToString::to_string)
        .chain(module_paths.iter().map(|(name, _)| type_of(name)))
        .collect();
    let is_needed =
        |name: &str| !all_known || needed.contains(name) || needed.contains(&type_of(name));
    for builtin in engine.builtins().iter().filter(|builtin| is_needed(builtin.name)) {
        modules.add(engine.load_any(builtin.bytes)?, builtin.bytes.into());
    }
    for (name, path) in module_paths {
        let bytes = read(path)?;
        let loaded = engine
            .load_any(&bytes)
            .map_err(|source| ControllerError::Module { name: name.clone(), source })?;
        let own = match &loaded {
            LoadedComponent::Type(module) => module.type_name().clone(),
            LoadedComponent::Provider(provider) => provider.module_name(),
        };
        if own.as_str() != name {
            return Err(ControllerError::OtherType { name: name.clone(), serves: own.to_string() });
        }
        if engine.builtins().iter().any(|builtin| builtin.name == name) {
            return Err(ControllerError::Reserved { name: name.clone() });
        }
        modules.add(loaded, bytes.into());
    }
    modules
        .providers
        .values()
        .flat_map(BTreeMap::values)
        .try_for_each(|provider| modules.check(provider))?;
    Ok(modules)
}

impl LoadedModules {
    fn add(&mut self, loaded: LoadedComponent, bytes: Arc<[u8]>) {
        let digest = match loaded {
            LoadedComponent::Type(module) => {
                let digest = module.digest();
                self.types.insert(module.type_name().clone(), module);
                digest
            }
            LoadedComponent::Provider(provider) => {
                let digest = provider.digest();
                let of_type = self.providers.entry(provider.type_name().clone()).or_default();
                of_type.insert(provider.name().clone(), provider);
                digest
            }
        };
        self.bytes.insert(digest, bytes);
    }

    /// Checks that the type of a provider accepts providers, and that the names of the provider
    /// and of its module are unique.
    fn check(&self, provider: &Provider) -> Result<(), ControllerError> {
        let (name, type_name) = (provider.name(), provider.type_name());
        let reason = match self.types.get(type_name) {
            None => format!("its resource type `{type_name}` has no module"),
            Some(module) if !module.description().has_providers => {
                format!("the resource type `{type_name}` has no providers")
            }
            Some(module) => {
                let description = module.description();
                let is_attribute = description.spellings().contains(name.as_str());
                let is_taken = is_attribute
                    || description.block(name.as_str()).is_some()
                    || description.output(name.as_str()).is_some();
                if is_taken {
                    format!(
                        "`{name}` is already an attribute, a block or an output of the resource type `{type_name}`"
                    )
                } else if self.types.contains_key(&provider.module_name()) {
                    format!("a resource type is already named `{}`", provider.module_name())
                } else {
                    return Ok(());
                }
            }
        };
        Err(ControllerError::Provider { name: provider.module_name().to_string(), reason })
    }
}
