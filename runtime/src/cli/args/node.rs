//! Arguments of the commands that inspect or change a node.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use runtime_command::settings::Settings;
use runtime_model::author::RunAuthor;
use runtime_model::ids::{OwnerName, ResourceId};
use runtime_model::project::{OriginDigest, WorkingDirectory};
use runtime_model::selection::Selection;

use super::{InputOptions, parse};

/// Show the changes that `apply` would make
///
/// Takes a manifest, or a bundle that was compiled on another machine. Reads the node under the
/// same policy as `apply`. Writes nothing, neither to the node nor to the state directory.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime plan site.hcl
  runtime plan site.hcl --detailed-exitcode         # 2 if something would change
  runtime plan site.hcl --out site.plan
  runtime plan site.hcl --on web1 --on admin@web2
  runtime plan site.wasm.tar --root /mnt/image")]
pub struct PlanArgs {
    #[command(flatten)]
    pub run: RunArgs,
    /// Save the plan to this file, for `apply --plan`
    #[arg(long, value_name = "FILE", help_heading = "Run")]
    pub out: Option<PathBuf>,
    /// Print the plan as Markdown, for a pull request
    #[arg(long, help_heading = "Run", conflicts_with = "json")]
    pub markdown: bool,
}

/// Make the changes, on this machine or over ssh
///
/// A manifest is compiled first, with the facts of this node. A bundle can come from another
/// machine.
///
/// The bundle and the policy are checked before anything changes. Then each resource is checked in
/// order, changed if it differs from its declaration, and checked again. If a resource fails, only
/// the resources that require it are blocked.
///
/// Each change is recorded in a journal before it starts. If a run is interrupted, run the same
/// command again to continue.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime apply site.hcl --var role=db
  runtime apply site.hcl --on web1 --on web2        # over ssh
  runtime apply site.hcl --plan site.plan           # only what `plan --out` has saved
  runtime apply site.wasm.tar
  runtime apply site.wasm.tar --root /mnt/image --policy image-policy.hcl")]
pub struct ApplyArgs {
    #[command(flatten)]
    pub run: RunArgs,
    /// Make only the changes in this saved plan
    ///
    /// The plan must be for the same manifest and node. It is refused if a later run has changed
    /// one of its resources. Any other change that turns out to be necessary is refused, too.
    ///
    /// The plan has its own hosts, `--only`, `--skip` and `--reboot`. `--on` selects some of its
    /// hosts.
    #[arg(long, value_name = "FILE", help_heading = "Run", conflicts_with_all = ["only", "skip", "reboot"])]
    pub plan: Option<PathBuf>,
    /// Run only the health checks
    ///
    /// Resources are neither compared nor changed. A resource fails if its health check is critical
    /// or gives no result.
    #[arg(long, hide = true)]
    pub health_only: bool,
    /// Also run the health checks of other manifests, as after a reboot
    #[arg(long, hide = true, requires = "health_only")]
    pub after_reboot: bool,
    /// Roll back if a resource or a health check fails
    ///
    /// With `--on`, each host decides for itself.
    #[arg(long, help_heading = "Run", conflicts_with_all = ["health_only"])]
    pub undo_on_failure: bool,
    /// Roll back unless a new login confirms the run
    ///
    /// WHEN is `auto`, `off`, or a time such as `60s`. With `--on`, this program confirms the run by logging in again, and the default is `auto`: only a run that
    /// changes the firewall, sshd, keys or sudo needs a confirmation, within 30 seconds. With a time, every run with
    /// a change needs one. Without `--on`, log in again yourself, and run `runtime confirm`; that needs systemd. A run that cannot arm the
    /// rollback changes nothing.
    #[arg(long, value_name = "WHEN", value_parser = parse::confirm_mode, help_heading = "Run", conflicts_with_all = ["health_only"])]
    pub confirm: Option<runtime_model::confirm::ConfirmMode>,
    /// Do not ask before deleting something
    ///
    /// A run without a terminal never asks, nor does one with `--plan`.
    #[arg(long, short, help_heading = "Run")]
    pub yes: bool,
    /// Try the changes on a copy of the machine first
    ///
    /// The apply starts only if the rehearsal finds nothing wrong. What cannot be rehearsed is shown, and then applied. With `--on`, all hosts that would change
    /// rehearse before the first one applies.
    #[arg(long, help_heading = "Run", conflicts_with_all = ["health_only", "root"])]
    pub rehearse: bool,
    /// Change this computer, although the project has an inventory
    #[arg(long, help_heading = "Run", conflicts_with = "on")]
    pub local: bool,
    /// Build a container image, as in `docker build`
    ///
    /// The run leaves no state, no cache and no undo records in the image, and skips the health checks.
    #[arg(long, help_heading = "Run", conflicts_with_all = ["on", "root", "rehearse"])]
    pub build_image: bool,
}

