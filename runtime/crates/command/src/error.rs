//! Errors of commands.

use std::io;
use std::path::{Path, PathBuf};

use component_build::{BuildError, ToolchainError};
use runtime_controller::ControllerError;
use runtime_controller::manifest::SelectorError;
use runtime_controller::remote::RemoteError;
use runtime_model::error::UserError;
#[cfg(target_os = "linux")]
use runtime_node::NodeError;

use crate::exit::Exit;

/// Maximum size of a component file, in bytes. Bundles have the same limit.
pub const MAX_COMPONENT_BYTES: u64 = 64 << 20;

/// Reason why a command returned no result.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// An error that callers only print, and never match on.
    #[error(transparent)]
    User(#[from] UserError),
    #[error(transparent)]
    Controller(#[from] ControllerError),
    #[cfg(target_os = "linux")]
    #[error(transparent)]
    Node(NodeError),
    #[cfg(target_os = "linux")]
    #[error("cannot make a throwaway machine")]
    Machine(#[from] runtime_machine::MachineError),
    /// The program has failed on another machine, such as a throwaway copy.
    #[error("{message}")]
    InCopy { exit: Exit, message: String, hint: Option<String> },
    /// The bundle from the command line cannot be used.
    #[error("cannot use the bundle `{}`", path.display())]
    Bundle {
        path: PathBuf,
        #[source]
        source: Box<Self>,
    },
    /// The arguments are invalid in a way that clap does not detect.
    #[error("{message}")]
    Usage { message: String, hint: String },
    #[error("cannot read `{}`", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot write `{}`", path.display())]
    Write {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot write to standard output")]
    Output(#[source] io::Error),
    #[error(transparent)]
    Distribution(#[from] runtime_distribution::DistributionError),
    #[error("cannot use the key `{}`", path.display())]
    Key { path: PathBuf, source: runtime_signing::KeyError },
    /// The settings or the state of the agent are invalid.
    #[error("cannot use `{}`: {reason}", path.display())]
    InvalidFile { path: PathBuf, reason: String },
    /// A check of the controller keeps a host from changing.
    #[error("{0}")]
    Refused(String),
    #[error("cannot ask for a password")]
    Password(#[source] io::Error),
    #[error(transparent)]
    Remote(#[from] RemoteError),
    /// The tools to build components are missing.
    #[error("cannot build components on this machine")]
    Toolchain(#[from] ToolchainError),
    #[error("cannot build the module")]
    Build(#[from] BuildError),
}

#[cfg(target_os = "linux")]
impl From<NodeError> for CommandError {
    fn from(error: NodeError) -> Self {
        use runtime_node::NodeError::Compile;
        match error {
            Compile(error) => error
                .downcast()
                .map_or_else(|other| Self::Node(Compile(other)), |error| Self::Controller(*error)),
            error => Self::Node(error),
        }
    }
}

impl From<SelectorError> for CommandError {
    fn from(SelectorError { message, hint }: SelectorError) -> Self {
        Self::Usage { message, hint }
    }
}

/// Returns a [`CommandError::Usage`].
pub fn usage(message: impl Into<String>, hint: impl Into<String>) -> CommandError {
    CommandError::Usage { message: message.into(), hint: hint.into() }
}

impl CommandError {
    /// Returns a conversion that adds `path` to errors of the bundle, which do not name the file.
    pub fn with_bundle<E: Into<Self>>(path: &Path) -> impl FnOnce(E) -> Self {
        move |error| {
            let error = error.into();
            let is_of_bundle = match &error {
                Self::Controller(error) => matches!(error, ControllerError::Bundle(_)),
                #[cfg(target_os = "linux")]
                Self::Node(error) => matches!(error, NodeError::Bundle(_)),
                _ => false,
            };
            if is_of_bundle {
                Self::Bundle { path: path.to_owned(), source: Box::new(error) }
            } else {
                error
            }
        }
    }

    pub fn exit(&self) -> Exit {
        match self {
            Self::Controller(error) => error.kind().into(),
            #[cfg(target_os = "linux")]
            Self::Node(error) => error.kind().into(),
            #[cfg(target_os = "linux")]
            Self::Machine(_) => Exit::Refused,
            Self::InCopy { exit, .. } => *exit,
            Self::Bundle { source, .. } => source.exit(),
            Self::Usage { .. } => Exit::Usage,
            Self::Remote(RemoteError::NotForLinux(_)) => Exit::Usage,
            Self::Remote(
                RemoteError::OtherAudience { .. }
                | RemoteError::OtherHost(_)
                | RemoteError::SecretOfOthers(_),
            )
            | Self::Refused(_) => Exit::Refused,
            Self::Read { .. }
            | Self::Write { .. }
            | Self::Output(_)
            | Self::Password(_)
            | Self::Remote(RemoteError::Read { .. }) => Exit::Io,
            Self::Remote(RemoteError::Locked(_)) => Exit::Locked,
            Self::Remote(RemoteError::Interrupted) => Exit::Interrupted,
            Self::Remote(_) => Exit::Failed,
            Self::Distribution(error) => error.kind().into(),
            Self::User(error) => error.kind.into(),
            Self::Key { .. } | Self::InvalidFile { .. } => Exit::BadData,
            Self::Toolchain(_) | Self::Build(_) => Exit::Failed,
        }
    }

    /// Returns advice on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Controller(error) => error.hint(),
            #[cfg(target_os = "linux")]
            Self::Node(error) => error.hint(),
            #[cfg(target_os = "linux")]
            Self::Machine(error) => error.missing.clone(),
            Self::InCopy { hint, .. } => hint.clone(),
            Self::Bundle { source, .. } => source.hint(),
            Self::Usage { hint, .. } => Some(hint.clone()),
            Self::Toolchain(error) => error.hint(),
            Self::Build(error) => error.hint(),
            Self::Distribution(error) => error.hint(),
            Self::User(error) => error.hint.clone(),
            Self::Password(_) => Some("run the command in a terminal".to_owned()),
            _ => None,
        }
    }
}
