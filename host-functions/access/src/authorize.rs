//! Decides whether a host call is allowed.
//!
//! A call is checked against the phase, then for an open intent if it changes the node, then for
//! each [`Permission`] of its request. A permission usually needs three things: an effect of the
//! resource, a capability that the module requested, and a grant in policy. The first failed check
//! becomes the [`Denial`]. This code reads nothing from the node.

use super::asset_name::AssetName;
use super::denial::{Denial, DenialRule};
use super::effects::PermittedEffect;
use super::grant::CapabilityRequest;
use super::objects::policy::{
    permit, permit_command, permit_maintenance, permit_request, permit_without_effects,
};
use super::objects::{Domain, HostInterface};
use super::paths;
use super::permissions::{AuthorizationContext, Sensitivity};
use super::request::{AccessRequest, AssetUse, Permission};
use super::secret_form::SecretForm;

/// Returns `Ok` if `request` is allowed, or the rule that forbids it.
///
/// Requests about files are checked twice. The first check uses the path that the guest named,
/// before the host looks at the node. The second one runs before the object is touched and adds
/// `resolved`, the path after symbolic links in its parents.
///
/// # Errors
/// Returns the denial, which names the rule and a policy rule that would allow the call.
pub fn authorize(
    context: &AuthorizationContext<'_>,
    request: &AccessRequest,
    resolved: Option<&[u8]>,
) -> Result<(), Box<Denial>> {
    let permitted = || {
        request
            .permissions
            .iter()
            .try_for_each(|permission| check_permission(context, permission, resolved))
    };
    let allowed = check_phase(context, request).and_then(|()| permitted());
    allowed.map_err(|rule| Box::new(Denial::new(context.permissions, request, rule)))
}

impl AuthorizationContext<'_> {
    /// Returns true if the resource has every permission of `request`. Ignores the phase and the
    /// intent.
    pub fn permits(&self, request: &AccessRequest) -> bool {
        request
            .permissions
            .iter()
            .all(|permission| check_permission(self, permission, None).is_ok())
    }
}

fn check_phase(
    context: &AuthorizationContext<'_>,
    request: &AccessRequest,
) -> Result<(), DenialRule> {
    let operation = request.operation;
    if !context.phase.allows(operation) || is_foreign_repair_of_files(context, request) {
        return Err(DenialRule::Phase { phase: context.phase, operation });
    }
    if operation.changes() && !context.intent_open {
        return Err(DenialRule::NoIntent);
    }
    Ok(())
}

/// A recovery comes before the claims of a run and its record for an undo. So a foreign module may only discard staged files there.
fn is_foreign_repair_of_files(context: &AuthorizationContext<'_>, request: &AccessRequest) -> bool {
    let writes_files = |permission: &Permission| match permission {
        Permission::Path { operation, .. } => operation.access() == crate::Access::Write,
        Permission::Command { inputs, .. } => !inputs.writes.is_empty(),
        _ => false,
    };

    context.phase == crate::Phase::Recover
        && request.operation == crate::Operation::Change
        && !context.permissions.grant.builtin
        && request.permissions.iter().any(writes_files)
}

