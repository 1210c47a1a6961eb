//! Processes one resource: check, prerequisite, intend, apply, verify, settle, refresh.
//!
//! This code is the same for every resource type. A dry run (noop) ends after the check, and the
//! host's gate stays closed (invariant I6). One deadline covers everything from the first check to
//! the last settlement, including the extra instances that a shared action requires.

mod api_object;
mod approval;
mod change;
mod decide;
mod identity;
mod irreversible;
mod login;
mod parts;
mod pending;
mod prerequisite;
mod record;
mod refresh;
mod removal;
mod replace;
mod trace;
mod validate;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, PoisonError};
use std::time::Instant;

use host_access::PATH;
use host_base::native::ControlGroup;
use host_functions::processes::MissingAnswer;
use runtime_engine::{
    Attempt, AttemptError, CheckResult, GuestCallError, GuestChange, InSyncReading,
    LifecycleContext, RequiredChanges, ValidationCommand,
};
use runtime_model::catalog::{Claim, REST_QUALIFIER};
use runtime_model::key::Key;
use runtime_model::report::{
    Action, Change, LogEntry, Outcome, ReportedPhase, ResourceReport, RunMode,
};
use runtime_model::review::{Impact, ImpactKind};
use runtime_policy::Refusal;
use runtime_state::journal::{JournalError, ResourceRecord};
use serde_json::Value as Json;
pub(super) use trace::repeated_check;

use self::decide::{Answer, Conclusion, Doubts, Found, Next};
use self::identity::RecordedObject;
use super::run::WalkState;
use super::verdict::FailureVerdict;
use super::{denials, group, health, verdict};
use crate::admission::AdmittedModule;
use crate::ending::Ending;
use crate::resolve::{DeferredResource, ResolvedResource};
use crate::review::impacts_of_files;

/// Processes `resolved` and returns the result.
///
/// # Errors
/// If the journal cannot be written. The run then ends, and unsettled changes stay open.
pub(super) async fn process(
    run: &Arc<WalkState>,
    resolved: &Arc<ResolvedResource>,
) -> Result<TurnResult, JournalError> {
    let started = Instant::now();

    if let Some(ending) = super::rehearsal::decided_ending(resolved) {
        return Ok(ending.into_report(resolved.id().clone()).into());
    }
    if let Some(report) = run.rows[resolved.index].unresolved_report(resolved.id()) {
        return Ok((*report).into());
    }

    let with_recovery = started.checked_sub(run.rows[resolved.index].recovery_time);
    let mut turn = ResourceTurn::new(run, resolved, with_recovery.unwrap_or(started));
    let Conclusion { ending, has_obstacle } = turn.converge().await?;
    turn.trace_next_check().await;
    turn.with_replacement(ending).write_to(&mut turn.report);

    if let Some(validation) = turn.postponed_validation.take() {
        let mut postponed =
            run.postponed_validations.lock().unwrap_or_else(PoisonError::into_inner);
        postponed.insert(resolved.id().clone(), (Arc::clone(resolved), validation));
    }

    health::check_resource(run, resolved.health(), None, &mut turn.report);
    super::rehearsal::excuse_failure(resolved, &mut turn.report);

    if run.mode == RunMode::Noop
        && matches!(turn.report.outcome, Outcome::WouldChange | Outcome::CannotPlan)
        && run.may_end_login(resolved)
    {
        run.confirmation.note_planned();
    }
    turn.save_premises();
    if turn.report.outcome == Outcome::WouldChange {
        turn.outputs = turn.lasting_outputs();
    }

    turn.report.duration_us = elapsed_microseconds(started);
    let resolved = Some(Arc::clone(resolved));
    Ok(TurnResult { report: turn.report, outputs: turn.outputs, has_obstacle, resolved })
}

