//! The work of a plan and of an apply: brings each resource of a bundle to its desired state.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use host_access::objects::Domain;
use host_base::assets::AssetSource;
use runtime_bundle::Bundle;
use runtime_language::suggest;
use runtime_model::catalog::{Catalog, Claim, Resource};
use runtime_model::confirm::ConfirmMode;
use runtime_model::error::ErrorKind;
use runtime_model::health::Health;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::parallel::join;
use runtime_model::project::{ProjectId, RunProject};
use runtime_model::report::{
    Note, NoteKind, Outcome, REPORT_VERSION, Report, ResourceReport, RunMode, Severity,
};
use runtime_model::saved_plan::{Premises, ReleaseIdentity};
use runtime_model::secret::SecretValue;
use runtime_model::selection::{Exclusion, selectors};
use runtime_state::journal::ResourceRecord;
use runtime_state::journal::{Journal, JournalHandle, OpenObligation};
use runtime_state::undo_logs::{LogHeader, UndoCause, UndoLogs};
use runtime_state::{
    Admission, FingerprintKey, Receipt, RunEnding, RunKind, StateOrigin, StateView, Store,
};

use crate::admission::AdmittedBundle;
use crate::apply::{
    PlanApproval, PlannedFiles, RunObserver, SecretFingerprints, SettledIntents, SharedActions,
    Subscriptions, WalkOptions, WalkState, hold_back_deletions, may_replace_objects, walk,
};
use crate::apply::{Row, RowJoin};
use crate::cache_files::CacheFile;
use crate::claims::RunClaims;
use crate::context::RunContext;
use crate::ending::Ending;
use crate::error::NodeError;
use crate::error::quoted_list;
use crate::linked_claims::LinkedClaims;
use crate::migration;
use crate::removals::decide::Departure;
use crate::removals::{self, GatedAccess, KeptObjects, SecretSources, stored_modules, undeclared};
use crate::request::NodeRequest;
use crate::resolve::{NodeResource, ResolvedCatalog, RunSecrets, resolve};
use crate::revocations::Revocations;
use crate::run::{Work, run_ending};
use crate::secrets::sensitive_values;
use crate::session::Session;
use crate::time::{now, now_unix_ms};
use crate::traces::Traces;
use crate::undo::confirm::{self, Confirmation};
use crate::undo::{self};
use crate::{known_health, last_run, rollbacks, saved_plans, secrets, units};

/// An admitted bundle, with what the steps of its run pass on.
pub(crate) struct Convergence<'r> {
    request: &'r NodeRequest,
    observer: &'r dyn RunObserver,
    admitted: AdmittedBundle,
    started: String,
    release: ReleaseIdentity,
    secrets: Option<RunSecrets>,
    /// Reports of the objects that are no longer declared, and cannot be deleted.
    stuck: Vec<ResourceReport>,
    /// See [`KeptObjects::stuck_departures`].
    stuck_departures: BTreeMap<ResourceId, Departure>,
    gated_access: Vec<GatedAccess>,
    confirmation: Arc<Confirmation>,
    /// True once a module has said that a change needs a reboot.
    plans_reboot: Arc<AtomicBool>,
    has_changes: bool,
    /// Health checks that have failed before the first change of this run.
    already_unhealthy: Vec<Health>,
    /// True if a validator has rejected a file that is already written.
    has_invalid_file: AtomicBool,
    /// See [`WalkState::exposed_digests`].
    exposed_digests: Arc<Mutex<Vec<(ResourceId, String)>>>,
}

/// Everything that the walk over the resources needs.
pub(crate) struct PreparedWalk {
    resolved: ResolvedCatalog,
    joined: JoinedRecords,
    claims_of_others: Vec<Claim>,
    fingerprints: SecretFingerprints,
    revocations: Arc<Revocations>,
}

/// The records of earlier runs, joined to the catalog.
struct JoinedRecords {
    rows: Vec<Row>,
    created_parts: BTreeSet<Claim>,
    obligations: Vec<OpenObligation>,
    /// Records that pass to another address.
    renamed: Vec<(ResourceId, ResourceId)>,
    /// Records that no later run needs.
    gone: Vec<ResourceId>,
}

