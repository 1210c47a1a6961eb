//! Shared actions that must precede a change, such as an update of the package index. Each is
//! performed once for all resources that request it, with an intent on disk first.
//!
//! Recovery does not repair a shared action: it has no object and can be repeated. The next check
//! finds out if it is still needed.

use runtime_engine::{Attempt, LifecycleContext};
use runtime_model::report::{Outcome, ReportedPhase, RunMode};
use runtime_state::journal::{IntentOperation, IntentOutcome, JournalError, Settlement};

use super::{AfterCheck, ResourceTurn};
use crate::apply::gate::open_gate;
use crate::apply::verdict;

/// Maximum number of times that one resource can request the same action.
const MAX_REQUESTS_PER_ACTION: usize = 3;

impl ResourceTurn<'_> {
    pub(super) async fn prerequisite(
        &mut self,
        attempt: &mut Attempt,
        action: String,
        mode: RunMode,
        reason: LifecycleContext,
    ) -> Result<AfterCheck, JournalError> {
        if let Some(why) = self.request_denial(&action) {
            self.fail(verdict::unpermitted_action(self.module(), &action, why));
            return Ok(AfterCheck::Finished);
        }
        self.report.prerequisites.push(action.clone());
        if mode == RunMode::Noop {
            self.report.outcome = Outcome::WouldChange;
            self.report_planned_refresh(false);
            return Ok(AfterCheck::Finished);
        }
        self.requested_actions.push(action.clone());
        let run = self.run;
        let Some(mut permit) = run.shared_actions.take(&action, self.last_check_tick).await else {
            return Ok(AfterCheck::CheckAgain);
        };
        if !self.may_change(attempt, &reason).await? {
            return Ok(AfterCheck::Finished);
        }
        let token =
            run.journal().intend(self.new_intent(IntentOperation::Perform(action.clone()))).await?;
        permit.begin();
        open_gate(attempt.host(), &token);
        let performed = attempt.perform(&action, &self.resolved.desired, &reason).await;
        let denied = attempt.host().denied_change().is_some();
        let settlement = match performed {
            Ok(outcome) if !denied => {
                self.report.log.extend(outcome.output);
                Settlement {
                    ending: IntentOutcome::Done,
                    record: None,
                    detail: None,
                    closes: Vec::new(),
                }
            }
            Ok(_) => {
                self.fail_denied(ReportedPhase::Perform, attempt);
                self.failed_settlement()
            }
            Err(error) => {
                self.fail_call(ReportedPhase::Perform, error, attempt);
                self.failed_settlement()
            }
        };
        run.journal().settle(token, settlement)?;
        Ok(if self.report.failure.is_some() {
            AfterCheck::Finished
        } else {
            AfterCheck::CheckAgain
        })
    }

    /// Returns the reason why the resource must not request `action`, or `None` if it may.
    fn request_denial(&self, action: &str) -> Option<&'static str> {
        if !self.resolved.prerequisites().iter().any(|declared| declared == action) {
            return Some("which its `validate` does not list as a prerequisite");
        }
        // Repeats are allowed, because another resource may make the action necessary again. For
        // example, a new repository requires another update of the package index.
        let times = self.requested_actions.iter().filter(|requested| *requested == action).count();
        (times >= MAX_REQUESTS_PER_ACTION).then_some("which has already run for this resource")
    }
}
