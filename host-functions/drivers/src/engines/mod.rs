//! Containers of Docker and podman.
//!
//! The socket of an engine is as good as root, so no guest speaks to it. A guest passes settings, which the host functions check against
//! the policy, and this driver makes the requests.

pub mod api;
mod client;
mod images;
mod lifecycle;
mod migration;
mod mounts;
mod stand_in;

pub use api::EngineApi;
pub use lifecycle::ContainerState;
pub use migration::{MigrationEnd, failed};
pub use mounts::BindMount;
pub use stand_in::stand_in;
