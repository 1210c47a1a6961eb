//! Walks the graph: starts each resource when its prerequisites have ended, several at a time, and
//! collects the results.
//!
//! Guests and host functions block, so each worker thread completes one resource before it takes
//! the next. One lock protects the shared state. No thread holds it while it processes a resource.
//! Further threads take the places of resources that wait for a package transaction.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use host_access::{Domain, HostInterface};
use host_functions::retire::owns_files;
use runtime_model::catalog::{
    Catalog, DIRECTORY_QUALIFIER, EXCLUSIVE_QUALIFIER, Effect, PARALLEL_QUALIFIER,
    PERMISSIONS_QUALIFIER, Resource,
};
use runtime_model::health::HealthTime;
use runtime_model::key::Key;
use runtime_model::report::{Outcome, ResourceReport, RunMode};
use runtime_state::journal::JournalError;
use tokio::runtime::Handle;

use super::forecast::{Forecaster, PlanSoFar};
use super::resource::TurnResult;
use super::run::WalkState;
use super::schedule::{Schedule, UnmetResource};
use super::{RunObserver, resource, verdict};
use crate::ending::Ending;
use crate::resolve::{DeferredResource, NodeResource, ResolvedCatalog, ResolvedResource};
use crate::review::Reviewed;

/// Settings of a walk.
#[derive(Debug, Clone, Copy)]
pub struct WalkOptions {
    /// Maximum number of resources that are processed at the same time.
    pub parallelism: usize,
    /// True if the first failure ends the walk.
    pub fail_fast: bool,
}

/// Processes every resource of `plan` on worker threads that use `runtime`. Returns one report for
/// each resource, in catalog order. The node must have a worker permit for each place of `parallelism`.
///
/// # Errors
/// If the journal cannot be written. Resources in progress finish first.
///
/// # Panics
/// If a worker thread panics. The other resources in progress finish first. An open intent of the
/// panicked resource stays on disk, as after a crash.
pub fn walk(
    run: &Arc<WalkState>,
    catalog: &Catalog,
    plan: ResolvedCatalog,
    options: WalkOptions,
    observer: &dyn RunObserver,
    runtime: &Handle,
) -> Result<Vec<ResourceReport>, JournalError> {
    let count = plan.resources.len();
    register_providers(run, catalog, &plan);
    let editors = editors_by_file(catalog, &plan);

    let exclusive = match run.mode {
        RunMode::Apply => exclusive_resources(catalog, &plan),
        RunMode::Noop => BTreeSet::new(),
    };
    let foreign = (0..count).filter(|index| is_foreign(&plan.resources[*index])).collect();

    let walk = Walk {
        run,
        schedule: Schedule::new(&run.rows),
        planned: plan.resources.into_iter().map(Some).collect(),
        reports: vec![None; count],
        active_count: 0,
        idle_count: 0,
        objects_being_edited: BTreeSet::new(),
        editors,
        runs_command: false,
        exclusive,
        runs_exclusive: false,
        forecaster: Forecaster::new(foreign),
        changed_count: 0,
        postponed: VecDeque::new(),
        journal_error: None,
        stopping: false,
        fail_fast: options.fail_fast,
        observer,
        catalog,
    };
    let shared = SharedWalk { walk: Mutex::new(walk), resource_ended: Condvar::new() };

    let places = options.parallelism.max(1);
    // A resource that waits for a package transaction lends its permit, but still blocks its thread.
    let waiters = if run.mode == RunMode::Apply { run.node.package_waiters() } else { 0 };
    thread::scope(|scope| {
        for _ in 0..(places + waiters).min(count.max(1)) {
            let worker = thread::Builder::new().name("resource".into());
            worker
                .spawn_scoped(scope, || shared.work(run, runtime))
                .expect("the system can start a thread");
        }
    });

    shared.walk.into_inner().unwrap_or_else(PoisonError::into_inner).into_reports()
}

/// Returns the resources beside which no other may run. The last editor of a file checks the earlier ones again in
/// its own turn, so one exclusive editor makes all of them exclusive.
fn exclusive_resources(catalog: &Catalog, plan: &ResolvedCatalog) -> BTreeSet<usize> {
    let resources = &catalog.resources;
    let mut exclusive: BTreeSet<usize> = (0..resources.len())
        .filter(|index| is_exclusive(&resources[*index], &plan.resources[*index]))
        .collect();

    let files: BTreeSet<&Key> =
        exclusive.iter().flat_map(|index| files_with_parts(&resources[*index])).collect();
    exclusive.extend(
        (0..resources.len())
            .filter(|index| !files_with_parts(&resources[*index]).is_disjoint(&files)),
    );
    exclusive
}

