//! Compiles a manifest to a catalog.
//!
//! It calls the modules, but only functions that depend on data alone. The same manifest, inputs,
//! files and modules give the same catalog on any machine. All errors are reported in one run,
//! each at its position in the manifest.
//!
//! Declarations, claims and edges are checked first, on drafts. Sources are acquired only if there
//! are no errors. The drafts are then compiled to their final states. Both steps use all
//! processors.

mod assets;
mod attributes;
mod cached;
mod compilation;
mod configurations;
mod console;
mod declared;
mod deferred;
mod duplicates;
mod early_orders;
mod edges;
mod exports;
mod finish;
mod graph;
mod messages;
mod origins;
mod overlaps;
mod providers;
mod resource;
mod role_arguments;
mod secrets;

use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub use assets::{AssetLocation, CompiledAsset};
pub use console::{ExplainedValue, explain};
use resource::CompiledResource;
use runtime_engine::{Module, Provider, map_on_large_stacks};
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_model::cache::Cache;
use runtime_model::catalog;
use runtime_model::catalog::{CATALOG_VERSION, Catalog, LANGUAGE_VERSION};
use runtime_model::description::Description;
use runtime_model::digest::AssetDigest;
use runtime_model::ids::{ProviderName, ResourceId, TypeName};
use runtime_model::secret::Secrets;
use serde_json::Value as Json;

use super::manifest::{
    Declaration, Evaluation, Files, HostStep, Manifest, RolloutBlock, VariableInputs,
};
use super::sources::Acquire;

/// Inputs of a compilation.
pub struct CompileInputs<'a> {
    /// Values of variables.
    pub inputs: &'a VariableInputs,
    /// `rollout` blocks that hold for the host.
    pub rollouts: &'a [&'a RolloutBlock],
    /// Facts of the target node. Without them, everything that reads facts is deferred to the
    /// node.
    pub facts: Option<&'a Json>,
    /// Files that expressions can read.
    pub files: Arc<dyn Files>,
    /// Access to files and addresses for assets.
    pub acquire: Arc<dyn Acquire>,
    /// Available modules by resource type.
    pub modules: &'a BTreeMap<TypeName, Module>,
    /// Available providers by resource type.
    pub providers: &'a ProvidersByType,
    /// Answers of the modules in the last compilation.
    pub cache: Option<&'a Arc<Cache>>,
}

pub type ProvidersByType = BTreeMap<TypeName, BTreeMap<ProviderName, Provider>>;

/// Result of a compilation.
pub struct CompiledManifest {
    pub catalog: Catalog,
    /// Content of the assets.
    pub assets: BTreeMap<AssetDigest, CompiledAsset>,
    /// Sensitive values that the catalog refers to.
    pub secrets: Secrets,
    pub warnings: Vec<Diagnostic>,
    pub steps: Vec<HostStep>,
}

/// Compiles `manifest`. Runs modules on a separate thread with a large stack.
pub fn compile(
    manifest: Arc<Manifest>,
    sources: &CompileInputs<'_>,
) -> Result<CompiledManifest, Diagnostics> {
    runtime_engine::on_large_stack(|| {
        let compiler = Compiler::new(manifest, sources)?;
        let scope = exports::ExportScope(Arc::clone(&compiler));
        let steps =
            sources.rollouts.iter().flat_map(|rollout| compiler.evaluation.steps(rollout, &scope));
        let steps = steps.collect();
        let compiled = compiler.run();
        let diagnostics = compiler.evaluation.diagnostics();
        match compiled {
            Some(compiled) if !diagnostics.has_errors() => {
                Ok(CompiledManifest { warnings: diagnostics.list, steps, ..compiled })
            }
            _ => Err(diagnostics),
        }
    })
}

/// Returns the errors that can be found without the content of assets.
///
/// # Errors
/// Same as [`compile`], for inputs that prevent all checks.
pub fn check(
    manifest: Arc<Manifest>,
    sources: &CompileInputs<'_>,
) -> Result<Diagnostics, Diagnostics> {
    runtime_engine::on_large_stack(|| {
        let compiler = Compiler::new(manifest, sources)?;
        compiler.compile_ordered_drafts();
        Ok(compiler.evaluation.diagnostics())
    })
}

/// Like [`check`], without the checks between resources.
pub(crate) fn check_declarations(
    manifest: Arc<Manifest>,
    sources: &CompileInputs<'_>,
) -> Result<(), Diagnostics> {
    runtime_engine::on_large_stack(|| {
        let compiler = Compiler::new(manifest, sources)?;
        compiler.evaluation.check_locals(&exports::ExportScope(Arc::clone(&compiler)));
        compiler
            .manifest()
            .resources
            .iter()
            .for_each(|declaration| drop(compiler.resource(declaration)));
        let diagnostics = compiler.evaluation.diagnostics();
        if diagnostics.has_errors() { Err(diagnostics) } else { Ok(()) }
    })
}

