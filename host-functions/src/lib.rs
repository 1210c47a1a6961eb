//! Host functions: everything that a component may do to the node. Only this crate changes the
//! node.
//!
//! Each host function builds an [`host_access::AccessRequest`]. [`host_access::authorize()`] checks
//! it before the function reads anything on the node. Each interface is a directory with three
//! files: `mod.rs` does the work, `host.rs` implements the WIT functions, and `requests.rs` lists
//! the permissions that each function needs.
//!
//! A new function needs its WIT, its request, its method, and a line in `access_tests/mod.rs`.
//! Tests fail until that line exists.

#![deny(missing_docs)]
#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only the functions use it"))]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests prepare files directly"))]

pub mod bindings;
pub mod contract;
pub mod log;
pub mod subprocess;

// The functions themselves. Controllers on other systems do not need them.
#[cfg(test)]
mod access_tests;
#[cfg(target_os = "linux")]
pub mod accounts;
#[cfg(target_os = "linux")]
mod archives;
#[cfg(target_os = "linux")]
pub mod assets;
#[cfg(target_os = "linux")]
pub mod container;
#[cfg(target_os = "linux")]
pub mod context;
#[cfg(target_os = "linux")]
mod convert;
#[cfg(target_os = "linux")]
mod engines;
#[cfg(target_os = "linux")]
pub mod error;
#[cfg(target_os = "linux")]
pub mod facts;
#[cfg(target_os = "linux")]
pub mod files;
#[cfg(target_os = "linux")]
mod http;
#[cfg(target_os = "linux")]
mod interrupt;
#[cfg(target_os = "linux")]
pub mod kernel;
#[cfg(target_os = "linux")]
mod known_secrets;
#[cfg(target_os = "linux")]
pub mod linker;
#[cfg(target_os = "linux")]
pub mod logins;
#[cfg(target_os = "linux")]
mod network;
#[cfg(target_os = "linux")]
pub mod node;
#[cfg(target_os = "linux")]
pub mod openrc;
#[cfg(target_os = "linux")]
pub mod packages;
#[cfg(target_os = "linux")]
pub mod processes;
#[cfg(target_os = "linux")]
pub mod providers;
#[cfg(target_os = "linux")]
pub mod reboot;
#[cfg(target_os = "linux")]
pub mod rehearsal;
#[cfg(target_os = "linux")]
pub mod retire;
#[cfg(target_os = "linux")]
mod secrets;
#[cfg(target_os = "linux")]
mod system_tool;
#[cfg(target_os = "linux")]
pub mod systemd;
#[cfg(target_os = "linux")]
mod tcp_server;
#[cfg(test)]
pub(crate) mod testing;
#[cfg(target_os = "linux")]
pub mod trace;
#[cfg(target_os = "linux")]
pub mod tree;
#[cfg(target_os = "linux")]
pub mod undo;
#[cfg(target_os = "linux")]
pub mod worker_permits;

#[cfg(target_os = "linux")]
pub use {
    archives::unpack_layer,
    context::{HostContext, HostView},
    interrupt::Interrupt,
    known_secrets::KnownSecrets,
    linker::add_to_linker,
    node::Node,
};
