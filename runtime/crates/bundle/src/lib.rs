//! `bundle.wasm.tar`: a catalog, its components and its assets in one file.
//!
//! The file is an OCI image layout in a tar archive, with exactly one form for each content
//! (docs/formats/bundle.md). [`write()`] creates a bundle. [`Bundle::open`] reads an untrusted one
//! and checks its format and digests. Admission checks its origin and permissions. Nothing is
//! unpacked to disk.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

mod archive;
mod error;
mod file;
mod invariants;
mod oci;
mod parts;
mod read;
mod secrets;
mod source;
mod write;

#[cfg(test)]
mod samples;

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files")]
mod attacks;

#[cfg(test)]
mod forgeries;

#[cfg(test)]
mod inconsistencies;

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files")]
mod round_trips;

pub mod catalog;

pub mod limits;

pub use archive::looks_like_bundle;
pub use error::{ArchiveError, BundleError, DocumentError, ReferenceError};
pub use file::BundleFile;
pub use oci::{ARTIFACT_TYPE, CATALOG_TYPE};
pub use parts::{PartDigest, PartList, PartSource};
pub use read::{AssetReader, Bundle, CompiledParts};
pub use secrets::{SALT_BYTES, SecretLayer};
pub use write::{
    AssetContent, AssetFile, BundleAsset, WriteError, measure, write, write_temporary,
};
