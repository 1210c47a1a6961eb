//! `runtime undo`: gives the objects of a run their earlier state, from the log that the host
//! functions wrote.
//!
//! An undo is a run with a log of its own. If it is killed, the next apply, undo or recovery
//! completes it.

pub(crate) mod confirm;
mod drift;
pub(crate) mod newest;
mod policy;

pub(crate) use drift::{UNOBSERVED, UNVERIFIED, digest_of_observed};
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use host_access::objects::Domain;
use host_base::undo_log::LogSettings;
use host_functions::undo::{
    ChangeKind, DeclaredState, Log, Revocation, StepCommand, StepEffect, Undo, UndoCause, UndoPass,
    UndoStep,
};
use runtime_model::author::RunAuthor;
use runtime_model::canonical;
use runtime_model::catalog::{Catalog, ClaimedObject};
use runtime_model::confirm::ConfirmMode;
use runtime_model::description::ABSENT;
use runtime_model::digest::{BundleDigest, CatalogDigest};
use runtime_model::error::ErrorKind;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::report::{
    Action, Change, EffectClass, LogEntry, Note, NoteKind, Outcome, REPORT_VERSION, Report,
    ResourceReport, RunMode, Severity,
};
use runtime_model::review::{CommandPurpose, Impact, ImpactKind, ReportedCommand, ReportedObject};
use runtime_model::saved_plan::ReleaseIdentity;
use runtime_model::status::Rollback;
use runtime_model::undo_limits::UndoLimits;
use runtime_state::undo_logs::{LogHeader, StoredLog, UndoHeader, UndoLogs, failed};
use runtime_state::{
    ApiObjectId, FingerprintKey, HeldClaim, MAX_STORED_RUNS, RunKind, StateView, Store, StoreError,
    UndoneObject, UndoneRun,
};

use self::policy::TodaysPolicy;
use crate::admission::AdmittedBundle;
use crate::api_objects;
use crate::apply::SettledIntents;
use crate::context::RunContext;
use crate::error::NodeError;
use crate::namesakes::{ApiObject, ObjectsOfOthers};
use crate::request::NodeRequest;
use crate::resolve::with_own_slots;
use crate::review::user_of_run;
use crate::rollbacks;
use crate::run::{Work, run};
use crate::session::{LockedState, Session};
use crate::time::now;

/// Selects the run that an undo rolls back.
#[derive(Debug, Clone, Default)]
pub struct UndoRequest {
    /// Beginning of the id of the run. `None` only completes an interrupted undo: see [`newest_run`](crate::newest_run).
    pub run: Option<String>,
    /// True to install the earlier version of upgraded and removed packages.
    pub packages: bool,
    pub cause: UndoCause,
    /// Why the program has started the undo, if the cause does not say enough. It must not have the output of a program.
    pub reason: Option<String>,
}

/// Rolls a run back. With [`RunMode::Noop`], only plans that. Also returns the id of that run.
///
/// # Errors
/// If the run has no log, or the state cannot be used.
pub fn undo_run(request: &NodeRequest, what: &UndoRequest) -> Result<(RunId, Report), NodeError> {
    undo_in_new_session(request, what).map(|undone| (undone.run, undone.report))
}

/// Result of an undo, or of its plan.
pub(crate) struct Undone {
    /// The run that it rolls back.
    run: RunId,
    pub(crate) report: Report,
    /// True if another attempt can restore more, once the disk has space.
    has_lacked_space: bool,
    /// True if the undo has failed before its first change.
    has_failed_early: bool,
}

fn undo_in_new_session(request: &NodeRequest, what: &UndoRequest) -> Result<Undone, NodeError> {
    let state = match request.mode {
        RunMode::Noop => LockedState::open(request, None)?,
        RunMode::Apply => {
            let store = Store::open_existing(&request.location())?.ok_or_else(nothing_to_undo)?;
            request.require_policy(store.view())?;
            LockedState::Exclusive(Some(store))
        }
    };
    undo_in_session(&mut Session::new(request, state)?, what, false)
}

/// Rolls a run back within a session, which may be that of an apply. `is_own_run` is true for the run of that apply.
pub(crate) fn undo_in_session(
    session: &mut Session<'_>,
    what: &UndoRequest,
    is_own_run: bool,
) -> Result<Undone, NodeError> {
    let directory = UndoLogs::of(&session.request.state_dir)?;
    let logs = directory.list();
    let mut selection = Selection::new(&logs, what)?;
    if is_own_run {
        selection.newer = None;
    }

    let target = selection.target.header.run.clone();
    let mut notes = Vec::new();
    if selection.cause == UndoCause::Operator && selection.target.header.undo.is_none() {
        notes = newest::passed_over(session.state.view(), &logs, &selection.target.header)?;
    }

    let has_lacked_space = Cell::new(false);
    let has_failed_early = Cell::new(false);
    let work = Undoing {
        directory,
        selection,
        reason: what.reason.clone(),
        started: now(),
        notes,
        has_lacked_space: &has_lacked_space,
        has_failed_early: &has_failed_early,
    };

    let report = run(session, work)?;
    Ok(Undone {
        run: target,
        report,
        has_lacked_space: has_lacked_space.get(),
        has_failed_early: has_failed_early.get(),
    })
}

/// The work of an undo.
struct Undoing<'l> {
    directory: UndoLogs,
    selection: Selection<'l>,
    reason: Option<String>,
    started: String,
    /// Notes about the newer runs that the undo passes over.
    notes: Vec<Note>,
    has_lacked_space: &'l Cell<bool>,
    has_failed_early: &'l Cell<bool>,
}

/// The steps of an undo, with the key for the digests in its log.
struct PreparedUndo {
    undo: Undo,
    key: String,
}

