//! The work of a plan and of an apply: brings each resource of a bundle to its desired state.
//!
//! This file lists the steps in their order. Each of the other files has the steps of one phase.

mod checks;
mod execute;
mod follow_up;
mod prepare;

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use runtime_bundle::Bundle;
use runtime_model::catalog::Claim;
use runtime_model::health::Health;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::parallel::join;
use runtime_model::project::{ProjectId, RunProject};
use runtime_model::report::{Note, Report, ResourceReport, Severity};
use runtime_model::saved_plan::ReleaseIdentity;
use runtime_state::journal::OpenObligation;
use runtime_state::{ApiObjectId, ApiObjects, RunEnding, RunKind};

use crate::admission::AdmittedBundle;
use crate::apply::{Row, RunObserver, SecretFingerprints, SettledIntents};
use crate::claims::RunClaims;
use crate::error::NodeError;
use crate::removals::decide::Departure;
use crate::removals::{GatedAccess, stored_modules};
use crate::request::NodeRequest;
use crate::resolve::{ResolvedCatalog, RunSecrets};
use crate::revocations::Revocations;
use crate::run::{Work, run_ending};
use crate::session::Session;
use crate::time::now;
use crate::undo::confirm::Confirmation;
use crate::{known_containers, known_health, migration, removals, rollbacks, undo, units};

/// An admitted bundle, with what the steps of its run pass on.
pub(crate) struct Convergence<'r> {
    request: &'r NodeRequest,
    observer: &'r dyn RunObserver,
    admitted: AdmittedBundle,
    started: String,
    release: ReleaseIdentity,
    /// The notes of the report, in the order of the steps.
    notes: Vec<Note>,
    secrets: Option<RunSecrets>,
    /// Reports of the objects that are no longer declared, and cannot be deleted.
    stuck: Vec<ResourceReport>,
    /// See [`KeptObjects::stuck_departures`].
    stuck_departures: BTreeMap<ResourceId, Departure>,
    /// See [`KeptObjects::decided_api_objects`].
    decided_api_objects: BTreeSet<ApiObjectId>,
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
    api_objects: ApiObjects,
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
        if id.is_some() {
            session.context.node.protect(&self.request.state_dir)?;
        }

        // These refusals need nothing but the bundle and the state.
        self.check_release(&session.context, session.state.view())?;
        self.check_selection()?;
        self.check_origin(session.state.view())?;

        // A killed undo may hold this very release back, so it is completed first.
        let completed_undo = self.complete_undo(session, id)?;
        self.check_hold(session.state.view(), id, completed_undo)?;

        // From here on, the node knows whose run this is, and which texts to mask.
        self.introduce_run(session, id)?;
        self.read_secrets(&session.context)?;
        self.load_stored_modules(&session.context, session.state.view())?;

        // This reads the newest run, so it comes before the record of this one.
        if let Some(id) = id {
            units::note_unread_files(&session.context.node, session.state.view(), self.owner())?;
            let has_logs = session.context.policy.undo_limits().runs > 0;
            self.confirmation = Arc::new(Confirmation::of(self.request, id, has_logs));
        }
        Ok(())
    }

    fn prepare(
        &mut self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
        settled: SettledIntents,
    ) -> Result<PreparedWalk, NodeError> {
        let context = &session.context;
        if let Some((store, id)) = session.state.store().zip(id) {
            self.start_undo_log(store, context, id)?;
        }

        let view = session.state.view();
        let key = self.fingerprint_key(context, id)?;

        // Deletions become resources of the catalog, so they are resolved with the others.
        let mut recorded = view.recorded_of(self.owner())?;
        migration::migrate_all(&mut recorded, &self.admitted);
        let mut kept = self.add_deletions(view, context, &recorded, &settled, key.as_ref())?;
        self.settle_removals(view, &mut kept, id)?;

        let secrets = self.secrets.take().expect("`check` has read the secrets");
        let (resolved, stored) = join(
            || prepare::resolve_catalog(&self.admitted, self.request, context, secrets),
            || view.declarations(self.owner()),
        );
        let stored = stored?;
        let resolved = resolved?;
        let revocations = self.check_revocations(context, &resolved)?;

        let fingerprints =
            SecretFingerprints { key, secrets: Arc::clone(resolved.assets.secrets()) };
        let claims = RunClaims::of(&self.admitted, &resolved, &fingerprints, &context.node, stored);

        let claims_of_others = self.protect_other_manifests(view, &context.node, &claims)?;
        self.note_undeclared(view, &claims, &settled, &mut kept)?;
        let joined = self.join_records(view, recorded, &mut kept, settled)?;

        // The claims come last: each refusal above leaves the state as it was.
        match session.state.store().zip(id) {
            Some((store, id)) => self.take_claims(store, context, id, claims, kept, &joined)?,
            None => self.check_claims(session.state.view(), &claims)?,
        }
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
            return self.plan(context, state.view(), prepared);
        };

        // Measured before the first change, so that an old failure does not roll a good run back.
        self.measure_health(context, store.view())?;
        // The records that list these keys are forgotten after the walk.
        let dropped_keys = self.dropped_keys(store.view())?;

        let began = Instant::now();
        let (mut resources, mut store) = self.walk_with_journal(context, store, id, prepared)?;

        self.protect_new_secrets(&mut store, context)?;
        let leftovers = removals::forget(&mut store, &self.admitted, context, &resources)?;
        units::reload(&context.node, &mut resources);
        self.note_failed_units(&context.node, &resources, began);
        self.notes.extend(leftovers);
        self.note_remaining_keys(&context.node, id, &resources, dropped_keys)?;

        let report = self.report(context, Some(id.clone()), resources);

        self.has_changes = undo::end_log(&mut store, context, request, &report)?;
        // After `end_log`, because a module must stay as long as an undo can bring its records back.
        // A failed creation has no record, but its rollback asks the module for the id of the object.
        if !report
            .resources
            .iter()
            .any(|resource| resource.outcome.class() == runtime_model::report::OutcomeClass::Failed)
        {
            stored_modules::prune(store.view(), &request.state_dir)?;
        }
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
        let is_undone =
            has_failed && self.must_undo() && self.undo_failure(session, &id, report)?;

        // After a rollback, the health checks of the earlier release are still the right ones.
        if !is_undone {
            let catalog = &self.admitted.catalog;
            known_health::store(self.request, catalog, &report.resources)?;
            known_containers::store(
                self.request,
                &session.context.node,
                catalog,
                &report.resources,
            )?;
        }

        // After a version that has failed, the earlier one must still be allowed.
        if !has_failed {
            self.admitted.signed.record_versions(self.request)?;
            rollbacks::supersede(self.request, report);
        }

        // Only what the rollback has left needs a confirmation.
        self.ask_for_confirmation(&id, report)
    }
}

