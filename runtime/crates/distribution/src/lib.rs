//! Publishes signed modules and releases, and fetches them: through an OCI registry, a web server or
//! a directory (docs/authors/publishing.md).
//!
//! None of these *registries* is believed. Each answer has a size limit before it is read, and counts only
//! with the digest or signature that the caller expects.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

mod address;
mod assignment;
mod error;
pub mod http;
mod images;
mod modules;
mod oci;
mod pack;
mod registry;
mod registry_api;
mod releases;

pub use address::{Address, Reference};
pub use assignment::{
    AssignedBundle, Assignment, NodeIdentity, OpenRollout, ReleaseId, time_after, unix_time,
};
pub use error::DistributionError;
pub use images::ImageLayer;
pub use modules::{ModuleInterfaces, SignedModule};
pub use registry::{ClientSettings, Registry};
pub use releases::{AssignmentDigest, BundleToPush, BundleUpload, PushOptions};
