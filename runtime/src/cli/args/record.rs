//! Arguments of the commands for the recorded runs and claims of a node.

use std::path::Path;

use clap::Args;
use runtime_model::catalog::ClaimedObject;
use runtime_model::ids::OwnerName;

use super::node::{QueryOptions, StateOptions};
use super::parse;

/// Default number of listed runs.
const RUNS_LISTED: u32 = 20;

/// List the recorded runs of this node
///
/// The newest run is last. Runs that only report changes (`plan`) are not
/// recorded. The newest 100 runs of each manifest are kept. Older runs are kept only while they
/// have unfinished work.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime history
  runtime history --owner site --limit 5
  runtime history --on web1 --on web2
  runtime history --json")]
pub struct HistoryArgs {
    /// List only the runs of this manifest
    #[arg(long, value_name = "NAME")]
    pub owner: Option<OwnerName>,
    /// Maximum number of runs to list; the oldest are left out
    #[arg(long, value_name = "N", default_value_t = RUNS_LISTED, value_parser = clap::value_parser!(u32).range(1..))]
    pub limit: u32,
    #[command(flatten)]
    pub state: StateOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// Show the details of a run
///
/// If the run did not succeed, its cause comes first. Then the resources follow, each with its
/// outcome, its differences and their reasons, its duration, and its limits with the actual usage.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime show                                      # the newest run
  runtime show RUN                                  # an id from `runtime history`
  runtime show --json")]
pub struct ShowArgs {
    /// Id of the run, a unique prefix, or the file of a saved plan [default: the newest run]
    #[arg(value_name = "RUN")]
    pub run: Option<String>,
    /// Print a saved plan as Markdown, for a pull request
    #[arg(long, requires = "run", conflicts_with_all = ["json", "on"])]
    pub markdown: bool,
    #[command(flatten)]
    pub state: StateOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

impl ShowArgs {
    /// Returns the file of a saved plan, if the operand is not the id of a run.
    pub fn plan(&self) -> Option<&Path> {
        self.run.as_deref().filter(|text| parse::run(text).is_err()).map(Path::new)
    }
}

/// Show which manifest manages an object, and what changed it last
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime why /etc/motd
  runtime why nginx --on web1")]
pub struct WhyArgs {
    /// Absolute path, or the name of a package, service, user or group
    #[arg(value_name = "OBJECT")]
    pub object: String,
    #[command(flatten)]
    pub state: StateOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}

/// Let a manifest stop managing an object, and keep the object
///
/// Use this command to retire a manifest, or to let another manifest manage an object.
///
/// The objects stay as they are, and the manifest no longer owns them. If the manifest still declares an object, its
/// next apply owns the object again.
///
/// The command is refused while another run is active, or while an interrupted change of the
/// manifest is not recovered. `runtime history` lists the command as a run.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime disown site --dry-run                     # only list the objects
  runtime disown site path:/etc/motd                # one object
  runtime disown site --on web1                     # on another machine
  runtime disown site                               # all objects")]
pub struct DisownArgs {
    /// Name of the manifest
    #[arg(value_name = "OWNER")]
    pub owner: OwnerName,
    /// Disown only this object, such as `path:/etc/motd`, `package:nginx` or `unit:nginx.service`.
    /// `resource:exec.NAME` is a command whose undo is stuck
    /// [default: all]
    #[arg(value_name = "DOMAIN:KEY", value_parser = parse::object())]
    pub object: Option<ClaimedObject>,
    /// Only list the objects
    #[arg(long = "dry-run")]
    pub noop: bool,
    #[command(flatten)]
    pub state: StateOptions,
    #[command(flatten)]
    pub hosts: QueryOptions,
}
