//! A run on a node, from the bundle to the report.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use host_functions::assets::AssetSource;
use host_functions::files::KnownContent;
use host_functions::systemd::is_read_at_reload;
use runtime_model::catalog::{Catalog, Claim, Removed};
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::report::{Note, Outcome, REPORT_VERSION, Report, ResourceReport, RunMode, Severity};
use runtime_model::saved_plan::Premises;
use runtime_state::journal::{IntendedState, Journal, JournalHandle, OpenObligation, random_run_id};
use runtime_state::undo_logs::LogHeader;
use runtime_state::{
    Admission, FingerprintKey, Receipt, RunEnding, RunKind, RunStart, Snapshot, StateLocation, StateOrigin, StateView, Store,
    journal, secret_files,
};

use crate::admission::Admitted;
use crate::apply::{
    Approval, Pace, Preview, RunObserver, SecretFingerprints, SettledIntents, SharedActions, Subscriptions, Unresolved,
    WalkState, walk,
};
use crate::claims::Claims;
use crate::context::{Opened, RunContext, VerifiedBundle};
use crate::error::NodeError;
use crate::migration::Records;
use crate::removals::{KeptObjects, stored_modules, undeclared};
use crate::request::NodeRequest;
use crate::resolve::{ResolvedCatalog, RunSecrets, resolve};
use crate::time::{milliseconds, now};
use crate::traces::{RunTrace, TraceFile, Traces};
use crate::undo::confirm;
use crate::undo::confirm::Confirmation;
use crate::{last_run, migration, recovery, removals, saved_plans, secrets, stored_report, undo};

/// An admitted bundle and its node.
struct NodeRun<'r> {
    request: &'r NodeRequest,
    observer: &'r dyn RunObserver,
    context: RunContext,
    admitted: Admitted,
    started: String,
    traces: Arc<Traces>,
    bundle_content: Option<KnownContent>,
    /// Reports of the objects that are no longer declared, and cannot be deleted.
    undeletable: Vec<ResourceReport>,
    confirmation: Arc<Confirmation>,
}

/// Records of earlier runs.
struct EarlierRuns {
    records: Records,
    created_parts: BTreeSet<Claim>,
    claims_of_others: Vec<Claim>,
    interrupted_creations: BTreeMap<ResourceId, IntendedState>,
    failed_deletions: BTreeMap<ResourceId, String>,
    unresolved: BTreeMap<ResourceId, Unresolved>,
    failed: BTreeSet<ResourceId>,
    obligations: Vec<OpenObligation>,
    spent: BTreeMap<ResourceId, Duration>,
    fingerprints: SecretFingerprints,
}

/// Checks every resource, and writes nothing.
pub(crate) fn plan(request: &NodeRequest, mut opened: Opened, observer: &dyn RunObserver) -> Result<Report, NodeError> {
    let bundle = opened.bundle.take().unwrap_or_else(|| VerifiedBundle::open(request))?;
    let snapshot = Snapshot::open(&location(request), &request.scratch)?;
    let view = snapshot.view();
    opened.drop_outdated_context(view)?;
    let context = opened.context.unwrap_or_else(|| RunContext::open(request))?;
    let mut run = NodeRun::admit(request, observer, bundle, context)?;
    run.check_release(view)?;
    run.check_origin(view)?;
    undo::refuse_interrupted(request)?;
    let release = undo::release_of(&run.admitted, request)?;
    if !request.health_only {
        undo::check_hold(request, run.owner(), &release, None)?;
    }
    run.context.node.audit().name_run(run.owner().as_str(), None);
    let secrets = run.secrets()?;
    let open = view.open_intents(Some(run.owner()))?;
    let unresolved = recovery::lost(&open);
    stored_modules::load(&mut run.admitted, view, &run.context, &request.state_dir)?;
    let kept = removals::add(&mut run.admitted, view, &run.context, &unresolved, false)?;
    run.note_undeclared(view, &unresolved, &kept)?;
    let mut records = migration::records(view, &run.admitted)?;
    let renamed = removals::renamed(view, &run.admitted, &kept.old.moved)?;
    removals::rename(&mut records.recorded, &kept.old.moved);
    removals::rename(&mut records.recorded, &renamed);
    records.recorded.extend(kept.old.parts.into_iter().map(|part| (part.id, part.recorded)));
    let resolved = run.resolve(secrets)?;
    let fingerprints =
        SecretFingerprints { key: FingerprintKey::find(&request.state_dir)?, secrets: Arc::clone(resolved.assets.secrets()) };
    let claims = Claims::of(&run.admitted, &resolved, &fingerprints, &run.context.node);
    let conflicts = view.conflicts(run.owner(), &claims.taken, &claims.kept)?;
    if !conflicts.is_empty() {
        return Err(NodeError::Claims(conflicts));
    }
    drop(claims);
    let mut obligations = view.open_obligations(run.owner())?;
    for owed in &mut obligations {
        let new = renamed
            .iter()
            .find(|(from, _)| *from == owed.subscriber && run.admitted.catalog.resources.iter().all(|it| it.id != *from));
        owed.subscriber = new.map_or(&owed.subscriber, |(_, to)| to).clone();
    }
    let earlier = EarlierRuns {
        records,
        created_parts: BTreeSet::new(),
        claims_of_others: run.claims_of_others(view)?,
        interrupted_creations: view.interrupted_creations(run.owner())?,
        failed_deletions: removals::failed_deletions(view, &run.admitted.catalog)?,
        unresolved,
        failed: open.into_iter().map(|intent| intent.resource).collect(),
        obligations,
        spent: BTreeMap::new(),
        fingerprints,
    };
    let (resources, premises) = run.walk(resolved, earlier, None)?;
    let report = run.report(None, resources);
    saved_plans::write(request, view, &report, release, premises)?;
    Ok(report)
}

