//! Asks the person at the terminal before a run destroys something.

use std::io::{IsTerminal as _, Write as _};

use runtime_model::error::ErrorKind;
use runtime_model::report::{Action, Outcome, Report};

use crate::environment::Environment;
use crate::error::CommandError;
use crate::output::CommandOutput;

/// Returns true if somebody sees the question, and can answer it.
pub fn can_ask(environment: &Environment, output: &CommandOutput) -> bool {
    environment.stderr_is_terminal && std::io::stdin().is_terminal() && !output.options().json
}

/// Returns true if the plan deletes or replaces something.
pub fn destroys(plan: &Report) -> bool {
    plan.resources.iter().any(|resource| {
        resource.outcome == Outcome::WouldChange
            && matches!(resource.action, Action::Delete | Action::Replace)
    })
}

/// Shows `plan`, and waits for the answer to `question`.
///
/// # Errors
/// Unless the answer is yes.
pub fn ask(plan: &str, question: &str) -> Result<(), CommandError> {
    // The lock keeps the questions about several hosts apart.
    let mut stderr = std::io::stderr().lock();
    let mut answer = String::new();
    let asked = write!(stderr, "{plan}\n{question} [y/N] ")
        .and_then(|()| std::io::stdin().read_line(&mut answer));
    let is_yes = asked.is_ok() && ["y", "yes"].contains(&answer.trim().to_lowercase().as_str());
    if is_yes {
        Ok(())
    } else {
        Err(ErrorKind::Refused
            .error("nothing was changed, because the answer was not yes")
            .hint("`--yes` skips the question")
            .into())
    }
}
