//! Finds the main cause of a run that did not succeed: the resource, the reason and a hint.

use host_access::terminal::block;
use runtime_model::report::{Outcome, Report, ResourceReport};

use super::resource::words;

/// Reason why a run did not succeed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailureCause {
    /// Error on one line, not escaped.
    pub message: String,
    /// Advice on how to fix it, not escaped.
    pub hint: Option<String>,
}

/// Returns the worst outcome of a resource. If several are equally bad, returns the first in
/// catalog order, because the others may depend on it. `None` if all went well.
pub fn cause(report: &Report) -> Option<FailureCause> {
    let ranked = report
        .resources
        .iter()
        .filter_map(|resource| Some((severity_rank(resource.outcome)?, resource)));
    let (worst, first) = ranked.clone().min_by_key(|(rank, _)| *rank)?;
    let more = ranked.filter(|(rank, _)| *rank == worst).count() - 1;
    let more = if more > 0 { format!(" (and {more} more)") } else { String::new() };
    let message = format!("{}: {}{more}", outcome_sentence(first), describe_failure(first));
    let failure_hint = first.failure.as_ref().and_then(|failure| failure.hint.clone());
    let hint = failure_hint.or_else(|| {
        (first.outcome == Outcome::Unresolved).then(|| "run `runtime recover`".to_owned())
    });
    Some(FailureCause { message, hint })
}

/// Returns the severity of an outcome, where 0 is the worst. `None` if the outcome is no problem.
fn severity_rank(outcome: Outcome) -> Option<u8> {
    match outcome {
        Outcome::Unresolved => Some(0),
        Outcome::Failed | Outcome::Refused => Some(1),
        Outcome::NoProvider | Outcome::CannotPlan | Outcome::Stuck => Some(2),
        Outcome::Unmet | Outcome::NotReached | Outcome::NotRehearsed => Some(3),
        Outcome::Unchanged
        | Outcome::Changed
        | Outcome::WouldChange
        | Outcome::Skipped
        | Outcome::LeftOut => None,
    }
}

/// Returns the resource with its outcome: "`file.motd` failed".
pub fn outcome_sentence(resource: &ResourceReport) -> String {
    format!("`{}` {}", resource.id, words(resource))
}

/// Returns the whole reason why a resource has not succeeded.
pub fn failure_text(resource: &ResourceReport) -> String {
    resource
        .failure
        .as_ref()
        .map_or_else(|| describe_failure(resource), |failure| failure.message.clone())
}

/// Returns the first line of the reason why a resource has not succeeded.
pub fn describe_failure(resource: &ResourceReport) -> String {
    let message =
        resource.failure.as_ref().and_then(|failure| block(&failure.message).into_iter().next());
    message.or_else(|| resource.reason.clone()).unwrap_or_else(|| "no reason given".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples;

    fn cause_text(resources: Vec<ResourceReport>) -> Option<String> {
        cause(&samples::applied(resources))
            .map(|cause| format!("{} [{}]", cause.message, cause.hint.unwrap_or_default()))
    }

    #[test]
    fn worst_outcome_is_the_cause() {
        assert_eq!(
            cause_text(vec![samples::unchanged(), samples::skipped(), samples::drifted()]),
            None
        );
        let failures = vec![samples::unmet(), samples::failed(), samples::refused()];
        insta::assert_snapshot!(
            cause_text(failures).unwrap(),
            @"`file.slow` failed: exceeded the deadline of 30000 ms (and 1 more) [increase `meta { timeout }` if the work needs more time]"
        );
        insta::assert_snapshot!(
            cause_text(vec![samples::failed(), samples::unresolved()]).unwrap(),
            @"`file.open` failed: run 00112233445566778899aabbccddeeff was interrupted during a change [run `runtime recover`]"
        );
        let left = vec![
            samples::unmet(),
            samples::resource_with_reason(
                "package.web",
                Outcome::NoProvider,
                "no provider serves `alpine`",
            ),
        ];
        insta::assert_snapshot!(cause_text(left).unwrap(), @"`package.web` is blocked: no provider serves `alpine` []");
    }

    #[test]
    fn cause_has_only_first_line() {
        let mut failed = samples::failed();
        failed.failure.as_mut().unwrap().message = "first\nsecond".to_owned();
        failed.failure.as_mut().unwrap().hint = None;
        assert_eq!(cause_text(vec![failed]).unwrap(), "`file.slow` failed: first []");
    }
}
