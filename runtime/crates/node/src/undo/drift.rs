//! Keeps an undo from replacing a change by hand to an object that only its module can read.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use host_functions::HostContext;
use host_functions::assets::NoAssets;
use host_functions::undo::Undo;
use runtime_engine::{Attempt, CheckResult, LifecycleContext, on_large_stack};
use runtime_model::ids::{OwnerName, ResourceId};

use crate::removals::stored_modules;
use crate::resolve::permissions;
use crate::session::Session;

/// Asks the modules about the objects that the host could not compare.
pub(super) fn compare_objects(undo: &mut Undo, session: &Session<'_>, owner: &OwnerName) {
    let mut answers = BTreeMap::new();
    for step in undo.steps.iter_mut().filter(|step| step.needs_comparison()) {
        let answer = answers
            .entry(step.resource.clone())
            .or_insert_with(|| has_drifted(session, owner, &step.resource.parse().ok()?));
        if let Some(has_drifted) = *answer {
            step.note_comparison(has_drifted);
        }
    }
}

/// Returns `None` if the module cannot tell. No record has the value of a secret, for example.
fn has_drifted(session: &Session<'_>, owner: &OwnerName, id: &ResourceId) -> Option<bool> {
    let Session { request, context, state, .. } = session;
    let record = state
        .view()
        .recorded(owner, id)
        .ok()?
        .filter(|record| record.converged && record.secrets.is_none())?;
    let admitted =
        stored_modules::read(&id.type_name, record.component, context, &request.state_dir)?;
    let validated = on_large_stack(|| admitted.module.validate(&record.inputs.json())).ok()?;
    let limits = permissions::limits_for(&admitted, &validated.semantics, None);
    let permissions =
        permissions::for_effects(&admitted, id, &validated.footprint.effects, &validated.semantics);
    let host = HostContext::new(
        Arc::clone(&context.node),
        permissions,
        Arc::new(NoAssets),
        Instant::now() + limits.deadline,
    );
    context.runtime.block_on(async {
        let mut attempt = Attempt::start(&admitted.module, host, limits).await.ok()?;
        match attempt
            .check(
                &record.inputs,
                &LifecycleContext { precedes_removal: true, ..Default::default() },
            )
            .await
            .ok()?
        {
            _ if attempt.host().missing_answer.is_some() => None,
            CheckResult::InSync(_) => Some(false),
            CheckResult::NeedsApply(_) => Some(true),
            CheckResult::Skipped(_) | CheckResult::CannotPlan(_) => None,
        }
    })
}
