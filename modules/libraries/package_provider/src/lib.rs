//! Data types and logic that the resource type `package` and its providers share.
//!
//! A provider for a package manager that the host supports is a [`Provider`] of its specific part
//! ([`NativeManager`]). Its work on the node is in [`PackageOperations`]. Any other provider needs
//! only the data types. The comparison and the policy about held packages belong to the resource
//! type.

pub mod cannot;
mod desired;
mod native;
mod observation;
mod operations;
mod options;
mod plan;

pub use desired::{ConfigurationFiles, Desired, Ensure, WhenHeld, check_name};
pub use native::{NativeManager, Provider};
pub use observation::{Observation, State, VersionOrder};
pub use operations::{PackageOperations, capabilities, perform};
pub use options::{OfferedOptions, Options};
pub use plan::steps;

/// Key of the shared action that fetches the package index.
pub const REFRESH_INDEX: &str = "package.refresh_index.v1";
