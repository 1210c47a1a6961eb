//! Reads the recorded runs of a node, and disowns the claims of an owner.
//!
//! These functions open no bundle, run no module and do not touch the managed node. They read the
//! state, and only `disown` writes to it.

use std::path::PathBuf;

use host_access::text::escape;
use runtime_language::suggest;
use runtime_model::catalog::Claim;
use runtime_model::catalog::ClaimedObject;
use runtime_model::error::ErrorKind;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::report::{Outcome, Report};
use runtime_model::status::Rollback;
use runtime_state::journal::{JournalEntry, random_run_id};
use runtime_state::{
    ClaimHolding, DisownResult, Disowning, OpenIntent, RunRecord, StateLocation, StateSnapshot,
    StateView, Store,
};

use crate::error::NodeError;
use crate::time::now_unix_ms;
use crate::{rollbacks, stored_report};

/// Request to read the state of a node.
#[derive(Debug, Clone)]
pub struct StateRequest {
    /// Directory that is the node's `/`.
    pub root: PathBuf,
    /// Directory of the state.
    pub state_dir: PathBuf,
    /// Directory for a private copy of the state, which is needed to read it after a crash.
    pub scratch: PathBuf,
}

impl StateRequest {
    fn location(&self) -> StateLocation {
        StateLocation { directory: self.state_dir.clone(), root: self.root.clone() }
    }

    pub(crate) fn snapshot(&self) -> Result<StateSnapshot, NodeError> {
        Ok(StateSnapshot::open(&self.location(), &self.scratch)?)
    }
}

/// Recorded runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunHistory {
    /// Runs in the order in which they started, the newest last.
    pub runs: Vec<RunRecord>,
    /// True if there are older runs.
    pub has_older: bool,
    /// The automatic rollbacks of these runs, and those that no apply has superseded, oldest first.
    pub rollbacks: Vec<Rollback>,
}

/// A recorded run with all its details.
#[derive(Debug, Clone, PartialEq)]
pub struct RunOnRecord {
    pub record: RunRecord,
    /// Report of the run. `None` if the run ended too early, or its kind has no report.
    pub report: Option<Report>,
    /// Journal entries, in order.
    pub entries: Vec<JournalEntry>,
    /// Resources with an interrupted change that is not recovered.
    pub open: Vec<ResourceId>,
    /// The automatic rollbacks of this run, or the one that it is.
    pub rollbacks: Vec<Rollback>,
}

/// Request to disown claims.
#[derive(Debug, Clone)]
pub struct DisownRequest {
    pub state: StateRequest,
    /// Owner of the claims.
    pub owner: OwnerName,
    /// Object to disown. `None` disowns everything that the owner holds.
    pub object: Option<ClaimedObject>,
    /// True to report the claims without releasing them.
    pub noop: bool,
}

/// Result of a disowning, or of its preview.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DisownSummary {
    /// Run that recorded the disowning. `None` in noop mode, or if there was nothing to disown.
    pub run: Option<RunId>,
    pub disowned: DisownResult,
    /// Other holders of the object, if the owner does not hold it.
    pub held_by: Vec<ClaimHolding>,
}

/// Returns the newest `limit` runs, of `owner` or of all owners.
pub fn history(
    request: &StateRequest,
    owner: Option<&OwnerName>,
    limit: u32,
) -> Result<RunHistory, NodeError> {
    let mut runs = request.snapshot()?.view().runs(owner, limit.saturating_add(1))?;
    let has_older = runs.len() > limit as usize;
    runs.truncate(limit as usize);
    runs.reverse();

    let mut rollbacks = rollbacks::list(&request.state_dir);
    rollbacks.retain(|rollback| {
        // An agent adds many runs before somebody looks.
        let is_news = !rollback.is_superseded && owner.is_none_or(|owner| *owner == rollback.owner);
        is_news || runs.iter().any(|record| rollback.concerns(&record.run))
    });
    Ok(RunHistory { runs, has_older, rollbacks })
}

/// Returns the run whose id begins with `prefix`. Without `prefix`, returns the newest run, or
/// `None` if there is no run.
///
/// # Errors
/// Unless exactly one run matches. Also if the state or the report cannot be
/// used.
pub fn show(
    request: &StateRequest,
    prefix: Option<&str>,
) -> Result<Option<RunOnRecord>, NodeError> {
    let snapshot = request.snapshot()?;
    let view = snapshot.view();
    let Some(record) = find(view, prefix)? else { return Ok(None) };

    let report = view
        .report(&record.run)?
        .map(|text| stored_report::decode(&record.run, &text))
        .transpose()?;
    let entries = view.entries(&record.run)?;
    let of_run = |open: OpenIntent| {
        (open.run == record.run && open.status.is_lost()).then_some(open.resource)
    };
    let open = view.open_intents(None)?.into_iter().filter_map(of_run).collect();
    let mut rollbacks = rollbacks::list(&request.state_dir);
    rollbacks.retain(|rollback| rollback.concerns(&record.run));

    Ok(Some(RunOnRecord { record, report, entries, open, rollbacks }))
}

