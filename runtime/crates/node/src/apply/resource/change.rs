//! Changes one resource: writes the intent, calls the module, verifies the result and settles the
//! intent.

use std::time::Instant;

use runtime_engine::{Attempt, AttemptError, GuestChange, Reason, Verification};
use runtime_model::canonical::CanonicalJson;
use runtime_model::report::{Action, EffectClass, Outcome, ReportedPhase};
use runtime_state::journal::{Closing, Ending, IntentOperation, IntentToken, Intention, JournalError, Settlement};
use serde_json::Value as Json;

use super::Turn;
use crate::apply::gate::open_gate;
use crate::apply::{denials, journal_action, verdict};

/// Result of a change.
enum Applied {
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

impl Turn<'_> {
    pub(super) async fn change(&mut self, attempt: &mut Attempt, mut reason: Reason) -> Result<(), JournalError> {
        if !self.may_change(attempt, &reason).await? || !self.await_confirmation() || !self.prepare_deletion() {
            return Ok(());
        }
        self.note_missing_parts().await;
        self.note_earlier_group();
        let owed = self.owed().await?;
        let operation = IntentOperation::Converge(journal_action(self.report.action));
        let token = self.run.journal().intend(self.intention(operation)).await?;
        reason.staging_name = Some(token.staging_name().to_string());
        open_gate(attempt.host(), &token);
        let applied = self.apply_and_verify(attempt, &reason).await;
        self.created_paths.extend(attempt.host().end_change());
        let handled = matches!(applied, Applied::Converged { handled_refresh: true, .. });
        let closes = if handled { owed.iter().map(|owed| (owed.obligation, Closing::Handled)).collect() } else { Vec::new() };
        self.settle(token, applied, closes, attempt)?;
        let changed_nothing = self.report.failure.as_ref().is_some_and(|failure| failure.effect == EffectClass::BeforeChange);
        self.has_obstacle = changed_nothing && self.report.outcome == Outcome::Failed;
        let creates = matches!(self.report.action, Action::Create | Action::Replace);
        if creates && self.has_rules() && self.report.failure.is_some() && !changed_nothing {
            self.started = Instant::now();
            self.record_if_created(self.ready.managed.clone()).await?;
        }
        if let Some(reason) = attempt.host().still_at_work() {
            self.report.outcome = Outcome::Unresolved;
            self.report.reason = Some(reason.to_owned());
            self.report.failure = None;
        }
        if !matches!(self.report.outcome, Outcome::Changed | Outcome::Unchanged) || owed.is_empty() {
            return Ok(());
        }
        if handled {
            self.note_handled(&owed);
            return Ok(());
        }
        reason.staging_name = None;
        self.refresh_after_change(attempt, owed, reason).await
    }

    async fn apply_and_verify(&mut self, attempt: &mut Attempt, reason: &Reason) -> Applied {
        let outcome = match attempt.apply(reason).await {
            Ok(outcome) => outcome,
            Err(error) => return Applied::Failed(ReportedPhase::Apply, error),
        };
        if attempt.host().denied_change().is_some() {
            return Applied::Denied(ReportedPhase::Apply);
        }
        match attempt.verify(reason).await {
            Ok(_) if attempt.host().denied_change().is_some() => Applied::Denied(ReportedPhase::Verify),
            Ok(Verification::Converged(observed)) => match self.check_id(outcome.outputs.as_ref()) {
                Ok(()) => Applied::Converged {
                    outputs: outcome.outputs,
                    observed,
                    handled_refresh: outcome.handled_refresh,
                    unchanged: outcome.unchanged,
                    output: outcome.output,
                },
                Err(error) => Applied::Failed(ReportedPhase::Apply, error.into()),
            },
            Ok(Verification::NotConverged(changes)) => Applied::NotConverged(changes),
            Err(error) => Applied::Failed(ReportedPhase::Verify, error),
        }
    }

    fn settle(
        &mut self,
        token: IntentToken,
        applied: Applied,
        closes: Vec<(i64, Closing)>,
        attempt: &mut Attempt,
    ) -> Result<(), JournalError> {
        let settlement = match applied {
            Applied::Converged { outputs, observed, unchanged, output, .. } => {
                let ending = self.end_well(unchanged);
                self.report.log.extend(output);
                self.outputs.clone_from(&outputs);
                // The earlier record of an undeclared object stays until the run forgets it.
                let record = (!self.ready.is_removal() || self.is_replacement).then(|| self.record(outputs, observed));
                self.new_record.clone_from(&record);
                Settlement { ending, record, detail: None, closes }
            }
            Applied::NotConverged(changes) => {
                self.fail(verdict::not_converged(self.module(), &changes));
                self.failed_settlement()
            }
            Applied::Denied(phase) => {
                let seen = denials::of(attempt);
                self.fail(verdict::of_denial(self.module(), phase, &seen));
                self.failed_settlement()
            }
            Applied::Failed(phase, error) => {
                self.fail_call(phase, error, attempt);
                self.failed_settlement()
            }
        };
        self.run.journal().settle(token, settlement)
    }

    /// Reports a change that succeeded, or found that nothing had to change. In the second case, the
    /// returned ending drops the refreshes that the change would have caused.
    pub(super) fn end_well(&mut self, unchanged: bool) -> Ending {
        if !unchanged {
            self.report.outcome = Outcome::Changed;
            return Ending::Done;
        }
        (self.report.outcome, self.report.action) = (Outcome::Unchanged, Action::Unchanged);
        self.report.changes.clear();
        Ending::NotStarted
    }

    pub(super) fn failed_settlement(&self) -> Settlement {
        let failure = self.report.failure.as_ref().expect("a failed resource has a failure");
        let detail = Some(failure.message.clone());
        Settlement { ending: failure.effect.into(), record: None, detail, closes: Vec::new() }
    }

    pub(super) fn intention(&self, operation: IntentOperation) -> Intention {
        // A shared action changes no object of this resource, so it causes no refresh.
        let changes = !matches!(operation, IntentOperation::Perform(_));
        Intention {
            owner: self.run.owner.clone(),
            resource: self.ready.id().clone(),
            component: self.ready.module().digest(),
            schema_version: self.ready.module().description().schema_version,
            desired: self.ready.managed.text().to_owned(),
            operation,
            subscribers: if changes { self.run.subscriptions.subscribers(self.ready.id()) } else { Vec::new() },
            cgroup: self.group.as_ref().map(|group| group.path().to_owned()),
        }
    }
}