impl Work for Convergence<'_> {
    const KIND: RunKind = RunKind::Apply;
    type Prepared = PreparedWalk;

    fn owner(&self) -> &OwnerName {
        &self.admitted.catalog.owner
    }

    fn admitted(&self) -> Option<&AdmittedBundle> {
        Some(&self.admitted)
    }

    fn check(&mut self, session: &mut Session<'_>, id: Option<&RunId>) -> Result<(), NodeError> {
        let request = self.request;
        if id.is_some() {
            session.context.node.protect(&request.state_dir)?;
        }
        self.check_release(&session.context, session.state.view())?;
        self.check_selection()?;
        self.check_origin(session.state.view())?;
        // A killed undo has left a mixture of two states, which only an apply can end.
        let completed_undo = match id {
            Some(_) => {
                UndoLogs::of(&request.state_dir)?.refuse_unconfirmed()?;
                undo::complete_interrupted(session)?
            }
            None => undo::refuse_interrupted(request).map(|()| None)?,
        };
        let completed_undo =
            completed_undo.map(|report| undo_note("completed an interrupted undo first", &report));
        self.release = undo::release_identity(&self.admitted, request)?;
        if id.is_some() {
            saved_plans::check(request, session.state.view(), &self.release)?;
        }
        // A run of health checks applies nothing, so it neither meets nor lifts a hold.
        if !request.health_only {
            let completed = completed_undo.as_ref();
            let held = undo::check_hold(request, &self.admitted, &self.release, completed)?;
            self.admitted.notes.extend(held);
        }
        self.admitted.notes.extend(completed_undo);
        let Session { context, state, .. } = session;
        if let Some(store) = state.store() {
            store.set_origin(&request.root, request.policy.is_some() && request.is_for_system())?;
        }
        context.node.secret_files().set_manifest(self.owner().as_str());
        context.node.audit().name_run(self.owner().as_str(), id.map(RunId::as_str));
        self.secrets = Some(self.read_secrets(context)?);
        let policy = context.policy.clone();
        context
            .node
            .secret_files()
            .set_policy(Box::new(move |name, path| policy.file_limit(name, path)));
        context.foreign_modules.check(&self.admitted, state.view())?;
        stored_modules::load(&mut self.admitted, state.view(), context, &request.state_dir)?;
        if let Some(id) = id {
            // This reads the newest run, so it comes before the record of this one.
            units::note_unread_files(&context.node, state.view(), self.owner())?;
            self.confirmation =
                Arc::new(Confirmation::of(request, id, context.policy.undo_limits().runs > 0));
        }
        Ok(())
    }

    fn prepare(
        &mut self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
        settled: SettledIntents,
    ) -> Result<PreparedWalk, NodeError> {
        let (request, context) = (self.request, &session.context);
        if let Some((store, id)) = session.state.store().zip(id) {
            let header = LogHeader {
                run: id.clone(),
                owner: self.owner().clone(),
                began: self.started.clone(),
                release: self.release.to_string(),
                undo: None,
                origin: request.origin,
                is_named: self.project().id == Some(ProjectId::Named),
            };
            undo::start_log(store, context, request, header)?;
        }
        let view = session.state.view();
        // A plan creates no key. Without one, no run has recorded a fingerprint either.
        let key = match id {
            Some(_) => Some(FingerprintKey::find_or_make(&request.state_dir)?),
            None => FingerprintKey::find(&request.state_dir)?,
        };
        let secrets = self.secrets.take().expect("`check` has read the secrets");
        let sources =
            SecretSources { of_run: &secrets, directory: &request.secrets_dir, key: key.as_ref() };
        let mut recorded = view.recorded_of(self.owner())?;
        migration::migrate_all(&mut recorded, &self.admitted);
        let mut kept = removals::add(
            &mut self.admitted,
            view,
            &recorded,
            context,
            &settled.unresolved,
            sources,
        )?;
        self.stuck = undeclared::unresolved_reports(&self.admitted, &settled.unresolved);
        // A partial run deletes nothing, so it needs no consent, and reports no stuck object.
        if request.selection.is_everything() {
            self.limit_removals(view, &mut kept, id)?;
            self.stuck.append(&mut kept.stuck);
            self.stuck_departures = take(&mut kept.stuck_departures);
            self.gated_access = take(&mut kept.gated_access);
        }
        key.iter().for_each(|key| context.node.set_trace_key(key.for_traces()));

        let admitted = &self.admitted;
        let resolve = || resolve_catalog(admitted, request, context, secrets);
        let (resolved, stored) = join(resolve, || view.declarations(self.owner()));
        let (stored, resolved) = (stored?, resolved?);
        let revocations = self.check_revocations(context, &resolved)?;
        let fingerprints =
            SecretFingerprints { key, secrets: Arc::clone(resolved.assets.secrets()) };
        let claims = RunClaims::of(&self.admitted, &resolved, &fingerprints, &context.node, stored);
        let others = view.holdings_of_others(self.owner())?;
        if let Some(linked) = LinkedClaims::new(&claims.taken, &others) {
            context.node.set_claims_of_others(Box::new(linked));
        }
        kept.outdated = removals::history::outdated_claims(
            view,
            &self.admitted.catalog,
            &claims.as_in_catalog,
        )?;
        let notes = undeclared::notes(view, &self.admitted, &settled.unresolved, &kept)?;
        self.admitted.notes.extend(notes);
        let joined = self.join_records(view, recorded, &mut kept, settled)?;
        if let Some((store, id)) = session.state.store().zip(id) {
            self.take_claims(store, context, id, claims, kept, &joined)?;
        } else {
            let conflicts =
                session.state.view().conflicts(self.owner(), &claims.taken, &claims.retained)?;
            if !conflicts.is_empty() {
                return Err(NodeError::Claims(conflicts));
            }
        }
        let claims_of_others = others.into_iter().map(|other| other.held.claim).collect();
        Ok(PreparedWalk { resolved, joined, claims_of_others, fingerprints, revocations })
    }

    fn execute(
        &mut self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
        prepared: PreparedWalk,
    ) -> Result<Report, NodeError> {
        let Session { request, context, state } = session;
        let Some((store, id)) = state.take_store().zip(id) else {
            let (mut resources, premises) = self.walk(context, prepared, None)?;
            if request.checks_other_manifests {
                let failures =
                    known_health::failures_of_others(request, context, state.view(), self.owner())?;
                failures.iter().for_each(|report| self.observer.resource_finished(report));
                resources.extend(failures);
            }
            let report = self.report(context, None, resources);
            saved_plans::write(request, state.view(), &report, take(&mut self.release), premises)?;
            return Ok(report);
        };
        if request.undo_on_failure {
            // Measured before the first change, so that an old failure does not roll a good run back.
            self.already_unhealthy =
                known_health::failing(request, context, store.view(), &self.admitted.catalog)?;
        }
        // The records that list these keys are forgotten after the walk.
        let dropped_keys = self.dropped_keys(store.view())?;
        let journal = Journal::start(store, id.clone()).map_err(NodeError::Thread)?;
        let began = Instant::now();
        context.node.systemd().hide_logs_of(units::followers_of_secrets(&self.admitted.catalog));
        let revocations = Arc::clone(&prepared.revocations);
        let walked = self.walk(context, prepared, Some(journal.handle()));
        self.admitted.notes.extend(revocations.finish(request, &context.node));
        // The journal is written to its end, also after an error.
        let finished = journal.finish();
        let ((mut resources, _), mut store) = (walked?, finished?);
        // The node has computed further sensitive values during the walk.
        sensitive_values::store(request, &context.node)?;
        for (resource, digest) in
            take(&mut *self.exposed_digests.lock().unwrap_or_else(PoisonError::into_inner))
        {
            store.erase_digest(&resource, &digest)?;
        }
        let leftovers = removals::forget(&mut store, &self.admitted, context, &resources)?;
        units::reload(&context.node, &mut resources);
        self.admitted.notes.extend(units::failure_notes(
            &context.node,
            &self.admitted.catalog,
            &resources,
            began,
        ));
        self.admitted.notes.extend(leftovers);
        if !dropped_keys.is_empty()
            || resources.iter().any(|resource| resource.outcome != Outcome::Unchanged)
        {
            self.admitted.notes.extend(undo::remaining_key_notes(
                request,
                &context.node,
                id,
                dropped_keys,
            )?);
        }
        let report = self.report(context, Some(id.clone()), resources);
        self.has_changes = undo::end_log(&mut store, context, request, &report)?;
        // After `end_log`, because a module must stay as long as an undo can bring its records back.
        stored_modules::prune(store.view(), &request.state_dir)?;
        state.put_back(store);
        Ok(report)
    }

    fn follow_up(
        &mut self,
        session: &mut Session<'_>,
        report: &mut Report,
    ) -> Result<(), NodeError> {
        let Some(id) = report.run.clone() else { return Ok(()) };
        let has_failed = matches!(run_ending(report), RunEnding::Failed | RunEnding::Unresolved);
        // The next run would find an invalid file unchanged, and accept it.
        let must_undo =
            self.request.undo_on_failure || self.has_invalid_file.load(Ordering::Relaxed);
        let is_undone = has_failed && must_undo && self.undo_failure(session, &id, report)?;
        // After a rollback, the health checks of the earlier release are still the right ones.
        if !is_undone {
            known_health::store(self.request, &self.admitted.catalog, &report.resources)?;
        }
        // After a version that has failed, the earlier one must still be allowed.
        if !has_failed {
            self.admitted.signed.record_versions(self.request)?;
            rollbacks::supersede(self.request, report);
        }
        report.notes.extend(self.confirmation.warning());
        match self.confirmation.time_limit() {
            Some(within) if self.has_changes && !report.is_fully_undone() => {
                self.confirmation.await_network();
                report.await_confirmation(within.as_secs())
            }
            // Nothing is left to roll back, so nobody has to confirm.
            Some(_) => drop(confirm::confirm_run(self.request, id.as_str())?),
            None => {}
        }
        Ok(())
    }
}

