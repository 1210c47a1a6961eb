//! Resources that read outputs of others. Each is resolved during the run, once those resources
//! have ended.

use std::sync::Arc;

use host_functions::Node;
use runtime_engine::on_large_stack;
use runtime_model::ids::ResourceId;
use runtime_model::report::ResourceReport;

use super::assets::{NodeAssets, RunAssets};
use super::attributes::NodeValues;
use super::groups::TypeGroups;
use super::inspect::Inspection;
use super::resolved::ResolvedResource;
use super::resource::{ResolveFailure, resolve};
use super::sources::ResolveInputs;

/// A resource that waits for outputs. Its claims, effects and order come from the catalog.
pub struct DeferredResource {
    pub id: ResourceId,
    pub index: usize,
    resolver: Arc<Resolver>,
}

/// Data for resolving the deferred resources of a run.
pub(super) struct Resolver {
    pub(super) sources: Arc<ResolveInputs>,
    pub(super) node: Arc<Node>,
    pub(super) assets: Arc<RunAssets>,
    pub(super) groups: TypeGroups,
}

impl DeferredResource {
    pub(super) fn new(resolver: &Arc<Resolver>, index: usize) -> Self {
        Self {
            id: resolver.sources.catalog.resources[index].id.clone(),
            index,
            resolver: Arc::clone(resolver),
        }
    }

    /// Returns true if its module, or a provider of its type, is not built in.
    pub fn has_foreign_component(&self) -> bool {
        let sources = &self.resolver.sources;
        let type_name = &self.id.type_name;
        let mut providers = sources.providers.get(type_name).into_iter().flatten();
        !sources.modules[type_name].grant.builtin
            || providers.any(|(_, provider)| !provider.grant.builtin)
    }

    /// Resolves the resource with the outputs that are known now. Blocks, because it runs
    /// definitions and an inspection.
    pub async fn resolve(&self) -> Result<Box<ResolvedResource>, Box<ResourceReport>> {
        let Resolver { sources, node, assets, groups } = &*self.resolver;
        let mut node_assets = NodeAssets::new();
        let resolved =
            on_large_stack(|| resolve(NodeValues::new(sources), self.index, &mut node_assets));
        let mut resolved = resolved.map_err(|unresolved| match unresolved {
            ResolveFailure::Ended(report) => report,
            ResolveFailure::Deferred(unread) => {
                let selectors = &sources.module(&self.id).module.description().selectors;
                unread.report(&sources.catalog.resources[self.index], selectors)
            }
        })?;
        assets.add(node_assets);
        Inspection::new(node, assets, groups).inspect_deferred(&mut resolved).await?;
        Ok(resolved)
    }

    /// Resolves the resource for a plan, with assumed values for the outputs that may change.
    /// `None` if its module rejects them.
    pub fn assume(&self) -> Option<Box<ResolvedResource>> {
        let Resolver { sources, assets, .. } = &*self.resolver;
        let mut node_assets = NodeAssets::new();
        let resolved =
            on_large_stack(|| resolve(NodeValues::assuming(sources), self.index, &mut node_assets))
                .ok()?;
        assets.add(node_assets);
        Some(resolved)
    }
}
