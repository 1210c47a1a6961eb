//! Errors of resolving a resource on this node.

use runtime_model::catalog::Resource;
use runtime_model::report::{Action, EffectClass, Failure, Outcome, ReportedPhase, ResourceReport};
use runtime_policy::Refusal;

pub(super) struct ResolveError {
    pub(super) outcome: Outcome,
    pub(super) message: String,
    pub(super) hint: Option<String>,
}

impl ResolveError {
    pub(super) fn failed(message: impl Into<String>) -> Self {
        Self { outcome: Outcome::Failed, message: message.into(), hint: None }
    }

    /// Creates an error for a component that gives another result here than on the controller.
    pub(super) fn refused(message: impl Into<String>) -> Self {
        Self::failed(message).with_outcome_and_hint(
            Outcome::Refused,
            "compile the manifest with `--target` and the facts of this node",
        )
    }

    pub(super) fn of_policy(refusal: &Refusal) -> Self {
        Self { outcome: Outcome::Refused, message: refusal.reason.clone(), hint: refusal.hint() }
    }

    pub(super) fn with_outcome_and_hint(self, outcome: Outcome, hint: impl Into<String>) -> Self {
        Self { outcome, hint: Some(hint.into()), ..self }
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
        let report = ResourceReport::untouched(resource.id.clone());
        Box::new(ResourceReport {
            outcome: self.outcome,
            action: Action::Skip,
            failure: Some(failure),
            ..report
        })
    }
}
