//! The work of a run with nothing to do. It follows from the trace of the last apply, without
//! compiler, catalog and modules (docs/design/speed.md).
//!
//! Any difference or error leads to a complete run, which reports it.

use std::mem::take;
use std::thread;

use host_functions::files::KnownContent;
use runtime_model::ids::{OwnerName, RunId};
use runtime_model::report::{REPORT_VERSION, Report, RunMode};
use runtime_state::{
    FingerprintKey, Receipt, RunEnding, RunKind, RunRecord, StateSnapshot, StateView,
};

use crate::apply::{RunObserver, SettledIntents};
use crate::context::{OpenedParts, RunContext, VerifiedBundle};
use crate::error::NodeError;
use crate::request::NodeRequest;
use crate::run::Work;
use crate::session::{LockedState, Session};
use crate::time::now;
use crate::traces::{ReplayResult, RunInputs, TraceFile, TraceReplay};
use crate::undo::confirm;
use crate::{last_run, secrets};

/// Maximum number of resources for which reading the bundle and the host calls overlap. Their
/// memory adds up.
const MAX_RESOURCES_FOR_OVERLAPPED_READ: usize = 50_000;

/// A run whose inputs and host calls are as in the last apply.
pub(crate) struct Replay<'r> {
    observer: &'r dyn RunObserver,
    started: String,
    receipt: Receipt,
    traces: TraceFile,
    result: ReplayResult,
    bundle: Option<KnownContent>,
}

impl<'r> Replay<'r> {
    /// Returns the work and its session, if manifest or bundle, policy and node are as the last
    /// apply left them. Otherwise, `opened` has the parts that a complete run can take over.
    pub(crate) fn find(
        request: &'r NodeRequest,
        observer: &'r dyn RunObserver,
        opened: &mut OpenedParts,
    ) -> Result<Option<(Self, Session<'r>)>, NodeError> {
        let Some((replay, snapshot)) = Self::repeat_calls(request, observer, opened) else {
            return Ok(None);
        };
        let state = match request.mode {
            RunMode::Noop => LockedState::Shared(snapshot),
            RunMode::Apply => {
                drop(snapshot);
                LockedState::open(request)?
            }
        };
        // Another run may have come between the two locks.
        opened.drop_outdated_context(state.view())?;
        let Some(context) = opened.context.take().transpose()? else { return Ok(None) };
        Ok(Some((replay, Session { request, context, state })))
    }

    /// Repeats the host calls of the last apply, under the lock of a plan.
    fn repeat_calls(
        request: &NodeRequest,
        observer: &'r dyn RunObserver,
        opened: &mut OpenedParts,
    ) -> Option<(Self, StateSnapshot)> {
        let started = now();
        let uses_saved_plan = request.approved.is_some() || request.save_plan.is_some();
        if request.health_only
            || !request.selection.is_everything()
            || uses_saved_plan
            || confirm::refuse_pending(request).is_err()
        {
            return None;
        }
        let snapshot = StateSnapshot::open_unchecked(&request.location(), &request.scratch)?;
        let view = snapshot.view();
        if view.origin(&request.root).ok()?.is_copied
            || last_run::check(view, request).ok()?.is_some()
        {
            return None;
        }
        let key = &FingerprintKey::find(&request.state_dir).ok()??;
        let (receipt, traces) = last_apply(request, view, key)?;
        let trace = traces.run.as_ref()?;
        opened.newest = view.runs(None, 1).ok()?;
        let RunContext { node, policy, .. } =
            opened.context.insert(RunContext::open(request)).as_ref().ok()?;
        // A complete run refuses these if the node cannot take it back.
        if request.confirm_within.is_some()
            || (request.undo_on_failure && policy.undo_limits().runs == 0)
        {
            return None;
        }
        node.audit().name_run(receipt.owner.as_str(), None);
        node.set_trace_key(key.for_traces());
        if trace.programs > 0 {
            node.known_secrets().add(secrets::texts_to_mask(&request.secrets_dir));
        }
        let full = request.full || policy.reads_all_files();
        let inputs =
            RunInputs { receipt: &receipt, policy, node, secrets_dir: &request.secrets_dir, key };
        let calls =
            TraceReplay { inputs, mode: request.mode, parallelism: request.parallelism, full };
        let mut bundle = trace.bundle;
        let mut has_same_source = || match &request.manifest {
            Some(compiler) => trace
                .manifest
                .as_ref()
                .is_some_and(|manifest| manifest.has_same_answers(&**compiler, key)),
            None if bundle.is_some_and(|known| !full && is_same_file(request, &known)) => true,
            None => {
                let verified = opened.bundle.insert(VerifiedBundle::open(request)).as_ref().ok();
                bundle = verified.and_then(|verified| verified.content);
                verified.is_some_and(|verified| verified.bundle.digest() == receipt.bundle)
            }
        };
        // The calls use nothing from the source, so it is read meanwhile. No program runs for one
        // that has changed.
        let result = if trace.programs > 0 || traces.count() > MAX_RESOURCES_FOR_OVERLAPPED_READ {
            has_same_source().then(|| calls.run(&traces))?
        } else {
            thread::scope(|scope| {
                let source = scope.spawn(has_same_source);
                calls.run(&traces).filter(|_| source.join().unwrap_or(false))
            })
        }?;
        tracing::debug!("all traces of the last apply hold: the catalog is not loaded");
        Some((Self { observer, started, receipt, traces, result, bundle }, snapshot))
    }
}

