//! The commands of a node in a fleet: its keys, joining, and the listener.

use std::process::Command;

use runtime_agent::fleet_directory;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_fleet::{Member, block_on};
use serde_json::json;

use super::context;
use super::enable::RUN_UNIT;
use crate::cli::args::{AgentListenArgs, StateOptions};

pub(super) fn directory(
    state: &StateOptions,
    environment: &Environment,
) -> Result<std::path::PathBuf, CommandError> {
    Ok(fleet_directory(&context::state_request(state, environment)?.state_dir))
}

pub(super) fn keys(environment: &Environment) -> Result<CommandResult, CommandError> {
    let keys = json!(Member::keys(&directory(&StateOptions::default(), environment)?)?);
    Ok(CommandResult::data(format!("{keys}\n"), keys))
}

pub(super) fn listen(
    args: &AgentListenArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let member = Member::open(&directory(&args.node.state, environment)?)?
        .ok_or_else(|| usage("this node is in no fleet", "run `runtime fleet enrol` for it"))?;
    let next_run = || {
        let mut command = Command::new("systemctl");
        if args.systemd {
            command.args(["start", &format!("{RUN_UNIT}.service")]);
        } else {
            command = Command::new(environment.program.as_deref().unwrap_or("runtime".as_ref()));
            command
                .args(["agent", "run", "--config"])
                .arg(&args.config)
                .args(args.node.arguments());
            command.args(
                args.secrets_dir
                    .iter()
                    .map(|directory| format!("--secrets-dir={}", directory.display())),
            );
        }
        output.remark("the agent starts\n");
        move || {
            let _ =
                command.status().inspect_err(|error| tracing::warn!(%error, "cannot start a run"));
        }
    };
    match block_on(member.listen(next_run))? {}
}
