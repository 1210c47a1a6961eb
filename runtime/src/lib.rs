//! Manages a machine by declared state. The resource types are sandboxed WebAssembly components.
//!
//! This crate has the command line, and embeds the built-in components. The crates in `crates/` do
//! the work: `runtime-controller` compiles manifests on any computer, and `runtime-node` brings a
//! Linux node to the declared state. docs/architecture.md lists the others.

#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "only nodes use it"))]
#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

pub mod builtins;
pub mod cli;
pub mod language_server;
