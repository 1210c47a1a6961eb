//! Asset names as guests write them: a digest, or `secret:` followed by a slot.

use std::fmt;
use std::str::FromStr;

use serde::Serialize;

use crate::digest::{Digest, DigestError};

/// Prefix of the name of a sensitive asset.
const SECRET_PREFIX: &str = "secret:";

/// Maximum length of a slot, in bytes.
const MAX_SLOT_BYTES: usize = 512;

/// Name of an asset. A slot is a position in a catalog and reveals nothing about the value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub enum AssetName {
    /// Public content, named by its digest.
    Plain(Digest),
    /// Sensitive content, named by its slot. Only the host can read it.
    Secret(String),
}

/// Error for text that is not an asset name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum AssetNameError {
    /// The text has no `secret:` prefix and is not a digest.
    #[error(transparent)]
    Digest(#[from] DigestError),
    /// The text has the `secret:` prefix, but the slot is malformed.
    #[error(
        "invalid slot: expected 1 to {MAX_SLOT_BYTES} letters, digits, `_`, `-`, `.`, `:`, `/` or `#`"
    )]
    Slot,
}

impl FromStr for AssetName {
    type Err = AssetNameError;

    fn from_str(text: &str) -> Result<Self, AssetNameError> {
        let Some(slot) = text.strip_prefix(SECRET_PREFIX) else {
            return Ok(Self::Plain(text.parse()?));
        };
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.:/#".contains(&byte);
        if !slot.is_empty() && slot.len() <= MAX_SLOT_BYTES && slot.bytes().all(plain) {
            Ok(Self::Secret(slot.to_owned()))
        } else {
            Err(AssetNameError::Slot)
        }
    }
}

impl fmt::Display for AssetName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(digest) => digest.fmt(f),
            Self::Secret(slot) => write!(f, "{SECRET_PREFIX}{slot}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_digests_or_slots() {
        for name in [Digest([7; 32]).to_string(), "secret:file.motd/content#0".to_owned()] {
            assert_eq!(name.parse::<AssetName>().unwrap().to_string(), name);
        }
        let long = format!("secret:{}", "a".repeat(513));
        for bad in ["", "secret:", "secret:a b", "secret:\n", "sha256:", "file.motd/content", &long]
        {
            assert!(bad.parse::<AssetName>().is_err(), "{bad}");
        }
    }
}