/// Resolves a deferred resource, then processes it.
pub(super) async fn process_deferred(
    run: &Arc<WalkState>,
    deferred: &DeferredResource,
) -> Result<TurnResult, JournalError> {
    let started = Instant::now();

    // An unsettled change blocks the resource, regardless of its new desired state.
    let resolved = match run.rows[deferred.index].unresolved_report(&deferred.id) {
        Some(report) => Err(report),
        None => deferred.resolve().await,
    };
    let mut ended = match resolved {
        Ok(resolved) => process(run, &Arc::from(resolved)).await?,
        Err(report) if report.outcome == Outcome::CannotPlan => {
            pending::compare_known_inputs(run, deferred, *report).await
        }
        Err(report) => (*report).into(),
    };

    ended.report.duration_us = elapsed_microseconds(started);
    Ok(ended)
}

/// Fails the `report` of the last editor of a file if one of the `earlier` ones needs a change
/// again.
pub(super) async fn check_again(
    run: &Arc<WalkState>,
    earlier: &[Arc<ResolvedResource>],
    report: &mut ResourceReport,
) {
    for resolved in earlier.iter().filter(|resolved| !resolved.is_removal()) {
        let turn = ResourceTurn::new(run, resolved, Instant::now());

        let Ok(mut attempt) = turn.attempt().await else { continue };
        // This run has just set them.
        attempt.host().has_new_secrets = false;
        let reason = turn.check_context();

        if let Ok(CheckResult::NeedsApply(_)) = attempt.check(&resolved.desired, &reason).await {
            let reason = format!(
                "`{}` no longer holds: the resources that edit this file contradict each other",
                resolved.id()
            );
            return Ending::FailedAfterwards(reason).write_to(report);
        }
    }
}

/// Runs a validator that has waited for the end of the run, and fails the `report` if it does.
pub(super) async fn validate_afterwards(
    run: &Arc<WalkState>,
    (resolved, validation): &(Arc<ResolvedResource>, ValidationCommand),
    report: &mut ResourceReport,
) {
    let turn = ResourceTurn::new(run, resolved, Instant::now());
    let Ok(mut attempt) = turn.attempt().await else { return };
    if let Some(failure) = turn.validate_written(&mut attempt, validation) {
        Ending::Failed(failure).write_to(report);
    }
}

/// Result of processing one resource. Its outputs may be sensitive, so this type has no `Debug`.
pub(super) struct TurnResult {
    pub(super) report: ResourceReport,
    pub(super) outputs: Option<Json>,
    /// True if nothing was changed because of an obstacle that other resources may still remove.
    /// The resource is then retried after them.
    pub(super) has_obstacle: bool,
    /// `None` if the resource has ended without a known desired state.
    pub(super) resolved: Option<Arc<ResolvedResource>>,
}

impl From<ResourceReport> for TurnResult {
    fn from(report: ResourceReport) -> Self {
        Self { report, outputs: None, has_obstacle: false, resolved: None }
    }
}

fn elapsed_microseconds(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}

struct ResourceTurn<'a> {
    run: &'a Arc<WalkState>,
    resolved: &'a ResolvedResource,
    row: &'a super::Row,
    /// State that an earlier run has left.
    recorded: Option<Cow<'a, ResourceRecord>>,
    /// Start of the deadline.
    started: Instant,
    requested_actions: Vec<String>,
    /// Control group for the programs of the resource.
    group: Option<ControlGroup>,
    report: ResourceReport,
    outputs: Option<Json>,
    /// True if this turn deletes the object that another one replaces.
    is_replacement: bool,
    /// True if another object than the recorded one has its name, and the resource manages that
    /// from now on.
    is_adopted: bool,
    /// For a deletion: true if the reading that has decided on it has found the object.
    was_found: Option<bool>,
    /// Stable id of the object that the last check has found.
    found_id: Option<String>,
    /// Stable id of the adopted object that this turn deletes for a replacement.
    adopted_id: Option<String>,
    /// Files whose content the planned change replaces or deletes.
    written_files: Vec<Key>,
    /// Changes for which the old object was deleted.
    replaced: Option<Vec<Change>>,
    /// True if the calls of the last check could be repeated, but its arguments or answers are
    /// outdated.
    needs_trace: bool,
    postponed_validation: Option<ValidationCommand>,
    /// State that this turn has recorded.
    new_record: Option<ResourceRecord>,
    created: Created,
}

