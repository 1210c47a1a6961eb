//! Runs the command, on its own or on a refresh, and interprets its result.

use runtime_sdk::node::unchanged;
use runtime_sdk::processes::{self, Finished, Status};
use runtime_sdk::{
    Action, Change, CheckResult, Diagnostic, EffectClass, Failure, HostError, LifecycleError,
    Needed, NodeResult, Outcome, Presence, Progress, Reading, Verification, log,
};
use serde_json::{Value, json};

use crate::desired::{ChangedIf, Desired, ShowOutput};
use crate::guard::{self, RunDecision};
use crate::program::{self, Ids};
use crate::word;

/// Maximum length of the output that an error quotes, in bytes.
const MAX_QUOTED_OUTPUT_BYTES: usize = 1_000;

/// Advice for a command that has failed after it made the path in `creates`.
const LEFTOVER_HINT: &str =
    "remove it to run the command again, or keep it with `runtime recover --accept ADDRESS`";

/// Data that `check` passes to `apply`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Work {
    /// `None` if the user or group does not exist yet.
    pub ids: Option<Ids>,
}

/// Data that `apply` passes to `verify`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Applied {
    pub ids: Ids,
}

/// Checks whether the command is needed.
pub fn check(desired: &Desired, follows_failure: bool) -> NodeResult<CheckResult<Work>> {
    if follows_failure && let Some(path) = leftover_path(desired)? {
        return Ok(CheckResult::CannotPlan(format!(
            "the command failed, and has left `{path}`: {LEFTOVER_HINT}"
        )));
    }
    let Some(ids) = Ids::find(desired)? else { return plan_with_missing_account(desired) };
    if !desired.sockets.is_empty() {
        log::info(&format!("the guards may connect to {}", desired.sockets.join(", ")));
    }
    let need = guard::evaluate(desired, ids)?;
    if desired.refresh_only {
        return Ok(CheckResult::InSync(Reading {
            refreshable: need != RunDecision::NotNeeded,
            ..Reading::default()
        }));
    }
    Ok(match need {
        RunDecision::NotNeeded => {
            CheckResult::InSync(Reading { observed: observed_state(desired), ..Reading::default() })
        }
        RunDecision::Unknown(why) => CheckResult::CannotPlan(why),
        RunDecision::Undecided => {
            let change = change(desired, "if its guards agree".to_owned())?;
            CheckResult::NeedsApply(Needed {
                handles_refresh: true,
                ..Needed::new(Action::Update, vec![change], Work { ids: Some(ids) })
            })
        }
        RunDecision::Run { reason, incomplete } => CheckResult::NeedsApply(Needed {
            incomplete_preview: incomplete,
            handles_refresh: true,
            ..Needed::new(Action::Update, vec![change(desired, reason)?], Work { ids: Some(ids) })
        }),
    })
}

/// Plans a command whose user or group does not exist yet: another resource may create it. If it
/// is still missing at apply, the command fails before it starts.
fn plan_with_missing_account(desired: &Desired) -> NodeResult<CheckResult<Work>> {
    if desired.refresh_only {
        return Ok(CheckResult::InSync(Reading { refreshable: true, ..Reading::default() }));
    }
    let reason =
        "the user or group does not exist on the node yet; another resource must create it first"
            .to_owned();
    let mut needed =
        Needed::new(Action::Update, vec![change(desired, reason)?], Work { ids: None });
    needed.handles_refresh = true;
    needed.incomplete_preview =
        Some("the guards can be evaluated only when the user and group exist".to_owned());
    Ok(CheckResult::NeedsApply(needed))
}

fn change(desired: &Desired, reason: String) -> NodeResult<Change> {
    let (attribute, line) = if desired.shell {
        (
            "shell",
            desired.command.first().and_then(word::Word::plain).unwrap_or("(sensitive)").to_owned(),
        )
    } else {
        ("command", word::command_line(&desired.command))
    };
    Change::new(attribute, None, Some(Value::String(line)), reason)
}

/// Runs the command. This also covers a pending refresh.
pub fn apply(desired: &Desired, work: &Work) -> NodeResult<(Outcome, Applied)> {
    let ids = match work.ids {
        Some(ids) => ids,
        None => Ids::of(desired)?,
    };
    let finished = run(desired, ids)?;
    let outcome = outcome(desired, &finished)?;
    let outputs = if desired.ensure == Presence::Present { outcome.outputs } else { None };
    Ok((Outcome { handled_refresh: true, outputs, ..outcome }, Applied { ids }))
}