impl Work for Undoing<'_> {
    const KIND: RunKind = RunKind::Undo;
    type Prepared = PreparedUndo;

    fn owner(&self) -> &OwnerName {
        &self.selection.target.header.owner
    }

    fn check(
        &mut self,
        Session { request, context, .. }: &mut Session<'_>,
        id: Option<&RunId>,
    ) -> Result<(), NodeError> {
        context.node.secret_files().set_manifest(self.owner().as_str());
        if id.is_some() {
            context.node.protect(&request.state_dir)?;
            context.persist_marks(&request.state_dir)?;
        }
        Ok(())
    }

    fn prepare(
        &mut self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
        _: SettledIntents,
    ) -> Result<PreparedUndo, NodeError> {
        let key = match id {
            Some(_) => Some(FingerprintKey::find_or_make(&session.request.state_dir)?),
            None => FingerprintKey::find(&session.request.state_dir)?,
        };
        let key = key.map(|key| key.for_undo()).unwrap_or_default();
        session.context.node.recorder().set_key(key.clone());

        let starts_with_login = self.selection.cause == UndoCause::LockOut && id.is_some();
        let pass = if starts_with_login { UndoPass::Login } else { UndoPass::Whole };
        let mut undo = self.selection.plan(session.state.view(), &session.context, pass)?;

        // Nobody has had the time to edit what a run rolls back at once.
        // After a lock-out, a module that hangs in this comparison would keep the operator out, so it waits for the login.
        let state_dir = &session.request.state_dir;
        match self.selection.cause {
            UndoCause::LockOut => {}
            _ if self.selection.newer.is_some() => {
                let owner = &self.selection.target.header.owner;
                let runs = session.state.view().runs(Some(owner), u32::MAX)?.into_iter();
                let later_runs: Vec<_> = runs
                    .map(|record| record.run)
                    .take_while(|run| *run != self.selection.target.header.run)
                    .collect();
                drift::keep_changed_objects(
                    &mut undo,
                    &session.context,
                    state_dir,
                    owner,
                    &later_runs,
                );
            }
            _ => drift::keep_other_objects(&mut undo, &session.context, state_dir),
        }

        Ok(PreparedUndo { undo, key })
    }

    fn execute(
        &mut self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
        PreparedUndo { mut undo, key }: PreparedUndo,
    ) -> Result<Report, NodeError> {
        let Self {
            directory,
            selection,
            reason,
            started,
            notes,
            has_lacked_space,
            has_failed_early,
        } = self;

        let record =
            session.state.view().runs_with_prefix(selection.target.header.run.as_str(), 1)?.pop();
        let author = record.and_then(|record| record.author);
        let report_of = |steps: &[UndoStep]| {
            let mut report = selection.report(id.cloned(), steps, started.clone(), author.clone());
            report.notes.extend(notes.iter().cloned());
            report.notes.extend(selection.note_without_steps(steps));
            report
        };

        let Some((store, id)) = session.state.store().zip(id) else {
            return Ok(report_of(&undo.steps));
        };

        let LogHeader { run: target, owner, release, .. } = &selection.target.header;
        // Rolling an undo back lifts the hold on its release.
        let holds = selection.target.header.undo.as_ref().is_none_or(|undo| !undo.holds);
        let (log_directory, header) = match selection.interrupted {
            Some(log) => (log.directory.clone(), log.header.clone()),
            None => {
                let undo = Some(UndoHeader {
                    of: target.clone(),
                    packages: selection.packages,
                    holds,
                    cause: selection.cause,
                });
                let created = directory
                    .create()
                    .map_err(failed("create a log in", &session.request.state_dir))?;
                let header = LogHeader {
                    run: id.clone(),
                    began: started.clone(),
                    undo,
                    ..selection.target.header.clone()
                };
                (created, header)
            }
        };

        let limits = session.context.policy.undo_limits();
        let keeps_logs = session.request.rollback.keeps_undo_logs;
        let recorder = session.context.node.recorder();
        let logged_run = header.run.clone();
        let path = log_directory.clone();
        recorder.start(move || Ok(new_log(path.clone(), &header, key.clone(), limits)));

        let verify = |undo: &mut Undo| {
            drift::verify_requests(undo, &session.context, &session.request.state_dir)
        };
        let mut begin = || {
            // The log is on disk before the first change, so the next run completes a killed undo.
            recorder.open_now().map_err(failed("write", &log_directory))?;
            apply_steps(&mut undo, store, id, &selection.target.header, verify)?;
            if selection.cause == UndoCause::LockOut {
                let mut rest =
                    selection.plan(store.view(), &session.context, UndoPass::AfterLogin)?;
                drift::keep_other_objects(&mut rest, &session.context, &session.request.state_dir);
                let login = std::mem::replace(&mut undo, rest);
                apply_steps(&mut undo, store, id, &selection.target.header, verify)?;
                has_lacked_space.set(login.has_lacked_space || undo.has_lacked_space);
                undo.prepend(login);
            }
            Ok::<_, StoreError>(())
        };
        let made = begin();

        // This compares digests, so it comes before the recorder forgets their key.
        let has_begun = undo.has_begun(&log_directory);
        let made = made.and(recorder.finish().map_err(failed("write", &log_directory)));

        // The operator may choose another way now, which no later run must cross with this undo.
        let cancel = || !has_begun && UndoLogs::remove(&log_directory).is_ok();
        let unfinished = |error: StoreError| {
            if cancel() {
                let error = ErrorKind::Io.error(cancellation(target)).cause(error);
                return NodeError::from(error.hint(AFTER_CANCELLATION));
            }
            let hint = "remove the cause, and run `runtime undo`; an `apply` also completes this undo first";
            NodeError::from(
                ErrorKind::Io
                    .error(format!("the undo of run {target} has begun, and is not complete"))
                    .cause(error)
                    .hint(hint),
            )
        };
        made.map_err(unfinished)?;

        // A service that fails twice must not keep the operator from going back further.
        let gives_up = selection.cause == UndoCause::Operator
            && selection.is_retry
            && undo.has_restored_all_but_services();

        // After a failed run, the hold must keep a timer from applying the same release again.
        let may_cancel = matches!(selection.cause, UndoCause::Operator | UndoCause::LockOut);
        has_failed_early.set(!has_begun && !gives_up && !undo.has_restored_all());
        if may_cancel && has_failed_early.get() && cancel() {
            let mut report = report_of(&undo.steps);
            report.notes.push(Note {
                kind: None,
                severity: Severity::Warning,
                message: cancellation(target),
                hint: Some(AFTER_CANCELLATION.to_owned()),
            });
            return Ok(report);
        }

        // The hold comes after the changes, so that a cancelled undo needs no space to take it back.
        let mut held = directory.held(owner);
        held.remove(release);
        held.extend(holds.then(|| release.clone()));
        directory.set_held(owner, &held).map_err(unfinished)?;

        let restored: BTreeSet<&String> =
            undo.steps.iter().filter(|step| step.is_change()).map(|step| &step.resource).collect();
        // A resource keeps its record if an object stays, or if a program has made all its changes.
        let is_left = |step: &&UndoStep| {
            !step.is_change() && (!step.subject.is_empty() || !restored.contains(&step.resource))
        };
        let left = undo.steps.iter().filter(is_left).map(|step| step.resource.clone()).collect();

        // The operator may want the access back that this rollback has left revoked, so the run does not count as undone.
        let keeps_access = selection.cause == UndoCause::Failure
            && selection
                .target
                .read()
                .is_ok_and(|log| Undo::revoked_access(&session.context.node, &log).is_some());
        let keeps_access = keeps_access || undo.steps.iter().any(UndoStep::is_kept_for_others);
        let has_failure = undo.steps.iter().any(UndoStep::has_failed);
        let is_complete = !has_failure || gives_up;

        for step in undo.refreshes().filter(|step| step.is_change() || step.has_failed()) {
            store
                .note_refresh_of_undo(owner, &step.resource, step.has_failed())
                .map_err(unfinished)?;
        }
        let disowned =
            store.view().disowned_claims(Some(owner), Some(target)).map_err(unfinished)?;
        let builtins = session.context.engine.builtins();
        let undone = UndoneRun {
            run: target,
            owner,
            objects: undone_objects(&undo, &left),
            left,
            restored: restored.iter().map(ToString::to_string).collect(),
            disowned: disowned.into_iter().map(|held| held.claim).collect(),
            builtin_types: builtins.iter().map(|builtin| builtin.name).collect(),
        };
        store
            .record_inverse(&logged_run)
            .and_then(|()| store.apply_inverse(&undone))
            .map_err(unfinished)?;
        let left = undone.left;

        // An object that the undo has created again has a new id. The next run must not take it for a stranger's.
        let undone = || restored.iter().filter(|resource| !left.contains(**resource));
        let recreated: Vec<_> = undone()
            .flat_map(|resource| undo.declared_states(resource))
            .filter(|state| state.change == ChangeKind::Deletion)
            .collect();
        for resource in undone() {
            let state_dir = &session.request.state_dir;
            if selection.cause != UndoCause::LockOut
                && let Some(declared) = undo.declared_states(resource).first()
                && let Some(object) =
                    drift::ChangedObject::load(&session.context, state_dir, resource, declared)
                && let address = holder(store.view(), owner, declared).map_err(unfinished)?
                && let address = address.as_ref().unwrap_or(object.id())
                && let Some(mut record) =
                    store.view().recorded(owner, address).map_err(unfinished)?
            {
                // The deletion of an old object had an address of its own, and only its secrets are in the log.
                record.inputs = with_own_slots(record.inputs, object.id());
                if let Some(outputs) = object.new_outputs(&record, &recreated) {
                    store.set_outputs(owner, address, &outputs).map_err(unfinished)?;
                }
            }
        }
        UndoLogs::end_undo(&log_directory, is_complete && !keeps_access).map_err(unfinished)?;

        let mut report = report_of(&undo.steps);
        if has_failure && selection.cause == UndoCause::Operator {
            report.notes.push(note_after_failure(target, is_complete));
        }

        if let Some(usual_reason) = rollbacks::usual_reason(selection.cause) {
            let rollback = Rollback {
                owner: owner.clone(),
                run: target.clone(),
                undo: id.clone(),
                began: started.clone(),
                reason: reason.take().unwrap_or_else(|| usual_reason.to_owned()),
                returned_access: rollbacks::returned_access(&undo.steps, &session.context.node),
                is_superseded: false,
            };
            rollbacks::record(session.request, rollback);
        }

        // Only the log of the run says which access stays revoked, and the agent is about to ask.
        if !keeps_logs && !keeps_access {
            store.keep_inverse_of(&directory.prune(limits)?)?;
        }
        Ok(report)
    }
}