/// What a turn has added to the node, so that a later deletion takes no more than that.
#[derive(Default)]
struct Created {
    paths: BTreeSet<Vec<u8>>,
    /// Claims on the listed parts of a file that were missing before the change.
    parts: Vec<Claim>,
    /// Id of the group that had the name of a new user already.
    earlier_group: Option<u32>,
}

/// Next step after a check.
enum AfterCheck {
    End(Conclusion),
    /// A shared action was performed first. A new instance checks the resource again.
    CheckAgain,
}

impl<C: Into<Conclusion>> From<C> for AfterCheck {
    fn from(conclusion: C) -> Self {
        Self::End(conclusion.into())
    }
}

impl<'a> ResourceTurn<'a> {
    fn new(run: &'a Arc<WalkState>, resolved: &'a ResolvedResource, started: Instant) -> Self {
        let recorded = run.rows[resolved.index].record.as_ref();
        let recorded = recorded.filter(|record| !identity::is_at_other_place(resolved, record));

        Self {
            run,
            resolved,
            row: &run.rows[resolved.index],
            recorded: recorded.map(Cow::Borrowed),
            started,
            requested_actions: Vec::new(),
            group: group::control_group_for(resolved),
            report: resolved.report(),
            outputs: None,
            is_replacement: false,
            is_adopted: false,
            was_found: None,
            found_id: None,
            adopted_id: None,
            written_files: Vec::new(),
            replaced: None,
            needs_trace: false,
            postponed_validation: None,
            new_record: None,
            created: Created::default(),
        }
    }

    /// Takes the resource through its gates, in their order.
    async fn converge(&mut self) -> Result<Conclusion, JournalError> {
        if self.run.health_only {
            return Ok(Ending::Unchanged.into());
        }

        self.report.limits = Some(self.resolved.reported_limits());
        if let Some(why) = &self.row.incompatibility {
            return Ok(self.check_refusal(why.clone(), None).into());
        }

        self.warn_of_late_secret();
        self.recover_record().await?;
        if let Some(ending) = self.ending_if_object_stays().await {
            return Ok(ending.into());
        }

        // The trace is from before the failed change, about which the module has to be told.
        if !self.row.follows_failure && self.repeat_check().await? {
            self.note_handled_object();
            self.report_open_obligations().await?;
            return Ok(Ending::Unchanged.into());
        }

        // After the deletion, nothing tells the id and the home of the account.
        let departing_user = self.departing_user();

        self.run.traces.module_starts();
        let conclusion = loop {
            if let AfterCheck::End(conclusion) = self.call_module().await? {
                break conclusion;
            }
        };

        if conclusion.ending.outcome() != Outcome::Skipped {
            self.note_handled_object();
        }
        self.drop_repeated_warnings();
        let conclusion = self.finish_deletion(conclusion, departing_user);
        self.run.traces.module_ended();

        self.report_open_obligations().await?;
        Ok(conclusion)
    }

