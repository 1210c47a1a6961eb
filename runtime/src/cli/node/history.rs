//! `runtime history`.

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::{CommandOutput, CommandResult};
use serde_json::json;

use super::context;
use crate::cli::args::HistoryArgs;
use crate::cli::render::history;

pub(super) fn run(
    args: &HistoryArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let request = context::state_request(&args.state, environment)?;
    let found = runtime_node::history(&request, args.owner.as_ref(), args.limit)?;
    for record in &found.runs {
        output.record("run", || [("run", history::fields(record))]);
    }
    let mut data = json!({ "runs": found.runs.len(), "has_older": found.has_older });
    if !found.rollbacks.is_empty() {
        data["rollbacks"] = json!(found.rollbacks);
    }
    if found.runs.is_empty() {
        let of = args.owner.as_ref().map(|owner| format!(" of `{owner}`")).unwrap_or_default();
        return Ok(CommandResult::remark(format!("no runs{of} are recorded on this node\n"), data));
    }
    let remark =
        if found.has_older { "older runs are not shown; list more with `--limit`\n" } else { "" };
    let text = history::render(&found.runs, &output.palette())
        + &history::render_rollbacks(&found.rollbacks);
    Ok(CommandResult { remark: remark.to_owned(), ..CommandResult::data(text, data) })
}
