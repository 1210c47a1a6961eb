//! `runtime export`.

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandResult;
use runtime_model::report::RunMode;
use runtime_node::{ExportRequest, ExportedObject};
use serde_json::json;

use super::context;
use crate::cli::args::ExportArgs;

pub(super) fn run(
    args: &ExportArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let hint = "run `runtime export --help` for examples";
    let objects = args.objects.iter().map(|text| {
        text.parse::<ExportedObject>()
            .map_err(|why| usage(format!("invalid object `{text}`: {why}"), hint))
    });
    let request = ExportRequest {
        node: context::node_request(None, &args.node, RunMode::Noop, environment)?,
        objects: objects.collect::<Result<_, _>>()?,
        manual_packages: args.manual_packages,
        enabled_services: args.enabled_services,
        reveal: args.reveal,
    };
    let manifest = runtime_node::export(&request)?;
    let data = json!({ "manifest": manifest });
    Ok(CommandResult::data(manifest, data))
}