    /// Lets a new instance of the module check the resource, and does what follows from its answer.
    async fn call_module(&mut self) -> Result<AfterCheck, JournalError> {
        let mut attempt = match self.attempt().await {
            Ok(attempt) => attempt,
            Err(error) => {
                let activity = verdict::AttemptActivity::default();
                let phase = ReportedPhase::Check;
                return Ok(verdict::of_error(self.module(), phase, error.into(), &activity).into());
            }
        };

        let after = self.check(&mut attempt).await?;
        self.note_memory(attempt.memory_used());
        for line in attempt.host().take_log() {
            if line.level == host_functions::log::Level::Warning {
                self.warn(line.text);
            } else {
                self.inform([line.text]);
            }
        }

        if self.run.mode == RunMode::Noop && attempt.host().node_source.is_some() {
            self.name_copied_file();
        }

        let mut earlier_change = None;
        let is_copy = attempt.host().node_source.is_some() && self.has_changed_source();
        if self.follows_overlapping_deletion() {
            earlier_change = Some("this run first deletes an object that overlaps it");
        } else if is_copy {
            earlier_change = Some("this run changes its source first");
        }
        // What follows from an earlier change of this run is no drift.
        self.report.drift &= earlier_change.is_none();

        let AfterCheck::End(Conclusion { ending, has_obstacle }) = after else {
            self.note_written_files(false);
            return Ok(after);
        };

        let doubts = Doubts {
            earlier_change: if self.run.mode == RunMode::Noop { earlier_change } else { None },
            missing_answer: attempt.host().missing_answer.take(),
            shortfall: attempt.host().shortfall.take(),
        };
        let is_open = doubts.earlier_change.is_some() && ending.outcome().meets_requirement();
        if is_open {
            self.expect_any_change();
        }

        self.note_written_files(is_open && is_copy);
        Ok(Conclusion { ending: decide::with_doubts(ending, doubts), has_obstacle }.into())
    }

    fn inform(&mut self, texts: impl IntoIterator<Item = String>) {
        self.report.log.extend(texts.into_iter().map(LogEntry::Info));
    }

    fn warn(&mut self, text: impl Into<String>) {
        self.report.log.push(LogEntry::Warning(text.into()));
    }

    /// The check and the verification of a module give the same warnings.
    fn drop_repeated_warnings(&mut self) {
        let mut warnings = BTreeSet::new();
        self.report.log.retain(|entry| match entry {
            LogEntry::Warning(text) => warnings.insert(text.clone()),
            LogEntry::Info(_) => true,
        });
    }

    /// A private file has no diff, so without its path a reviewer would not know what is copied.
    fn name_copied_file(&mut self) {
        if self.report.changes.is_empty() {
            return;
        }

        let desired = self.resolved.desired.json();
        let is_declared = |path: &String| {
            desired.as_object().is_some_and(|state| state.values().any(|value| value == path))
        };
        let effects = self.resolved.resource().effects.iter();
        let read = effects.filter(|effect| effect.actions == ["read"]);
        let sources = read.map(|effect| effect.key.to_string()).filter(is_declared);
        self.inform(sources.map(|path| format!("the content is a copy of `{path}`")));
    }

    fn has_changed_source(&self) -> bool {
        let written = self.run.written_files.lock().unwrap_or_else(PoisonError::into_inner);
        self.resolved.resource().effects.iter().any(|effect| written.contains(&effect.key))
    }

    /// Tells later copies which files this resource changes. With `may_write_all`, a plan does not know which.
    fn note_written_files(&self, may_write_all: bool) {
        let mut written = self.run.written_files.lock().unwrap_or_else(PoisonError::into_inner);
        if may_write_all {
            written.extend(self.resolved.claims().map(|claim| claim.key.clone()));
        }
        written.extend(self.written_files.iter().cloned());
    }

    /// Drops what a plan has found, since the node will be different at the turn of the resource.
    fn expect_any_change(&mut self) {
        self.report.changes.clear();
        if self.report.action == Action::Unchanged {
            self.report.action = Action::Update;
            self.report_planned_refresh(false);
        }
    }

    /// Creates an instance of the module for the resource.
    async fn attempt(&self) -> Result<Attempt, GuestCallError> {
        let mut host = self.run.host(self.resolved, self.started);
        if !self.resolved.secrets.is_empty() {
            let fingerprint = self.run.fingerprints.of(self.resolved);
            // The record of another object, or of an absence, says nothing about the secrets of this one.
            host.has_new_secrets = self.recorded().is_none_or(|last| {
                !last.converged || last.secrets != fingerprint || !self.names_object_of(last)
            });
        }
        if let Some(group) = &self.group {
            host.set_control_group(group.clone());
        }
        Attempt::resume(self.resolved.module(), host, self.resolved.limits(), self.started).await
    }

