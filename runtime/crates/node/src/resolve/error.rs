//! Errors of resolving a resource on this node.

use runtime_model::catalog::Resource;
use runtime_model::report::{EffectClass, Failure, ReportedPhase, ResourceReport};
use runtime_policy::Refusal;

use crate::ending::Ending;

pub(super) struct ResolveError {
    pub(super) is_refusal: bool,
    pub(super) message: String,
    pub(super) hint: Option<String>,
}

impl ResolveError {
    pub(super) fn failed(message: impl Into<String>) -> Self {
        Self { is_refusal: false, message: message.into(), hint: None }
    }

    /// Creates an error for a component that gives another result here than on the controller.
    pub(super) fn refused(message: impl Into<String>) -> Self {
        let hint = "compile the manifest with `--target` and the facts of this node";
        Self::failed(message).into_refusal().with_hint(hint)
    }

    pub(super) fn of_policy(refusal: &Refusal) -> Self {
        Self { is_refusal: true, message: refusal.reason.clone(), hint: refusal.hint() }
    }

    pub(super) fn into_refusal(self) -> Self {
        Self { is_refusal: true, ..self }
    }

    pub(super) fn with_hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Returns the report of `resource`, which ends with this error.
    pub(super) fn report(self, resource: &Resource) -> Box<ResourceReport> {
        let failure = Failure {
            module: resource.id.type_name.to_string(),
            phase: ReportedPhase::Resolve,
            effect: EffectClass::BeforeChange,
            attribute: None,
            message: self.message,
            hint: self.hint,
            limit: None,
            is_change_in_check: false,
        };
        Box::new(Ending::of_failure(failure, self.is_refusal).into_report(resource.id.clone()))
    }
}