/// Runs the command because a subscribed resource changed, unless a guard says that it is not
/// needed.
pub fn refresh(desired: &Desired) -> NodeResult<Outcome> {
    let ids = Ids::of(desired)?;
    match guard::evaluate(desired, ids)? {
        RunDecision::Run { .. } => outcome(desired, &run(desired, ids)?),
        RunDecision::NotNeeded => Ok(Outcome { executed: false, ..Outcome::changed() }),
        RunDecision::Undecided => unreachable!("a plan refreshes nothing"),
        RunDecision::Unknown(why) => Err(unchanged(Diagnostic::new(format!(
            "cannot determine if the command is needed: {why}"
        )))),
    }
}

/// Checks that the command had its effect, without running it again.
pub fn verify(desired: &Desired, applied: &Applied) -> NodeResult<Verification> {
    if let Some(path) = &desired.creates
        && !guard::path_exists(path)?
    {
        let reason = format!("the command ran, but `{path}` does not exist");
        return Ok(Verification::NotConverged(vec![Change::new(
            "creates",
            None,
            Some(json!(path)),
            reason,
        )?]));
    }
    if let Some(words) = &desired.unless
        && !guard::unless_succeeds(words, desired, applied.ids)?
    {
        let reason = "the command ran, but its guard `unless` is still false";
        return Ok(Verification::NotConverged(vec![Change::new("unless", None, None, reason)?]));
    }
    Ok(Verification::Converged(observed_state(desired)))
}

/// Returns the state to record for drift detection. Only `creates` and `unless` prove that the
/// command had its effect: if it is needed again, something has changed on the node. A command
/// with `always` or `only_if` runs again by itself.
fn observed_state(desired: &Desired) -> Option<Value> {
    let proves_effect =
        desired.only_if.is_none() && (desired.creates.is_some() || desired.unless.is_some());
    proves_effect.then(|| json!({ "needed": false }))
}

/// Leaves an interrupted command to the next run, which evaluates the guards again. A command with
/// `always` runs again, and one with `refresh_only` waits for the refresh that is still pending.
/// The host has already killed its remaining processes.
pub fn recover(desired: &Desired) -> NodeResult<()> {
    if let Some(path) = leftover_path(desired)? {
        let diagnostic = Diagnostic::at(
            "creates",
            format!("the command did not succeed, and has left `{path}`"),
        )
        .hint(LEFTOVER_HINT);
        return Err(LifecycleError::Failed(Failure {
            effect_class: EffectClass::PartialChange,
            diagnostic,
        }));
    }
    log::info("the interrupted command was killed; it runs again if it is still needed");
    Ok(())
}

/// Runs the command until it succeeds, at most `tries` times. A timeout is not tried again.
fn run(desired: &Desired, ids: Ids) -> NodeResult<Finished> {
    let command = program::command(desired, ids);
    let mut tries = 1;
    loop {
        let finished = processes::run(&command)
            .map_err(|error| start_error(&command.program, &error, tries))?;
        if finished.left_processes {
            log::warning(
                "killed the processes that the command left running: start daemons with a `service` resource",
            );
        }
        match finished.status {
            Status::Exited(code)
                if desired.success_codes().contains(&code)
                    && !means_failure(desired, &finished) =>
            {
                // A command often fails because its object exists, and `undo` would then delete that object.
                if let Some(undo) = program::undo(desired, ids) {
                    processes::on_undo(&undo)
                        .map_err(|error| start_error(&undo.program, &error, tries + 1))?;
                }
                return Ok(finished);
            }
            Status::Exited(_) | Status::Killed(_) if tries < desired.tries => {
                log::info(&format!(
                    "attempt {tries} of {}: {}",
                    desired.tries,
                    finished.status.words()
                ));
            }
            _ => return Err(with_leftover_hint(desired, command_error(desired, &finished, tries))),
        }
        tries += 1;
        processes::pause(u64::from(desired.try_sleep) * 1000)
            .map_err(|error| start_error(&command.program, &error, tries))?;
    }
}

fn means_failure(desired: &Desired, finished: &Finished) -> bool {
    desired.failed_if.as_ref().is_some_and(|text| finished.cut || output_contains(finished, text))
}

fn means_change(desired: &Desired, finished: &Finished) -> bool {
    match &desired.changed_if {
        None => true,
        // The text may be in the part that the host has dropped.
        Some(ChangedIf::Prints(text)) => finished.cut || output_contains(finished, text),
        Some(ChangedIf::Always(always)) => *always,
    }
}

fn output_contains(finished: &Finished, text: &str) -> bool {
    [&finished.stdout, &finished.stderr]
        .iter()
        .any(|output| String::from_utf8_lossy(output).contains(text))
}