/// Returns a note about an undo that was part of this run. It names what has not returned.
fn undo_note(message: &str, undo: &Report) -> Note {
    let left = undo
        .resources
        .iter()
        .filter_map(|resource| Some(format!("{}: {}", resource.id, resource.reason.as_ref()?)));
    let details =
        undo.run.iter().map(|run| format!("`runtime show {run}` lists the changes of the undo"));
    let message = format!("{message} ({})", runtime_report::summary(undo));
    let is_complete = run_ending(undo) == RunEnding::Converged;
    Note {
        kind: None,
        severity: if is_complete { Severity::Info } else { Severity::Warning },
        message,
        hint: Some(left.take(20).chain(details).collect::<Vec<_>>().join("\n")),
    }
}

impl<'r> Convergence<'r> {
    fn project(&self) -> RunProject {
        let request = self.request;
        let is_named = !self.admitted.catalog.is_nameless || request.is_signed_release;

        RunProject {
            id: if is_named {
                Some(ProjectId::Named)
            } else {
                request.origin.map(ProjectId::Origin)
            },
            takes_over: request.allow_removals,
            is_hotfix: request.manifests_of_agent.contains(self.owner()),
        }
    }

    /// Returns the SSH keys and other entries that have given access through the resources which this run deletes.
    fn dropped_keys(&self, view: &StateView) -> Result<BTreeSet<String>, NodeError> {
        let mut keys = BTreeSet::new();
        for resource in
            self.admitted.catalog.resources.iter().filter(|resource| resource.is_removal)
        {
            let access =
                view.recorded(self.owner(), &resource.id)?.and_then(|record| record.removal.access);
            keys.extend(access.into_iter().flat_map(|access| access.entries));
        }
        // A part that leaves a resource has the record of the whole, with the keys that stay.
        let declared =
            self.admitted.catalog.resources.iter().filter(|resource| !resource.is_removal);
        keys.retain(|key| {
            !declared
                .clone()
                .filter_map(|resource| resource.state.desired())
                .any(|state| state.text().contains(key))
        });
        Ok(keys)
    }

