//! Admission: checks a bundle before anything else uses it.
//!
//! [`admit`] takes a bundle with valid structure and digests. It asks policy about every component
//! before it loads any. Then each module recomputes its part of the catalog, and any difference is
//! an error. Admission changes nothing, and does not look at the managed objects.

mod deferred;
pub(crate) mod denied_links;
mod error;
mod modules;
mod orders;
mod providers;
pub(crate) mod readable_inputs;
mod recompute;
mod record;
mod recorded_states;
pub mod required_access;
pub(super) mod secrets;
mod signed;
mod target;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use error::OrderError;
pub use error::{AdmissionError, FactDifference};
use host_access::{CapabilityRequest, Grant};
use host_drivers::facts::Facts;
pub use modules::{BuiltinModules, builtin_modules, stored_module};
use runtime_bundle::Bundle;
use runtime_engine::declaration::providers::ProviderPreference;
use runtime_engine::{Engine, Module, Provider};
use runtime_model::cache::CacheSource;
use runtime_model::catalog::{Catalog, CatalogState, Resource};
use runtime_model::ids::{ProviderName, TypeName};
use runtime_model::properties::Properties;
use runtime_model::report::{Note, NoteKind, Severity};
use runtime_policy::{Policy, SecretReaders};
pub use signed::SignedModules;

/// A bundle that this node accepts.
pub struct AdmittedBundle {
    pub bundle: Bundle,
    /// Catalog, which agrees with the modules.
    pub catalog: Arc<Catalog>,
    /// Module of each resource type, with its grant.
    pub modules: BTreeMap<TypeName, AdmittedModule>,
    pub signed: SignedModules,
    /// Providers that may run on this node.
    pub providers: AdmittedProviders,
    /// Policy on the providers of each resource type.
    pub provider_preferences: BTreeMap<TypeName, ProviderPreference>,
    /// Resources that may use each secret of the node that the catalog reads.
    pub secret_readers: SecretReaders,
    /// Decisions of the policy, as JSON for the receipt.
    pub policy: String,
    /// Notes for the report, such as unused policy rules.
    pub notes: Vec<Note>,
    /// New file with the answers of the modules, if it differs.
    pub cache_file: Option<Vec<u8>>,
}

impl AdmittedBundle {
    /// Returns what a resource of the catalog declares about its path.
    pub(crate) fn properties(&self, resource: &Resource) -> Properties {
        Properties::of(resource, self.modules[&resource.id.type_name].module.description())
    }
}

/// Providers by resource type and name.
pub type AdmittedProviders = BTreeMap<TypeName, BTreeMap<ProviderName, AdmittedProvider>>;

impl AdmittedBundle {
    /// Returns true if the module of this type, or one of its providers, is not built in.
    pub(crate) fn is_foreign(&self, type_name: &TypeName) -> bool {
        let mut providers = self.providers.get(type_name).into_iter().flat_map(BTreeMap::values);
        self.modules.get(type_name).is_some_and(|module| !module.grant.builtin)
            || providers.any(|provider| !provider.grant.builtin)
    }

    /// Returns true if the claims of `heir` can show that an object of `recorded` is still declared.
    /// A foreign module could otherwise keep any object that only overlaps its grant.
    pub(crate) fn may_inherit(&self, heir: &TypeName, recorded: &TypeName) -> bool {
        heir == recorded || !self.is_foreign(heir)
    }
}

/// A provider that may run on this node.
#[derive(Clone)]
pub struct AdmittedProvider {
    /// Loaded provider, which matches the catalog.
    pub provider: Provider,
    /// Permissions that policy grants.
    pub grant: Arc<Grant>,
    /// Capabilities that the provider requests.
    pub requested: Arc<Vec<CapabilityRequest>>,
}

/// A module that may run on this node.
#[derive(Clone)]
pub struct AdmittedModule {
    /// Loaded module, which matches the type and schema version in the catalog.
    pub module: Module,
    /// Permissions that policy grants.
    pub grant: Arc<Grant>,
    /// Capabilities that the module requests.
    pub requested: Arc<Vec<CapabilityRequest>>,
}

