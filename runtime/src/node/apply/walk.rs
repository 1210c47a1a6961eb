//! Walks the graph: starts each resource when its prerequisites have ended, several at a time, and
//! collects the results.
//!
//! Guests and host functions block, so each worker thread completes one resource before it takes
//! the next. One lock protects the shared state. No thread holds it while it processes a resource.
//! Further threads take the places of resources that wait for a package transaction.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;

use tokio::runtime::Handle;

use super::resource::Ended;
use super::run::Run;
use super::schedule::{Schedule, Unmet};
use super::{Observer, resource};
use crate::model::catalog::Catalog;
use crate::model::key::Key;
use crate::model::report::{Action, Outcome, ResourceReport, RunMode};
use crate::node::journal::JournalError;
use crate::node::resolve::{DeferredResource, NodeResource, ResolvedCatalog, ResolvedResource};

/// Settings of a walk.
#[derive(Debug, Clone, Copy)]
pub struct Pace {
    /// Maximum number of resources that are processed at the same time.
    pub parallelism: usize,
    /// True if the first failure ends the walk.
    pub fail_fast: bool,
}

/// Processes every resource of `plan` on worker threads that use `runtime`. Returns one report for
/// each resource, in catalog order.
///
/// # Errors
/// If the journal cannot be written. Resources in progress finish first.
///
/// # Panics
/// If a worker thread panics. The other resources in progress finish first. An open intent of the
/// panicked resource stays on disk, as after a crash.
pub fn walk(
    run: &Arc<Run>,
    catalog: &Catalog,
    plan: ResolvedCatalog,
    pace: Pace,
    observer: &dyn Observer,
    runtime: &Handle,
) -> Result<Vec<ResourceReport>, JournalError> {
    let count = plan.resources.len();
    declare(run, catalog, &plan);
    let walk = Walk {
        run,
        schedule: Schedule::new(catalog),
        planned: plan.resources.into_iter().map(Some).collect(),
        reports: vec![None; count],
        at_work: 0,
        edited: BTreeSet::new(),
        changed: 0,
        postponed: VecDeque::new(),
        broken: None,
        stopping: false,
        fail_fast: pace.fail_fast,
        observer,
        catalog,
    };
    let shared = Shared { walk: Mutex::new(walk), moved: Condvar::new() };
    let places = pace.parallelism.max(1);
    run.node.places().add(places);
    let waiters = if run.mode == RunMode::Apply { run.node.package_waiters() } else { 0 };
    thread::scope(|scope| {
        for _ in 0..(places + waiters).min(count.max(1)) {
            let worker = thread::Builder::new().name("resource".into());
            worker.spawn_scoped(scope, || shared.work(run, runtime)).expect("the system can start a thread");
        }
    });
    shared.walk.into_inner().unwrap_or_else(PoisonError::into_inner).over()
}

/// Registers with the host what resources with providers may change, because a package manager can
/// change several of them at once.
fn declare(run: &Run, catalog: &Catalog, plan: &ResolvedCatalog) {
    let ready = plan.resources.iter().filter_map(|planned| match planned {
        NodeResource::Resolved(ready) => Some((ready.id(), ready.provider.as_ref()?)),
        NodeResource::Ended(_) | NodeResource::Deferred(_) => None,
    });
    let providers: BTreeMap<_, _> = ready.collect();
    let mut requires: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for edge in catalog.edges.iter().filter(|edge| providers.contains_key(&edge.dependent)) {
        requires.entry(&edge.dependent).or_default().push(edge.prerequisite.to_string());
    }
    for (id, provider) in providers {
        run.node.declare(provider.permissions().clone(), requires.remove(id).unwrap_or_default());
    }
}

/// State that the worker threads share.
struct Shared<'a> {
    walk: Mutex<Walk<'a>>,
    /// Signals that a resource has ended. Others may start now, or the walk is over.
    moved: Condvar,
}

impl<'a> Shared<'a> {
    /// Processes resources on one thread until none are left.
    fn work(&self, run: &Arc<Run>, runtime: &Handle) {
        loop {
            let _place = run.node.places().take();
            let Some(job) = self.next() else { return };
            let mut at_work = AtWork { shared: self, job, ended: None };
            at_work.ended = Some(runtime.block_on(async {
                match &at_work.job.task {
                    Task::Resolved(ready) => resource::take(run, ready).await,
                    Task::Deferred(deferred) => resource::take_deferred(run, deferred).await,
                }
            }));
        }
    }

