//! Machines for tests: a real Debian or Alpine in namespaces, with its own process 1, network and
//! devices.
//!
//! Each root directory is created once and kept in the user's cache, and so is each layer of
//! [`Setup::with_packages`]. A machine writes to an overlay in memory, which disappears with the
//! machine. [`Machine::boot`] runs systemd as process 1, and
//! [`Machine::enter`] a process that only waits. Machines cannot change this computer: everything
//! shared with it is read-only. They end with their test, even if the test is killed.
//!
//! `runtime-machine` starts them, as it does for rehearsals. They need the root user, `mmdebstrap` (for Alpine: `pip` and `qemu-img`), and the network
//! when a root directory is first created. If something is missing, the test fails with an
//! explanation. It is never skipped.
//!
//! [`swapper`] needs no machine. It is here because tests of several crates use it.
#![allow(
    clippy::disallowed_methods,
    reason = "a test kit: it makes directories and runs programs, never on a node"
)]

pub use machine::{Machine, Setup};
pub use output::MachineOutput;
pub use system::System;

mod alpine;
mod cache;
mod debian;
mod emulator;
mod machine;
mod output;
mod program;
pub mod repositories;
mod script;
pub mod ssh;
pub mod swapper;
mod system;

#[cfg(test)]
mod root_tests;
