//! Unique random names for staged objects and for runs.

use std::fmt;
use std::str::FromStr;

use host_access::text::truncate;
use runtime_model::ids::RunId;
use rustix::rand::{GetRandomFlags, getrandom};

const PREFIX: &str = ".runtime-";
const HEX_DIGITS: usize = 32;

/// Temporary name under which an operation stages an object, next to the one it will replace. It
/// is `.runtime-` and 32 lower-case hex digits. Nothing else on a node uses such names, so any
/// match is left over from an interrupted run.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RecordedStagingName(String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid staging name `{}`: expected `.runtime-` and 32 lower-case hex digits", found.escape_debug())]
pub struct RecordedStagingNameError {
    /// Rejected text, truncated to 80 characters.
    pub found: String,
}

impl RecordedStagingName {
    /// Returns a new name from the kernel's random numbers.
    pub fn random() -> Self {
        Self(format!("{PREFIX}{}", random_name()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if `name`, a directory entry, is a staging name.
    pub fn is(name: &[u8]) -> bool {
        name.strip_prefix(PREFIX.as_bytes()).is_some_and(|hex| {
            hex.len() == HEX_DIGITS
                && hex.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
        })
    }
}

impl FromStr for RecordedStagingName {
    type Err = RecordedStagingNameError;

    fn from_str(text: &str) -> Result<Self, RecordedStagingNameError> {
        if Self::is(text.as_bytes()) {
            Ok(Self(text.to_owned()))
        } else {
            Err(RecordedStagingNameError { found: truncate(text, 80) })
        }
    }
}

impl fmt::Display for RecordedStagingName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns a new run id from the kernel's random numbers.
pub fn random_run_id() -> RunId {
    random_name().parse().expect("32 hex digits are a valid run id")
}

/// Returns a unique name of 32 lower-case hex digits.
pub fn random_name() -> String {
    let mut bytes = [0_u8; HEX_DIGITS / 2];
    let mut filled = 0;
    while filled < bytes.len() {
        // Without flags, `getrandom` fails only if a signal interrupts it. The loop then retries.
        filled += getrandom(&mut bytes[filled..], GetRandomFlags::empty()).unwrap_or(0);
    }
    hex::encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_recognisable() {
        let one = RecordedStagingName::random();
        let two = RecordedStagingName::random();
        assert_ne!(one, two);
        assert_eq!(one.as_str().parse::<RecordedStagingName>().unwrap(), one);
        assert_ne!(random_run_id(), random_run_id());
        for bad in [
            "",
            ".runtime-",
            ".runtime-0123",
            &one.as_str()[1..],
            &format!("{one}0"),
            &one.as_str().to_uppercase(),
        ] {
            assert!(bad.parse::<RecordedStagingName>().is_err(), "{bad}");
        }
    }
}