/// Drafts of all resources.
struct OrderedDrafts {
    drafts: Vec<CompiledResource>,
    edges: Vec<catalog::Edge>,
    /// Indices of the drafts.
    order: Vec<usize>,
    /// Those of the types without resources.
    configurations: BTreeMap<TypeName, Json>,
}

/// Shared state of one compilation. The evaluation collects the messages.
struct Compiler {
    evaluation: Evaluation,
    acquire: Arc<dyn Acquire>,
    modules: BTreeMap<TypeName, Module>,
    providers: ProvidersByType,
    /// Description of each type, including the options blocks of its providers.
    described: BTreeMap<TypeName, Description>,
    declared: HashMap<ResourceId, Arc<declared::SpelledAttributes>>,
    /// Sensitive values that compiled resources refer to, collected so far.
    secrets: Mutex<Secrets>,
    cache: Option<Arc<Cache>>,
}

impl Compiler {
    fn new(manifest: Arc<Manifest>, sources: &CompileInputs<'_>) -> Result<Arc<Self>, Diagnostics> {
        let evaluation =
            Evaluation::new(manifest, sources.inputs, sources.facts, Arc::clone(&sources.files))?;
        let modules = sources.modules.clone();
        let providers = sources.providers.clone();
        let described = modules
            .iter()
            .map(|(name, module)| (name.clone(), with_options(module, providers.get(name))))
            .collect();
        let declared = declared::check_all(&evaluation, &described, &providers);
        let acquire = Arc::clone(&sources.acquire);
        Ok(Arc::new(Self {
            evaluation,
            acquire,
            modules,
            providers,
            described,
            declared,
            secrets: Mutex::default(),
            cache: sources.cache.cloned(),
        }))
    }

    /// Compiles all resources to drafts, and orders them. Returns `None` after errors that make
    /// further checks useless. They are reported.
    fn compile_ordered_drafts(self: &Arc<Self>) -> Option<OrderedDrafts> {
        let scope = exports::ExportScope(Arc::clone(self));
        self.evaluation.check_locals(&scope);
        let configurations = self.configurations_without_resources();
        let declarations = &self.manifest().resources;
        let mut compiled: Vec<Option<CompiledResource>> =
            declarations.iter().map(|_| None).collect();
        // Exports are evaluated on demand, so the errors for cycles and long chains depend on the
        // order.
        for_each(
            declarations.iter().zip(&mut compiled),
            |(declaration, _)| self.evaluation.may_read_exports(declaration),
            |(declaration, compiled)| *compiled = self.resource(declaration),
        );
        self.evaluation.free_attributes();
        // Claims and edges of an incomplete catalog would cause misleading errors.
        let compiled: Vec<CompiledResource> = compiled.into_iter().collect::<Option<_>>()?;
        self.check_guards(&compiled);
        self.check_subscriptions(&compiled);
        // Merge equal declarations first. Otherwise their claims would count as overlaps.
        let duplicates = duplicates::Duplicates::find(&compiled);
        let declared = duplicates.redirect(self.declared_edges(&compiled));
        let compiled = duplicates.merge(compiled);
        self.check_overlaps(&compiled);
        let (edges, cycle_hints) = self.edges(&compiled, declared);
        self.check_refresh_only_resources(&compiled, &edges);
        let order = self.order(&compiled, &edges, &cycle_hints)?;
        Some(OrderedDrafts { drafts: compiled, edges, order, configurations })
    }

    /// Compiles the catalog. Returns `None` after errors, which are reported.
    fn run(self: &Arc<Self>) -> Option<CompiledManifest> {
        let OrderedDrafts { drafts, edges, order, configurations } =
            self.compile_ordered_drafts()?;
        let (compiled, assets) = self.finish_drafts(drafts, &edges)?;
        let mut compiled: Vec<Option<CompiledResource>> = compiled.into_iter().map(Some).collect();
        let resources = order
            .into_iter()
            .map(|index| compiled[index].take().expect("each index occurs once").resource)
            .collect();
        let catalog = Catalog { configurations, ..self.catalog(resources, edges, &assets) };
        Some(CompiledManifest {
            catalog,
            assets,
            secrets: std::mem::take(&mut self.secrets()),
            warnings: Vec::new(),
            steps: Vec::new(),
        })
    }

