//! Command-line arguments. The doc comments in this module are the texts of `--help`, the man
//! pages and docs/reference/cli.md.
//!
//! This module does not read the environment. [`super::context`] combines it with the arguments.

use std::path::PathBuf;

pub use agent::{
    AgentCommand, AgentEnableArgs, AgentListenArgs, AgentRunArgs, AgentStatusArgs, JoinRequest,
};
use clap::{ArgAction, Args, CommandFactory, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;
pub use fleet::{
    FleetArgs, FleetCommand, FleetEnrolArgs, FleetInitArgs, FleetOperatorCommand, FleetPageArgs,
    FleetPublishArgs, FleetResumeArgs, FleetSecretArgs, FleetSecretCommand, RolloutOptions,
};
pub use inputs::{
    CompileArgs, CompileOptions, ConsoleArgs, FetchArgs, FormatArgs, GraphArgs, GraphFormat,
    InputOptions, InspectArgs, LanguageServerArgs, SourceOptions, TestArgs, ValidateArgs,
};
pub use module::{
    ModuleBuildArgs, ModuleCheckArgs, ModuleCommand, ModuleInspectArgs, ModuleListArgs,
    ModuleNewArgs, ModuleSchemaArgs, ModuleTryArgs,
};
pub use node::{
    AcceptArgs, ApplyArgs, CommandArgs, ConfirmArgs, ConnectionOptions, ExportArgs, FactsArgs,
    HostOptions, HostsArgs, MachineOptions, NodeOptions, PlanArgs, QueryOptions, RecoverArgs,
    RehearsalOptions, RehearseArgs, RunArgs, StateOptions, UndoArgs,
};
pub use policy::{PolicyCheckArgs, PolicyCommand, PolicySuggestArgs};
pub use project::{InitArgs, RoleCommand, RoleCopyArgs};
pub use publish::{
    BundleCommand, BundlePullArgs, BundlePushArgs, BundleRenewArgs, KeyCommand, KeyNewArgs,
    KeyOption, KeyShowArgs, ModulePushArgs, ModuleSignArgs, SigningOptions,
};
pub use record::{HistoryArgs, ReleaseArgs, ShowArgs, WhyArgs};
use runtime_command::exit::Exit;
use runtime_command::set_flags;

mod agent;
mod fleet;
mod inputs;
mod module;
mod node;
mod parse;
mod policy;
mod project;
mod publish;
mod record;

/// Manifest of a command that names none.
const DEFAULT_MANIFEST: &str = "site.hcl";

/// Version of the program, with those of the contract that it serves.
static VERSION: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| {
    let contract = host_functions::contract::served_versions();
    format!("{} (contract {contract})", env!("CARGO_PKG_VERSION"))
});

/// Manage machines declaratively, with resource types that run in a sandbox
///
/// A manifest declares the desired state of a machine. `compile` turns it into a bundle, a single
/// file, on any computer. On the managed machine, the node, `plan` shows the differences and
/// `apply` corrects them. Everything that is not declared stays unchanged. Each resource type is a
/// WebAssembly component, and the policy of the node limits what it can do.
///
/// Commands for any computer: init, role, compile, validate, test, console, inspect, graph, hosts, key, bundle, fleet.
/// Commands for the node: plan, apply, run, accept, recover, history, show, why, release, facts, export,
/// policy, agent. For authors of resource types: module.
#[derive(Debug, Parser)]
#[command(
    name = "runtime",
    version = VERSION.as_str(),
    max_term_width = 100,
    disable_help_subcommand = true,
    propagate_version = false
)]
#[command(after_help = "See `runtime COMMAND --help` for examples of each command.")]
pub struct CommandLine {
    #[command(subcommand)]
    pub command: CliCommand,
    #[command(flatten)]
    pub everywhere: GlobalOptions,
}

impl CommandLine {
    /// Returns the command line, with the table of exit codes in its help.
    pub fn described() -> clap::Command {
        let codes: String = Exit::ALL
            .iter()
            .map(|exit| format!("\n  {:>2}  {}", exit.code(), exit.meaning()))
            .collect();
        let example = "runtime plan site.hcl";
        let command = Self::command();
        command.after_long_help(format!(
            "Example:\n  {example}\n\nExit codes; if several apply, the first is used:{codes}"
        ))
    }
}

/// Options that every command accepts.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct GlobalOptions {
    /// Print versioned JSON records on stdout, one per line, instead of text
    ///
    /// Each record has the fields `record`, `version` and `seq`. Exactly one record, the last, is a
    /// `result` or an `error`. It contains the exit code.
    #[arg(long, global = true)]
    pub json: bool,
    /// Control when to use colour
    ///
    /// `auto` uses colour on a terminal, unless NO_COLOR is set.
    #[arg(long, global = true, value_name = "WHEN", value_enum, default_value_t = Color::Auto)]
    pub color: Color,
    /// Use verbose output; repeat for debug messages
    ///
    /// Writes a log to stderr instead of the progress bar. The reports of `plan` and `apply` also
    /// show unchanged resources, reasons, whole diffs, and the time and memory used.
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub verbose: u8,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum Color {
    /// Use colour on a terminal
    #[default]
    Auto,
    /// Use colour in files and pipes, too
    Always,
    /// Do not use colour
    Never,
}