/// Converts the error of a call that started no process. After a first attempt, the effect of the
/// earlier ones is unknown.
fn start_error(program: &str, error: &HostError, tries: u32) -> LifecycleError {
    let began = matches!(error, HostError::Deadline | HostError::Other(_));
    let effect_class =
        if tries == 1 && !began { EffectClass::BeforeChange } else { EffectClass::UnknownOutcome };
    let diagnostic = Diagnostic::new(format!(
        "cannot run the command: {}",
        program::describe_start_failure(program, error)
    ));
    let failure = Failure { effect_class, diagnostic };
    match error {
        HostError::Denied(_) => LifecycleError::Denied(failure),
        _ => LifecycleError::Failed(failure),
    }
}

fn command_error(desired: &Desired, finished: &Finished, tries: u32) -> LifecycleError {
    let after_attempts = if tries > 1 { format!(" after {tries} attempts") } else { String::new() };
    if let Some(text) = desired.failed_if.as_ref()
        && means_failure(desired, finished)
    {
        let diagnostic = if output_contains(finished, text) {
            let message =
                format!("the command failed{after_attempts}: its output contains `{text}`");
            Diagnostic::at("failed_if", message)
        } else {
            Diagnostic::at("failed_if", format!("the output is too long to search it for `{text}`"))
                .hint("shorten it, for example with `grep` or `--quiet`")
        };
        return LifecycleError::Failed(Failure {
            effect_class: EffectClass::UnknownOutcome,
            diagnostic,
        });
    }
    let codes = desired.success_codes().iter().map(u8::to_string).collect::<Vec<_>>().join(" or ");
    let expected = match finished.status {
        Status::Exited(_) => format!(", expected {codes}"),
        Status::TimedOut => "; `timeout` raises the limit".to_owned(),
        Status::Killed(_) => String::new(),
    };
    let diagnostic = Diagnostic::new(format!(
        "the command failed{after_attempts}: {}{expected}",
        finished.status.words()
    ));
    let diagnostic = match output_hint(desired, finished) {
        Some(words) => diagnostic.hint(words),
        None => diagnostic,
    };
    LifecycleError::Failed(Failure { effect_class: EffectClass::UnknownOutcome, diagnostic })
}

/// Returns the path in `creates` if it exists. After a failure it proves nothing, but the next run
/// would skip the command.
fn leftover_path(desired: &Desired) -> NodeResult<Option<&str>> {
    let Some(path) = &desired.creates else { return Ok(None) };
    Ok(guard::path_exists(path)?.then_some(path))
}

fn with_leftover_hint(desired: &Desired, mut error: LifecycleError) -> LifecycleError {
    if let (Ok(Some(path)), LifecycleError::Failed(failure)) = (leftover_path(desired), &mut error)
    {
        failure.diagnostic.message += &format!("; it has left `{path}`: {LEFTOVER_HINT}");
    }
    error
}

/// Returns the output of a failed command, as far as it may be shown.
fn output_hint(desired: &Desired, finished: &Finished) -> Option<String> {
    if finished.withheld {
        return Some("the output may be sensitive: `--reveal` shows it".to_owned());
    }
    let words = finished.last_words(MAX_QUOTED_OUTPUT_BYTES)?;
    if desired.show_output == ShowOutput::Never {
        return None;
    }
    Some(format!("the command printed: {words}"))
}

fn outcome(desired: &Desired, finished: &Finished) -> NodeResult<Outcome> {
    let mut progress = Progress::new();
    // The command ran, so any failure from here on comes after a change.
    progress.whole("run the command", Ok(()))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end_matches('\n').to_owned();
    let code = if let Status::Exited(code) = finished.status { code } else { 0 };
    let streams = [&finished.stdout, &finished.stderr]
        .map(|bytes| text(bytes))
        .into_iter()
        .filter(|text| !text.is_empty());
    let streams = streams.collect::<Vec<_>>().join("\n");
    let output =
        (desired.show_output == ShowOutput::Always && !streams.is_empty()).then_some(streams);
    let cut = finished.cut.then(|| {
        "the output is cut, also in `stdout`; let the command write it to a file".to_owned()
    });
    let output = output.into_iter().chain(cut).reduce(|output, cut| format!("{output}\n{cut}"));
    let unchanged = !means_change(desired, finished);
    let outcome = Outcome { executed: true, unchanged, output, ..Outcome::changed() };
    outcome.outputs(&json!({ "stdout": text(&finished.stdout), "exit_code": code }), &progress)
}

#[cfg(test)]
mod tests {
    use runtime_sdk::testing::{self, Declaration};

    use super::*;
    use crate::Exec;

