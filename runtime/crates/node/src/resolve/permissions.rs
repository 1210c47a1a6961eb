//! Permissions and limits of an attempt, derived from the admitted component.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host_access::digest::Digest;
use host_access::{
    AssetName, ModuleLabel, Permissions, PermittedEffect, READ_SECRET_FILES, Sensitivity,
};
use runtime_engine::AttemptLimits;
use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Effect, OptionsSemantics, Resource, Semantics};
use runtime_model::ids::ResourceId;

use crate::admission::{AdmittedModule, AdmittedProvider};

/// Memory limit of an attempt if policy sets none, in bytes.
const DEFAULT_MEMORY_LIMIT_BYTES: usize = 64 << 20;

/// Returns the permissions that the host calls of `resource` are checked against.
pub(super) fn of(
    admitted: &AdmittedModule,
    resource: &Resource,
    semantics: &Semantics,
) -> Permissions {
    for_effects(admitted, &resource.id, &resource.effects, semantics)
}

/// Returns the permissions of a resource with these effects and semantics.
pub(crate) fn for_effects(
    admitted: &AdmittedModule,
    id: &ResourceId,
    effects: &[Effect],
    semantics: &Semantics,
) -> Permissions {
    let sensitivity = if semantics.sensitive { Sensitivity::Sensitive } else { Sensitivity::Plain };
    Permissions {
        resource: id.to_string(),
        slot_prefix: id.slot_path(),
        module: ModuleLabel {
            name: id.type_name.to_string(),
            digest: admitted.module.digest().to_string(),
        },
        requested: Arc::clone(&admitted.requested),
        grant: Arc::clone(&admitted.grant),
        effects: effects.iter().map(host_effect).collect(),
        assets: semantics.assets.iter().map(|asset| asset_permission(asset, sensitivity)).collect(),
        reads_secret_files: admitted.grant.builtin
            && semantics.capabilities.iter().any(|name| name == READ_SECRET_FILES),
        holds_data: admitted.module.description().holds_data,
        secret_limit: None,
        provider: None,
    }
}

/// Returns the permissions that the host calls of a provider are checked against. They include the
/// effects of the whole resource, and the assets of both the type and the provider.
pub(super) fn of_provider(
    admitted: &AdmittedProvider,
    id: &ResourceId,
    effects: &[Effect],
    semantics: &Semantics,
    options: &OptionsSemantics,
) -> Permissions {
    let own = if options.sensitive { Sensitivity::Sensitive } else { Sensitivity::Plain };
    let of_type = if semantics.sensitive { Sensitivity::Sensitive } else { Sensitivity::Plain };
    let assets = options.assets.iter().map(|asset| asset_permission(asset, own));
    // An asset is sensitive if either the type or the options treat it as sensitive.
    let assets =
        assets.chain(semantics.assets.iter().map(|asset| asset_permission(asset, of_type)));
    let mut named = BTreeMap::new();
    for (asset, sensitivity) in assets {
        let strictest = named.entry(asset).or_insert(sensitivity);
        if sensitivity == Sensitivity::Sensitive {
            *strictest = sensitivity;
        }
    }
    Permissions {
        resource: id.to_string(),
        slot_prefix: id.slot_path(),
        module: ModuleLabel {
            name: admitted.provider.module_name().to_string(),
            digest: admitted.provider.digest().to_string(),
        },
        requested: Arc::clone(&admitted.requested),
        grant: Arc::clone(&admitted.grant),
        effects: effects.iter().map(host_effect).collect(),
        assets: named,
        reads_secret_files: false,
        secret_limit: None,
        provider: None,
        holds_data: false,
    }
}

/// Returns the limits of a provider in an attempt with these `limits`.
pub(super) fn limits_of_provider(
    admitted: &AdmittedProvider,
    limits: AttemptLimits,
) -> AttemptLimits {
    let granted = admitted.grant.limits;
    let deadline = granted.deadline.map_or(limits.deadline, |granted| limits.deadline.min(granted));
    AttemptLimits { memory_bytes: memory_limit_bytes(granted.memory), deadline }
}

fn memory_limit_bytes(granted: Option<u64>) -> usize {
    granted.map_or(DEFAULT_MEMORY_LIMIT_BYTES, |bytes| usize::try_from(bytes).unwrap_or(usize::MAX))
}

fn host_effect(effect: &Effect) -> PermittedEffect {
    PermittedEffect {
        domain: effect.domain.clone(),
        key: effect.key.0.clone(),
        actions: effect.actions.clone(),
        qualifier: effect.qualifier.clone(),
    }
}

fn asset_permission(asset: &AssetRef, sensitivity: Sensitivity) -> (AssetName, Sensitivity) {
    match asset {
        AssetRef::Plain(digest) => (AssetName::Plain(Digest(*digest.bytes())), sensitivity),
        AssetRef::Secret(slot) => (AssetName::Secret(slot.to_string()), Sensitivity::Sensitive),
    }
}

/// Returns the limits of an attempt at `resource`. The deadline comes from the manifest, or else
/// from the type.
pub(super) fn limits(
    admitted: &AdmittedModule,
    resource: &Resource,
    semantics: &Semantics,
) -> AttemptLimits {
    limits_for(admitted, resource.timeout_ms.unwrap_or(semantics.timeout_ms))
}

/// Returns the limits of an attempt with this deadline, in milliseconds. Policy may shorten it.
pub(crate) fn limits_for(admitted: &AdmittedModule, timeout_ms: u64) -> AttemptLimits {
    let own = Duration::from_millis(timeout_ms);
    let granted = admitted.grant.limits;
    AttemptLimits {
        memory_bytes: memory_limit_bytes(granted.memory),
        deadline: granted.deadline.map_or(own, |granted| own.min(granted)),
    }
}
