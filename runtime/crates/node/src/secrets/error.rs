//! Errors of reading the secrets of the node.
use std::path::{Path, PathBuf};

use host_access::text::escape;
use private_directory::DirectoryError;
use runtime_model::ids::SecretName;

/// Reasons why a secret of the node cannot be used. The message names the file, never its content.
#[derive(Debug, thiserror::Error)]
pub enum SecretError {
    /// Other users could change the directory, or it cannot be read.
    #[error("cannot use the directory of secrets")]
    Directory {
        #[source]
        source: DirectoryError,
    },
    #[error("this node has no secret `{name}`: `{}` does not exist", display_path(path))]
    Missing { name: SecretName, path: PathBuf },
    #[error(
        "the generated secret `{}` is missing, and earlier runs have used it",
        display_path(path)
    )]
    Lost { path: PathBuf, record: PathBuf },
    #[error(
        "the secret `{name}` cannot be generated in an image, since all its copies would share it"
    )]
    InImage { name: SecretName },
    #[error("cannot generate the secret `{}`", display_path(path))]
    NotGenerated {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error(
        "`{}` belongs to user id {owner}, but must belong to root or the current user",
        display_path(path)
    )]
    Owner {
        path: PathBuf,
        /// User id of the owner.
        owner: u32,
    },
    #[error("other users can access `{}` (mode {mode:04o})", display_path(path))]
    Access { path: PathBuf, mode: u32 },
    #[error("`{}` is not a regular file", display_path(path))]
    NotAFile { path: PathBuf },
    #[error("`{}` exceeds the limit of {cap} bytes", display_path(path))]
    TooLarge { path: PathBuf, cap: u64 },
    #[error("`{}` is not UTF-8 text", display_path(path))]
    NotText { path: PathBuf },
    #[error("cannot read `{}`", display_path(path))]
    Io {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
}

fn exposure_hint(command: &str, path: &Path) -> String {
    format!(
        "run `{command} {}`; if another user may have read or changed the file, also change the secret",
        display_path(path)
    )
}

impl SecretError {
    /// Returns advice on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Directory { source } => Some(format!(
                "{}; if another user may have replaced a secret, also change the secret",
                source.hint()?
            )),
            Self::Missing { path, .. } => Some(format!(
                "create the file on this node, readable only by root: `install -m 600 FILE {}`",
                display_path(path)
            )),
            Self::Owner { path, .. } => Some(exposure_hint("chown root", path)),
            Self::Access { path, .. } => Some(exposure_hint("chmod go=", path)),
            Self::NotAFile { .. } => {
                Some("store the secret in a regular file: links are not followed".to_owned())
            }
            Self::TooLarge { .. } | Self::NotText { .. } => {
                Some("a secret is a short text, such as a password or a key".to_owned())
            }
            Self::Lost { record, .. } => Some(format!(
                "restore it from a backup; to get a new value instead, delete `{}`",
                display_path(record)
            )),
            Self::InImage { .. } => {
                Some("apply the resources that read it on each machine; for the root of one machine, pass its `--secrets-dir`".to_owned())
            }
            Self::Io { .. } | Self::NotGenerated { .. } => None,
        }
    }
}

fn display_path(path: &Path) -> String {
    escape(&path.display().to_string())
}
