//! `runtime console`.

use std::io::IsTerminal as _;

use host_access::terminal::{block, line};
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::exit::Exit;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_command::printer;
use runtime_controller::Preparation;
use serde_json::json;

use crate::cli::args::ConsoleArgs;
use crate::cli::context;

pub(super) fn run(
    args: &ConsoleArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let mut request = context::validate_request(&args.manifest, &args.options, environment)?;
    // An expression may read `hosts`, although the manifest does not.
    request.hosts = request.hosts_file().existing_path().or(request.hosts);
    let preparation = Preparation::new(&request)?;
    let mut values = Vec::new();
    let mut evaluate = |expression: &str| {
        let explained = preparation.explain(expression)?;
        let origins = explained.origins.iter().map(|origin| format!("  # {}", line(origin)));
        let lines = block(&format!("{:#}", explained.value)).into_iter().chain(origins);
        output.text(&lines.map(|line| line + "\n").collect::<String>());
        values.push(json!({ "expression": expression, "value": explained.value, "origins": explained.origins }));
        Ok::<_, CommandError>(())
    };
    args.expressions.iter().try_for_each(|expression| evaluate(expression))?;
    let is_interactive = std::io::stdin().is_terminal();
    let mut exit = Exit::Done;
    while args.expressions.is_empty() {
        output.remark(if is_interactive { "> " } else { "" });
        let mut typed = String::new();
        if !matches!(std::io::stdin().read_line(&mut typed), Ok(1..)) || typed.trim() == "exit" {
            break;
        }
        if !typed.trim().is_empty()
            && let Err(error) = evaluate(typed.trim())
        {
            output.remark(&printer::render(&error, &runtime_report::Palette::plain()));
            exit = if is_interactive { exit } else { error.exit() };
        }
    }
    Ok(CommandResult { exit, ..CommandResult::data(String::new(), json!({ "values": values })) })
}