fn check_permission(
    context: &AuthorizationContext<'_>,
    permission: &Permission,
    resolved: Option<&[u8]>,
) -> Result<(), DenialRule> {
    let permissions = context.permissions;
    match permission {
        Permission::Path { path, operation } => {
            paths::check(context, path.as_bytes(), *operation, resolved)
        }
        Permission::Backups { path } => paths::check_backups(context, path.as_bytes(), resolved),
        Permission::LinkTarget { path, target } => {
            paths::check_link(context, resolved.unwrap_or(path.as_bytes()), target)
        }
        Permission::Attributes(attributes) => paths::check_attributes(context, attributes),
        Permission::Content => {
            // A joined text has only what the module may learn, and its files are marked as secret.
            let is_open = permissions.secrets().all(|slot| permissions.is_derived(slot));
            allow_if(is_open, || DenialRule::SensitiveContent)
        }
        Permission::Staged { name } => {
            allow_if(context.staging_name == Some(name.as_str()), || DenialRule::StagingName)
        }
        Permission::Asset { name, usage } => check_asset(context, name, *usage),
        Permission::Secret { slot, form } => {
            let is_own = slot
                .split_once('/')
                .is_some_and(|(resource, _)| resource == permissions.slot_prefix);
            allow_if(is_own, || DenialRule::ForeignSecret)?;
            form.as_ref().map_or(Ok(()), |form| check_form(context, slot, form))
        }
        Permission::Http { verb, target } => permit_request(context, verb, target),
        Permission::Object { domain, verb, name } => permit(context, *domain, verb, name),
        Permission::ImpliedObject { domain, verb, name } => {
            permit_without_effects(context, *domain, verb, name)
        }
        Permission::PackageVersion { verb, name, version } => {
            check_version(context, verb, name, version.as_deref())
        }
        Permission::Command { verb, arguments, inputs } => {
            let arguments: Vec<Option<&str>> = arguments.iter().map(Option::as_deref).collect();
            permit_command(context, verb, &arguments, inputs)
        }
        Permission::SharedAction { interface, verb } => {
            permit_maintenance(context, *interface, verb)
        }
        Permission::Accounts => check_public_lookup(
            permissions.requested.contains(&CapabilityRequest::Accounts),
            permissions.grant.accounts,
            "accounts",
        ),
        Permission::Facts => check_public_lookup(
            permissions.requested.contains(&CapabilityRequest::Facts),
            permissions.grant.facts,
            "facts",
        ),
        Permission::Packages => {
            let reads_packages = |capability: &CapabilityRequest| {
                matches!(
                    capability,
                    CapabilityRequest::Object {
                        interface: HostInterface::Packages,
                        verb: "read",
                        ..
                    }
                )
            };
            check_public_lookup(permissions.requested.iter().any(reads_packages), true, "packages")
        }
        Permission::Provider => allow_if(permissions.provider.is_some(), || DenialRule::NoProvider),
    }
}

fn allow_if(is_allowed: bool, rule: impl FnOnce() -> DenialRule) -> Result<(), DenialRule> {
    if is_allowed { Ok(()) } else { Err(rule()) }
}

/// Checks a read of data that every process on the node can read. The module must still request
/// it.
fn check_public_lookup(
    is_asked: bool,
    is_granted: bool,
    interface: &'static str,
) -> Result<(), DenialRule> {
    allow_if(is_asked, || DenialRule::NotAsked { right: format!("{interface}.read") })?;
    allow_if(is_granted, || DenialRule::InterfaceNotGranted { interface })
}

fn check_form(
    context: &AuthorizationContext<'_>,
    slot: &str,
    form: &SecretForm,
) -> Result<(), DenialRule> {
    allow_if(!context.permissions.withholds_credential(slot, form), || DenialRule::Credential)?;
    allow_if(context.permissions.allows_form(slot, form), || DenialRule::SecretForm {
        form: form.clone(),
    })
}

fn check_asset(
    context: &AuthorizationContext<'_>,
    asset: &AssetName,
    usage: AssetUse,
) -> Result<(), DenialRule> {
    let sensitivity = context.permissions.assets.get(asset).ok_or(DenialRule::AssetNotListed)?;
    match (usage, asset, sensitivity) {
        (AssetUse::Write, AssetName::Secret(slot), _) => {
            check_form(context, slot, &SecretForm::Plain)
        }
        (AssetUse::Write, ..)
        | (AssetUse::Size, AssetName::Plain(_), _)
        | (AssetUse::Read, AssetName::Plain(_), Sensitivity::Plain) => Ok(()),
        (AssetUse::Size | AssetUse::Read, ..) => Err(DenialRule::SensitiveAsset),
    }
}

/// Checks the version that an effect may set for its package.
fn check_version(
    context: &AuthorizationContext<'_>,
    verb: &str,
    name: &str,
    version: Option<&str>,
) -> Result<(), DenialRule> {
    let permits = |effect: &PermittedEffect| {
        let has_version =
            effect.qualifier.as_deref().is_none_or(|qualifier| version == Some(qualifier));
        effect.permits_object(Domain::Package, verb, name) && has_version
    };
    allow_if(context.permissions.effects.iter().any(permits), || DenialRule::PackageVersion)
}
