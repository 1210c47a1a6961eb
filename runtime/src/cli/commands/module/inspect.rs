//! `runtime module inspect`.

use runtime_controller::ComponentDescription;
use serde_json::json;

use super::subject;
use crate::builtins;
use crate::cli::args::ModuleInspectArgs;
use crate::cli::context::Environment;
use crate::cli::error::CliError;
use crate::cli::output::CommandResult;
use crate::cli::render::{description, provider};

pub(in crate::cli) fn run(
    args: &ModuleInspectArgs,
    environment: &Environment,
) -> Result<CommandResult, CliError> {
    let bytes = subject::component(&args.subject)?;
    let (digest, described) =
        runtime_controller::describe_component(&bytes, builtins::ALL, environment.cache())?;
    let builtin = builtins::ALL.with_digest(&digest).is_some();
    let (text, fields, row) = match described {
        ComponentDescription::Type(description) => (
            description::render(&digest, &description, builtin),
            json!(description),
            description::policy_row(&digest, &description),
        ),
        ComponentDescription::Provider(description) => {
            let row = description::policy_row(&digest, &description.options_as_type());
            (provider::render(&digest, &description, builtin), json!(description), row)
        }
    };
    Ok(CommandResult::data(
        text,
        json!({ "digest": digest, "description": fields, "builtin": builtin, "policy_row": row }),
    ))
}