    /// Rolls this failed run back, unless that would do harm. Returns true if it has done so, at least in part.
    fn undo_failure(
        &self,
        session: &mut Session<'_>,
        id: &RunId,
        report: &mut Report,
    ) -> Result<bool, NodeError> {
        let (reason, hint) = if known_health::explains_all_failures(
            &self.already_unhealthy,
            &session.context,
            &self.admitted.catalog,
            report,
        ) {
            (
                "the same health checks have already failed before it".to_owned(),
                "correct the cause of these failures, or run `runtime undo`",
            )
        } else if self.has_only_repaired(id, report)? {
            ("it has only corrected drift".to_owned(), "correct the failure, and apply again")
        } else if self.has_changes {
            let mut reason = rollbacks::failure_reason(report);
            if self.has_invalid_file.load(Ordering::Relaxed) {
                reason += ", and a file that the run has written is invalid";
            }
            let own = undo::UndoRequest {
                run: Some(id.to_string()),
                packages: false,
                cause: UndoCause::Failure,
                reason: Some(reason),
            };
            let undo = undo::undo_in_session(session, &own, true)?.report;
            let Some(resource) = self.refresh_broken_by(&undo, report) else {
                let note = undo_note("the run has failed, so its changes are rolled back", &undo);
                report.notes.push(Note { kind: Some(NoteKind::Undone), ..note });
                return Ok(true);
            };
            let redo = undo::UndoRequest {
                run: undo.run.map(|run| run.to_string()),
                packages: true,
                cause: UndoCause::Release,
                reason: Some(format!("it was a rollback after which `{resource}` failed")),
            };
            let redo = undo::undo_in_session(session, &redo, true)?.report;
            report.notes.push(undo_note("the rollback is itself rolled back", &redo));
            (
                format!("`{resource}` fails with its earlier files"),
                "correct the failure, and apply again",
            )
        } else {
            return Ok(false);
        };
        if self.has_changes {
            let message = format!("the run is not rolled back, because {reason}");
            report.notes.push(Note {
                kind: Some(NoteKind::NotUndone),
                severity: Severity::Warning,
                message,
                hint: Some(hint.to_owned()),
            });
        }
        Ok(false)
    }

    /// Returns true if the run has only returned the node to a release that it already had, and has failed for another reason. A
    /// rollback would break the node again, and then refuse that release.
    fn has_only_repaired(&self, id: &RunId, report: &Report) -> Result<bool, NodeError> {
        let logs = UndoLogs::of(&self.request.state_dir)?.list();
        let last = logs
            .iter()
            .map(|log| &log.header)
            .rfind(|log| log.run != *id && log.owner == *self.owner());
        let is_repair = |resource: &ResourceReport| match resource.outcome {
            Outcome::Changed => resource.drift || resource.changes.is_empty(),
            Outcome::Failed => {
                !resource.drift && resource.health.is_none() && resource.refresh.is_none()
            }
            _ => true,
        };
        Ok(last.is_some_and(|log| log.undo.is_none() && log.release == self.release.to_string())
            && report.summary().drifted > 0
            && report.resources.iter().all(is_repair))
    }

    /// Returns a service or a refreshed command that has worked at the end of the run, and that fails in its `undo`. The old files
    /// were then broken already, or have a password that is no longer valid.
    fn refresh_broken_by(&self, undo: &Report, run: &Report) -> Option<&ResourceId> {
        let is_broken = |resource: &&Resource| {
            let [of_run, of_undo] = [run, undo]
                .map(|report| report.resources.iter().find(|reported| reported.id == resource.id));
            let has_worked = |reported: &ResourceReport| {
                reported.outcome == Outcome::Changed
                    && (reported.refresh.is_some() || units::refreshed_unit(resource).is_some())
            };
            of_undo.is_some_and(|reported| reported.outcome == Outcome::Failed)
                && of_run.is_some_and(has_worked)
        };
        // A foreign module could let its own undo fail on purpose, or that of a service.
        if undo.resources.iter().any(|reported| self.admitted.is_foreign(&reported.id.type_name)) {
            return None;
        }
        self.admitted.catalog.resources.iter().find(is_broken).map(|resource| &resource.id)
    }

