//! Compiles a manifest to a catalog.
//!
//! It calls the modules, but only functions that depend on data alone. The same manifest, inputs,
//! files and modules give the same catalog on any machine. All errors are reported in one run,
//! each at its position in the manifest.
//!
//! Declarations, claims and edges are checked first, on drafts. Sources are acquired only if there
//! are no errors. The drafts are then compiled to their final states.

mod assets;
mod attributes;
mod compilation;
mod declared;
mod deferred;
mod edges;
mod exports;
mod finish;
mod graph;
mod messages;
mod origins;
mod overlaps;
mod providers;
mod resource;
mod secrets;

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::sync::Arc;

use serde_json::Value as Json;

use super::manifest::{Declaration, Evaluation, Files, Inputs, Manifest};
use super::sources::Acquire;
use crate::builtins;
use crate::engine::{Module, Provider};
use crate::language::diagnostic::Diagnostics;
use crate::model::catalog;
use crate::model::catalog::{CATALOG_VERSION, Catalog, LANGUAGE_VERSION};
use crate::model::description::Description;
use crate::model::digest::AssetDigest;
use crate::model::ids::{ProviderName, ResourceId, TypeName};
use crate::model::secret::Secrets;
use resource::CompiledResource;

pub use assets::{Asset, Content};

/// Inputs of a compilation.
pub struct Sources<'a> {
    /// Values of variables.
    pub inputs: &'a Inputs,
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
    pub providers: &'a Providers,
}

pub type Providers = BTreeMap<TypeName, BTreeMap<ProviderName, Provider>>;

/// Result of a compilation.
pub struct Compiled {
    pub catalog: Catalog,
    /// Content of the assets.
    pub assets: BTreeMap<AssetDigest, Asset>,
    /// Sensitive values that the catalog refers to.
    pub secrets: Secrets,
}

/// Compiles `manifest`. Runs modules on a separate thread with a large stack.
///
/// # Errors
/// Returns all errors in the manifest.
pub fn compile(manifest: Arc<Manifest>, sources: &Sources<'_>) -> Result<Compiled, Diagnostics> {
    crate::engine::on_large_stack(|| {
        let evaluation = Evaluation::new(manifest, sources.inputs, sources.facts, Arc::clone(&sources.files))?;
        let compiler = Rc::new(Compiler::new(evaluation, sources));
        let compiled = compiler.run();
        let diagnostics = compiler.evaluation.diagnostics();
        match compiled {
            Some(compiled) if !diagnostics.has_errors() => Ok(compiled),
            _ => Err(diagnostics),
        }
    })
}

/// Returns the errors that can be found without the content of assets.
///
/// # Errors
/// Same as [`compile`], for inputs that prevent all checks.
pub fn check(manifest: Arc<Manifest>, sources: &Sources<'_>) -> Result<Diagnostics, Diagnostics> {
    crate::engine::on_large_stack(|| {
        let evaluation = Evaluation::new(manifest, sources.inputs, sources.facts, Arc::clone(&sources.files))?;
        let compiler = Rc::new(Compiler::new(evaluation, sources));
        compiler.ordered();
        Ok(compiler.evaluation.diagnostics())
    })
}

/// Drafts of all resources.
struct Ordered {
    drafts: Vec<CompiledResource>,
    edges: Vec<catalog::Edge>,
    /// Indices of the drafts.
    order: Vec<usize>,
}

/// Shared state of one compilation. The evaluation collects the messages.
struct Compiler {
    evaluation: Evaluation,
    acquire: Arc<dyn Acquire>,
    modules: BTreeMap<TypeName, Module>,
    providers: Providers,
    /// Description of each type, including the options blocks of its providers.
    described: BTreeMap<TypeName, Description>,
    declared: HashMap<ResourceId, Rc<declared::Declared>>,
    /// Sensitive values that compiled resources refer to, collected so far.
    secrets: RefCell<Secrets>,
}

impl Compiler {
    fn new(evaluation: Evaluation, sources: &Sources<'_>) -> Self {
        let modules = sources.modules.clone();
        let providers = sources.providers.clone();
        let described = modules.iter().map(|(name, module)| (name.clone(), with_options(module, providers.get(name)))).collect();
        let declared = declared::all(&evaluation, &described, &providers);
        let acquire = Arc::clone(&sources.acquire);
        Self { evaluation, acquire, modules, providers, described, declared, secrets: RefCell::default() }
    }

