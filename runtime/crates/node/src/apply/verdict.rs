//! Converts a failed call to the outcome of its resource and its intent. Has no side effects.
//!
//! A module reports what its failure left behind, but may be wrong or lie. The host knows if it
//! allowed any change, and corrects the report.

use runtime_engine::{AttemptError, GuestCallError, GuestChange, LifecycleError};
use runtime_model::report::{EffectClass, Failure, ReportedPhase};

use crate::ending::Ending;

/// Outcome of a resource after a failure.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FailureVerdict {
    pub(super) is_refusal: bool,
    pub(super) failure: Failure,
}

impl From<FailureVerdict> for Ending {
    fn from(verdict: FailureVerdict) -> Self {
        Self::of_failure(verdict.failure, verdict.is_refusal)
    }
}

/// Changes and denials that the host observed in an attempt.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct AttemptActivity {
    /// True if the host allowed a call that changes the node.
    pub(super) changed: bool,
    /// Last denied call.
    pub(super) denial: Option<DeniedCall>,
}

/// A denied host call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct DeniedCall {
    /// The denied call, and the rule that denied it.
    pub(super) message: String,
    /// Advice on how to allow the call.
    pub(super) hint: Option<String>,
}

/// Returns a failure without attribute, hint or limit.
fn plain_failure(
    module: &str,
    phase: ReportedPhase,
    effect: EffectClass,
    message: String,
) -> Failure {
    Failure {
        module: module.into(),
        phase,
        effect,
        attribute: None,
        message,
        hint: None,
        limit: None,
        is_change_in_check: false,
    }
}

/// Returns the verdict on a failed call.
pub(super) fn of_error(
    module: &str,
    phase: ReportedPhase,
    error: AttemptError,
    activity: &AttemptActivity,
) -> FailureVerdict {
    match error {
        AttemptError::Call(error) => of_call(module, phase, error, activity),
        AttemptError::Module(error) => of_module(module, phase, error, activity),
    }
}

/// Returns the verdict on an attempt whose module ignored the denial of a change. Later answers of
/// the module are not trusted.
pub(super) fn of_denial(
    module: &str,
    phase: ReportedPhase,
    activity: &AttemptActivity,
) -> FailureVerdict {
    with_denial(
        refusal(
            module,
            phase,
            "a host call that changes the node was denied".into(),
            None,
            activity,
        ),
        activity,
    )
}

/// Returns the verdict on an attempt that broke a rule but reported no error.
pub(super) fn refusal(
    module: &str,
    phase: ReportedPhase,
    message: String,
    hint: Option<String>,
    activity: &AttemptActivity,
) -> FailureVerdict {
    let effect = corrected_effect(EffectClass::BeforeChange, activity.changed);
    let failure = Failure { hint, ..plain_failure(module, phase, effect, message) };
    FailureVerdict { is_refusal: true, failure }
}

/// Returns the verdict on a check that requests a shared action without permission. Continuing
/// without the action would make a change that the module did not plan.
pub(super) fn unpermitted_action(module: &str, action: &str, why: &str) -> FailureVerdict {
    let message = format!("the module requested the shared action `{action}`, {why}");
    let failure = Failure {
        hint: Some("this is a bug in the module".into()),
        ..plain_failure(module, ReportedPhase::Check, EffectClass::BeforeChange, message)
    };
    FailureVerdict { is_refusal: false, failure }
}

/// Returns the verdict on a refresh that moved the object out of its desired state.
pub(super) fn diverged_after_refresh(module: &str, changes: &[GuestChange]) -> FailureVerdict {
    let mut verdict = not_converged(module, changes);
    let mut reasons: Vec<&str> = changes.iter().map(|change| change.reason.as_str()).collect();
    reasons.dedup();
    verdict.failure.message =
        format!("no longer in the desired state after the refresh: {}", reasons.join("; "));
    verdict
}

/// Returns the verdict on a change after which the object still differs.
pub(super) fn not_converged(module: &str, changes: &[GuestChange]) -> FailureVerdict {
    let attributes: Vec<&str> = changes.iter().map(|change| change.attribute.as_str()).collect();
    let reasons: Vec<&str> = changes.iter().map(|change| change.reason.as_str()).collect();
    let failure = Failure {
        module: module.into(),
        phase: ReportedPhase::Verify,
        effect: EffectClass::PartialChange,
        attribute: attributes.first().map(ToString::to_string),
        message: format!(
            "still differs from the desired state after the change ({}): {}",
            attributes.join(", "),
            reasons.join("; ")
        ),
        hint: Some(
            "the change does not produce the desired state, or another program reverted it; the next run tries again".into(),
        ),
        limit: None,
        is_change_in_check: false,
    };
    FailureVerdict { is_refusal: false, failure }
}

