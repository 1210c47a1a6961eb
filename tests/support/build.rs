//! Builds the test guests (`tests/guests/*`) as components and embeds them.
#![allow(
    clippy::disallowed_methods,
    reason = "a build script: it reads the source tree and cargo's variables"
)]

use std::process::ExitCode;

use component_build::{BuildScript, Environment, Names, ScriptError, explain};

fn main() -> ExitCode {
    let Err(error) = run() else {
        return ExitCode::SUCCESS;
    };
    eprintln!("{}", explain(&error, error.hint().as_deref()));
    ExitCode::FAILURE
}

fn run() -> Result<(), ScriptError> {
    let mut script = BuildScript::new(Environment::new(std::env::vars_os()), 2)?;
    // A new guest also changes the workspace's `Cargo.toml`, so the script runs again.
    script.embed(&Names::of_directories(&script.workspace().join("tests/guests"))?)?;
    print!("{}", script.rerun_directives());
    Ok(())
}
