//! Arguments of `runtime agent`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use runtime_agent::AgentSettings;
use runtime_signing::PublicKey;
use serde::{Deserialize, Serialize};

use super::{NodeOptions, StateOptions, parse};

#[derive(Debug, Subcommand)]
pub enum AgentCommand {
    Enable(Box<AgentEnableArgs>),
    Run(AgentRunArgs),
    Status(AgentStatusArgs),
    /// Stop the agent for a time, so that it does not revert your changes
    ///
    /// The node changes nothing and takes no release. Its fleet shows the reason.
    #[command(after_long_help = "Example:\n  runtime agent pause 'Ann tries a hotfix' --for 2h")]
    Pause {
        /// Reason that others see
        reason: String,
        /// Time after which the agent goes on, in `s`, `m`, `h` or `d`
        #[arg(long = "for", value_name = "TIME", value_parser = parse::validity)]
        duration: Duration,
        #[command(flatten)]
        state: StateOptions,
    },
    /// End the pause of the agent
    #[command(after_long_help = "Example:\n  runtime agent resume")]
    Resume(StateOptions),
    Listen(AgentListenArgs),
    /// Print the public keys of this node, for `fleet enrol`
    #[command(hide = true)]
    Keys,
    /// Join the fleet that standard input describes, for `fleet enrol`
    #[command(hide = true)]
    Join,
    /// Stop and remove the timers of the agent
    ///
    /// Its settings, the policy and all managed objects stay.
    #[command(after_long_help = "Example:\n  runtime agent disable")]
    Disable,
}

/// Make this machine fetch and apply its configuration by itself
///
/// Writes /etc/runtime/agent.hcl, adds the signer to the policy, and starts a systemd timer and the first
/// run. It needs no network. To change an option, run it again with all of them. With `--signer` alone,
/// it only adds that key.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime agent enable --from oci://registry.example.org/acme/site:stable --signer RWQ… --label web
  runtime agent enable --from https://example.org/stable --signer RWQ… --report-only
  runtime agent enable --from 'git+ssh://git@example.org/acme/infra#main:site.hcl'")]
pub struct AgentEnableArgs {
    #[command(flatten)]
    pub settings: AgentSettings,
    /// Public key whose releases the policy allows; can be repeated
    #[arg(long = "signer", value_name = "KEY")]
    pub signers: Vec<PublicKey>,
    /// Name of a manifest that the signer may assign; can be repeated [default: those of the
    /// other signers, or any]
    #[arg(long = "owner", value_name = "NAME", requires = "signers")]
    pub owners: Vec<runtime_model::ids::OwnerName>,
    /// Time between two runs. Each machine has its own fixed delay within it [default: 30m]
    #[arg(long, value_name = "TIME", value_parser = parse::interval)]
    pub interval: Option<Duration>,
    /// Run the health checks this often, and repair the machine if one fails
    #[arg(long, value_name = "TIME", value_parser = parse::interval, conflicts_with = "report_only")]
    pub health: Option<Duration>,
    /// Drop the earlier options that this command does not have
    #[arg(long, requires = "from")]
    pub replace: bool,
    /// True if new signers may also set secrets.
    #[arg(skip)]
    pub signs_secrets: bool,
}

/// The input of `agent join`.
#[derive(Debug, Serialize, Deserialize)]
pub struct JoinRequest {
    pub membership: runtime_fleet::Membership,
    pub from: String,
    pub name: String,
    /// The key that signs the list of the operators.
    pub root: PublicKey,
    /// Text that replaces the policy.
    pub policy: Option<String>,
    pub replace: bool,
    pub metrics: Option<PathBuf>,
    pub interval: Option<Duration>,
    pub health: Option<Duration>,
}

/// Start the agent as soon as the fleet has a release or a secret for this node
///
/// `runtime fleet enrol` installs it as a service. Without it, the timer still starts each run.
#[derive(Debug, Args)]
#[command(after_long_help = "Example:\n  runtime agent listen --systemd")]
pub struct AgentListenArgs {
    /// Let systemd run each run, as runtime-agent.service
    #[arg(long, conflicts_with_all = ["config", "secrets_dir", "root", "state_dir", "policy"])]
    pub systemd: bool,
    /// Settings of the agent
    #[arg(long, value_name = "FILE", default_value = "/etc/runtime/agent.hcl")]
    pub config: PathBuf,
    /// Directory of the node's secrets [default: /etc/runtime/secrets]
    #[arg(long, value_name = "DIR")]
    pub secrets_dir: Option<PathBuf>,
    #[command(flatten)]
    pub node: NodeOptions,
}

/// Fetch the newest release and apply it, once
///
/// If the source cannot be reached, or its release is refused or fails, the agent applies the last good
/// release instead. The exit code is that of the worst step.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime agent run
  runtime agent run --again")]
pub struct AgentRunArgs {
    /// Settings of the agent
    #[arg(long, value_name = "FILE", default_value = "/etc/runtime/agent.hcl")]
    pub config: PathBuf,
    /// Fetch nothing, run the health checks, and apply only if one fails
    #[arg(long)]
    pub health_only: bool,
    /// Try a release again that was undone, and forget what a rollback could not undo
    #[arg(long, conflicts_with = "health_only")]
    pub again: bool,
    /// With git: accept a lower `serial`, or an older version of a module
    #[arg(long, conflicts_with = "health_only")]
    pub allow_older: bool,
    /// With git: delete more than half of the objects of the manifest
    #[arg(long, conflicts_with = "health_only")]
    pub allow_removals: bool,
    /// Directory of the node's secrets [default: /etc/runtime/secrets]
    #[arg(long, value_name = "DIR")]
    pub secrets_dir: Option<PathBuf>,
    #[command(flatten)]
    pub node: NodeOptions,
}

/// Show the release of this machine, and the result of the last run
#[derive(Debug, Args)]
#[command(after_long_help = "Example:\n  runtime agent status")]
pub struct AgentStatusArgs {
    #[command(flatten)]
    pub state: StateOptions,
}
