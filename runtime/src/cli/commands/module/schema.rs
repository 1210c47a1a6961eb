//! `runtime module schema`.

use runtime_controller::ComponentDescription;
use runtime_module_check::descriptors;

use super::subject;
use crate::cli::args::ModuleSchemaArgs;
use crate::cli::context::Environment;
use crate::cli::error::CliError;
use crate::cli::output::CommandResult;

pub(in crate::cli) fn run(
    args: &ModuleSchemaArgs,
    environment: &Environment,
) -> Result<CommandResult, CliError> {
    let (_, described) = runtime_controller::describe_component(
        &subject::component(&args.subject)?,
        crate::builtins::ALL,
        environment.cache(),
    )?;
    let schema = match described {
        ComponentDescription::Type(description) => descriptors::schema(&description),
        ComponentDescription::Provider(provider) => descriptors::options_schema(&provider),
    };
    Ok(CommandResult::data(format!("{schema:#}\n"), schema))
}
