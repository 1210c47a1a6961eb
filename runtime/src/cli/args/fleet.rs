//! Arguments of `runtime fleet`.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, Subcommand};
use runtime_distribution::Address;
use runtime_fleet::ServerAddress;
use runtime_model::ids::SecretName;

use super::publish::{KeyOption, RegistryOptions};
use super::{ConnectionOptions, InputOptions, parse};

#[derive(Debug, Args)]
pub struct FleetArgs {
    /// Directory of the fleet
    #[arg(long = "fleet", value_name = "DIR", default_value = "fleet", global = true)]
    pub directory: PathBuf,
    /// Inventory [default: hosts.hcl beside the directory of the fleet]
    #[arg(long, value_name = "FILE", global = true)]
    pub hosts: Option<PathBuf>,
    #[command(subcommand)]
    pub command: FleetCommand,
}

#[derive(Debug, Subcommand)]
pub enum FleetCommand {
    Init(FleetInitArgs),
    Enrol(FleetEnrolArgs),
    /// Take nodes out of the fleet
    ///
    /// Their logins end, and they get no further secret. They keep the secrets that they have. This needs `root.key`.
    #[command(after_long_help = "Example:\n  runtime fleet remove web7")]
    Remove {
        #[arg(value_name = "NODE", required = true)]
        names: Vec<String>,
    },
    Publish(FleetPublishArgs),
    /// Stop all rollouts until `fleet lift`; this needs no signing key
    ///
    /// No further node takes the release of an open rollout, and `publish` and `resume` are refused.
    #[command(after_long_help = "Example:\n  runtime fleet hold 'the error rate is rising'")]
    Hold {
        /// Reason that others see
        reason: String,
    },
    /// End the hold, so that `publish` and `resume` work again
    #[command(after_long_help = "Example:\n  runtime fleet lift --key ops.key")]
    Lift(KeyOption),
    Resume(FleetResumeArgs),
    /// Make all nodes undo the newest release, and return to the last complete one before it
    ///
    /// It has no waves, and works during a hold. It names each access that becomes valid again. The exit code is 3 if a
    /// node cannot undo everything, or does not report.
    #[command(after_long_help = "Example:\n  runtime fleet rollback --key ops.key")]
    Rollback {
        #[command(flatten)]
        rollout: RolloutOptions,
        /// Time to wait for the reports of the nodes
        #[arg(long, value_name = "TIME", default_value = "15m", value_parser = parse::time)]
        timeout: Duration,
    },
    /// Show the rollout and the causes that need you, or find nodes
    ///
    /// The exit code is 3 if a node is not ok or the fleet as a whole needs you. Words find the nodes that have all
    /// of them in their name, labels, system or causes. `name=`, `label=`, `release=` and `status=` compare
    /// the whole value.
    #[command(
        after_long_help = "Examples:\n  runtime fleet status\n  runtime fleet status label=web status=silent"
    )]
    Status {
        #[arg(value_name = "WORD")]
        words: Vec<String>,
    },
    /// Show the status of a node, and its runs that have changed something or failed
    #[command(after_long_help = "Example:\n  runtime fleet show web7")]
    Show {
        #[arg(value_name = "NODE")]
        name: String,
    },
    /// Give nodes a secret, or take it away
    #[command(subcommand)]
    Secret(FleetSecretCommand),
    /// Add or remove a person or a CI system; this needs `root.key`
    #[command(subcommand)]
    Operator(FleetOperatorCommand),
    Page(FleetPageArgs),
}

#[derive(Debug, Subcommand)]
pub enum FleetOperatorCommand {
    /// Trust a signing key, and write a login for NATS
    #[command(after_long_help = "Example:\n  runtime fleet operator add bob.pub")]
    Add {
        /// Public key from `runtime key new NAME`
        #[arg(value_name = "NAME.pub")]
        key: PathBuf,
    },
    /// End the login of an operator at once, and the trust in their key with the next release
    #[command(after_long_help = "Example:\n  runtime fleet operator remove bob")]
    Remove {
        #[arg(value_name = "NAME")]
        name: String,
    },
}