/// Makes the steps of the undo with the id `run`, and keeps the list of API objects current.
fn apply_steps(
    undo: &mut Undo,
    store: &mut Store,
    run: &RunId,
    LogHeader { run: undone, owner, .. }: &LogHeader,
    verify: impl Fn(&mut Undo),
) -> Result<(), StoreError> {
    let mut listed = store.view().api_objects(owner, None)?;
    let later = store.view().api_objects(owner, Some(undone))?;
    let returning = api_objects::before_undo(undo, listed.clone(), &later);
    store.put_api_objects(run, owner, &returning)?;
    listed.extend(returning);

    undo.apply();
    verify(undo);
    store.put_api_objects(run, owner, &api_objects::after_undo(undo, listed))
}

/// Returns the result for each object with a step, by the domain and key of its claims. `left` has the resources that
/// are not restored as a whole.
fn undone_objects(
    undo: &Undo,
    left: &BTreeSet<String>,
) -> BTreeMap<(String, String), UndoneObject> {
    let mut objects = BTreeMap::new();
    for step in &undo.steps {
        if let (Some((domain, key)), true) = (&step.claim, step.is_change()) {
            objects.insert(((*domain).to_owned(), key.clone()), UndoneObject::Restored);
        }

        for state in undo.declared_states(&step.resource) {
            let result = match (left.contains(&step.resource), state.change == ChangeKind::Deletion)
            {
                (false, true) => UndoneObject::Recreated,
                (false, false) => UndoneObject::Restored,
                (true, _) => UndoneObject::Left,
            };
            for claim in &state.claims {
                // One run can delete an object and create another under its name. A doubt about either counts for both.
                let known = objects.entry(claim.clone()).or_insert(result);
                *known = result.max(*known);
            }
        }
    }
    objects
}

/// Returns the resource that now claims an object which the run has deleted.
fn holder(
    view: &StateView,
    owner: &OwnerName,
    state: &DeclaredState,
) -> Result<Option<ResourceId>, StoreError> {
    let (ChangeKind::Deletion, [(domain, key)]) = (state.change, &state.claims[..]) else {
        return Ok(None);
    };
    let object = ClaimedObject { domain: domain.clone(), key: key.as_str().into() };
    Ok(view.holdings(Some(owner), Some(&object))?.pop().map(|holding| holding.held.resource))
}

const AFTER_CANCELLATION: &str = "remove the cause, and run `runtime undo` again";

/// Says which run the next `undo` takes.
fn note_after_failure(run: &RunId, is_complete: bool) -> Note {
    let (message, hint) = if is_complete {
        (
            "the undo has failed again, so the next `runtime undo` takes the run before",
            format!("`runtime undo {run}` tries this run once more"),
        )
    } else {
        (
            "the undo has failed, so the next `runtime undo` tries this run again",
            "remove the cause first; to go back further instead, name a run from `runtime history`"
                .to_owned(),
        )
    };
    Note { kind: None, severity: Severity::Warning, message: message.to_owned(), hint: Some(hint) }
}

