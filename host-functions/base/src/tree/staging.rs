//! File names for staged objects, which an operation creates before it puts them in place.

use std::fmt;
use std::str::FromStr;

pub use host_access::STAGING_PREFIX;

/// Maximum length of a staging name, in bytes.
pub const MAX_STAGING_NAME_BYTES: usize = 64;

/// File name of a staged object: `.runtime-` followed by lowercase letters, digits or `-`. The
/// intent records it, so that recovery finds the leftovers of an interrupted run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StagingName(String);

/// Error for text that is not a staging name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a staging name must be `{STAGING_PREFIX}` and lower-case letters, digits or `-`, at most {MAX_STAGING_NAME_BYTES} bytes"
)]
pub struct StagingNameError;

impl StagingName {
    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for StagingName {
    type Err = StagingNameError;

    fn from_str(text: &str) -> Result<Self, StagingNameError> {
        let rest = text.strip_prefix(STAGING_PREFIX).ok_or(StagingNameError)?;
        let plain = rest
            .bytes()
            .all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-');
        if rest.is_empty() || text.len() > MAX_STAGING_NAME_BYTES || !plain {
            return Err(StagingNameError);
        }
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Display for StagingName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn staging_name_parsing_is_strict() {
        assert!(".runtime-0a1b-2".parse::<StagingName>().is_ok());
        for bad in [
            "",
            ".runtime-",
            "x",
            ".runtime-A",
            ".runtime-a/b",
            ".runtime-a\0",
            &format!(".runtime-{}", "a".repeat(64)),
        ] {
            assert_eq!(bad.parse::<StagingName>(), Err(StagingNameError), "{bad:?}");
        }
    }
}
