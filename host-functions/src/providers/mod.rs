//! Forwards calls of a resource type to its provider.
//!
//! The provider is a separate component that the engine runs. The node selects it before the
//! attempt begins. Its own host calls are authorised with its own permissions, in its own
//! [`HostContext`]. Its denials and changes count for the whole attempt.

mod host;
pub(crate) mod requests;

use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::{IntentGate, Phase};
use host_base::tree::staging::StagingName;

use crate::shared::bindings::runtime::host::results::{
    InterruptedOperation, LifecycleError, Outcome,
};
use crate::shared::context::HostContext;

/// Maximum size of a state passed between a type and its provider, in bytes of JSON.
pub const MAX_STATE_BYTES: usize = 4 << 20;

/// Selected provider, as its resource type sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProviderSelection {
    /// Name, such as `apt`.
    pub name: String,
    /// Version of its options schema.
    pub schema_version: u32,
}

/// Call of the resource type. Its texts are canonical JSON if the type follows the contract.
#[derive(Debug, Clone)]
#[allow(missing_docs, reason = "named after the functions and parameters in the WIT")]
pub enum ProviderCall {
    Inspect { desired: String },
    Read { desired: String },
    Apply { desired: String, current: String },
    Refresh { desired: String },
    Perform { action: String, desired: String },
    Recover { desired: String, operation: InterruptedOperation },
}

/// Successful result of a provider call.
#[derive(Debug, Clone)]
pub enum ProviderReply {
    /// Canonical JSON, returned by `inspect` and `read`.
    State(String),
    /// Result of a call that makes changes.
    Outcome(Outcome),
    /// Recovery has finished, and it is safe to continue.
    Recovered,
}

/// State of the calling attempt. The provider's own host calls are authorised in the same phase
/// and under the same intent.
#[derive(Clone)]
pub struct AttemptState {
    /// Current phase.
    pub phase: Phase,
    /// Gate of the intent.
    pub gate: Arc<dyn IntentGate>,
    /// Recorded name for the files that this operation stages.
    pub staging: Option<StagingName>,
    /// Deadline of the attempt.
    pub deadline: Instant,
}

/// Answer of a provider. The outer error ends the attempt: the provider trapped or exceeded a
/// limit.
pub type ProviderAnswer = wasmtime::Result<Result<ProviderReply, LifecycleError>>;

/// Running provider of one attempt. The engine implements it.
pub trait SelectedProvider: Send {
    /// Returns name and version of the provider.
    fn selected(&self) -> ProviderSelection;

    /// Calls a function of the provider.
    fn call<'a>(
        &'a mut self,
        call: ProviderCall,
        attempt_state: AttemptState,
    ) -> Pin<Box<dyn Future<Output = ProviderAnswer> + Send + 'a>>;

    /// Returns the context of the provider's own host calls, or `None` before its first call.
    fn context(&mut self) -> Option<&mut HostContext>;

    /// Extends the deadline by time that was not spent on the attempt.
    fn extend_deadline(&mut self, by: Duration);
}
