//! Plan, apply, recover, and the questions about earlier runs: everything that works on a Linux node.

mod accept;
mod claims;
mod commands;
mod confirm;
mod context;
pub(super) mod error;
mod export;
mod last_run;
mod migration;
mod old_objects;
mod on_record;
mod recovery;
mod removals;
mod repeat;
mod request;
mod run;
mod saved_plans;
mod stored_modules;
mod stored_report;
mod suggest_policy;
mod time;
mod undeclared;
mod undo;
mod why;

use std::path::Path;
use std::sync::Arc;

use host_functions::facts::Facts;

use super::error::RunError;
use crate::model::report::{Report, RunMode};
use crate::node::policy::Policy;

pub use crate::node::apply::{Observer, Unresolved};
pub use accept::{Observed, observe};
pub use confirm::{confirm_run, undo_unconfirmed};
pub use error::NodeError;
pub use export::{ExportRequest, ExportedObject, export};
pub use on_record::{History, ReleaseRequest, ReleaseSummary, RunOnRecord, StateRequest, history, release, show};
pub use recovery::Recovery;
pub use request::NodeRequest;
pub use saved_plans::read as read_plan;
pub use time::of_milliseconds;
pub use undo::{UndoRequest, forget_old_contents, undo_run};
pub use why::{Managed, why};

/// Applies a bundle. With [`RunMode::Noop`], only plans it and writes nothing.
///
/// The thread that writes the journal calls `journal_observer` with every entry. Tests stop the
/// process there.
///
/// # Errors
/// If the run is refused or cannot start, in which case nothing has changed. Also if the journal
/// can no longer be written.
pub fn apply(
    request: &NodeRequest,
    observer: &dyn Observer,
    mut journal_observer: Option<crate::node::journal::Observer>,
) -> Result<Report, RunError> {
    let mut opened = context::Opened::default();
    if let Some(report) = repeat::last_run(request, &mut opened, observer, &mut journal_observer)? {
        return Ok(report);
    }
    match request.mode {
        RunMode::Noop => run::plan(request, opened, observer),
        RunMode::Apply => run::apply(request, opened, observer, journal_observer),
    }
}

/// Returns a policy that allows what the bundle of `request` needs, and little else.
///
/// # Errors
/// If the bundle is not valid for this node.
pub fn suggest_policy(request: &NodeRequest) -> Result<String, RunError> {
    suggest_policy::suggest(request)
}

/// Returns what the policy at `path` allows, as text.
///
/// # Errors
/// If the policy cannot be used.
pub fn explain_policy(path: &Path) -> Result<String, RunError> {
    Ok(Policy::load(path)?.explain())
}

/// Settles the open changes of interrupted runs. Uses the modules of this program and those of the
/// request's bundle, if it has one. The objects of `accepted` resources stay as they are if recovery fails.
///
/// # Errors
/// If the state or the bundle cannot be used.
pub fn recover(request: &NodeRequest, accepted: &[crate::model::ids::ResourceId]) -> Result<Recovery, RunError> {
    recovery::recover(request, accepted)
}

/// Returns the facts of the node whose `/` is `root`. Most facts are gathered on first use.
///
/// # Errors
/// If a fact that is gathered at once cannot be read.
pub fn facts(root: &Path) -> Result<Arc<Facts>, RunError> {
    Ok(Arc::clone(host_functions::Node::open(root, &[])?.facts()))
}