/// Brings every resource to its desired state.
pub(crate) fn apply(
    request: &NodeRequest,
    mut opened: Opened,
    observer: &dyn RunObserver,
    journal_observer: Option<journal::JournalObserver>,
) -> Result<Report, NodeError> {
    let bundle = opened.bundle.take().unwrap_or_else(|| VerifiedBundle::open(request))?;
    let mut store = Store::open(&location(request))?;
    if let Some(journal_observer) = journal_observer {
        store.observe(journal_observer);
    }
    opened.drop_outdated_context(store.view())?;
    let context = opened.context.unwrap_or_else(|| RunContext::open(request))?;
    let mut run = NodeRun::admit(request, observer, bundle, context)?;
    let admission_notes = run.admitted.notes.clone();
    run.context.node.protect(&request.state_dir)?;
    run.check_release(store.view())?;
    run.check_origin(store.view())?;
    confirm::refuse_pending(request)?;
    let (mut store, completed) = undo::complete_interrupted(store, &run.context, request)?;
    let completed = completed.map(|report| undo_note("completed an interrupted undo first", &report));
    let release = undo::release_of(&run.admitted, request)?;
    saved_plans::check(request, store.view(), &release)?;
    undo::check_hold(request, run.owner(), &release, completed.as_ref())?;
    run.admitted.notes.extend(completed);
    store.set_origin(&request.root, request.policy.is_some() && is_system(request))?;
    let secrets = run.secrets()?;
    stored_modules::load(&mut run.admitted, store.view(), &run.context, &request.state_dir)?;
    run.note_unread_files(store.view())?;
    let id = random_run_id();
    run.confirmation = Arc::new(Confirmation::of(request, &id, run.context.policy.undo_limits().runs > 0));
    run.context.node.audit().name_run(run.owner().as_str(), Some(id.as_str()));
    store.begin_run(&RunStart { run: id.clone(), kind: RunKind::Apply, owner: Some(run.owner().clone()), at: milliseconds() })?;
    last_run::mark(store.view(), request, &id)?;
    let (mut store, recovery) = recovery::settle_open(store, &id, Some(run.owner()), Some(&run.admitted), &run.context)?;
    let limit = !request.allow_removals && request.approved.is_none();
    let notes_before = run.admitted.notes.len();
    let header = LogHeader { run: id.clone(), owner: run.owner().clone(), began: run.started.clone(), release, undo: None };
    let begun = undo::start_log(&mut store, &run.context, request, header).and_then(|()| {
        let kept = removals::add(&mut run.admitted, store.view(), &run.context, &recovery.unresolved, limit)?;
        run.note_undeclared(store.view(), &recovery.unresolved, &kept)?;
        let taken = run.take_claims(&mut store, &id, secrets, recovery, kept)?;
        stored_modules::store(&run.admitted, request.builtins, &request.state_dir)?;
        request.confirm_within.map_or(Ok(()), |within| run.confirmation.request(within))?;
        Ok(taken)
    });
    let (resolved, earlier, trace) = begun.map_err(|error| recovery::end_early(&mut store, &id, error))?;
    let journal = Journal::start(store, id.clone()).map_err(NodeError::Thread)?;
    let walked = run.walk(resolved, earlier, Some(journal.handle()));
    let finished = journal.finish();
    let ((mut resources, _), mut store) = (walked?, finished?);
    let leftovers = removals::forget(&mut store, &run.admitted, &run.context, &resources)?;
    run.reload_systemd(&mut resources);
    run.admitted.notes.extend(leftovers);
    // The next run has to decide again about objects that are no longer declared.
    let trace = trace.filter(|_| run.admitted.notes.len() == notes_before);
    run.traces.write(&resources, trace.map(|trace| trace.with_admission(admission_notes, run.bundle_content)));
    let mut report = run.report(Some(id.clone()), resources);
    let has_changes = undo::end_log(&mut store, &run.context, request, &report)?;
    stored_modules::prune(store.view(), &request.state_dir)?;
    store.put_report(&id, &stored_report::encode(&report), &report.summary())?;
    store.end_run(&id, ending(&report), milliseconds(), None)?;
    let is_undone =
        has_changes && request.undo_on_failure && matches!(ending(&report), RunEnding::Failed | RunEnding::Unresolved);
    if is_undone {
        let what = undo::UndoRequest { run: Some(id.to_string()), packages: false };
        let (_, _, undone) = undo::undo_locked(store, &run.context, request, &what)?;
        report.notes.push(undo_note("the run has failed, so its changes are taken back", &undone));
    }
    report.awaits_confirmation = run.confirmation.within().is_some() && has_changes && !is_undone;
    match run.confirmation.within() {
        Some(within) if report.awaits_confirmation => report.notes.push(Note {
            severity: Severity::Info,
            message: format!("the node takes this run back unless it is confirmed within {} s", within.as_secs()),
            hint: Some(format!("log in again, and run `runtime confirm {id}`")),
        }),
        Some(_) => drop(confirm::confirm_run(request, id.as_str())?),
        None => {}
    }
    Ok(report)
}

