//! `runtime agent`: the node fetches its own configuration (docs/jobs/agent.md).
#![allow(clippy::disallowed_methods, reason = "the agent's own settings and units")]

mod enable;
mod fleet;

use std::path::{Path, PathBuf};

use runtime_agent::AgentRunRequest;
use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_model::report::RunMode;
use runtime_node::NodeRequest;

use super::context;
use crate::cli::args::{AgentCommand, AgentRunArgs, RunArgs, StateOptions};

pub(super) fn run(
    command: &AgentCommand,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    match command {
        AgentCommand::Enable(args) => enable::enable(args, environment),
        AgentCommand::Disable => {
            let result = enable::disable(environment)?;
            runtime_agent::note_disabled(&state_dir(&StateOptions::default(), environment)?)?;
            Ok(result)
        }
        AgentCommand::Run(args) => run_once(args, environment, output),
        AgentCommand::Listen(args) => fleet::listen(args, environment, output),
        AgentCommand::Keys => fleet::keys(environment),
        AgentCommand::Join => enable::join(environment),
        AgentCommand::Status(args) => runtime_agent::status(&state_dir(&args.state, environment)?),
        AgentCommand::Pause { reason, duration, state } => {
            runtime_agent::pause(&state_dir(state, environment)?, reason, *duration)
        }
        AgentCommand::Resume(state) => {
            runtime_agent::pause(&state_dir(state, environment)?, "", Default::default())
        }
    }
}

fn state_dir(state: &StateOptions, environment: &Environment) -> Result<PathBuf, CommandError> {
    if !environment.is_root && state.root.is_none() && state.state_dir.is_none() {
        return Err(usage(
            "only root can read the state of the agent",
            "run it with `sudo`, or name a `--state-dir`",
        ));
    }
    Ok(context::state_request(state, environment)?.state_dir)
}

fn run_once(
    args: &AgentRunArgs,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    let node = context::node_request(None, &args.node, RunMode::Apply, environment)?;
    let compile = |manifest: &Path| {
        let run =
            RunArgs { subject: manifest.to_owned(), node: args.node.clone(), ..RunArgs::default() };
        context::compile_here_request(&run, environment)
    };
    let request = AgentRunRequest {
        config: &args.config,
        health_only: args.health_only,
        again: args.again,
        allow_older: args.allow_older,
        allow_removals: args.allow_removals,
        node: NodeRequest {
            secrets_dir: args.secrets_dir.clone().unwrap_or(node.secrets_dir),
            ..node
        },
        compile: &compile,
    };
    runtime_agent::run(&request, environment, output)
}
