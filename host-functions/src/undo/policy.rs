//! Asks today's policy about each step of an undo.
//!
//! An undo needs no grant to reverse what the run was allowed to do. But `deny` and the `secret` rules hold for it, and
//! so does the rule of a module for the commands that the module has named.

use host_access::{AllowedForms, Domain, Grant, ObjectGrant, PathPattern, SecretForm, SecretLimit};

use super::log::{RecordedCommand, RecordedModule, RecordedSecrets};
use super::state::{ObjectName, ObjectState, PathKind, PathState, TextOrBytes};
use crate::containers::Redirection;
use crate::processes::Writers;
use crate::shared::context::HostContext;

/// What an undo asks of the node's policy.
pub trait UndoPolicy {
    /// Returns the paths in `deny`, and a grant with the names in `deny`.
    fn denied(&self) -> (&[PathPattern], ObjectGrant);

    /// Returns the paths that containers may mount, and that no link may redirect.
    fn mountable(&self) -> Vec<PathPattern>;

    /// Returns true if a module without the flag `code` may write `path`, and so may have prepared its earlier state.
    fn has_limited_writer(&self, path: &[u8]) -> bool;

    /// Returns what a module may do, or why it is refused.
    fn grant(&self, module: &RecordedModule) -> Result<Grant, String>;

    /// Returns the limit for a file at `path` that holds this secret, or `None` if no rule allows such a file.
    fn file_limit(&self, secret: &str, path: &[u8]) -> Option<SecretLimit>;

    /// Returns the forms in which the resource with this address may use the secret, or `None` if no rule gives it the secret.
    fn secret_forms(&self, secret: &str, resource: &str) -> Option<AllowedForms>;
}

/// Returns the grant under which a command of `resource` runs, or the reason why the policy refuses it.
pub(super) fn check_command(
    context: &HostContext,
    policy: &dyn UndoPolicy,
    resource: &str,
    command: &RecordedCommand,
) -> Result<Grant, String> {
    let grant = policy.grant(&command.module)?;
    let line: Vec<_> = command.line.iter().map(Option::as_deref).collect();
    let mut servers = command.confined.iter().flat_map(|confined| &confined.servers);
    if servers.any(|server| {
        !grant.objects.grants_command(host_access::CONNECT, &[Some(&server.to_string())])
    }) || grant.objects.check_command("run", &line, &command.inputs).is_err()
        || context.is_denied_program(&grant, command.spec.program.as_bytes())
    {
        return Err(format!("the policy no longer lets `{}` run it", command.module.name));
    }
    check_secrets(policy, resource, &command.module, &command.secrets).map(|()| grant)
}

/// The same for a request.
pub(super) fn check_request(
    policy: &dyn UndoPolicy,
    resource: &str,
    request: &crate::http::undo::RecordedRequest,
) -> Result<Grant, String> {
    let grant = policy.grant(&request.module)?;
    if !grant.objects.grants_request("change", &request.target, false) {
        return Err(format!("the policy no longer lets `{}` send it", request.module.name));
    }
    check_secrets(policy, resource, &request.module, &request.secrets).map(|()| grant)
}

/// Fails unless the policy still gives a resource each of these secrets, in all forms that its run was allowed to use.
pub(super) fn check_secrets(
    policy: &dyn UndoPolicy,
    resource: &str,
    module: &RecordedModule,
    secrets: &RecordedSecrets,
) -> Result<(), String> {
    // The logs of version 0.3.0 lack the forms.
    let plain = AllowedForms { listed: vec![SecretForm::Plain], has_open_rule: false };
    let is_withdrawn = |secret: &&String| {
        let earlier = secrets.forms.get(*secret).unwrap_or(&plain);
        let today = policy.secret_forms(secret, resource);
        today.is_none_or(|today| !today.covers(earlier, module.is_builtin))
    };

    match secrets.names.iter().find(is_withdrawn) {
        Some(secret) => Err(format!("the policy no longer gives it the secret `{secret}`")),
        None => Ok(()),
    }
}

