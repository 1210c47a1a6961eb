//! `runtime discover`: the part of `unmanaged` and `export` that runs on the node.

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::CommandResult;
use runtime_model::report::RunMode;
use serde_json::json;

use super::context;
use crate::cli::args::DiscoverArgs;

pub(super) fn run(
    args: &DiscoverArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let request = serde_json::from_str(&args.request)
        .map_err(|_| usage("the request is invalid", "run `runtime unmanaged`"))?;
    let node = context::node_request(None, &args.node, RunMode::Noop, environment)?;
    let found = json!(runtime_node::discover(&node, &request)?);
    Ok(CommandResult::data(format!("{found}\n"), found))
}
