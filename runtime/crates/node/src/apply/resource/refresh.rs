//! Refreshes a resource after a change of something that it subscribes to.
//!
//! The transaction that writes an intent also records the refreshes that it may cause. The
//! transaction that settles a refresh also closes its obligations. Neither a failure nor a crash
//! can lose a refresh.

use std::collections::BTreeSet;

use runtime_engine::{
    Attempt, AttemptError, CheckResult, GuestChange, InSyncReading, LifecycleContext,
    OperationReason,
};
use runtime_model::canonical::CanonicalJson;
use runtime_model::ids::ResourceId;
use runtime_model::report::{Outcome, Refresh, RefreshEnding, ReportedPhase, RunMode};
use runtime_state::journal::{
    CloseReason, IntentOperation, IntentOutcome, JournalError, OpenObligation, Settlement,
};
use serde_json::Value as Json;

use super::ResourceTurn;
use crate::apply::gate::open_gate;
use crate::apply::verdict;

/// Result of a refresh.
enum RefreshResult {
    /// The refresh ran, and the object is still in its desired state. `outputs` is `None` if the
    /// module returned none.
    Done {
        /// True if nothing had to change on the node.
        unchanged: bool,
        output: Option<String>,
        outputs: Option<Json>,
        observed: Option<CanonicalJson>,
    },
    /// There was nothing to refresh.
    NothingToRefresh,
    /// The refresh ran, and the object is no longer in its desired state.
    NotAsDesired(Vec<GuestChange>),
    Denied(ReportedPhase),
    Failed(ReportedPhase, AttemptError),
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
    ) -> Result<(), JournalError> {
        if self.run.mode == RunMode::Noop {
            let because_of = self.run.subscriptions.planned_refresh_sources(self.resolved.id());
            if !because_of.is_empty() {
                let ending =
                    if refreshable { RefreshEnding::Would } else { RefreshEnding::Suppressed };
                self.report.outcome =
                    if refreshable { Outcome::WouldChange } else { Outcome::Unchanged };
                self.report.refresh = Some(Refresh { because_of, ending });
            }
            return Ok(());
        }
        let owed = self.owed_refreshes().await?;
        match (owed.is_empty(), self.resolved.accepts_refresh() && refreshable) {
            (true, _) => Ok(()),
            (false, true) => self.refresh(attempt, owed, context).await,
            (false, false) => self.close_without_refresh(&owed),
        }
    }

    /// Refreshes a resource after a change that did not have the effect of a refresh.
    pub(super) async fn refresh_after_change(
        &mut self,
        attempt: &mut Attempt,
        owed: Vec<OpenObligation>,
        context: LifecycleContext,
    ) -> Result<(), JournalError> {
        match attempt.check(&self.resolved.desired, &context).await {
            Ok(CheckResult::InSync(reading))
                if self.resolved.accepts_refresh() && reading.refreshable =>
            {
                self.refresh(attempt, owed, context).await
            }
            Ok(CheckResult::InSync(_)) => self.close_without_refresh(&owed),
            // The change was just verified, so something else modified the object. The next run
            // reports it.
            Ok(_) => Ok(()),
            Err(error) => {
                self.fail_call(ReportedPhase::Refresh, error, attempt);
                Ok(())
            }
        }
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

    async fn refresh(
        &mut self,
        attempt: &mut Attempt,
        owed: Vec<OpenObligation>,
        mut context: LifecycleContext,
    ) -> Result<(), JournalError> {
        if !self.may_change(attempt, &context).await? {
            return Ok(());
        }
        context.reason = Some(OperationReason::Refresh);
        context.changed = owed.iter().map(|owed| owed.because_of.clone()).collect();
        self.run.request_reboot(self.resolved, false);
        let token = self.run.journal().intend(self.new_intent(IntentOperation::Refresh)).await?;
        context.staging_name = Some(token.staging_name().to_string());
        open_gate(attempt.host(), &token);
        attempt.host().begin_refresh(context.changed.iter().map(ToString::to_string).collect());
        let result = self.refresh_and_check(attempt, &context).await;
        if matches!(result, RefreshResult::Done { .. }) {
            attempt.host().record_declared_state(self.resolved.desired.text());
        }
        self.created_paths.extend(attempt.host().end_change());
        let closed = |closing| owed.iter().map(|owed| (owed.obligation, closing)).collect();
        let settlement = match result {
            RefreshResult::Done { unchanged, output, outputs, observed } => {
                let ending = self.report_success(unchanged);
                self.report.log.extend(output);
                self.note_refresh(&owed, RefreshEnding::Refreshed);
                self.outputs =
                    outputs.or(self.outputs.take()).or_else(|| self.recorded()?.outputs.clone());
                let record = Some(self.record(self.outputs.clone(), observed));
                Settlement { ending, record, detail: None, closes: closed(CloseReason::Refreshed) }
            }
            RefreshResult::NothingToRefresh => {
                self.note_refresh(&owed, RefreshEnding::Suppressed);
                Settlement {
                    ending: IntentOutcome::NotStarted,
                    record: None,
                    detail: None,
                    closes: closed(CloseReason::Suppressed),
                }
            }
            RefreshResult::NotAsDesired(changes) => {
                self.fail(verdict::diverged_after_refresh(self.module(), &changes));
                self.failed_settlement()
            }
            RefreshResult::Denied(phase) => {
                self.fail_denied(phase, attempt);
                self.failed_settlement()
            }
            RefreshResult::Failed(phase, error) => {
                self.fail_call(phase, error, attempt);
                self.failed_settlement()
            }
        };
        self.run.journal().settle(token, settlement)
    }

    async fn refresh_and_check(
        &mut self,
        attempt: &mut Attempt,
        context: &LifecycleContext,
    ) -> RefreshResult {
        let outcome = match attempt.refresh(&self.resolved.desired, context).await {
            Ok(outcome) => outcome,
            Err(error) => return RefreshResult::Failed(ReportedPhase::Refresh, error),
        };
        if attempt.host().denied_change().is_some() {
            return RefreshResult::Denied(ReportedPhase::Refresh);
        }
        if !outcome.executed && !attempt.host().may_have_changed() {
            return RefreshResult::NothingToRefresh;
        }
        let (unchanged, output) = (outcome.unchanged, outcome.output);
        match attempt.check(&self.resolved.desired, context).await {
            Ok(_) if attempt.host().denied_change().is_some() => {
                RefreshResult::Denied(ReportedPhase::Verify)
            }
            // A shared action alone is no difference: systemd wants a reload while another resource enables its unit.
            Ok(CheckResult::NeedsApply(needed))
                if !needed.changes.is_empty() || needed.prerequisite.is_none() =>
            {
                RefreshResult::NotAsDesired(needed.changes)
            }
            Ok(CheckResult::InSync(InSyncReading { outputs, observed, .. })) => {
                RefreshResult::Done {
                    unchanged,
                    output,
                    outputs: outputs.or(outcome.outputs),
                    observed,
                }
            }
            Ok(_) => {
                RefreshResult::Done { unchanged, output, outputs: outcome.outputs, observed: None }
            }
            Err(error) => RefreshResult::Failed(ReportedPhase::Verify, error),
        }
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
