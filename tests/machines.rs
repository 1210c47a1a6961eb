//! Tests of resource types on real systems. They need root.

use testkit::machine::{Setup, System};

mod accounts;
mod fleets;
mod packages;
mod services;
mod upgrades;

/// Configures a machine that has the program, and the compiled code of its components.
fn with_runtime(system: System) -> Setup {
    testkit::code_cache::share_with(Setup::new(system)).with_program(env!("CARGO_BIN_EXE_runtime"))
}
