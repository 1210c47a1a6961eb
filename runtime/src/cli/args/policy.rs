//! Arguments of `runtime policy`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{InputOptions, NodeOptions};

#[derive(Debug, Subcommand)]
pub enum PolicyCommand {
    Suggest(Box<PolicySuggestArgs>),
    Check(PolicyCheckArgs),
}

/// Print a policy that allows only what a manifest needs
///
/// Takes a manifest or a bundle, like `plan`. The policy limits built-in resource types to the
/// files, packages, services, accounts and commands that the manifest names. It allows the modules
/// and secrets that the manifest uses. Each rule has a comment with the resources that need it.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime policy suggest site.hcl
  runtime policy suggest site.hcl > policy.hcl")]
pub struct PolicySuggestArgs {
    /// Manifest (`.hcl`) or bundle
    #[arg(value_name = "SITE.hcl|BUNDLE", default_value = super::DEFAULT_MANIFEST)]
    pub subject: PathBuf,
    #[command(flatten)]
    pub inputs: InputOptions,
    #[command(flatten)]
    pub node: NodeOptions,
}

/// Check a policy, and explain what it allows
#[derive(Debug, Args)]
#[command(after_long_help = "\
Example:
  runtime policy check policy.hcl")]
pub struct PolicyCheckArgs {
    /// Policy to check
    #[arg(value_name = "FILE", default_value = runtime_command::environment::POLICY_PATH)]
    pub policy: PathBuf,
}
