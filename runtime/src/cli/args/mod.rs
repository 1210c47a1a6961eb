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
    CompileArgs, CompileOptions, ConsoleArgs, FetchArgs, FormatArgs, GraphFormat, InputOptions,
    InspectArgs, LanguageServerArgs, TestArgs, ValidateArgs,
};
pub use module::{
    ModuleBuildArgs, ModuleCheckArgs, ModuleCommand, ModuleInspectArgs, ModuleListArgs,
    ModuleNewArgs, ModuleTryArgs,
};
pub use node::{
    ApplyArgs, CommandArgs, ConfirmArgs, ConnectionOptions, DiscoverArgs, ExportArgs, FactsArgs,
    HostOptions, HostsArgs, MachineOptions, NodeOptions, PlanArgs, QueryOptions, RecoverArgs,
    RehearsalOptions, RehearseArgs, RunArgs, StateOptions, StatusArgs, UndoArgs, UnmanagedArgs,
};
pub use policy::{PolicyCheckArgs, PolicyCommand, PolicySuggestArgs};
pub use project::{HelpArgs, InitArgs, RoleCommand, RoleCopyArgs};
pub use publish::{
    BundleCommand, BundlePullArgs, BundlePushArgs, BundleRenewArgs, KeyCommand, KeyNewArgs,
    KeyOption, KeyShowArgs, ModulePushArgs, ModuleSignArgs, RegistryOptions, SigningOptions,
};
pub use record::{DisownArgs, HistoryArgs, ShowArgs, WhyArgs};
use runtime_command::set_flags;

mod agent;
mod fleet;
mod inputs;
mod module;
mod node;
pub(super) mod parse;
mod policy;
mod project;
mod publish;
mod record;

/// Manifest of a command that names none.
pub(super) const DEFAULT_MANIFEST: &str = "site.hcl";

/// Version of the program, with those of the contract that it serves.
static VERSION: std::sync::LazyLock<String> = std::sync::LazyLock::new(|| {
    let contract = host_functions::contract::served_versions();
    format!("{} (contract {contract})", env!("CARGO_PKG_VERSION"))
});

/// Bring Linux servers to the state that you declare
#[derive(Debug, Parser)]
#[command(
    name = "runtime",
    version = VERSION.as_str(),
    max_term_width = 100,
    disable_help_subcommand = true,
    propagate_version = false
)]
pub struct CommandLine {
    #[command(subcommand)]
    pub command: CliCommand,
    #[command(flatten)]
    pub everywhere: GlobalOptions,
}

/// The commands by their heading in the help. The first seven are all that a colleague on call needs.
const COMMAND_GROUPS: [(&str, &[&str]); 6] = [
    ("Everyday commands", &["init", "plan", "apply", "undo", "status", "history", "help"]),
    (
        "Write manifests",
        &["validate", "rehearse", "test", "fmt", "role", "fetch", "console", "export", "lsp"],
    ),
    (
        "Inspect and repair servers",
        &["hosts", "facts", "show", "why", "unmanaged", "run", "confirm", "recover", "disown"],
    ),
    ("Compile once, apply anywhere", &["compile", "inspect", "bundle", "key"]),
    ("Servers that fetch their configuration", &["agent", "fleet"]),
    ("Resource types of your own", &["module", "policy"]),
];

impl CommandLine {
    /// Returns the command line, with its commands under headings in the help.
    pub fn described() -> clap::Command {
        let command = Self::command();
        let mut template = "{about}\n\nUsage: runtime COMMAND [OPTIONS]\n".to_owned();
        for (heading, names) in COMMAND_GROUPS {
            template += &format!("\n{heading}:\n");
            for name in names {
                let about = command.find_subcommand(name).and_then(clap::Command::get_about);
                template +=
                    &format!("  {name:10}{}\n", about.map(ToString::to_string).unwrap_or_default());
            }
        }
        template +=
            "\nNew here? Run `runtime help tutorial`. `runtime COMMAND -h` lists the options.\n";
        command.help_template(template)
    }
}

/// Options that every command accepts.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct GlobalOptions {
    /// Print JSON records, one per line
    ///
    /// Each record has the fields `record`, `version` and `seq`. Exactly one record, the last, is a
    /// `result` or an `error`. It contains the exit code.
    #[arg(long, global = true)]
    pub json: bool,
    /// When to use colour
    ///
    /// `auto` uses colour on a terminal, unless NO_COLOR is set.
    #[arg(long, global = true, value_name = "WHEN", value_enum, default_value_t = Color::Auto, hide_short_help = true)]
    pub color: Color,
    /// Show more; repeat for debug messages
    ///
    /// Writes a log to stderr instead of the progress bar. The reports of `plan` and `apply` also
    /// show unchanged resources, reasons, whole diffs, and the time and memory used.
    #[arg(short, long, global = true, action = ArgAction::Count)]
    pub verbose: u8,
    /// Override a setting of `runtime.hcl`
    ///
    /// Can be repeated. `runtime help settings` lists the settings.
    #[arg(long = "set", global = true, value_name = "NAME=VALUE", value_parser = parse::variable)]
    pub settings: Vec<(String, String)>,
    /// Check a pull request that nobody has reviewed
    ///
    /// For `fmt`, `validate` and `test`. Ignores `runtime.hcl`, decrypts nothing, reads no role outside the project, and
    /// leaves out tests with an `image`.
    #[arg(long, global = true, hide_short_help = true)]
    pub untrusted: bool,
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
    Help(HelpArgs),
    Hosts(HostsArgs),
    Unmanaged(UnmanagedArgs),
    Export(ExportArgs),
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
    /// Roll releases out to thousands of nodes, and see their reports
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
    Recover(RecoverArgs),
    Status(StatusArgs),
    History(HistoryArgs),
    Show(ShowArgs),
    Why(WhyArgs),
    Disown(DisownArgs),
    Facts(FactsArgs),
    #[command(hide = true)]
    Discover(DiscoverArgs),
    Run(CommandArgs),
    /// Answer the requests of a controller on standard input
    #[command(hide = true)]
    Serve,
    /// Suggest a policy for this node, or explain one
    ///
    /// The policy says which modules may run on the node, and what they may do.
    #[command(subcommand)]
    Policy(PolicyCommand),
    /// Let this machine fetch its configuration, and correct drift
    ///
    /// The agent is no daemon: a systemd timer starts one run at a time.
    #[command(subcommand)]
    Agent(AgentCommand),
}