impl Work for Replay<'_> {
    const KIND: RunKind = RunKind::Apply;
    const MAY_CHANGE: bool = false;
    type Prepared = ();

    fn owner(&self) -> &OwnerName {
        &self.receipt.owner
    }

    fn prepare(
        &mut self,
        _: &mut Session<'_>,
        _: Option<&RunId>,
        _: SettledIntents,
    ) -> Result<(), NodeError> {
        Ok(())
    }

    fn execute(
        &mut self,
        session: &mut Session<'_>,
        id: Option<&RunId>,
        (): (),
    ) -> Result<Report, NodeError> {
        let notes = self.traces.run.iter().flat_map(|run| run.notes.clone()).collect();
        if id.is_some() {
            self.result.update(take(&mut self.traces), self.bundle);
        }
        let resources = take(&mut self.result.resources);
        self.observer.run_started(resources.len());
        resources.iter().for_each(|resource| self.observer.resource_finished(resource));
        Ok(Report {
            report_version: REPORT_VERSION,
            run: id.cloned(),
            mode: session.request.mode,
            is_undo: false,
            rehearsal: None,
            awaits_confirmation: false,
            needs_reboot: false,
            selection: Default::default(),
            owner: self.receipt.owner.clone(),
            serial: self.receipt.serial,
            bundle: self.receipt.bundle,
            modules: self
                .receipt
                .components
                .iter()
                .map(|(name, digest)| (name.to_string(), *digest))
                .collect(),
            started: take(&mut self.started),
            ended: now(),
            files_read: session.context.node.files_read(),
            notes,
            resources,
        })
    }
}

/// Returns the receipt and the traces of the converged apply that had the manifest or the bundle of
/// `request`. Of the manifest, only the request is compared yet, and of the bundle the digest that
/// it states.
fn last_apply(
    request: &NodeRequest,
    view: &StateView,
    key: &FingerprintKey,
) -> Option<(Receipt, TraceFile)> {
    let stated_digest = request.bundle.as_ref().map(|bundle| bundle.stated_digest());
    let receipts =
        view.owners().ok()?.into_iter().filter_map(|owner| view.newest_receipt(&owner).ok()?);
    let receipts = receipts.filter(|receipt| {
        stated_digest.is_none_or(|digest| digest == Some(receipt.bundle))
            && is_converged(view, receipt)
    });
    let mut traced =
        receipts.map(|receipt| (TraceFile::read(&request.location(), &receipt.owner), receipt));
    let (traces, receipt) = traced.find(|(traces, _)| match &request.manifest {
        Some(compiler) => traces
            .run
            .as_ref()
            .and_then(|run| run.manifest.as_ref())
            .is_some_and(|manifest| manifest.has_same_request(&**compiler, key)),
        None => stated_digest.is_some(),
    })?;
    Some((receipt, traces))
}

/// Returns true if the bundle is still the file that an earlier run has verified.
fn is_same_file(request: &NodeRequest, known: &KnownContent) -> bool {
    let stat = request.bundle.as_ref().and_then(|bundle| rustix::fs::stat(bundle.path()?).ok());
    stat.is_some_and(|stat| known.digest_of(&stat).is_some())
}

/// Returns true if the last run of the manifest was an apply that left no work.
fn is_converged(view: &StateView, Receipt { owner, .. }: &Receipt) -> bool {
    let has_converged =
        |run: &RunRecord| run.kind == RunKind::Apply && run.ending == Some(RunEnding::Converged);
    view.runs(Some(owner), 1).is_ok_and(|runs| runs.first().is_some_and(has_converged))
        && view.open_intents(Some(owner)).is_ok_and(|open| open.is_empty())
        && view.open_obligations(owner).is_ok_and(|open| open.is_empty())
}
