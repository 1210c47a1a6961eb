//! Calls the provider that the node selected for a resource type.
//!
//! The type defines `D` (its desired state) and `O` (the state that a provider observes). Its
//! providers use the same formats. A failure of the provider becomes a failure of the type, with
//! the same information about changes. So callers can use `?`.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::bindings::runtime::host::providers;
pub use crate::bindings::runtime::host::providers::Provider as Selected;
use crate::node::{HostCall as _, NodeResult, unchanged};
use crate::{Diagnostic, InterruptedOperation, Outcome, json};

/// Returns the selected provider.
pub fn selected() -> NodeResult<Selected> {
    providers::selected().before_change("determine the selected provider")
}

/// Returns the parts of the object's identity that only the node knows. For
/// [`StateType::inspect`](crate::StateType::inspect).
pub fn inspect<O: DeserializeOwned>(desired: &(impl Serialize + ?Sized)) -> NodeResult<O> {
    observation(providers::inspect(&json::canonical(desired)?))
}

/// Returns the current state of the object.
pub fn read<O: DeserializeOwned>(desired: &(impl Serialize + ?Sized)) -> NodeResult<O> {
    observation(providers::read(&json::canonical(desired)?))
}

/// Changes the object from `current`, which [`read`] returned, to `desired`.
pub fn apply(
    desired: &(impl Serialize + ?Sized),
    current: &(impl Serialize + ?Sized),
) -> NodeResult<Outcome> {
    providers::apply(&json::canonical(desired)?, &json::canonical(current)?)
}

/// Handles a change of a subscribed resource.
pub fn refresh(desired: &(impl Serialize + ?Sized)) -> NodeResult<Outcome> {
    providers::refresh(&json::canonical(desired)?)
}

/// Runs a shared action, by its key.
pub fn perform(action: &str, desired: &(impl Serialize + ?Sized)) -> NodeResult<Outcome> {
    providers::perform(action, &json::canonical(desired)?)
}

/// Lets the provider clean up after an interrupted operation. For
/// [`StateType::recover`](crate::StateType::recover).
pub fn recover(
    desired: &(impl Serialize + ?Sized),
    operation: &InterruptedOperation,
) -> NodeResult<()> {
    providers::recover(&json::canonical(desired)?, operation)
}

fn observation<O: DeserializeOwned>(answer: NodeResult<String>) -> NodeResult<O> {
    json::parse(&answer?).map_err(|error| {
        unchanged(Diagnostic::new(format!("the provider returned an invalid result: {error}")))
    })
}
