//! Commands that need the node itself, which runs Linux.

use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
use runtime_command::output::{CommandOutput, CommandResult};

use super::args::{NodeCommand, PolicyCommand};

mod agent;
mod apply;
mod context;
mod discover;
mod disown;
mod facts;
mod history;
pub(super) mod module_try;
mod plan;
mod policy;
mod recover;
mod rehearse;
mod run;
mod serve;
mod show;
mod status;
mod undo;
mod why;

/// Runs `command` on this machine.
pub(super) fn run(
    command: &NodeCommand,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    match command {
        NodeCommand::Plan(args) => plan::run(args, environment, output),
        NodeCommand::Apply(args) => apply::run(args, environment, output),
        NodeCommand::Rehearse(args) => rehearse::run(args, environment, output),
        NodeCommand::Undo(args) => undo::run(args, environment, output),
        NodeCommand::Confirm(args) => undo::confirm(args, environment),
        NodeCommand::Recover(args) => recover::run(args, environment),
        NodeCommand::Status(args) => status::run(args, environment),
        NodeCommand::History(args) => history::run(args, environment, output),
        NodeCommand::Show(args) => show::run(args, environment, output),
        NodeCommand::Why(args) => why::run(args, environment, output),
        NodeCommand::Disown(args) => disown::run(args, environment),
        NodeCommand::Discover(args) => discover::run(args, environment),
        NodeCommand::Run(args) => run::run(args, environment, output),
        NodeCommand::Agent(command) => agent::run(command, environment, output),
        NodeCommand::Serve => serve::run(environment),
        NodeCommand::Facts(args) => facts::run(args),
        NodeCommand::Policy(PolicyCommand::Suggest(args)) => {
            policy::suggest(args, environment, output)
        }
        NodeCommand::Policy(PolicyCommand::Check(args)) => policy::check(args),
    }
}
