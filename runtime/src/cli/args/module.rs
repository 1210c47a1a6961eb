//! Arguments of `runtime module`, for authors of resource types and for node owners who review
//! modules.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use runtime_model::ids::TypeName;
use runtime_module_check::ContractRule;

use super::parse;

#[derive(Debug, Subcommand)]
pub enum ModuleCommand {
    New(ModuleNewArgs),
    UpdateSdk(ModuleUpdateSdkArgs),
    Build(ModuleBuildArgs),
    Inspect(ModuleInspectArgs),
    Check(ModuleCheckArgs),
    Try(ModuleTryArgs),
    Sign(super::ModuleSignArgs),
    Push(super::ModulePushArgs),
    List(ModuleListArgs),
}

/// Create a new resource type, in Rust or Python
///
/// The directory contains a working type with tests, the SDK and the contract (WIT). It builds without
/// any other file of this project. Build it with `runtime module build`, with `cargo component
/// build`, or with any toolchain that produces components.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime module new nginx_vhost
  runtime module new nginx_vhost crates/nginx-vhost
  runtime module new grafana_folder --language python")]
pub struct ModuleNewArgs {
    /// Name of the resource type: lower-case letters, digits and `_`
    #[arg(value_name = "NAME")]
    pub name: TypeName,
    /// Directory for the files; must be empty or missing [default: NAME]
    #[arg(value_name = "DIR")]
    pub directory: Option<PathBuf>,
    /// Language of the type
    #[arg(long, value_name = "LANGUAGE", default_value = "rust")]
    pub language: crate::cli::scaffold::Language,
}

/// Replace the copy of the SDK in a crate with the SDK of this program
///
/// Run it after you have upgraded `runtime`. It replaces the directory `vendor/runtime-sdk`, and
/// changes no other file.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime module update-sdk
  runtime module update-sdk crates/nginx-vhost")]
pub struct ModuleUpdateSdkArgs {
    /// Directory of the crate
    #[arg(value_name = "DIR", default_value = ".")]
    pub directory: PathBuf,
}

/// Build a crate into a component
///
/// Compiles the crate with cargo for a WebAssembly target and converts the result to a component.
/// For a type in Python, it runs componentize-py.
/// Prints the digest of the component, for use in a policy.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime module build
  runtime module build nginx_vhost -o nginx_vhost.wasm")]
pub struct ModuleBuildArgs {
    /// Directory of the crate
    #[arg(value_name = "DIR", default_value = ".")]
    pub directory: PathBuf,
    /// Write the component to this file [default: PACKAGE.wasm in the current directory]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

/// Show the attributes of a module and the permissions that it requests
///
/// Runs only the component's `describe` function, in the sandbox. Also prints the policy rule that
/// grants the requested permissions. Built-in modules need no such rule.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime module inspect file
  runtime module inspect ./nginx_vhost.wasm
  runtime module inspect oci://registry.example.org/acme/nginx-vhost:1")]
pub struct ModuleInspectArgs {
    /// Component file, name of a built-in module, or address in a registry
    #[arg(value_name = "FILE.wasm|NAME|ADDRESS")]
    pub subject: PathBuf,
    /// Print a reference page in Markdown
    #[arg(long)]
    pub markdown: bool,
    #[command(flatten)]
    pub registry: super::publish::RegistryOptions,
}

/// Check a component against the contract, rule by rule
///
/// Calls the definition functions of the component in the sandbox, with your declarations and with
/// generated ones. Checks that the component rejects corrupted states. Also checks that repeated
/// calls give the same results, in another order and in another process. The component cannot
/// access this machine.
///
/// The exit code is 1 if a rule fails, and 3 if a rule could not be tested. Most rules need a
/// declaration that the module accepts, because valid text values cannot be guessed. Built-in
/// modules include such declarations. docs/reference/conformance.md explains each rule.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime module check file
  runtime module check nginx_vhost.wasm --declaration samples.hcl
  runtime module check nginx_vhost.wasm --declaration samples.hcl --rule validate-strict")]
#[derive(Default)]
pub struct ModuleCheckArgs {
    /// Component file, or name of a built-in module
    #[arg(value_name = "FILE.wasm|NAME")]
    pub subject: PathBuf,
    /// Manifest with declarations of the resource type
    ///
    /// Can be repeated. The declarations cannot read facts, files or other resources.
    #[arg(short, long = "declaration", value_name = "FILE.hcl")]
    pub declarations: Vec<PathBuf>,
    /// Report only this rule
    ///
    /// Can be repeated. The exit code then depends only on the reported rules.
    #[arg(long = "rule", value_name = "RULE", value_parser = parse::rule)]
    pub rules: Vec<ContractRule>,
    /// Directory for compiled code
    ///
    /// The default is the same as for `runtime compile`.
    #[arg(long, value_name = "DIR")]
    pub cache_dir: Option<PathBuf>,
    /// Print the digests of the results, for the process that compares them
    #[arg(long, hide = true)]
    pub transcript: bool,
}

/// Build a module, check it, and try it on throwaway machines
///
/// The module gets exactly what it requests. `try.hcl` has `step` blocks with its declarations. For
/// each step, the plan must change nothing and be true, the apply must converge, and a second one
/// must be idle. The module must repair what `spoil` damages, and recover from a kill after each of
/// its changes. At the end it must delete its objects, and `var.secret` must be in no other file.
///
/// The exit code is 1 if a rule fails, and 3 if one could not be tried. The machines are copies of
/// this one, as for `runtime rehearse`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime module try
  runtime module try nginx_vhost --on lab1")]
pub struct ModuleTryArgs {
    /// Directory of the crate or of one `NAME.type.hcl`, with `try.hcl` and `samples.hcl`
    #[arg(value_name = "DIR", default_value = ".")]
    pub directory: PathBuf,
    /// Try this component or declared type instead of building the crate
    #[arg(long, value_name = "FILE")]
    pub component: Option<PathBuf>,
    /// Boot this system instead of copies of the machine, as for `runtime rehearse`
    #[arg(long, value_name = "DIR|FILE|ADDRESS")]
    pub image: Option<PathBuf>,
    /// Let this host make the machines, over `ssh`
    #[arg(long, value_name = "HOST")]
    pub on: Option<String>,
    /// Read the component and `try.hcl` from standard input, and print the report as JSON
    #[arg(long, hide = true)]
    pub received: bool,
    #[command(flatten)]
    pub options: super::MachineOptions,
    #[command(flatten)]
    pub connection: super::ConnectionOptions,
}

/// List the built-in modules
///
/// Built-in modules need no `--module` option to compile a manifest, and no policy rule on a node.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime module list
  runtime module list --json")]
pub struct ModuleListArgs {}
