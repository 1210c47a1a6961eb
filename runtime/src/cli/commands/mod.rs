//! The commands. Each has a file that turns its arguments into an answer.

use super::args::{CliCommand, ModuleCommand, NodeCommand};
use super::context::Environment;
use super::error::CliError;
use super::output::{CommandOutput, CommandResult};

mod compile;
mod completions;
mod fetch;
pub(super) mod files;
mod format;
mod graph;
mod hosts;
mod inspect;
mod language_server;
mod man;
mod module;
mod test;
mod validate;

/// Runs `command` and returns its answer, which the caller writes. Progress goes to `output`.
pub fn run(
    command: &CliCommand,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    match command {
        CliCommand::Compile(args) => compile::run(args, environment, output),
        CliCommand::Validate(args) => validate::run(args, environment, output),
        CliCommand::Test(args) => test::run(args, environment, output),
        CliCommand::Format(args) => format::run(args),
        CliCommand::LanguageServer(args) => language_server::run(args, environment),
        CliCommand::Fetch(args) => fetch::run(args, environment, output),
        CliCommand::Inspect(args) => inspect::run(args),
        CliCommand::Graph(args) => graph::run(args),
        CliCommand::Hosts(args) => hosts::list::run(args),
        CliCommand::Node(command) => run_on_node(command, environment, output),
        CliCommand::Module(ModuleCommand::New(args)) => module::new::run(args),
        CliCommand::Module(ModuleCommand::Build(args)) => module::build::run(args, environment),
        CliCommand::Module(ModuleCommand::Inspect(args)) => module::inspect::run(args, environment),
        CliCommand::Module(ModuleCommand::Check(args)) => {
            module::check::run(args, environment, output)
        }
        CliCommand::Module(ModuleCommand::Schema(args)) => module::schema::run(args, environment),
        CliCommand::Module(ModuleCommand::List(_)) => module::list::run(environment),
        CliCommand::Completions(args) => Ok(completions::run(args)),
        CliCommand::Man(args) => man::run(args),
    }
}

fn run_on_node(
    command: &NodeCommand,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CliError> {
    if let Some((hosts, arguments)) = command.query() {
        if let NodeCommand::Undo(args) = command
            && !(args.noop || args.yes || args.forget)
            && super::question::can_ask(environment, output)
        {
            let plan = [&["undo".to_owned(), "--noop".to_owned()], &arguments[1..]].concat();
            super::question::ask(
                &hosts::query(hosts, plan, environment, output)?.remark,
                "Take these runs back?",
            )?;
        }
        return hosts::query(hosts, arguments, environment, output);
    }
    match command {
        NodeCommand::Plan(args) if !args.run.hosts.on.is_empty() => {
            hosts::run(&args.run, "plan", None, environment, output)
        }
        NodeCommand::Apply(args) if !args.run.hosts.on.is_empty() => {
            hosts::run(&args.run, "apply", Some(args), environment, output)
        }
        #[cfg(target_os = "linux")]
        _ => super::node::run(command, environment, output),
        #[cfg(not(target_os = "linux"))]
        _ => Err(CliError::Usage {
            message: format!("`{}` only works on Linux", command.name()),
            hint: "run it on the machine itself, or add `--on HOST` if the command has that option"
                .to_owned(),
        }),
    }
}
