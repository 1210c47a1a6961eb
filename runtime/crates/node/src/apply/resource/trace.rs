//! Repeats the host calls of an earlier check instead of the check itself.

use std::time::Instant;

use host_functions::trace::Trace;
use runtime_engine::{
    Attempt, AttemptError, CheckResult, InSyncReading, LifecycleContext, milliseconds_left,
};
use runtime_model::report::RunMode;
use runtime_state::journal::{JournalError, ResourceRecord};

use super::ResourceTurn;
use crate::apply::WalkState;
use crate::resolve::ResolvedResource;
use crate::traces::CheckTrace;

/// Returns the new trace if a check would find nothing to do: it has the same arguments as in an
/// earlier run, and its host calls still give the same answers.
pub(in crate::apply) fn repeated_check(
    run: &WalkState,
    resolved: &ResolvedResource,
    started: Instant,
) -> Option<CheckTrace> {
    let recorded = run.rows[resolved.index]
        .record
        .as_ref()
        .filter(|recorded| is_traceable(resolved) && is_as_recorded(run, resolved, recorded))?;
    let remaining = milliseconds_left(resolved.limits().deadline.saturating_sub(started.elapsed()));
    let trace = run
        .traces
        .of(resolved.id())
        .filter(|trace| trace.arguments == run.traces.arguments_digest(recorded, remaining))?;
    let calls = run.traces.repeat(run.host(resolved, started), &trace.calls, run.full)?;
    Some(CheckTrace { calls, ..trace })
}

/// Returns true if the result of a check follows from the state on record and from its host calls.
fn is_traceable(resolved: &ResolvedResource) -> bool {
    let description = resolved.module().description();
    let has_recorded_object = description.selectors.stable_id.is_some()
        || description.outputs.iter().any(|output| output.sensitive);
    !has_recorded_object
        && resolved.provider.as_ref().is_none_or(|selected| selected.provider.is_repeatable())
        && !resolved.is_removal()
        && !resolved.limits_secret_to_accounts()
        && resolved.module().is_repeatable()
}

fn is_as_recorded(run: &WalkState, resolved: &ResolvedResource, recorded: &ResourceRecord) -> bool {
    let module = resolved.module();
    recorded.inputs == resolved.desired_with_provider
        && recorded.secrets == run.fingerprints.of(resolved)
        && recorded.component == module.digest()
        && recorded.schema_version == module.description().schema_version
}

impl ResourceTurn<'_> {
    /// Returns true if the resource is unchanged, because its trace still holds and no refresh is due.
    pub(super) async fn repeat_check(&mut self) -> Result<bool, JournalError> {
        let Some(trace) = repeated_check(self.run, self.resolved, self.started) else {
            return Ok(false);
        };

        let is_owed = match self.run.mode {
            RunMode::Noop => {
                !self.run.subscriptions.planned_refresh_sources(self.resolved.id()).is_empty()
            }
            RunMode::Apply => !self.owed_refreshes().await?.is_empty(),
        };
        if is_owed {
            return Ok(false);
        }

        let observed = self.recorded().and_then(|recorded| recorded.observed.clone());
        self.record_unchanged(InSyncReading {
            observed,
            outputs: None,
            refreshable: trace.refreshable,
            validation: None,
        })?;

        if self.run.mode == RunMode::Apply {
            self.run.traces.add(self.resolved.id(), &trace);
        }
        Ok(true)
    }

    /// Calls the check of the module. An apply keeps its host calls for later runs.
    pub(super) async fn check_with_trace(
        &mut self,
        attempt: &mut Attempt,
        context: &LifecycleContext,
    ) -> Result<CheckResult, AttemptError> {
        if self.run.mode == RunMode::Apply && is_traceable(self.resolved) {
            attempt.host().start_trace();
        }
        let result = attempt.check(&self.resolved.desired, context).await;

        let calls = attempt.host().take_trace();
        let remaining_ms = attempt.last_remaining_ms();
        self.needs_trace = calls
            .is_some_and(|calls| !self.keep_trace(calls, &result, self.recorded(), remaining_ms));
        result
    }

    /// Keeps the calls of a check that found nothing to do, if the next one will have the same
    /// arguments. Returns true then.
    fn keep_trace(
        &self,
        calls: Trace,
        result: &Result<CheckResult, AttemptError>,
        recorded: Option<&ResourceRecord>,
        remaining_ms: u64,
    ) -> bool {
        let (Ok(CheckResult::InSync(reading)), Some(recorded)) = (result, recorded) else {
            return false;
        };

        let has_outputs = reading.outputs.is_none() || reading.outputs == recorded.outputs;
        let is_kept = is_as_recorded(self.run, self.resolved, recorded)
            && has_outputs
            && reading.observed == recorded.observed;

        if is_kept {
            let trace = CheckTrace {
                arguments: self.run.traces.arguments_digest(recorded, remaining_ms),
                calls,
                refreshable: reading.refreshable,
            };
            self.run.traces.add(self.resolved.id(), &trace);
        }
        is_kept
    }

    /// Checks a resource with a new record once more, so that the next run has a trace. Leaves out
    /// providers, whose checks wait for other programs.
    pub(super) async fn trace_next_check(&mut self) {
        let Some(record) = self.new_record.take() else { return };
        if !self.needs_trace || self.resolved.provider.is_some() {
            return;
        }

        self.started = Instant::now();
        let Ok(mut attempt) = self.attempt().await else { return };
        attempt.host().start_trace();
        let reason =
            LifecycleContext { prior: Some(self.prior_of(&record)), ..LifecycleContext::default() };
        let result = attempt.check(&self.resolved.desired, &reason).await;
        if let Some(calls) = attempt.host().take_trace() {
            self.keep_trace(calls, &result, Some(&record), attempt.last_remaining_ms());
        }
    }
}
