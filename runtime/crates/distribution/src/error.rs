//! Errors of publishing and fetching.

use runtime_bundle::BundleError;
use runtime_model::error::ErrorKind;

#[derive(Debug, thiserror::Error)]
pub enum DistributionError {
    /// The registry cannot be reached, or answers with an error.
    #[error("{message}")]
    Transfer { message: String, hint: Option<String> },
    /// The registry wants a login, or does not accept this one.
    #[error("{message}")]
    Login { message: String, hint: Option<String> },
    /// The content is not what was signed, or must not be published.
    #[error("{message}")]
    Refused { message: String, hint: Option<String> },
    #[error("{message}")]
    Usage { message: String, hint: String },
    #[error("cannot {action}")]
    Io { action: String, source: std::io::Error },
    /// A bundle from the command line.
    #[error("cannot use the bundle `{}`", path.display())]
    Bundle { path: std::path::PathBuf, source: BundleError },
    #[error("a bundle of the release cannot be used")]
    ReleasedBundle(#[from] BundleError),
}

impl DistributionError {
    pub fn transfer(message: impl Into<String>) -> Self {
        Self::Transfer { message: message.into(), hint: None }
    }

    pub fn refused(message: impl Into<String>) -> Self {
        Self::Refused { message: message.into(), hint: None }
    }

    pub fn io(action: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::Io { action: action.into(), source }
    }

    #[must_use]
    pub fn with_hint(mut self, text: impl Into<String>) -> Self {
        if let Self::Transfer { hint, .. } | Self::Login { hint, .. } | Self::Refused { hint, .. } =
            &mut self
        {
            *hint = Some(text.into());
        }
        self
    }

    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Transfer { .. } | Self::Login { .. } | Self::Io { .. } => ErrorKind::Io,
            Self::Refused { .. } => ErrorKind::Refused,
            Self::Usage { .. } => ErrorKind::Usage,
            Self::Bundle { source, .. } | Self::ReleasedBundle(source) if source.is_io() => {
                ErrorKind::Io
            }
            Self::Bundle { .. } => ErrorKind::BadData,
            Self::ReleasedBundle(_) => ErrorKind::Refused,
        }
    }

    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Transfer { hint, .. } | Self::Login { hint, .. } | Self::Refused { hint, .. } => {
                hint.clone()
            }
            Self::Usage { hint, .. } => Some(hint.clone()),
            Self::Io { .. } => None,
            Self::Bundle { source, .. } | Self::ReleasedBundle(source) => source.hint(),
        }
    }
}
