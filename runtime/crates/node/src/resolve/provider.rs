//! Selects the provider of a resource on this node, and resolves its options.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use host_access::Permissions;
use host_base::assets::AssetSource;
use host_functions::{HostContext, Node};
use runtime_engine::declaration::compile::{Definition as _, OptionsDefinition};
use runtime_engine::declaration::providers::{
    ProviderPreference, ProviderSelectionError, candidates_of, select,
};
use runtime_engine::{AttemptLimits, Provider, ProviderSetup, selected_provider};
use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Effect, OptionsSemantics, ProviderOptions, Resource, Semantics};
use runtime_model::description::Attribute;
use runtime_model::desired_state::RecordedProvider;
use runtime_model::ids::{ProviderName, ResourceId, SecretSlot};
use runtime_model::report::ResourceReport;
use runtime_model::secret;
use serde_json::Value as Json;

use super::assets::NodeAssets;
use super::attributes::{DeferredAttributes, NodeValues};
use super::check_against_catalog::check_footprint;
use super::compile::compile_on_node;
use super::error::ResolveError;
use super::permissions;
use super::resolved::ResolvedResource;
use crate::admission::AdmittedProvider;
use crate::ending::Ending;

/// Provider of a resource, with separate permissions for its host calls.
#[derive(Clone)]
pub struct ResolvedProvider {
    pub provider: Provider,
    options: Json,
    options_text: String,
    permissions: Permissions,
    limits: AttemptLimits,
}

impl ResolvedProvider {
    /// Selects the provider `admitted` for one resource. `effects` are those of the resource,
    /// including the ones that the provider adds.
    ///
    /// # Errors
    /// If the options have no canonical form.
    pub(crate) fn new(
        admitted: &AdmittedProvider,
        (id, semantics): (&ResourceId, &Semantics),
        effects: &[Effect],
        (options, options_semantics): (Json, &OptionsSemantics),
        limits: AttemptLimits,
    ) -> Result<Self, String> {
        Ok(Self {
            options_text: serde_jcs::to_string(&options).map_err(|error| error.to_string())?,
            options,
            permissions: permissions::of_provider(
                admitted,
                id,
                effects,
                semantics,
                options_semantics,
            ),
            limits: permissions::limits_of_provider(admitted, limits),
            provider: admitted.provider.clone(),
        })
    }

    pub fn name(&self) -> &ProviderName {
        self.provider.name()
    }

    /// Returns the descriptors of the provider's options.
    pub fn described_options(&self) -> &[Attribute] {
        &self.provider.description().options
    }

    /// Returns the permissions that its host calls are checked against.
    pub fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    /// Returns the provider in its recorded form.
    pub fn to_recorded(&self) -> RecordedProvider {
        RecordedProvider {
            provider: self.name().clone(),
            component: self.provider.digest(),
            schema_version: self.provider.description().schema_version,
            options: self.options.clone(),
        }
    }

    /// Adds the secret slots that the options name to `slots`.
    pub(super) fn add_slots(&self, slots: &mut BTreeSet<SecretSlot>) {
        // Ignores errors: a resource that uses the key of a slot for anything else was refused
        // before.
        let _ = secret::add_slots(&self.options, slots);
        let named = self
            .permissions
            .assets
            .keys()
            .filter_map(|asset| asset.to_string().parse::<AssetRef>().ok());
        slots.extend(named.filter_map(|asset| asset.slot().cloned()));
    }

    /// Attaches this provider to an attempt at the resource, with a separate host context.
    pub fn attach(&self, host: &mut HostContext, node: &Arc<Node>, assets: &Arc<dyn AssetSource>) {
        let permissions = Permissions {
            secret_limit: host.permissions().secret_limit.clone(),
            holds_data: host.permissions().holds_data,
            ..self.permissions.clone()
        };
        let mut own = HostContext::new(
            Arc::clone(node),
            permissions,
            Arc::clone(assets),
            Instant::now() + self.limits.deadline,
        );
        own.is_provider = true;

        host.set_provider(selected_provider(ProviderSetup {
            provider: self.provider.clone(),
            options: self.options_text.clone(),
            host: own,
            limits: self.limits,
        }));
    }
}

