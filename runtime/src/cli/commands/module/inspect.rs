//! `runtime module inspect`.

use runtime_controller::Described;
use serde_json::json;

use super::subject;
use crate::builtins;
use crate::cli::args::ModuleInspectArgs;
use crate::cli::context::Environment;
use crate::cli::error::CliError;
use crate::cli::output::CommandResult;
use crate::cli::render::{description, provider};

pub(in crate::cli) fn run(args: &ModuleInspectArgs, environment: &Environment) -> Result<CommandResult, CliError> {
    let bytes = subject::component(&args.subject)?;
    let (digest, described) = runtime_controller::describe_component(&bytes, builtins::ALL, environment.cache())?;
    let builtin = builtins::ALL.with_digest(&digest).is_some();
    let (text, said, row) = match described {
        Described::Type(said) => {
            (description::render(&digest, &said, builtin), json!(said), description::policy_row(&digest, &said))
        }
        Described::Provider(said) => {
            let row = description::policy_row(&digest, &said.options_as_type());
            (provider::render(&digest, &said, builtin), json!(said), row)
        }
    };
    Ok(CommandResult::data(text, json!({ "digest": digest, "description": said, "builtin": builtin, "policy_row": row })))
}
