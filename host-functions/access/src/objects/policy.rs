//! Checks a call on an object of a [`Domain`] against the resource's effects, then the module's
//! requests, then the policy grant.

use super::pattern::words;
use super::{ANY, Domain, HostInterface, HttpTarget, ProgramInputs};
use crate::denial::DenialRule;
use crate::effects::PermittedEffect;
use crate::grant::{CapabilityRequest, FileGrant};
use crate::path::lexical_target;
use crate::permissions::AuthorizationContext;

/// Checks `verb` on the object `name` against effects, requested capabilities and grant.
///
/// Any effect on the object allows reading its state.
pub(crate) fn permit(
    context: &AuthorizationContext<'_>,
    domain: Domain,
    verb: &'static str,
    name: &str,
) -> Result<(), DenialRule> {
    check_effects(context, domain, verb, name)?;
    permit_without_effects(context, domain, verb, name)
}

/// Checks as [`permit`] does, but without the effects. For objects that a declaration implies
/// without naming them.
pub(crate) fn permit_without_effects(
    context: &AuthorizationContext<'_>,
    domain: Domain,
    verb: &'static str,
    name: &str,
) -> Result<(), DenialRule> {
    check_requested(context, domain.interface(), verb, name)?;

    let objects = &context.permissions.grant.objects;
    if let Some(pattern) = objects.denies(domain, name) {
        return Err(DenialRule::PolicyDenies { pattern: pattern.to_string() });
    }
    if domain.interface() == HostInterface::Accounts
        && verb == "read"
        && !context.permissions.grant.accounts
    {
        return Err(DenialRule::InterfaceNotGranted { interface: "accounts" });
    }

    if objects.grants(domain, verb, name) {
        Ok(())
    } else {
        Err(DenialRule::ObjectNotGranted { domain, verb, name: name.to_owned() })
    }
}

/// Checks a program, its arguments and its other inputs against effects, requested capabilities and
/// grant. `None` is a sensitive argument.
pub(crate) fn permit_command(
    context: &AuthorizationContext<'_>,
    verb: &'static str,
    arguments: &[Option<&str>],
    inputs: &ProgramInputs,
) -> Result<(), DenialRule> {
    let program = arguments.first().copied().flatten().unwrap_or_default();
    check_effects(
        context,
        Domain::Process,
        if verb == super::CHECK { "query" } else { verb },
        program,
    )?;
    check_requested(context, HostInterface::Processes, verb, program)?;

    let objects = &context.permissions.grant.objects;
    if let Some(pattern) = objects.denies(Domain::Process, program) {
        return Err(DenialRule::PolicyDenies { pattern: pattern.to_string() });
    }

    // Foreign modules must not run what they write, even if `**` allows the argument.
    let files = &context.permissions.grant.files;
    let mut script = arguments
        .iter()
        .skip(1)
        .flatten()
        .flat_map(|argument| words(argument))
        .chain(inputs.directory.as_deref());
    let is_unconfined = matches!(verb, "run" | super::CHECK) && inputs.writes.is_empty();
    let script = if is_unconfined && !context.permissions.grant.builtin {
        script.find(|word| names_written_file(files, inputs, word))
    } else {
        None
    };

    let checked = match script {
        Some(script) => Err(Some(format!("the file `{script}`, which the module may write"))),
        None => objects.check_command(verb, arguments, inputs),
    };
    checked.map_err(|missing| {
        let arguments = arguments.iter().map(|argument| argument.map(str::to_owned)).collect();
        DenialRule::CommandNotGranted { verb, arguments, inputs: inputs.clone(), missing }
    })
}

/// Checks an HTTP request against effects, requested capabilities and grant.
pub(crate) fn permit_request(
    context: &AuthorizationContext<'_>,
    verb: &'static str,
    target: &HttpTarget,
) -> Result<(), DenialRule> {
    check_effects(context, Domain::Http, verb, &target.origin)?;
    let is_match = |capability: &CapabilityRequest| matches!(capability, CapabilityRequest::Http(of, pattern) if *of == verb && pattern.matches(target));
    if !context.permissions.requested.iter().any(is_match) {
        return Err(DenialRule::NotAsked { right: format!("http.{verb}") });
    }
    if context.permissions.grant.objects.grants_request(verb, target, false) {
        Ok(())
    } else {
        Err(DenialRule::RequestNotGranted { verb, request: target.to_string() })
    }
}

/// Returns true if `word` is the path of a file that the module may write, or of a directory with
/// such a file.
fn names_written_file(files: &FileGrant, inputs: &ProgramInputs, word: &str) -> bool {
    let path =
        lexical_target(inputs.directory.as_deref().unwrap_or("/").as_bytes(), word.as_bytes());
    // Any word could be the relative name of a directory, so only absolute ones count.
    files.may_write(&path, word.starts_with('/'))
}

/// Checks a shared action against requested capabilities and grant. The engine has already checked
/// that it is a prerequisite of the resource.
pub(crate) fn permit_maintenance(
    context: &AuthorizationContext<'_>,
    interface: HostInterface,
    verb: &'static str,
) -> Result<(), DenialRule> {
    check_requested(context, interface, verb, ANY)?;
    if context.permissions.grant.objects.grants_maintenance(interface, verb) {
        Ok(())
    } else {
        Err(DenialRule::MaintenanceNotGranted { interface, verb })
    }
}

fn check_effects(
    context: &AuthorizationContext<'_>,
    domain: Domain,
    verb: &'static str,
    name: &str,
) -> Result<(), DenialRule> {
    let permits = |effect: &PermittedEffect| effect.permits_object(domain, verb, name);
    if context.permissions.effects.iter().any(permits) {
        Ok(())
    } else {
        Err(DenialRule::ObjectEffects { domain, verb })
    }
}

fn check_requested(
    context: &AuthorizationContext<'_>,
    interface: HostInterface,
    verb: &'static str,
    name: &str,
) -> Result<(), DenialRule> {
    let mut requested = context.permissions.requested.iter();
    if requested.any(|capability| requests_object(capability, interface, verb, name)) {
        Ok(())
    } else {
        Err(DenialRule::NotAsked { right: format!("{}.{verb}", interface.as_str()) })
    }
}

fn requests_object(
    capability: &CapabilityRequest,
    interface: HostInterface,
    verb: &str,
    name: &str,
) -> bool {
    match capability {
        CapabilityRequest::Object { interface: of, verb: requested_verb, names } => {
            *of == interface && *requested_verb == verb && names.matches(name)
        }
        CapabilityRequest::Accounts => interface == HostInterface::Accounts && verb == "read",
        CapabilityRequest::Files(..)
        | CapabilityRequest::Facts
        | CapabilityRequest::Http(..)
        | CapabilityRequest::FileRight
        | CapabilityRequest::Secret(_) => false,
    }
}
