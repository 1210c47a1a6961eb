//! Repeats all host calls of a run. Their order does not matter, because none changes the node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Instant;

use host_access::{Permissions, Phase};
use host_functions::HostContext;
use host_functions::assets::NoAssets;
use host_functions::files::KnownContent;
use host_functions::providers::{ProviderSelection, TracedProvider};
use runtime_model::ids::{ResourceId, TypeName};
use runtime_model::provider::module_name;
use runtime_model::report::{Action, Outcome, ResourceReport, RunMode};

use super::file::TraceFile;
use super::resource::ResourceTrace;
use super::run::{RunInputs, RunTrace};
use crate::admission::module_permissions;

/// Number of consecutive resources that a thread takes at a time.
const RESOURCES_PER_BATCH: usize = 16;

/// Request to repeat the last apply of a manifest.
pub struct TraceReplay<'r> {
    pub inputs: RunInputs<'r>,
    pub mode: RunMode,
    /// Maximum number of threads.
    pub parallelism: usize,
    /// True to read files whose content is known, too.
    pub full: bool,
}

/// Result of a run whose host calls all gave the same answers.
pub struct ReplayResult {
    pub resources: Vec<ResourceReport>,
    /// Encoded traces that know the content of other files than before, by index. Empty in a plan.
    updated: BTreeMap<usize, Box<[u8]>>,
}

impl ReplayResult {
    /// Writes the traces again if the run has learned the content of a file or of the bundle.
    pub fn update(&mut self, mut file: TraceFile, bundle: Option<KnownContent>) {
        let updated = std::mem::take(&mut self.updated);
        let Some(mut run) =
            file.run.take().filter(|run| run.bundle != bundle || !updated.is_empty())
        else {
            return;
        };
        run.bundle = bundle;
        let newest = |index| updated.get(&index).map_or(file.entry(index).1, AsRef::as_ref);
        file.write(
            Some(&run),
            self.resources
                .iter()
                .enumerate()
                .map(|(index, report)| (report.id.to_string(), newest(index))),
        );
    }
}

impl TraceReplay<'_> {
    /// Returns the result of each resource. `None` as soon as an input or an answer differs.
    ///
    /// # Panics
    /// If a thread cannot start, or panics.
    pub fn run(&self, file: &TraceFile) -> Option<ReplayResult> {
        let run = file.run.as_ref().filter(|run| run.has_same_inputs(&self.inputs))?;
        // A program may wait for long, and must not hold up the others of a batch.
        let batch_size = if run.programs > 0 { 1 } else { RESOURCES_PER_BATCH };
        run.announce_packages(self.inputs.node);
        let mut permissions = BTreeMap::new();
        for (name, module) in &run.modules {
            let digest = *self.inputs.receipt.components.get(name)?;
            permissions.insert(
                name,
                module_permissions(
                    self.inputs.policy,
                    name,
                    digest,
                    module.signer.as_ref(),
                    &module.capabilities,
                )?,
            );
        }
        let (mut reports, updated) = (vec![None; file.count()], Mutex::default());
        // `None` after the first difference.
        let batches = Mutex::new(Some(reports.chunks_mut(batch_size).enumerate()));
        let batches = || batches.lock().unwrap_or_else(PoisonError::into_inner);
        let next =
            || batches().as_mut()?.next().filter(|_| !self.inputs.node.interrupt().is_requested());
        let work = || {
            let mut worker = Worker {
                request: self,
                run,
                permissions: &permissions,
                updated: &updated,
                hosts: BTreeMap::new(),
            };
            while let Some((number, batch)) = next() {
                for (index, report) in (number * batch_size..).zip(batch) {
                    *report = worker.repeat(file, index);
                    if report.is_none() {
                        *batches() = None;
                        return;
                    }
                }
            }
        };
        thread::scope(|scope| {
            for _ in 1..self.thread_count(run).min(file.count().div_ceil(batch_size)) {
                scope.spawn(work);
            }
            work();
        });
        let resources = reports.into_iter().collect::<Option<_>>()?;
        Some(ReplayResult {
            resources,
            updated: updated.into_inner().unwrap_or_else(PoisonError::into_inner),
        })
    }

    /// Returns the number of threads. More than one for each processor helps only while calls wait,
    /// as programs and the inspections of services do.
    fn thread_count(&self, run: &RunTrace) -> usize {
        let processors = thread::available_parallelism().map_or(1, usize::from);
        (processors + run.inspections.len() + run.programs).min(self.parallelism)
    }
}

/// State of one thread.
struct Worker<'w> {
    request: &'w TraceReplay<'w>,
    run: &'w RunTrace,
    /// Permissions of each module, without the effects of a resource.
    permissions: &'w BTreeMap<&'w TypeName, Permissions>,
    updated: &'w Mutex<BTreeMap<usize, Box<[u8]>>>,
    hosts: BTreeMap<TypeName, HostContext>,
}

impl Worker<'_> {
    /// Returns the report of a resource whose calls give the same answers.
    fn repeat(&mut self, file: &TraceFile, index: usize) -> Option<ResourceReport> {
        let (started, (address, encoded)) = (Instant::now(), file.entry(index));
        let address = str::from_utf8(address).ok()?;
        let id: ResourceId = address.parse().ok()?;
        if let Some(reason) = self.run.skipped.get(&id).cloned() {
            let report = ResourceReport::untouched(id);
            return Some(ResourceReport {
                outcome: Outcome::Skipped,
                is_unselected: true,
                action: Action::Skip,
                reason,
                ..report
            });
        }
        let mut trace = ResourceTrace::decode(encoded)?;
        let (inspections, full) = (self.run.inspections.get(&id), self.request.full);
        let host = self.host(&id.type_name, address, &trace, started + trace.deadline())?;
        for inspection in inspections.into_iter().flatten() {
            host.repeat(inspection, Phase::Inspect, full)?;
        }
        let calls = host.repeat(&trace.check.calls, Phase::Check, full)?;
        if self.request.mode == RunMode::Apply && calls != trace.check.calls {
            trace.check.calls = calls;
            self.updated
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .insert(index, trace.encode());
        }
        Some(trace.into_report(id, started.elapsed()))
    }

    /// Returns the context of the type, with the permissions of this resource.
    fn host(
        &mut self,
        type_name: &TypeName,
        address: &str,
        trace: &ResourceTrace,
        deadline: Instant,
    ) -> Option<&mut HostContext> {
        let (node, permissions) = (self.request.inputs.node, self.permissions);
        let new = |module: &TypeName| {
            Some(HostContext::new(
                Arc::clone(node),
                permissions.get(module)?.clone(),
                Arc::new(NoAssets),
                deadline,
            ))
        };
        if !self.hosts.contains_key(type_name) {
            self.hosts.insert(type_name.clone(), new(type_name)?);
        }
        let host = self.hosts.get_mut(type_name)?;
        host.reuse_for(
            address,
            trace.effects.clone(),
            trace.provider.as_ref().map(|(name, _)| name.to_string()),
            trace.reads_secret_files,
        );
        host.set_deadline(deadline);
        if let Some((name, effects)) = &trace.provider {
            let module = module_name(type_name, name).ok()?;
            let mut context = new(&module)?;
            context.reuse_for(address, effects.clone(), None, false);
            let selected = ProviderSelection {
                name: name.to_string(),
                schema_version: self.run.modules.get(&module)?.schema_version,
            };
            host.set_provider(Box::new(TracedProvider { selected, context }));
        }
        Some(host)
    }
}
