//! Errors of the controller.

use std::path::PathBuf;

use runtime_bundle::catalog::CatalogError;
use runtime_bundle::{BundleError, WriteError};
use runtime_engine::EngineError;
use runtime_language::diagnostic::{Diagnostic, Diagnostics};
use runtime_model::error::{ErrorKind, UserError};

use crate::sources::AcquireError;

/// Reason why a command of the controller returned no result.
#[derive(Debug, thiserror::Error)]
pub enum ControllerError {
    /// An error that callers only print, and never match on.
    #[error(transparent)]
    User(#[from] UserError),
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
}

impl ControllerError {
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Distribution(error) => error.kind(),
            Self::Module { source, .. } | Self::Engine(source) if source.is_refusal() => {
                ErrorKind::Refused
            }
            Self::User(error) => error.kind,
            Self::Input { .. } | Self::Sources(_) => ErrorKind::Io,
            Self::Manifest(_)
            | Self::OutsideProject { .. }
            | Self::ForeignOwner { .. }
            | Self::PartlyValidated
            | Self::Decrypt { .. }
            | Self::Vault { .. }
            | Self::Catalog { .. }
            | Self::Module { .. }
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
            Self::User(error) => error.hint.clone(),
            Self::OutsideProject { .. } => Some("move the file into the project, or name its real path on the command line".into()),
            Self::ForeignOwner { .. } => Some("that user could run commands as you; work in your own clone, or take the files over with `chown`".into()),
            Self::Vault { .. } => Some("set $ANSIBLE_VAULT_PASSWORD_FILE to the file with its password".into()),
            Self::Decrypt { .. } => {
                Some("set $SOPS_AGE_KEY_FILE to the file with your keys for `age`".into())
            }
            _ => None,
        }
    }
}

pub(super) fn manifest_error(diagnostic: Diagnostic) -> ControllerError {
    ControllerError::Manifest(Diagnostics { list: vec![diagnostic], ..Diagnostics::default() })
}

pub(super) fn fetch_error(source: &str, reason: &str) -> ControllerError {
    ErrorKind::Io.error(format!("cannot fetch `{source}`: {reason}")).into()
}
