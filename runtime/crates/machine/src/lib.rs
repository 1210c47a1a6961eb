//! Throwaway machines: a root directory under overlays, with its own processes, network and init system.
//! Rehearsals, tests of roles and modules, and this project's own tests run in them.
//!
//! A machine is three processes. Each ends with the one before it, and the first with its caller:
//!
//! | process | work |
//! |---|---|
//! | `keeper` | this executable, started again. Creates the control groups, and removes them at the end |
//! | `holder` | mounts the file systems. All other processes end with it, and none of them can see it |
//! | `init` | assembles the root, and becomes process 1 of the machine |
//!
//! Everything that a machine writes lies in memory. docs/design/rehearsal.md explains the barriers.
//!
//! The sandbox of single programs uses the same [`mounts`], [`system_calls`] and [`ControlGroups`].
#![cfg(target_os = "linux")]
#![allow(
    clippy::disallowed_methods,
    reason = "builds namespaces and files that are not the node's"
)]

mod control_groups;
mod enter;
mod error;
mod holder;
mod init;
mod keeper;
mod layers;
mod machine;
pub mod mount_table;
pub mod mounts;
pub mod network;
mod spec;
pub mod system_calls;
mod terminal;
mod user_namespace;

use std::ffi::OsString;
use std::process::ExitCode;

pub use control_groups::{
    ControlGroups, give_way, kill_all as kill_control_group, remove as remove_control_group,
    spare_memory,
};
pub use error::MachineError;
pub use keeper::close_on_exec;
pub use machine::{Machine, PROGRAM_DIRECTORY, SEARCH_PATH};
pub use spec::{AddedFile, Isolation, LeftOutMount, MachineRoot, MachineSpec};
pub use user_namespace::{create_unshifted as unshifted_user_namespace, is_inside};

/// First arguments that make this executable a helper. No command of the command line can look like them.
const KEEPER_ARGUMENT: &str = "\u{1}machine";
const ENTER_ARGUMENT: &str = "\u{1}enter";

/// Does the work of a helper if `arguments` make this process one, and returns `None` otherwise.
///
/// Every executable that starts a [`Machine`] must call this first, before it starts a thread.
pub fn helper(arguments: &[OsString]) -> Option<ExitCode> {
    match arguments {
        [_, role] if role == KEEPER_ARGUMENT => Some(keeper::run()),
        [_, role, target, command @ ..] if role == ENTER_ARGUMENT => {
            Some(enter::run(target, command))
        }
        _ => None,
    }
}