/// Returns true if no other resource may run during an apply of this one.
fn is_exclusive(resource: &Resource, resolved: &NodeResource) -> bool {
    let is_marked = |effect: &Effect| {
        effect.domain == Domain::Process.as_str()
            && effect.qualifier.as_deref() == Some(EXCLUSIVE_QUALIFIER)
    };
    resource.effects.iter().any(is_marked) || may_race_others(resolved)
}

/// Registers with the host what resources with providers may change, because a package manager can
/// change several of them at once.
fn register_providers(run: &WalkState, catalog: &Catalog, plan: &ResolvedCatalog) {
    for (planned, row) in plan.resources.iter().zip(&run.rows) {
        if let NodeResource::Resolved(resolved) = planned
            && let Some(provider) = &resolved.provider
        {
            let required =
                row.prerequisites.iter().map(|index| catalog.resources[*index].id.to_string());
            run.node.declare(provider.permissions().clone(), required);
        }
    }
}

/// State that the worker threads share.
struct SharedWalk<'a> {
    walk: Mutex<Walk<'a>>,
    /// Signals that a resource has ended. Others may start now, or the walk is over.
    resource_ended: Condvar,
}

impl<'a> SharedWalk<'a> {
    /// Processes resources on one thread until none are left.
    fn work(&self, run: &Arc<WalkState>, runtime: &Handle) {
        loop {
            let _place = run.node.worker_permits().take();
            let Some(job) = self.next() else { return };
            let mut active_job = ActiveJob { shared: self, job, ended: None };
            active_job.ended = Some(runtime.block_on(async {
                let mut ended = match &active_job.job.input {
                    JobInput::Resolved(resolved) => resource::process(run, resolved).await,
                    JobInput::Deferred(deferred) => resource::process_deferred(run, deferred).await,
                }?;
                let earlier = self.lock().earlier_editors(&active_job.job, ended.report.outcome);
                resource::check_again(run, &earlier, &mut ended.report).await;
                Ok(ended)
            }));
        }
    }

