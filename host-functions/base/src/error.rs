//! Errors of host calls: the cases of `host-error` in the WIT, and traps.

use host_access::path::PathError;
use host_access::text::{escape, truncate};
use host_access::{AssetNameError, Denial};
use rustix::io::Errno;

/// Maximum size of an error text for the guest, in bytes.
pub const MAX_ERROR_TEXT_BYTES: usize = 1024;

/// Error of a host call. The host writes all texts, and they never contain file content.
#[derive(Debug, thiserror::Error)]
pub enum HostCallError {
    /// Refused by the phase, the resource's effects, the module's requested capabilities, or
    /// policy.
    #[error("{0}")]
    Denied(Box<Denial>),
    /// The object does not exist.
    #[error("not found")]
    NotFound,
    /// The object already exists.
    #[error("already exists")]
    AlreadyExists,
    /// The object has a different kind than the call needs.
    #[error("{0}")]
    WrongKind(String),
    /// The directory is not empty.
    #[error("the directory is not empty")]
    NotEmpty,
    /// The path cannot be resolved safely.
    #[error("{0}")]
    UnsafePath(String),
    /// The object has changed since it was observed.
    #[error("{0}")]
    Changed(String),
    /// The object is in use.
    #[error("{0}")]
    Busy(String),
    /// A package manager continues after the deadline. The guest sees `busy`.
    #[error("{0}")]
    StillAtWork(String),
    /// The operating system denied permission.
    #[error("{0}")]
    PermissionDenied(String),
    /// The disk or a quota is full.
    #[error("the disk or a quota is full")]
    NoSpace,
    /// A limit of the host is exceeded.
    #[error("{0}")]
    TooLarge(String),
    /// The deadline of the attempt has passed.
    #[error("the deadline of this resource has passed")]
    Deadline,
    /// The node does not support the call.
    #[error("{0}")]
    Unsupported(String),
    /// An argument is invalid.
    #[error("{0}")]
    InvalidArgument(String),
    /// Any other error.
    #[error("{0}")]
    Other(String),
    /// The WIT has no error for this case, so the call ends the guest.
    #[error("the host call trapped")]
    Trap(Box<dyn std::error::Error + Send + Sync>),
}

impl HostCallError {
    /// Converts an error of the operating system. `doing` names the failed step, as in "opening
    /// `/etc/motd`".
    pub fn system(errno: Errno, doing: &str) -> Self {
        let text = || truncate(format!("{doing}: {}", describe(errno)), MAX_ERROR_TEXT_BYTES);
        match errno {
            Errno::NOENT => HostCallError::NotFound,
            Errno::EXIST => HostCallError::AlreadyExists,
            Errno::NOTEMPTY => HostCallError::NotEmpty,
            Errno::NOTDIR | Errno::ISDIR => HostCallError::WrongKind(text()),
            Errno::LOOP | Errno::XDEV | Errno::NAMETOOLONG => HostCallError::UnsafePath(text()),
            Errno::BUSY | Errno::AGAIN | Errno::TXTBSY => HostCallError::Busy(text()),
            Errno::ACCESS | Errno::PERM | Errno::ROFS => HostCallError::PermissionDenied(text()),
            Errno::NOSPC | Errno::DQUOT => HostCallError::NoSpace,
            Errno::FBIG => HostCallError::TooLarge(text()),
            _ => HostCallError::Other(text()),
        }
    }

    /// Creates an `InvalidArgument` error and truncates its text to `MAX_ERROR_TEXT_BYTES`.
    pub fn invalid(text: impl Into<String>) -> Self {
        HostCallError::InvalidArgument(truncate(text.into(), MAX_ERROR_TEXT_BYTES))
    }
}

/// Returns the system's text for an error, without its number.
fn describe(errno: Errno) -> String {
    let text = std::io::Error::from(errno).to_string();
    escape(text.split(" (os error").next().unwrap_or(&text))
}

impl From<AssetNameError> for HostCallError {
    fn from(error: AssetNameError) -> Self {
        HostCallError::invalid(error.to_string())
    }
}

impl From<PathError> for HostCallError {
    fn from(error: PathError) -> Self {
        let text = error.to_string();
        match error {
            PathError::TooLong(_) => HostCallError::TooLarge(text),
            PathError::LongName => HostCallError::UnsafePath(text),
            PathError::Invalid { .. } => HostCallError::invalid(text),
        }
    }
}

/// Fails if `deadline` has passed.
pub fn check_deadline(deadline: std::time::Instant) -> Result<(), HostCallError> {
    if std::time::Instant::now() < deadline { Ok(()) } else { Err(HostCallError::Deadline) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tests the errnos only: a real quota needs support from kernel and file system.
    #[test]
    fn quota_maps_to_no_space() {
        for errno in [Errno::NOSPC, Errno::DQUOT] {
            assert!(matches!(HostCallError::system(errno, "x"), HostCallError::NoSpace));
        }
    }

    #[test]
    fn permission_error_differs_from_not_found() {
        assert!(matches!(
            HostCallError::system(Errno::ACCESS, "x"),
            HostCallError::PermissionDenied(_)
        ));
        assert!(matches!(HostCallError::system(Errno::NOENT, "x"), HostCallError::NotFound));
        assert_eq!(
            HostCallError::system(Errno::ROFS, "writing `/a`").to_string(),
            "writing `/a`: Read-only file system"
        );
    }
}