#[derive(Debug, Subcommand)]
#[expect(clippy::large_enum_variant, reason = "a run has one value of it")]
pub enum CliCommand {
    Init(InitArgs),
    Compile(CompileArgs),
    Validate(ValidateArgs),
    Test(TestArgs),
    #[command(name = "fmt")]
    Format(FormatArgs),
    Fetch(FetchArgs),
    #[command(name = "lsp")]
    LanguageServer(LanguageServerArgs),
    Inspect(InspectArgs),
    Graph(GraphArgs),
    Hosts(HostsArgs),
    Console(ConsoleArgs),
    /// List and copy the built-in roles
    #[command(subcommand)]
    Role(RoleCommand),
    #[command(flatten)]
    Node(NodeCommand),
    /// Make and show the keys that sign modules and releases
    #[command(subcommand)]
    Key(KeyCommand),
    /// Publish bundles as a signed release, and fetch them
    ///
    /// A release lies in an OCI registry, or in a directory of a web server. Nodes fetch it with `runtime
    /// agent`.
    #[command(subcommand)]
    Bundle(BundleCommand),
    /// Manage thousands of nodes through NATS: reports, rollouts in waves, and secrets
    ///
    /// The nodes run the agent. They need neither the broker nor this command to repair drift.
    Fleet(FleetArgs),
    /// Create, build, inspect, check and publish modules
    ///
    /// A module is a WebAssembly component that implements a resource type, or a provider of one.
    #[command(subcommand)]
    Module(ModuleCommand),
    #[command(hide = true)]
    Completions(CompletionsArgs),
    #[command(hide = true)]
    Man(ManArgs),
}

/// Commands for the node, or for the hosts in `--on`.
#[derive(Debug, Subcommand)]
pub enum NodeCommand {
    Plan(PlanArgs),
    Rehearse(RehearseArgs),
    Apply(ApplyArgs),
    Undo(UndoArgs),
    Confirm(ConfirmArgs),
    Accept(Box<AcceptArgs>),
    Recover(RecoverArgs),
    History(HistoryArgs),
    Show(ShowArgs),
    Why(WhyArgs),
    Release(ReleaseArgs),
    Facts(FactsArgs),
    Export(ExportArgs),
    Run(CommandArgs),
    /// Answer the requests of a controller on standard input
    #[command(hide = true)]
    Serve,
    /// Suggest a policy for this node, or explain one
    ///
    /// The policy says which modules may run on the node, and what they may do.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Let this machine fetch its configuration, and repair drift
    ///
    /// The agent is no daemon: a systemd timer starts one pass at a time.
    #[command(subcommand)]
    Agent(AgentCommand),
}

impl NodeCommand {
    /// Returns the hosts for this command, and its arguments. Only for commands that print text.
    pub fn query(&self) -> Option<(&QueryOptions, Vec<String>)> {
        let (hosts, options, operands): (_, Vec<String>, Vec<String>) = match self {
            Self::History(args) => {
                let owner = args.owner.iter().map(|owner| format!("--owner={owner}"));
                (
                    &args.hosts,
                    owner
                        .chain([format!("--limit={}", args.limit)])
                        .chain(args.state.arguments())
                        .collect(),
                    Vec::new(),
                )
            }
            Self::Show(args) => {
                (&args.hosts, args.state.arguments().collect(), args.run.iter().cloned().collect())
            }
            Self::Why(args) => {
                (&args.hosts, args.state.arguments().collect(), vec![args.object.clone()])
            }
            Self::Facts(args) => {
                let root = args.root.iter().map(|root| format!("--root={}", root.display()));
                (&args.hosts, root.collect(), args.query.iter().cloned().collect())
            }
            Self::Release(args) => {
                let noop = args.noop.then(|| "--noop".to_owned());
                let object =
                    args.object.as_ref().map(|object| format!("{}:{}", object.domain, object.key));
                let operands = [args.owner.to_string()].into_iter().chain(object).collect();
                (&args.hosts, args.state.arguments().chain(noop).collect(), operands)
            }
            Self::Undo(args) => {
                let flags = [
                    ("--noop", args.noop),
                    ("--packages", args.packages),
                    ("--forget", args.forget),
                ];
                let flags = set_flags(flags);
                (
                    &args.hosts,
                    args.node.arguments().chain(flags).collect(),
                    args.run.iter().cloned().collect(),
                )
            }
            Self::Confirm(args) => {
                (&args.hosts, args.node.arguments().collect(), vec![args.run.clone()])
            }
            Self::Recover(args) => {
                let accepted = args.accept.iter().map(|id| format!("--accept={id}"));
                (&args.hosts, args.node.arguments().chain(accepted).collect(), Vec::new())
            }
            Self::Export(args) => {
                let flags = [
                    ("--manual-packages", args.manual_packages),
                    ("--enabled-services", args.enabled_services),
                ];
                let flags = set_flags(flags);
                (&args.hosts, args.node.arguments().chain(flags).collect(), args.objects.clone())
            }
            Self::Run(args) => {
                let flags = [("--stdin", args.stdin), ("--sensitive", args.sensitive)];
                let timeout = format!("--timeout={}ms", args.timeout.as_millis());
                let options = args.node.arguments().chain(set_flags(flags)).chain([timeout]);
                (&args.hosts, options.collect(), args.command.clone())
            }
            _ => return None,
        };
        let end = (!operands.is_empty()).then(|| "--".to_owned());
        let arguments = [self.name().to_owned()]
            .into_iter()
            .chain(options)
            .chain(end)
            .chain(operands)
            .collect();
        (!hosts.on.is_empty()).then_some((hosts, arguments))
    }

