//! Prepares the machine for development.

use component_build::{Environment, Target, explain, prepare};

use crate::Failure;
use crate::tools::{FOR_CHECKS, FOR_FLEETS, FOR_ROOT_TESTS, install};

/// Prepares the machine for compiling to WebAssembly.
pub(crate) fn wasm() -> Result<(), Failure> {
    let environment = Environment::new(std::env::vars_os());
    let toolchain = prepare(&environment, Target::Bare, &mut |command| eprintln!("\n$ {command}"))
        .map_err(|error| explain(&error, error.hint().as_deref()))?;
    eprintln!("xtask: compiling for {} with {}", toolchain.target(), toolchain.rustc().display());
    Ok(())
}

/// Installs all programs that the tests and checks need, and builds the tests and their machines.
pub(crate) fn all() -> Result<(), Failure> {
    install(&[FOR_ROOT_TESTS, FOR_FLEETS, FOR_CHECKS])?;
    crate::test::build()
}
