//! Refreshes a resource after a change of something that it subscribes to.
//!
//! The transaction that writes an intent also records the refreshes that it may cause. The
//! transaction that settles a refresh also closes its obligations. Neither a failure nor a crash
//! can lose a refresh.

use std::collections::BTreeSet;

use runtime_engine::{
    ApplyOutcome, Attempt, CheckResult, InSyncReading, LifecycleContext, OperationReason,
};
use runtime_model::canonical::CanonicalJson;
use runtime_model::ids::ResourceId;
use runtime_model::report::{Action, Refresh, RefreshEnding, ReportedPhase, RunMode};
use runtime_state::journal::{
    CloseReason, IntentOperation, IntentOutcome, JournalError, OpenObligation, Settlement,
};
use serde_json::Value as Json;

use super::ResourceTurn;
use crate::apply::gate::open_gate;
use crate::apply::verdict::{self, FailureVerdict};
use crate::ending::Ending;

/// A refresh that has run, and has left the object in its desired state.
struct Refreshed {
    /// True if nothing had to change on the node.
    unchanged: bool,
    output: Option<String>,
    /// `None` if the module returned none.
    outputs: Option<Json>,
    observed: Option<CanonicalJson>,
}

impl ResourceTurn<'_> {
    /// Returns the refreshes that the resource owes, oldest first.
    pub(super) async fn owed_refreshes(&self) -> Result<Vec<OpenObligation>, JournalError> {
        if self.is_replacement || !self.run.subscriptions.may_owe_refresh(self.resolved.id()) {
            return Ok(Vec::new());
        }
        self.run.journal().owed(&self.run.owner, self.resolved.id()).await
    }

    /// Refreshes a resource that is already in its desired state.
    pub(super) async fn refresh_in_sync(
        &mut self,
        attempt: &mut Attempt,
        refreshable: bool,
        context: LifecycleContext,
    ) -> Result<Ending, JournalError> {
        if self.run.mode == RunMode::Noop {
            let because_of = self.run.subscriptions.planned_refresh_sources(self.resolved.id());
            if because_of.is_empty() {
                return Ok(Ending::Unchanged);
            }
            let ending = if refreshable { RefreshEnding::Would } else { RefreshEnding::Suppressed };
            self.report.refresh = Some(Refresh { because_of, ending });
            if !refreshable {
                return Ok(Ending::Unchanged);
            }

            if self.is_command() {
                self.report.irreversible = self.irreversibility_reason(Action::Unchanged);
            }
            return Ok(Ending::Planned);
        }

        let owed = self.owed_refreshes().await?;

        if owed.is_empty() {
            return Ok(Ending::Unchanged);
        }
        let of_refresh = self.refresh_or_close(attempt, owed, refreshable, context).await?;
        Ok(of_refresh.unwrap_or(Ending::Unchanged))
    }

    /// Refreshes a resource after a change that did not have the effect of a refresh. Returns `None` if no refresh has run.
    pub(super) async fn refresh_after_change(
        &mut self,
        attempt: &mut Attempt,
        owed: Vec<OpenObligation>,
        context: LifecycleContext,
    ) -> Result<Option<Ending>, JournalError> {
        match attempt.check(&self.resolved.desired, &context).await {
            Ok(CheckResult::InSync(reading)) => {
                self.refresh_or_close(attempt, owed, reading.refreshable, context).await
            }
            // The change was just verified, so something else modified the object. The next run
            // reports it.
            Ok(_) => Ok(None),
            Err(error) => Ok(Some(self.failed_call(ReportedPhase::Refresh, error, attempt).into())),
        }
    }

    async fn refresh_or_close(
        &mut self,
        attempt: &mut Attempt,
        owed: Vec<OpenObligation>,
        refreshable: bool,
        context: LifecycleContext,
    ) -> Result<Option<Ending>, JournalError> {
        if self.resolved.accepts_refresh() && refreshable {
            return self.refresh(attempt, owed, context).await;
        }
        self.close_without_refresh(&owed)?;
        Ok(None)
    }

    /// Closes obligations that require no refresh of this resource.
    fn close_without_refresh(&mut self, owed: &[OpenObligation]) -> Result<(), JournalError> {
        let closing = if self.resolved.accepts_refresh() {
            CloseReason::Suppressed
        } else {
            CloseReason::Orphaned
        };
        owed.iter().try_for_each(|owed| self.run.journal().close(owed.obligation, closing))?;
        self.note_refresh(owed, RefreshEnding::Suppressed);
        Ok(())
    }

    /// Returns `None` if the module has found nothing to refresh.
    async fn refresh(
        &mut self,
        attempt: &mut Attempt,
        owed: Vec<OpenObligation>,
        mut context: LifecycleContext,
    ) -> Result<Option<Ending>, JournalError> {
        if let Some(verdict) = self.last_objection(attempt, &context).await? {
            return Ok(Some(verdict.into()));
        }

        context.reason = Some(OperationReason::Refresh);
        context.changed = owed.iter().map(|owed| owed.because_of.clone()).collect();
        self.run.request_reboot(self.resolved, false);

        let token = self.run.journal().intend(self.new_intent(IntentOperation::Refresh)).await?;
        context.staging_name = Some(token.staging_name().to_string());
        open_gate(attempt.host(), &token);

        attempt.host().begin_refresh(context.changed.iter().map(ToString::to_string).collect());
        let result = self.refresh_and_check(attempt, &context).await;
        if matches!(result, Ok(Some(_))) {
            self.record_left_object(attempt, self.found_id.as_deref(), None);
        }
        self.created.paths.extend(attempt.host().end_change());

        let settlement = |ending, record, closing| {
            let closes = owed.iter().map(|owed| (owed.obligation, closing)).collect();
            Settlement { ending, record, detail: None, closes }
        };

        match result {
            Ok(Some(Refreshed { unchanged, output, outputs, observed })) => {
                let (ending, of_intent) = self.note_success(unchanged);
                self.inform(output);
                self.note_refresh(&owed, RefreshEnding::Refreshed);
                self.outputs =
                    outputs.or(self.outputs.take()).or_else(|| self.recorded()?.outputs.clone());

                let record = self.record_after(&ending, self.outputs.clone(), observed);
                let settlement = settlement(of_intent, Some(record), CloseReason::Refreshed);
                self.run.journal().settle(token, settlement)?;
                Ok(Some(ending))
            }
            Ok(None) => {
                self.note_refresh(&owed, RefreshEnding::Suppressed);
                let settlement =
                    settlement(IntentOutcome::NotStarted, None, CloseReason::Suppressed);
                self.run.journal().settle(token, settlement)?;
                Ok(None)
            }
            Err(verdict) => self.settle_failure(token, verdict).map(Some),
        }
    }

    async fn refresh_and_check(
        &self,
        attempt: &mut Attempt,
        context: &LifecycleContext,
    ) -> Result<Option<Refreshed>, FailureVerdict> {
        let refreshed = attempt.refresh(&self.resolved.desired, context).await;
        let ApplyOutcome { executed, unchanged, output, outputs, .. } =
            self.answer_of(ReportedPhase::Refresh, refreshed, attempt)?;
        if !executed && !attempt.host().may_have_changed() {
            return Ok(None);
        }
        let unchanged = unchanged && self.can_be_unchanged(attempt);

        let checked = attempt.check(&self.resolved.desired, context).await;
        let reading = match self.answer_of(ReportedPhase::Verify, checked, attempt)? {
            // A shared action alone is no difference: systemd wants a reload while another resource enables its unit.
            CheckResult::NeedsApply(needed)
                if !needed.changes.is_empty() || needed.prerequisite.is_none() =>
            {
                return Err(verdict::diverged_after_refresh(self.module(), &needed.changes));
            }
            CheckResult::InSync(reading) => reading,
            _ => InSyncReading::default(),
        };

        let outputs = reading.outputs.or(outputs);
        Ok(Some(Refreshed { unchanged, output, outputs, observed: reading.observed }))
    }

    /// In a dry run (noop), reports the refresh that would follow the change.
    pub(super) fn report_planned_refresh(&mut self, handled: bool) {
        let because_of = self.run.subscriptions.planned_refresh_sources(self.resolved.id());
        if !because_of.is_empty() {
            let ending = if handled { RefreshEnding::Handled } else { RefreshEnding::Would };
            self.report.refresh = Some(Refresh { because_of, ending });
        }
    }

    pub(super) fn note_refresh(&mut self, owed: &[OpenObligation], ending: RefreshEnding) {
        let because_of: BTreeSet<&ResourceId> = owed.iter().map(|owed| &owed.because_of).collect();
        self.report.refresh =
            Some(Refresh { because_of: because_of.into_iter().cloned().collect(), ending });
    }

    /// Reports the obligations that stay open because the resource ended before its refresh.
    pub(super) async fn report_open_obligations(&mut self) -> Result<(), JournalError> {
        if self.report.refresh.is_some() || self.run.mode == RunMode::Noop {
            return Ok(());
        }
        let owed = self.owed_refreshes().await?;
        if !owed.is_empty() {
            self.note_refresh(&owed, RefreshEnding::Owed);
        }
        Ok(())
    }
}
