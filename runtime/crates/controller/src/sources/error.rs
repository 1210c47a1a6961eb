//! Errors of sources, with suggested fixes.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use runtime_model::digest::Checksum;

use crate::manifest::FileError;

/// Error for a source. No partial file is left behind.
#[derive(Debug, thiserror::Error)]
pub enum AcquireError {
    /// An allowed directory cannot be opened.
    #[error("cannot open the allowed directory `{}`", path.display())]
    Directory {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The file is not in an allowed directory.
    #[error("outside the manifest's directory")]
    Outside {
        /// Directory to allow.
        directory: PathBuf,
    },
    /// The file in an allowed directory cannot be opened.
    #[error("{}", .0.describe())]
    File(FileError),
    /// Reading the content failed.
    #[error("read failed: {}", .0.kind())]
    Unreadable(#[source] io::Error),
    /// The source exceeds the size limit.
    #[error("larger than the limit of {limit} bytes")]
    TooLarge {
        /// Limit in bytes.
        limit: u64,
    },
    /// The text is not a valid `https` address.
    #[error("invalid URL: {reason}")]
    NotAnAddress { reason: String },
    /// The address is not allowed.
    #[error("the URL is not allowed")]
    NotAllowed {
        /// Prefix that would allow it.
        prefix: String,
    },
    /// Text that others have written names an `s3:` address.
    #[error("{user} cannot use `s3:`, which reads with your credentials")]
    S3Refused { user: &'static str },
    /// The server redirects to an address that cannot be fetched.
    #[error("redirect to `{to}` refused: {reason}")]
    Redirect {
        /// Target of the redirect, without its query.
        to: String,
        reason: RedirectError,
    },
    #[error("cannot reach `{host}`: {reason}")]
    Unreachable {
        /// Host and port.
        host: String,
        reason: String,
    },
    /// The TLS connection failed, or its certificate is not trusted.
    #[error("no trusted connection to `{host}`: {reason}")]
    Tls {
        /// Host and port.
        host: String,
        reason: String,
    },
    /// The proxy refused the connection, or its address is invalid.
    #[error("cannot connect through the proxy: {reason}")]
    Proxy {
        /// Message of the proxy, without its address, which may contain a password.
        reason: String,
    },
    /// Unexpected HTTP status.
    #[error("the server returned status {status}")]
    Status { status: u16 },
    #[error("timed out after {} s", limit.as_secs_f64())]
    TimedOut { limit: Duration },
    /// The connection broke, and all attempts to resume failed.
    #[error(
        "the download stopped after {received} bytes, and {resumes} attempts to resume failed: {reason}"
    )]
    BrokenOff {
        /// Number of bytes received.
        received: u64,
        /// Number of attempts to resume.
        resumes: u32,
        /// Reason of the last failure.
        reason: String,
    },
    /// The content does not have the expected checksum.
    #[error("checksum mismatch")]
    Mismatch {
        /// Actual digest.
        found: Checksum,
    },
    #[error("cannot use the certificates in `{}`: {reason}", path.display())]
    Certificates { path: PathBuf, reason: String },
    /// The fetched file cannot be stored.
    #[error("cannot store the downloaded file: {}", source.kind())]
    Store {
        #[source]
        source: io::Error,
    },
}

/// Reason why a redirect is not followed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RedirectError {
    /// The target is not allowed.
    #[error("the URL is not allowed")]
    NotAllowed {
        /// Prefix that would allow it.
        prefix: String,
    },
    /// The target is not a valid `https` address.
    #[error("{reason}")]
    NotAnAddress { reason: String },
    /// Too many redirects.
    #[error("more than {limit} redirects")]
    TooMany {
        /// Maximum number of redirects.
        limit: usize,
    },
}

impl AcquireError {
    /// Returns a suggested fix, if there is one.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Outside { directory } => Some(format!(
                "move the file to the manifest's directory, or write `allow_sources = [\"{}\"]` into `runtime.hcl`",
                directory.display()
            )),
            Self::NotAllowed { prefix }
            | Self::Redirect { reason: RedirectError::NotAllowed { prefix }, .. } => Some(format!(
                "to allow the URL, write `allow_urls = [\"{prefix}\"]` into `runtime.hcl`"
            )),
            Self::S3Refused { .. } => {
                Some("use an `https` URL, or declare the file in your own manifest".to_owned())
            }
            Self::TooLarge { .. } => {
                Some("to allow larger files, raise `max_source_size` in `runtime.hcl`".to_owned())
            }
            Self::TimedOut { .. } => {
                Some("to allow more time, raise `source_timeout` in `runtime.hcl`".to_owned())
            }
            Self::Tls { .. } => Some(
                "to trust your own certificates, set `ca_file` in `runtime.hcl`, or `SSL_CERT_FILE`"
                    .to_owned(),
            ),
            Self::Status { status: 401 | 403 } => {
                Some("if the server needs a login, set `url_logins` in `runtime.hcl`".to_owned())
            }
            Self::Proxy { .. } => {
                Some("check the proxy in `https_proxy`, or add the host to `no_proxy`".to_owned())
            }
            _ => None,
        }
    }

    /// Returns true for a temporary network or server error that a retry may fix.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. } => true,
            Self::Status { status } => *status >= 500,
            _ => false,
        }
    }
}
