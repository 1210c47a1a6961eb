//! Containers of Docker and podman.
//!
//! The socket of an engine is as good as root, so no guest speaks to it. A guest passes settings, which `access` checks against
//! the policy, and the host makes the requests.

mod access;
mod api;
mod client;
mod host;
mod lifecycle;

pub(crate) use api::EngineApi;
pub(crate) use lifecycle::ContainerState;