/// Returns true if `deny` names an object other than a file.
pub(super) fn is_denied(denied: &ObjectGrant, object: &ObjectName) -> bool {
    let (domain, name) = match object {
        ObjectName::OpenrcService(name) => (Domain::Unit, format!("{name}.service")),
        ObjectName::Memberships(user) | ObjectName::Lingering(user) => (Domain::User, user.clone()),
        ObjectName::UserUnit(name) => (Domain::UserUnit, name.clone()),
        ObjectName::Container(_, name) => (Domain::Container, name.clone()),
        _ => match object.claim().and_then(|(domain, name)| Some((Domain::parse(domain)?, name))) {
            Some(claim) => claim,
            None => return false,
        },
    };
    denied.denies(domain, &name).is_some()
}

/// Returns the limit under which an object goes from its `present` to its `earlier` state, or the reason why the policy
/// refuses that. `has_copy` is true if a file gets its old content back.
pub(super) fn check_object(
    context: &mut HostContext,
    policy: &dyn UndoPolicy,
    object: &ObjectName,
    (present, earlier): (&ObjectState, &ObjectState),
    has_copy: bool,
) -> Result<Option<SecretLimit>, String> {
    let denied = policy.denied().1;
    let has_denied_part = match (object, present, earlier) {
        (ObjectName::Path(TextOrBytes(path)), ..) => context.is_denied(path),
        (ObjectName::Mount(path), ..) => context.is_denied(path.as_bytes()),
        (.., ObjectState::Container(earlier)) => earlier.mounted_paths.iter().any(|(path, _)| {
            let real = context.node().real_directory(path.as_bytes());
            real.is_none_or(|real| context.pattern_that_denies(&real).is_some())
        }),
        (_, ObjectState::Groups(present), ObjectState::Groups(earlier)) => present
            .symmetric_difference(earlier)
            .any(|group| denied.denies(Domain::Group, group).is_some()),
        _ => false,
    };
    if has_denied_part || is_denied(&denied, object) {
        return Err("the policy denies it".to_owned());
    }
    let (ObjectName::Path(TextOrBytes(path)), ObjectState::Path(state)) = (object, earlier) else {
        return Ok(None);
    };
    let is_closed = |state: &PathState| {
        let PathState { owner, group, mode, .. } = *state;
        let writers = Writers { owner, group, mode, has_access_list: false };
        context.controls_engines(writers).unwrap_or_default()
    };
    let redirection = match state.kind {
        PathKind::Symlink(_) => Some(Redirection::Link),
        PathKind::Directory if !is_closed(state) => Some(Redirection::Entries),
        _ => None,
    };
    if let Some(redirection) = redirection
        && let Some(mount) = redirection.find(path, &policy.mountable())
    {
        return Err(format!(
            "its earlier state could redirect `{mount}`, which a container may mount"
        ));
    }
    // If only root chooses the links, an undo may move a link such as `current` back.
    let had_other_writer = matches!(present, ObjectState::Path(present)
        if present.kind == PathKind::Directory && !is_closed(present));
    if let Some(redirection) = redirection
        && (redirection == Redirection::Link || !had_other_writer)
        && (policy.has_limited_writer(path) || !policy.mountable().is_empty())
        && context.is_on_way_to_mount(path, redirection).map_err(|error| error.to_string())?
    {
        return Err("its earlier state could redirect the mount of a container".to_owned());
    }
    if !matches!(state.kind, PathKind::File(_)) {
        return Ok(None);
    }
    let mark = if has_copy { state.secret.clone() } else { context.secret_mark_at(path) };
    let limits = mark.iter().flat_map(|mark| &mark.secrets).map(|secret| {
        let named = mark.as_ref().and_then(|mark| policy.file_limit(secret, &mark.path));
        named.ok_or_else(|| format!("the policy no longer allows the secret `{secret}` there"))
    });
    let limit =
        limits.collect::<Result<Vec<_>, _>>()?.into_iter().reduce(SecretLimit::intersection);
    context.set_undo_resource("", limit.clone());
    match context.rule_against(state).map_err(|error| error.to_string())? {
        Some(rule) => Err(rule.to_string()),
        None => Ok(limit),
    }
}
