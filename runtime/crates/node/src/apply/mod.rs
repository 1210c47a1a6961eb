//! Converges the node: checks each resource in graph order, and writes an intent to disk before
//! each change.
//!
//! A dry run (noop) takes the same path but stops after the check of each resource. The desired
//! state comes from `resolve`, and `report` formats the result.

mod approval;
mod denials;
mod forecast;
mod gate;
mod group;
pub(crate) mod health;
mod preview;
mod recover;
mod refusals;
mod rehearsal;
mod resource;
mod rows;
mod run;
mod schedule;
mod secret_fingerprints;
mod shared_actions;
mod subscriptions;
mod verdict;
mod walk;

pub use approval::PlanApproval;
pub use preview::PlannedFiles;
pub use recover::{RecoveryModules, SettledIntents, UnresolvedIntent, recover};
pub use refusals::{hold_back_deletions, may_replace_objects};
pub use rows::{Row, RowJoin};
pub use run::WalkState;
use runtime_model::ids::ResourceId;
use runtime_model::report::{Action, ResourceReport};
pub use subscriptions::Subscriptions;
pub use walk::{WalkOptions, walk};

pub use crate::apply::secret_fingerprints::SecretFingerprints;
pub use crate::apply::shared_actions::SharedActions;

/// Receives the progress of a run, in the order of events.
pub trait RunObserver: Send + Sync {
    /// Called before the first resource, with the number of resources.
    fn run_started(&self, total: usize);

    /// Called when a resource starts. A resource that ends without starting gets no such call.
    fn started(&self, _: &ResourceId) {}

    /// Called when a resource has ended.
    fn resource_finished(&self, report: &ResourceReport);
}

fn journal_action(action: Action) -> runtime_state::journal::IntentAction {
    use runtime_state::journal::IntentAction;
    match action {
        Action::Create => IntentAction::Create,
        Action::Replace => IntentAction::Replace,
        Action::Delete => IntentAction::Delete,
        Action::Update | Action::Unchanged | Action::Skip => IntentAction::Update,
    }
}

/// Runs the validators that have waited for the end of the run. Returns true if all of them pass.
pub(crate) async fn validate_postponed(
    run: &std::sync::Arc<WalkState>,
    reports: &mut [ResourceReport],
) -> bool {
    let mut are_valid = true;
    let postponed = std::mem::take(
        &mut *run.postponed_validations.lock().unwrap_or_else(std::sync::PoisonError::into_inner),
    );

    for report in reports
        .iter_mut()
        .filter(|report| report.outcome == runtime_model::report::Outcome::Changed)
    {
        if let Some(validation) = postponed.get(&report.id) {
            resource::validate_afterwards(run, validation, report).await;
            report.edit_texts(&mut |text| run.node.known_secrets().mask(text));
            are_valid &= report.failure.is_none();
        }
    }

    are_valid
}
