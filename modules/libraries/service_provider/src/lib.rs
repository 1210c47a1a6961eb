//! Data types and logic that the resource type `service` and its providers share.
//!
//! A provider returns an [`Observation`] and runs one [`ServiceStep`] at a time. The choice and the
//! order of the steps are the same for all providers. The resource type decides what counts as a
//! difference.

mod desired;
mod name;
mod observation;
mod steps;
mod unit_files;

pub use desired::{Desired, Ensure, OnRefresh};
pub use name::ServiceName;
pub use observation::{Activity, Boot, Identity, Mask, Observation};
pub use steps::{ServiceStep, converge, refresh, starts_anew, steps};
pub use unit_files::{UNIT_DIRECTORIES, is_unit_file};

/// Key of the shared action that makes systemd load all unit files again.
pub const DAEMON_RELOAD: &str = "systemd.daemon_reload.v1";