/// Returns a note about an undo that was part of this run. It names what has not returned.
fn undo_note(message: &str, undo: &Report) -> Note {
    let left = undo.resources.iter().filter_map(|resource| Some(format!("{}: {}", resource.id, resource.reason.as_ref()?)));
    let details = undo.run.iter().map(|run| format!("`runtime show {run}` lists the changes of the undo"));
    let message = format!("{message} ({})", runtime_report::summary(undo));
    Note { severity: Severity::Warning, message, hint: Some(left.take(20).chain(details).collect::<Vec<_>>().join("\n")) }
}

impl<'r> NodeRun<'r> {
    fn admit(
        request: &'r NodeRequest,
        observer: &'r dyn RunObserver,
        verified: VerifiedBundle,
        context: RunContext,
    ) -> Result<Self, NodeError> {
        let started = now();
        let admitted = context.admit(verified.bundle)?;
        let traces = Arc::new(Traces::new(TraceFile::read(&location(request), &admitted.catalog.owner)));
        Ok(Self {
            request,
            observer,
            context,
            admitted,
            started,
            traces,
            bundle_content: verified.content,
            undeletable: Vec::new(),
            confirmation: Arc::default(),
        })
    }

    fn owner(&self) -> &OwnerName {
        &self.admitted.catalog.owner
    }

    /// Fails if the manifest is for other nodes, or older than a release that the node has accepted.
    fn check_release(&self, view: &StateView) -> Result<(), NodeError> {
        let catalog = &self.admitted.catalog;
        let fact = |name: &str| Some(self.context.node.facts().get([name])?.as_str()?.to_owned());
        let names: Vec<String> = ["hostname", "fqdn"].into_iter().filter_map(fact).collect();
        if !catalog.audience.is_empty() && !catalog.audience.iter().any(|name| names.contains(name)) {
            return Err(NodeError::OtherAudience { audience: catalog.audience.clone(), names });
        }
        let newest = view.newest_receipt(&catalog.owner)?.map_or(0, |receipt| receipt.serial);
        if catalog.serial < newest && !self.request.allow_older {
            return Err(NodeError::OlderSerial { owner: catalog.owner.clone(), serial: catalog.serial, newest });
        }
        Ok(())
    }