fn cancellation(run: &RunId) -> String {
    format!("the undo of run {run} has failed before its first change, and is cancelled")
}

/// Completes an undo that was killed, if there is one. Returns its report.
pub(crate) fn complete_interrupted(session: &mut Session<'_>) -> Result<Option<Report>, NodeError> {
    if !UndoLogs::of(&session.request.state_dir)?.list().iter().any(StoredLog::is_interrupted_undo)
    {
        return Ok(None);
    }
    undo_in_session(session, &UndoRequest::default(), false).map(|undone| Some(undone.report))
}

/// Fails if an undo was killed. The node is then partly in its old state, and a plan cannot
/// complete the undo.
pub(crate) fn refuse_interrupted(request: &NodeRequest) -> Result<(), NodeError> {
    let interrupted =
        UndoLogs::of(&request.state_dir)?.list().into_iter().find(StoredLog::is_interrupted_undo);
    interrupted
        .and_then(|log| log.header.undo)
        .map_or(Ok(()), |undo| Err(interrupted_error(&undo.of)))
}

/// Erases all logs with their old contents, and returns the number of applies among them.
///
/// # Errors
/// If an undo is not complete, or the state cannot be written.
pub fn forget_old_contents(request: &NodeRequest) -> Result<usize, NodeError> {
    let Some(mut store) = Store::open_existing(&request.location())? else { return Ok(0) };
    refuse_interrupted(request)?;
    let logs = UndoLogs::of(&request.state_dir)?;
    logs.refuse_unconfirmed()?;
    let count = logs.list().iter().filter(|log| log.header.undo.is_none()).count();
    store.keep_inverse_of(&logs.prune(UndoLimits { runs: 0, bytes: 0 })?)?;
    Ok(count)
}

fn new_log(directory: PathBuf, header: &LogHeader, key: String, limits: UndoLimits) -> LogSettings {
    LogSettings {
        directory,
        header: serde_json::json!(header),
        key,
        max_content_bytes: limits.bytes,
    }
}

/// Returns the identity of a release: its manifest, files and variables. The digest of a bundle
/// changes with the salt of its secrets.
pub(crate) fn release_identity(
    admitted: &AdmittedBundle,
    request: &NodeRequest,
) -> Result<ReleaseIdentity, NodeError> {
    let secrets = admitted.bundle.secrets();
    let key = match request.mode {
        _ if secrets.is_empty() => None,
        RunMode::Apply => Some(FingerprintKey::find_or_make(&request.state_dir)?),
        RunMode::Noop => FingerprintKey::find(&request.state_dir)?,
    };
    let fingerprint = key.map(|key| {
        key.fingerprint(secrets.iter().map(|(slot, value)| (slot, Some(value.clone()))))
    });
    Ok(ReleaseIdentity { catalog: portable_digest(admitted).to_string(), secrets: fingerprint })
}

/// Returns the digest that the catalog would have if the node had compiled the manifest itself, and not a controller.
fn portable_digest(admitted: &AdmittedBundle) -> CatalogDigest {
    let as_if_local = || {
        let bytes = admitted.bundle.catalog_bytes().ok()?;
        let mut catalog: Catalog = serde_json::from_slice(&bytes).ok()?;
        catalog.target_facts.clear();
        catalog.host = None;
        Some(CatalogDigest::of(&canonical::bytes(&catalog, bytes.len()).ok()?))
    };

    let is_for_host = admitted.catalog.host.is_some() || !admitted.catalog.target_facts.is_empty();
    is_for_host.then(as_if_local).flatten().unwrap_or(admitted.bundle.catalog_digest())
}

/// Refuses an apply of a release that an undo has rolled back, and warns in its plan.
///
/// The error repeats the note about an undo that this run has `completed`, since no report follows.
pub(crate) fn check_hold(
    request: &NodeRequest,
    admitted: &AdmittedBundle,
    release: &ReleaseIdentity,
    completed: Option<&Note>,
) -> Result<Option<Note>, NodeError> {
    let owner = &admitted.catalog.owner;
    let held = UndoLogs::of(&request.state_dir)?.held(owner);
    let of_version_0_3 = ReleaseIdentity {
        catalog: admitted.bundle.catalog_digest().to_string(),
        secrets: release.secrets.clone(),
    };
    let is_held = [release, &of_version_0_3].iter().any(|name| held.contains(&name.to_string()));

    let may_retry =
        is_held && request.waivers.retry && completed.is_none() && has_failed(request, release)?;
    if is_held && !request.waivers.again && !may_retry {
        let notes = completed
            .into_iter()
            .flat_map(|note| [note.message.clone()].into_iter().chain(note.hint.clone()))
            .collect();
        let error = NodeError::HeldBack { owner: owner.clone(), notes };
        return match request.mode {
            RunMode::Apply => Err(error),
            RunMode::Noop => Ok(Some(Note {
                kind: Some(NoteKind::HeldBack),
                severity: Severity::Warning,
                message: format!("an apply is refused: {error}"),
                hint: error.hint(),
            })),
        };
    }

    // The agent keeps its own record of the releases that were rolled back.
    let is_of_agent =
        request.provenance.agent_revision.is_some() || request.provenance.is_signed_release;
    if request.mode == RunMode::Apply && (is_held || is_of_agent) {
        lift_hold(request, owner)?;
    }
    Ok(None)
}

/// Returns true if the last undo of this release was the automatic one after its failure.
fn has_failed(request: &NodeRequest, release: &ReleaseIdentity) -> Result<bool, StoreError> {
    let logs = UndoLogs::of(&request.state_dir)?.list();
    let of_release = logs.iter().filter(|log| log.header.release == release.to_string());
    let last = of_release.filter_map(|log| log.header.undo.as_ref()).next_back();
    Ok(last.is_some_and(|undo| undo.cause == UndoCause::Failure))
}

fn lift_hold(request: &NodeRequest, owner: &OwnerName) -> Result<(), StoreError> {
    UndoLogs::of(&request.state_dir)?.set_held(owner, &BTreeSet::new())
}