/// Try the changes on a temporary copy of the machine
///
/// Unlike `plan`, a rehearsal sees past its first change: packages are installed, services start
/// and health checks run. A second apply must then change nothing. The report also names failed
/// units, and the users, ports, units and files in /etc that no resource declares.
///
/// The copy guards against accidents, not against hostile code. Root in the copy is nobody on the
/// node, and reaches only the node's package repositories. What needs
/// the kernel, a block device or the network is reported as not rehearsed, with exit code 3.
/// Needs root and Linux 5.19.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime rehearse site.hcl
  runtime rehearse site.hcl --start postgresql --shell
  runtime rehearse site.hcl --on web1
  runtime rehearse site.hcl --image debian.tar.zst")]
pub struct RehearseArgs {
    #[command(flatten)]
    pub run: RunArgs,
    #[command(flatten)]
    pub options: RehearsalOptions,
    /// Open a shell in the copy before it goes
    #[arg(long, help_heading = "Rehearsal", conflicts_with_all = ["on", "json"])]
    pub shell: bool,
    /// Boot this system instead of a copy of the node
    ///
    /// A root directory, a tar archive of one, or a container image such as
    /// `oci://registry.example.org/debian:12`. It gets the policy of this machine, and its secrets
    /// only with `--secrets-dir`.
    #[arg(long, value_name = "DIR|FILE|ADDRESS", help_heading = "Rehearsal", conflicts_with_all = ["on", "state_dir"])]
    pub image: Option<PathBuf>,
}

/// Options for a throwaway machine.
#[derive(Debug, Clone, Default, PartialEq, Args)]
#[command(next_help_heading = "Rehearsal")]
pub struct MachineOptions {
    /// Also start this unit in the copy; can be repeated
    ///
    /// By default, the copy runs only the units that the manifest names and the node runs.
    #[arg(long, value_name = "UNIT")]
    pub start: Vec<String>,
    /// Let commands in the copy use HTTPS, and download with HTTP, from any server but the node
    ///
    /// What they ask of those servers is real. They must follow $http_proxy and $https_proxy.
    #[arg(long)]
    pub network: bool,
    /// Limit for the memory and the written files of the copy [default: half of the available memory]
    #[arg(long, value_name = "SIZE", value_parser = parse::size)]
    pub memory: Option<u64>,
}

/// Options for a rehearsal and its report.
#[derive(Debug, Clone, Default, PartialEq, Args)]
#[command(next_help_heading = "Rehearsal")]
pub struct RehearsalOptions {
    #[command(flatten)]
    pub machine: MachineOptions,
    /// List every written file that no resource declares
    #[arg(long)]
    pub files: bool,
}

impl MachineOptions {
    /// Returns the arguments for another run of this program.
    pub fn arguments(&self) -> Vec<String> {
        let flags = runtime_command::set_flags([("--network", self.network)]);
        let memory = self.memory.map(|bytes| format!("--memory={}KiB", bytes >> 10));
        self.start.iter().map(|unit| format!("--start={unit}")).chain(flags).chain(memory).collect()
    }
}

impl RehearsalOptions {
    /// Returns these options, with the settings of the project as their defaults.
    pub fn with(&self, settings: &Settings) -> Self {
        let machine = MachineOptions {
            start: [&settings.rehearsal_start[..], &self.machine.start].concat(),
            network: self.machine.network || settings.rehearsal_network,
            memory: self.machine.memory.or(settings.rehearsal_memory),
        };
        Self { machine, files: self.files }
    }

    /// Returns the arguments for another run of this program.
    pub fn arguments(&self) -> Vec<String> {
        let flags = runtime_command::set_flags([("--files", self.files)]);
        self.machine.arguments().into_iter().chain(flags).collect()
    }
}