    /// Updates the peak memory use, since a shared action requires more than one instance.
    fn note_memory(&mut self, used: usize) {
        if let Some(limits) = &mut self.report.limits {
            limits.memory_used_bytes = limits.memory_used_bytes.max(used as u64);
        }
    }

    async fn check(&mut self, attempt: &mut Attempt) -> Result<AfterCheck, JournalError> {
        let checked_at = self.run.shared_actions.now();
        let object = match self.recorded_object(attempt).await {
            Ok(object) => object,
            Err(verdict) => return Ok(verdict.into()),
        };
        if matches!(object, RecordedObject::Gone | RecordedObject::Other) {
            attempt.host().has_new_secrets = true;
        }

        let context = LifecycleContext {
            prior: self.prior(),
            follows_failure: self.row.follows_failure,
            is_removal: self.is_undeclared(),
            performed: self.requested_actions.clone(),
            ..LifecycleContext::default()
        };
        let result = self.check_with_trace(attempt, &context).await;
        if let Some(conclusion) = self.distrust_check(attempt) {
            return Ok(conclusion.into());
        }

        if matches!(result, Ok(CheckResult::InSync(_)))
            && let Some(conclusion) = self.distrust_absence(attempt)
        {
            return Ok(conclusion.into());
        }

        if self.contradicts_decision(&result) || self.has_lost_sight_of(&object, &result) {
            let message = "one reading has found the object, and another has not".to_owned();
            return Ok(self
                .refusal(message, "the answers of its server may lag; apply again")
                .into());
        }

        if let Some(verdict) = self.login_refusal(&object, &result) {
            return Ok(verdict.into());
        }

        if matches!(object, RecordedObject::Gone) && result.is_ok() {
            self.list_recorded_as_deleted()?;
        }

        match self.needed_replacement(object, &result) {
            Ok(None) => {}
            Ok(Some(replacement)) => return self.replace(attempt, replacement, &result).await,
            Err(verdict) => return Ok(verdict.into()),
        }

        let found = Found {
            mode: self.run.mode,
            is_undeclared: self.is_undeclared(),
            follows_nested_deletion: result.is_err() && self.follows_nested_deletion(),
        };
        let answer = match result {
            Ok(result) => Answer::Result(result),
            Err(error) => Answer::Error {
                text: error.to_string(),
                verdict: self.failed_call(ReportedPhase::Check, error, attempt),
            },
        };

        match decide::after_check(found, answer) {
            Next::End(conclusion) => Ok(conclusion.into()),
            Next::KeepInSync(reading) => Ok(self.in_sync(attempt, reading, context).await?.into()),
            Next::Change(needed) => self.needs_apply(attempt, needed, context, checked_at).await,
        }
    }

    /// Returns the end of a resource whose module has answered, if that answer must not be used.
    fn distrust_check(&mut self, attempt: &mut Attempt) -> Option<Conclusion> {
        // A module can ignore a denial, and answer anyway.
        if let Some(verdict) = denials::refuse_write_in_check(self.module(), attempt) {
            return Some(verdict.into());
        }

        // Only a built-in module learns that its program had no answer. Another one has a wrong picture of the node.
        if self.resolved.admitted().grant.builtin {
            return None;
        }
        match attempt.host().missing_answer.clone()? {
            MissingAnswer::Blind(message) => Some(self.check_refusal(message, None).into()),
            MissingAnswer::Undecided(cause) => {
                self.report.action = if self.is_absent() { Action::Delete } else { Action::Skip };
                Some(Ending::Undecided(cause).into())
            }
        }
    }

    /// Refuses "nothing to delete" from a program that may have looked in the wrong place. No change
    /// follows that would show the mistake. A type that has converged the object before has found it.
    fn distrust_absence(&mut self, attempt: &mut Attempt) -> Option<Conclusion> {
        let doubt = attempt.host().doubtful_absence.take()?;
        let is_known = self.recorded().is_some_and(|last| last.converged);
        if is_known || !self.is_absent() || self.resolved.admitted().grant.builtin {
            return None;
        }
        Some(self.check_refusal(doubt, None).into())
    }

