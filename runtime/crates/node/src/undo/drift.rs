//! Keeps an undo from replacing a change by hand to an object that only its module can read.

use std::sync::Arc;
use std::time::Instant;

use host_functions::HostContext;
use host_functions::undo::DeclaredState;
use runtime_engine::{Attempt, CheckResult, LifecycleContext, on_large_stack};
use runtime_model::canonical::CanonicalJson;
use runtime_model::ids::ResourceId;

use crate::removals::stored_modules;
use crate::resolve::permissions;
use crate::session::Session;

/// Returns `None` if the module cannot tell, for example because it needs a secret that the log does not have.
pub(super) fn has_drifted(
    session: &Session<'_>,
    id: &ResourceId,
    declared: &DeclaredState,
) -> Option<bool> {
    let Session { request, context, .. } = session;
    let admitted = stored_modules::read(
        &id.type_name,
        declared.module.digest.parse().ok()?,
        context,
        &request.state_dir,
    )?;
    let desired = CanonicalJson::from_canonical(declared.desired.as_str());
    let validated = on_large_stack(|| admitted.module.validate(&desired.json())).ok()?;

    let limits = permissions::limits_for(&admitted, &validated.semantics, None);
    let mut permissions =
        permissions::for_effects(&admitted, id, &validated.footprint.effects, &validated.semantics);
    permissions.secret_limit.clone_from(&declared.secret_limit);
    let mut host = HostContext::new(
        Arc::clone(&context.node),
        permissions,
        Arc::new(declared.clone()),
        Instant::now() + limits.deadline,
    );
    host.has_new_secrets = false;

    let only_changes_by_hand = LifecycleContext { precedes_removal: true, ..Default::default() };
    context.runtime.block_on(async {
        let mut attempt = Attempt::start(&admitted.module, host, limits).await.ok()?;
        match attempt.check(&desired, &only_changes_by_hand).await.ok()? {
            _ if attempt.host().missing_answer.is_some() => None,
            CheckResult::InSync(_) => Some(false),
            CheckResult::NeedsApply(_) => Some(true),
            CheckResult::Skipped(_) | CheckResult::CannotPlan(_) => None,
        }
    })
}
