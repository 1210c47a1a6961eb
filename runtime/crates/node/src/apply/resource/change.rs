//! Changes one resource: writes the intent, calls the module, verifies the result and settles the
//! intent.

use std::time::Instant;

use runtime_engine::{Attempt, AttemptError, GuestChange, LifecycleContext, Verification};
use runtime_model::canonical::CanonicalJson;
use runtime_model::report::{Action, EffectClass, Outcome, RefreshEnding, ReportedPhase};
use runtime_state::journal::{
    CloseReason, IntentOperation, IntentOutcome, IntentToken, JournalError, NewIntent, Settlement,
};
use serde_json::Value as Json;

use super::ResourceTurn;
use crate::apply::gate::open_gate;
use crate::apply::{journal_action, verdict};

/// Result of a change.
enum ChangeResult {
    Converged {
        outputs: Option<Json>,
        observed: Option<CanonicalJson>,
        /// True if the change had the effect of a refresh.
        handled_refresh: bool,
        /// True if nothing had to change on the node.
        unchanged: bool,
        output: Option<String>,
    },
    NotConverged(Vec<GuestChange>),
    /// The host denied a change, and the module ignored the denial.
    Denied(ReportedPhase),
    Failed(ReportedPhase, AttemptError),
}

impl ResourceTurn<'_> {
    pub(super) async fn change(
        &mut self,
        attempt: &mut Attempt,
        mut reason: LifecycleContext,
    ) -> Result<(), JournalError> {
        if !self.may_change(attempt, &reason).await? || !self.prepare_deletion() {
            return Ok(());
        }
        self.note_missing_parts().await;
        self.note_earlier_group();
        // Read before the change, which can only handle the refreshes that are owed by then.
        let owed = self.owed_refreshes().await?;
        let operation = IntentOperation::Converge(journal_action(self.report.action));
        self.run.request_reboot(self.resolved, self.needs_reboot);
        let token = self.run.journal().intend(self.new_intent(operation)).await?;
        reason.staging_name = Some(token.staging_name().to_string());
        // The gate opens only once the intent is on disk, so that recovery finds an interrupted
        // change.
        open_gate(attempt.host(), &token);
        for unit in &self.row.subscribed_units {
            attempt.host().record_subscriber(unit);
        }
        let module = self.resolved.module();
        if self.report.action == Action::Delete
            && module.is_builtin()
            && !module.description().rights.is_empty()
        {
            attempt.host().record_revoker();
        }
        let result = self.apply_and_verify(attempt, &reason).await;
        if matches!(result, ChangeResult::Converged { .. }) {
            attempt.host().record_declared_state(self.resolved.desired.text());
        }
        self.created_paths.extend(attempt.host().end_change());
        let handled = matches!(result, ChangeResult::Converged { handled_refresh: true, .. });
        let closes = if handled {
            owed.iter().map(|owed| (owed.obligation, CloseReason::Handled)).collect()
        } else {
            Vec::new()
        };
        self.settle(token, result, closes, attempt)?;
        let changed_nothing = self
            .report
            .failure
            .as_ref()
            .is_some_and(|failure| failure.effect == EffectClass::BeforeChange);
        self.has_obstacle = changed_nothing && self.report.outcome == Outcome::Failed;
        let creates = matches!(self.report.action, Action::Create | Action::Replace);
        if creates && self.has_object_rules() && self.report.failure.is_some() && !changed_nothing {
            self.started = Instant::now();
            self.record_if_intended(self.resolved.desired_with_provider.clone(), true).await?;
        }
        if let Some(reason) = attempt.host().still_at_work() {
            self.report.outcome = Outcome::Unresolved;
            self.report.reason = Some(reason.to_owned());
            self.report.failure = None;
        }
        if !matches!(self.report.outcome, Outcome::Changed | Outcome::Unchanged) || owed.is_empty()
        {
            return Ok(());
        }
        if handled {
            self.note_refresh(&owed, RefreshEnding::Handled);
            return Ok(());
        }
        reason.staging_name = None;
        self.refresh_after_change(attempt, owed, reason).await
    }

    async fn apply_and_verify(
        &mut self,
        attempt: &mut Attempt,
        reason: &LifecycleContext,
    ) -> ChangeResult {
        let outcome = match attempt.apply(reason).await {
            Ok(outcome) => outcome,
            Err(error) => return ChangeResult::Failed(ReportedPhase::Apply, error),
        };
        if attempt.host().denied_change().is_some() {
            return ChangeResult::Denied(ReportedPhase::Apply);
        }
        match attempt.verify(reason).await {
            Ok(_) if attempt.host().denied_change().is_some() => {
                ChangeResult::Denied(ReportedPhase::Verify)
            }
            Ok(Verification::Converged(observed)) => {
                match self.check_id(outcome.outputs.as_ref()) {
                    Ok(()) => ChangeResult::Converged {
                        outputs: outcome.outputs,
                        observed,
                        handled_refresh: outcome.handled_refresh,
                        unchanged: outcome.unchanged,
                        output: outcome.output,
                    },
                    Err(error) => ChangeResult::Failed(ReportedPhase::Apply, error.into()),
                }
            }
            Ok(Verification::NotConverged(changes)) => ChangeResult::NotConverged(changes),
            Err(error) => ChangeResult::Failed(ReportedPhase::Verify, error),
        }
    }

    fn settle(
        &mut self,
        token: IntentToken,
        result: ChangeResult,
        closes: Vec<(i64, CloseReason)>,
        attempt: &mut Attempt,
    ) -> Result<(), JournalError> {
        let settlement = match result {
            ChangeResult::Converged { outputs, observed, unchanged, output, .. } => {
                let ending = self.report_success(unchanged);
                self.report.log.extend(output);
                self.outputs.clone_from(&outputs);
                // The earlier record of an undeclared object stays until the run forgets it.
                let record = (!self.resolved.is_removal() || self.is_replacement)
                    .then(|| self.record(outputs, observed));
                self.new_record.clone_from(&record);
                Settlement { ending, record, detail: None, closes }
            }
            ChangeResult::NotConverged(changes) => {
                self.fail(verdict::not_converged(self.module(), &changes));
                self.failed_settlement()
            }
            ChangeResult::Denied(phase) => {
                self.fail_denied(phase, attempt);
                self.failed_settlement()
            }
            ChangeResult::Failed(phase, error) => {
                self.fail_call(phase, error, attempt);
                self.failed_settlement()
            }
        };
        self.run.journal().settle(token, settlement)
    }

    /// Reports a change that succeeded, or found that nothing had to change. In the second case,
    /// the returned ending drops the refreshes that the change would have caused.
    pub(super) fn report_success(&mut self, unchanged: bool) -> IntentOutcome {
        if !unchanged {
            self.report.outcome = Outcome::Changed;
            return IntentOutcome::Done;
        }
        (self.report.outcome, self.report.action) = (Outcome::Unchanged, Action::Unchanged);
        self.report.changes.clear();
        IntentOutcome::NotStarted
    }

    pub(super) fn failed_settlement(&self) -> Settlement {
        let failure = self.report.failure.as_ref().expect("a failed resource has a failure");
        let mut detail = failure.message.clone();
        self.run.node.known_secrets().mask(&mut detail);
        Settlement {
            ending: failure.effect.into(),
            record: None,
            detail: Some(detail),
            closes: Vec::new(),
        }
    }

    pub(super) fn new_intent(&self, operation: IntentOperation) -> NewIntent {
        // A shared action changes no object of this resource, so it causes no refresh.
        let changes = !matches!(operation, IntentOperation::Perform(_));
        NewIntent {
            owner: self.run.owner.clone(),
            resource: self.resolved.id().clone(),
            component: self.resolved.module().digest(),
            schema_version: self.resolved.module().description().schema_version,
            desired: self.resolved.desired_with_provider.text().to_owned(),
            operation,
            subscribers: if changes {
                self.run.subscriptions.subscribers(self.resolved.id())
            } else {
                Vec::new()
            },
            cgroup: self.group.as_ref().map(|group| group.path().to_owned()),
        }
    }
}