    async fn in_sync(
        &mut self,
        attempt: &mut Attempt,
        reading: InSyncReading,
        context: LifecycleContext,
    ) -> Result<Ending, JournalError> {
        // An earlier check found differences, but a shared action has removed them.
        self.note_no_change();
        self.report.incomplete_preview = None;
        self.report.drift = false;

        // Other resources must not follow the id of a stranger's object.
        self.outputs = match self.recorded() {
            Some(recorded) if self.is_displaced() => recorded.outputs.clone(),
            _ => reading.outputs.clone(),
        };
        self.warn_of_foreign_object();
        self.warn_of_earlier_command();
        self.note_dropped_access();
        let refreshable = reading.refreshable;
        self.record_unchanged(reading)?;
        self.refresh_in_sync(attempt, refreshable, context).await
    }

    /// `checked_at` is the time just before the check, on the clock of `SharedActions`.
    async fn needs_apply(
        &mut self,
        attempt: &mut Attempt,
        needed: RequiredChanges,
        context: LifecycleContext,
        checked_at: u64,
    ) -> Result<AfterCheck, JournalError> {
        self.note_required_changes(&needed, attempt);
        if let Some(verdict) = self.missing_grant(&needed).or_else(|| self.approval_refusal()) {
            return Ok(verdict.into());
        }
        if let Some(validation) = &needed.validation
            && !self.postpones_validation(validation)
            && let Err(verdict) = self.validate(attempt, validation, &needed.planned)
        {
            return Ok(Conclusion::at_obstacle(verdict.into(), self.run.mode).into());
        }

        for unit in self.units_to_stop() {
            self.report.prerequisites.push(format!("stop and disable {unit}"));
            self.report.impacts.insert(Impact::new(ImpactKind::Stops, unit));
        }

        if let Some(action) = needed.prerequisite.clone() {
            return self.prerequisite(attempt, action, context, checked_at).await;
        }

        if self.run.mode == RunMode::Noop {
            self.report_planned_refresh(needed.handles_refresh);
            return Ok(Ending::Planned.into());
        }

        if let Err(verdict) = self.guard_revocations(attempt, &needed) {
            return Ok(verdict.into());
        }
        if let Some(Ok(validator)) = needed.validation.as_ref().map(validate::command) {
            attempt.host().record_validator(&validator);
        }

        Ok(self.change(attempt, context, needed.needs_reboot).await?.into())
    }

    /// Refuses a change that gives revoked access back. Otherwise notes what the change could revoke.
    fn guard_revocations(
        &self,
        attempt: &mut Attempt,
        needed: &RequiredChanges,
    ) -> Result<(), FailureVerdict> {
        let WalkState { revocations, node, .. } = &**self.run;
        if let Some(error) =
            revocations.refusal_of_change(self.resolved, needed, attempt.host(), node)
        {
            return Err(self.check_refusal(error.to_string(), error.hint()));
        }

        if !self.may_record_rights() {
            return Ok(());
        }

        let planned =
            needed.planned.iter().map(|object| object.path.as_os_str().as_encoded_bytes());
        let files = self.written_files.iter().map(|path| path.0.as_slice()).chain(planned);
        let declared = self.recorded().and_then(|record| record.removal.access.as_deref());

        if revocations.note_rights_at_stake(node, self.resolved, &needed.changes, files, declared) {
            attempt.host().record_own_login();
        }
        Ok(())
    }

    /// The records have no limit of size, and a module with less reach than root chooses its paths and their content.
    fn may_record_rights(&self) -> bool {
        let grant = &self.resolved.admitted().grant;
        grant.builtin || runtime_policy::Reach::of(grant).is_root()
    }

