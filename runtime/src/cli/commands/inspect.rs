//! `runtime inspect`.

use serde_json::json;

use crate::cli::args::InspectArgs;
use crate::cli::error::CliError;
use crate::cli::output::CommandResult;
use crate::cli::render::catalog;

pub(super) fn run(args: &InspectArgs) -> Result<CommandResult, CliError> {
    let (digest, catalog) = runtime_controller::inspect_bundle(&args.bundle)
        .map_err(CliError::with_bundle(&args.bundle))?;
    let text = catalog::render(&digest, &catalog);
    Ok(CommandResult::data(text, json!({ "bundle": digest, "catalog": catalog })))
}
