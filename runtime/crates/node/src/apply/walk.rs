//! Walks the graph: starts each resource when its prerequisites have ended, several at a time, and
//! collects the results.
//!
//! Guests and host functions block, so each worker thread completes one resource before it takes
//! the next. One lock protects the shared state. No thread holds it while it processes a resource.
//! Further threads take the places of resources that wait for a package transaction.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use host_access::{Domain, PATH};
use runtime_model::catalog::{
    Catalog, Claim, DIRECTORY_QUALIFIER, EXCLUSIVE_QUALIFIER, Effect, PARALLEL_QUALIFIER,
    PERMISSIONS_QUALIFIER, Resource,
};
use runtime_model::description::Role;
use runtime_model::health::HealthTime;
use runtime_model::key::Key;
use runtime_model::report::{Action, Outcome, ReportedPhase, ResourceReport, RunMode};
use runtime_state::journal::JournalError;
use tokio::runtime::Handle;

use super::resource::TurnResult;
use super::run::WalkState;
use super::schedule::{Schedule, UnmetResource};
use super::{RunObserver, resource, verdict};
use crate::resolve::{DeferredResource, NodeResource, ResolvedCatalog, ResolvedResource};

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
    let is_exclusive = |index: &usize| {
        let resource = &catalog.resources[*index];
        let is_marked = |effect: &Effect| {
            effect.domain == Domain::Process.as_str()
                && effect.qualifier.as_deref() == Some(EXCLUSIVE_QUALIFIER)
        };
        run.mode == RunMode::Apply
            && (resource.effects.iter().any(is_marked)
                || runs_foreign_program(resource, &plan.resources[*index]))
    };
    let exclusive = (0..count).filter(is_exclusive).collect();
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
        foreign,
        runs_exclusive: false,
        missing_directories: BTreeMap::new(),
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
/// not at the same time. Also returns its users, because a change of an account can delete the account's files.
fn edited_objects(catalog: &Catalog, index: usize) -> impl Iterator<Item = &Key> {
    let Resource { claims, effects, .. } = &catalog.resources[index];
    let users = effects.iter().filter(|effect| effect.domain == Domain::User.as_str());
    claims
        .iter()
        .filter(|claim| claim.is_on_part_of_file() || claim.qualifier == DIRECTORY_QUALIFIER)
        .map(|claim| &claim.key)
        .chain(users.map(|effect| &effect.key))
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

/// Returns true if a module or provider that is not built in may run a program for the resource.
fn runs_foreign_program(resource: &Resource, planned: &NodeResource) -> bool {
    let has_program =
        || resource.all_effects().any(|effect| effect.domain == Domain::Process.as_str());
    match planned {
        NodeResource::Ended(_) => false,
        NodeResource::Deferred(deferred) => deferred.has_foreign_component(),
        NodeResource::Resolved(resolved) => {
            resolved.provider.as_ref().is_some_and(|provider| !provider.permissions().grant.builtin)
                || (!resolved.admitted().grant.builtin && has_program())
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

fn is_mutating(effect: &Effect) -> bool {
    effect.actions.iter().any(|action| !matches!(action.as_str(), "read" | "query" | "connect"))
}

/// Returns true if the resource may put a link above `directory`.
fn is_link_above(run: &WalkState, resource: &Resource, directory: &[u8]) -> bool {
    let is_above = resource.affected_paths.iter().any(|path| directory.starts_with(&path.0));
    is_above && run.properties(resource).declares(Role::LinkTarget)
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
    /// Resources whose type or provider is not built in.
    foreign: BTreeSet<usize>,
    runs_exclusive: bool,
    /// Directories of new objects in a plan. True for one that nothing creates.
    missing_directories: BTreeMap<Vec<u8>, bool>,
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
            let (catalog, edited, runs_command) =
                (self.catalog, &self.objects_being_edited, self.runs_command);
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
                    self.finish(
                        index,
                        Ok(TurnResult { report: *report, outputs: None, has_obstacle: false }),
                    );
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
            let report =
                self.unstarted_report(index, Outcome::NotReached, "the run stopped early".into());
            self.store_report(index, report);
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
                if self.is_unknown(&ended) && self.plan_may_provide(index) {
                    (ended.report.outcome, ended.report.incomplete_preview) =
                        (Outcome::WouldChange, ended.report.reason.take());
                }
                // A plan checks each resource against a node that lacks the changes planned before it.
                if self.run.mode == RunMode::Noop {
                    self.mark_pending_check(index, &mut ended.report);
                    self.mark_outdated_query(index, &mut ended);
                    self.mark_outdated_input(index, &mut ended.report);
                    self.check_directory(index, &mut ended.report);
                } else if ended.report.outcome == Outcome::CannotPlan {
                    // No later change of this run can bring what the resource lacks.
                    verdict::fail_unplanned(&mut ended.report);
                }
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

    /// Returns a resource that the one at `index` requires, and that this plan would change.
    fn changing_prerequisite(&self, index: usize) -> Option<&ResourceReport> {
        let required = self.schedule.transitive_prerequisites(index).into_iter();
        let mut reports = required.filter_map(|other| self.reports[other].as_ref());
        reports.find(|report| report.outcome == Outcome::WouldChange)
    }

    /// Reports a failed check as a change if this plan may bring what it lacks.
    fn mark_pending_check(&self, index: usize, report: &mut ResourceReport) {
        // A built-in type names a missing file itself, so its other failures are real.
        let may_lack_something = self.foreign.contains(&index)
            || self.catalog.resources[index].servers().next().is_some();
        if report.outcome == Outcome::Failed
            && may_lack_something
            && let Some(changing) = self.changing_prerequisite(index)
            && let Some(failure) = report
                .failure
                .take_if(|failure| failure.phase == ReportedPhase::Check && failure.limit.is_none())
        {
            let preview = format!("known after `{}`; now: {}", changing.id, failure.message);
            (report.outcome, report.action) = (Outcome::WouldChange, Action::Skip);
            (report.incomplete_preview, report.reason) = (Some(preview), None);
        }
    }

    /// Hides the outputs of a resource that only reads and comes after a change of this plan,
    /// because the apply may get another one.
    fn mark_outdated_query(&self, index: usize, ended: &mut TurnResult) {
        let only_reads = self.catalog.resources[index].all_claims().next().is_none()
            && !self.catalog.resources[index].effects.iter().any(is_mutating);
        if !only_reads || ended.outputs.is_none() || ended.report.outcome != Outcome::Unchanged {
            return;
        }
        if let Some(changing) = self.changing_prerequisite(index) {
            ended.report.incomplete_preview =
                Some(format!("the answer is known only after the change of `{}`", changing.id));
            (ended.report.outcome, ended.outputs) = (Outcome::WouldChange, None);
        }
    }

    /// Reports a change for a resource whose program has read a file that this plan would change first.
    fn mark_outdated_input(&self, index: usize, report: &mut ResourceReport) {
        let effects = &self.catalog.resources[index].effects;
        let has_program = effects.iter().any(|effect| effect.domain == Domain::Process.as_str());
        let inputs =
            effects.iter().filter(|effect| effect.domain == PATH && effect.actions == ["read"]);
        let inputs = Vec::from_iter(inputs.map(|effect| effect.key.0.as_slice()));
        if !has_program
            || inputs.is_empty()
            || !matches!(report.outcome, Outcome::Unchanged | Outcome::Skipped)
        {
            return;
        }
        let covers = |tree: &[u8], path: &[u8]| {
            tree == path || tree.strip_suffix(b"**").is_some_and(|prefix| path.starts_with(prefix))
        };
        let is_input = |claim: &Claim| {
            claim.domain == PATH
                && inputs
                    .iter()
                    .any(|input| covers(input, &claim.key.0) || covers(&claim.key.0, input))
        };
        let mut writers = self.schedule.transitive_prerequisites(index).into_iter();
        let writer = writers.find(|other| {
            self.reports[*other]
                .as_ref()
                .is_some_and(|report| report.outcome == Outcome::WouldChange)
                && self.catalog.resources[*other].claims.iter().any(is_input)
        });
        if let Some(writer) = writer {
            let preview = format!("known after `{}`", self.catalog.resources[writer].id);
            (report.outcome, report.action) = (Outcome::WouldChange, Action::Skip);
            (report.incomplete_preview, report.reason) = (Some(preview), None);
        }
    }

    /// Reports a new object whose directory neither exists nor can come from the manifest.
    fn check_directory(&mut self, index: usize, report: &mut ResourceReport) {
        let (resources, node) = (&self.catalog.resources, &self.run.node);
        let is_new = report.outcome == Outcome::WouldChange && report.action == Action::Create;
        let [path] = resources[index].affected_paths.as_slice() else { return };
        let is_file = resources[index].claims.iter().any(|claim| claim.key == *path);
        let Some(slash) = path
            .0
            .iter()
            .rposition(|byte| *byte == b'/')
            .filter(|slash| is_new && is_file && *slash > 0)
        else {
            return;
        };
        let directory = &path.0[..slash];
        let real = LazyCell::new(|| node.real_directory(directory).unwrap_or_default());
        let may_create = |effect: &Effect| match effect.domain.as_str() {
            PATH => {
                let tree =
                    effect.key.0.strip_suffix(b"**").filter(|tree| directory.starts_with(tree));
                is_mutating(effect)
                    && (effect.key.0 == directory || effect.key.0 == *real || tree.is_some())
            }
            _ => is_mutating(effect),
        };
        let is_missing = self.missing_directories.entry(directory.to_vec()).or_insert_with(|| {
            matches!(node.path_exists(directory), Ok(false))
                && !resources.iter().any(|resource| {
                    resource.providers.is_some()
                        || resource.effects.iter().any(may_create)
                        || is_link_above(self.run, resource, directory)
                })
        });
        if *is_missing {
            let directory = Key(directory.to_vec());
            report.reason =
                Some(format!("the directory `{directory}` does not exist; declare it as well"));
            (report.outcome, report.action, report.changes) =
                (Outcome::CannotPlan, Action::Skip, Vec::new());
        }
    }

    /// Returns true if a plan cannot tell what the resource needs.
    fn is_unknown(&self, ended: &TurnResult) -> bool {
        self.run.mode == RunMode::Noop && ended.report.outcome == Outcome::CannotPlan
    }

    /// Returns the names of the objects that the resource at `index` uses: paths, programs and accounts.
    fn used_objects(&self, index: usize) -> BTreeSet<Vec<u8>> {
        const NEEDED: [Role; 5] =
            [Role::Owner, Role::Group, Role::NeededUser, Role::NeededGroup, Role::NeededPath];
        let resource = &self.catalog.resources[index];
        let properties = self.run.properties(resource);
        let programs =
            resource.state.semantics().into_iter().flat_map(|semantics| &semantics.programs);
        let programs =
            programs.flat_map(|program| program.line[0].iter().chain(&program.directory));
        let names =
            programs.map(String::as_str).chain(properties.names(&NEEDED)).map(str::as_bytes);
        let directories =
            resource.affected_paths.iter().filter_map(|path| Some(host_access::split(&path.0)?.0));
        let keys = resource.all_effects().map(|effect| effect.key.0.as_slice());
        names.chain(directories).chain(keys).map(<[u8]>::to_vec).collect()
    }

    /// Returns true if a change of this plan may bring what the resource at `index` lacks: the change of
    /// a resource that it requires, that claims an object which it uses, or that installs a package.
    fn plan_may_provide(&self, index: usize) -> bool {
        let used = self.used_objects(index);
        let lacks_file = LazyCell::new(|| {
            let mut paths =
                used.iter().filter(|name| name.starts_with(b"/") && !name.contains(&b'*'));
            paths.any(|path| matches!(self.run.node.path_exists(path), Ok(false)))
        });
        let provides = |claim: &Claim| {
            let is_in_used_directory =
                host_access::split(&claim.key.0).is_some_and(|(directory, _)| {
                    [&b"/*"[..], b"/**"]
                        .iter()
                        .any(|entries| used.contains(&[directory, entries].concat()))
                });
            let may_be_server = claim.domain == Domain::Unit.as_str()
                && self.catalog.resources[index].servers().next().is_some();
            used.contains(&claim.key.0)
                || is_in_used_directory
                || may_be_server
                || (claim.domain == Domain::Package.as_str() && *lacks_file)
        };
        let required = self.schedule.transitive_prerequisites(index);
        let would_change = |other: &usize| {
            self.reports[*other]
                .as_ref()
                .is_some_and(|report| report.outcome == Outcome::WouldChange)
        };
        let is_provider = |other: usize| {
            let is_own = |claim: &Claim| {
                claim.is_on_part_of_file()
                    && self.catalog.resources[index].claims.iter().any(|own| own.key == claim.key)
            };
            required.contains(&other)
                || self.catalog.resources[other]
                    .claims
                    .iter()
                    .any(|claim| provides(claim) && !is_own(claim))
        };
        (0..self.reports.len()).filter(would_change).any(is_provider)
    }

    /// `first` is the resource at the start of the chain of prerequisites, and `cause` is its outcome.
    fn report_unmet(&mut self, unmet: &UnmetResource, first: usize, cause: Outcome) {
        let prerequisite = &self.catalog.resources[unmet.prerequisite].id;
        let (outcome, of_prerequisite) = match cause {
            Outcome::NotRehearsed => (cause, cause),
            _ => (Outcome::Unmet, unmet.outcome),
        };
        let reason = if self.run.rows[unmet.index].is_held_back {
            format!("its deletion waits until `{}` succeeds", self.catalog.resources[first].id)
        } else {
            format!("requires `{prerequisite}` ({})", of_prerequisite.class().as_str())
        };
        let report = self.unstarted_report(unmet.index, outcome, reason);
        self.store_report(unmet.index, report);
    }

    fn unstarted_report(&self, index: usize, outcome: Outcome, reason: String) -> ResourceReport {
        let id = self.catalog.resources[index].id.clone();
        ResourceReport {
            outcome,
            action: Action::Skip,
            reason: Some(reason),
            ..ResourceReport::untouched(id)
        }
    }

    fn store_report(&mut self, index: usize, report: ResourceReport) {
        self.run.node.end(&report.id.to_string(), report.outcome.meets_requirement());
        if !has_final_check(&self.catalog.resources[index]) {
            self.observer.resource_finished(&report);
        }
        self.reports[index] = Some(report);
    }
}
