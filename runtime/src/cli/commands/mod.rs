//! The commands. Each has a file that turns its arguments into an answer.

use runtime_command::environment::Environment;
use runtime_command::error::{CommandError, usage};
use runtime_command::output::{CommandOutput, CommandResult};
use runtime_rollout::RunPurpose;
use runtime_rollout::saved_plans::HostPlans;

use super::args::{
    ApplyArgs, BundleCommand, CliCommand, HostOptions, KeyCommand, ModuleCommand, NodeCommand,
    PlanArgs, RehearseArgs, RoleCommand,
};

mod bundle;
mod compile;
mod completions;
mod console;
mod fetch;
mod fleet;
mod format;
mod help;
mod hosts;
mod inspect;
mod key;
mod language_server;
mod man;
pub(super) mod module;
mod project;
mod takeover;
mod test;
mod validate;

/// Runs `command` and returns its answer, which the caller writes. Progress goes to `output`.
pub fn run(
    command: &CliCommand,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    match command {
        CliCommand::Init(args) => project::init(args),
        CliCommand::Role(RoleCommand::List) => Ok(project::list_roles()),
        CliCommand::Role(RoleCommand::Copy(args)) => project::copy_role(args),
        CliCommand::Compile(args) => compile::run(args, environment, output),
        CliCommand::Validate(args) if !args.on.is_empty() => {
            hosts::validate::run(args, environment, output)
        }
        CliCommand::Console(args) => console::run(args, environment, output),
        CliCommand::Validate(args) => validate::run(args, environment, output),
        CliCommand::Test(args) => test::run(args, environment, output),
        CliCommand::Format(args) => format::run(args),
        CliCommand::LanguageServer(args) => language_server::run(args, environment),
        CliCommand::Fetch(args) => fetch::run(args, environment, output),
        CliCommand::Inspect(args) => inspect::run(args, environment, output),
        CliCommand::Help(args) => help::run(args, output),
        CliCommand::Hosts(args) => hosts::list::run(args, environment),
        CliCommand::Unmanaged(args) => takeover::unmanaged(args, environment, output),
        CliCommand::Export(args) => takeover::export(args, environment, output),
        CliCommand::Node(command) => run_on_node(command, environment, output),
        CliCommand::Module(ModuleCommand::New(args)) => module::new::run(args),
        CliCommand::Module(ModuleCommand::UpdateSdk(args)) => {
            module::new::update_sdk(&args.directory)
        }
        CliCommand::Module(ModuleCommand::Build(args)) => module::build::run(args, environment),
        CliCommand::Module(ModuleCommand::Inspect(args)) => module::inspect::run(args, environment),
        CliCommand::Module(ModuleCommand::Check(args)) => {
            module::check::run(args, environment, output)
        }
        CliCommand::Module(ModuleCommand::Try(args)) => {
            module::trial::run(args, environment, output)
        }
        CliCommand::Module(ModuleCommand::List(_)) => module::list::run(environment),
        CliCommand::Module(ModuleCommand::Sign(args)) => module::publish::sign(args, environment),
        CliCommand::Module(ModuleCommand::Push(args)) => {
            module::publish::push(args, environment, output)
        }
        CliCommand::Key(KeyCommand::New(args)) => key::new(args, environment),
        CliCommand::Key(KeyCommand::Show(args)) => key::show(args, environment),
        CliCommand::Bundle(BundleCommand::Push(args)) => bundle::push(args, environment),
        CliCommand::Bundle(BundleCommand::Renew(args)) => bundle::renew(args, environment),
        CliCommand::Bundle(BundleCommand::Pull(args)) => bundle::pull(args, environment),
        CliCommand::Fleet(args) => fleet::run(args, environment, output),
        CliCommand::Completions(args) => Ok(completions::run(args)),
        CliCommand::Man(args) => man::run(args),
    }
}

fn run_on_node(
    command: &NodeCommand,
    environment: &Environment,
    output: &CommandOutput,
) -> Result<CommandResult, CommandError> {
    if let NodeCommand::Plan(PlanArgs { run, .. }) | NodeCommand::Apply(ApplyArgs { run, .. }) =
        command
    {
        super::context::check_subject(&run.subject)?;
    }
    if let Some((hosts, mut arguments)) = command.query() {
        if matches!(command, NodeCommand::Show(_)) && output.options().verbosity > 0 {
            arguments.insert(1, "--verbose".to_owned());
        }
        return hosts::query::run(command, hosts, &arguments, environment, output);
    }
    let plan_file = match command {
        NodeCommand::Apply(args) => args.plan.as_deref(),
        NodeCommand::Show(args) => args.plan(),
        _ => None,
    };
    match (command, plan_file.map(HostPlans::read).transpose()?.flatten()) {
        (NodeCommand::Show(args), Some(plans)) => Ok(plans.show(args.markdown, output)),
        (NodeCommand::Rehearse(args), _) if !args.run.hosts.on.is_empty() => hosts::run(
            &args.run,
            &RunPurpose::Rehearse(args.options.with(&environment.settings).arguments()),
            environment,
            output,
        ),
        (NodeCommand::Plan(args), _) if !args.run.hosts.on.is_empty() => {
            let purpose = RunPurpose::Plan { out: args.out.as_deref(), as_markdown: args.markdown };
            hosts::run(&args.run, &purpose, environment, output)
        }
        (NodeCommand::Apply(args), None)
            if !args.run.hosts.on.is_empty() && args.plan.is_some() =>
        {
            Err(usage(
                "`--plan` names no plan for hosts",
                "save one with `runtime plan --on HOST --out FILE`",
            ))
        }
        (NodeCommand::Apply(args), approved)
            if approved.is_some() || !args.run.hosts.on.is_empty() =>
        {
            let purpose = match args {
                _ if args.health_only => RunPurpose::Health,
                args => RunPurpose::Apply(hosts::apply_options(args, approved, environment)),
            };
            hosts::run(&args.run, &purpose, environment, output)
        }
        (
            NodeCommand::Plan(PlanArgs { run, .. })
            | NodeCommand::Apply(ApplyArgs { run, .. })
            | NodeCommand::Rehearse(RehearseArgs { run, .. }),
            _,
        ) if run.hosts != HostOptions::default() => {
            Err(usage("an option for hosts has no effect on this machine", "add `--on HOST`"))
        }
        #[cfg(target_os = "linux")]
        _ => super::node::run(command, environment, output),
        #[cfg(not(target_os = "linux"))]
        _ => Err(usage(
            format!("`{}` only works on Linux", command.name()),
            "run it on the machine itself, or add `--on HOST` if the command has that option",
        )),
    }
}
