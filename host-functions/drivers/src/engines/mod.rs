//! Containers of Docker and podman.
//!
//! The socket of an engine is as good as root, so no guest speaks to it. A guest passes settings, which the host functions check against
//! the policy, and this driver makes the requests.

pub mod api;
mod client;
mod images;
mod lifecycle;
mod mounts;
mod stand_in;

pub use api::EngineApi;
pub use lifecycle::ContainerState;
pub use mounts::BindMount;