    /// Notes the keys and rules that the resource no longer gives. Their owner may have deleted them first, so that nothing changes.
    fn note_dropped_access(&self) {
        let declared = self.recorded().and_then(|record| record.removal.access.as_deref());
        let is_dropped =
            declared.is_some() && (self.is_absent() || declared != self.resolved.access());
        if self.run.mode == RunMode::Apply && is_dropped && self.may_record_rights() {
            let paths = self.resolved.claims().filter(|claim| claim.domain == PATH);
            let files = paths.map(|claim| claim.key.0.as_slice());
            self.run.revocations.note_rights_at_stake(
                &self.run.node,
                self.resolved,
                &[],
                files,
                declared,
            );
        }
    }

    /// Returns the verdict on a change that the host would have to deny halfway.
    fn missing_grant(&self, needed: &RequiredChanges) -> Option<FailureVerdict> {
        let AdmittedModule { module, grant, .. } = self.resolved.admitted();
        let name = &self.resolved.id().type_name;
        let refusal =
            runtime_policy::refuse_ungranted(name, module.digest(), &needed.requests, grant)?;
        Some(self.refusal(refusal.reason.clone(), &refusal.hint()?))
    }

    fn note_required_changes(&mut self, needed: &RequiredChanges, attempt: &mut Attempt) {
        self.report.action = needed.action;
        if needed.needs_reboot && self.run.mode == RunMode::Noop {
            self.run.plans_reboot.store(true, std::sync::atomic::Ordering::Relaxed);
        }
        self.report.incomplete_preview.clone_from(&needed.incomplete_preview);

        if self.run.mode == RunMode::Noop {
            self.report.irreversible =
                self.irreversibility_reason(needed.action).or_else(|| needed.irreversible.clone());
        }

        let with_diff = self.run.mode == RunMode::Noop || needed.action != Action::Create;
        let last_state = self.recorded().map_or("", |last| last.inputs.text());
        let is_builtin = self.resolved.permissions().grant.builtin;
        let mut diffs = 0;
        let reported = needed.changes.iter().map(|change| {
            diffs += usize::from(change.content.is_some());
            let with_diff = with_diff && (is_builtin || diffs <= MAX_FOREIGN_DIFFS);
            to_report_change(change, with_diff, last_state, attempt)
        });
        self.report.changes = reported.collect();

        self.written_files = needed
            .changes
            .iter()
            .filter_map(|change| Some(change.content.as_ref()?.path.clone()))
            .collect();
        // A resource with such claims deletes only its own files of a directory, or none.
        let is_selective = self
            .resolved
            .claims()
            .any(|claim| claim.qualifier == REST_QUALIFIER || claim.is_on_part_of_file());
        if matches!(needed.action, Action::Delete | Action::Replace) && !is_selective {
            let paths = self
                .resolved
                .claims()
                .filter(|claim| claim.domain == PATH && !claim.key.0.ends_with(b"/**"));
            self.written_files.extend(paths.map(|claim| claim.key.clone()));
        }

        if self.run.mode == RunMode::Noop && self.resolved.admitted().grant.builtin {
            self.report.impacts = impacts_of_files(attempt.host(), needed, &self.written_files);
        }
        self.warn_of_earlier_command();

        let desired = &self.resolved.desired_with_provider;
        let component = self.resolved.module().digest();
        let fingerprint = self.run.fingerprints.of(self.resolved);
        let is_drift = |recorded: &ResourceRecord| {
            recorded.difference_is_drift(desired, &component, fingerprint.as_deref())
                && (needed.observed.is_none() || needed.observed != recorded.observed)
        };
        self.report.drift = self.recorded().is_some_and(is_drift);
    }