    /// Waits for the next resource that may start. Returns `None` if there will be no more.
    fn next(&self) -> Option<ResourceJob> {
        let mut walk = self.lock();
        loop {
            if let Some(next) = walk.next() {
                // Each worker that finds a resource wakes the next, so none wakes up for nothing.
                if walk.idle_count > 0 && walk.schedule.has_ready() {
                    self.resource_ended.notify_one();
                }
                return Some(next);
            }
            if walk.active_count == 0 {
                self.resource_ended.notify_all();
                return None;
            }
            walk.idle_count += 1;
            walk = self.resource_ended.wait(walk).unwrap_or_else(PoisonError::into_inner);
            walk.idle_count -= 1;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Walk<'a>> {
        self.walk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A resource in progress. Dropping this value marks the resource as ended, even after a panic.
struct ActiveJob<'s, 'a> {
    shared: &'s SharedWalk<'a>,
    job: ResourceJob,
    ended: Option<Result<TurnResult, JournalError>>,
}

impl Drop for ActiveJob<'_, '_> {
    fn drop(&mut self) {
        let mut walk = self.shared.lock();
        walk.active_count -= 1;
        let catalog = walk.catalog;
        walk.runs_exclusive = false;
        walk.runs_command &= !walk.is_serial(self.job.index);
        for file in edited_objects(catalog, self.job.index) {
            walk.objects_being_edited.remove(file);
        }

        match self.ended.take() {
            Some(Ok(ended))
                if (ended.has_obstacle || walk.is_unknown(&ended)) && !walk.fail_fast =>
            {
                // It is tried again after all others, so a transaction of packages must not wait for it.
                walk.run.node.end(&ended.report.id.to_string(), false);
                walk.postponed.push_back((self.job.clone(), ended));
            }
            Some(ended) => walk.finish(self.job.index, ended),
            None => walk.stop(),
        }

        // This worker may lose its permit, or have panicked, so another one looks too.
        if walk.idle_count > 0 {
            self.shared.resource_ended.notify_one();
        }
    }
}

/// A resource to process.
#[derive(Clone)]
struct ResourceJob {
    /// Index in the catalog.
    index: usize,
    input: JobInput,
    /// Number of changes before its start. It may have missed any later one.
    changed_count_at_start: usize,
}

#[derive(Clone)]
enum JobInput {
    Resolved(Arc<ResolvedResource>),
    Deferred(Arc<DeferredResource>),
}

/// Returns the files of which a resource changes only a part. Others may change another part, but
/// not at the same time. Also returns its users, because a change of an account can delete the account's files,
/// and its firewall tables, because each change loads the whole table.
fn edited_objects(catalog: &Catalog, index: usize) -> impl Iterator<Item = &Key> {
    let Resource { claims, effects, .. } = &catalog.resources[index];
    let shared = effects
        .iter()
        .filter(|effect| owns_files(&effect.domain) || effect.domain == Domain::Firewall.as_str());
    claims
        .iter()
        .filter(|claim| claim.is_on_part_of_file() || claim.qualifier == DIRECTORY_QUALIFIER)
        .map(|claim| &claim.key)
        .chain(shared.map(|effect| &effect.key))
}

/// Progress of the resources that change parts of one file.
#[derive(Default)]
struct FileEditors {
    /// Number of editors that have not converged yet.
    pending_count: usize,
    converged: Vec<Arc<ResolvedResource>>,
    /// Number of editors in `converged` that ended before the last change of the file.
    outdated_count: usize,
}

/// Returns the files of which a resource declares a part.
fn files_with_parts(resource: &Resource) -> BTreeSet<&Key> {
    let claims = resource
        .claims
        .iter()
        .filter(|claim| claim.is_on_part_of_file() && claim.qualifier != PERMISSIONS_QUALIFIER);
    claims.map(|claim| &claim.key).collect()
}

fn editors_by_file<'c>(
    catalog: &'c Catalog,
    plan: &ResolvedCatalog,
) -> BTreeMap<&'c Key, FileEditors> {
    let runs = catalog
        .resources
        .iter()
        .zip(&plan.resources)
        .filter(|(_, planned)| !matches!(planned, NodeResource::Ended(_)));
    let mut editors = BTreeMap::<_, FileEditors>::new();
    runs.flat_map(|(resource, _)| files_with_parts(resource))
        .for_each(|file| editors.entry(file).or_default().pending_count += 1);
    editors
}

/// Returns true if a resource may run any program, and does not say that others may run at the same
/// time.
fn runs_alone(resource: &Resource) -> bool {
    resource
        .any_program_effect("run")
        .is_some_and(|effect| effect.qualifier.as_deref() != Some(PARALLEL_QUALIFIER))
}

/// Returns true if a module or provider that is not built in may run a program or make a link for the resource.
///
/// The grant decides, since the effects of the deleting half of a replacement are not declared.
fn may_race_others(planned: &NodeResource) -> bool {
    match planned {
        NodeResource::Ended(_) => false,
        NodeResource::Deferred(deferred) => deferred.has_foreign_component(),
        NodeResource::Resolved(resolved) => {
            let grant = &resolved.admitted().grant;
            let has_programs = grant.objects.commands.values().any(|lines| !lines.is_empty())
                || grant.objects.everything.contains(&HostInterface::Processes);
            resolved.provider.as_ref().is_some_and(|provider| !provider.permissions().grant.builtin)
                || (!grant.builtin && (grant.files.links || has_programs))
        }
    }
}

fn is_foreign(planned: &NodeResource) -> bool {
    match planned {
        NodeResource::Ended(_) => false,
        NodeResource::Deferred(deferred) => deferred.has_foreign_component(),
        NodeResource::Resolved(resolved) => {
            resolved.provider.as_ref().is_some_and(|provider| !provider.permissions().grant.builtin)
                || !resolved.admitted().grant.builtin
        }
    }
}

fn has_final_check(resource: &Resource) -> bool {
    resource.health.iter().any(|check| check.when == Some(HealthTime::End))
}

struct Walk<'a> {
    run: &'a Arc<WalkState>,
    catalog: &'a Catalog,
    schedule: Schedule,
    planned: Vec<Option<NodeResource>>,
    reports: Vec<Option<ResourceReport>>,
    /// Number of resources in progress.
    active_count: usize,
    /// Number of workers that wait for a resource.
    idle_count: usize,
    /// Files of which resources in progress change a part.
    objects_being_edited: BTreeSet<&'a Key>,
    editors: BTreeMap<&'a Key, FileEditors>,
    /// True while a [serial](Self::is_serial) resource is in progress.
    runs_command: bool,
    /// Resources that run while no other does. A program of a foreign module could read a secret file
    /// that appears after its start, since only existing ones are hidden.
    exclusive: BTreeSet<usize>,
    runs_exclusive: bool,
    forecaster: Forecaster,
    /// Number of resources that have changed the node.
    changed_count: usize,
    /// Resources that an obstacle stopped, with their result. They
    /// are retried once all others have ended, if there were further changes.
    postponed: VecDeque<(ResourceJob, TurnResult)>,
    journal_error: Option<JournalError>,
    stopping: bool,
    fail_fast: bool,
    observer: &'a dyn RunObserver,
}

