//! `runtime plan`, the same as `runtime apply --noop`.

use runtime_model::report::RunMode;

use super::apply;
use crate::cli::args::PlanArgs;
use crate::cli::context::Environment;
use crate::cli::error::CliError;
use crate::cli::output::{CommandOutput, CommandResult};

pub(super) fn run(
    args: &PlanArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    let mut request = apply::request(&args.run, RunMode::Noop, environment, output)?;
    request.save_plan.clone_from(&args.out);
    request.without_servers = args.without_servers;
    apply::report(&args.run, &request, "plan", args.markdown, output)
}
