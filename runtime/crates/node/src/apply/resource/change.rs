//! Changes one resource: writes the intent, calls the module, verifies the result and settles the
//! intent.

use std::time::Instant;

use host_functions::undo::{ChangeKind, ChangeRecord};
use runtime_engine::{ApplyOutcome, Attempt, AttemptError, LifecycleContext, Verification};
use runtime_model::canonical::CanonicalJson;
use runtime_model::report::{Action, EffectClass, RefreshEnding, ReportedPhase};
use runtime_state::journal::{
    CloseReason, IntentOperation, IntentOutcome, IntentToken, JournalError, NewIntent,
    OpenObligation, Settlement,
};

use super::ResourceTurn;
use super::decide::Conclusion;
use crate::apply::gate::open_gate;
use crate::apply::verdict::FailureVerdict;
use crate::apply::{journal_action, verdict};
use crate::ending::Ending;
use crate::undo::{UNOBSERVED, UNVERIFIED, digest_of_observed};

/// A change that the module has made and verified.
struct Converged {
    outcome: ApplyOutcome,
    observed: Option<CanonicalJson>,
}

impl ResourceTurn<'_> {
    pub(super) async fn change(
        &mut self,
        attempt: &mut Attempt,
        mut context: LifecycleContext,
        needs_reboot: bool,
    ) -> Result<Conclusion, JournalError> {
        if let Some(verdict) = self.last_objection(attempt, &context).await? {
            return Ok(verdict.into());
        }
        if let Err(stuck) = self.prepare_deletion() {
            return Ok(stuck.into());
        }

        self.note_missing_parts().await;
        self.note_earlier_group();
        // Read before the change, which can only handle the refreshes that are owed by then.
        let owed = self.owed_refreshes().await?;

        let operation = IntentOperation::Converge(journal_action(self.report.action));
        self.run.request_reboot(self.resolved, needs_reboot);
        let is_newly_listed = self.list_before_change()?;
        let token = self.run.journal().intend(self.new_intent(operation)).await?;
        context.staging_name = Some(token.staging_name().to_string());
        // The gate opens only once the intent is on disk, so that recovery finds an interrupted
        // change.
        open_gate(attempt.host(), &token);

        self.record_for_undo(attempt);
        let result = self.apply_and_verify(attempt, &context).await;
        self.created.paths.extend(attempt.host().end_change());

        let is_handled = result.as_ref().is_ok_and(|converged| converged.outcome.handled_refresh);
        let handled = if is_handled { owed.as_slice() } else { &[] };
        let conclusion = match result {
            Ok(converged) => self.settle_success(token, converged, handled)?.into(),
            Err(verdict) => {
                // A second turn would hide a denial that the module has not admitted.
                let was_denied = attempt.host().denied_change().is_some();
                let has_changed_nothing = verdict.failure.effect == EffectClass::BeforeChange;
                let conclusion = self.settle_failed_change(token, verdict).await?;
                let was_refused = attempt.host().has_only_refused_requests();
                if is_newly_listed
                    && (has_changed_nothing || (was_refused && self.is_still_missing().await))
                {
                    self.list_as_deleted()?;
                }
                Conclusion { has_obstacle: conclusion.has_obstacle && !was_denied, ..conclusion }
            }
        };
        if let Some(reason) = attempt.host().still_at_work() {
            return Ok(Conclusion { ending: Ending::Unresolved(reason.to_owned()), ..conclusion });
        }

        if conclusion.ending.failure().is_some() || owed.is_empty() {
            return Ok(conclusion);
        }

        if is_handled {
            self.note_refresh(&owed, RefreshEnding::Handled);
            return Ok(conclusion);
        }

        context.staging_name = None;
        let of_refresh = self.refresh_after_change(attempt, owed, context).await?;
        Ok(of_refresh.map_or(conclusion, Conclusion::from))
    }

    /// Records what an undo must know about the resource, besides the states of its objects.
    fn record_for_undo(&self, attempt: &mut Attempt) {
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
    }

    /// Records the object of a foreign module as its change has left it, so that an undo can compare it.
    pub(super) fn record_left_object(
        &self,
        attempt: &mut Attempt,
        stable_id: Option<&str>,
        observed: Option<String>,
    ) {
        if self.resolved.admitted().grant.builtin {
            return;
        }

        let claims = self.resolved.claims();
        attempt.host().record_declared_state(ChangeRecord {
            desired: self.resolved.desired.text(),
            stable_id,
            observed,
            claims: claims.map(|claim| (claim.domain.clone(), claim.key.to_string())).collect(),
            change: match self.report.action {
                Action::Create => ChangeKind::Creation,
                Action::Delete => ChangeKind::Deletion,
                _ => ChangeKind::Update,
            },
        });
    }

    async fn apply_and_verify(
        &self,
        attempt: &mut Attempt,
        context: &LifecycleContext,
    ) -> Result<Converged, FailureVerdict> {
        let applied = attempt.apply(context).await;
        let outcome = self.answer_of(ReportedPhase::Apply, applied, attempt).and_then(|outcome| {
            self.check_id(outcome.outputs.as_ref())
                .map_err(|error| self.failed_call(ReportedPhase::Apply, error.into(), attempt))?;
            Ok(outcome)
        });

        // The steps of the undo may be on record already, so it must compare the object even after a failure.
        let outputs = outcome.as_ref().ok().and_then(|outcome| outcome.outputs.as_ref());
        let id = outputs.and_then(|outputs| self.stable_id_in(outputs)).map(str::to_owned);
        // An undo would delete an object that was there before. It keeps one without an id, whose change is not verified.
        let is_found_again = self.has_found_again(outputs);
        let id = if is_found_again { None } else { id.as_deref() };
        let is_deletion = self.report.action == Action::Delete;
        self.record_left_object(attempt, id, (!is_deletion).then(|| UNVERIFIED.to_owned()));
        let mut outcome = outcome?;
        outcome.unchanged &= self.can_be_unchanged(attempt);

        let verified = attempt.verify(context).await;
        let observed = match self.answer_of(ReportedPhase::Verify, verified, attempt)? {
            Verification::Converged(observed) => observed,
            Verification::NotConverged(changes) => {
                return Err(verdict::not_converged(self.module(), &changes));
            }
        };

        if !is_found_again {
            let digest = observed.as_ref().map_or(UNOBSERVED.to_owned(), digest_of_observed);
            self.record_left_object(attempt, id, Some(digest));
        }
        Ok(Converged { outcome, observed })
    }

    /// Returns false if the host has let a foreign module make a change.
    pub(super) fn can_be_unchanged(&self, attempt: &mut Attempt) -> bool {
        self.resolved.admitted().grant.builtin || !attempt.host().may_have_changed()
    }

    /// Returns the answer of a call that may change the node. No answer counts after the host has denied a change.
    pub(super) fn answer_of<T>(
        &self,
        phase: ReportedPhase,
        result: Result<T, AttemptError>,
        attempt: &mut Attempt,
    ) -> Result<T, FailureVerdict> {
        match result {
            Err(error) => Err(self.failed_call(phase, error, attempt)),
            Ok(_) if attempt.host().denied_change().is_some() => {
                Err(self.ignored_denial(phase, attempt))
            }
            Ok(answer) => Ok(answer),
        }
    }

    /// `handled` are the refreshes whose effect the change has had.
    fn settle_success(
        &mut self,
        token: IntentToken,
        Converged { outcome, observed }: Converged,
        handled: &[OpenObligation],
    ) -> Result<Ending, JournalError> {
        let (ending, of_intent) = self.note_success(outcome.unchanged);
        self.inform(outcome.output);
        self.outputs.clone_from(&outcome.outputs);

        // The earlier record of an undeclared object stays until the run forgets it.
        let record = (!self.resolved.is_removal() || self.is_replacement)
            .then(|| self.record_after(&ending, outcome.outputs, observed));
        self.new_record.clone_from(&record);
        match &record {
            Some(record) if !self.is_absent() => self.list_after_success(&record.removal)?,
            _ => self.list_as_deleted()?,
        }

        let closes = handled.iter().map(|owed| (owed.obligation, CloseReason::Handled)).collect();
        let settlement = Settlement { ending: of_intent, record, detail: None, closes };
        self.run.journal().settle(token, settlement)?;
        Ok(ending)
    }

    async fn settle_failed_change(
        &mut self,
        token: IntentToken,
        verdict: FailureVerdict,
    ) -> Result<Conclusion, JournalError> {
        let has_changed_nothing = verdict.failure.effect == EffectClass::BeforeChange;
        let ending = self.settle_failure(token, verdict)?;
        if has_changed_nothing {
            return Ok(Conclusion::at_obstacle(ending, self.run.mode));
        }

        if matches!(self.report.action, Action::Create | Action::Replace) && self.has_object_rules()
        {
            self.started = Instant::now();
            // A server also refuses a creation because somebody else was faster.
            let is_created = self.resolved.admitted().grant.builtin;
            self.record_if_intended(self.resolved.desired_with_provider.clone(), is_created)
                .await?;
        }
        Ok(ending.into())
    }

    /// Returns the endings of the resource and of its intent, after a change that has succeeded or has found that nothing
    /// had to change. In the second case, the intent drops the refreshes that the change would have caused.
    pub(super) fn note_success(&mut self, unchanged: bool) -> (Ending, IntentOutcome) {
        if !unchanged {
            return (Ending::Changed, IntentOutcome::Done);
        }
        self.note_no_change();
        (Ending::Unchanged, IntentOutcome::NotStarted)
    }

    pub(super) fn settle_failure(
        &self,
        token: IntentToken,
        verdict: FailureVerdict,
    ) -> Result<Ending, JournalError> {
        let mut detail = verdict.failure.message.clone();
        self.run.node.known_secrets().mask(&mut detail);

        let settlement = Settlement {
            ending: verdict.failure.effect.into(),
            record: None,
            detail: Some(detail),
            closes: Vec::new(),
        };
        self.run.journal().settle(token, settlement)?;
        Ok(verdict.into())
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