/// Selects the provider of a resource with a known desired state, and resolves its options.
pub(super) fn resolve(
    node: &Rc<NodeValues>,
    resource: &Resource,
    resolved: &mut ResolvedResource,
    node_assets: &mut NodeAssets,
) -> Result<(), Box<ResourceReport>> {
    let Some(providers) = &resource.providers else { return Ok(()) };

    let sources = &node.sources;
    let admitted = sources.providers(&resource.id);
    let admitted =
        admitted.into_iter().flatten().filter(|(name, _)| providers.candidates.contains_key(name));
    let candidates = candidates_of(admitted.map(|(_, admitted)| admitted.provider.description()));
    let preference =
        ProviderPreference { forced: providers.forced.clone(), ..sources.preference(&resource.id) };
    let name = select(&resource.id.type_name, &candidates, &sources.identity, &preference);
    let name = name.map_err(|why| selection_failure_report(resource, why))?;

    let options =
        resolve_options(node, resource, &name, &providers.candidates[&name], resolved, node_assets);
    options.map_err(|error| {
        let mut report = error.report(resource);
        report.provider = Some(name);
        report
    })
}

/// Returns the report of a resource for which no provider can be selected.
fn selection_failure_report(
    resource: &Resource,
    why: ProviderSelectionError,
) -> Box<ResourceReport> {
    let error = ResolveError::failed(why.to_string());
    match &why {
        ProviderSelectionError::None(reason) => {
            Box::new(Ending::NoProvider(reason.clone()).into_report(resource.id.clone()))
        }
        ProviderSelectionError::Ambiguous { .. } => {
            let rule = format!("provider \"{}\" {{\n  use = \"NAME\"\n}}", resource.id.type_name);
            let hint = format!("select one in the policy file:\n{rule}");
            error.with_hint(hint).report(resource)
        }
        ProviderSelectionError::Forbidden(_) => {
            let hint = "remove `meta { provider }`, or allow the provider in the policy file";
            error.into_refusal().with_hint(hint).report(resource)
        }
    }
}

fn resolve_options(
    node: &Rc<NodeValues>,
    resource: &Resource,
    name: &ProviderName,
    candidate: &ProviderOptions,
    resolved: &mut ResolvedResource,
    node_assets: &mut NodeAssets,
) -> Result<(), ResolveError> {
    let admitted = node.sources.provider(&resource.id, name);
    let attributes =
        Rc::new(DeferredAttributes::of_options(Rc::clone(node), resource.id.clone(), name.clone()));
    let footprint = resource.footprint();
    let desired = resolved.desired.json();
    let definition = OptionsDefinition {
        provider: &admitted.provider,
        footprint: &footprint,
        desired: Some(&desired),
    };

    let (options, validated, added) = match candidate {
        ProviderOptions::Refused { message, hint } => {
            return Err(ResolveError { hint: hint.clone(), ..ResolveError::failed(message) });
        }
        // Admission has compared them with the provider.
        ProviderOptions::Compiled { options, semantics, added }
            if resource.state.desired().is_some() =>
        {
            return resolved
                .set_provider(admitted, added, options.clone(), semantics)
                .map_err(ResolveError::failed);
        }
        ProviderOptions::Compiled { options, semantics, added } => {
            let validated =
                definition.validate(options).map_err(|error| attributes.to_resolve_error(error))?;
            if validated.semantics != *semantics {
                let message = "the provider interprets its options differently on this node than in the bundle";
                return Err(ResolveError::refused(message));
            }
            (options.clone(), validated, added)
        }
        ProviderOptions::Deferred { sources, added, .. } => {
            let compiled =
                compile_on_node(&definition, &resource.id, &attributes, sources, node_assets)?;
            node.sources.secrets.store(&attributes.slots());
            (compiled.desired, compiled.validated, added)
        }
    };

    check_footprint("provider", &validated.footprint, added).map_err(ResolveError::refused)?;
    resolved
        .set_provider(admitted, added, options, &validated.semantics)
        .map_err(ResolveError::failed)
}