    /// Fails if the policy file of earlier runs is missing. Adds notes about the state and the first
    /// run.
    fn check_origin(&mut self, view: &StateView) -> Result<(), NodeError> {
        let StateOrigin { is_copied, .. } = view.origin(&self.request.root)?;
        require_policy(view, self.request)?;
        if is_copied {
            self.admitted.notes.push(Note {
                severity: Severity::Warning,
                message: "the state was copied from another machine".into(),
                hint: Some(format!(
                    "this is right for a copy of the whole machine; otherwise, delete `{}` and apply again",
                    self.request.state_dir.display()
                )),
            });
        }
        self.admitted.notes.extend(last_run::check(view, self.request)?);
        if self.request.policy.is_none() && self.request.mode == RunMode::Apply && view.runs(None, 1)?.is_empty() {
            self.admitted.notes.push(Note {
                severity: Severity::Info,
                message: "this node has no policy: manifests may change anything with the built-in resource types".into(),
                hint: Some("`runtime policy suggest SITE.hcl` prints a policy that allows only what a manifest needs".into()),
            });
        }
        Ok(())
    }

    fn claims_of_others(&self, view: &StateView) -> Result<Vec<Claim>, NodeError> {
        let replaces = self.admitted.modules.values().any(|admitted| admitted.module.description().selectors.can_replace());
        let holdings = if replaces { view.holdings(None, None)? } else { Vec::new() };
        Ok(holdings.into_iter().filter(|holding| holding.owner != *self.owner()).map(|holding| holding.held.claim).collect())
    }

    /// Notes the files of systemd that the last apply may have written without a reload, because it was killed or has failed.
    fn note_unread_files(&self, view: &StateView) -> Result<(), NodeError> {
        let last = view.runs(Some(self.owner()), 1)?.pop();
        if last.is_some_and(|last| {
            last.kind == RunKind::Apply && !matches!(last.ending, Some(RunEnding::Converged | RunEnding::Incomplete))
        }) {
            let holdings = view.holdings(Some(self.owner()), None)?;
            let writers = holdings.iter().filter(|holding| is_read_at_reload(&holding.held.claim.key.0));
            writers.for_each(|holding| self.context.node.systemd().note_unread(&holding.held.resource.to_string()));
        }
        Ok(())
    }

    /// Makes systemd read the files that have changed since its last reload. If it does not, their resources have failed.
    fn reload_systemd(&self, reports: &mut [ResourceReport]) {
        const TIMEOUT: Duration = Duration::from_secs(120);
        let systemd = self.context.node.systemd();
        let writers = systemd.take_unread_writers();
        if !writers.is_empty()
            && systemd.is_init()
            && let Err(error) = systemd.daemon_reload(Instant::now() + TIMEOUT)
        {
            let has_converged = |report: &ResourceReport| matches!(report.outcome, Outcome::Changed | Outcome::Unchanged);
            for report in reports.iter_mut().filter(|report| has_converged(report) && writers.contains(&report.id.to_string())) {
                (report.outcome, report.reason) =
                    (Outcome::Failed, Some(format!("systemd has not read its files again: {error}")));
            }
        }
    }

    fn secrets(&self) -> Result<RunSecrets, NodeError> {
        let of_node = secrets::read(&self.request.secrets_dir, &self.admitted.catalog.node_secrets)?;
        let known = self.context.node.known_secrets();
        known.add(secrets::texts(&self.request.secrets_dir));
        Ok(RunSecrets::new(&self.admitted, of_node, Arc::clone(known)))
    }

    /// Adds notes about resources that are no longer declared, except those that `kept` has noted.
    fn note_undeclared(
        &mut self,
        view: &StateView,
        unresolved: &BTreeMap<ResourceId, Unresolved>,
        kept: &KeptObjects,
    ) -> Result<(), NodeError> {
        self.undeletable.clone_from(&kept.undeletable);
        let notes = undeclared::notes(view, &self.admitted, unresolved, &kept.noted)?;
        self.admitted.notes.extend(notes);
        Ok(())
    }

