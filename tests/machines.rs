//! Tests of resource types on real systems. They need root.

use testkit::machine::{Setup, System};

mod accounts;
mod fleets;
mod packages;
#[path = "hostile/sequences/mod.rs"]
mod sequences;
mod services;
mod upgrades;

/// Configures a machine that has the program, and the compiled code of its components.
fn with_runtime(system: System) -> Setup {
    testkit::code_cache::share_with(Setup::new(system)).with_program(env!("CARGO_BIN_EXE_runtime"))
}

/// Like [`with_runtime`], and `--on` finds the program on this machine, so that it need not copy it.
fn as_own_controller(system: System) -> Setup {
    let (program, layer) =
        testkit::code_cache::stripped_program(env!("CARGO_BIN_EXE_runtime").as_ref());
    testkit::code_cache::share_with(Setup::new(system)).with_layer(layer).with_program(program)
}
