//! `runtime module schema`.

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use runtime_controller::ComponentDescription;
use runtime_module_check::descriptors;

use super::subject;
use crate::cli::args::ModuleSchemaArgs;
use crate::cli::context;

pub(in crate::cli) fn run(
    args: &ModuleSchemaArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let (_, described) = context::describe(&subject::component(&args.subject)?, environment)?;
    let schema = match described {
        ComponentDescription::Type(description) => descriptors::schema(&description),
        ComponentDescription::Provider(provider) => descriptors::options_schema(&provider),
    };
    Ok(CommandResult::data(format!("{schema:#}\n"), schema))
}
