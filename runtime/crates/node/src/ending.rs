//! How the work on one resource ends. Each step returns an [`Ending`], and only this file turns one into a report.

use runtime_model::ids::ResourceId;
use runtime_model::report::{Action, Failure, Outcome, ResourceReport};

/// The end of a resource. Each text is the reason that the report shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Ending {
    Unchanged,
    Changed,
    /// In a plan: the changes in the report are needed.
    Planned,
    /// In a plan: the resource will probably change, but an earlier change decides how.
    Expected(String),
    /// In a plan: only the apply can find out whether the resource needs a change.
    Undecided(String),
    /// The module cannot tell what the resource needs.
    CannotPlan(String),
    /// The module finds nothing to do on this node.
    Skipped(String),
    /// Its `control` is false.
    Unselected(String),
    /// `--only` or `--skip` excludes it.
    LeftOut {
        reason: String,
        is_unselected: bool,
    },
    /// It is no longer declared, and its object stays on purpose.
    LeftInPlace(String),
    /// Its object should go or change, and stays as it is.
    Stuck(String),
    Failed(Failure),
    /// The policy or the host does not allow what the module wants.
    Refused(Failure),
    /// The module has succeeded, but a later test has failed, such as a health check.
    FailedAfterwards(String),
    /// A change is interrupted, or still at work.
    Unresolved(String),
    /// A resource that it needs has not succeeded.
    Unmet(String),
    NoProvider(String),
    NotReached(String),
    NotRehearsed(String),
}

impl Ending {
    pub(crate) fn of_failure(failure: Failure, is_refusal: bool) -> Self {
        if is_refusal { Self::Refused(failure) } else { Self::Failed(failure) }
    }

    pub(crate) fn outcome(&self) -> Outcome {
        match self {
            Self::Unchanged => Outcome::Unchanged,
            Self::Changed => Outcome::Changed,
            Self::Planned | Self::Expected(_) | Self::Undecided(_) => Outcome::WouldChange,
            Self::CannotPlan(_) => Outcome::CannotPlan,
            Self::Skipped(_) | Self::Unselected(_) | Self::LeftInPlace(_) => Outcome::Skipped,
            Self::LeftOut { .. } => Outcome::LeftOut,
            Self::Stuck(_) => Outcome::Stuck,
            Self::Failed(_) | Self::FailedAfterwards(_) => Outcome::Failed,
            Self::Refused(_) => Outcome::Refused,
            Self::Unresolved(_) => Outcome::Unresolved,
            Self::Unmet(_) => Outcome::Unmet,
            Self::NoProvider(_) => Outcome::NoProvider,
            Self::NotReached(_) => Outcome::NotReached,
            Self::NotRehearsed(_) => Outcome::NotRehearsed,
        }
    }

    pub(crate) fn failure(&self) -> Option<&Failure> {
        match self {
            Self::Failed(failure) | Self::Refused(failure) => Some(failure),
            _ => None,
        }
    }

    /// Returns the report of a resource that ends without a call of its module.
    pub(crate) fn into_report(self, id: ResourceId) -> ResourceReport {
        let mut report = ResourceReport::untouched(id);
        if !matches!(self, Self::Unchanged | Self::FailedAfterwards(_)) {
            report.action = Action::Skip;
        }
        self.write_to(&mut report);
        report
    }

    /// Completes a report that has the changes and the log of the resource.
    pub(crate) fn write_to(self, report: &mut ResourceReport) {
        report.outcome = self.outcome();

        match self {
            Self::Unchanged | Self::Changed | Self::Planned => {}
            Self::Expected(why) => report.incomplete_preview = Some(why),
            Self::Undecided(why) => {
                report.incomplete_preview = Some(why);
                report.is_undecided = true;
                report.drift = false;
            }
            Self::Failed(failure) | Self::Refused(failure) => report.failure = Some(failure),
            // The report keeps the action that was tried.
            Self::Stuck(reason) | Self::FailedAfterwards(reason) | Self::Unresolved(reason) => {
                report.reason = Some(reason);
            }
            Self::Unselected(reason) => {
                report.is_unselected = true;
                skip(report, reason);
            }
            Self::LeftOut { reason, is_unselected } => {
                report.is_unselected = is_unselected;
                skip(report, reason);
            }
            Self::LeftInPlace(why) => {
                report.is_left_in_place = true;
                skip(report, format!("no longer declared, left in place because {why}"));
            }
            Self::CannotPlan(reason)
            | Self::Skipped(reason)
            | Self::Unmet(reason)
            | Self::NoProvider(reason)
            | Self::NotReached(reason)
            | Self::NotRehearsed(reason) => skip(report, reason),
        }
    }
}

fn skip(report: &mut ResourceReport, reason: String) {
    report.action = Action::Skip;
    report.reason = Some(reason);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ending_keeps_action_only_if_something_was_tried() {
        let text = || "why".to_owned();
        for (ending, action, has_reason) in [
            (Ending::Changed, Action::Delete, false),
            (Ending::Expected(text()), Action::Delete, false),
            (Ending::Stuck(text()), Action::Delete, true),
            (Ending::Unresolved(text()), Action::Delete, true),
            (Ending::Skipped(text()), Action::Skip, true),
            (Ending::LeftInPlace(text()), Action::Skip, true),
            (Ending::NotRehearsed(text()), Action::Skip, true),
        ] {
            let untouched = ResourceReport::untouched("file.a".parse().unwrap());
            let mut report = ResourceReport { action: Action::Delete, ..untouched };
            ending.clone().write_to(&mut report);

            assert_eq!(
                (report.action, report.reason.is_some()),
                (action, has_reason),
                "{ending:?}"
            );
        }
    }
}