/// Roll back the changes of a run
///
/// Takes the newest run of the project in this directory that has changed something, or may have.
///
/// Files, accounts, services, mounts, kernel parameters and firewall tables get the state that they
/// had before the run, and packages that it installed are removed. An object that somebody has
/// changed since stays, and is named.
///
/// On a terminal, the command shows its plan and asks. Afterwards, the same manifest is not applied again
/// until you edit it or pass `--again`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime undo --dry-run     # only the plan
  runtime undo               # the newest run with changes; again for the one before it
  runtime undo 3fa9 --packages
  runtime undo --on web1 --yes")]
pub struct UndoArgs {
    /// User and commit of the controller, as JSON
    #[arg(long, hide = true, value_parser = super::parse::author)]
    pub author: Option<RunAuthor>,
    /// Id of the run, or its beginning, also that of an undo [default: the newest apply of this
    /// project that is not undone]
    pub run: Option<String>,
    /// Take the newest run of the manifest with this name
    #[arg(long, value_name = "NAME", conflicts_with_all = ["run", "forget"])]
    pub owner: Option<OwnerName>,
    /// Working directory of the controller, as JSON
    #[arg(long, hide = true, value_parser = parse::working_directory)]
    pub directory: Option<WorkingDirectory>,
    /// Report the changes without making them
    #[arg(long = "dry-run")]
    pub noop: bool,
    /// Do not ask
    #[arg(long, short)]
    pub yes: bool,
    /// Also install the earlier version of packages that the run upgraded or removed
    ///
    /// Their data may have been migrated since.
    #[arg(long)]
    pub packages: bool,
    /// Show the output of a failed command, even if it may have secrets
    #[arg(long)]
    pub reveal: bool,
    /// Erase all old contents instead, with the secrets in them. No earlier run can be undone
    /// afterwards
    #[arg(long, conflicts_with_all = ["run", "noop", "packages"])]
    pub forget: bool,
    /// Manifest of the project, whose `rollout` steps drain each host [default: site.hcl]
    #[arg(long, value_name = "FILE", requires = "on")]
    pub manifest: Option<PathBuf>,
    /// Wait for the confirmation of a run, and roll it back if none comes. With RUN, do not wait
    #[arg(long, hide = true)]
    pub unconfirmed: bool,
    #[command(flatten)]
    pub node: NodeOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// Cancel the automatic rollback of `apply --confirm`
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime confirm 3fa9
  runtime confirm 3fa9 --on web1")]
pub struct ConfirmArgs {
    /// Id of the run, or its beginning
    pub run: String,
    #[command(flatten)]
    pub node: NodeOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// Arguments that `plan` and `apply` share.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Run")]
pub struct RunArgs {
    /// Manifest or bundle
    ///
    /// `-` reads either from standard input.
    #[arg(value_name = "SITE.hcl|BUNDLE", default_value = super::DEFAULT_MANIFEST)]
    pub subject: PathBuf,
    /// Apply only these resources, and what they require
    ///
    /// Can be repeated. The address of a resource or a role, such as `file.motd` or `role.web`, or a tag. Commas
    /// separate several. Such a run deletes nothing that is no longer declared.
    #[arg(long, value_name = "ADDRESS|TAG", alias = "tags")]
    pub only: Vec<String>,
    /// Skip these resources, and what requires them
    #[arg(long, value_name = "ADDRESS|TAG", alias = "skip-tags")]
    pub skip: Vec<String>,
    /// Wait this long for another run, such as `5m`
    #[arg(long, value_name = "TIME", value_parser = parse::time)]
    pub wait: Option<Duration>,
    /// User and commit of the controller, as JSON
    #[arg(long, hide = true, value_parser = parse::author)]
    pub author: Option<RunAuthor>,
    /// Origin of the manifest that a controller has compiled
    #[arg(long, hide = true)]
    pub origin: Option<OriginDigest>,
    /// Commit that has revoked access on this host, and that the checkout of the controller contains
    #[arg(long, hide = true)]
    pub contains: Vec<String>,
    /// Id that the run has on all hosts
    #[arg(long, hide = true)]
    pub run_id: Option<runtime_model::ids::RunId>,
    /// Exit with 2 if there are changes
    ///
    /// Runs with failures or other problems keep their exit code.
    #[arg(long)]
    pub detailed_exitcode: bool,
    /// Give revoked access back, or accept a manifest with a lower `serial` than the last one
    ///
    /// With `--on`, also accept a checkout that lacks the commit of the last apply.
    #[arg(long, hide_short_help = true)]
    pub allow_older: bool,
    /// Apply a manifest that was rolled back
    #[arg(long)]
    pub again: bool,
    /// Allow a run that deletes much, or your own access
    ///
    /// Without this option, a run may delete neither more than half of the manifest's objects, nor your last SSH key
    /// or rule of sudo. A manifest without a name may not delete what came from another directory or repository.
    /// This only concerns resources with `removed = "delete"`.
    #[arg(long)]
    pub allow_removals: bool,
    /// Read all files, also those that have not changed since the last run
    ///
    /// By default, a file is not read again if its size, times and inode are the same. Only a
    /// program that had mapped the file into its memory before can change it without a trace.
    #[arg(long, hide_short_help = true)]
    pub full: bool,
    /// Show output that may contain a secret
    ///
    /// This is the output of validators and commands, which goes to standard error, and the names
    /// that a rehearsal withholds. Known sensitive values are masked, but other forms of them can
    /// appear, such as a part or an encoding. Nothing that is revealed is stored.
    #[arg(long)]
    pub reveal: bool,
    /// Build the module in this directory, and use it; can be repeated
    ///
    /// The policy must have a rule for its name. For this run, the rule accepts the new digest.
    #[arg(long, value_name = "DIR", conflicts_with = "on", hide_short_help = true)]
    pub dev: Vec<PathBuf>,
    /// Directory with the secrets of the node [default: /etc/runtime/secrets]
    ///
    /// Contains one file for each secret. The directory and the files must be accessible only to
    /// their owner. With `--root`, the
    /// default is still the directory of this machine, as for the policy.
    #[arg(long, value_name = "DIR", help_heading = "Node", hide_short_help = true)]
    pub secrets_dir: Option<PathBuf>,
    #[command(flatten)]
    pub hosts: HostOptions,
    #[command(flatten)]
    pub inputs: InputOptions,
    #[command(flatten)]
    pub node: NodeOptions,
}

impl RunArgs {
    pub fn selection(&self) -> Selection {
        let [only, skip] = [&self.only, &self.skip]
            .map(|lists| lists.iter().flat_map(|list| parse::selectors(list)).collect());
        Selection { only, skip }
    }
}

/// Run a command as root, here or on other machines
///
/// Prints its standard output and standard error together. Hosts with the same output share one
/// heading. The exit code is 1 if the command fails anywhere.
///
/// On a node with a policy, the command is an `exec` resource of the manifest `runtime-run`, so the
/// policy must allow it.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime run -- id -u
  runtime run --on web -- uptime
  runtime run --on all -- sh -c 'df -h / | tail -n 1'")]
pub struct CommandArgs {
    /// Program and arguments. No shell is involved
    #[arg(value_name = "COMMAND", required = true, last = true)]
    pub command: Vec<String>,
    /// Time after which the command is killed
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse::time)]
    pub timeout: Duration,
    /// Pass the text on standard input to the command
    #[arg(long)]
    pub stdin: bool,
    /// Show nothing of the output, and record nothing of the input
    #[arg(long)]
    pub sensitive: bool,
    /// Print both outputs as one text at the end, as for one of several hosts
    #[arg(long, hide = true)]
    pub collect: bool,
    #[command(flatten)]
    pub node: NodeOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// List the hosts that `--on` can name
///
/// Reads only the inventory, and connects to none. Values of variables are not shown, because
/// they may be sensitive.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime hosts
  runtime hosts web --variables")]
pub struct HostsArgs {
    /// Hosts to list, as for `--on`
    #[arg(value_name = "HOST", default_value = "all")]
    pub selectors: Vec<String>,
    /// Also list the variables of each host, with the places that set them
    #[arg(long)]
    pub variables: bool,
    /// Inventory [default: hosts.hcl in the working directory]
    #[arg(long, value_name = "FILE")]
    pub hosts: Option<PathBuf>,
}

/// Options for running on other machines.
#[derive(Debug, Clone, Default, PartialEq, Args)]
#[command(next_help_heading = "Hosts")]
pub struct HostOptions {
    /// Run on these hosts, over ssh
    ///
    /// Can be repeated. A name or a label from the inventory, `all`, a pattern with `*`, or a destination for
    /// `ssh`. Commas separate several, and `!` excludes: `web,!web3`.
    ///
    /// Nothing has to be installed there. This program is copied once, to /var/cache/runtime. It
    /// runs as root, or with `sudo`. Policy, secrets and state are those of the host.
    ///
    /// The first host of each distinct change runs alone. The others follow only if it succeeds. A
    /// host that is unreachable before its change stops no other. $RUNTIME_SSH can have another
    /// program than `ssh`, and options for it.
    ///
    /// After Ctrl-C, each host finishes its resources in progress. A host whose connection breaks
    /// completes its run.
    #[arg(long, value_name = "HOST", conflicts_with_all = ["root", "state_dir", "secrets_dir", "host"])]
    pub on: Vec<String>,
    /// Number of hosts that change at the same time
    ///
    /// The default is 10, or 1 with `--reboot`. It cannot raise the `batch` of a `rollout` block.
    #[arg(long, value_name = "N", value_parser = parse::batch)]
    pub batch: Option<usize>,
    /// Reboot each host that needs it
    ///
    /// The run waits for the host, and runs its health checks. A resource asks for that with `meta { reboot = true }`. So do a new kernel in /boot and the
    /// file /run/reboot-required.
    #[arg(long)]
    pub reboot: bool,
    #[command(flatten)]
    pub connection: ConnectionOptions,
}

/// Options for the connection to other machines.
#[derive(Debug, Clone, Default, PartialEq, Args)]
#[command(next_help_heading = "Hosts")]
pub struct ConnectionOptions {
    /// Ask for the password of `sudo` on the hosts
    #[arg(long)]
    pub ask_sudo_password: bool,
}

/// Options for commands that only read from other machines.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Hosts")]
pub struct QueryOptions {
    /// Run this on these hosts over `ssh` instead of this machine; can be repeated
    ///
    /// `runtime apply --help` explains how hosts are reached.
    #[arg(long, value_name = "HOST")]
    pub on: Vec<String>,
    /// Inventory [default: hosts.hcl in the working directory, if it exists]
    #[arg(long, value_name = "FILE", requires = "on")]
    pub hosts: Option<PathBuf>,
    /// Number of hosts that run at the same time [default: 32, or 1 for `undo`]
    #[arg(long, value_name = "N", requires = "on", value_parser = parse::batch)]
    pub batch: Option<usize>,
    #[command(flatten)]
    pub connection: ConnectionOptions,
}

/// Options for the node, its policy and its data.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Node")]
pub struct NodeOptions {
    #[command(flatten)]
    pub state: StateOptions,
    /// Policy that limits the modules [default: /etc/runtime/policy.hcl, if it exists]
    ///
    /// With `--root`, the default is still the policy of this machine. Files below that directory
    /// must not decide what may be done to it. `none` runs without a policy, although earlier runs had one.
    #[arg(long, value_name = "FILE", hide_short_help = true)]
    pub policy: Option<PathBuf>,
    /// Directory for compiled code, for a rehearsal. People set $RUNTIME_CACHE_DIR
    #[arg(long, hide = true)]
    pub cache_dir: Option<PathBuf>,
}

/// Options that select a node and its state.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Node")]
pub struct StateOptions {
    /// Use this directory as the node's `/`
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub root: Option<PathBuf>,
    /// Directory for the journal, claims and reports
    ///
    /// Default: `var/lib/runtime` below `--root`. Without `--root`: /var/lib/runtime for root, and
    /// $XDG_STATE_HOME/runtime or ~/.local/state/runtime for other users.
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub state_dir: Option<PathBuf>,
}

impl NodeOptions {
    /// Returns the arguments for another run of this program.
    pub fn arguments(&self) -> impl Iterator<Item = String> {
        let paths = [("--policy", &self.policy), ("--cache-dir", &self.cache_dir)];
        let paths = paths
            .into_iter()
            .filter_map(|(name, path)| Some(format!("{name}={}", path.as_ref()?.display())));
        self.state.arguments().chain(paths)
    }