/// Makes the host functions and the store record this apply.
pub(crate) fn start_log(
    store: &mut Store,
    context: &RunContext,
    request: &NodeRequest,
    header: LogHeader,
) -> Result<(), NodeError> {
    let limits = context.policy.undo_limits();
    let logs = UndoLogs::of(&request.state_dir)?;
    let state = request.state_dir.clone();
    if limits.runs == 0 {
        let needs_log = request.rollback.undo_on_failure
            || matches!(
                request.rollback.confirm,
                ConfirmMode::Within(_) | ConfirmMode::ByController
            );
        return if needs_log { Err(NodeError::undo_disabled()) } else { Ok(()) };
    }

    store.record_inverse(&header.run)?;
    context.node.recorder().start(move || {
        let key = FingerprintKey::find_or_make(&state).map_err(std::io::Error::other)?;
        Ok(new_log(logs.create()?, &header, key.for_undo(), limits))
    });
    Ok(())
}

/// Ends the log of an apply, and removes the oldest ones. Returns true if the run has certainly changed something.
///
/// A run keeps its log exactly if it has changed something, or may have. An undo then stops at this run, and does not take
/// the run before instead.
pub(crate) fn end_log(
    store: &mut Store,
    context: &RunContext,
    request: &NodeRequest,
    report: &Report,
) -> Result<bool, NodeError> {
    let logs = UndoLogs::of(&request.state_dir)?;
    let own_log = || logs.list().pop().filter(|log| Some(&log.header.run) == report.run.as_ref());
    let entries = own_log().as_ref().map(StoredLog::read).transpose()?;

    let changed: Vec<_> =
        report.resources.iter().filter(|resource| resource.outcome == Outcome::Changed).collect();
    let uncertain: Vec<_> =
        report.resources.iter().filter(|resource| may_have_changed(resource)).collect();

    let recorder = context.node.recorder();
    if entries.as_ref().is_none_or(Log::is_without_effect) {
        // A full disk must not cost the report. An undo names a run whose changes have no record.
        for resource in &changed {
            let _ = recorder.record_irreversible(&resource.id.to_string(), "it has made a change");
        }
        for resource in &uncertain {
            let what = "it has failed, and may have made a change";
            let _ = recorder.record_irreversible(&resource.id.to_string(), what);
        }
    }
    recorder.finish().map_err(failed("write the log in", &request.state_dir))?;

    // A package manager that has outlived its deadline is still at work.
    let is_at_work = report.summary().unresolved > 0
        && entries.as_ref().is_some_and(|entries| !entries.is_without_effect());
    let has_changes = entries.is_some_and(|entries| !changed.is_empty() || entries.has_changes());
    let is_certain = has_changes || !changed.is_empty();
    let is_repair = !changed.is_empty() && changed.iter().all(|resource| resource.drift);

    // A colleague or a timer may apply the good version in between, which must not let the bad one back in.
    if !changed.is_empty() && !is_repair {
        // A full disk must not cost the report.
        let _ = lift_hold(request, &report.owner);
    }

    if let Some(log) = own_log() {
        if !is_certain && !is_at_work && uncertain.is_empty() {
            UndoLogs::remove(&log.directory)?;
        } else if !is_certain || is_repair {
            UndoLogs::mark_repair(&log.directory)?;
        }
    }

    if !request.rollback.keeps_undo_logs {
        store.keep_inverse_of(&logs.prune(context.policy.undo_limits())?)?;
    }

    if has_changes || report.summary().failed > 0 {
        prune_images(context, request, &logs)?;
    }
    Ok(has_changes)
}

fn may_have_changed(resource: &ResourceReport) -> bool {
    resource.failure.as_ref().is_some_and(|failure| failure.effect != EffectClass::BeforeChange)
}

/// Returns the strongest kind of access that a run has revoked, and that no undo has given back. `None` without a log.
///
/// # Errors
/// If the node or the log cannot be read.
pub fn revoked_access(request: &NodeRequest, run: &RunId) -> Result<Option<Revocation>, NodeError> {
    let logs = UndoLogs::of(&request.state_dir)?.list();
    let Some(log) = logs.iter().find(|log| log.header.run == *run && !is_undone(&logs, log)) else {
        return Ok(None);
    };
    Ok(Undo::revoked_access(&host_functions::Node::open(&request.root, &[])?.into(), &log.read()?))
}

/// Returns a warning for each account that still accepts an SSH key which the run has revoked. `keys` are those that the
/// manifest has dropped: their owner may have deleted them first, so that the run found nothing to revoke.
pub(crate) fn remaining_key_notes(
    request: &NodeRequest,
    node: &host_functions::Node,
    run: &RunId,
    mut keys: BTreeSet<String>,
) -> Result<Vec<Note>, NodeError> {
    if let Some(log) =
        UndoLogs::of(&request.state_dir)?.list().iter().find(|log| log.header.run == *run)
    {
        keys.extend(log.read()?.revoked_keys(node));
    }
    let accounts = if keys.is_empty() { Vec::new() } else { node.accounts_with_keys(&keys) };

    let mut notes = Vec::new();
    for (account, line) in accounts {
        let end = line.text.char_indices().rev().nth(30).map_or(0, |(index, _)| index);
        let key = &line.text[end..];
        let path = String::from_utf8_lossy(&line.path);
        let message =
            format!("the account `{account}` still accepts a revoked SSH key: `…{key}` in {path}");
        let hint = format!(
            "to revoke the key there too, declare an `ssh_key` with `user = \"{account}\"` and `ensure = \"absent\"`"
        );
        notes.push(Note { kind: None, severity: Severity::Warning, message, hint: Some(hint) });
    }

    Ok(notes)
}

fn reason_to_wait_for(later: &StoredLog) -> String {
    format!("the later run {} may need it; undo that run first", later.header.run)
}

/// The run to roll back.
struct Selection<'l> {
    target: &'l StoredLog,
    packages: bool,
    cause: UndoCause,
    /// Log of a killed undo of that run.
    interrupted: Option<&'l StoredLog>,
    /// True if an earlier undo of that run has left something to do.
    is_retry: bool,
    /// A later apply that has changed something, and is not undone.
    later: Option<&'l StoredLog>,
    /// All logs after that of the run. `None` if the run has just ended, so that no service can have read its files since.
    newer: Option<&'l [StoredLog]>,
}

