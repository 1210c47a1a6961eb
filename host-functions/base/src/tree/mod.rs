//! File tree of the node: its root, path resolution beneath it, and protected objects. This code
//! is independent of the host interfaces.

pub mod identity;
pub mod protected;
pub mod registry;
pub mod resolve;
pub mod root;
pub mod secret_files;
pub mod staging;
pub mod untrusted_links;

pub use registry::{ObjectHolder, PathClaims};
pub use root::{Root, RootError};
