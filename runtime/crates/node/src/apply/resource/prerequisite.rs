//! Shared actions that must precede a change, such as an update of the package index. Each is
//! performed once for all resources that request it, with an intent on disk first.
//!
//! Recovery does not repair a shared action: it has no object and can be repeated. The next check
//! finds out if it is still needed.

use runtime_engine::{Attempt, LifecycleContext, Provider};
use runtime_model::report::{ReportedPhase, RunMode};
use runtime_state::journal::{IntentOperation, IntentOutcome, JournalError, Settlement};

use super::{AfterCheck, ResourceTurn, decide};
use crate::apply::gate::open_gate;
use crate::ending::Ending;

impl ResourceTurn<'_> {
    /// `checked_at` is the time just before the check that has asked for the action.
    pub(super) async fn prerequisite(
        &mut self,
        attempt: &mut Attempt,
        action: String,
        context: LifecycleContext,
        checked_at: u64,
    ) -> Result<AfterCheck, JournalError> {
        let run = self.run;
        let declared = self.resolved.prerequisites();
        if let Some(verdict) =
            decide::refusal_of_action(self.module(), &action, declared, &self.requested_actions)
        {
            return Ok(verdict.into());
        }

        self.report.prerequisites.push(action.clone());
        if run.mode == RunMode::Noop {
            self.report_planned_refresh(false);
            return Ok(Ending::Planned.into());
        }

        // Another resource may have performed the action since the check.
        self.requested_actions.push(action.clone());
        let key = self.key_of_action(&action);
        let Some(mut permit) = run.shared_actions.take(&key, checked_at).await else {
            return Ok(AfterCheck::CheckAgain);
        };
        if let Some(verdict) = self.last_objection(attempt, &context).await? {
            return Ok(verdict.into());
        }

        let intent = self.new_intent(IntentOperation::Perform(action.clone()));
        let token = run.journal().intend(intent).await?;
        permit.begin();
        open_gate(attempt.host(), &token);
        let performed = attempt.perform(&action, &self.resolved.desired, &context).await;

        match self.answer_of(ReportedPhase::Perform, performed, attempt) {
            Ok(outcome) => {
                self.inform(outcome.output);
                let ending = IntentOutcome::Done;
                let settlement =
                    Settlement { ending, record: None, detail: None, closes: Vec::new() };
                run.journal().settle(token, settlement)?;
                Ok(AfterCheck::CheckAgain)
            }
            Err(verdict) => Ok(self.settle_failure(token, verdict)?.into()),
        }
    }

    /// Returns the name under which resources share `action`. A foreign module could only pretend to
    /// perform it, so it shares its actions only within its type.
    fn key_of_action(&self, action: &str) -> String {
        let provider = self.resolved.provider.as_deref().map(|resolved| &resolved.provider);
        if self.resolved.module().is_builtin() && provider.is_none_or(Provider::is_builtin) {
            return action.to_owned();
        }

        let provider = provider.map(|provider| provider.digest().to_string()).unwrap_or_default();
        format!("{} {provider} {action}", self.module())
    }
}
