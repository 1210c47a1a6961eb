//! Host functions: everything that a component may do to the node. This is the top layer of the host, above
//! `host_drivers` and `host_base`.
//!
//! Each function parses its arguments, builds an [`host_access::AccessRequest`], and calls a lower layer only after
//! [`host_access::authorize()`] has allowed that request. Each interface is a directory: `host.rs` implements the WIT
//! functions, and `requests.rs` lists the permissions that each function needs. An interface keeps the state of a run
//! in `Node::state`.
//!
//! An interface that only adds to another is a file in that directory, such as `files/copies.rs`. Three directories are no
//! interface: `shared` has what all of them use, `undo` takes their changes back, and `retire` works around a deletion.
//!
//! A new function needs its WIT, its request, its method, and a line in `access_tests/mod.rs`.
//! Tests fail until that line exists.

#![deny(missing_docs)]
#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only the functions use it"))]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests prepare files directly"))]

pub mod log;
mod secrets;
mod shared;

// The functions themselves. Controllers on other systems do not need them.
#[cfg(test)]
mod access_tests;
#[cfg(target_os = "linux")]
pub mod accounts;
#[cfg(target_os = "linux")]
mod archives;
#[cfg(target_os = "linux")]
mod assets;
#[cfg(target_os = "linux")]
mod containers;
#[cfg(target_os = "linux")]
mod disks;
#[cfg(target_os = "linux")]
mod facts;
#[cfg(target_os = "linux")]
pub mod files;
#[cfg(target_os = "linux")]
mod http;
#[cfg(target_os = "linux")]
pub mod kernel;
#[cfg(target_os = "linux")]
mod openrc;
#[cfg(target_os = "linux")]
mod packages;
#[cfg(target_os = "linux")]
pub mod processes;
#[cfg(target_os = "linux")]
pub mod providers;
#[cfg(target_os = "linux")]
pub mod retire;
#[cfg(target_os = "linux")]
mod survey;
#[cfg(target_os = "linux")]
mod systemd;
#[cfg(target_os = "linux")]
pub mod undo;

pub use containers::DeclaredContainer;
pub use shared::{bindings, contract};
#[cfg(target_os = "linux")]
pub use shared::{
    context::{HostContext, HostView},
    linker::add_to_linker,
    node::{self, Node},
    trace,
};