/// Admits `bundle` on a node with these `facts`. Blocks the calling thread, because it runs
/// definition functions.
///
/// The checks run in this order:
///
/// - the rules of the catalog itself
/// - the signatures of modules
/// - the policy for every component
/// - loading the components
/// - the results of every module for every resource
/// - the facts that the controller assumed
///
/// # Errors
/// See [`AdmissionError`]. Nothing has changed.
pub fn admit(
    bundle: Bundle,
    policy: &Policy,
    engine: &Engine,
    facts: &Facts,
    cache: CacheSource<'_>,
) -> Result<AdmittedBundle, AdmissionError> {
    let mut catalog = match bundle.compiled_catalog() {
        Some(catalog) => Arc::clone(catalog),
        None => Arc::new(bundle.catalog()?),
    };

    let mut signed = SignedModules::of(&bundle, engine.builtins())?;

    let granted = modules::decide(&catalog, &signed, policy)?;
    let of_providers = providers::decide(&catalog, &signed, policy)?;
    let secret_readers = secrets::decide(&catalog, bundle.digest(), policy)?;
    let refusals =
        [policy.health_check_refusals(&catalog), policy.query_refusals(&catalog)].concat();
    if !refusals.is_empty() {
        return Err(AdmissionError::Policy(refusals));
    }

    let policy_record =
        record::to_json_text(&catalog, &granted, &of_providers.granted, &secret_readers);

    let modules = modules::load(&bundle, &catalog, granted, engine)?;
    let providers = providers::load(&bundle, &catalog, of_providers.granted, engine)?;

    signed.retain(|digest| {
        modules.values().any(|module| module.module.digest() == digest)
            || providers
                .values()
                .flat_map(BTreeMap::values)
                .any(|admitted| admitted.provider.digest() == digest)
    });

    let is_compiled_here = bundle.compiled_catalog().is_some();
    let cache = if is_compiled_here { None } else { cache(&catalog.owner) };
    recompute::check(&catalog, &modules, &providers, is_compiled_here, cache.as_ref())?;
    target::check(&catalog.target_facts, facts)?;

    providers::drop_unchecked_footprints(&mut catalog, &providers);
    drop_foreign_access(&mut catalog, &modules);

    let mut notes = of_providers.notes;
    notes.extend(unused_rules(&catalog, policy));
    let provider_preferences = providers::provider_preferences(&catalog, policy);

    Ok(AdmittedBundle {
        bundle,
        catalog,
        modules,
        signed,
        providers,
        provider_preferences,
        secret_readers,
        policy: policy_record,
        notes,
        cache_file: cache.and_then(|cache| cache.updated_file()),
    })
}

/// Forgets the keys and rules that foreign modules say they give. A false one would silence the safeguards for revoked access.
fn drop_foreign_access(catalog: &mut Arc<Catalog>, modules: &BTreeMap<TypeName, AdmittedModule>) {
    let has_foreign_access = |resource: &Resource| {
        resource.state.semantics().is_some_and(|semantics| semantics.access.is_some())
            && !modules[&resource.id.type_name].grant.builtin
    };

    // A change may copy the whole catalog.
    if !catalog.resources.iter().any(has_foreign_access) {
        return;
    }
    for resource in &mut Arc::make_mut(catalog).resources {
        if has_foreign_access(resource)
            && let CatalogState::Compiled { semantics, .. } = &mut resource.state
        {
            semantics.access = None;
        }
    }
}

fn unused_rules(catalog: &Catalog, policy: &Policy) -> Vec<Note> {
    let components: Vec<_> =
        catalog.components().into_iter().map(|(name, module)| (name, module.component)).collect();
    let note = |unused: runtime_policy::UnusedRule| Note {
        kind: Some(NoteKind::UnusedRule { rule: unused.rule.clone() }),
        severity: Severity::Info,
        message: format!(
            "the policy rule `{}` (line {}) does not apply to this bundle",
            unused.rule, unused.line
        ),
        hint: None,
    };
    let mut unused = policy.unused(&components);
    unused.extend(policy.unused_secrets(&catalog.owner, &catalog.node_secrets));
    unused.extend(policy.unused_providers(&catalog.modules.keys().cloned().collect()));
    unused.sort_by_key(|unused| unused.line);
    unused.into_iter().map(note).collect()
}
