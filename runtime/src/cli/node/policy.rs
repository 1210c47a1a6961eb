//! `runtime policy`.

use host_access::terminal::line;
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_model::report::RunMode;
use serde_json::json;

use super::apply;
use crate::cli::args::{PolicyCheckArgs, PolicySuggestArgs, RunArgs};

pub(super) fn suggest(
    args: &PolicySuggestArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let PolicySuggestArgs { subject, inputs, node } = args;
    let args = RunArgs {
        subject: subject.clone(),
        inputs: inputs.clone(),
        node: node.clone(),
        ..RunArgs::default()
    };
    let request = apply::request(&args, RunMode::Noop, environment, output)?;
    let policy =
        runtime_node::suggest_policy(&request).map_err(CommandError::with_bundle(subject))?;
    let data = json!({ "policy": policy });
    Ok(CommandResult::data(policy, data))
}

pub(super) fn check(args: &PolicyCheckArgs) -> Result<CommandResult, CommandError> {
    let explained = runtime_node::explain_policy(&args.policy, crate::builtins::ALL)?;
    let text = format!("`{}` is valid.\n\n{explained}", line(&args.policy.display().to_string()));
    Ok(CommandResult::data(text, json!({ "explained": explained })))
}
