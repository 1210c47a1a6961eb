//! Suggests a policy for a bundle.

use std::sync::Arc;

use runtime_model::catalog::CatalogState;
use runtime_model::secret::SecretValue;
use runtime_policy::Policy;
use serde_json::json;

use crate::admission::SignedModules;
use crate::context::RunContext;
use crate::error::NodeError;
use crate::queries::policy_needs::PolicyNeeds;
use crate::request::NodeRequest;
use crate::resolve::{NodeResource, RunSecrets, resolve};

/// Returns the text of a policy that allows what the bundle of `request` needs, and little else.
/// Reads no secret.
///
/// # Errors
/// If the bundle is not valid for this node.
pub fn suggest_policy(request: &NodeRequest) -> Result<String, NodeError> {
    let bundle = request.open_bundle()?;
    let catalog = bundle.catalog()?;
    let mut needs = PolicyNeeds::of(&catalog, request.builtins);

    // A type with objects of its own names its programs in its description.
    let needs_module = |resource: &runtime_model::catalog::Resource| {
        matches!(resource.state, CatalogState::Deferred { .. })
            || resource.claims.iter().any(|claim| claim.domain.contains('/'))
    };
    let is_signed = !SignedModules::of(&bundle, request.builtins)?.is_empty();
    if !is_signed && !catalog.resources.iter().any(needs_module) {
        return Ok(needs.policy());
    }

    // Programs of deferred resources are known only after these are compiled here. Sensitive values
    // make no difference.
    let context = RunContext::with_policy(
        request,
        Policy::with_unrestricted_builtins(&needs.policy(), request.builtins),
    )?;
    let admitted = context.admit(bundle)?;
    for module in admitted.modules.values().map(|module| &module.module) {
        needs.add_description(module.description(), admitted.signed.signer(module.digest()));
    }

    let unread = SecretValue::of(&json!("unread"));
    let secrets = catalog.node_secrets.iter().map(|name| (name.clone(), unread.clone())).collect();
    let secrets = RunSecrets::new(&admitted, secrets, Arc::clone(context.node.known_secrets()));
    let resolved = resolve(
        &admitted,
        secrets,
        &context.node,
        request.walk.parallelism,
        context.runtime.handle(),
    );

    for resource in &resolved.resources {
        match resource {
            NodeResource::Resolved(resolved) => needs.add_resolved(resolved),
            NodeResource::Deferred(deferred) => needs.add_unknown(&deferred.id),
            NodeResource::Ended(_) => {}
        }
    }

    Ok(needs.policy())
}
