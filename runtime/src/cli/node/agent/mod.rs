//! `runtime agent`: the node fetches its own configuration (docs/agent.md).
//!
//! A [`pass`] asks its [`source`] what the node should run, and applies that. The [`state`] keeps the last
//! good revision of each manifest, so that no pass needs the network to repair drift.
#![allow(clippy::disallowed_methods, reason = "the agent's own settings, units, state and metrics")]

mod apply;
mod enable;
mod fleet;
mod git;
mod metrics;
mod pass;
mod settings;
mod source;
mod state;

use serde_json::json;

use self::state::{AgentDirectory, ManifestState};
use super::context;
use crate::cli::args::{AgentCommand, AgentStatusArgs};
use crate::cli::context::Environment;
use crate::cli::error::CliError;
use crate::cli::exit::Exit;
use crate::cli::output::{CommandOutput, CommandResult};

pub(super) fn run(
    command: &AgentCommand,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    match command {
        AgentCommand::Enable(args) => enable::enable(args, environment),
        AgentCommand::Disable => enable::disable(environment),
        AgentCommand::Run(args) => pass::run(args, environment, output),
        AgentCommand::Listen(args) => fleet::listen(args, environment, output),
        AgentCommand::Keys => fleet::keys(environment),
        AgentCommand::Join => enable::join(environment),
        AgentCommand::Status(args) => status(args, environment),
    }
}

fn status(args: &AgentStatusArgs, environment: &Environment) -> Result<CommandResult, CliError> {
    if !environment.is_root && args.state.root.is_none() && args.state.state_dir.is_none() {
        let message = "only root can read the state of the agent".to_owned();
        return Err(CliError::Usage {
            message,
            hint: "run it with `sudo`, or name a `--state-dir`".to_owned(),
        });
    }
    let state = AgentDirectory::of(&context::state_request(&args.state, environment)?.state_dir)
        .read_state()?;
    let time = |seconds: i64| {
        runtime_node::unix_ms_to_rfc3339(seconds.saturating_mul(1000))
            .unwrap_or_default()
            .replace(".000", "")
    };
    let mut lines = Vec::new();
    match &state.last_pass {
        None => lines.push("the agent has not finished a pass".to_owned()),
        Some(pass) => {
            let exit = Exit::of_code(Some(pass.exit.into()));
            lines.push(format!(
                "last pass: {}, exit code {} ({})",
                time(pass.ended),
                pass.exit,
                exit.as_str()
            ));
            lines.extend(
                pass.errors.iter().flat_map(|it| host_access::terminal::paragraph(" ", it, "    ")),
            );
        }
    }
    lines.extend(
        state
            .accepted
            .iter()
            .map(|(_, it)| format!("accepted: {}, valid until {}", it.title(), it.expiry())),
    );
    let accepted = state.accepted.as_ref().map(|(_, it)| it.release());
    if accepted.is_some() && accepted != state.taken_release() {
        lines.push("  its rollout has not reached this node".to_owned());
    }
    for ManifestState { name, wanted, current, last_run, is_assigned, is_current_undone, .. } in
        &state.manifests
    {
        let current_title = current.as_ref().map_or("nothing yet".to_owned(), |it| it.title());
        lines.push(match (is_assigned, is_current_undone) {
            (false, _) => format!("{name}: no longer assigned"),
            (_, true) => format!("{name}: {current_title} was taken back by hand"),
            _ => format!("{name}: keeps to {current_title}"),
        });
        lines.extend(
            current
                .as_ref()
                .is_none_or(|it| !it.has_same_content(wanted))
                .then(|| format!("  not applied: {}", wanted.title())),
        );
        lines.extend(
            last_run.iter().map(|it| format!("  last run: {}, {}", time(it.ended), it.summary)),
        );
    }
    Ok(CommandResult::data(lines.join("\n") + "\n", json!({ "state": state })))
}