impl<'r> Convergence<'r> {
    /// Checks the bundle against the policy and its modules.
    pub(crate) fn admit(
        session: &Session<'r>,
        bundle: Bundle,
        observer: &'r dyn RunObserver,
    ) -> Result<Self, NodeError> {
        let request = session.request;
        let started = now();
        let mut admitted = session.context.admit(bundle)?;
        if request.policy.is_some() && !admitted.catalog.secrets.is_empty() {
            let inputs = crate::secrets::places::inputs_on_node(request);
            crate::admission::readable_inputs::check(&admitted, &inputs)?;
        }

        Ok(Self {
            request,
            observer,
            started,
            release: ReleaseIdentity::default(),
            notes: take(&mut admitted.notes),
            secrets: None,
            stuck: Vec::new(),
            stuck_departures: BTreeMap::new(),
            decided_api_objects: BTreeSet::new(),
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

    fn project(&self) -> RunProject {
        let request = self.request;
        let is_named = !self.admitted.catalog.is_nameless || request.provenance.is_signed_release;

        RunProject {
            id: if is_named {
                Some(ProjectId::Named)
            } else {
                request.provenance.origin.map(ProjectId::Origin)
            },
            takes_over: request.waivers.allow_removals,
            is_hotfix: request.provenance.manifests_of_agent.contains(self.owner()),
        }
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
