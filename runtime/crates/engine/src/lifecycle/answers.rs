//! Arguments and results of lifecycle calls.

use std::time::Duration;

use host_base::native::PlannedObject;
use host_functions::files::FileContent;
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Claim;
use runtime_model::ids::ResourceId;
use runtime_model::key::Key;
use runtime_model::report::{Action, EffectClass};
use serde_json::Value as Json;

use crate::error::{GuestCallError, ModuleDiagnostic};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperationReason {
    /// Bring the object to its desired state.
    Converge,
    /// React to a change of a resource that this one subscribes to.
    Refresh,
}

/// State recorded by the last run that managed the object.
#[derive(Debug, Clone, PartialEq)]
pub struct PriorState {
    /// Desired state.
    pub inputs: CanonicalJson,
    /// Outputs of the last apply.
    pub outputs: Option<Json>,
    /// Last observed state.
    pub observed: Option<CanonicalJson>,
}

/// Context of a lifecycle call.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LifecycleContext {
    /// `None` means `Converge`.
    pub reason: Option<OperationReason>,
    /// Name under which this operation stages files, for apply and recover.
    pub staging_name: Option<String>,
    /// State recorded by the last run.
    pub prior: Option<PriorState>,
    /// Resources whose changes cause a refresh.
    pub changed: Vec<ResourceId>,
    /// True if the last change failed, and is not recovered yet.
    pub follows_failure: bool,
    /// True if the resource has left its manifest.
    pub is_removal: bool,
    /// True if the check only finds out whether somebody has changed an object that is about to be deleted.
    pub precedes_removal: bool,
    /// Shared actions that have run at the request of the resource.
    pub performed: Vec<String>,
}

/// A difference of one attribute, reported by the module.
#[derive(Debug, Clone, PartialEq)]
pub struct GuestChange {
    pub attribute: String,
    /// Observed value.
    pub before: Option<Json>,
    /// Desired value.
    pub after: Option<Json>,
    /// Explanation of the difference.
    pub reason: String,
    /// File content for the host to compare as text.
    pub content: Option<ContentChange>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContentChange {
    pub path: Key,
    /// New content.
    pub content: FileContent,
}

/// Changes that a check found.
#[derive(Debug, Clone, PartialEq)]
pub struct RequiredChanges {
    pub action: Action,
    pub changes: Vec<GuestChange>,
    /// Reason why the preview of the changes is incomplete.
    pub incomplete_preview: Option<String>,
    /// Shared action to run first.
    pub prerequisite: Option<String>,
    /// True if applying also does the work of a refresh.
    pub handles_refresh: bool,
    /// Objects as they will be after applying.
    pub planned: Vec<PlannedObject<FileContent>>,
    /// Program that must accept the planned state before it is applied.
    pub validation: Option<ValidationCommand>,
    /// Stable id of the object that exists now.
    pub stable_id: Option<String>,
    /// Observed state, of a type with rules for replacement.
    pub observed: Option<CanonicalJson>,
    /// Requests of the module that the work will use.
    pub requests: Vec<runtime_model::description::Capability>,
    /// Reason why an undo could not roll the change back.
    pub irreversible: Option<String>,
    /// True if the node needs a reboot after the change.
    pub needs_reboot: bool,
}

/// Program that checks the planned state of the node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidationCommand {
    /// Attribute that declares the program.
    pub attribute: String,
    /// Program and arguments, not escaped.
    pub command: Vec<String>,
}

/// State of an object that needs no change.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct InSyncReading {
    /// Observed state.
    pub observed: Option<CanonicalJson>,
    /// Outputs. `None` keeps the recorded ones.
    pub outputs: Option<Json>,
    /// True if a refresh would change something.
    pub refreshable: bool,
    /// Program that must succeed before a rule replaces the object.
    pub validation: Option<ValidationCommand>,
}

/// Result of a check.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckResult {
    /// The object has its desired state.
    InSync(InSyncReading),
    /// The resource does not apply to this node, for this reason.
    Skipped(String),
    /// The changes cannot be predicted, for this reason.
    CannotPlan(String),
    /// The object must change. The attempt keeps the work.
    NeedsApply(RequiredChanges),
}

/// Result of applying, refreshing or a shared action.
#[derive(Debug, Clone, PartialEq)]
pub struct ApplyOutcome {
    /// Outputs, for the record and for other resources.
    pub outputs: Option<Json>,
    /// True if a command ran.
    pub executed: bool,
    /// True if the call also did the work of a refresh.
    pub handled_refresh: bool,
    /// True if nothing had to change on the node.
    pub unchanged: bool,
    /// Text for the operator.
    pub output: Option<String>,
}

/// Result of a verification.
#[derive(Debug, Clone, PartialEq)]
pub enum Verification {
    /// The object has its desired state. Holds the observed state.
    Converged(Option<CanonicalJson>),
    /// These attributes still differ.
    NotConverged(Vec<GuestChange>),
}

/// Claims and paths that depend on the node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeFootprint {
    pub claims: Vec<Claim>,
    pub affected_paths: Vec<Key>,
}

/// Resources that cannot be managed together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompositionConflict {
    pub resources: Vec<ResourceId>,
    pub message: String,
}

/// An operation that an interrupted run began.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InterruptedOperation {
    /// Name under which the operation staged files.
    pub staging_name: String,
    pub reason: OperationReason,
}

/// A failure that the module reports.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}", .diagnostic.message)]
pub struct LifecycleError {
    /// Changes that the failed call left behind.
    pub effect: EffectClass,
    pub diagnostic: ModuleDiagnostic,
    /// True if a host call was denied.
    pub denied: bool,
    /// True if the type or the node does not support the operation.
    pub unsupported: bool,
}

impl LifecycleError {
    pub(super) fn unsupported(message: String) -> Self {
        let diagnostic = ModuleDiagnostic { message, hint: None, attribute: None };
        Self { effect: EffectClass::BeforeChange, diagnostic, denied: false, unsupported: true }
    }

    /// Returns the error for a file that matches the manifest, but not the policy's rule for its
    /// secret.
    pub(super) fn exposed(message: String) -> Self {
        let hint = Some(
            "declare a `mode`, `owner` and `group` that the `secret` rule of the policy allows"
                .to_owned(),
        );
        let diagnostic = ModuleDiagnostic { message, hint, attribute: None };
        Self { effect: EffectClass::BeforeChange, diagnostic, denied: true, unsupported: false }
    }
}

/// Reason why a lifecycle call failed.
#[derive(Debug, thiserror::Error)]
pub enum AttemptError {
    /// The call trapped, exceeded a limit or broke the contract. The attempt cannot continue.
    #[error(transparent)]
    Call(#[from] GuestCallError),
    /// The module reported a failure.
    #[error(transparent)]
    Module(#[from] LifecycleError),
}

/// Resource limits of an attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AttemptLimits {
    /// Memory of the instance, in bytes.
    pub memory_bytes: usize,
    /// Time from the first call to the last.
    pub deadline: Duration,
}