    /// Acquires assets and converts drafts to final states. Does nothing if there are errors.
    fn finish_drafts(
        self: &Arc<Self>,
        drafts: Vec<CompiledResource>,
        edges: &[catalog::Edge],
    ) -> Option<(Vec<CompiledResource>, BTreeMap<AssetDigest, CompiledAsset>)> {
        if self.evaluation.diagnostics().has_errors() {
            return None;
        }
        let assets = assets::CollectedAssets::default();
        // Built-in modules derive no edge from an asset. The node checks the edges of all modules
        // again.
        let is_foreign = |name: &TypeName| !self.modules[name].is_builtin();
        let may_differ =
            drafts.iter().any(|draft| draft.is_draft() && is_foreign(&draft.resource.id.type_name));
        let mut settled: Vec<Option<CompiledResource>> = drafts.into_iter().map(Some).collect();
        // Only one download shows its progress at a time.
        for_each(
            &mut settled,
            |draft| draft.as_ref().is_some_and(CompiledResource::has_downloads),
            |draft| *draft = draft.take().and_then(|draft| self.finish(draft, &assets)),
        );
        let settled: Vec<CompiledResource> = settled.into_iter().collect::<Option<_>>()?;
        if may_differ {
            self.check_final_edges(&settled, edges);
        }
        Some((settled, assets.into_map()))
    }

    fn catalog(
        self: &Arc<Self>,
        resources: Vec<catalog::Resource>,
        edges: Vec<catalog::Edge>,
        assets: &BTreeMap<AssetDigest, CompiledAsset>,
    ) -> Catalog {
        let manifest = self.manifest();
        let module = |name: &TypeName| {
            let module = &self.modules[name];
            catalog::CatalogModule {
                component: module.digest(),
                schema_version: module.description().schema_version,
            }
        };
        let roles = self.evaluation.builtin_role_arguments(&exports::ExportScope(Arc::clone(self)));

        Catalog {
            role_arguments: role_arguments::by_resource(&roles, &resources, assets),
            catalog_version: CATALOG_VERSION,
            configurations: BTreeMap::new(),
            has_rollout: !manifest.rollouts.is_empty(),
            is_nameless: manifest.is_nameless,
            language_version: LANGUAGE_VERSION,
            orders_keep: manifest.orders_keep,
            owner: manifest.name.clone(),
            serial: manifest.serial,
            audience: manifest.audience.clone(),
            host: None,
            skipped_roles: self.evaluation.skipped_roles(),
            systems: self.evaluation.systems(),
            target_facts: self
                .evaluation
                .facts_read()
                .into_iter()
                .map(|(path, value)| (path.join("."), value))
                .collect(),
            modules: resources
                .iter()
                .map(|r| (r.id.type_name.clone(), module(&r.id.type_name)))
                .collect(),
            providers: self.provider_modules(&resources),
            assets: assets
                .iter()
                .map(|(digest, asset)| (*digest, catalog::CatalogAsset { size: asset.size }))
                .collect(),
            secrets: self.secrets().keys().cloned().collect(),
            node_secrets: secrets::node_secrets(&resources),
            resources,
            edges,
        }
    }

    /// Returns the modules of all providers that a node may select for `resources`.
    fn provider_modules(
        &self,
        resources: &[catalog::Resource],
    ) -> BTreeMap<TypeName, BTreeMap<ProviderName, catalog::CatalogModule>> {
        let mut candidates: BTreeMap<TypeName, BTreeMap<ProviderName, catalog::CatalogModule>> =
            BTreeMap::new();
        for resource in resources {
            let Some(providers) = &resource.providers else { continue };
            let known = &self.providers[&resource.id.type_name];
            for name in providers.candidates.keys() {
                let component = known[name].digest();
                let schema_version = known[name].description().schema_version;
                let of_type = candidates.entry(resource.id.type_name.clone()).or_default();
                of_type.insert(name.clone(), catalog::CatalogModule { component, schema_version });
            }
        }
        candidates
    }

    fn manifest(&self) -> &Arc<Manifest> {
        self.evaluation.manifest()
    }

    fn secrets(&self) -> MutexGuard<'_, Secrets> {
        self.secrets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a declaration of this manifest.
    fn declaration(&self, id: &ResourceId) -> &Declaration {
        self.manifest().resource(id).expect("the resource is declared in this manifest")
    }
}

/// Calls `work` for each item, on all processors. The items that are `sequential` follow
/// afterwards, in order.
fn for_each<T: Send>(
    items: impl IntoIterator<Item = T>,
    sequential: impl Fn(&T) -> bool,
    work: impl Fn(T) + Sync,
) {
    let (sequential, parallel): (Vec<T>, Vec<T>) = items.into_iter().partition(sequential);
    let Ok(_) = map_on_large_stacks(parallel, |item| {
        work(item);
        Ok::<_, Infallible>(())
    });
    sequential.into_iter().for_each(work);
}

/// Returns the description of a type, with an options block for each provider.
pub fn with_options(
    module: &Module,
    providers: Option<&BTreeMap<ProviderName, Provider>>,
) -> Description {
    let mut description = module.description().clone();
    let blocks = providers
        .into_iter()
        .flat_map(BTreeMap::values)
        .map(|provider| provider.description().block());
    description.blocks.extend(blocks);
    description
}