    /// Returns the command as it is typed, such as `module new`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Plan(_) => "plan",
            Self::Rehearse(_) => "rehearse",
            Self::Apply(_) => "apply",
            Self::Undo(_) => "undo",
            Self::Confirm(_) => "confirm",
            Self::Accept(_) => "accept",
            Self::Recover(_) => "recover",
            Self::History(_) => "history",
            Self::Show(_) => "show",
            Self::Why(_) => "why",
            Self::Release(_) => "release",
            Self::Facts(_) => "facts",
            Self::Export(_) => "export",
            Self::Run(_) => "run",
            Self::Serve => "serve",
            Self::Agent(AgentCommand::Enable(_)) => "agent enable",
            Self::Agent(AgentCommand::Run(_)) => "agent run",
            Self::Agent(AgentCommand::Status(_)) => "agent status",
            Self::Agent(AgentCommand::Pause { .. }) => "agent pause",
            Self::Agent(AgentCommand::Resume(_)) => "agent resume",
            Self::Agent(AgentCommand::Listen(_)) => "agent listen",
            Self::Agent(AgentCommand::Keys) => "agent keys",
            Self::Agent(AgentCommand::Join) => "agent join",
            Self::Agent(AgentCommand::Disable) => "agent disable",
            Self::Policy(PolicyCommand::Suggest(_)) => "policy suggest",
            Self::Policy(PolicyCommand::Check(_)) => "policy check",
        }
    }
}

impl CliCommand {
    /// Returns the command as it is typed, such as `module new`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Init(_) => "init",
            Self::Role(RoleCommand::List) => "role list",
            Self::Role(RoleCommand::Copy(_)) => "role copy",
            Self::Compile(_) => "compile",
            Self::Validate(_) => "validate",
            Self::Test(_) => "test",
            Self::Format(_) => "fmt",
            Self::LanguageServer(_) => "lsp",
            Self::Fetch(_) => "fetch",
            Self::Inspect(_) => "inspect",
            Self::Graph(_) => "graph",
            Self::Hosts(_) => "hosts",
            Self::Console(_) => "console",
            Self::Node(command) => command.name(),
            Self::Module(ModuleCommand::New(_)) => "module new",
            Self::Module(ModuleCommand::Build(_)) => "module build",
            Self::Module(ModuleCommand::Inspect(_)) => "module inspect",
            Self::Module(ModuleCommand::Check(_)) => "module check",
            Self::Module(ModuleCommand::Try(_)) => "module try",
            Self::Module(ModuleCommand::Schema(_)) => "module schema",
            Self::Module(ModuleCommand::List(_)) => "module list",
            Self::Module(ModuleCommand::Sign(_)) => "module sign",
            Self::Module(ModuleCommand::Push(_)) => "module push",
            Self::Key(KeyCommand::New(_)) => "key new",
            Self::Key(KeyCommand::Show(_)) => "key show",
            Self::Bundle(BundleCommand::Push(_)) => "bundle push",
            Self::Bundle(BundleCommand::Renew(_)) => "bundle renew",
            Self::Bundle(BundleCommand::Pull(_)) => "bundle pull",
            Self::Fleet(args) => args.command.name(),
            Self::Completions(_) => "completions",
            Self::Man(_) => "man",
        }
    }
}

/// Print a shell completion script
#[derive(Debug, Args)]
#[command(
    after_long_help = "Example:\n  runtime completions bash > /etc/bash_completion.d/runtime"
)]
pub struct CompletionsArgs {
    /// Shell to generate the script for
    #[arg(value_enum)]
    pub shell: Shell,
}

/// Write the man pages, one for each command
#[derive(Debug, Args)]
#[command(after_long_help = "Example:\n  runtime man /usr/local/share/man/man1")]
pub struct ManArgs {
    /// Directory for the man pages; created if it does not exist
    #[arg(value_name = "DIR")]
    pub directory: PathBuf,
}