impl FleetCommand {
    pub fn name(&self) -> &'static str {
        match self {
            Self::Init(_) => "fleet init",
            Self::Enrol(_) => "fleet enrol",
            Self::Remove { .. } => "fleet remove",
            Self::Publish(_) => "fleet publish",
            Self::Hold { .. } => "fleet hold",
            Self::Lift(_) => "fleet lift",
            Self::Rollback { .. } => "fleet rollback",
            Self::Operator(FleetOperatorCommand::Add { .. }) => "fleet operator add",
            Self::Operator(FleetOperatorCommand::Remove { .. }) => "fleet operator remove",
            Self::Resume(_) => "fleet resume",
            Self::Status { .. } => "fleet status",
            Self::Show { .. } => "fleet show",
            Self::Secret(FleetSecretCommand::Put(_)) => "fleet secret put",
            Self::Secret(FleetSecretCommand::Remove(_)) => "fleet secret remove",
            Self::Page(_) => "fleet page",
        }
    }
}

/// Make the keys of a fleet, and the configuration of its NATS servers
#[derive(Debug, Args)]
#[command(after_long_help = "\
Example:
  runtime fleet init tls://nats1.example.org --from oci://registry.example.org/acme/site:stable --operator ann.pub")]
pub struct FleetInitArgs {
    /// `tls://HOST[:PORT]` of one, three or five servers
    #[arg(value_name = "SERVER", required = true)]
    pub servers: Vec<ServerAddress>,
    /// Place of the releases: `oci://REGISTRY/REPOSITORY:TAG`, or a `/DIRECTORY` that all nodes have
    #[arg(long, value_name = "ADDRESS")]
    pub from: Address,
    /// Public key of the first operator, from `runtime key new NAME`
    #[arg(long, value_name = "NAME.pub")]
    pub operator: PathBuf,
    #[command(flatten)]
    pub registry: RegistryOptions,
    /// Time without a report after which a node is silent
    #[arg(long, value_name = "TIME", default_value = "75m", value_parser = parse::validity)]
    pub silent_after: Duration,
}

/// Make machines members of the fleet, over `ssh`
///
/// Each makes its own keys, and gets this program, the agent and the listener. No secret travels. A new member
/// needs `root.key`. Run the command again to upgrade the program of a node.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Examples:\n  runtime fleet enrol all\n  runtime fleet enrol web7 --health 1m"
)]
pub struct FleetEnrolArgs {
    /// Hosts, as for `--on`
    #[arg(value_name = "HOST", required = true)]
    pub selectors: Vec<String>,
    /// Drop the earlier `--interval` and `--health`, if this command does not have them
    #[arg(long)]
    pub replace: bool,
    /// Replace the policy of each node with this file, and add the root key of the fleet
    #[arg(long, value_name = "FILE")]
    pub policy: Option<PathBuf>,
    /// Time between two runs [default: 30m]
    #[arg(long, value_name = "TIME", value_parser = parse::interval)]
    pub interval: Option<Duration>,
    /// Run the health checks this often, and repair the node if one fails
    #[arg(long, value_name = "TIME", value_parser = parse::interval)]
    pub health: Option<Duration>,
    /// Write metrics to this file on each node
    #[arg(long, value_name = "FILE.prom")]
    pub metrics: Option<PathBuf>,
    #[command(flatten)]
    pub connection: ConnectionOptions,
}

#[derive(Debug, Args)]
pub struct RolloutOptions {
    #[command(flatten)]
    pub key: KeyOption,
    /// Time for which nodes accept the release, in `s`, `m`, `h` or `d`
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = parse::validity)]
    pub expires: Duration,
}

/// Compile manifests for each member, and roll them out in waves as the next release
///
/// The canaries come first. The next wave opens when all nodes of this one have reported, and have stayed good
/// for the soak. Too many failures halt the rollout, with exit code 1. A node that does not report has failed.
/// After Ctrl-C the rollout stays in its wave, until `runtime fleet resume`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime fleet publish site.hcl --key ops.key
  runtime fleet publish base.hcl web=web.hcl --key ops.key --waves 5,50 --soak 1h")]