    /// Returns a verdict if the resource must not be changed now. Repeats the safety checks that depend on
    /// the node, as it may have changed since the plan. Adds new claims, unless policy or another
    /// resource prevents it.
    async fn last_objection(
        &mut self,
        attempt: &mut Attempt,
        reason: &LifecycleContext,
    ) -> Result<Option<FailureVerdict>, JournalError> {
        // The rollback must be armed before the change that may cut the connection.
        if self.run.may_end_login(self.resolved) {
            if let Err(error) = self.run.confirmation.guard_login() {
                return Ok(Some(self.check_refusal(error.to_string(), error.hint())));
            }
            attempt.host().record_login_resource();
        }

        let found = self.run.inspect_again(attempt, self.resolved, reason).await;
        self.started = attempt.started();

        let activity = denials::attempt_activity(attempt);
        let to_verdict = |refusal: Refusal| {
            let hint = refusal.hint();
            verdict::refusal(self.module(), ReportedPhase::Inspect, refusal.reason, hint, &activity)
        };

        let verdict = match found {
            Ok(_) if attempt.host().denied_change().is_some() => {
                verdict::of_denial(self.module(), ReportedPhase::Inspect, &activity)
            }
            Ok((_, Some(reason))) => to_verdict(Refusal { reason, rule: None }),
            Ok((claims, None)) => match self.run.add_claims(self.resolved, claims).await? {
                Some(refusal) => to_verdict(refusal),
                None => return Ok(None),
            },
            Err(error) => {
                verdict::of_error(self.module(), ReportedPhase::Inspect, error, &activity)
            }
        };
        Ok(Some(verdict))
    }

    /// Returns the verdict on a change that the host does not make.
    fn refusal(&self, message: String, hint: &str) -> FailureVerdict {
        self.check_refusal(message, Some(hint.to_owned()))
    }

    fn check_refusal(&self, message: String, hint: Option<String>) -> FailureVerdict {
        let activity = verdict::AttemptActivity::default();
        verdict::refusal(self.module(), ReportedPhase::Check, message, hint, &activity)
    }

    /// Returns the context of a check that knows only the recorded state.
    fn check_context(&self) -> LifecycleContext {
        LifecycleContext { prior: self.prior(), ..LifecycleContext::default() }
    }

    fn module(&self) -> &str {
        self.resolved.id().type_name.as_str()
    }

    fn note_no_change(&mut self) {
        self.report.action = Action::Unchanged;
        self.report.changes.clear();
    }

    fn failed_call(
        &self,
        phase: ReportedPhase,
        error: AttemptError,
        attempt: &mut Attempt,
    ) -> FailureVerdict {
        let activity = denials::attempt_activity(attempt);
        let mut verdict = verdict::of_error(self.module(), phase, error, &activity);
        // A module may report the end of its time in its own words.
        if verdict.failure.hint.is_none() && attempt.host().remaining().is_zero() {
            verdict.failure.hint = Some(runtime_engine::Fault::DEADLINE_HINT.to_owned());
        }
        verdict
    }

    /// Returns the verdict on a module that has ignored the denial of a change.
    fn ignored_denial(&self, phase: ReportedPhase, attempt: &mut Attempt) -> FailureVerdict {
        verdict::of_denial(self.module(), phase, &denials::attempt_activity(attempt))
    }
}

/// Maximum number of diffs for one resource of a foreign type. A small answer can name a large content many times.
const MAX_FOREIGN_DIFFS: usize = 8;

/// Converts a change for the report. If `with_diff` is set, includes the text difference of its
/// content.
fn to_report_change(
    change: &GuestChange,
    with_diff: bool,
    last_state: &str,
    attempt: &mut Attempt,
) -> Change {
    let diff = if with_diff {
        change.content.as_ref().and_then(|content| denials::text_diff(attempt, content, last_state))
    } else {
        None
    };
    // Values from a file are as private as its difference.
    let is_hidden =
        change.content.is_some() && !diff.as_ref().is_some_and(|diff| diff.starts_with("@@"));

    Change {
        attribute: change.attribute.clone(),
        before: change.before.clone().filter(|before| !(is_hidden && before.is_object())),
        after: change.after.clone(),
        reason: change.reason.clone(),
        diff,
        path: change.content.as_ref().map(|content| content.path.to_string()),
    }
}
