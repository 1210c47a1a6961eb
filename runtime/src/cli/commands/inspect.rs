//! `runtime inspect`.

use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use serde_json::json;

use crate::cli::args::InspectArgs;
use crate::cli::render::catalog;

pub(super) fn run(args: &InspectArgs) -> Result<CommandResult, CommandError> {
    let (digest, catalog) = runtime_controller::inspect_bundle(&args.bundle)
        .map_err(CommandError::with_bundle(&args.bundle))?;
    let text = catalog::render(&digest, &catalog);
    Ok(CommandResult::data(text, json!({ "bundle": digest, "catalog": catalog })))
}