    fn resolve(&self, secrets: RunSecrets) -> Result<ResolvedCatalog, NodeError> {
        let resolved =
            resolve(&self.admitted, secrets, &self.context.node, self.request.parallelism, self.context.runtime.handle());
        if resolved.conflicts.is_empty() { Ok(resolved) } else { Err(NodeError::Conflicts(resolved.conflicts)) }
    }

    /// Resolves the catalog and takes its claims.
    fn take_claims(
        &self,
        store: &mut Store,
        id: &RunId,
        secrets: RunSecrets,
        recovery: SettledIntents,
        kept: KeptObjects,
    ) -> Result<(ResolvedCatalog, EarlierRuns, Option<RunTrace>), NodeError> {
        let resolved = self.resolve(secrets)?;
        let state_dir = &self.request.state_dir;
        let key = if resolved.may_name_secrets() { Some(FingerprintKey::find_or_make(state_dir)?) } else { None };
        let fingerprints = SecretFingerprints { key, secrets: Arc::clone(resolved.assets.secrets()) };
        let claims = Claims::of(&self.admitted, &resolved, &fingerprints, &self.context.node);
        let catalog = &self.admitted.catalog;
        let receipt = Receipt {
            owner: catalog.owner.clone(),
            bundle: self.admitted.bundle.digest(),
            serial: catalog.serial,
            components: catalog.components().into_iter().map(|(name, module)| (name, module.component)).collect(),
            policy: self.admitted.policy.clone(),
            at: milliseconds(),
        };
        let RunContext { policy, node, .. } = &self.context;
        let trace = RunTrace::new(&self.admitted, &resolved, claims.directories, &receipt, policy, node);
        let renamed = removals::renamed(store.view(), &self.admitted, &kept.old.moved)?;
        let keeps_claims = claims.kept.into_iter().chain(kept.denied.iter().cloned()).collect();
        store.admit(&Admission { run: id.clone(), receipt, resources: claims.taken, kept: keeps_claims, old: kept.old })?;
        secret_files::save_from_now(state_dir, node.secret_files())?;
        store.move_records(id, self.owner(), &renamed)?;
        store.hand_over(&kept.shared)?;
        let mut records = migration::records(store.view(), &self.admitted)?;
        let created_parts = records.recorded.values().flat_map(|recorded| &recorded.removal.created_parts).cloned().collect();
        undeclared::forget(store, &self.admitted, &mut records.recorded, &kept.denied)?;
        let obligations = undeclared::open_obligations(store, &self.admitted)?;
        let SettledIntents { unresolved, spent, .. } = recovery;
        let mut interrupted_creations = store.view().interrupted_creations(self.owner())?;
        removals::rename(&mut interrupted_creations, &renamed);
        let earlier = EarlierRuns {
            records,
            created_parts,
            claims_of_others: self.claims_of_others(store.view())?,
            interrupted_creations,
            failed_deletions: BTreeMap::new(),
            unresolved,
            failed: BTreeSet::new(),
            obligations,
            spent,
            fingerprints,
        };
        Ok((resolved, earlier, trace))
    }

