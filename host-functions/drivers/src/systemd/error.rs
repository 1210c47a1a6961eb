//! Errors of systemd and of the bus.
use host_access::text::{escape, truncate};
use zbus::{Error as BusError, fdo};

/// Maximum size of a text from systemd in an error, in bytes.
const MAX_TEXT_BYTES: usize = 300;

/// Error of a systemd operation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SystemdError {
    /// The node does not run systemd.
    #[error("{0}")]
    Unsupported(&'static str),
    /// The unit does not exist.
    #[error("the unit does not exist")]
    NoSuchUnit,
    /// The unit is masked, so it cannot be started.
    #[error("the unit is masked")]
    Masked,
    /// The unit does not support the operation, or does not allow it.
    #[error("the unit does not allow the operation: {0}")]
    NotApplicable(String),
    /// A link of a unit file would replace an existing file.
    #[error("a file already exists: {0}")]
    LinkExists(String),
    /// systemd refused the operation.
    #[error("systemd refused the operation: {0}")]
    Refused(String),
    /// The bus cannot be reached, or its answer is malformed.
    #[error("D-Bus error: {0}")]
    Bus(String),
    /// The deadline has passed.
    #[error("the deadline has passed")]
    Deadline,
}

impl From<BusError> for SystemdError {
    fn from(error: BusError) -> Self {
        match error {
            BusError::MethodError(name, text, _) => {
                from_method_error(name.as_str(), text.as_deref().unwrap_or_default())
            }
            BusError::FDO(error) => from_standard_error(&error),
            other => SystemdError::Bus(sanitize(&other.to_string())),
        }
    }
}

/// Converts an error that systemd itself returns.
fn from_method_error(name: &str, text: &str) -> SystemdError {
    let kind = name.strip_prefix("org.freedesktop.systemd1.").unwrap_or(name);
    let message = || sanitize(&format!("{text} ({kind})"));
    match kind {
        "NoSuchUnit" | "NoSuchUnitFile" => SystemdError::NoSuchUnit,
        "UnitMasked" => SystemdError::Masked,
        "JobTypeNotApplicable" | "OnlyByDependency" | "TransactionIsDestructive" => {
            SystemdError::NotApplicable(message())
        }
        "UnitExists" | "LinkExists" | "UnitFileExists" => SystemdError::LinkExists(message()),
        _ => SystemdError::Refused(message()),
    }
}

/// Converts a standard D-Bus error, which any service may return.
fn from_standard_error(error: &fdo::Error) -> SystemdError {
    match error {
        fdo::Error::FileNotFound(_) => SystemdError::NoSuchUnit,
        fdo::Error::FileExists(text) => SystemdError::LinkExists(sanitize(text)),
        fdo::Error::ServiceUnknown(_) | fdo::Error::NameHasNoOwner(_) => {
            SystemdError::Unsupported("systemd is not available on the system bus of this node")
        }
        fdo::Error::Timeout(_) | fdo::Error::NoReply(_) => {
            SystemdError::Bus(sanitize(&error.to_string()))
        }
        other => SystemdError::Refused(sanitize(&other.to_string())),
    }
}

/// Escapes and truncates text from the bus.
pub(super) fn sanitize(text: &str) -> String {
    truncate(escape(text), MAX_TEXT_BYTES)
}
