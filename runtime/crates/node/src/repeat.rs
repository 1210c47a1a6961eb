//! Finds that there is nothing to do from the trace of the last apply, without catalog and modules
//! (docs/design/speed.md).
//!
//! Any difference or error leads to a complete run, which reports it.

use std::thread;

use host_functions::files::KnownContent;
use runtime_model::report::{REPORT_VERSION, Report, RunMode};
use runtime_state::journal::random_run_id;
use runtime_state::{Receipt, RunEnding, RunKind, RunRecord, RunStart, Snapshot, StateView, Store, journal};

use crate::apply::RunObserver;
use crate::context::{Opened, RunContext, VerifiedBundle};
use crate::error::NodeError;
use crate::request::NodeRequest;
use crate::run::location;
use crate::time::{milliseconds, now};
use crate::traces::{ReplayResult, TraceFile, TraceReplay};
use crate::{last_run, stored_report};

/// Maximum number of resources for which verification and host calls overlap. Their memory adds up.
const MAX_OVERLAPPED: usize = 50_000;

/// A run that has found nothing to do.
struct Unchanged {
    receipt: Receipt,
    traces: TraceFile,
    repeated: ReplayResult,
    bundle: Option<KnownContent>,
    files_read: usize,
}

/// Returns the report if bundle, policy and node are as the last apply left them. An apply records it.
///
/// # Errors
/// If an apply cannot write the state.
pub(crate) fn last_run(
    request: &NodeRequest,
    opened: &mut Opened,
    observer: &dyn RunObserver,
    journal_observer: &mut Option<journal::JournalObserver>,
) -> Result<Option<Report>, NodeError> {
    let (started, at) = (now(), milliseconds());
    let Some(Unchanged { receipt, traces, mut repeated, bundle, files_read }) = unchanged(request, opened) else {
        return Ok(None);
    };
    let notes = traces.run.iter().flat_map(|run| run.notes.clone()).collect();
    let store = (request.mode == RunMode::Apply).then(|| Store::open(&location(request))).transpose()?;
    if let Some(store) = &store {
        opened.drop_outdated_context(store.view())?;
        if opened.context.is_none() {
            return Ok(None);
        }
        repeated.update(traces, bundle);
    }
    let report = Report {
        report_version: REPORT_VERSION,
        run: store.as_ref().map(|_| random_run_id()),
        mode: request.mode,
        is_undo: false,
        awaits_confirmation: false,
        owner: receipt.owner,
        serial: receipt.serial,
        bundle: receipt.bundle,
        modules: receipt.components.into_iter().map(|(name, digest)| (name.to_string(), digest)).collect(),
        started,
        ended: now(),
        files_read,
        notes,
        resources: repeated.resources,
    };
    tracing::debug!("all traces of the last apply hold: the catalog is not loaded");
    observer.begun(report.resources.len());
    report.resources.iter().for_each(|resource| observer.resource(resource));
    if let Some((mut store, run)) = store.zip(report.run.clone()) {
        if let Some(journal_observer) = journal_observer.take() {
            store.observe(journal_observer);
        }
        let start = RunStart { run, kind: RunKind::Apply, owner: Some(report.owner.clone()), at };
        store.repeat_run(&start, &stored_report::encode(&report), &report.summary(), milliseconds())?;
        last_run::mark(store.view(), request, &start.run)?;
    }
    Ok(Some(report))
}

/// Repeats the host calls of the last apply of this bundle, under the lock of a plan.
fn unchanged(request: &NodeRequest, opened: &mut Opened) -> Option<Unchanged> {
    if request.health_only
        || request.approved.is_some()
        || request.save_plan.is_some()
        || crate::undo::confirm::refuse_pending(request).is_err()
    {
        return None;
    }
    let snapshot = Snapshot::open_unchecked(&location(request), &request.scratch)?;
    let view = snapshot.view();
    if view.origin(&request.root).ok()?.is_copied || last_run::check(view, request).ok()?.is_some() {
        return None;
    }
    let receipt = receipt(request, view).filter(|receipt| is_converged(view, receipt))?;
    let traces = TraceFile::read(&location(request), &receipt.owner);
    let known = traces.run.as_ref()?.bundle;
    opened.newest = view.runs(None, 1).ok()?;
    let RunContext { node, policy, .. } = opened.context.insert(RunContext::open(request)).as_ref().ok()?;
    node.audit().name_run(receipt.owner.as_str(), None);
    let full = request.full || policy.reads_all_files();
    let known = known.filter(|known| !full && is_same_file(request, known));
    let repetition = TraceReplay { receipt: &receipt, policy, node, mode: request.mode, parallelism: request.parallelism, full };
    // The calls use nothing from the bundle, so it is verified meanwhile.
    let repeated = thread::scope(|scope| {
        if known.is_none() {
            let verification = scope.spawn(|| opened.bundle = Some(VerifiedBundle::open(request)));
            if traces.count() > MAX_OVERLAPPED {
                verification.join().ok()?;
            }
        }
        repetition.run(&traces)
    })?;
    let bundle = match &opened.bundle {
        Some(verified) => verified.as_ref().ok().filter(|verified| verified.bundle.digest() == receipt.bundle)?.content,
        None => known,
    };
    Some(Unchanged { receipt, traces, repeated, bundle, files_read: node.files_read() })
}

/// Returns the receipt for the digest that the bundle states, which is not verified yet.
fn receipt(request: &NodeRequest, view: &StateView) -> Option<Receipt> {
    let digest = request.bundle.as_ref()?.stated_digest()?;
    let mut receipts = view.owners().ok()?.into_iter().filter_map(|owner| view.newest_receipt(&owner).ok()?);
    receipts.find(|receipt| receipt.bundle == digest)
}

/// Returns true if the bundle is still the file that an earlier run has verified.
fn is_same_file(request: &NodeRequest, known: &KnownContent) -> bool {
    let stat = request.bundle.as_ref().and_then(|bundle| rustix::fs::stat(bundle.path()?).ok());
    stat.is_some_and(|stat| known.digest_of(&stat).is_some())
}

/// Returns true if the last run of the manifest was an apply that left no work.
fn is_converged(view: &StateView, Receipt { owner, .. }: &Receipt) -> bool {
    let has_converged = |run: &RunRecord| run.kind == RunKind::Apply && run.ending == Some(RunEnding::Converged);
    view.runs(Some(owner), 1).is_ok_and(|runs| runs.first().is_some_and(has_converged))
        && view.open_intents(Some(owner)).is_ok_and(|open| open.is_empty())
        && view.open_obligations(owner).is_ok_and(|open| open.is_empty())
}
