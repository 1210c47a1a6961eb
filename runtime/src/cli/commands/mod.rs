//! The commands. Each has a file that turns its arguments into an answer.

use super::args::{Command, ModuleCommand, NodeCommand};
use super::context::Environment;
use super::error::CliError;
use super::output::{Answer, Output};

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
///
/// # Errors
/// If the command cannot return an answer.
pub fn run(command: &Command, environment: &Environment, output: &Output) -> Result<Answer, CliError> {
    match command {
        Command::Compile(args) => compile::run(args, environment, output),
        Command::Validate(args) => validate::run(args, environment, output),
        Command::Test(args) => test::run(args, environment, output),
        Command::Format(args) => format::run(args),
        Command::LanguageServer(args) => language_server::run(args, environment),
        Command::Fetch(args) => fetch::run(args, environment, output),
        Command::Inspect(args) => inspect::run(args),
        Command::Graph(args) => graph::run(args),
        Command::Node(command) => run_on_node(command, environment, output),
        Command::Module(ModuleCommand::New(args)) => module::new::run(args),
        Command::Module(ModuleCommand::Build(args)) => module::build::run(args, environment),
        Command::Module(ModuleCommand::Inspect(args)) => module::inspect::run(args, environment),
        Command::Module(ModuleCommand::Check(args)) => module::check::run(args, environment, output),
        Command::Module(ModuleCommand::Schema(args)) => module::schema::run(args, environment),
        Command::Module(ModuleCommand::List(_)) => module::list::run(environment),
        Command::Completions(args) => Ok(completions::run(args)),
        Command::Man(args) => man::run(args),
    }
}

fn run_on_node(command: &NodeCommand, environment: &Environment, output: &Output) -> Result<Answer, CliError> {
    if let Some((hosts, arguments)) = command.query() {
        if let NodeCommand::Undo(args) = command
            && !(args.noop || args.yes || args.forget)
            && super::question::can_ask(environment, output)
        {
            let plan = [&["undo".to_owned(), "--noop".to_owned()], &arguments[1..]].concat();
            super::question::ask(&hosts::query(hosts, plan, environment, output)?.remark, "Take these runs back?")?;
        }
        return hosts::query(hosts, arguments, environment, output);
    }
    match command {
        NodeCommand::Plan(args) if !args.run.hosts.on.is_empty() => hosts::run(&args.run, "plan", None, environment, output),
        NodeCommand::Apply(args) if !args.run.hosts.on.is_empty() => {
            hosts::run(&args.run, "apply", Some(args), environment, output)
        }
        #[cfg(target_os = "linux")]
        _ => super::node::run(command, environment, output),
        #[cfg(not(target_os = "linux"))]
        _ => Err(CliError::Usage {
            message: format!("`{}` only works on Linux", command.name()),
            hint: "run it on the machine itself, or add `--on HOST` if the command has that option".to_owned(),
        }),
    }
}