impl<'l> Selection<'l> {
    fn new(logs: &'l [StoredLog], what: &UndoRequest) -> Result<Self, NodeError> {
        let interrupted = logs.iter().find(|log| log.is_interrupted_undo());
        let unfinished = interrupted.and_then(|log| log.header.undo.as_ref());
        if let (Some(undo), Some(run)) = (unfinished, &what.run)
            && !undo.of.as_str().starts_with(run)
        {
            return Err(interrupted_error(&undo.of));
        }

        let target = match unfinished.map(|undo| undo.of.as_str()).or(what.run.as_deref()) {
            None => return Err(nothing_to_undo()),
            Some(start) => match logs
                .iter()
                .filter(|log| log.header.run.as_str().starts_with(start))
                .collect::<Vec<_>>()[..]
            {
                [] => {
                    return Err(NodeError::NoLog {
                        run: start.to_owned(),
                        known: logs.iter().map(|log| log.header.run.clone()).collect(),
                    });
                }
                [log] => log,
                ref several => {
                    return Err(NodeError::several_runs(
                        start,
                        several.iter().map(|log| log.header.run.clone()).collect(),
                    ));
                }
            },
        };

        let newer =
            logs.rsplit(|log| log.header.run == target.header.run).next().unwrap_or_default();
        let later = newer.iter().find(|log| log.header.undo.is_none() && !is_undone(logs, log));
        let is_retry = newer.iter().any(|log| {
            log.has_succeeded == Some(false)
                && log.header.undo.as_ref().is_some_and(|undo| undo.of == target.header.run)
        });

        Ok(Self {
            target,
            is_retry,
            later,
            newer: Some(newer),
            packages: what.packages || unfinished.is_some_and(|undo| undo.packages),
            cause: unfinished.map_or(what.cause, |undo| undo.cause),
            interrupted,
        })
    }

    fn plan(
        &self,
        view: &StateView,
        context: &RunContext,
        pass: UndoPass,
    ) -> Result<Undo, StoreError> {
        let interrupted = self.interrupted.map(StoredLog::read).transpose()?;
        let mut log = self.target.read()?;
        log.is_retried = self.is_retry;
        if let Some(newer) = self.newer {
            let own = newer.iter().filter(|log| log.header.owner == self.target.header.owner);
            let later = own.clone().map(StoredLog::read).collect::<Result<Vec<_>, _>>()?;
            log.add_owed_refreshes(&later);
            for (_, apply) in own.zip(&later).filter(|(stored, _)| stored.header.undo.is_none()) {
                log.drop_outdated_commands(apply);
            }
        }
        log.select(pass);

        let record = view.runs_with_prefix(self.target.header.run.as_str(), 1)?.pop();
        let policy = TodaysPolicy {
            policy: &context.policy,
            owner: &self.target.header.owner,
            bundle: record.and_then(|record| record.bundle),
        };
        let mut undo = Undo::plan(
            &context.node,
            log,
            &policy,
            self.packages,
            self.cause,
            interrupted.as_ref(),
        );

        if self.cause != UndoCause::LockOut {
            let disowned = view.disowned_claims(None, Some(&self.target.header.run))?;
            undo.keep_disowned_objects(|address, domain, key| {
                disowned.iter().any(|HeldClaim { resource, claim }| {
                    // After a failed replacement, the resource has the old object and the claim of the new one.
                    let is_of_resource =
                        claim.is_in_own_domain() && resource.to_string() == address;
                    let is_in_tree = claim
                        .key
                        .0
                        .strip_suffix(b"/**")
                        .is_some_and(|tree| host_access::is_beneath(key.as_bytes(), tree));
                    claim.domain == domain
                        && (claim.key.to_string() == key || is_in_tree || is_of_resource)
                })
            });
        }

        let holdings = view.holdings(None, None)?;
        undo.keep_programs_of_shared_directories(|directory| {
            let holding = holdings.iter().find(|holding| {
                let key = holding.held.claim.key.0.as_slice();
                let is_in_tree = key
                    .strip_suffix(b"/**")
                    .is_some_and(|tree| host_access::is_beneath(directory, tree));
                holding.owner != self.target.header.owner
                    && holding.held.claim.domain == host_access::PATH
                    && (is_in_tree || host_access::is_beneath(key, directory))
            });
            holding.map(|holding| holding.owner.to_string())
        });

        // A part of a file belongs to another manifest only if that has changed the file, which the
        // undo sees by itself.
        // After a lock-out, no other manifest can have applied anything since, and none may keep the operator out.
        let others = holdings.iter().filter(|holding| {
            self.cause != UndoCause::LockOut
                && holding.owner != self.target.header.owner
                && holding.held.claim.qualifier.is_empty()
        });
        let recorded_later = self.recorded_later(view)?;
        let own = holdings.iter().filter(|holding| {
            holding.owner == self.target.header.owner
                && recorded_later.contains(&holding.held.resource)
        });
        let objects_of_others = ObjectsOfOthers::read(view, context, others.clone().chain(own))?;
        let others: BTreeMap<_, _> = others
            .map(|holding| {
                (
                    (holding.held.claim.domain.as_str(), holding.held.claim.key.to_string()),
                    &holding.owner,
                )
            })
            .collect();

        let changed_later = self.api_objects_changed_later(view)?;
        let declared_later = self.api_objects_declared_later(view, &undo, &recorded_later)?;

        undo.keep_objects_of_others(|state, domain, key| {
            if let Some(owner) = others.get(&(domain, key.to_owned())) {
                return Some(format!("`{owner}` declares it too"));
            }
            let is_of_state = |(object, _): &&(_, _)| api_objects::is_state_of(state, object);
            if state.change != ChangeKind::Deletion
                && let Some((_, reason)) = changed_later.iter().find(is_of_state)
            {
                return Some(reason.clone());
            }
            // With the credentials of this run, the undo may not see the object that has this name now.
            if state.change == ChangeKind::Deletion
                && declared_later.iter().any(|object| api_objects::is_state_of(state, object))
            {
                return Some("a later run has declared an object with this name".to_owned());
            }
            if state.change != ChangeKind::Creation {
                return None;
            }
            let object = ApiObject::claimed(domain, key.as_bytes())?;
            // That run may have deleted the object, and no id tells it from a stranger's under the same name.
            if let (Some(later), None) = (self.later, &state.stable_id) {
                return Some(reason_to_wait_for(later));
            }
            let owner = objects_of_others.namesake(&object, state.stable_id.as_deref())?;
            Some(format!("`{owner}` may declare the same object under another name"))
        });
        for step in undo.steps.iter_mut().filter(|step| step.is_change()) {
            let is_used_by_others =
                step.claim.as_ref().is_some_and(|(domain, _)| *domain != host_access::PATH);
            if let Some(later) = self.later
                && step.effect == StepEffect::Delete
                && is_used_by_others
            {
                step.effect = StepEffect::Keep(reason_to_wait_for(later));
            }

            // Any manifest can add its rules to a table. The undo sees by itself if another manifest has changed that table.
            if step.effect == StepEffect::Update
                && step
                    .claim
                    .as_ref()
                    .is_some_and(|(domain, _)| *domain == Domain::Firewall.as_str())
            {
                continue;
            }

            if let Some(owner) =
                step.claim.as_ref().and_then(|(domain, key)| others.get(&(*domain, key.clone())))
            {
                step.effect = StepEffect::Keep(format!("`{owner}` declares it too"));
            }
        }

        Ok(undo)
    }

