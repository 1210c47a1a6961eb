//! The middle layer of the host: drivers for the packages, accounts, services, containers and facts of a node.
//!
//! A driver knows the tools and formats of its subject, and nothing of WebAssembly. Its callers in `host-functions`
//! authorise each request, and record the earlier state for an undo.

#![cfg(target_os = "linux")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests prepare files directly"))]

pub mod accounts;
pub mod archives;
pub mod disks;
pub mod engines;
pub mod facts;
pub mod hashes;
pub mod openrc;
pub mod packages;
pub mod reboot;
pub mod sockets;
pub mod survey;
pub mod systemd;
pub mod transport;
