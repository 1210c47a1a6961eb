//! `runtime export`.

use runtime_model::report::RunMode;
use runtime_node::{ExportRequest, ExportedObject};
use serde_json::json;

use super::context;
use crate::cli::args::ExportArgs;
use crate::cli::context::Environment;
use crate::cli::error::CliError;
use crate::cli::output::CommandResult;

pub(super) fn run(args: &ExportArgs, environment: &Environment) -> Result<CommandResult, CliError> {
    let hint = "run `runtime export --help` for examples";
    let usage = |message: String| CliError::Usage { message, hint: hint.to_owned() };
    let objects = args.objects.iter().map(|text| {
        text.parse::<ExportedObject>()
            .map_err(|why| usage(format!("invalid object `{text}`: {why}")))
    });
    let request = ExportRequest {
        node: context::node_request(None, &args.node, RunMode::Noop, environment)?,
        objects: objects.collect::<Result<_, _>>()?,
        manual_packages: args.manual_packages,
        enabled_services: args.enabled_services,
    };
    let manifest = runtime_node::export(&request)?;
    let data = json!({ "manifest": manifest });
    Ok(CommandResult::data(manifest, data))
}