    /// Returns the API objects that are no longer those of the run, each with the reason.
    fn api_objects_changed_later(
        &self,
        view: &StateView,
    ) -> Result<Vec<(ApiObjectId, String)>, StoreError> {
        let mut objects = Vec::new();
        for owner in view.owners()? {
            for (object, entry) in view.api_objects(&owner, Some(&self.target.header.run))? {
                if !entry.may_exist() {
                    objects
                        .push((object, "a later run has deleted it, or has not found it".into()));
                } else if owner != self.target.header.owner {
                    objects.push((object, format!("`{owner}` has taken it over")));
                }
            }
        }
        Ok(objects)
    }

    /// Returns the API objects that a later run has created or found, unless the run itself has created them.
    fn api_objects_declared_later(
        &self,
        view: &StateView,
        undo: &Undo,
        recorded_later: &BTreeSet<ResourceId>,
    ) -> Result<Vec<ApiObjectId>, StoreError> {
        let LogHeader { run, owner, .. } = &self.target.header;
        let mut records = view.recorded_of(owner)?;
        records.retain(|id, record| {
            recorded_later.contains(id) && record.inputs.json()["ensure"] != ABSENT
        });
        let mut objects: Vec<_> =
            records.into_values().filter_map(|record| Some(*record.removal.api_object?)).collect();

        // An earlier attempt at this undo has listed these objects itself.
        if !self.is_retry && self.interrupted.is_none() {
            let listed = view.api_objects(owner, Some(run))?.into_iter();
            objects.extend(listed.filter(|(_, entry)| entry.may_exist()).map(|(object, _)| object));
        }

        let is_created = |object: &ApiObjectId| {
            let mut states = undo.all_declared_states();
            states.any(|state| {
                state.change == ChangeKind::Creation && api_objects::is_state_of(state, object)
            })
        };
        objects.retain(|object| !is_created(object));
        Ok(objects)
    }

    /// Returns the resources of the manifest whose record a later run has written.
    fn recorded_later(&self, view: &StateView) -> Result<BTreeSet<ResourceId>, StoreError> {
        let LogHeader { run, owner, .. } = &self.target.header;
        let runs = view.runs(Some(owner), MAX_STORED_RUNS)?.into_iter().map(|record| record.run);
        let later: Vec<_> = runs.take_while(|other| other != run).collect();
        let recorded = view.recorded_by(owner)?.into_iter();
        Ok(recorded.filter(|(_, run)| later.contains(run)).map(|(id, _)| id).collect())
    }

    /// Returns a note for an operator whose undo has no step to make.
    fn note_without_steps(&self, steps: &[UndoStep]) -> Option<Note> {
        let is_kept = |step: &UndoStep| matches!(step.effect, StepEffect::Keep(_));
        if self.cause != UndoCause::Operator
            || self.interrupted.is_some()
            || self.target.header.undo.is_some()
            || !steps.iter().all(is_kept)
        {
            return None;
        }

        let run = &self.target.header.run;
        Some(Note {
            kind: None,
            severity: Severity::Warning,
            message: "nothing of this run can be restored, so the undo stops here".to_owned(),
            hint: Some(format!(
                "after this undo, the next `runtime undo` takes the run before; `runtime undo {run}` tries this run again"
            )),
        })
    }

    /// Returns the report of the undo with the id `run`, or that of its plan.
    fn report(
        &self,
        run: Option<RunId>,
        steps: &[UndoStep],
        started: String,
        author: Option<RunAuthor>,
    ) -> Report {
        let LogHeader { run: target, owner, began, .. } = &self.target.header;
        let mode = if run.is_some() { RunMode::Apply } else { RunMode::Noop };

        let mut order = Vec::new();
        let mut by_resource = BTreeMap::<&str, Vec<&UndoStep>>::new();
        for step in steps {
            by_resource
                .entry(&step.resource)
                .or_insert_with(|| (order.push(step.resource.as_str()), Vec::new()).1)
                .push(step);
        }
        let resources = order
            .into_iter()
            .filter_map(|id| Some(resource_report(id.parse().ok()?, &by_resource[id], mode)));

        let note = Note {
            kind: Some(NoteKind::Undoes { run: target.clone(), began: began.clone() }),
            severity: Severity::Info,
            message: format!(
                "rolls back run {target} of {began}{}",
                author.map(|author| format!(", by {author}")).unwrap_or_default()
            ),
            hint: None,
        };

        Report {
            report_version: REPORT_VERSION,
            run,
            mode,
            is_undo: true,
            rehearsal: None,
            awaits_confirmation: false,
            may_end_login: false,
            needs_reboot: false,
            selection: Default::default(),
            owner: owner.clone(),
            serial: 0,
            bundle: BundleDigest::of(&[]),
            modules: BTreeMap::new(),
            started,
            ended: now(),
            files_read: 0,
            notes: vec![note],
            resources: resources.collect(),
        }
    }
}

/// Returns true if an undo has rolled this run back without a failure, and is itself not undone.
fn is_undone(logs: &[StoredLog], log: &StoredLog) -> bool {
    let undoes_it = |other: &&StoredLog| {
        other.header.undo.as_ref().is_some_and(|undo| undo.of == log.header.run)
    };
    logs.iter()
        .filter(undoes_it)
        .any(|undo| undo.has_succeeded == Some(true) && !is_undone(logs, undo))
}

