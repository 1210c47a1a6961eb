//! Arguments of the commands that read manifests and bundles. These commands never access a node.

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use runtime_model::ids::ResourceId;

use super::parse;

/// Compile a manifest to a bundle
///
/// A bundle is a single `.wasm.tar` file with everything that a node needs: the catalog, the
/// components and the assets. The definitions of the resource types run in a sandbox. The same
/// input gives the same bytes on any machine, except that a bundle with sensitive values has a
/// random salt, and so differs each time.
///
/// Prints the digest of the bundle. If the manifest has errors, all independent errors are
/// reported together, each with its position in the file.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime compile site.hcl -o site.wasm.tar
  runtime compile site.hcl -o db1.wasm.tar --var role=db --target db1-facts.json
  runtime compile site.hcl -o site.wasm.tar --module nginx_vhost=nginx_vhost.wasm")]
pub struct CompileArgs {
    /// Manifest to compile
    #[arg(value_name = "SITE.hcl", default_value = super::DEFAULT_MANIFEST)]
    pub manifest: PathBuf,
    /// Write the bundle to this file
    ///
    /// An existing file is replaced as a whole. If the command fails, the file stays unchanged.
    #[arg(short, long, value_name = "BUNDLE")]
    pub output: PathBuf,
    #[command(flatten)]
    pub options: CompileOptions,
}

#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Inputs")]
pub struct InputOptions {
    /// Set a variable of the manifest
    ///
    /// Can be repeated. The last value of a variable wins, and takes precedence over `--var-file`.
    #[arg(long = "var", value_name = "KEY=VALUE", value_parser = parse::variable)]
    pub variables: Vec<(String, String)>,
    /// Read variables from an HCL, JSON or YAML file
    ///
    /// The file can be encrypted with `sops`, `age` or Ansible's vault. Can be repeated. The last value of a variable wins, but `--var` takes precedence. Values
    /// from encrypted files are sensitive. The program that encrypted the file must be installed.
    #[arg(long = "var-file", value_name = "FILE")]
    pub variable_files: Vec<PathBuf>,
    /// Inventory [default: hosts.hcl]
    ///
    /// The default lies beside the manifest, or else in the working directory.
    /// Can also be a file `*.json`, or `command:` and a command that prints JSON, such as
    /// `command:terraform output -json`. Can be an inventory of Ansible, if `ansible-inventory` is installed.
    #[arg(long, value_name = "FILE")]
    pub hosts: Option<PathBuf>,
    /// Compile for this entry of the inventory, without connecting to it
    ///
    /// Sets `host` in the manifest, and the variables of that host. `--on` does the same for each
    /// of its hosts.
    #[arg(long, value_name = "NAME", hide_short_help = true)]
    pub host: Option<String>,
    /// Use this component for a resource type, in place of its `module` block
    ///
    /// NAME is the resource type, or TYPE_PROVIDER for a provider. Can be repeated.
    #[arg(long = "module", value_name = "NAME=PATH", value_parser = parse::module, hide_short_help = true)]
    pub modules: Vec<(String, PathBuf)>,
}

impl InputOptions {
    /// Returns true if any of these options is set.
    pub fn has_any(&self) -> bool {
        let Self { variables, variable_files, hosts, host, modules } = self;
        !(variables.is_empty()
            && variable_files.is_empty()
            && hosts.is_none()
            && host.is_none()
            && modules.is_empty())
    }
}

/// Options to compile a manifest for another machine.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Inputs")]
pub struct CompileOptions {
    #[command(flatten)]
    pub inputs: InputOptions,
    /// Read facts from this file instead of on the node
    ///
    /// Create the file on the node with `runtime facts`. A node refuses the bundle if any fact that
    /// was read has another value there. Without this option, expressions that read `facts` are
    /// evaluated on the node.
    #[arg(long, value_name = "FACTS.json", help_heading = "Inputs")]
    pub target: Option<PathBuf>,
}

/// Check whether a manifest or a bundle is valid
///
/// A file that ends in `.hcl` is compiled, but no bundle is written. Any other file is checked as a
/// bundle: its structure, its digests and its catalog.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime validate site.hcl --var role=db
  runtime validate site.hcl --on all
  runtime validate site.hcl --on all --since HEAD   # which hosts the edits reach
  runtime validate site.wasm.tar")]
pub struct ValidateArgs {
    /// Manifest (`.hcl`) or bundle to check
    #[arg(value_name = "SITE.hcl|BUNDLE", default_value = super::DEFAULT_MANIFEST)]
    pub subject: PathBuf,
    /// Compile the manifest for each of these hosts, without connecting to them; can be repeated
    ///
    /// Each has the facts that the last command with `--on` has saved, if there are any.
    #[arg(long, value_name = "HOST", conflicts_with_all = ["host", "target"], help_heading = "Hosts")]
    pub on: Vec<String>,
    /// Name the hosts and resources that differ from this revision of the git repository
    #[arg(long, value_name = "REVISION", requires = "on", help_heading = "Hosts")]
    pub since: Option<String>,
    #[command(flatten)]
    pub options: CompileOptions,
}

/// Evaluate expressions in a manifest, and show where their values come from
///
/// Connects to no host. With `--host`, the facts are those that the last command with `--on` has
/// saved. Sensitive values are not shown, unless `nonsensitive` reveals them.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime console site.hcl var.role
  runtime console site.hcl --host web1 host.labels file.motd.content")]