    /// Checks the bundle against the policy and its modules.
    pub(crate) fn admit(
        session: &Session<'r>,
        bundle: Bundle,
        observer: &'r dyn RunObserver,
    ) -> Result<Self, NodeError> {
        let (request, started) = (session.request, now());
        let admitted = session.context.admit(bundle)?;
        Ok(Self {
            request,
            observer,
            started,
            release: ReleaseIdentity::default(),
            secrets: None,
            stuck: Vec::new(),
            stuck_departures: BTreeMap::new(),
            gated_access: Vec::new(),
            confirmation: Arc::default(),
            plans_reboot: Arc::default(),
            has_changes: false,
            already_unhealthy: Vec::new(),
            has_invalid_file: AtomicBool::new(false),
            exposed_digests: Arc::default(),
            admitted,
        })
    }

    /// Fails if the manifest is for other nodes or systems, or older than a release that the node has
    /// accepted.
    fn check_release(&self, context: &RunContext, view: &StateView) -> Result<(), NodeError> {
        let catalog = &self.admitted.catalog;
        let fact = |name: &str| Some(context.node.facts().get([name])?.as_str()?.to_owned());
        let names: Vec<String> = ["hostname", "fqdn"].into_iter().filter_map(fact).collect();
        if !catalog.audience.is_empty() && !catalog.audience.iter().any(|name| names.contains(name))
        {
            let node = if names.is_empty() {
                "has no hostname".to_owned()
            } else {
                format!("is {}", quoted_list(&names))
            };
            return Err(ErrorKind::Refused
                .error(format!(
                    "the manifest is for {}, and this node {node}",
                    quoted_list(&catalog.audience)
                ))
                .hint("add a name of this node to `audience` in the `manifest` block")
                .into());
        }
        let os = |name| {
            context.node.facts().get(["os", name]).and_then(|fact| Some(fact.as_str()?.to_owned()))
        };
        let id = os("id").unwrap_or_default();
        let system = os("version_id").map_or(id.clone(), |version| format!("{id}-{version}"));
        // `rocky-9` stands for `rocky-9.4` too, and `debian` for all its releases.
        let matches = |listed: &String| {
            *listed == id || *listed == system || system.starts_with(&format!("{listed}."))
        };
        let mut refusing = BTreeMap::<&Vec<String>, Vec<String>>::new();
        for (part, listed) in
            catalog.systems.iter().filter(|(_, listed)| !listed.iter().any(matches))
        {
            refusing.entry(listed).or_default().push(part.clone());
        }
        if !refusing.is_empty() {
            let reasons = refusing.iter().map(|(listed, parts)| {
                format!("{} can run only on {}", quoted_list(parts), quoted_list(listed))
            });
            return Err(ErrorKind::Refused
                .error(format!("this node runs `{system}`, but {}", Vec::from_iter(reasons).join("; ")))
                .hint(format!("to try anyway, write `untested_systems = [\"{system}\"]` into your `manifest` block, and read the plan"))
                .into());
        }
        let newest = view.newest_receipt(&catalog.owner)?.map_or(0, |receipt| receipt.serial);
        if catalog.serial < newest && !self.request.allow_older {
            return Err(NodeError::needs_option(
                "--allow-older",
                format!(
                    "`{}` has the serial {}, but this node has already accepted {newest}",
                    catalog.owner, catalog.serial
                ),
                "to go back to the older release,",
            ));
        }
        self.admitted.signed.check_versions(self.request, &context.policy)
    }

    /// Refuses an apply whose removals need the operator's consent. A plan only warns, and not of their mere number.
    fn limit_removals(
        &mut self,
        view: &StateView,
        kept: &mut KeptObjects,
        id: Option<&RunId>,
    ) -> Result<(), NodeError> {
        let request = self.request;
        let mut of_others = None;
        if request.allow_removals {
            kept.last_way_in = None;
            kept.too_many = None;
        } else {
            of_others = removals::projects::refusal(&self.admitted, self.project(), &kept.deleted);
        }

        // That refusal comes first, because the hints of the others would lead to the loss of another project's objects.
        if of_others.is_none() && !kept.deleted.is_empty() {
            of_others = removals::projects::refusal_of_checkout(request, view, self.owner(), id)?;
        }

        match (of_others.or(kept.last_way_in.take()), kept.too_many.take()) {
            (Some(error), _) => self.refuse(error),
            // A person has seen the deletions of a saved plan.
            (None, Some(error)) if id.is_some() && request.approved.is_none() => Err(error),
            (None, _) => Ok(()),
        }
    }

