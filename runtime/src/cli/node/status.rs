//! `runtime status`.

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::CommandResult;
use runtime_model::report::RunMode;
use runtime_model::status::{LastRun, ServerStatus};
use runtime_node::NodeStatus;
use runtime_state::{RunEnding, RunKind, RunRecord};

use super::context;
use crate::cli::args::StatusArgs;
use crate::cli::render::{history, status};

pub(super) fn run(
    args: &StatusArgs,
    environment: &Environment,
) -> Result<CommandResult, CommandError> {
    let NodeStatus { runs, is_changing, checks, rollbacks } = runtime_node::status(
        &context::node_request(None, &args.node, RunMode::Noop, environment)?,
    )?;
    let reboot = args.node.state.root.is_none().then(host_drivers::reboot::reason).flatten();
    let found = ServerStatus {
        runs: runs.into_iter().filter_map(last_run).collect(),
        is_changing,
        checks,
        reboot,
        rollbacks,
    };
    let exit = status::exit(&found);
    let data = serde_json::json!(found);
    Ok(CommandResult {
        exit,
        ..CommandResult::data(status::render(&[("localhost", Ok(found))]), data)
    })
}

fn last_run(run: RunRecord) -> Option<LastRun> {
    let is_undone = run.kind == RunKind::Undo
        && matches!(run.ending, Some(RunEnding::Converged | RunEnding::Incomplete));
    let outcome = if is_undone { "undone" } else { history::outcome(&run) }.to_owned();
    Some(LastRun {
        owner: run.owner?,
        began: run.began_at / 1000,
        outcome,
        by: run.author.map(|author| author.user),
    })
}