    /// Processes every resource. Without a journal, nothing is changed. Also returns the premises of a plan that is saved.
    fn walk(
        &self,
        resolved: ResolvedCatalog,
        earlier: EarlierRuns,
        journal: Option<JournalHandle>,
    ) -> Result<(Vec<ResourceReport>, BTreeMap<ResourceId, Premises>), NodeError> {
        let confirmation = Arc::clone(&self.confirmation);
        let (request, catalog, runtime) = (self.request, &self.admitted.catalog, self.context.runtime.handle());
        let mut run = WalkState {
            mode: request.mode,
            health_only: request.health_only,
            owner: catalog.owner.clone(),
            node: Arc::clone(&self.context.node),
            assets: Arc::clone(&resolved.assets) as Arc<dyn AssetSource>,
            fingerprints: earlier.fingerprints,
            journal,
            removed_paths: removals::paths(catalog, &earlier.records.recorded),
            controlled_units: removals::controlled_units(catalog),
            recorded: earlier.records.recorded,
            created_parts: earlier.created_parts,
            unresolved: earlier.unresolved,
            failed: earlier.failed,
            incompatible: earlier.records.incompatible,
            interrupted_creations: earlier.interrupted_creations,
            failed_deletions: earlier.failed_deletions,
            groups: resolved.groups.clone(),
            outputs: resolved.outputs.clone(),
            preview: Preview::default(),
            subscriptions: Subscriptions::new(&catalog.edges, &earlier.obligations),
            requirements: requirements(catalog),
            approval: request.approved.as_ref().map(|plan| Approval::new(plan, &self.context.node)),
            premises: request.save_plan.as_ref().map(|_| Mutex::default()),
            claims_of_others: earlier.claims_of_others,
            await_confirmation: Box::new(move |within| confirmation.request(within).map_err(|error| error.to_string())),
            shared_actions: SharedActions::default(),
            traces: Arc::clone(&self.traces),
            // A saved plan may come from `plan --full`.
            full: request.full || request.approved.is_some() || self.context.policy.reads_all_files(),
            spent: earlier.spent,
        };
        if run.full {
            run.node.read_all_files();
        }
        run.preview = Preview::new(&run, catalog, &resolved, runtime);
        let left_over = [undeclared::unresolved(&self.admitted, &run.unresolved), self.undeletable.clone()].concat();
        self.observer.begun(resolved.resources.len() + left_over.len());
        let pace = Pace { parallelism: request.parallelism, fail_fast: request.fail_fast };
        let run = Arc::new(run);
        let mut resources = walk(&run, catalog, resolved, pace, self.observer, runtime)?;
        left_over.iter().for_each(|report| self.observer.resource(report));
        resources.extend(left_over);
        let premises =
            run.premises.as_ref().map(|saved| std::mem::take(&mut *saved.lock().unwrap_or_else(PoisonError::into_inner)));
        Ok((resources, premises.unwrap_or_default()))
    }

    fn report(&self, run: Option<RunId>, resources: Vec<ResourceReport>) -> Report {
        let Admitted { catalog, bundle, notes, .. } = &self.admitted;
        Report {
            report_version: REPORT_VERSION,
            run,
            mode: self.request.mode,
            is_undo: false,
            awaits_confirmation: false,
            owner: catalog.owner.clone(),
            serial: catalog.serial,
            bundle: bundle.digest(),
            modules: catalog.components().into_iter().map(|(name, module)| (name.to_string(), module.component)).collect(),
            started: self.started.clone(),
            ended: now(),
            files_read: self.context.node.files_read(),
            notes: notes.clone(),
            resources,
        }
    }
}

/// Fails if this run has no policy file, but earlier ones had. An image never had one: its policy is
/// that of the machine that builds it.
pub(crate) fn require_policy(view: &StateView, request: &NodeRequest) -> Result<(), NodeError> {
    let is_missing = request.policy.is_none() && !request.without_policy && is_system(request);
    if is_missing && view.origin(&request.root)?.had_policy { Err(NodeError::PolicyMissing) } else { Ok(()) }
}

fn is_system(request: &NodeRequest) -> bool {
    request.root == Path::new("/")
}

/// Returns the resources that each resource requires, for those whose object is deleted once they are
/// no longer declared.
fn requirements(catalog: &Catalog) -> BTreeMap<ResourceId, BTreeSet<ResourceId>> {
    let deletes = catalog.resources.iter().filter(|resource| resource.removed == Removed::Delete);
    let mut requirements: BTreeMap<_, BTreeSet<_>> = deletes.map(|resource| (resource.id.clone(), BTreeSet::new())).collect();
    for edge in &catalog.edges {
        if let Some(required) = requirements.get_mut(&edge.dependent) {
            required.insert(edge.prerequisite.clone());
        }
    }
    requirements
}

pub(crate) fn ending(report: &Report) -> RunEnding {
    let summary = report.summary();
    if summary.unresolved > 0 {
        RunEnding::Unresolved
    } else if summary.failed + summary.refused > 0 {
        RunEnding::Failed
    } else if summary.unmet + summary.no_provider + summary.cannot_plan + summary.not_reached + summary.kept > 0 {
        RunEnding::Incomplete
    } else {
        RunEnding::Converged
    }
}

pub(crate) fn location(request: &NodeRequest) -> StateLocation {
    StateLocation { directory: request.state_dir.clone(), root: request.root.clone() }
}
