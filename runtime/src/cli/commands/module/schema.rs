//! `runtime module schema`.

use super::subject;
use crate::cli::args::ModuleSchemaArgs;
use crate::cli::context::Environment;
use crate::cli::error::CliError;
use crate::cli::output::Answer;
use crate::module_check::descriptors;
use crate::pipeline;
use crate::pipeline::Described;

pub(in crate::cli) fn run(args: &ModuleSchemaArgs, environment: &Environment) -> Result<Answer, CliError> {
    let (_, described) = pipeline::describe_component(&subject::component(&args.subject)?, environment.cache())?;
    let schema = match described {
        Described::Type(description) => descriptors::schema(&description),
        Described::Provider(provider) => descriptors::options_schema(&provider),
    };
    Ok(Answer::data(format!("{schema:#}\n"), schema))
}