    fn desired(declaration: Declaration) -> Desired {
        testing::compile::<Exec>(&declaration.set("always", true), testing::any_digest).unwrap()
    }

    fn finished(status: Status) -> Finished {
        Finished {
            status,
            stdout: b"out\n".to_vec(),
            stderr: b"no\n".to_vec(),
            cut: false,
            withheld: false,
            left_processes: false,
            blocked: Vec::new(),
        }
    }

    fn message_and_hint(declaration: Declaration, finished: &Finished) -> (String, Option<String>) {
        let LifecycleError::Failed(failure) = command_error(&desired(declaration), finished, 1)
        else {
            panic!("another error")
        };
        assert_eq!(failure.effect_class, EffectClass::UnknownOutcome);
        (failure.diagnostic.message, failure.diagnostic.hint)
    }

    fn shell() -> Declaration {
        Declaration::new().set("shell", "x")
    }

    #[test]
    fn failure_reports_status_and_output() {
        let (message, hint) =
            message_and_hint(shell().set("returns", json!([0, 3])), &finished(Status::Exited(1)));
        assert_eq!(message, "the command failed: exited with code 1, expected 0 or 3");
        assert_eq!(hint.as_deref(), Some("the command printed: no"));
        assert_eq!(
            message_and_hint(shell(), &finished(Status::TimedOut)).0,
            "the command failed: timed out; `timeout` raises the limit"
        );
        let message = "the command failed: its output contains `out`";
        assert_eq!(
            message_and_hint(shell().set("failed_if", "out"), &finished(Status::Exited(0))).0,
            message
        );
        assert_eq!(
            message_and_hint(shell().set("show_output", "never"), &finished(Status::Killed(9))).1,
            None
        );
        let withheld = Finished {
            withheld: true,
            stdout: vec![],
            stderr: vec![],
            ..finished(Status::Exited(1))
        };
        assert_eq!(
            message_and_hint(shell(), &withheld).1.as_deref(),
            Some("the output may be sensitive: `--reveal` shows it")
        );
    }

    #[test]
    fn unstarted_command_changed_nothing() {
        let class = |error: HostError, tries| match start_error("/bin/x", &error, tries) {
            LifecycleError::Failed(failure) | LifecycleError::Denied(failure) => {
                failure.effect_class
            }
            other => panic!("{other:?}"),
        };
        assert_eq!(class(HostError::WrongKind(String::new()), 1), EffectClass::BeforeChange);
        assert_eq!(class(HostError::NotFound, 1), EffectClass::BeforeChange);
        assert_eq!(class(HostError::Denied(String::new()), 1), EffectClass::BeforeChange);
        assert_eq!(
            class(HostError::NotFound, 2),
            EffectClass::UnknownOutcome,
            "an earlier try ran"
        );
        assert_eq!(class(HostError::Other(String::new()), 1), EffectClass::UnknownOutcome);
    }

    #[test]
    fn error_names_missing_program_or_directory() {
        let error_message = |error: HostError| match start_error("/bin/x", &error, 1) {
            LifecycleError::Failed(failure) => failure.diagnostic.message,
            other => panic!("{other:?}"),
        };
        let program =
            "cannot run the command: `/bin/x` or the interpreter in its first line does not exist";
        assert_eq!(error_message(HostError::NotFound), program);
        let directory = "entering the directory `/srv/x`: no such file or directory";
        assert_eq!(
            error_message(HostError::WrongKind(directory.into())),
            format!("cannot run the command: {directory}")
        );
    }

    #[test]
    fn outputs_omit_trailing_newlines() {
        let outcome =
            outcome(&desired(shell().set("show_output", "always")), &finished(Status::Exited(0)))
                .unwrap();
        assert_eq!(outcome.outputs.as_deref(), Some(r#"{"exit_code":0,"stdout":"out"}"#));
        assert_eq!(outcome.output.as_deref(), Some("out\nno"));
        assert!(outcome.executed && !outcome.unchanged);
    }

    #[test]
    fn output_indicates_change() {
        let is_unchanged = |condition: Value| {
            let desired = desired(shell().set("changed_if", condition));
            outcome(&desired, &finished(Status::Exited(0))).unwrap().unchanged
        };
        assert!(!is_unchanged(json!("out")));
        assert!(is_unchanged(json!("updated")));
        assert!(is_unchanged(json!(false)));

        let long = Finished { cut: true, ..finished(Status::Exited(0)) };
        assert!(means_failure(&desired(shell().set("failed_if", "error")), &long));
        assert!(!outcome(&desired(shell().set("changed_if", "updated")), &long).unwrap().unchanged);
    }
}
