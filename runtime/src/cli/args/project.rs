//! Arguments of the commands that write files into a project: `runtime init` and `runtime role`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use runtime_controller::manifest::BuiltinRole;

/// Start a project
///
/// Writes a manifest, an inventory, a file of settings, a role with a test, and a `.gitignore`. No file is overwritten.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime init servers")]
pub struct InitArgs {
    /// Directory of the project
    #[arg(value_name = "DIR", default_value = ".")]
    pub directory: PathBuf,
}

/// Show the page of a command, resource type, role or job
///
/// The pages are part of this program, so they need no network.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime help
  runtime help file
  runtime help nginx
  runtime help tutorial")]
pub struct HelpArgs {
    /// Name of the page [default: list all pages]
    pub topic: Vec<String>,
}

#[derive(Debug, Subcommand)]
pub enum RoleCommand {
    /// List the built-in roles
    #[command(after_long_help = "\
Examples:
  runtime role list")]
    List,
    Copy(RoleCopyArgs),
}

/// Copy a built-in role into the project, to change it
///
/// The copy no longer changes with new versions of the program.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime role copy nginx")]
pub struct RoleCopyArgs {
    /// Name of the role
    #[arg(value_name = "NAME", value_parser = builtin_role)]
    pub role: BuiltinRole,
    /// Directory for the copy [default: roles/NAME]
    #[arg(value_name = "DIR")]
    pub directory: Option<PathBuf>,
}

fn builtin_role(name: &str) -> Result<BuiltinRole, String> {
    let names = || BuiltinRole::ALL.map(|role| role.name).join(", ");
    BuiltinRole::named(name).ok_or_else(|| format!("the built-in roles are {}", names()))
}
