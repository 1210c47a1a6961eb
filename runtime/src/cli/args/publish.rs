//! Arguments of the commands that sign and publish: `runtime key`, `runtime bundle`, and `module sign` and
//! `push`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use runtime_distribution::{Address, BundleToPush, Reference};
use runtime_model::ids::OwnerName;
use runtime_signing::{PublicKey, Version};

use super::parse;

#[derive(Debug, Subcommand)]
pub enum KeyCommand {
    New(KeyNewArgs),
    Show(KeyShowArgs),
}

/// Make a key that signs modules and releases
///
/// Writes `NAME.key`, which only you can read, and `NAME.pub`, and prints the public key. Both files
/// have the format of minisign.
#[derive(Debug, Args)]
#[command(after_long_help = "Example:\n  runtime key new ops --password")]
pub struct KeyNewArgs {
    /// Path of both files, without their extensions
    #[arg(value_name = "NAME")]
    pub name: PathBuf,
    /// Encrypt the key with $RUNTIME_KEY_PASSWORD, or ask for a password
    #[arg(long)]
    pub password: bool,
}

/// Print the public key of a key file
#[derive(Debug, Args)]
#[command(after_long_help = "Example:\n  runtime key show ops.key")]
pub struct KeyShowArgs {
    /// Secret or public key
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
}

#[derive(Debug, Args)]
pub struct KeyOption {
    /// Sign with this secret key; $RUNTIME_KEY_PASSWORD can have its password
    #[arg(long, value_name = "FILE.key")]
    pub key: PathBuf,
}

#[derive(Debug, Args)]
pub struct RegistryOptions {
    /// Trust the certificates in this file, in addition to those of the system
    #[arg(long, value_name = "FILE.pem")]
    pub ca_file: Option<PathBuf>,
}

/// Sign a module, to pass it on as a file
///
/// Adds the name, the version, the requests and a signature to the end of the module. `module push`
/// does this itself.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Example:\n  runtime module sign nginx_vhost.wasm 1.3.0 --key acme.key"
)]
pub struct ModuleSignArgs {
    /// Component or declared type
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Version, such as `1.3.0`
    pub version: Version,
    #[command(flatten)]
    pub key: KeyOption,
    /// Write the signed module to this file [default: FILE]
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
}

/// Check a module, sign it, and publish it in an OCI registry
///
/// The tag is the version, such as `1.3.0`, and never moves. The tags `1.3` and `1` follow the highest
/// version. The login comes from Docker's configuration. Prints the digest of the signed module.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Example:
  runtime module push nginx_vhost.wasm oci://registry.example.org/acme/nginx-vhost:1.3.0 --key acme.key")]
pub struct ModulePushArgs {
    /// Component or declared type
    #[arg(value_name = "FILE")]
    pub file: PathBuf,
    /// Where to publish it
    #[arg(value_name = "oci://REGISTRY/REPOSITORY:VERSION")]
    pub address: Reference,
    #[command(flatten)]
    pub key: KeyOption,
    /// Manifest with declarations for `module check`; can be repeated
    #[arg(short, long = "declaration", value_name = "FILE.hcl")]
    pub declarations: Vec<PathBuf>,
    #[command(flatten)]
    pub registry: RegistryOptions,
}

#[derive(Debug, Subcommand)]
pub enum BundleCommand {
    Push(BundlePushArgs),
    Renew(BundleRenewArgs),
    Pull(BundlePullArgs),
}

#[derive(Debug, Args)]
pub struct SigningOptions {
    #[command(flatten)]
    pub key: KeyOption,
    /// Time for which nodes accept the release, in `s`, `m`, `h` or `d`
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = parse::validity)]
    pub expires: Duration,
    /// Name that nodes expect the release to have [default: REPOSITORY:TAG, or the name of the directory]
    #[arg(long, value_name = "NAME")]
    pub channel: Option<String>,
    /// Number of the release [default: one more than the last]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..1 << 53))]
    pub number: Option<u64>,
    /// Another public key that may have signed the last release; can be repeated
    #[arg(long = "signer", value_name = "KEY")]
    pub signers: Vec<PublicKey>,
    #[command(flatten)]
    pub registry: RegistryOptions,
}

/// Sign bundles as the next release, and publish it
///
/// The release replaces the last one as a whole. A node takes one bundle of each manifest: the one
/// with the narrowest conditions that it meets. These are the labels before `=`, the `audience`, and the
/// facts of `compile --target`. Every node can read every bundle, so none may have sensitive values.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Examples:
  runtime bundle push site.wasm.tar oci://registry.example.org/acme/site:stable --key ops.key
  runtime bundle push base.wasm.tar web=web.wasm.tar db=db.wasm.tar ./public/stable --key ops.key")]
pub struct BundlePushArgs {
    /// Bundles, in the order in which a node applies them; commas separate labels
    #[arg(value_name = "[LABELS=]BUNDLE", required = true, value_parser = parse::bundle_to_push)]
    pub bundles: Vec<BundleToPush>,
    /// `oci://REGISTRY/REPOSITORY:TAG`, or `./DIRECTORY` for a web server
    pub address: Address,
    #[command(flatten)]
    pub signing: SigningOptions,
    /// Let the nodes go back to a lower `serial`, or to an older version of a module
    #[arg(long)]
    pub allow_older: bool,
    /// Let the nodes delete more than half of the objects of a manifest
    #[arg(long)]
    pub allow_removals: bool,
}

/// Sign the newest release again, so that it expires later
#[derive(Debug, Args)]
#[command(after_long_help = "\
Example:
  runtime bundle renew oci://registry.example.org/acme/site:stable --key ops.key")]
pub struct BundleRenewArgs {
    /// `oci://REGISTRY/REPOSITORY:TAG` or `./DIRECTORY`
    pub address: Address,
    #[command(flatten)]
    pub signing: SigningOptions,
}

/// Verify the newest release, and download one of its bundles
///
/// Without `--output`, only lists the bundles. Unlike the agent, it remembers no earlier release, so
/// it cannot tell whether there is a newer one.
#[derive(Debug, Args)]
#[command(after_long_help = "\
Example:
  runtime bundle pull oci://registry.example.org/acme/site:stable --signer RWQ… -o site.wasm.tar")]
pub struct BundlePullArgs {
    /// `oci://REGISTRY/REPOSITORY:TAG`, `https://HOST/DIRECTORY` or `./DIRECTORY`
    pub address: Address,
    /// Public key that must have signed the release
    #[arg(long, value_name = "KEY")]
    pub signer: PublicKey,
    /// Write the bundle to this file
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Select the bundle of this manifest
    #[arg(long, value_name = "NAME")]
    pub owner: Option<OwnerName>,
    /// Select the bundle whose digest starts with these hex digits
    #[arg(long, value_name = "HEX")]
    pub digest: Option<String>,
    #[command(flatten)]
    pub registry: RegistryOptions,
}
