//! Evaluates the guards, which decide whether the command is needed.

use runtime_sdk::files::{Detail, Object};
use runtime_sdk::node::unchanged;
use runtime_sdk::processes::{Finished, Status};
use runtime_sdk::unstable::checks::{self, Answer};
use runtime_sdk::{Diagnostic, HostCall as _, HostError, NodeResult, log};

use crate::desired::is_device;
use crate::desired::{Desired, ShowOutput};
use crate::program::{self, Ids};
use crate::word::Word;

/// Combined result of all guards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunDecision {
    /// The command is not needed.
    NotNeeded,
    /// The guards cannot be evaluated, for this reason.
    Unknown(String),
    /// Only the apply can evaluate the guards.
    Undecided,
    /// The command is needed.
    Run {
        /// Reason that the plan shows.
        reason: String,
        /// Reason why the answer may change before the command runs.
        incomplete: Option<String>,
    },
}

/// Result of one guard.
#[derive(Debug, Clone, PartialEq, Eq)]
enum GuardResult {
    /// The program exited with code 0.
    Succeeded,
    /// The program exited with another code. The text describes it.
    Failed(String),
    /// The program or its working directory does not exist. The text names it.
    Missing(String),
    /// Only the apply can evaluate the guard. The host tells the plan why.
    Undecided,
    /// The guard cannot be evaluated on this node, for this reason.
    Indeterminate(String),
}

/// Evaluates the guards: `creates` first, since it is the cheapest, and `only_if` last.
pub fn evaluate(desired: &Desired, ids: Ids) -> NodeResult<RunDecision> {
    if let Some(path) = &desired.creates
        && path_exists(path)?
    {
        return Ok(RunDecision::NotNeeded);
    }
    let unless = desired
        .unless
        .as_ref()
        .map(|words| run_guard("unless", words, desired, ids))
        .transpose()?;
    if let Some(decided) = decide_by_unless(unless.as_ref()) {
        return Ok(decided);
    }
    let only_if = desired
        .only_if
        .as_ref()
        .map(|words| run_guard("only_if", words, desired, ids))
        .transpose()?;
    let decision = decide(desired, unless, only_if);
    if decision != RunDecision::NotNeeded
        && desired.command.iter().any(|word| word.plain().is_none())
    {
        log::warning(
            "each user of the node can see the sensitive argument with `ps`; pass it in `environment` or `stdin`",
        );
    }
    Ok(decision)
}

/// Returns the decision if `unless` alone settles it, so that `only_if` need not run.
fn decide_by_unless(unless: Option<&GuardResult>) -> Option<RunDecision> {
    match unless {
        Some(GuardResult::Succeeded) => Some(RunDecision::NotNeeded),
        Some(GuardResult::Indeterminate(why)) => Some(RunDecision::Unknown(why.clone())),
        Some(GuardResult::Failed(_) | GuardResult::Missing(_) | GuardResult::Undecided) | None => {
            None
        }
    }
}

fn decide(
    desired: &Desired,
    unless: Option<GuardResult>,
    only_if: Option<GuardResult>,
) -> RunDecision {
    let is_undecided = [&unless, &only_if].contains(&&Some(GuardResult::Undecided));
    let mut reasons = Vec::new();
    if let Some(path) = &desired.creates {
        reasons.push(format!("`{path}` does not exist"));
    }
    let mut incomplete = None;
    match unless {
        Some(GuardResult::Failed(how)) => reasons.push(format!("`unless` is false: {how}")),
        Some(GuardResult::Missing(what)) => {
            reasons.push(format!("`unless` is false: {what}"));
            incomplete = Some(format!("`unless` cannot be evaluated yet: {what}"));
        }
        Some(GuardResult::Succeeded | GuardResult::Undecided | GuardResult::Indeterminate(_))
        | None => {}
    }
    match only_if {
        Some(GuardResult::Failed(_)) => return RunDecision::NotNeeded,
        Some(GuardResult::Missing(what)) => {
            return RunDecision::Unknown(format!("`only_if` cannot be evaluated: {what}"));
        }
        Some(GuardResult::Indeterminate(why)) => return RunDecision::Unknown(why),
        Some(GuardResult::Succeeded) => reasons.push("`only_if` is true".to_owned()),
        Some(GuardResult::Undecided) | None => {}
    }
    if is_undecided {
        return RunDecision::Undecided;
    }
    if reasons.is_empty() {
        reasons.push("`always` is true".to_owned());
    }
    RunDecision::Run { reason: reasons.join("; "), incomplete }
}

/// Returns true if anything exists at `path`.
pub fn path_exists(path: &str) -> NodeResult<bool> {
    if is_device(path) {
        return checks::device_exists(path).before_change("inspect the path in `creates`");
    }
    let handle = Object::open(path.as_bytes()).before_change("inspect the path in `creates`")?;
    Ok(handle.observe(Detail::empty()).before_change("inspect the path in `creates`")?.is_some())
}

