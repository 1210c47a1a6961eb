//! Resolves each resource of an admitted bundle on this node, in graph order. This covers its
//! gate, its deferred values, its provider, and the claims that depend on the node. Conflicts
//! within each type are checked last.
//!
//! This step reads the node and changes nothing. It does not compare desired and observed state:
//! `apply` checks each resource later.

mod assets;
mod attributes;
mod check_against_catalog;
mod claims;
mod compile;
mod deferred;
mod error;
mod gate;
mod groups;
mod inspect;
mod outputs;
pub(crate) mod permissions;
mod provider;
mod queries;
mod removal;
mod resolved;
mod resource;
mod secrets;
mod sources;

use std::sync::Arc;

use assets::NodeAssets;
pub use assets::RunAssets;
use attributes::NodeValues;
pub use claims::RealDirectories;
pub use deferred::DeferredResource;
use deferred::Resolver;
pub use groups::TypeGroups;
use host_functions::Node;
pub use outputs::{AvailableOutputs, RunOutputs};
pub use provider::ResolvedProvider;
pub use removal::{
    ListedPart, TypeModules, attribute_with_parts, denial, drop_exclusions, is_configuration_slot,
    last_refresh, listed_parts, own_slot, removal, with_own_slots,
};
pub use resolved::ResolvedResource;
use resource::ResolveFailure;
use runtime_engine::declaration::providers::NodeIdentity;
use runtime_engine::{CompositionConflict, on_large_stack};
use runtime_model::catalog::Resource;
use runtime_model::report::ResourceReport;
pub use secrets::RunSecrets;
use sources::ResolveInputs;

use super::admission::AdmittedBundle;

/// The resources of a catalog on this node.
pub struct ResolvedCatalog {
    /// Resources in the order of the catalog.
    pub resources: Vec<NodeResource>,
    /// Managed resources by type.
    pub groups: TypeGroups,
    /// Content that resources name: files of the bundle, and content made on this node.
    pub assets: Arc<RunAssets>,
    /// Outputs of ended resources, for the resources that read them.
    pub outputs: RunOutputs,
    /// Resources that cannot be managed together on this node. Any conflict refuses the run.
    pub conflicts: Vec<CompositionConflict>,
}

/// A resource before its check.
pub enum NodeResource {
    /// The gate is closed, or there was an error.
    Ended(Box<ResourceReport>),
    /// The desired state is known.
    Resolved(Box<ResolvedResource>),
    /// The resource reads outputs of others, so it is resolved during the run.
    Deferred(DeferredResource),
}

/// Resolves every resource of `admitted` on `node`.
///
/// Blocks, because it runs definitions and inspections. Call it outside asynchronous code, and
/// pass the runtime that attempts use.
pub fn resolve(
    admitted: &AdmittedBundle,
    secrets: RunSecrets,
    node: &Arc<Node>,
    parallelism: usize,
    runtime: &tokio::runtime::Handle,
) -> ResolvedCatalog {
    let outputs = RunOutputs::default();
    let secrets = Arc::new(secrets);
    let identity = NodeIdentity::new(|path| node.facts().get(path));
    let sources = Arc::new(ResolveInputs::new(
        admitted,
        node,
        identity,
        outputs.clone(),
        Arc::clone(&secrets),
    ));

    let mut node_assets = NodeAssets::new();
    let all = 0..admitted.catalog.resources.len();
    let resolved = on_large_stack(|| {
        let mut resolved: Vec<_> = all
            .map(|index| resource::resolve(NodeValues::new(&sources), index, &mut node_assets))
            .collect();
        removal::refresh_credentials(&mut resolved, &secrets);
        resolved
    });

    let assets = Arc::new(RunAssets::new(admitted.bundle.clone(), node_assets, secrets));
    let effects = admitted.catalog.resources.iter().flat_map(Resource::all_effects);
    node.announce(effects.map(|effect| (effect.domain.as_str(), effect.key.0.as_slice())));

    let groups = TypeGroups::default();
    let resolver = Resolver {
        sources,
        node: Arc::clone(node),
        assets: Arc::clone(&assets),
        groups: groups.clone(),
    };
    let resolver = Arc::new(resolver);
    let resource = |(index, resolved)| match resolved {
        Ok(resolved) => NodeResource::Resolved(resolved),
        Err(ResolveFailure::Ended(report)) => NodeResource::Ended(report),
        Err(ResolveFailure::Deferred(_)) => {
            NodeResource::Deferred(DeferredResource::new(&resolver, index))
        }
    };
    let mut resources: Vec<NodeResource> = resolved.into_iter().enumerate().map(resource).collect();
    let known = || {
        resources.iter().filter_map(|resource| match resource {
            NodeResource::Resolved(resolved) => Some(resolved.as_ref()),
            NodeResource::Ended(_) | NodeResource::Deferred(_) => None,
        })
    };

    groups.fill(known());
    // Before any module runs, so that none reads a secret that an earlier run has written without a
    // mark.
    node.secret_files()
        .add(known().flat_map(ResolvedResource::secret_files))
        .expect("a run saves marks only after this step");
    node.set_path_claims(Arc::new(claims::CatalogClaims::new(admitted, &resources)));

    let inspection = inspect::Inspection::new(node, &assets, &groups);
    let conflicts = inspection.run(&mut resources, parallelism, runtime);
    ResolvedCatalog { resources, groups, assets, outputs, conflicts }
}
