//! Sends paths to the helper process as bytes, with `#[serde(with = "path_bytes")]`.
//!
//! serde refuses a path that is not UTF-8, and any module or user can give a file such a name.

use std::ffi::OsString;
use std::path::PathBuf;

use serde::de::DeserializeOwned;
use serde::{Deserialize as _, Deserializer, Serialize, Serializer};

/// A path, or a collection of paths.
pub(super) trait Paths {
    type Bytes: Serialize + DeserializeOwned;

    fn to_bytes(&self) -> Self::Bytes;
    fn from_bytes(bytes: Self::Bytes) -> Self;
}

impl Paths for PathBuf {
    type Bytes = OsString;

    fn to_bytes(&self) -> OsString {
        self.into()
    }

    fn from_bytes(bytes: OsString) -> Self {
        bytes.into()
    }
}

impl<P: Paths> Paths for Vec<P> {
    type Bytes = Vec<P::Bytes>;

    fn to_bytes(&self) -> Self::Bytes {
        self.iter().map(P::to_bytes).collect()
    }

    fn from_bytes(bytes: Self::Bytes) -> Self {
        bytes.into_iter().map(P::from_bytes).collect()
    }
}

impl<P: Paths> Paths for Option<P> {
    type Bytes = Option<P::Bytes>;

    fn to_bytes(&self) -> Self::Bytes {
        self.as_ref().map(P::to_bytes)
    }

    fn from_bytes(bytes: Self::Bytes) -> Self {
        bytes.map(P::from_bytes)
    }
}

pub(super) fn serialize<S: Serializer>(paths: &impl Paths, to: S) -> Result<S::Ok, S::Error> {
    paths.to_bytes().serialize(to)
}

pub(super) fn deserialize<'de, P: Paths, D: Deserializer<'de>>(from: D) -> Result<P, D::Error> {
    P::Bytes::deserialize(from).map(P::from_bytes)
}