    pub fn is_without_policy(&self) -> bool {
        self.policy.as_ref().is_some_and(|path| path.as_os_str() == "none")
    }
}

impl StateOptions {
    /// Returns the arguments for another run of this program.
    pub fn arguments(&self) -> impl Iterator<Item = String> {
        let options = [("--root", &self.root), ("--state-dir", &self.state_dir)];
        options
            .into_iter()
            .filter_map(|(name, path)| Some(format!("{name}={}", path.as_ref()?.display())))
    }
}

/// Recover changes that an earlier run did not finish
///
/// If a run is killed, or a module crashes during a change, the change stays open in the journal.
/// `apply` recovers the open changes of its manifest before anything else. `recover` does only
/// this, for all manifests.
///
/// If a module cannot continue safely, its change stays unresolved and is listed with advice. The
/// exit code is then 5.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime recover
  runtime recover --on web1
  runtime recover site.wasm.tar")]
pub struct RecoverArgs {
    /// Bundle of the interrupted run
    ///
    /// Required only if a module that is not built in was interrupted. Each module recovers its own
    /// changes.
    #[arg(conflicts_with = "on")]
    pub bundle: Option<PathBuf>,
    /// Accept what the change of this resource has left, once you have checked it
    #[arg(long, value_name = "ADDRESS")]
    pub accept: Vec<ResourceId>,
    #[command(flatten)]
    pub node: NodeOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// Show the last run, the health and the backup of servers
///
/// Runs the health checks of the last apply, and changes nothing. Exits with 1 if a server does not answer, a check
/// fails, or the last run has failed. Exits with 3 for a warning, a reboot that is needed, or a last run that has not
/// applied the whole manifest.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime status --on all  # 1 if a server is broken, or does not answer")]
pub struct StatusArgs {
    #[command(flatten)]
    pub node: NodeOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// Show the facts of this node
///
/// Prints JSON in the form that `compile --target` reads. With a query, prints only that fact:
/// text without quotes, and anything else as JSON.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime facts > db1-facts.json
  runtime facts --on db1 > db1-facts.json
  runtime facts os.family")]
pub struct FactsArgs {
    /// Path of a fact, such as `os.family`
    pub query: Option<String>,
    /// Use this directory as the node's `/`
    #[arg(long, value_name = "DIR", help_heading = "Node")]
    pub root: Option<PathBuf>,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// Answer `unmanaged` and `export`
#[derive(Debug, Args)]
pub struct DiscoverArgs {
    /// The question, as JSON
    pub request: String,
    #[command(flatten)]
    pub node: NodeOptions,
}

/// List what neither a manifest nor a package explains
///
/// The list has accounts, SSH keys, sudo rules, listening ports, containers, units, cron jobs,
/// repositories, packages, and files in /etc and /usr/local. The command changes nothing on the
/// server, and shows no content of files. It does not detect intruders.
///
/// The exit code is 3 if the command could not look at something, unless you have accepted that.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime unmanaged --on web1
  runtime unmanaged --on all --accept
  runtime unmanaged --on all --detailed-exitcode")]
pub struct UnmanagedArgs {
    /// Record all findings in the baseline, so that later runs show only differences
    #[arg(long)]
    pub accept: bool,
    /// Also show the accepted findings
    #[arg(long)]
    pub all: bool,
    /// File with the accepted findings of all hosts
    #[arg(long, value_name = "FILE", default_value = "unmanaged.json")]
    pub baseline: PathBuf,
    /// Exit with 2 if a finding is new, has changed or is gone
    #[arg(long)]
    pub detailed_exitcode: bool,
    #[command(flatten)]
    pub node: NodeOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// Write a manifest of what a server already has
///
/// With `--out`, the command writes the findings of `runtime unmanaged` as a project. Without it,
/// the command prints a manifest of the objects that you name. On the same server, the manifest
/// changes nothing.
///
/// Private files and recognised secrets become sensitive variables. Read the rest before you commit it.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime export --on web1 --out web1
  runtime export --on web1 --out proxy file:/etc/nginx package:nginx
  runtime export user:www-data package:nginx")]
pub struct ExportArgs {
    /// Objects to export, as `TYPE:NAME` [default with `--out`: all findings]
    ///
    /// With `--out`, a name also selects the findings beneath it, and `TYPE:` selects all findings of a type.
    #[arg(value_name = "OBJECT", required_unless_present = "out")]
    pub objects: Vec<String>,
    /// New or empty directory for the project
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Also print the values of the sensitive variables; with `--out`, as a file for `--var-file`
    #[arg(long)]
    pub reveal: bool,
    #[command(flatten)]
    pub node: NodeOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}
