//! Runs one program of the node to its end, with everything that it starts.
//!
//! This process has many threads and other children, so the program is not its direct child. It
//! runs below a *helper*: this same executable, started again with a hidden first argument. The
//! helper is the reaper of everything that the program starts. A process cannot escape by leaving
//! the process group or the session, or by becoming a daemon.
//!
//! Policy decides what a program may do before it gets here. This code enforces the confinement.
//! It does not look up user names, resolve secrets, or know about resources.

mod capture;
mod confine;
mod control_group;
mod helper;
mod launch;
pub mod own;
pub mod own_root;
mod path_bytes;
mod runner;
pub mod slots;
pub mod spec;
mod timed_output;
mod tree;
mod view;

pub use control_group::{ControlGroup, ControlGroupError};
pub use helper::{HELPER_ARGUMENT, helper};
pub use runner::{RunError, Runner};
pub use spec::starting;
pub use spec::{
    BlindSpot, Leftovers, ProcessCredentials, ProcessIsolation, ProcessReport, ProcessSpec,
    ProcessStatus, SensitiveBytes,
};
pub use view::{PlannedContent, PlannedKind, PlannedObject, PrivateCopy, RelayedServer};