    /// Ends an apply with this error. A plan only warns of it.
    fn refuse(&mut self, error: NodeError) -> Result<(), NodeError> {
        if self.request.mode == RunMode::Apply {
            return Err(error);
        }
        self.admitted.notes.push(Note {
            kind: Some(NoteKind::Refused),
            severity: Severity::Warning,
            message: format!("an apply is refused: {error}"),
            hint: error.hint(),
        });
        Ok(())
    }

    /// Refuses an apply that would give revoked access back by accident. A plan only warns.
    fn check_revocations(
        &mut self,
        context: &RunContext,
        resolved: &ResolvedCatalog,
    ) -> Result<Arc<Revocations>, NodeError> {
        let request = self.request;
        let release = self.release.to_string();
        let revocations =
            Revocations::open(request, &context.node, self.owner(), release, self.started.clone())?;

        let catalog = &self.admitted.catalog;
        if let Some(error) = revocations.refusal_of_run(request, context, catalog, resolved) {
            self.refuse(error)?;
        }
        Ok(Arc::new(revocations))
    }

    fn check_selection(&self) -> Result<(), NodeError> {
        let catalog = &self.admitted.catalog;
        let Some(&selector) = self.request.selection.unmatched(catalog).first() else {
            return Ok(());
        };
        let mut error = ErrorKind::Usage
            .error(format!("`{selector}` is neither the address of a resource or role, nor a tag"));
        error.hint = suggest::one_of(selector, selectors(catalog).iter().map(String::as_str));
        Err(error.into())
    }

    /// Fails if the policy file of earlier runs is missing. Adds notes about the state and the
    /// first run.
    fn check_origin(&mut self, view: &StateView) -> Result<(), NodeError> {
        let StateOrigin { is_copied, .. } = view.origin(&self.request.root)?;
        self.request.require_policy(view)?;
        if is_copied {
            self.admitted.notes.push(Note {
                kind: None, severity: Severity::Warning,
                message: "the state was copied from another machine".into(),
                hint: Some(format!(
                    "this is right for a copy of the whole machine; otherwise, delete `{}` and apply again",
                    self.request.state_dir.display()
                )),
            });
        }
        self.admitted.notes.extend(last_run::check(view, self.request)?);
        Ok(())
    }

    fn read_secrets(&mut self, context: &RunContext) -> Result<RunSecrets, NodeError> {
        let (of_node, notes) =
            secrets::generated::read_or_generate(&self.admitted.catalog, self.request)?;
        self.admitted.notes.extend(notes);
        let known = context.node.known_secrets();
        known.add(of_node.values().flat_map(SecretValue::texts));
        Ok(RunSecrets::new(&self.admitted, of_node, Arc::clone(known)))
    }

    /// Makes the row of each resource. Old objects and renamed resources first get their new addresses.
    fn join_records(
        &self,
        view: &StateView,
        mut recorded: BTreeMap<ResourceId, ResourceRecord>,
        kept: &mut KeptObjects,
        settled: SettledIntents,
    ) -> Result<JoinedRecords, NodeError> {
        let (catalog, owner) = (&*self.admitted.catalog, self.owner());
        let renamed = removals::renamed_records(view, &self.admitted, kept, &recorded)?;
        removals::record_old_objects(&mut recorded, &kept.old);
        for (from, _) in &renamed {
            recorded.get_mut(from).into_iter().for_each(|record| record.note_rename(from));
        }
        removals::rename(&mut recorded, &renamed);
        let mut interrupted = view.interrupted_creations(owner)?;
        removals::rename(&mut interrupted, &renamed);

        let mut join = RowJoin::new(&self.admitted);
        // A deletion can add a module, which has not seen its records yet.
        join.add(migration::migrate_all(&mut recorded, &self.admitted), |row, why| {
            row.incompatibility = Some(why)
        });
        join.add(interrupted, |row, creation| row.interrupted_creation = Some(creation));
        join.add(settled.unresolved, |row, intent| row.unresolved = Some(intent.reason));
        join.add(settled.recovery_time, |row, time| row.recovery_time = time);
        join.add(take(&mut kept.needed_by), |row, dependent| row.needed_by = Some(dependent));
        join.add(kept.untouched.iter().map(|id| (id.clone(), ())), |row, ()| {
            row.is_untouched = true
        });
        if self.request.mode == RunMode::Noop {
            join.add(removals::history::failed_deletions(view, catalog)?, |row, why| {
                row.failed_deletion = Some(why)
            });
            let failed =
                view.open_intents(Some(owner))?.into_iter().map(|intent| (intent.resource, ()));
            join.add(failed, |row, ()| row.follows_failure = true);
        }
        let (mut created_parts, mut gone) = (BTreeSet::new(), Vec::new());
        for (id, record) in recorded {
            created_parts.extend(record.removal.created_parts.iter().cloned());
            if join.row(&id).is_none()
                && !kept.retained.contains(&id)
                && !catalog.is_in_skipped_role(&id)
            {
                gone.push(id);
                continue;
            }
            if let Some(row) = record.removal.successor.as_ref().and_then(|new| join.row(new)) {
                row.paths_of_old_objects.extend(record.removal.created_paths.iter().cloned());
            }
            if let Some(row) = join.row(&id) {
                row.record = Some(record);
            }
        }
        let mut obligations = view.open_obligations(owner)?;
        for OpenObligation { subscriber, .. } in &mut obligations {
            if join.row(subscriber).is_none()
                && let Some((_, to)) = renamed.iter().find(|(from, _)| from == subscriber)
            {
                *subscriber = to.clone();
            }
        }
        Ok(JoinedRecords { rows: join.rows, created_parts, obligations, renamed, gone })
    }

