//! Request for a run on the node.

use std::path::PathBuf;
use std::sync::Arc;

use host_functions::Interrupt;
use runtime_bundle::{Bundle, BundleFile};
use runtime_model::report::RunMode;
use runtime_model::saved_plan::SavedPlan;

use crate::error::NodeError;

/// Request for a run on a node.
#[derive(Debug, Clone)]
pub struct NodeRequest {
    pub builtins: runtime_model::builtins::Builtins,
    /// Only recovery works without a bundle.
    pub bundle: Option<BundleFile>,
    /// Directory that is the node's `/`.
    pub root: PathBuf,
    /// Directory of the state.
    pub state_dir: PathBuf,
    /// Policy file. `None` uses the default policy.
    pub policy: Option<PathBuf>,
    /// True to accept that the policy file of earlier runs is missing.
    pub without_policy: bool,
    /// Directory of the node's secrets.
    pub secrets_dir: PathBuf,
    /// Directory for compiled code.
    pub cache: Option<PathBuf>,
    /// Directory for a private copy of the state, which is needed to read it after a crash.
    pub scratch: PathBuf,
    /// This program's executable, which resources cannot change.
    pub program: Option<PathBuf>,
    pub mode: RunMode,
    /// Maximum number of resources that are processed in parallel.
    pub parallelism: usize,
    /// True to stop after the first failure.
    pub fail_fast: bool,
    /// True to run health checks only. Allowed only with [`RunMode::Noop`].
    pub health_only: bool,
    /// True to accept an older release than the newest one that the node has accepted.
    pub allow_older: bool,
    /// True to read all files, also those that have not changed since the last run.
    pub full: bool,
    /// True to delete more than half of a manifest's objects, if they are no longer declared.
    pub allow_removals: bool,
    /// File for the plan. Only with [`RunMode::Noop`].
    pub save_plan: Option<PathBuf>,
    /// Saved plan that limits the run to its changes.
    pub approved: Option<Arc<SavedPlan>>,
    /// True to apply a release that an undo has taken back.
    pub again: bool,
    /// True to take the run back if a resource or a health check fails.
    pub undo_on_failure: bool,
    /// Time after the run in which somebody must confirm it, or the node takes it back.
    pub confirm_within: Option<std::time::Duration>,
    /// Requests to end the run early.
    pub interrupt: Arc<Interrupt>,
}

impl NodeRequest {
    /// Opens the bundle.
    ///
    /// # Errors
    /// If there is none, or it is not valid.
    pub(crate) fn open_bundle(&self) -> Result<Bundle, NodeError> {
        Ok(self.bundle.as_ref().ok_or(NodeError::NoBundle)?.open()?)
    }
}
