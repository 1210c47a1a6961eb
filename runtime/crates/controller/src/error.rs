//! Errors of the controller.

use std::path::PathBuf;

use runtime_bundle::catalog::CatalogError;
use runtime_bundle::{BundleError, WriteError};
use runtime_engine::EngineError;
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_model::error_kind::ErrorKind;

use crate::sources::AcquireError;

/// Reason why a command of the controller returned no result.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// The manifest is invalid. The text shows every error with its location.
    #[error("{0}")]
    Manifest(Diagnostics),
    /// A file from the command line cannot be read.
    #[error("cannot read `{}`", path.display())]
    Input {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("`{}` leads out of the project", path.display())]
    OutsideProject { path: PathBuf },
    /// A file that the command line does not name belongs to somebody else.
    #[error("`{}` or its directory belongs to another user, with the id {owner}", path.display())]
    ForeignOwner { path: PathBuf, owner: u32 },
    /// Only without keys. The manifest has no error so far, but no placeholder can stand for an encrypted value.
    #[error("valid, as far as that can be checked without its encrypted variables")]
    PartlyValidated,
    /// The user's program cannot decrypt a file of variables.
    #[error("cannot decrypt `{}` with `{program}`: {reason}", path.display())]
    Decrypt { path: PathBuf, program: &'static str, reason: String },
    #[error("cannot decrypt the vault in `{}`: {reason}", path.display())]
    Vault { path: PathBuf, reason: String },
    /// Hosts in JSON, from a file or a command, cannot be used.
    #[error("cannot read the hosts from `{}`: {reason}", path.display())]
    JsonHosts { path: PathBuf, reason: String },
    /// The repository of a role cannot be copied.
    #[error("cannot fetch `{repository}`: {reason}")]
    Fetch { repository: String, reason: String },
    #[error("cannot read `{}` with `ansible-inventory`: {reason}", path.display())]
    Inventory { path: PathBuf, reason: String },
    /// The manifest is a directory that cannot be used.
    #[error("cannot read the manifest in `{}`: {reason}", path.display())]
    Directory { path: PathBuf, reason: String },
    /// A file from the command line is too large for its purpose.
    #[error("`{}` exceeds the limit of {cap} bytes", path.display())]
    InputTooLarge { path: PathBuf, cap: u64 },
    #[error("`{}` is not UTF-8 text", path.display())]
    InputNotText { path: PathBuf },
    #[error("`{}` is a bundle, not a text file", path.display())]
    InputIsBundle { path: PathBuf },
    #[error("invalid JSON in the facts file `{}`", path.display())]
    Facts {
        path: PathBuf,
        #[source]
        source: serde_json::Error,
    },
    /// The file for `--target` is JSON, but does not contain facts.
    #[error("`{}` does not contain the facts of a node", path.display())]
    NoFacts { path: PathBuf },
    /// The catalog violates its format.
    #[error("the catalog of the manifest is invalid")]
    Catalog {
        #[source]
        source: CatalogError,
    },
    /// A module from the command line cannot be used.
    #[error("cannot load the module `{name}`")]
    Module {
        /// Name that the command line gives to the module.
        name: String,
        #[source]
        source: EngineError,
    },
    /// A module from the command line has another name than the command line gives to it.
    #[error("the module passed as `{name}` is `{serves}`")]
    OtherType {
        /// Name on the command line.
        name: String,
        /// Name in the module's description.
        serves: String,
    },
    /// No resource type can use the provider.
    #[error("cannot use the provider `{name}`: {reason}")]
    Provider {
        /// Name of the provider's module.
        name: String,
        reason: String,
    },
    /// The settings for sources cannot be used.
    #[error(transparent)]
    Sources(AcquireError),
    #[error(transparent)]
    Distribution(#[from] runtime_distribution::DistributionError),
    #[error(transparent)]
    Bundle(#[from] BundleError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    Engine(#[from] EngineError),
    /// The facts of this machine cannot be gathered.
    #[cfg(target_os = "linux")]
    #[error(transparent)]
    OwnFacts(#[from] host_functions::node::OpenNodeError),
    /// The output path is a source of the bundle.
    #[error("the output would overwrite `{}`, which is a source of the bundle", path.display())]
    OutputIsSource { path: PathBuf },
}

impl ControllerError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Distribution(error) => error.kind(),
            Self::Module { source, .. } | Self::Engine(source) if source.is_refusal() => {
                ErrorKind::Refused
            }
            Self::OtherType { .. } | Self::OutputIsSource { .. } => ErrorKind::Usage,
            Self::Input { .. } | Self::Sources(_) | Self::Fetch { .. } => ErrorKind::Io,
            Self::Manifest(_)
            | Self::OutsideProject { .. }
            | Self::ForeignOwner { .. }
            | Self::PartlyValidated
            | Self::Decrypt { .. }
            | Self::Vault { .. }
            | Self::JsonHosts { .. }
            | Self::Inventory { .. }
            | Self::InputTooLarge { .. }
            | Self::InputNotText { .. }
            | Self::InputIsBundle { .. }
            | Self::Facts { .. }
            | Self::NoFacts { .. }
            | Self::Directory { .. }
            | Self::Catalog { .. }
            | Self::Module { .. }
            | Self::Provider { .. }
            | Self::Engine(_) => ErrorKind::BadData,
            Self::Bundle(error) if error.is_io() => ErrorKind::Io,
            Self::Write(error) if error.is_io() => ErrorKind::Io,
            Self::Write(_) | Self::Bundle(_) => ErrorKind::BadData,
            #[cfg(target_os = "linux")]
            Self::OwnFacts(_) => ErrorKind::Io,
        }
    }

    /// Returns advice on how to fix the problem.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Bundle(error) => error.hint(),
            Self::Write(error) => error.hint(),
            Self::Distribution(error) => error.hint(),
            Self::InputIsBundle { .. } => Some(
                "use a bundle with `runtime inspect`, `runtime plan` or `runtime apply`".into(),
            ),
            Self::Inventory { .. } => {
                Some("name a file that ends in `.hcl` or `.json`, or an inventory of Ansible".into())
            }
            Self::OutsideProject { .. } => Some("move the file into the project, or name its real path on the command line".into()),
            Self::ForeignOwner { .. } => Some("that user could run commands as you; work in your own clone, or take the files over with `chown`".into()),
            Self::Vault { .. } => Some("set $ANSIBLE_VAULT_PASSWORD_FILE to the file with its password".into()),
            Self::JsonHosts { .. } => Some(r#"expected {"web1": "10.0.0.5"} or {"web1": {"address": "10.0.0.5", "labels": ["web"]}}"#.into()),
            Self::Decrypt { .. } => {
                Some("set $SOPS_AGE_KEY_FILE to the file with your keys for `age`".into())
            }
            Self::OutputIsSource { .. } => Some("choose another file with `--output`".into()),
            Self::Facts { .. } | Self::NoFacts { .. } => {
                Some("create the file on the node: `runtime facts > FACTS.json`".into())
            }
            Self::OtherType { serves, .. } => Some(format!("write `--module {serves}=…`")),
            _ => None,
        }
    }
}

pub(super) fn manifest_error(diagnostic: Diagnostic) -> ControllerError {
    ControllerError::Manifest(Diagnostics { list: vec![diagnostic], ..Diagnostics::default() })
}
