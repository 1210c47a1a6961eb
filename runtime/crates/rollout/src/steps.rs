//! Runs the steps before and after the change of a host.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use runtime_command::{program, set_flags};
use runtime_controller::manifest::{Host, HostStep, StepPhase};
use runtime_controller::remote::protocol::{CommandInput, Invocation};
use runtime_controller::remote::{Login, RemoteError, Session, last_error};
use runtime_model::ids::OwnerName;

use crate::estate::{Estate, QUERY_TIMEOUT, invocation};
use crate::overview::message;

/// Number of lines at the end of the output that a failure shows.
const MAX_OUTPUT_LINES: usize = 10;

pub(crate) const LEFT_OPEN: &str =
    "the host may be out of service: the next apply that succeeds finishes its steps";

/// Returns the name of a step for messages: before `drain`.
pub(crate) fn title(step: &HostStep) -> String {
    let phase = match step.settings.phase {
        StepPhase::Before => "before",
        StepPhase::After => "after",
    };
    format!("step `{}` {phase} the change", step.settings.name)
}

/// Returns the step as a plan shows it.
pub fn describe(step: &HostStep) -> String {
    let stdin = match &step.stdin {
        Some(_) if step.is_sensitive => " < (sensitive)".to_owned(),
        Some(text) => format!(" < {text:?}"),
        None => String::new(),
    };
    let word = |word: &String| {
        if word.contains([' ', '"', '\n']) || word.is_empty() {
            format!("{word:?}")
        } else {
            word.clone()
        }
    };
    let place = step.on.as_deref().unwrap_or("the controller");
    let command = step.command.iter().map(word);
    format!(
        "{}, on {place}: {}{stdin}",
        title(step),
        command.into_iter().collect::<Vec<_>>().join(" ")
    )
}

/// Runs the steps of one phase for `host`, and adds a line to `done` for each. Stops at a failure.
pub(crate) fn run_phase(
    steps: &[HostStep],
    phase: StepPhase,
    host: &Host,
    (estate, directory): (&Estate, &Path),
    done: &mut Vec<String>,
) -> Result<(), RemoteError> {
    for step in steps.iter().filter(|step| step.settings.phase == phase) {
        let title = title(step);
        estate.progress.update(&host.name, &title);
        run(step, estate, directory)
            .map_err(|reason| RemoteError::Failed(format!("{title} has failed: {reason}")))?;
        done.push(format!("{title}: done"));
    }
    Ok(())
}

/// Runs the `undo` of a host between its steps. Adds a line to `done` for each step.
///
/// `undo` returns true if the host may serve again. Otherwise the host stays out of service, and records that.
pub fn around_undo(
    steps: &[HostStep],
    (host, owner): (&Host, &OwnerName),
    place: (&Estate, &Path),
    session: &mut Session,
    done: &mut Vec<String>,
    undo: impl FnOnce(&mut Session) -> Result<bool, RemoteError>,
) -> Result<(), RemoteError> {
    session.lock(&format!("an undo, process {}", std::process::id()))?;
    let was_out_of_service = session.status()?.open_steps.contains(owner);
    session.mark_steps(owner, true)?;
    let drained = run_phase(steps, StepPhase::Before, host, place, done);
    let may_serve = if drained.is_ok() { undo(session)? } else { !was_out_of_service };
    if may_serve {
        run_phase(steps, StepPhase::After, host, place, done)?;
        session.mark_steps(owner, false)?;
    } else {
        done.push(LEFT_OPEN.to_owned());
    }
    drained
}

/// Runs a step on each of its hosts, or in `directory` of the controller. Returns the reason if it fails.
fn run(step: &HostStep, estate: &Estate, directory: &Path) -> Result<(), String> {
    let with_tries = |once: &dyn Fn() -> Result<(), String>| {
        let mut result = once();
        let seen = estate.interrupts.count();
        for _ in 1..step.settings.tries {
            let sleep = Duration::from_millis(step.settings.sleep_ms);
            if result.is_ok() || estate.interrupts.count() > seen || !estate.interrupts.sleep(sleep)
            {
                break;
            }
            result = once();
        }
        result
    };
    let Some(selector) = &step.on else { return with_tries(&|| run_here(step, estate, directory)) };
    let hosts = estate.inventory.select_known(selector).map_err(|error| error.message)?;
    // All balancers get a host back, also if one of them fails.
    let results = hosts.iter().map(|host| {
        with_tries(&|| run_on(step, estate, host))
            .map_err(|reason| format!("on {}: {reason}", host.name))
    });
    results.into_iter().collect::<Vec<_>>().into_iter().collect()
}

#[expect(clippy::disallowed_methods, reason = "runs the command of the top manifest")]
fn run_here(step: &HostStep, estate: &Estate, directory: &Path) -> Result<(), String> {
    let mut command = Command::new(&step.command[0]);
    command.args(&step.command[1..]).current_dir(directory);
    let timeout = Duration::from_millis(step.settings.timeout_ms);
    let end = program::run(command, step.stdin.clone(), timeout, &estate.interrupts);
    let output = if step.is_sensitive { "" } else { &end.output };
    end.failure.map_or(Ok(()), |reason| Err(with_output(&reason, output)))
}

fn run_on(step: &HostStep, estate: &Estate, host: &Host) -> Result<(), String> {
    let options = ["run".to_owned(), format!("--timeout={}ms", step.settings.timeout_ms)];
    let flags = set_flags([
        ("--stdin", step.stdin.is_some()),
        ("--sensitive", step.is_sensitive),
        ("--", true),
    ]);
    let stdin = step.stdin.clone().map(CommandInput::Text).unwrap_or_default();
    let command = Invocation {
        stdin,
        ..invocation(options.into_iter().chain(flags).chain(step.command.clone()))
    };
    let timeout = Duration::from_millis(step.settings.timeout_ms) + QUERY_TIMEOUT;
    let session = estate.connect(host, Login::MayShare);
    match session.and_then(|mut session| session.output(command, timeout)) {
        Ok((end, _)) if end.code == Some(0) => Ok(()),
        Ok((end, stdout)) => Err(with_output(last_error(&end.stderr), &stdout)),
        Err(error) => Err(message(&error)),
    }
}

fn with_output(reason: &str, output: &str) -> String {
    let lines: Vec<_> = output.lines().collect();
    [&[reason], &lines[lines.len().saturating_sub(MAX_OUTPUT_LINES)..]].concat().join("\n")
}
