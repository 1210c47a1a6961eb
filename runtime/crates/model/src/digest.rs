//! SHA-256 digests, typed by content: a component's digest cannot be used as an asset's.

use std::fmt;
use std::marker::PhantomData;
use std::str::FromStr;

use host_access::text::truncate;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use sha2::{Digest as _, Sha256};

/// Error for text that is not `sha256:` and 64 lower-case hex digits.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{}` is not a digest: it must be `sha256:` and 64 lower-case hex digits", found.escape_debug())]
pub struct TypedDigestError {
    /// The given text, cut to 80 characters.
    pub found: String,
}

/// SHA-256 digest of a `K`. Its text form is `sha256:` and 64 lower-case hex digits.
pub struct TypedDigest<K> {
    bytes: [u8; 32],
    kind: PhantomData<fn() -> K>,
}

/// Type parameter for digests of components.
pub enum OfComponent {}

/// Type parameter for digests of assets.
pub enum OfAsset {}

/// Type parameter for digests of bundles.
pub enum OfBundle {}

/// Type parameter for digests of catalogs.
pub enum OfCatalog {}

/// Digest of a component's bytes.
pub type ComponentDigest = TypedDigest<OfComponent>;

/// Digest of an asset's bytes.
pub type AssetDigest = TypedDigest<OfAsset>;

/// Digest of a bundle's OCI manifest, which names everything else in the bundle.
pub type BundleDigest = TypedDigest<OfBundle>;

/// Digest of a catalog's canonical JSON.
pub type CatalogDigest = TypedDigest<OfCatalog>;

impl<K> TypedDigest<K> {
    /// Computes the digest of `content`.
    pub fn of(content: &[u8]) -> Self {
        Self::from_bytes(Sha256::digest(content).into())
    }

    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self { bytes, kind: PhantomData }
    }

    pub const fn bytes(&self) -> &[u8; 32] {
        &self.bytes
    }

    /// Returns the 64 hex digits, without `sha256:`.
    pub fn hex(&self) -> String {
        hex::encode(self.bytes)
    }

    /// Returns the first 12 hex digits, for display.
    pub fn short(&self) -> String {
        self.hex()[..12].to_owned()
    }

    /// Parses 64 lower-case hex digits, without `sha256:`.
    pub fn from_hex(text: &str) -> Result<Self, TypedDigestError> {
        let error = || TypedDigestError { found: truncate(text, 80) };
        if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
            return Err(error());
        }
        let mut bytes = [0; 32];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| error())?;
        Ok(Self::from_bytes(bytes))
    }
}

impl<K> FromStr for TypedDigest<K> {
    type Err = TypedDigestError;

    fn from_str(text: &str) -> Result<Self, TypedDigestError> {
        let hex = text
            .strip_prefix("sha256:")
            .ok_or_else(|| TypedDigestError { found: truncate(text, 80) })?;
        Self::from_hex(hex).map_err(|_| TypedDigestError { found: truncate(text, 80) })
    }
}

impl<K> fmt::Display for TypedDigest<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut digits = [0; 64];
        hex::encode_to_slice(self.bytes, &mut digits).map_err(|_| fmt::Error)?;
        f.write_str("sha256:")?;
        f.write_str(str::from_utf8(&digits).map_err(|_| fmt::Error)?)
    }
}

impl<K> fmt::Debug for TypedDigest<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<K> Clone for TypedDigest<K> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K> Copy for TypedDigest<K> {}

impl<K> PartialEq for TypedDigest<K> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl<K> Eq for TypedDigest<K> {}

impl<K> PartialOrd for TypedDigest<K> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<K> Ord for TypedDigest<K> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.bytes.cmp(&other.bytes)
    }
}

impl<K> std::hash::Hash for TypedDigest<K> {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.bytes.hash(state);
    }
}

impl<K> Serialize for TypedDigest<K> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de, K> Deserialize<'de> for TypedDigest<K> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// The checksum that a manifest expects of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checksum {
    /// `sha256:` and 64 hex digits. It is also the name of the asset.
    Sha256(AssetDigest),
    /// `sha512:` and 128 hex digits.
    Sha512([u8; 64]),
}

impl Checksum {
    /// Returns true if these bytes have the checksum.
    pub fn matches(&self, content: &[u8]) -> bool {
        match self {
            Self::Sha256(digest) => AssetDigest::of(content) == *digest,
            Self::Sha512(bytes) => sha2::Sha512::digest(content)[..] == bytes[..],
        }
    }

    /// Returns the checksum of the same kind for an asset, which `open` reads.
    ///
    /// # Errors
    /// If the asset cannot be read.
    pub fn of_asset<R: std::io::Read>(
        &self,
        digest: AssetDigest,
        open: impl FnOnce() -> std::io::Result<R>,
    ) -> std::io::Result<Self> {
        let Self::Sha512(_) = self else { return Ok(Self::Sha256(digest)) };
        let mut content = open()?;
        let mut hasher = sha2::Sha512::new();
        let mut block = vec![0; 1 << 16];
        loop {
            match content.read(&mut block)? {
                0 => return Ok(Self::Sha512(hasher.finalize().into())),
                count => hasher.update(&block[..count]),
            }
        }
    }
}

impl FromStr for Checksum {
    type Err = TypedDigestError;

    fn from_str(text: &str) -> Result<Self, TypedDigestError> {
        let mut bytes = [0; 64];
        match text.strip_prefix("sha512:").map(|digits| hex::decode_to_slice(digits, &mut bytes)) {
            Some(Ok(())) => Ok(Self::Sha512(bytes)),
            _ => text.parse().map(Self::Sha256),
        }
    }
}

impl fmt::Display for Checksum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sha256(digest) => digest.fmt(f),
            Self::Sha512(bytes) => write!(f, "sha512:{}", hex::encode(bytes)),
        }
    }
}

impl<'de> Deserialize<'de> for Checksum {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

impl Serialize for Checksum {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn digest_text_round_trips() {
        let digest = AssetDigest::of(b"hello");
        assert_eq!(digest.to_string().parse::<AssetDigest>().unwrap(), digest);
        for bad in [
            "",
            "sha256:",
            "SHA256:00",
            &digest.hex(),
            &digest.to_string().to_uppercase(),
            "sha256:zz",
        ] {
            assert!(bad.parse::<AssetDigest>().is_err(), "{bad}");
        }
    }
}
