//! Versions of the contract, and the fields that later ones add to its records (wit/README.md).

use host_access::text::{escape, truncate};

use crate::shared::bindings::runtime::host::{http, processes, results};

/// Major and minor version of the newest contract that this program serves.
pub const CONTRACT_VERSION: (u32, u32) = (1, 1);

/// Returns the versions that this program serves, for people: `1.0 to 1.2`.
pub fn served_versions() -> String {
    match CONTRACT_VERSION {
        (major, 0) => format!("{major}.0"),
        (major, minor) => format!("{major}.0 to {major}.{minor}"),
    }
}

/// A value from a guest, whose records may have fields of a later contract.
pub trait Extensible {
    /// Returns the first key of `more` that starts with `!`, at any depth. This host knows none.
    fn required_key(&self) -> Option<&str> {
        None
    }

    /// Fails if the value has a field that the host must understand, and does not.
    fn check_keys(&self) -> Result<(), String> {
        let Some(key) = self.required_key() else { return Ok(()) };
        Err(format!(
            "the module needs the field `{}` of a later contract; this program serves {}; update \
             the program",
            escape(&truncate(key, 80)),
            served_versions()
        ))
    }
}

impl Extensible for () {}
impl Extensible for bool {}
impl Extensible for String {}

impl<T: Extensible> Extensible for Option<T> {
    fn required_key(&self) -> Option<&str> {
        self.as_ref()?.required_key()
    }
}

impl<T: Extensible> Extensible for Vec<T> {
    fn required_key(&self) -> Option<&str> {
        self.iter().find_map(T::required_key)
    }
}

/// Implements [`Extensible`] for records. The braces list the fields that hold other records.
#[macro_export]
macro_rules! extensible {
    ($($record:ty { $($field:ident),* })*) => {$(
        impl $crate::contract::Extensible for $record {
            fn required_key(&self) -> Option<&str> {
                let mut keys = self.more.iter().map(|(key, _)| key.as_str());
                keys.find(|key| key.starts_with('!'))
                    $(.or_else(|| $crate::contract::Extensible::required_key(&self.$field)))*
            }
        }
    )*};
}

extensible! {
    http::Request {}
    processes::Command {}
    results::Outcome {}
}

/// Returns an argument of a host call, unless it needs a later contract.
#[cfg(target_os = "linux")]
pub(crate) fn supported<T: Extensible>(argument: T) -> Result<T, host_base::error::HostCallError> {
    argument.check_keys().map_err(host_base::error::HostCallError::Unsupported)?;
    Ok(argument)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_marked_keys_must_be_understood() {
        let outcome = |key: &str| results::Outcome {
            outputs: None,
            executed: false,
            handled_refresh: false,
            unchanged: false,
            output: None,
            more: vec![(key.to_owned(), "1".to_owned())],
        };
        assert_eq!(outcome("colour").check_keys(), Ok(()));
        assert_eq!(
            outcome("!limit").check_keys().unwrap_err(),
            "the module needs the field `!limit` of a later contract; this program serves 1.0 \
             to 1.1; update the program"
        );
    }
}
