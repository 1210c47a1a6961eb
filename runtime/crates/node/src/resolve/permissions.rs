//! Permissions and limits of an attempt, derived from the admitted component.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use host_access::digest::Digest;
use host_access::{
    AssetName, Grant, ModuleLabel, Permissions, PermittedEffect, READ_SECRET_FILES, Sensitivity,
};
use runtime_engine::AttemptLimits;
use runtime_model::asset::AssetRef;
use runtime_model::catalog::{Effect, OptionsSemantics, Resource, Semantics};
use runtime_model::ids::ResourceId;

use crate::admission::{AdmittedModule, AdmittedProvider};

/// Memory limit of an attempt if policy sets none, in bytes.
const DEFAULT_MEMORY_LIMIT_BYTES: usize = 64 << 20;

/// Longest deadline that a module which is not built in can choose by itself. It holds the node's lock meanwhile.
const MAX_FOREIGN_DEADLINE: Duration = Duration::from_secs(10 * 60);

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
    // Without a claim, a module could change the object of another resource.
    let uses = semantics
        .uses
        .iter()
        .map(host_effect)
        .filter(|effect| admitted.grant.builtin || effect.claim().is_none());
    let assets =
        semantics.assets.iter().filter(|asset| admitted.grant.builtin || is_own(asset, id));

    Permissions {
        resource: id.to_string(),
        slot_prefix: id.slot_path(),
        module: ModuleLabel {
            name: id.type_name.to_string(),
            digest: admitted.module.digest().to_string(),
        },
        requested: Arc::clone(&admitted.requested),
        grant: Arc::clone(&admitted.grant),
        effects: effects.iter().map(host_effect).chain(uses).collect(),
        assets: assets.map(|asset| asset_permission(asset, sensitivity)).collect(),
        reads_secret_files: admitted.grant.builtin
            && semantics.capabilities.iter().any(|name| name == READ_SECRET_FILES),
        holds_data: admitted.module.description().holds_data,
        has_server: admitted.module.description().server.is_some(),
        secret_limit: None,
        provider: None,
    }
}

/// Returns false for a secret of another resource, and for a credential. Nothing else checks the
/// assets that a module lists for a deletion.
fn is_own(asset: &AssetRef, id: &ResourceId) -> bool {
    asset.slot().is_none_or(|slot| {
        slot.resource().as_ref() == Some(id) && !super::is_configuration_slot(slot)
    })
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
    let is_allowed = |asset: &&AssetRef| admitted.grant.builtin || is_own(asset, id);
    let assets = options.assets.iter().filter(is_allowed).map(|asset| asset_permission(asset, own));
    // An asset is sensitive if either the type or the options treat it as sensitive.
    let assets = assets.chain(
        semantics.assets.iter().filter(is_allowed).map(|asset| asset_permission(asset, of_type)),
    );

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
        has_server: false,
    }
}

/// Returns the permissions and limits of a type that lists its objects. It has no resource, and so no effects.
pub(crate) fn of_discovery(
    admitted: &AdmittedModule,
    timeout: Duration,
) -> (Permissions, AttemptLimits) {
    let module = &admitted.module;
    let granted = admitted.grant.limits;
    let permissions = Permissions {
        resource: String::new(),
        slot_prefix: String::new(),
        module: ModuleLabel {
            name: module.type_name().to_string(),
            digest: module.digest().to_string(),
        },
        requested: Arc::clone(&admitted.requested),
        grant: Arc::clone(&admitted.grant),
        effects: Vec::new(),
        assets: BTreeMap::new(),
        reads_secret_files: false,
        secret_limit: None,
        provider: None,
        holds_data: false,
        has_server: false,
    };

    (
        permissions,
        AttemptLimits {
            memory_bytes: memory_limit_bytes(granted.memory),
            deadline: granted.deadline.unwrap_or(timeout),
        },
    )
}

/// Returns the limits of a provider in an attempt with these `limits`.
pub(super) fn limits_of_provider(
    admitted: &AdmittedProvider,
    limits: AttemptLimits,
) -> AttemptLimits {
    let granted = admitted.grant.limits;
    let default = if admitted.grant.builtin { limits.deadline } else { MAX_FOREIGN_DEADLINE };
    let deadline = limits.deadline.min(granted.deadline.unwrap_or(default));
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
    limits_for(admitted, semantics, resource.timeout_ms)
}

/// Returns the limits of an attempt. `declared_ms` is the `timeout` of the manifest. Policy may shorten the deadline.
pub(crate) fn limits_for(
    admitted: &AdmittedModule,
    semantics: &Semantics,
    declared_ms: Option<u64>,
) -> AttemptLimits {
    AttemptLimits {
        memory_bytes: memory_limit_bytes(admitted.grant.limits.memory),
        deadline: deadline(&admitted.grant, semantics.timeout_ms, declared_ms),
    }
}

fn deadline(grant: &Grant, requested_ms: u64, declared_ms: Option<u64>) -> Duration {
    let own = Duration::from_millis(declared_ms.unwrap_or(requested_ms));
    match grant.limits.deadline {
        Some(granted) => own.min(granted),
        None if grant.builtin || declared_ms.is_some() => own,
        None => own.min(MAX_FOREIGN_DEADLINE),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_module_cannot_choose_long_deadline() {
        const HOUR_MS: u64 = 3_600_000;
        let minutes = |builtin, granted_minutes: Option<u64>, declared_ms| {
            let mut grant = Grant { builtin, ..Grant::none() };
            grant.limits.deadline = granted_minutes.map(Duration::from_mins);
            deadline(&grant, 24 * HOUR_MS, declared_ms).as_secs() / 60
        };
        assert_eq!(minutes(false, None, None), 10);
        assert_eq!(minutes(false, None, Some(HOUR_MS)), 60);
        assert_eq!(minutes(false, Some(30), None), 30);
        assert_eq!(minutes(false, Some(30), Some(HOUR_MS)), 30);
        assert_eq!(minutes(true, None, None), 24 * 60);
    }
}
