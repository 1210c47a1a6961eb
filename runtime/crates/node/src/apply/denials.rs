//! Converts what the host observed in an attempt to the terms of verdicts and reports.

use host_functions::files::diff;
use runtime_engine::{Attempt, ContentChange};
use runtime_model::report::ReportedPhase;

use super::verdict;
use super::verdict::{AttemptActivity, DeniedCall, FailureVerdict};

/// Returns the changes and denials that the host has observed so far.
pub(super) fn attempt_activity(attempt: &mut Attempt) -> AttemptActivity {
    let host = attempt.host();
    let denial =
        host.denial().map(|denial| DeniedCall { message: denial.to_string(), hint: denial.hint() });
    AttemptActivity { changed: host.may_have_changed(), denial }
}

/// Returns a refusal if the module tried to change the node during a check. Its result cannot be
/// trusted then (invariant I6).
pub(super) fn refuse_write_in_check(module: &str, attempt: &mut Attempt) -> Option<FailureVerdict> {
    attempt.host().denied_change()?;
    let activity = attempt_activity(attempt);
    let denial = activity.denial.clone().expect("a denied change has a denial");
    let message = format!("the module tried to change the node during a check: {}", denial.message);
    let mut refusal = verdict::refusal(module, ReportedPhase::Check, message, None, &activity);
    refusal.failure.is_change_in_check = true;
    Some(refusal)
}

/// Returns the text difference of a file's content, or a sentence that explains why there is none.
pub(super) fn text_diff(
    attempt: &mut Attempt,
    change: &ContentChange,
    last_state: &str,
) -> Option<String> {
    diff::text_diff(attempt.host(), &change.path.0, &change.content, last_state)
        .ok()
        .map(|diff| diff.to_string())
}
