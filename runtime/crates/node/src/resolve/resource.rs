//! Resolves one resource on this node: its gate, its deferred values, its provider.

use std::collections::BTreeMap;
use std::rc::Rc;

use runtime_engine::canonical_json;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{CatalogState, Resource, Semantics};
use runtime_model::digest::AssetDigest;
use runtime_model::report::ResourceReport;

use super::assets::NodeAssets;
use super::attributes::{DeferredAttributes, NodeValues};
use super::check_against_catalog::check_state;
use super::compile::compile_on_node;
use super::error::ResolveError;
use super::outputs::UnknownOutput;
use super::resolved::{EvaluatedInputs, ResolvedResource};
use super::{gate, provider};
use crate::admission::required_access;

/// Reason why a resource is not resolved.
pub(super) enum ResolveFailure {
    /// The gate is closed, or there was an error.
    Ended(Box<ResourceReport>),
    /// The resource reads an output that is not known.
    Deferred(UnknownOutput),
}

/// Resolves the resource at `index` of the catalog, and adds the content of deferred values to
/// `node_assets`. Requires a large stack.
pub(super) fn resolve(
    values: NodeValues,
    index: usize,
    node_assets: &mut NodeAssets,
) -> Result<Box<ResolvedResource>, ResolveFailure> {
    let node = Rc::new(values);
    let resolved = resolve_with(&node, index, node_assets);
    // An unknown output takes precedence, because the module may have misinterpreted the failed
    // read.
    match node.first_unknown_output.take() {
        Some(unread) => Err(ResolveFailure::Deferred(unread)),
        None => resolved.map_err(ResolveFailure::Ended),
    }
}

fn resolve_with(
    node: &Rc<NodeValues>,
    index: usize,
    node_assets: &mut NodeAssets,
) -> Result<Box<ResolvedResource>, Box<ResourceReport>> {
    let resource = &node.sources.catalog.resources[index];
    if let Some(reason) = gate::closed_reason(resource, node)
        .map_err(|message| ResolveError::failed(message).report(resource))?
    {
        return Err(gate::skipped_report(resource, reason));
    }

    *node.resolving.borrow_mut() = Some(resource.id.clone());
    let (desired, semantics) = match &resource.state {
        CatalogState::Compiled { desired, .. } => (desired.clone(), None),
        CatalogState::Skipped => {
            unreachable!("the catalog is checked: a skipped state has a closed gate")
        }
        CatalogState::Deferred { sources, .. } => {
            let (desired, semantics) = compile_deferred(node, resource, sources, node_assets)
                .map_err(|error| error.report(resource))?;
            (desired, Some(Box::new(semantics)))
        }
    };

    let mut resolved = Box::new(ResolvedResource::new(&node.sources, index, desired, semantics));
    provider::resolve(node, resource, &mut resolved, node_assets)?;
    resolved.note_slots();
    resolved.inputs = Some(node.inputs.take())
        .filter(|inputs| *inputs != EvaluatedInputs::default())
        .map(Box::new);
    resolved.secret_limit =
        node.sources.secrets.limit(&resource.id, &resolved.secrets).map(Box::new);

    Ok(resolved)
}

/// Compiles the desired state of a deferred resource, and checks it against the catalog.
fn compile_deferred(
    node: &Rc<NodeValues>,
    resource: &Resource,
    sources: &BTreeMap<String, AssetDigest>,
    node_assets: &mut NodeAssets,
) -> Result<(CanonicalJson, Semantics), ResolveError> {
    let attributes = Rc::new(DeferredAttributes::new(Rc::clone(node), resource.id.clone()));
    let compiled = compile_on_node(
        node.module(&resource.id),
        &resource.id,
        &attributes,
        sources,
        node_assets,
    )?;
    check_state(&node.sources, resource, &compiled).map_err(ResolveError::refused)?;

    let admitted = node.sources.module(&resource.id);
    let required =
        required_access::of_state(&resource.effects, &compiled.validated.semantics).collect();
    if let Some(refusal) = runtime_policy::refuse_outside_grant(
        &resource.id.type_name,
        admitted.module.digest(),
        &required,
        &admitted.grant,
    ) {
        return Err(ResolveError::of_policy(&refusal));
    }

    node.sources.secrets.store(&attributes.slots());
    Ok((
        canonical_json(&compiled.desired).map_err(ResolveError::failed)?,
        compiled.validated.semantics,
    ))
}
