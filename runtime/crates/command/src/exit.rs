//! Exit codes and their precedence.

use std::process::ExitCode;

use runtime_model::error::ErrorKind;
use runtime_model::rehearsal::FindingKind;
use runtime_model::report::Report;

/// Exit code of a command. docs/reference/exit-codes.md is rendered from this type.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum Exit {
    /// The command succeeded.
    Done = 0,
    /// A resource failed, or the command could not complete.
    Failed = 1,
    /// The run succeeded, and something changed or would change. Used only if the caller requests
    /// this code.
    Changed = 2,
    /// There was no failure, but the node is not in the declared state.
    NotConverged = 3,
    /// The run was refused before it changed anything.
    Refused = 4,
    /// A run was interrupted during a change that is not recovered yet.
    Unresolved = 5,
    /// The command line is invalid.
    Usage = 64,
    /// An input file is invalid.
    BadData = 65,
    /// A file could not be read or written.
    Io = 74,
    /// Another run is active.
    Locked = 75,
    /// SIGHUP ended the run early.
    HungUp = 129,
    /// SIGINT ended the run early.
    Interrupted = 130,
    /// SIGTERM ended the run early.
    Terminated = 143,
}

impl Exit {
    /// All exit codes by precedence. The first one that applies is used.
    pub const ALL: [Self; 13] = [
        Self::HungUp,
        Self::Interrupted,
        Self::Terminated,
        Self::Usage,
        Self::BadData,
        Self::Io,
        Self::Locked,
        Self::Refused,
        Self::Unresolved,
        Self::Failed,
        Self::NotConverged,
        Self::Changed,
        Self::Done,
    ];

    pub fn code(self) -> u8 {
        self as u8
    }

    /// Returns the exit code of another run of this program.
    pub fn of_code(code: Option<i32>) -> Self {
        Self::ALL
            .into_iter()
            .find(|exit| Some(i32::from(exit.code())) == code)
            .unwrap_or(Self::Failed)
    }

    /// Returns the name in JSON records.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Changed => "changed",
            Self::NotConverged => "not-converged",
            Self::Refused => "refused",
            Self::Unresolved => "unresolved",
            Self::Usage => "usage",
            Self::BadData => "bad-data",
            Self::Io => "io",
            Self::Locked => "locked",
            Self::HungUp => "hung-up",
            Self::Interrupted => "interrupted",
            Self::Terminated => "terminated",
        }
    }

    /// Returns the meaning, for the reference.
    pub fn meaning(self) -> &'static str {
        match self {
            Self::Done => "the command succeeded",
            Self::Failed => {
                "a resource failed, a rehearsal found a problem, a rule of `module check` or `module try` failed, or the command failed"
            }
            Self::Changed => {
                "only with `--detailed-exitcode`: the run succeeded, and something changed or would change"
            }
            Self::NotConverged => {
                "nothing failed, but a resource is blocked, unknown or stuck, the manifest was rolled back earlier, or a rule could not be tested"
            }
            Self::Refused => {
                "the run was refused before it changed anything (policy, claims, secrets, target facts, or no safe copy for a rehearsal)"
            }
            Self::Unresolved => "an interrupted change is not recovered yet: see `runtime recover`",
            Self::Usage => "the command line is invalid",
            Self::BadData => "a manifest, bundle, component or policy is invalid",
            Self::Io => "a file could not be read or written",
            Self::Locked => "another run is active",
            Self::HungUp => {
                "SIGHUP ended the run early: the resources in progress finished, and no others started"
            }
            Self::Interrupted => "SIGINT (Ctrl-C) ended the run early, like SIGHUP",
            Self::Terminated => "SIGTERM ended the run early, like SIGHUP",
        }
    }

    /// Returns the exit code of a run with a report. [`Exit::Changed`] requires `detailed`.
    pub fn of_report(report: &Report, detailed: bool) -> Self {
        let counts = report.summary();
        if counts.unresolved > 0 {
            return Self::Unresolved;
        }
        if counts.failed + report.problem_count() > 0 {
            return Self::Failed;
        }
        if counts.blocked
            + counts.unknown
            + counts.stuck
            + report
                .rehearsal
                .iter()
                .flatten()
                .filter(|finding| finding.kind == FindingKind::SharedFile)
                .count()
            > 0
        {
            return Self::NotConverged;
        }
        if detailed && counts.changed + counts.would_change > 0 {
            return Self::Changed;
        }
        Self::Done
    }
}

impl From<ErrorKind> for Exit {
    fn from(kind: ErrorKind) -> Self {
        match kind {
            ErrorKind::Usage => Self::Usage,
            ErrorKind::BadData => Self::BadData,
            ErrorKind::Io => Self::Io,
            ErrorKind::Locked => Self::Locked,
            ErrorKind::Refused => Self::Refused,
            ErrorKind::Unresolved => Self::Unresolved,
            ErrorKind::NotConverged => Self::NotConverged,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use runtime_model::report::{Action, Outcome};
    use runtime_report::samples;

    use super::*;

    fn exit(outcomes: &[Outcome], detailed: bool) -> u8 {
        let resources = outcomes
            .iter()
            .map(|outcome| samples::resource("file.x", *outcome, Action::Update))
            .collect();
        Exit::of_report(&samples::report(resources), detailed).code()
    }

    #[test]
    fn worst_outcome_determines_exit_code() {
        use Outcome::*;
        assert_eq!(exit(&[WouldChange, NoProvider, Failed, Unresolved], true), 5);
        assert_eq!(exit(&[Changed, NoProvider, Unmet, Failed], true), 1);
        assert_eq!(exit(&[Changed, Refused], true), 1);
        for open in [NoProvider, CannotPlan, Unmet, NotReached] {
            assert_eq!(exit(&[Changed, open], true), 3, "{open:?}");
        }
        assert_eq!(exit(&[Changed, Unchanged], true), 2);
        assert_eq!(exit(&[WouldChange], true), 2);
        assert_eq!(exit(&[WouldChange, Changed], false), 0);
        assert_eq!(exit(&[Unchanged, Skipped], true), 0, "skipped resources count as converged");
        assert_eq!(exit(&[], true), 0);
    }

    #[test]
    fn codes_and_names_are_unique() {
        let codes: std::collections::BTreeSet<u8> =
            Exit::ALL.iter().map(|exit| exit.code()).collect();
        let words: std::collections::BTreeSet<&str> =
            Exit::ALL.iter().map(|exit| exit.as_str()).collect();
        assert_eq!(
            codes.into_iter().collect::<Vec<_>>(),
            [0, 1, 2, 3, 4, 5, 64, 65, 74, 75, 129, 130, 143]
        );
        assert_eq!(words.len(), 13);
    }
}