fn of_call(
    module: &str,
    phase: ReportedPhase,
    error: GuestCallError,
    activity: &AttemptActivity,
) -> FailureVerdict {
    let effect = corrected_effect(EffectClass::UnknownOutcome, activity.changed);
    let failure = Failure {
        hint: error.fault.hint(),
        limit: error.fault.limit(),
        ..plain_failure(module, phase, effect, error.to_string())
    };
    with_denial(FailureVerdict { is_refusal: false, failure }, activity)
}

fn of_module(
    module: &str,
    phase: ReportedPhase,
    error: LifecycleError,
    activity: &AttemptActivity,
) -> FailureVerdict {
    let failure = Failure {
        module: module.into(),
        phase,
        effect: corrected_effect(error.effect, activity.changed),
        attribute: error.diagnostic.attribute,
        message: error.diagnostic.message,
        hint: error.diagnostic.hint,
        limit: None,
        is_change_in_check: false,
    };
    let verdict = FailureVerdict { is_refusal: false, failure };
    if error.denied { with_denial(verdict, activity) } else { verdict }
}

/// Turns a failure after a denial into a refusal with the host's message.
fn with_denial(mut verdict: FailureVerdict, activity: &AttemptActivity) -> FailureVerdict {
    if let Some(denial) = &activity.denial {
        verdict.is_refusal = true;
        verdict.failure.message.clone_from(&denial.message);
        verdict.failure.hint.clone_from(&denial.hint);
    }
    verdict
}

/// Corrects the effect that a module reported. Without an allowed change it is always
/// `BeforeChange`, and with one it never is.
fn corrected_effect(reported: EffectClass, changed: bool) -> EffectClass {
    match (changed, reported) {
        (false, _) => EffectClass::BeforeChange,
        (true, EffectClass::BeforeChange) => EffectClass::PartialChangeUnknown,
        (true, reported) => reported,
    }
}

/// Returns the ending of a resource that an apply cannot plan: a failure that has changed nothing.
pub(super) fn unplanned(module: &str, reason: String) -> Ending {
    Ending::Failed(plain_failure(module, ReportedPhase::Check, EffectClass::BeforeChange, reason))
}

#[cfg(test)]
mod tests {
    use runtime_engine::{Fault, ModuleDiagnostic};

    use super::*;

    fn module_error(effect: EffectClass, denied: bool) -> AttemptError {
        let diagnostic =
            ModuleDiagnostic { attribute: Some("mode".into()), message: "no".into(), hint: None };
        AttemptError::Module(LifecycleError { effect, diagnostic, denied, unsupported: false })
    }

    #[test]
    fn host_corrects_reported_effect() {
        let verdict = |reported, changed| {
            let activity = AttemptActivity { changed, denial: None };
            of_error("file", ReportedPhase::Apply, module_error(reported, false), &activity)
                .failure
                .effect
        };
        assert_eq!(verdict(EffectClass::BeforeChange, true), EffectClass::PartialChangeUnknown);
        assert_eq!(verdict(EffectClass::PartialChange, true), EffectClass::PartialChange);
        assert_eq!(verdict(EffectClass::UnknownOutcome, false), EffectClass::BeforeChange);
    }

    #[test]
    fn denial_turns_failure_into_refusal() {
        let denial = DeniedCall { message: "denied".into(), hint: Some("rule".into()) };
        let activity = AttemptActivity { changed: false, denial: Some(denial) };
        let verdict = of_error(
            "file",
            ReportedPhase::Apply,
            module_error(EffectClass::BeforeChange, true),
            &activity,
        );
        assert_eq!((verdict.is_refusal, verdict.failure.hint.as_deref()), (true, Some("rule")));
        let trap = GuestCallError { module: "file".into(), function: "check", fault: Fault::Stack };
        let verdict = of_error("file", ReportedPhase::Check, AttemptError::Call(trap), &activity);
        assert!(verdict.is_refusal);
    }

    #[test]
    fn not_converged_hint_blames_change_first() {
        let reason = "the command ran, but `/a` does not exist".to_owned();
        let change = GuestChange {
            attribute: "creates".into(),
            before: None,
            after: None,
            reason,
            content: None,
        };
        let failure = not_converged("exec", &[change]).failure;
        assert_eq!(
            failure.message,
            "still differs from the desired state after the change (creates): the command ran, but `/a` does not exist"
        );
        assert!(
            failure.hint.unwrap().starts_with("the change does not produce the desired state, or")
        );
    }

    #[test]
    fn exceeded_limit_is_reported() {
        let fault = Fault::Deadline { limit_ms: 50 };
        let error =
            AttemptError::Call(GuestCallError { module: "file".into(), function: "check", fault });
        let verdict = of_error("file", ReportedPhase::Check, error, &AttemptActivity::default());
        assert_eq!(verdict.failure.limit.as_deref(), Some("deadline 50ms"));
        assert!(!verdict.is_refusal);
    }
}
