//! `runtime plan`.

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_model::report::RunMode;

use super::apply;
use crate::cli::args::PlanArgs;

pub(super) fn run(
    args: &PlanArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let mut request = apply::request(&args.run, RunMode::Noop, environment, output)?;
    request.save_plan.clone_from(&args.out);
    apply::report(&args.run, &request, "plan", args.markdown, environment, output)
}