impl Walk<'_> {
    /// Returns the next resource that may start now. Also reports the resources that ended before
    /// they could start.
    fn next(&mut self) -> Option<ResourceJob> {
        if self.run.node.interrupt().is_requested() {
            self.stop();
        }

        while !self.stopping && !self.runs_exclusive {
            let catalog = self.catalog;
            let edited = &self.objects_being_edited;
            let runs_command = self.runs_command;
            let is_free = |index| {
                edited_objects(catalog, index).all(|file| !edited.contains(file))
                    && !(runs_command && runs_alone(&catalog.resources[index]))
                    && (self.active_count == 0 || !self.exclusive.contains(&index))
            };

            let Some(index) = self.schedule.next(is_free) else {
                let job = self.next_postponed();
                // The end of a postponed resource can let others start.
                if job.is_none() && self.active_count == 0 && self.schedule.has_ready() {
                    continue;
                }
                return job;
            };

            let planned = self.planned[index].take().expect("each resource starts once");
            let input = match planned {
                NodeResource::Ended(mut report) => {
                    if report.outcome == Outcome::LeftOut {
                        report.refresh = self.run.subscriptions.owed_refresh(&report.id);
                    }
                    // An unsettled operation takes precedence over the result of the resolution.
                    let report =
                        self.run.rows[index].unresolved_report(&report.id).unwrap_or(report);
                    self.finish(index, Ok((*report).into()));
                    continue;
                }
                NodeResource::Resolved(resolved) => JobInput::Resolved(resolved.into()),
                NodeResource::Deferred(deferred) => JobInput::Deferred(deferred.into()),
            };

            self.observer.started(&self.catalog.resources[index].id);
            self.active_count += 1;
            self.runs_exclusive = self.exclusive.contains(&index);
            self.runs_command |= self.is_serial(index);
            self.objects_being_edited.extend(edited_objects(self.catalog, index));
            return Some(ResourceJob { index, input, changed_count_at_start: self.changed_count });
        }
        None
    }

    /// Notes the end of an editor. For the last one of a file, returns those whose parts a later
    /// one may have undone.
    fn earlier_editors(
        &mut self,
        job: &ResourceJob,
        outcome: Outcome,
    ) -> Vec<Arc<ResolvedResource>> {
        let mut earlier = BTreeMap::new();
        let has_converged = self.run.mode == RunMode::Apply
            && matches!(outcome, Outcome::Changed | Outcome::Unchanged);

        if has_converged {
            for file in files_with_parts(&self.catalog.resources[job.index]).into_iter() {
                let Some(editors) = self.editors.get_mut(file) else { continue };
                editors.pending_count -= 1;
                if outcome == Outcome::Changed {
                    editors.outdated_count = editors.converged.len();
                }
                if let JobInput::Resolved(resolved) = &job.input {
                    editors.converged.push(Arc::clone(resolved));
                }

                // Once for each file, since a check after every editor would take quadratic time.
                if editors.pending_count == 0 {
                    earlier.extend(
                        editors
                            .converged
                            .drain(..editors.outdated_count)
                            .map(|resolved| (resolved.id().clone(), resolved)),
                    );
                }
            }
        }

        earlier.into_values().collect()
    }

    /// Returns true if the resource must not run beside another such one. Two commands may change
    /// the same thing unseen.
    fn is_serial(&self, index: usize) -> bool {
        self.run.mode == RunMode::Apply && runs_alone(&self.catalog.resources[index])
    }

    /// Starts no further resource.
    fn stop(&mut self) {
        self.stopping = true;
        self.run.node.stop();
    }

    fn next_postponed(&mut self) -> Option<ResourceJob> {
        while self.active_count == 0 {
            let (job, ended) = self.postponed.pop_front()?;
            // Without a change in between, the resource would meet the same obstacle.
            if job.changed_count_at_start < self.changed_count {
                self.active_count += 1;
                return Some(ResourceJob { changed_count_at_start: self.changed_count, ..job });
            }
            self.finish(job.index, Ok(ended));
        }
        None
    }

    /// Returns all reports. Call this once no resource is in progress.
    fn into_reports(mut self) -> Result<Vec<ResourceReport>, JournalError> {
        for (job, ended) in std::mem::take(&mut self.postponed) {
            self.finish(job.index, Ok(ended));
        }
        for index in self.schedule.abandon() {
            self.end_unstarted(index, Ending::NotReached("the run stopped early".into()));
        }
        self.run_final_checks();
        match self.journal_error {
            Some(error) => Err(error),
            None => Ok(self
                .reports
                .into_iter()
                .map(|report| report.expect("every resource has ended"))
                .collect()),
        }
    }

    /// Runs the health checks that have waited for all resources, and only then announces the end of theirs.
    fn run_final_checks(&mut self) {
        // What a rehearsal or a partial run leaves out may be what such a check needs.
        let is_complete =
            !self.stopping
                && !self.reports.iter().flatten().any(|report| {
                    matches!(report.outcome, Outcome::NotRehearsed | Outcome::LeftOut)
                });

        for (resource, report) in self.catalog.resources.iter().zip(&mut self.reports) {
            let Some(report) = report.as_mut() else { continue };
            if !has_final_check(resource) {
                continue;
            }

            if is_complete {
                super::health::check_resource(
                    self.run,
                    &resource.health,
                    Some(HealthTime::End),
                    report,
                );
            }
            report.edit_texts(&mut |text| self.run.node.known_secrets().mask(text));
            self.observer.resource_finished(report);
        }
    }

    fn finish(&mut self, index: usize, ended: Result<TurnResult, JournalError>) {
        match ended {
            Ok(mut ended) => {
                let plan = PlanSoFar {
                    run: self.run,
                    resources: &self.catalog.resources,
                    schedule: &self.schedule,
                    reports: &self.reports,
                };
                ended.report.drift = ended.report.drift && !plan.changes_files_of(index);

                if self.run.mode == RunMode::Noop {
                    self.forecaster.revise(&plan, index, &mut ended);
                } else if ended.report.outcome == Outcome::CannotPlan {
                    // No later change of this run can bring what the resource lacks.
                    let report = &mut ended.report;
                    let reason = report.reason.take().unwrap_or_default();
                    verdict::unplanned(report.id.type_name.as_str(), reason).write_to(report);
                }

                self.review(index, &mut ended);
                let report = self.run.note_outputs(index, ended);
                let outcome = report.outcome;
                self.changed_count += usize::from(outcome == Outcome::Changed);

                if matches!(outcome, Outcome::Changed | Outcome::WouldChange) {
                    self.run.subscriptions.note_change(&report.id);
                }
                if self.fail_fast && matches!(outcome, Outcome::Failed | Outcome::Refused) {
                    self.stop();
                }

                self.store_report(index, report);
                for unmet in self.schedule.end(index, outcome) {
                    self.report_unmet(&unmet, index, outcome);
                }
            }
            Err(error) => {
                self.stop();
                self.journal_error.get_or_insert(error);
            }
        }
    }

    fn review(&self, index: usize, TurnResult { report, resolved, .. }: &mut TurnResult) {
        let Some(module) = self.run.modules.get(&report.id.type_name) else { return };
        let reviewed = Reviewed {
            mode: self.run.mode,
            node: &self.run.node,
            catalog: self.catalog,
            resource: &self.catalog.resources[index],
            module,
            resolved: resolved.as_deref(),
            row: &self.run.rows[index],
            is_foreign: self.forecaster.is_foreign(index),
        };
        reviewed.complete(report);
    }

    /// Returns true if a plan cannot tell what the resource needs.
    fn is_unknown(&self, ended: &TurnResult) -> bool {
        self.run.mode == RunMode::Noop && ended.report.outcome == Outcome::CannotPlan
    }

    /// `first` is the resource at the start of the chain of prerequisites, and `cause` is its outcome.
    fn report_unmet(&mut self, unmet: &UnmetResource, first: usize, cause: Outcome) {
        let prerequisite = &self.catalog.resources[unmet.prerequisite].id;
        let is_in_rehearsal = cause == Outcome::NotRehearsed;
        let of_prerequisite = if is_in_rehearsal { cause } else { unmet.outcome };
        let reason = if self.run.rows[unmet.index].is_held_back {
            format!("its deletion waits until `{}` succeeds", self.catalog.resources[first].id)
        } else {
            format!("requires `{prerequisite}` ({})", of_prerequisite.class().as_str())
        };

        let ending =
            if is_in_rehearsal { Ending::NotRehearsed(reason) } else { Ending::Unmet(reason) };
        self.end_unstarted(unmet.index, ending);
    }

    fn end_unstarted(&mut self, index: usize, ending: Ending) {
        let id = self.catalog.resources[index].id.clone();
        self.store_report(index, ending.into_report(id));
    }

    fn store_report(&mut self, index: usize, report: ResourceReport) {
        self.run.node.end(&report.id.to_string(), report.outcome.meets_requirement());
        if !has_final_check(&self.catalog.resources[index]) {
            self.observer.resource_finished(&report);
        }
        self.reports[index] = Some(report);
    }
}