/// Returns true if `unless` holds now. A program that is missing or cannot run counts as false.
pub fn unless_succeeds(words: &[Word], desired: &Desired, ids: Ids) -> NodeResult<bool> {
    Ok(run_guard("unless", words, desired, ids)? == GuardResult::Succeeded)
}

fn run_guard(
    attribute: &str,
    words: &[Word],
    desired: &Desired,
    ids: Ids,
) -> NodeResult<GuardResult> {
    match checks::check(&program::guard(words, desired, ids)) {
        Ok(Answer::Undecided) => Ok(GuardResult::Undecided),
        Ok(Answer::OnNode(finished)) => interpret_exit(attribute, &finished),
        Ok(Answer::InSandbox(finished)) => {
            // A guard that says "no" on standard error may rather be broken.
            let logs_output = desired.show_output == ShowOutput::Always
                || (desired.show_output == ShowOutput::OnFailure
                    && finished.status != Status::Exited(0)
                    && !finished.stderr.is_empty());
            if logs_output && !desired.sensitive {
                for line in finished.last_words(1_000).unwrap_or_default().lines() {
                    log::info(&format!("`{attribute}`: {line}"));
                }
            }
            interpret_exit(attribute, &finished)
        }
        Err(error @ (HostError::NotFound | HostError::WrongKind(_))) => {
            let program = words.first().and_then(Word::plain).unwrap_or_default();
            Ok(GuardResult::Missing(program::describe_start_failure(program, &error)))
        }
        Err(HostError::Unsupported(why)) => Ok(GuardResult::Indeterminate(why)),
        Err(error) => Err(error).before_change(&format!("run the guard `{attribute}`")),
    }
}

fn interpret_exit(attribute: &str, finished: &Finished) -> NodeResult<GuardResult> {
    // `command -v` exits with 127 too, but prints no error.
    if matches!(finished.status, Status::Exited(126 | 127)) && !finished.stderr.is_empty() {
        log::warning(&format!(
            "`{attribute}` could not start a program, and so counts as false; check its spelling, or test for the program with `command -v`"
        ));
    }
    match finished.status {
        Status::Exited(0) => Ok(GuardResult::Succeeded),
        Status::Exited(_) => Ok(GuardResult::Failed(finished.status.words())),
        Status::Killed(_) | Status::TimedOut => Err(unchanged(
            Diagnostic::at(
                attribute,
                format!("the guard `{attribute}` did not finish: {}", finished.status.words()),
            )
            .hint("if the guard needs more time, raise `timeout`"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};
    use serde_json::json;

    use super::*;
    use crate::Exec;

    fn desired() -> Desired {
        let declaration = Declaration::new()
            .set("shell", "x")
            .set("creates", "/a")
            .set("unless", json!(["/u"]))
            .set("only_if", json!(["/o"]));
        testing::compile::<Exec>(&declaration, testing::any_digest).unwrap()
    }

    fn no() -> GuardResult {
        GuardResult::Failed("exited with code 1".into())
    }

    #[test]
    fn command_runs_if_all_guards_agree() {
        let reason = |unless, only_if| match decide(&desired(), unless, only_if) {
            RunDecision::Run { reason, incomplete: None } => reason,
            other => panic!("{other:?}"),
        };
        let all = "`/a` does not exist; `unless` is false: exited with code 1; `only_if` is true";
        assert_eq!(reason(Some(no()), Some(GuardResult::Succeeded)), all);
        assert_eq!(reason(None, None), "`/a` does not exist");
        assert_eq!(decide_by_unless(Some(&GuardResult::Succeeded)), Some(RunDecision::NotNeeded));
        assert_eq!(decide(&desired(), Some(no()), Some(no())), RunDecision::NotNeeded);
        let bare = Desired { creates: None, ..desired() };
        assert_eq!(
            decide(&bare, None, None),
            RunDecision::Run { reason: "`always` is true".into(), incomplete: None }
        );
    }

    #[test]
    fn unanswered_guard_makes_need_unknown() {
        let missing = || GuardResult::Missing("`/o` does not exist".into());
        let unknown = "`only_if` cannot be evaluated: `/o` does not exist";
        assert_eq!(
            decide(&desired(), Some(no()), Some(missing())),
            RunDecision::Unknown(unknown.into())
        );
        let unsupported = GuardResult::Indeterminate("no".into());
        assert_eq!(decide_by_unless(Some(&unsupported)), Some(RunDecision::Unknown("no".into())));
        assert_eq!(decide(&desired(), None, Some(unsupported)), RunDecision::Unknown("no".into()));
        assert!(matches!(
            decide(&desired(), Some(missing()), None),
            RunDecision::Run { incomplete: Some(_), .. }
        ));
    }
}