fn resource_report(id: ResourceId, steps: &[&UndoStep], mode: RunMode) -> ResourceReport {
    /// Maximum number of reasons in the title.
    const MAX_REASONS_IN_TITLE: usize = 3;

    let changing = || steps.iter().copied().filter(|step| step.is_change());
    let inverse = changing().rev().filter(|step| step.is_inverse);
    let mut made: Vec<&UndoStep> = changing().collect();
    for (listed, step) in made.iter_mut().filter(|step| step.is_inverse).zip(inverse) {
        *listed = step;
    }

    let mut reasons: Vec<String> = steps.iter().copied().filter_map(reason_of_step).collect();
    reasons.dedup();
    let further_reasons = reasons.split_off(reasons.len().min(MAX_REASONS_IN_TITLE));
    let mut log: Vec<_> = further_reasons.into_iter().map(LogEntry::Info).collect();
    let warnings =
        made.iter().filter_map(|step| Some(format!("`{}`: {}", step.subject, step.warning?)));
    log.extend(warnings.map(LogEntry::Warning));
    let returned = made.iter().flat_map(|step| step.returned_access.iter().flatten());
    log.extend(returned.map(|right| LogEntry::Warning(format!("{right} is valid again"))));

    let has_only = |effect: StepEffect| made.iter().all(|step| *effect_on_object(step) == effect);
    ResourceReport {
        outcome: match mode {
            _ if steps.iter().any(|step| step.has_failed()) => Outcome::Failed,
            _ if !reasons.is_empty() => Outcome::Stuck,
            RunMode::Apply => Outcome::Changed,
            RunMode::Noop => Outcome::WouldChange,
        },
        action: match () {
            () if made.is_empty() => Action::Skip,
            () if has_only(StepEffect::Delete) => Action::Delete,
            () if has_only(StepEffect::Create) => Action::Create,
            () => Action::Update,
        },
        objects: made.iter().copied().filter_map(object_of_step).collect(),
        changes: made.iter().copied().map(change_of_step).collect(),
        commands: made.iter().copied().filter_map(command_of_step).collect(),
        impacts: match mode {
            RunMode::Noop => impacts_of_steps(&made, has_only(StepEffect::Delete)),
            RunMode::Apply => BTreeSet::new(),
        },
        reason: (!reasons.is_empty()).then(|| reasons.join("; ")),
        log,
        ..ResourceReport::untouched(id)
    }
}

/// Returns what a step does to its object, also if it runs a program or sends a request.
fn effect_on_object(step: &UndoStep) -> &StepEffect {
    match step.undone_change {
        Some(ChangeKind::Creation) => &StepEffect::Delete,
        Some(ChangeKind::Deletion) => &StepEffect::Create,
        Some(ChangeKind::Update) | None => &step.effect,
    }
}

/// Returns why a step restores nothing.
fn reason_of_step(step: &UndoStep) -> Option<String> {
    match &step.effect {
        StepEffect::Keep(reason) if step.subject.is_empty() => {
            Some(format!("{reason}, which cannot be undone"))
        }
        StepEffect::Keep(reason) => Some(format!("`{}` stays, because {reason}", step.subject)),
        StepEffect::Failed(message) => Some(format!("`{}`: {message}", step.subject)),
        _ => None,
    }
}

fn object_of_step(step: &UndoStep) -> Option<ReportedObject> {
    if step.effect == StepEffect::Run {
        return None;
    }

    // The subject of any other object starts with its kind, as in `user alice`.
    let (kind, name) = match step.subject.split_once(' ') {
        Some(parts) if !step.subject.starts_with('/') => parts,
        _ => (host_access::PATH, step.subject.as_str()),
    };
    Some(ReportedObject { kind: kind.to_owned(), name: name.to_owned(), is_auxiliary: false })
}

fn command_of_step(step: &UndoStep) -> Option<ReportedCommand> {
    let StepCommand { line, user } = step.command.clone()?;
    Some(ReportedCommand::new(CommandPurpose::Change, line, user.unwrap_or_else(user_of_run)))
}

/// With `is_deletion`, the action of the resource already says that its objects go.
fn impacts_of_steps(steps: &[&UndoStep], is_deletion: bool) -> BTreeSet<Impact> {
    let mut impacts = BTreeSet::new();
    for step in steps {
        let returned = step.returned_access.iter().flatten();
        impacts.extend(returned.map(|right| Impact::new(ImpactKind::GivesAccess, right)));
        impacts.extend(step.restarted.iter().map(|unit| Impact::new(ImpactKind::Restarts, unit)));
        if step.effect == StepEffect::Delete && !is_deletion {
            impacts.insert(Impact::new(ImpactKind::Deletes, &step.subject));
        }
    }
    impacts
}

fn change_of_step(step: &UndoStep) -> Change {
    let after = if step.effect == StepEffect::Run {
        Some(step.subject.clone())
    } else {
        step.earlier.clone()
    };
    let is_same = step.present == after;
    Change {
        attribute: if step.effect == StepEffect::Run {
            "run".to_owned()
        } else {
            step.subject.clone()
        },
        before: if is_same { None } else { step.present.clone().map(Into::into) },
        after: if is_same { None } else { after.map(Into::into) },
        reason: "it gets its earlier state".to_owned(),
        diff: step.diff.clone(),
        path: None,
    }
}

fn nothing_to_undo() -> NodeError {
    ErrorKind::Usage
        .error("no run has changes that can be rolled back")
        .hint("`--on HOST` selects a server; `runtime history` lists the runs; `runtime undo RUN` also rolls back an undo")
        .into()
}

fn interrupted_error(run: &RunId) -> NodeError {
    ErrorKind::Unresolved
        .error(format!(
            "the undo of run {run} was interrupted, so the node is partly in its earlier state"
        ))
        .hint("run `runtime undo` to complete it")
        .into()
}

/// Deletes the images of containers that runs have brought, once no log has a container with them.
#[expect(clippy::disallowed_methods, reason = "the program's own state directory")]
fn prune_images(
    context: &RunContext,
    request: &NodeRequest,
    logs: &UndoLogs,
) -> Result<(), NodeError> {
    let path = request.state_dir.join("images");
    let earlier: BTreeMap<_, _> = runtime_state::undo_logs::read_json(&path).unwrap_or_default();
    let texts = std::cell::LazyCell::new(|| {
        logs.list()
            .iter()
            .map(|log| std::fs::read_to_string(log.directory.join("log")))
            .collect::<Vec<_>>()
    });

    let mut images = earlier.clone();
    context.node.prune_images(&mut images, |id| {
        texts.iter().any(|text| text.as_ref().map_or(true, |text| text.contains(id)))
    });

    if images != earlier {
        runtime_state::undo_logs::write_json(&path, &images)?;
    }
    Ok(())
}