impl NodeCommand {
    /// Returns the hosts for this command, and its arguments. Only for commands that print text.
    pub fn query(&self) -> Option<(&QueryOptions, Vec<String>)> {
        let (hosts, options, operands): (_, Vec<String>, Vec<String>) = match self {
            Self::Status(args) => (&args.hosts, args.node.arguments().collect(), Vec::new()),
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
            Self::Disown(args) => {
                let noop = args.noop.then(|| "--dry-run".to_owned());
                let object =
                    args.object.as_ref().map(|object| format!("{}:{}", object.domain, object.key));
                let operands = [args.owner.to_string()].into_iter().chain(object).collect();
                (&args.hosts, args.state.arguments().chain(noop).collect(), operands)
            }
            Self::Undo(args) => {
                let flags = [
                    ("--dry-run", args.noop),
                    ("--packages", args.packages),
                    ("--reveal", args.reveal),
                    ("--forget", args.forget),
                ];
                let owner = args.owner.iter().map(|owner| format!("--owner={owner}"));
                (
                    &args.hosts,
                    args.node.arguments().chain(set_flags(flags)).chain(owner).collect(),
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
            Self::Recover(_) => "recover",
            Self::Status(_) => "status",
            Self::History(_) => "history",
            Self::Show(_) => "show",
            Self::Why(_) => "why",
            Self::Disown(_) => "disown",
            Self::Facts(_) => "facts",
            Self::Discover(_) => "discover",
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
    /// Returns the directory with the `runtime.hcl` for this command: that of its manifest, or the working directory
    /// if it uses the inventory there. Other commands have none, since root may run them in `/tmp`.
    pub fn project_directory(&self) -> Option<PathBuf> {
        let (subject, uses_inventory) = match self {
            Self::Node(
                NodeCommand::Plan(PlanArgs { run, .. })
                | NodeCommand::Apply(ApplyArgs { run, .. })
                | NodeCommand::Rehearse(RehearseArgs { run, .. }),
            ) => (Some(&run.subject), !run.hosts.on.is_empty()),
            Self::Node(NodeCommand::Policy(PolicyCommand::Suggest(args))) => {
                (Some(&args.subject), false)
            }
            Self::Node(command) => (None, command.query().is_some()),
            Self::Compile(CompileArgs { manifest, .. })
            | Self::Console(ConsoleArgs { manifest, .. })
            | Self::Fetch(FetchArgs { manifest, .. }) => (Some(manifest), false),
            Self::Validate(ValidateArgs { subject, .. })
            | Self::Inspect(InspectArgs { subject, .. })
            | Self::Test(TestArgs { subject, .. }) => (Some(subject), false),
            _ => (None, matches!(self, Self::Fleet(_))),
        };
        match subject.filter(|path| path.as_os_str() != "-" && super::context::is_manifest(path)) {
            Some(manifest) => Some(runtime_controller::manifest_directory(manifest)),
            None => uses_inventory.then(PathBuf::new),
        }
    }

    /// Returns true if the text on stdout is for people, so that long lines may be wrapped.
    pub fn prints_prose(&self) -> bool {
        match self {
            Self::Node(NodeCommand::Plan(args)) => !args.markdown,
            Self::Node(NodeCommand::Show(args)) => !args.markdown,
            _ => {
                let name = self.name();
                [
                    "apply",
                    "rehearse",
                    "undo",
                    "recover",
                    "why",
                    "history",
                    "test",
                    "help",
                    "module inspect",
                ]
                .contains(&name)
                    || name.starts_with("fleet ")
                    || name.starts_with("agent ")
            }
        }
    }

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
            Self::Help(_) => "help",
            Self::Hosts(_) => "hosts",
            Self::Unmanaged(_) => "unmanaged",
            Self::Export(_) => "export",
            Self::Console(_) => "console",
            Self::Node(command) => command.name(),
            Self::Module(ModuleCommand::New(_)) => "module new",
            Self::Module(ModuleCommand::UpdateSdk(_)) => "module update-sdk",
            Self::Module(ModuleCommand::Build(_)) => "module build",
            Self::Module(ModuleCommand::Inspect(_)) => "module inspect",
            Self::Module(ModuleCommand::Check(_)) => "module check",
            Self::Module(ModuleCommand::Try(_)) => "module try",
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
