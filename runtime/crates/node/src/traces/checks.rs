//! Traces of single checks, during a run that has loaded its catalog.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

use runtime_model::ids::ResourceId;
use runtime_model::report::{Outcome, ResourceReport};

use super::file::TraceFile;
use super::resource::{CheckTrace, ResourceTrace};
use super::run::RunTrace;
use crate::resolve::ResolvedResource;

/// Traces of earlier runs, and those that this run has made or confirmed.
#[derive(Debug)]
pub struct Traces {
    file: TraceFile,
    /// Indices of the file's entries, sorted by address.
    sorted: Vec<usize>,
    /// Encoded traces of this run. `None` if the file has the same.
    current: Mutex<HashMap<ResourceId, Option<Box<[u8]>>>>,
    /// Number of those that run a program.
    programs: AtomicUsize,
}

impl Traces {
    pub fn new(file: TraceFile) -> Self {
        let mut sorted: Vec<usize> = (0..file.count()).collect();
        sorted.sort_by_key(|index| file.entry(*index).0);
        Self { file, sorted, current: Mutex::default(), programs: AtomicUsize::new(0) }
    }

    /// Returns the check of an earlier run.
    pub fn of(&self, id: &ResourceId) -> Option<CheckTrace> {
        Some(ResourceTrace::decode(self.earlier_encoded_trace(id)?)?.check)
    }

    fn earlier_encoded_trace(&self, id: &ResourceId) -> Option<&[u8]> {
        let address = id.to_string();
        let found = self
            .sorted
            .binary_search_by(|index| self.file.entry(*index).0.cmp(address.as_bytes()))
            .ok()?;
        Some(self.file.entry(self.sorted[found]).1)
    }

    /// Adds a check that has the same arguments as the check of the next run.
    pub fn add(&self, resource: &ResolvedResource, check: CheckTrace) {
        self.programs.fetch_add(check.calls.runs_programs().into(), Ordering::Relaxed);
        let encoded = ResourceTrace::new(resource, check).encode();
        let new = (self.earlier_encoded_trace(resource.id()) != Some(&encoded)).then_some(encoded);
        self.current
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(resource.id().clone(), new);
    }

    /// Writes the traces of the converged resources. Adds `run` if this run has traced all
    /// resources.
    pub fn write(&self, reports: &[ResourceReport], run: Option<RunTrace>) {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let is_converged = |report: &ResourceReport| {
            matches!(report.outcome, Outcome::Changed | Outcome::Unchanged)
        };
        // A refresh can change the record after the check.
        let is_traced = |report: &ResourceReport| {
            is_converged(report) && report.refresh.is_none() && current.contains_key(&report.id)
        };
        let run = run.filter(|run| {
            reports.iter().all(|report| is_traced(report) || run.skipped.contains_key(&report.id))
        });
        let run =
            run.map(|run| RunTrace { programs: self.programs.load(Ordering::Relaxed), ..run });
        // A trace that this run has not confirmed goes. `--full` may have found a change that it
        // misses, and a value in it may have become sensitive.
        let newest = |report: &ResourceReport| {
            let confirmed = current.get(&report.id).filter(|_| is_converged(report));
            confirmed
                .and_then(|new| new.as_deref().or_else(|| self.earlier_encoded_trace(&report.id)))
                .unwrap_or_default()
        };
        let differs = |report: &ResourceReport| {
            newest(report) != self.earlier_encoded_trace(&report.id).unwrap_or_default()
        };
        if run.is_some() || self.file.run.is_some() || reports.iter().any(differs) {
            self.file.write(
                run.as_ref(),
                reports.iter().map(|report| (report.id.to_string(), newest(report))),
            );
        }
    }
}
