//! Shared parts of all interfaces: the generated types, the state of a run and of an attempt, and the linker.

pub mod bindings;
pub mod contract;

#[cfg(target_os = "linux")]
pub mod context;
#[cfg(target_os = "linux")]
pub(crate) mod convert;
#[cfg(target_os = "linux")]
pub mod linker;
#[cfg(target_os = "linux")]
pub(crate) mod network;
#[cfg(target_os = "linux")]
pub mod node;
#[cfg(target_os = "linux")]
pub(crate) mod reserve;
#[cfg(target_os = "linux")]
pub mod trace;
#[cfg(target_os = "linux")]
pub mod worker_permits;

#[cfg(test)]
pub(crate) mod testing;
