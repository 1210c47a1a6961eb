//! The last runs of a node, and what their health checks say now.

use runtime_model::health::{Health, HealthStatus};
use runtime_model::ids::ResourceId;
use runtime_model::status::{CheckStatus, Rollback};
use runtime_state::{
    MAX_STORED_RUNS, RunEnding, RunKind, RunRecord, StateSnapshot, StateView, StoreError,
};

use crate::context::RunContext;
use crate::{NodeError, NodeRequest, known_containers, known_health, rollbacks};

/// What `runtime status` shows of a node.
#[derive(Debug)]
pub struct NodeStatus {
    /// The newest apply or undo of each manifest that still manages something. Empty while a run holds the lock.
    pub runs: Vec<RunRecord>,
    /// True if a run was at work during the checks, so that a failure may only be one of its steps.
    pub is_changing: bool,
    pub checks: Vec<CheckStatus>,
    /// The automatic rollbacks that no apply has superseded.
    pub rollbacks: Vec<Rollback>,
}

/// Reads the last runs, and runs each health check.
///
/// # Errors
/// If the state or the policy cannot be used.
pub fn status(request: &NodeRequest) -> Result<NodeStatus, NodeError> {
    let context = RunContext::open(request)?;
    let state = snapshot_unless_locked(request)?;
    let view = state.as_ref().map(StateSnapshot::view);

    let mut runs = Vec::new();
    let mut containers = Vec::new();
    if let Some(view) = view {
        request.require_policy(view)?;
        runs = last_runs(view)?;
        containers = known_containers::stored(request, view)?;
    }
    let newest = view.map(|view| view.runs(None, 1)).transpose()?;
    let stored = known_health::stored(request, view)?;
    // A slow check must not keep an apply out.
    drop(state);

    let mut checks = Vec::new();
    for (_, resource, of_resource) in stored {
        checks.extend(of_resource.into_iter().map(|check| run_check(&context, &resource, check)));
    }
    checks.extend(
        containers.into_iter().filter_map(|stored| known_containers::check(&context.node, stored)),
    );

    let mut is_changing = newest.is_none();
    if !is_changing && checks.iter().any(|check| !check.status.is_healthy()) {
        let state = snapshot_unless_locked(request)?;
        is_changing = state.map(|state| state.view().runs(None, 1)).transpose()? != newest;
    }

    let mut rollbacks = rollbacks::list(&request.state_dir);
    rollbacks.retain(|rollback| {
        !rollback.is_superseded
            && runs.iter().any(|run| run.owner.as_ref() == Some(&rollback.owner))
    });

    Ok(NodeStatus { runs, is_changing, checks, rollbacks })
}

fn snapshot_unless_locked(request: &NodeRequest) -> Result<Option<StateSnapshot>, StoreError> {
    match StateSnapshot::open(&request.location(), &request.scratch) {
        Err(StoreError::Locked { .. }) => Ok(None),
        opened => opened.map(Some),
    }
}

fn last_runs(view: &StateView) -> Result<Vec<RunRecord>, StoreError> {
    let mut runs = Vec::new();
    for owner in view.owners()? {
        let all = view.runs(Some(&owner), MAX_STORED_RUNS)?;
        let is_disowned = all.first().is_some_and(|run| run.kind == RunKind::Disown)
            && view.recorded_components(&owner)?.is_empty();
        runs.extend(all.into_iter().find(|run| {
            !is_disowned
                && matches!(run.kind, RunKind::Apply | RunKind::Undo)
                && run.ending != Some(RunEnding::Refused)
        }));
    }
    Ok(runs)
}

fn run_check(context: &RunContext, resource: &ResourceId, check: Health) -> CheckStatus {
    let (status, message) = match context.policy.health_check_refusal(resource, &check) {
        Some(refusal) => {
            let advice = refusal.rule.map_or("", |_| "; `runtime policy suggest` prints the rule");
            (HealthStatus::Warning, Some(format!("not run: {}{advice}", refusal.reason)))
        }
        None => {
            // Further tries wait for a service that starts, and would hide one that fails half of the time.
            let found = crate::apply::health::check(&context.node, &Health { tries: 1, ..check });
            (found.status, found.message)
        }
    };
    CheckStatus { resource: resource.clone(), status, message }
}