    /// Waits for the next resource that may start. Returns `None` if there will be no more.
    fn next(&self) -> Option<Job> {
        let mut walk = self.lock();
        loop {
            if let Some(next) = walk.next() {
                return Some(next);
            }
            if walk.at_work == 0 {
                self.moved.notify_all();
                return None;
            }
            walk = self.moved.wait(walk).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Walk<'a>> {
        self.walk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A resource in progress. Dropping this value marks the resource as ended, even after a panic.
struct AtWork<'s, 'a> {
    shared: &'s Shared<'a>,
    job: Job,
    ended: Option<Result<Ended, JournalError>>,
}

impl Drop for AtWork<'_, '_> {
    fn drop(&mut self) {
        let mut walk = self.shared.lock();
        walk.at_work -= 1;
        let catalog = walk.catalog;
        for file in edited_files(catalog, self.job.index) {
            walk.edited.remove(file);
        }
        match self.ended.take() {
            Some(Ok(ended)) if ended.has_obstacle && !walk.fail_fast => {
                let changed = walk.changed;
                walk.postponed.push_back((self.job.clone(), ended, changed));
            }
            Some(ended) => walk.ended(self.job.index, ended),
            None => walk.stop(),
        }
        self.shared.moved.notify_all();
    }
}

/// A resource to process.
#[derive(Clone)]
struct Job {
    /// Index in the catalog.
    index: usize,
    task: Task,
}

#[derive(Clone)]
enum Task {
    Resolved(Arc<ResolvedResource>),
    Deferred(Arc<DeferredResource>),
}

/// Returns the files of which a resource changes only a part. Others may change another part, but not at
/// the same time.
fn edited_files(catalog: &Catalog, index: usize) -> impl Iterator<Item = &Key> {
    let claims = catalog.resources[index].claims.iter();
    claims.filter(|claim| claim.is_on_part_of_file()).map(|claim| &claim.key)
}

struct Walk<'a> {
    run: &'a Arc<Run>,
    catalog: &'a Catalog,
    schedule: Schedule,
    planned: Vec<Option<NodeResource>>,
    reports: Vec<Option<ResourceReport>>,
    /// Number of resources in progress.
    at_work: usize,
    /// Files of which resources in progress change a part.
    edited: BTreeSet<&'a Key>,
    /// Number of resources that have changed the node.
    changed: usize,
    /// Resources that an obstacle stopped, with their result and the number of changes before it. They
    /// are retried once all others have ended, if there were further changes.
    postponed: VecDeque<(Job, Ended, usize)>,
    broken: Option<JournalError>,
    stopping: bool,
    fail_fast: bool,
    observer: &'a dyn Observer,
}

impl Walk<'_> {
    /// Returns the next resource that may start now. Also reports the resources that ended before
    /// they could start.
    fn next(&mut self) -> Option<Job> {
        if self.run.node.interrupt().is_requested() {
            self.stop();
        }
        while !self.stopping {
            let (catalog, edited) = (self.catalog, &self.edited);
            let is_free = |index| edited_files(catalog, index).all(|file| !edited.contains(file));
            let Some(index) = self.schedule.next(is_free) else { return self.next_postponed() };
            let task = match self.planned[index].take().expect("each resource starts once") {
                NodeResource::Ended(report) => {
                    // An unsettled operation takes precedence over the result of the resolution.
                    let report = self.run.unresolved_report(&report.id).unwrap_or(report);
                    self.ended(index, Ok(Ended { report: *report, outputs: None, has_obstacle: false }));
                    continue;
                }
                NodeResource::Resolved(ready) => Task::Resolved(ready.into()),
                NodeResource::Deferred(deferred) => Task::Deferred(deferred.into()),
            };
            self.observer.started(&self.catalog.resources[index].id);
            self.at_work += 1;
            self.edited.extend(edited_files(self.catalog, index));
            return Some(Job { index, task });
        }
        None
    }

    /// Starts no further resource.
    fn stop(&mut self) {
        self.stopping = true;
        self.run.node.stop();
    }

    fn next_postponed(&mut self) -> Option<Job> {
        while self.at_work == 0 {
            let (job, ended, changed) = self.postponed.pop_front()?;
            if changed < self.changed {
                self.at_work += 1;
                return Some(job);
            }
            self.ended(job.index, Ok(ended));
        }
        None
    }

    /// Returns all reports. Call this once no resource is in progress.
    fn over(mut self) -> Result<Vec<ResourceReport>, JournalError> {
        for (job, ended, _) in std::mem::take(&mut self.postponed) {
            self.ended(job.index, Ok(ended));
        }
        for index in self.schedule.abandon() {
            let report = self.unstarted(index, Outcome::NotReached, "the run stopped early".into());
            self.keep(index, report);
        }
        match self.broken {
            Some(error) => Err(error),
            None => Ok(self.reports.into_iter().map(|report| report.expect("every resource has ended")).collect()),
        }
    }

    fn ended(&mut self, index: usize, ended: Result<Ended, JournalError>) {
        match ended {
            Ok(ended) => {
                let report = self.run.note_outputs(ended);
                let outcome = report.outcome;
                self.changed += usize::from(outcome == Outcome::Changed);
                if outcome == Outcome::WouldChange {
                    self.run.subscriptions.note_would_change(&report.id);
                }
                if self.fail_fast && matches!(outcome, Outcome::Failed | Outcome::Refused) {
                    self.stop();
                }
                self.keep(index, report);
                for unmet in self.schedule.end(index, outcome) {
                    self.unmet(&unmet);
                }
            }
            Err(error) => {
                self.stop();
                self.broken.get_or_insert(error);
            }
        }
    }

    fn unmet(&mut self, unmet: &Unmet) {
        let prerequisite = &self.catalog.resources[unmet.prerequisite].id;
        let reason = format!("requires `{prerequisite}` ({})", unmet.outcome.as_str().replace('-', " "));
        let report = self.unstarted(unmet.index, Outcome::Unmet, reason);
        self.keep(unmet.index, report);
    }

    fn unstarted(&self, index: usize, outcome: Outcome, reason: String) -> ResourceReport {
        let id = self.catalog.resources[index].id.clone();
        ResourceReport { outcome, action: Action::Skip, reason: Some(reason), ..ResourceReport::untouched(id) }
    }

    fn keep(&mut self, index: usize, report: ResourceReport) {
        self.run.node.end(&report.id.to_string(), report.outcome.meets_requirement());
        self.observer.resource(&report);
        self.reports[index] = Some(report);
    }
}
