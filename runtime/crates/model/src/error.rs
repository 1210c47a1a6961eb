//! Errors of commands, as users see them.

/// An error that only a person reads. It gets its message, hint and exit code where it happens.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct UserError {
    pub kind: ErrorKind,
    message: String,
    pub hint: Option<String>,
    source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

impl UserError {
    /// Adds what the user can do next.
    #[must_use]
    pub fn hint(self, hint: impl Into<String>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    #[must_use]
    pub fn cause(self, cause: impl std::error::Error + Send + Sync + 'static) -> Self {
        Self { source: Some(Box::new(cause)), ..self }
    }
}

impl ErrorKind {
    /// Returns an error of this kind.
    pub fn error(self, message: impl Into<String>) -> UserError {
        UserError { kind: self, message: message.into(), hint: None, source: None }
    }
}

/// Kind of an error. The command line assigns an exit code and a heading to each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is invalid.
    Usage,
    /// A manifest, bundle, module or policy is invalid.
    BadData,
    /// An operation on a file, a download or the node failed.
    Io,
    /// Another run holds the lock.
    Locked,
    /// The run was refused, and nothing has changed.
    Refused,
    /// An earlier run was interrupted during a change that is not recovered yet.
    Unresolved,
    /// The node stays in another state than the declared one.
    NotConverged,
}
