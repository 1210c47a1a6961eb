//! The lowest layer of the host: safe paths (`tree`, `files`), the runner of programs with its sandbox (`native`),
//! and the storage of the undo log (`undo_log`).
//!
//! It knows no package manager, no init system and no WebAssembly. Its callers have authorised what they ask for.

#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests prepare files directly"))]

pub mod subprocess;

// Controllers on other systems change no node.
#[cfg(target_os = "linux")]
pub mod assets;
#[cfg(target_os = "linux")]
pub mod container;
#[cfg(target_os = "linux")]
pub mod error;
#[cfg(target_os = "linux")]
pub mod files;
#[cfg(target_os = "linux")]
pub mod interrupt;
#[cfg(target_os = "linux")]
pub mod known_secrets;
#[cfg(target_os = "linux")]
pub mod native;
#[cfg(target_os = "linux")]
pub mod rehearsal;
#[cfg(target_os = "linux")]
pub mod system_tool;
#[cfg(target_os = "linux")]
pub mod tcp_server;
#[cfg(target_os = "linux")]
pub mod tree;
#[cfg(target_os = "linux")]
pub mod undo_log;