pub struct ConsoleArgs {
    /// Manifest
    #[arg(value_name = "SITE.hcl", default_value = super::DEFAULT_MANIFEST)]
    pub manifest: PathBuf,
    /// Expressions, or attributes of resources [default: each line of standard input]
    #[arg(value_name = "EXPRESSION")]
    pub expressions: Vec<String>,
    #[command(flatten)]
    pub options: CompileOptions,
}

/// Test manifests, without a node or on throwaway machines
///
/// The file `site.test.hcl` has tests for `site.hcl`. Each `run` block compiles the manifest with
/// other variables and facts, and compares resources, their order and errors with what it expects.
///
/// A block with an `image` also applies the manifest to that system, demands that a second apply
/// changes nothing, and runs its `check` blocks. That needs root and Linux 5.19.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime test
  runtime test site.hcl --filter debian")]
pub struct TestArgs {
    /// Manifest to test, or a directory with test files, which includes those in its `roles`
    #[arg(value_name = "SITE.hcl|DIR", default_value = ".")]
    pub subject: PathBuf,
    /// Run only tests whose names contain this text
    #[arg(long, value_name = "TEXT")]
    pub filter: Option<String>,
    /// Use this image in every test that has one
    #[arg(long, value_name = "DIR|FILE|ADDRESS")]
    pub image: Option<PathBuf>,
    /// Show the output of failed checks, although the manifest has a sensitive value
    #[arg(long)]
    pub reveal: bool,
    #[command(flatten)]
    pub inputs: InputOptions,
}

/// Format manifests
///
/// Indents lines, aligns `=` and sets spaces. Strings and comments stay as they are. Prints the
/// names of changed files. If a file has a syntax error, none is changed.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime fmt
  runtime fmt --check
  runtime fmt - < site.hcl")]
pub struct FormatArgs {
    /// Files, directories with all their `*.hcl` files, or `-` for standard input and output
    #[arg(value_name = "FILE|DIR", default_value = ".")]
    pub paths: Vec<PathBuf>,
    /// Change nothing. Print the differences, and exit with 1 if there are any
    #[arg(long)]
    pub check: bool,
}

/// Fetch the roles and modules of a manifest, and pin its downloads
///
/// Copies each repository to `.runtime/roles` beside the manifest, and writes its commit and digest
/// to `runtime.lock`. Add that file to your own repository. All other commands use the copies, and
/// never access the network for roles. The user's own `git` must be installed.
///
/// Also downloads each URL that has no `checksum`, and writes its checksum to `runtime.lock`. If a
/// URL depends on variables or facts, run it for each of their values.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime fetch site.hcl --set allow_urls=https://github.com/
  runtime fetch site.hcl --update")]
pub struct FetchArgs {
    /// Manifest, or a directory with one
    #[arg(value_name = "SITE.hcl|DIR", default_value = super::DEFAULT_MANIFEST)]
    pub manifest: PathBuf,
    /// Use the newest commit of each branch or tag, the newest module of each tag and the current
    /// content of each URL, instead of those in `runtime.lock`
    #[arg(long)]
    pub update: bool,
    /// For the agent: fail for a role, module or download that the lock file does not pin.
    #[arg(long, hide = true)]
    pub locked: bool,
    /// Take this module although it asks for more, is older or has another signer; can be repeated
    #[arg(long = "accept", value_name = "MODULE")]
    pub accepted: Vec<runtime_model::ids::TypeName>,
    #[command(flatten)]
    pub options: CompileOptions,
}

/// Start the language server, for completion in your editor
///
/// Reports errors in manifests as you type. Completes names, shows documentation, finds definitions
/// and formats. The editor starts the program and uses its standard input and output.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Example:
  runtime lsp --module nginx_vhost=/srv/modules/nginx_vhost.wasm")]
pub struct LanguageServerArgs {
    #[command(flatten)]
    pub inputs: InputOptions,
}

/// Show the resources of a manifest or bundle, or draw their order
///
/// A bundle is checked first, as on a node. Its components are not run.
///
/// In a graph, each arrow points from a resource to one that is processed after it. The label is the reason:
/// `require`, `before`, `subscribe`, `notify`, `reference` if an attribute reads the other
/// resource, or an explanation from the resource type.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime inspect site.wasm.tar
  runtime inspect site.hcl --graph svg > site.svg
  runtime inspect site.wasm.tar --graph mermaid --around file.motd")]
pub struct InspectArgs {
    /// Manifest (`.hcl`) or bundle to read
    #[arg(value_name = "SITE.hcl|BUNDLE", default_value = super::DEFAULT_MANIFEST)]
    pub subject: PathBuf,
    /// Draw the order of the resources, in this format
    #[arg(long, value_name = "FORMAT", value_enum)]
    pub graph: Option<GraphFormat>,
    /// Draw only this resource, with everything before and after it
    #[arg(long, value_name = "ADDRESS", requires = "graph")]
    pub around: Option<ResourceId>,
    #[command(flatten)]
    pub options: CompileOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum GraphFormat {
    /// Graphviz source
    Dot,
    /// Mermaid flowchart for Markdown
    Mermaid,
    /// Picture for a browser
    Svg,
}