fn find(view: &StateView, prefix: Option<&str>) -> Result<Option<RunRecord>, NodeError> {
    let Some(prefix) = prefix else { return Ok(view.runs(None, 1)?.pop()) };
    // The error message lists no more runs than this.
    let mut found = view.runs_with_prefix(prefix, 4)?;
    if found.len() > 1 {
        let runs = found.into_iter().map(|record| record.run).collect();
        return Err(NodeError::several_runs(prefix, runs));
    }
    match found.pop() {
        Some(record) => Ok(Some(record)),
        None => Err(ErrorKind::Usage
            .error(format!("no run id starts with `{prefix}`"))
            .hint("`runtime history` lists the runs")
            .into()),
    }
}

/// Disowns claims of an owner. In noop mode, only returns what would be disowned.
///
/// # Errors
/// - Another run holds the lock.
/// - A change of a resource to be disowned is still open.
/// - The owner is unknown.
/// - The owner does not hold the object, and has not disowned it before.
/// - The state cannot be used.
pub fn disown(request: &DisownRequest) -> Result<DisownSummary, NodeError> {
    let DisownRequest { state, owner, object, noop } = request;
    let run = random_run_id();
    let build_disown = |view: &StateView| {
        let kept_reports = crate::removals::history::last_apply(view, owner)?
            .reports
            .into_values()
            .filter(|report| report.outcome == Outcome::Stuck);
        let undeleted = kept_reports.map(|report| report.id).collect();
        Ok::<_, NodeError>(Disowning {
            run: run.clone(),
            owner: owner.clone(),
            object: object.clone(),
            undeleted,
            at: now_unix_ms(),
        })
    };

    if *noop {
        let snapshot = state.snapshot()?;
        let disowned = snapshot.view().disownable(&build_disown(snapshot.view())?)?;
        return summary(snapshot.view(), request, None, disowned);
    }

    let Some(mut store) = Store::open_existing(&state.location())? else {
        return Err(NodeError::UnknownOwner { owner: owner.clone(), known: Vec::new() });
    };
    let disown = build_disown(store.view())?;
    let disowned = store.disown(&disown)?;
    let run = (!disowned.is_empty()).then_some(run);
    summary(store.view(), request, run, disowned)
}

/// Returns the summary of a disowning. If nothing was disowned, checks that the owner and the object
/// are known.
fn summary(
    view: &StateView,
    request: &DisownRequest,
    run: Option<RunId>,
    disowned: DisownResult,
) -> Result<DisownSummary, NodeError> {
    if !disowned.is_empty() {
        return Ok(DisownSummary { run, disowned, held_by: Vec::new() });
    }

    let known = view.owners()?;
    if !known.contains(&request.owner) {
        return Err(NodeError::UnknownOwner { owner: request.owner.clone(), known });
    }

    let Some(object) = &request.object else {
        return Ok(DisownSummary { run, disowned, held_by: Vec::new() });
    };
    let held_by = view.holdings(None, Some(object))?;
    if !view.has_disowned(&request.owner, object)? {
        let owner = request.owner.clone();
        let object = object.clone();
        let holds = view
            .holdings(Some(&owner), None)?
            .into_iter()
            .map(|holding| holding.held.claim)
            .collect();
        return Err(unknown_object(&owner, &object, holds, held_by));
    }
    Ok(DisownSummary { run, disowned, held_by })
}

/// Returns the error for an object that `owner` does not hold, and has not disowned before.
fn unknown_object(
    owner: &OwnerName,
    ClaimedObject { domain, key, .. }: &ClaimedObject,
    holds: Vec<Claim>,
    held_by: Vec<ClaimHolding>,
) -> NodeError {
    let holders: Vec<_> = held_by
        .iter()
        .map(|holding| format!("`{}` of `{}`", holding.held.resource, holding.owner))
        .collect();

    let mut message = format!("`{owner}` has no claim on the {} `{key}`", escape(domain));
    if !holders.is_empty() {
        message += &format!(", which is claimed by {}", holders.join(", "));
    }

    let mut names: Vec<_> =
        holds.iter().map(|claim| format!("{}:{}", escape(&claim.domain), claim.key)).collect();
    names.dedup();
    let hint = suggest::one_of_addresses(
        &format!("{domain}:{key}"),
        ':',
        names.iter().map(String::as_str),
    );

    ErrorKind::Usage
        .error(message)
        .hint(hint.as_deref().unwrap_or("the owner has no claims on this node"))
        .into()
}
