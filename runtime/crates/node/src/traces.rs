//! Traces of checks, which let a run skip the module of a resource (docs/design/speed.md).

use std::sync::{Mutex, MutexGuard, PoisonError};

use host_access::Phase;
use host_functions::HostContext;
use host_functions::trace::Trace;
use runtime_model::cache::{Cache, CacheKey};
use runtime_model::ids::ResourceId;
use runtime_model::report::{Outcome, ResourceReport};
use runtime_state::FingerprintKey;
use runtime_state::journal::ResourceRecord;
use serde::{Deserialize, Serialize};

/// A check that found nothing to do.
#[derive(Debug, Serialize, Deserialize)]
pub struct CheckTrace {
    /// Result of [`Traces::arguments_digest`].
    pub arguments: [u64; 2],
    pub calls: Trace,
    /// Result of the check, apart from the state on record.
    pub refreshable: bool,
}

/// Traces of the last apply, and those that this run has made or confirmed.
pub struct Traces {
    cache: Option<Cache>,
    key: [u8; 32],
    idle: Mutex<IdleContexts>,
}

/// Contexts of repeated checks, whose open directories the next ones can use.
#[derive(Default)]
struct IdleContexts {
    contexts: Vec<HostContext>,
    /// Number of modules that have started, and of those that are still at work.
    started: usize,
    running: usize,
}

impl Traces {
    /// Without a key, no run has made traces yet.
    pub fn new(cache: Option<Cache>, key: Option<&FingerprintKey>) -> Self {
        let key = key.map(FingerprintKey::for_traces).unwrap_or_default();
        Self { cache, key, idle: Mutex::default() }
    }

    /// Makes the calls of a check again. Returns the new trace if all answers are the same.
    pub fn repeat(&self, mut host: HostContext, calls: &Trace, full: bool) -> Option<Trace> {
        let (earlier, modules) = {
            let mut idle = self.idle();
            (idle.contexts.pop(), (idle.running == 0).then_some(idle.started))
        };
        host.share_lookups(earlier);
        let calls = host.repeat(calls, Phase::Check, full)?;
        let mut idle = self.idle();
        if modules == Some(idle.started) {
            idle.contexts.push(host);
        }
        Some(calls)
    }

    /// Keeps no directory open until [`Self::module_ended`]. The module may replace or unmount one.
    pub fn module_starts(&self) {
        let mut idle = self.idle();
        (idle.started, idle.running) = (idle.started + 1, idle.running + 1);
        idle.contexts.clear();
    }

    pub fn module_ended(&self) {
        self.idle().running -= 1;
    }

    /// Returns a keyed digest of the arguments of a check: the component, the state on record and the
    /// remaining time.
    pub fn arguments_digest(&self, recorded: &ResourceRecord, remaining_ms: u64) -> [u64; 2] {
        let outputs = recorded.outputs.as_ref().map(ToString::to_string);
        let ResourceRecord { component, inputs, observed, secrets, .. } = recorded;
        CacheKey::of(&(self.key, component, remaining_ms, inputs, outputs, observed, secrets))
            .short()
    }

    fn idle(&self) -> MutexGuard<'_, IdleContexts> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the check of the last apply.
    pub fn of(&self, id: &ResourceId) -> Option<CheckTrace> {
        postcard::from_bytes(self.cache.as_ref()?.get(&CacheKey::of(id))?).ok()
    }

    /// Adds a check that has the same arguments as the check of the next run.
    pub fn add(&self, id: &ResourceId, check: &CheckTrace) {
        if let Some(cache) = &self.cache {
            cache
                .insert(CacheKey::of(id), &postcard::to_vec(check).expect("a trace is plain data"));
        }
    }

    /// Returns the file with the traces of the converged resources, if it differs. A trace that
    /// this run has not confirmed goes: `--full` may have found a change that it misses.
    pub fn updated_file(&self, reports: &[ResourceReport]) -> Option<Vec<u8>> {
        let cache = self.cache.as_ref()?;
        for report in reports {
            if !matches!(report.outcome, Outcome::Changed | Outcome::Unchanged) {
                cache.remove(&CacheKey::of(&report.id));
            }
        }
        cache.updated_file()
    }
}
