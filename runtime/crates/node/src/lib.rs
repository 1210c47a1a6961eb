//! Brings a Linux node to the state that a bundle declares, and answers questions about earlier
//! runs.
//!
//! Read `run.rs` first: it lists the steps of a run. A refused run ends before anything changes.
//! Once resources are processed, all their outcomes are in the [`Report`]. This crate never reads
//! manifests.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

pub mod admission;
mod api_objects;
mod apply;
mod cache_files;
mod claims;
mod context;
mod converge;
mod ending;
mod error;
mod foreign_modules;
mod known_containers;
mod known_health;
mod last_run;
mod linked_claims;
mod migration;
mod namesakes;
mod queries;
mod recovery;
mod removals;
mod request;
mod resolve;
mod review;
mod revocations;
mod rollbacks;
mod run;
mod saved_plans;
pub mod secrets;
mod session;
mod stored_program;
mod stored_report;
mod time;
mod traces;
mod undo;
mod units;

use std::path::Path;
use std::sync::Arc;

pub use error::NodeError;
use host_drivers::facts::Facts;
pub use host_functions::undo::{Revocation, UndoCause};
pub use queries::discover::discover;
pub use queries::on_record::{
    DisownRequest, DisownSummary, RunHistory, RunOnRecord, StateRequest, disown, history, show,
};
pub use queries::policy_needs::PolicyNeeds;
pub use queries::status::{NodeStatus, status};
pub use queries::suggest_policy::suggest_policy;
pub use queries::why::{ManagedObject, why};
pub use recovery::{Recovery, recover};
pub use request::{
    AdmissionOptions, AgentRevision, LocalCheckout, ManifestCompiler, NodeRequest, Provenance,
    RollbackOptions, Waivers, WalkRequest,
};
pub use revocations::revoking_commits;
pub use runtime_engine::{ModuleFilter, SharedEngine};
use runtime_model::builtins::Builtins;
use runtime_model::parallel::join;
use runtime_model::report::Report;
use runtime_policy::Policy;
use runtime_state::CheckedPages;
use runtime_state::journal::JournalObserver;
pub use saved_plans::read as read_plan;
pub use time::unix_ms_to_rfc3339;
pub use undo::confirm::{confirm_run, undo_unconfirmed};
pub use undo::newest::newest_run;
pub use undo::{UndoRequest, forget_old_contents, revoked_access, undo_run};

pub use crate::apply::{RunObserver, UnresolvedIntent};
use crate::converge::Convergence;
use crate::session::{LockedState, Session};

/// Applies a bundle or a manifest. With [`RunMode::Noop`](runtime_model::report::RunMode::Noop),
/// only plans it and writes nothing.
///
/// The thread that writes the journal calls `journal_observer` with every entry. Tests stop the
/// process there.
///
/// # Errors
/// If the run is refused or cannot start, in which case nothing has changed. Also if the journal
/// can no longer be written.
pub fn apply(
    request: &NodeRequest,
    observer: &dyn RunObserver,
    journal_observer: Option<JournalObserver>,
) -> Result<Report, NodeError> {
    // Compiling, verifying and the check of a large database need no lock, and may take long.
    let (checked, bundle) = join(|| CheckedPages::of(&request.state_dir), || request.open_bundle());
    let bundle = bundle?;
    let mut session = Session::new(request, LockedState::open(request, checked)?)?;
    if let Some((store, journal_observer)) = session.state.store().zip(journal_observer) {
        store.observe(journal_observer);
    }
    let convergence = Convergence::admit(&session, bundle, observer)?;
    run::run(&mut session, convergence)
}

/// Returns what the policy at `path` allows, as text.
///
/// # Errors
/// If the policy cannot be used.
pub fn explain_policy(path: &Path, builtins: Builtins) -> Result<String, NodeError> {
    Ok(Policy::load(path, builtins)?.explain())
}

/// Returns the facts of the node whose `/` is `root`. Most facts are gathered on first use.
///
/// # Errors
/// If a fact that is gathered at once cannot be read.
pub fn facts(root: &Path) -> Result<Arc<Facts>, NodeError> {
    Ok(Arc::clone(host_functions::Node::open(root, &[])?.facts()))
}
