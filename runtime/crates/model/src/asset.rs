//! References to the assets of a bundle.

use std::fmt;
use std::str::FromStr;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::digest::{AssetDigest, TypedDigestError};
use super::ids::{NameError, SecretSlot};

/// Prefix of a reference to sensitive bytes.
pub(crate) const SECRET_PREFIX: &str = "secret:";

/// Reference to bytes that a resource needs on the node.
///
/// Sensitive bytes are named by their slot, because their digest must not be revealed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum AssetRef {
    /// Digest of bytes that are not sensitive.
    Plain(AssetDigest),
    /// Slot of sensitive bytes, which only the host reads.
    Secret(SecretSlot),
}

impl AssetRef {
    /// Returns a stand-in for the asset of `slot` until its bytes are acquired. Each slot has a
    /// different digest, which matches no real bytes.
    pub fn placeholder(slot: &str) -> Self {
        Self::Plain(AssetDigest::of(
            format!("runtime: the asset of the slot {slot:?} is not acquired yet").as_bytes(),
        ))
    }

    /// Returns the digest, or `None` for sensitive bytes.
    pub fn digest(&self) -> Option<AssetDigest> {
        match self {
            Self::Plain(digest) => Some(*digest),
            Self::Secret(_) => None,
        }
    }

    /// Returns the slot, or `None` for bytes that are not sensitive.
    pub fn slot(&self) -> Option<&SecretSlot> {
        match self {
            Self::Plain(_) => None,
            Self::Secret(slot) => Some(slot),
        }
    }
}

/// Error for text that is not an `AssetRef`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AssetRefError {
    /// The text is not a digest.
    #[error(transparent)]
    Digest(#[from] TypedDigestError),
    /// The text has the prefix of a slot, but no valid slot name.
    #[error(transparent)]
    Slot(#[from] NameError),
}

impl FromStr for AssetRef {
    type Err = AssetRefError;

    fn from_str(text: &str) -> Result<Self, AssetRefError> {
        match text.strip_prefix(SECRET_PREFIX) {
            Some(slot) => Ok(Self::Secret(slot.parse()?)),
            None => Ok(Self::Plain(text.parse()?)),
        }
    }
}

impl fmt::Display for AssetRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(digest) => digest.fmt(f),
            Self::Secret(slot) => write!(f, "{SECRET_PREFIX}{slot}"),
        }
    }
}

impl Serialize for AssetRef {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for AssetRef {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn placeholders_differ_between_slots() {
        assert_eq!(AssetRef::placeholder("a"), AssetRef::placeholder("a"));
        assert_ne!(AssetRef::placeholder("a"), AssetRef::placeholder("b"));
    }

    #[test]
    fn asset_refs_parse_digests_and_slots() {
        let plain = AssetDigest::of(b"x").to_string();
        assert_eq!(plain.parse::<AssetRef>().unwrap().to_string(), plain);
        let secret = "secret:file.motd/content";
        assert_eq!(secret.parse::<AssetRef>().unwrap().to_string(), secret);
        for bad in ["", "secret:", "secret:a b", "sha256:", "file.motd/content"] {
            assert!(bad.parse::<AssetRef>().is_err(), "{bad}");
        }
    }
}