    /// Records the receipt, takes the claims, and stores how the rows differ from the state.
    fn take_claims(
        &mut self,
        store: &mut Store,
        context: &RunContext,
        run: &RunId,
        claims: RunClaims,
        kept: KeptObjects,
        joined: &JoinedRecords,
    ) -> Result<(), NodeError> {
        let request = self.request;
        let compiled = request.manifest.as_ref().and_then(|manifest| manifest.take_cache_file());
        if let Some(file) = compiled.or(self.admitted.cache_file.take()) {
            CacheFile::Compiled.write(&request.location(), self.owner(), &file);
        }
        let skipped = claims.retained.into_iter().chain(kept.retained).collect();
        // This fails after a conflict, so it comes before any record is moved or forgotten.
        store.admit(&Admission {
            run: run.clone(),
            receipt: self.receipt(),
            resources: claims.taken,
            skipped,
            old: kept.old,
        })?;
        context.persist_marks(&request.state_dir)?;
        sensitive_values::store(request, &context.node)?;
        store.move_records(run, self.owner(), &joined.renamed)?;
        store.hand_over(&kept.shared)?;
        undeclared::forget(store, &self.admitted, &joined.gone)?;
        // A module is on disk before its first intent, so that a later run can recover without the bundle.
        context.foreign_modules.add(&self.admitted)?;
        stored_modules::store(&self.admitted, request)?;
        if let ConfirmMode::Within(time) = request.confirm {
            self.confirmation.request(time)?;
        }
        Ok(())
    }

    fn receipt(&self) -> Receipt {
        let catalog = &self.admitted.catalog;
        Receipt {
            owner: catalog.owner.clone(),
            bundle: self.admitted.bundle.digest(),
            serial: catalog.serial,
            components: catalog
                .components()
                .into_iter()
                .map(|(name, module)| (name, module.component))
                .collect(),
            policy: self.admitted.policy.clone(),
            at: now_unix_ms(),
        }
    }

    /// Processes every resource. Without a journal, nothing is changed. Also returns the premises
    /// of a plan that is saved.
    fn walk(
        &self,
        context: &RunContext,
        PreparedWalk { mut resolved, joined, claims_of_others, fingerprints, revocations }: PreparedWalk,
        journal: Option<JournalHandle>,
    ) -> Result<(Vec<ResourceReport>, BTreeMap<ResourceId, Premises>), NodeError> {
        let (request, catalog, runtime) =
            (self.request, &self.admitted.catalog, context.runtime.handle());
        leave_out(&request.selection.left_out(catalog), catalog, &mut resolved);
        context.node.set_firewall_declarations(firewall_declarations(&resolved));
        context.node.worker_permits().add(request.parallelism.max(1));
        let options =
            WalkOptions { parallelism: request.parallelism, fail_fast: request.fail_fast };
        let fingerprints = Arc::new(fingerprints);
        let new_state = |rows: Vec<Row>, journal| WalkState {
            mode: request.mode,
            health_only: request.health_only,
            builds_image: request.builds_image,
            login_objects: Default::default(),
            owner: catalog.owner.clone(),
            node: Arc::clone(&context.node),
            assets: Arc::clone(&resolved.assets) as Arc<dyn AssetSource>,
            fingerprints: Arc::clone(&fingerprints),
            journal,
            removed_paths: removals::removed_paths(catalog, &rows),
            controlled_units: removals::controlled_units(catalog),
            rows,
            created_parts: joined.created_parts.clone(),
            written_files: Default::default(),
            modules: self
                .admitted
                .modules
                .iter()
                .map(|(name, admitted)| (name.clone(), admitted.module.clone()))
                .collect(),
            groups: resolved.groups.clone(),
            outputs: resolved.outputs.clone(),
            preview: PlannedFiles::default(),
            subscriptions: Subscriptions::new(&catalog.edges, &joined.obligations),
            project: self.project(),
            is_for_system: request.is_for_system(),
            approval: request
                .approved
                .as_ref()
                .map(|plan| PlanApproval::new(plan, catalog, &context.node)),
            premises: request.save_plan.as_ref().map(|_| Mutex::default()),
            claims_of_others: claims_of_others.clone(),
            confirmation: Arc::clone(&self.confirmation),
            revocations: Arc::clone(&revocations),
            postponed_validations: Mutex::default(),
            plans_reboot: Arc::clone(&self.plans_reboot),
            exposed_digests: Arc::clone(&self.exposed_digests),
            shared_actions: SharedActions::default(),
            traces: Traces::new(
                CacheFile::Traces.read(&request.location(), self.owner()),
                fingerprints.key.as_ref(),
            ),
            // A saved plan may come from `plan --full`.
            full: request.full || request.approved.is_some() || context.policy.reads_all_files(),
        };

        let mut rows = joined.rows;
        if !request.health_only && may_replace_objects(&resolved, &rows) {
            let dry_run = WalkState {
                mode: RunMode::Noop,
                outputs: Default::default(),
                premises: None,
                confirmation: Arc::default(),
                plans_reboot: Arc::default(),
                exposed_digests: Arc::default(),
                ..new_state(rows.clone(), None)
            };
            hold_back_deletions(&mut rows, dry_run, &self.admitted, &resolved, options, runtime)?;
        }

        let mut run = new_state(rows, journal);
        if run.full {
            run.node.read_all_files();
        }
        run.preview = PlannedFiles::new(&run, catalog, &resolved, runtime);
        let mut left_over = self.stuck.clone();
        self.observer.run_started(resolved.resources.len() + left_over.len());
        let run = Arc::new(run);
        let mut resources = walk(&run, catalog, resolved, options, self.observer, runtime)?;
        let are_valid = runtime.block_on(crate::apply::validate_postponed(&run, &mut resources));
        self.has_invalid_file.store(!are_valid, Ordering::Relaxed);
        if request.mode == RunMode::Apply
            && let Some(file) = run.traces.updated_file(&resources)
        {
            CacheFile::Traces.write(&request.location(), self.owner(), &file);
        }
        // A declared resource may have ended the login or the membership. The next run then lets the object go.
        left_over.retain(|report| {
            let departure = self.stuck_departures.get(&report.id);
            !departure.is_some_and(|departure| removals::has_lost_access(&context.node, departure))
        });
        left_over.extend(GatedAccess::unmanaged(&self.gated_access, &resources));
        left_over.iter().for_each(|report| self.observer.resource_finished(report));
        resources.extend(left_over);
        let premises = run
            .premises
            .as_ref()
            .map(|saved| take(&mut *saved.lock().unwrap_or_else(PoisonError::into_inner)));
        Ok((resources, premises.unwrap_or_default()))
    }

