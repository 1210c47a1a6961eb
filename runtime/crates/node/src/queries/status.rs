//! The last runs of a node, and what their health checks say now.

use runtime_model::health::{Health, HealthStatus};
use runtime_model::status::{CheckStatus, Rollback};
use runtime_state::{MAX_STORED_RUNS, RunEnding, RunKind, RunRecord, StateSnapshot};

use crate::context::RunContext;
use crate::{NodeError, NodeRequest, known_health, rollbacks};

/// What `runtime status` shows of a node.
#[derive(Debug)]
pub struct NodeStatus {
    /// The newest apply or undo of each manifest that still manages something.
    pub runs: Vec<RunRecord>,
    pub checks: Vec<CheckStatus>,
    /// The automatic rollbacks that no apply has superseded.
    pub rollbacks: Vec<Rollback>,
}

/// Reads the last runs, and runs each health check.
///
/// # Errors
/// If a run holds the lock, or the state or the policy cannot be used.
pub fn status(request: &NodeRequest) -> Result<NodeStatus, NodeError> {
    let context = RunContext::open(request)?;
    let state = StateSnapshot::open(&request.location(), &request.scratch)?;
    let view = state.view();

    let mut runs = Vec::new();
    request.require_policy(view)?;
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

    let stored = known_health::stored(request, view)?;
    // A slow check must not keep an apply out.
    drop(state);

    let mut results = Vec::new();
    for (_, resource, checks) in stored {
        for check in checks {
            let (status, message) = match context.policy.health_check_refusal(&resource, &check) {
                Some(refusal) => {
                    let advice =
                        refusal.rule.map_or("", |_| "; `runtime policy suggest` prints the rule");
                    (HealthStatus::Warning, Some(format!("not run: {}{advice}", refusal.reason)))
                }
                None => {
                    // Further tries wait for a service that starts, and would hide one that fails half of the time.
                    let found =
                        crate::apply::health::check(&context.node, &Health { tries: 1, ..check });
                    (found.status, found.message)
                }
            };
            results.push(CheckStatus { resource: resource.clone(), status, message });
        }
    }

    let mut rollbacks = rollbacks::list(&request.state_dir);
    rollbacks.retain(|rollback| {
        !rollback.is_superseded
            && runs.iter().any(|run| run.owner.as_ref() == Some(&rollback.owner))
    });

    Ok(NodeStatus { runs, checks: results, rollbacks })
}