    /// Compiles all resources to drafts, and orders them. Returns `None` after errors that make further
    /// checks useless. They are reported.
    fn ordered(self: &Rc<Self>) -> Option<Ordered> {
        let scope = exports::Scope(Rc::clone(self));
        self.evaluation.check_locals(&scope);
        let built: Vec<Option<CompiledResource>> =
            self.manifest().resources.iter().map(|declaration| self.resource(declaration)).collect();
        // Claims and edges of an incomplete catalog would cause misleading errors.
        let built: Vec<CompiledResource> = built.into_iter().collect::<Option<_>>()?;
        self.check_overlaps(&built);
        self.check_subscriptions(&built);
        let (edges, ways_out) = self.edges(&built);
        self.check_refreshed(&built, &edges);
        let order = self.order(&built, &edges, &ways_out)?;
        Some(Ordered { drafts: built, edges, order })
    }

    /// Compiles the catalog. Returns `None` after errors, which are reported.
    fn run(self: &Rc<Self>) -> Option<Compiled> {
        let Ordered { drafts, edges, order } = self.ordered()?;
        let (built, assets) = self.settle(drafts, &edges)?;
        let mut built: Vec<Option<CompiledResource>> = built.into_iter().map(Some).collect();
        let resources = order.into_iter().map(|index| built[index].take().expect("each index occurs once").resource).collect();
        let catalog = self.catalog(resources, edges, &assets);
        Some(Compiled { catalog, assets, secrets: self.secrets.take() })
    }

    /// Acquires assets and converts drafts to final states. Does nothing if there are errors.
    fn settle(
        self: &Rc<Self>,
        drafts: Vec<CompiledResource>,
        edges: &[catalog::Edge],
    ) -> Option<(Vec<CompiledResource>, BTreeMap<AssetDigest, Asset>)> {
        if self.evaluation.diagnostics().has_errors() {
            return None;
        }
        let mut assets = assets::Assets::default();
        // Built-in modules derive no edge from an asset. The node checks the edges of all modules again.
        let is_foreign = |name: &TypeName| builtins::with_digest(&self.modules[name].digest()).is_none();
        let may_differ = drafts.iter().any(|draft| draft.is_draft() && is_foreign(&draft.resource.id.type_name));
        let settled: Vec<Option<CompiledResource>> = drafts.into_iter().map(|draft| self.finish(draft, &mut assets)).collect();
        let settled: Vec<CompiledResource> = settled.into_iter().collect::<Option<_>>()?;
        if may_differ {
            self.check_final_edges(&settled, edges);
        }
        Some((settled, assets.into_map()))
    }

    fn catalog(
        &self,
        resources: Vec<catalog::Resource>,
        edges: Vec<catalog::Edge>,
        assets: &BTreeMap<AssetDigest, Asset>,
    ) -> Catalog {
        let manifest = self.manifest();
        let module = |name: &TypeName| {
            let module = &self.modules[name];
            catalog::Module { component: module.digest(), schema_version: module.description().schema_version }
        };
        Catalog {
            catalog_version: CATALOG_VERSION,
            language_version: LANGUAGE_VERSION,
            owner: manifest.name.clone(),
            serial: manifest.serial,
            audience: manifest.audience.clone(),
            target_facts: self.evaluation.facts_read(),
            modules: resources.iter().map(|r| (r.id.type_name.clone(), module(&r.id.type_name))).collect(),
            providers: self.candidates(&resources),
            assets: assets.iter().map(|(digest, asset)| (*digest, catalog::Asset { size: asset.size })).collect(),
            secrets: self.secrets.borrow().keys().cloned().collect(),
            node_secrets: secrets::node_secrets(&resources),
            resources,
            edges,
        }
    }

    /// Returns the modules of all providers that a node may select for `resources`.
    fn candidates(&self, resources: &[catalog::Resource]) -> BTreeMap<TypeName, BTreeMap<ProviderName, catalog::Module>> {
        let mut candidates: BTreeMap<TypeName, BTreeMap<ProviderName, catalog::Module>> = BTreeMap::new();
        for resource in resources {
            let Some(providers) = &resource.providers else { continue };
            let known = &self.providers[&resource.id.type_name];
            for name in providers.candidates.keys() {
                let (component, schema_version) = (known[name].digest(), known[name].description().schema_version);
                let of_type = candidates.entry(resource.id.type_name.clone()).or_default();
                of_type.insert(name.clone(), catalog::Module { component, schema_version });
            }
        }
        candidates
    }

    fn manifest(&self) -> &Arc<Manifest> {
        self.evaluation.manifest()
    }

    /// Returns a declaration of this manifest.
    fn declaration(&self, id: &ResourceId) -> &Declaration {
        self.manifest().resource(id).expect("the resource is declared in this manifest")
    }
}

/// Returns the description of a type, with an options block for each provider.
pub fn with_options(module: &Module, providers: Option<&BTreeMap<ProviderName, Provider>>) -> Description {
    let mut description = module.description().clone();
    let blocks = providers.into_iter().flat_map(BTreeMap::values).map(|provider| provider.description().block());
    description.blocks.extend(blocks);
    description
}
