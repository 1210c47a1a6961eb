//! Errors of reading and parsing a policy file.

use std::io;
use std::path::PathBuf;

use private_directory::DirectoryError;
use runtime_language::diagnostic::PolicyProblem;

/// Reasons why a policy is rejected. No run starts then, because the unusable policy might have
/// forbidden it.
#[derive(Debug, thiserror::Error)]
pub enum PolicyError {
    #[error("cannot read the policy `{}`", path.display())]
    Io {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The path is a directory, pipe, device or socket.
    #[error("the policy `{}` is not a regular file", path.display())]
    NotAFile { path: PathBuf },
    #[error("the policy `{}` belongs to user id {owner}, but must belong to root or the current user", path.display())]
    Owner {
        path: PathBuf,
        /// User id of the owner.
        owner: u32,
    },
    #[error("other users can write to the policy `{}` (mode {mode:04o})", path.display())]
    Writable {
        path: PathBuf,
        /// Permission bits of the file.
        mode: u32,
    },
    #[error("other users can replace the policy `{}`", path.display())]
    Directory {
        path: PathBuf,
        #[source]
        source: Box<DirectoryError>,
    },
    #[error("the policy `{}` exceeds the limit of {cap} bytes", path.display())]
    TooLarge {
        path: PathBuf,
        /// Maximum size in bytes, [`super::MAX_POLICY_BYTES`].
        cap: u64,
    },
    #[error("the policy `{}` is not UTF-8 text", path.display())]
    NotText { path: PathBuf },
    #[error("the policy `{}` has {} {}", path.display(), problems.len(), if problems.len() == 1 { "error" } else { "errors" })]
    Invalid {
        path: PathBuf,
        /// Errors in the order of the text, at least one.
        problems: Vec<PolicyProblem>,
    },
}

impl PolicyError {
    /// Returns advice on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        let remedy = match self {
            Self::Owner { path, .. } => format!("run `chown root {}`", path.display()),
            Self::Writable { path, .. } => format!("run `chmod go-w {}`", path.display()),
            Self::Directory { path, source } => format!(
                "move it, or copy it for `sudo` with `sudo install -m 644 {} /root/`; {}",
                path.display(),
                source.hint()?
            ),
            _ => return None,
        };
        Some(format!("check that nobody has changed the policy, then {remedy}"))
    }

    /// Returns the errors in the text. Empty for all other kinds of error.
    pub fn problems(&self) -> &[PolicyProblem] {
        match self {
            Self::Invalid { problems, .. } => problems,
            _ => &[],
        }
    }
}