    fn report(
        &self,
        context: &RunContext,
        run: Option<RunId>,
        resources: Vec<ResourceReport>,
    ) -> Report {
        let AdmittedBundle { catalog, bundle, notes, .. } = &self.admitted;
        Report {
            report_version: REPORT_VERSION,
            run,
            mode: self.request.mode,
            is_undo: false,
            rehearsal: None,
            awaits_confirmation: false,
            may_end_login: self.confirmation.is_planned(),
            needs_reboot: self.request.is_for_system()
                && (self.plans_reboot.load(Ordering::Relaxed)
                    || catalog.resources.iter().zip(&resources).any(|(resource, report)| {
                        resource.needs_reboot
                            && matches!(report.outcome, Outcome::Changed | Outcome::WouldChange)
                    })),
            selection: self.request.selection.clone(),
            owner: catalog.owner.clone(),
            serial: catalog.serial,
            bundle: bundle.digest(),
            modules: catalog
                .components()
                .into_iter()
                .map(|(name, module)| (name.to_string(), module.component))
                .collect(),
            started: self.started.clone(),
            ended: now(),
            files_read: context.node.files_read(),
            notes: notes.clone(),
            resources,
        }
    }
}

fn resolve_catalog(
    admitted: &AdmittedBundle,
    request: &NodeRequest,
    context: &RunContext,
    secrets: RunSecrets,
) -> Result<ResolvedCatalog, NodeError> {
    let resolved =
        resolve(admitted, secrets, &context.node, request.parallelism, context.runtime.handle());
    if resolved.conflicts.is_empty() {
        Ok(resolved)
    } else {
        Err(NodeError::Conflicts(resolved.conflicts))
    }
}

/// Ends the resources that a partial run leaves out. They are resolved all the same, so that their
/// claims hold: a `tree` must not purge their files.
fn leave_out(
    reasons: &BTreeMap<&ResourceId, Exclusion>,
    catalog: &Catalog,
    resolved: &mut ResolvedCatalog,
) {
    for (resource, planned) in catalog.resources.iter().zip(&mut resolved.resources) {
        if let Some(&reason) = reasons.get(&resource.id) {
            let ending = Ending::LeftOut {
                reason: reason.message().to_owned(),
                is_unselected: reason == Exclusion::NotSelected,
            };
            *planned = NodeResource::Ended(Box::new(ending.into_report(resource.id.clone())));
        }
    }
}

/// Returns the desired state of each resource that the run processes, and that has an effect on a table of the firewall.
fn firewall_declarations(resolved: &ResolvedCatalog) -> Vec<String> {
    let declaration = |resource: &NodeResource| {
        let NodeResource::Resolved(resource) = resource else { return None };
        let has_table = resource
            .resource()
            .effects
            .iter()
            .any(|effect| effect.domain == Domain::Firewall.as_str());
        (has_table && resource.admitted().grant.builtin).then(|| resource.desired.text().to_owned())
    };
    resolved.resources.iter().filter_map(declaration).collect()
}
