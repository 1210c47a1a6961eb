//! Calls the provider that the node selected for a resource type.
//!
//! The type defines `D` (its desired state) and `O` (the state that a provider observes). Its
//! providers use the same formats. A failure of the provider becomes a failure of the type, with
//! the same information about changes. So callers can use `?`.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::bindings::runtime::host::provider_types::{
    Complaint, EffectClass as WitEffectClass, Failure as WitFailure, Interrupted,
    OperationReason as WitOperationReason, Outcome as WitOutcome, ProviderError,
};
use crate::bindings::runtime::host::providers;
pub use crate::bindings::runtime::host::providers::Provider as Selected;
use crate::node::{HostCall as _, NodeResult, unchanged};
use crate::{
    Diagnostic, EffectClass, Failure, InterruptedOperation, LifecycleError, OperationReason,
    Outcome, json,
};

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
    outcome(providers::apply(&json::canonical(desired)?, &json::canonical(current)?))
}

/// Handles a change of a subscribed resource.
pub fn refresh(desired: &(impl Serialize + ?Sized)) -> NodeResult<Outcome> {
    outcome(providers::refresh(&json::canonical(desired)?))
}

/// Runs a shared action, by its key.
pub fn perform(action: &str, desired: &(impl Serialize + ?Sized)) -> NodeResult<Outcome> {
    outcome(providers::perform(action, &json::canonical(desired)?))
}

/// Lets the provider clean up after an interrupted operation. For
/// [`StateType::recover`](crate::StateType::recover).
pub fn recover(
    desired: &(impl Serialize + ?Sized),
    operation: &InterruptedOperation,
) -> NodeResult<()> {
    let reason = match operation.reason {
        OperationReason::Converge => WitOperationReason::Converge,
        OperationReason::Refresh => WitOperationReason::Refresh,
    };
    let operation =
        Interrupted { staging_name: operation.staging_name.clone(), reason, more: Vec::new() };
    providers::recover(&json::canonical(desired)?, &operation).map_err(to_lifecycle_error)
}

fn observation<O: DeserializeOwned>(answer: Result<String, ProviderError>) -> NodeResult<O> {
    let text = answer.map_err(to_lifecycle_error)?;
    json::parse(&text).map_err(|error| {
        unchanged(Diagnostic::new(format!("the provider returned an invalid result: {error}")))
    })
}

fn outcome(answer: Result<WitOutcome, ProviderError>) -> NodeResult<Outcome> {
    let WitOutcome { executed, handled_refresh, output, .. } =
        answer.map_err(to_lifecycle_error)?;
    Ok(Outcome { executed, handled_refresh, output, ..Outcome::changed() })
}

/// Converts the provider's error to one of the type.
fn to_lifecycle_error(error: ProviderError) -> LifecycleError {
    let diagnostic = |Complaint { attribute, message, hint, .. }: Complaint| Diagnostic {
        attribute,
        message,
        hint,
        more: Vec::new(),
    };
    let failure = |WitFailure { effect_class, complaint, .. }: WitFailure| {
        let effect_class = match effect_class {
            WitEffectClass::BeforeChange => EffectClass::BeforeChange,
            WitEffectClass::PartialChange => EffectClass::PartialChange,
            WitEffectClass::UnknownOutcome => EffectClass::UnknownOutcome,
            WitEffectClass::PartialChangeUnknown => EffectClass::PartialChangeUnknown,
        };
        Failure { effect_class, diagnostic: diagnostic(complaint), more: Vec::new() }
    };
    match error {
        ProviderError::Denied(denied) => LifecycleError::Denied(failure(denied)),
        ProviderError::Failed(failed) => LifecycleError::Failed(failure(failed)),
        ProviderError::Unsupported(complaint) => LifecycleError::Unsupported(diagnostic(complaint)),
        ProviderError::Other(text) => LifecycleError::Other(text),
    }
}

/// Converts an error of a provider's function to one that its type can receive.
pub(crate) fn to_provider_error(error: LifecycleError) -> ProviderError {
    let complaint = |Diagnostic { attribute, message, hint, .. }: Diagnostic| Complaint {
        attribute,
        message,
        hint,
        more: Vec::new(),
    };
    let failure = |Failure { effect_class, diagnostic, .. }: Failure| {
        let effect_class = match effect_class {
            EffectClass::BeforeChange => WitEffectClass::BeforeChange,
            EffectClass::PartialChange => WitEffectClass::PartialChange,
            EffectClass::UnknownOutcome => WitEffectClass::UnknownOutcome,
            EffectClass::PartialChangeUnknown => WitEffectClass::PartialChangeUnknown,
        };
        WitFailure { effect_class, complaint: complaint(diagnostic), more: Vec::new() }
    };
    match error {
        LifecycleError::Denied(denied) => ProviderError::Denied(failure(denied)),
        LifecycleError::Failed(failed) => ProviderError::Failed(failure(failed)),
        LifecycleError::Unsupported(diagnostic) => {
            ProviderError::Unsupported(complaint(diagnostic))
        }
        LifecycleError::Other(text) => ProviderError::Other(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn provider_error_conversion_round_trips() {
        let diagnostic = || Diagnostic {
            attribute: Some("version".into()),
            message: "no".into(),
            hint: Some("do".into()),
            more: Vec::new(),
        };
        let failure =
            |effect_class| Failure { effect_class, diagnostic: diagnostic(), more: Vec::new() };
        for error in [
            LifecycleError::Denied(failure(EffectClass::BeforeChange)),
            LifecycleError::Failed(failure(EffectClass::PartialChange)),
            LifecycleError::Failed(failure(EffectClass::UnknownOutcome)),
            LifecycleError::Failed(failure(EffectClass::PartialChangeUnknown)),
            LifecycleError::Unsupported(diagnostic()),
            LifecycleError::Other("else".into()),
        ] {
            assert_eq!(to_lifecycle_error(to_provider_error(error.clone())), error);
        }
    }
}