pub struct FleetPublishArgs {
    /// Manifests or bundles, in the order in which a node applies them. HOSTS selects members, as for `--on`
    #[arg(value_name = "[HOSTS=]SITE.hcl", default_value = super::DEFAULT_MANIFEST)]
    pub subjects: Vec<String>,
    /// Set a variable of the manifests; can be repeated
    #[arg(long = "var", value_name = "KEY=VALUE", value_parser = parse::variable)]
    pub variables: Vec<(String, String)>,
    /// Read variables from a file; can be repeated
    #[arg(long = "var-file", value_name = "FILE")]
    pub variable_files: Vec<PathBuf>,
    #[command(flatten)]
    pub rollout: RolloutOptions,
    /// Percent of the nodes that each wave reaches; a last one reaches all
    #[arg(long, value_name = "PERCENT", value_delimiter = ',', default_value = "1,10,50", value_parser = parse::percent)]
    pub waves: Vec<u8>,
    /// Time for which a wave must stay good
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse::time)]
    pub soak: Duration,
    /// Time after which a node without a report has failed
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = parse::time)]
    pub timeout: Duration,
    /// Percent of the changed nodes that may fail
    #[arg(long, value_name = "PERCENT", default_value = "2", value_parser = parse::percent)]
    pub max_failed: u8,
    /// Let the nodes go back to a lower `serial`, or to an older version of a module
    #[arg(long)]
    pub allow_older: bool,
    /// Let the nodes delete more than half of the objects of a manifest
    #[arg(long)]
    pub allow_removals: bool,
    /// Keep the changes of this release and earlier ones, although their operator was removed
    #[arg(long, value_name = "NUMBER")]
    pub trust_release: Option<u64>,
}

impl FleetPublishArgs {
    pub fn inputs(&self, hosts: &Path) -> InputOptions {
        let hosts = Some(hosts.to_owned());
        let variables = self.variables.clone();
        let variable_files = self.variable_files.clone();
        InputOptions { variables, variable_files, hosts, ..InputOptions::default() }
    }
}

/// Go on with a rollout that has stopped
#[derive(Debug, Args)]
#[command(after_long_help = "Example:\n  runtime fleet resume --key ops.key")]
pub struct FleetResumeArgs {
    #[command(flatten)]
    pub rollout: RolloutOptions,
    /// Go on without the nodes that have failed so far
    #[arg(long)]
    pub accept_failures: bool,
}

#[derive(Debug, Subcommand)]
pub enum FleetSecretCommand {
    /// Seal standard input to each selected node, which keeps it in /etc/runtime/secrets
    ///
    /// Only the inventory selects a node. A node that is enrolled later needs another `put`.
    #[command(
        after_long_help = "Example:\n  runtime fleet secret put db_password --to db --key ops.key"
    )]
    Put(FleetSecretArgs),
    /// Make the selected nodes delete a secret
    #[command(
        after_long_help = "Example:\n  runtime fleet secret remove db_password --to db3 --key ops.key"
    )]
    Remove(FleetSecretArgs),
}

#[derive(Debug, Args)]
pub struct FleetSecretArgs {
    /// Name for `secret("NAME")`
    pub name: SecretName,
    /// Names, labels, patterns and exclusions, as for `--on`
    #[arg(long, value_name = "NODES", required = true)]
    pub to: Vec<String>,
    #[command(flatten)]
    pub key: KeyOption,
}

/// Serve a web page with the causes that need you, the rollout, and the nodes
///
/// It has no login. Whoever reaches it can read it, and can put the fleet on hold.
#[derive(Debug, Args)]
#[command(after_long_help = "Example:\n  runtime fleet page")]
pub struct FleetPageArgs {
    /// Address and port
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8080")]
    pub listen: SocketAddr,
    /// Name under which a proxy offers the page; can be repeated
    #[arg(long = "name", value_name = "HOST")]
    pub names: Vec<String>,
}
