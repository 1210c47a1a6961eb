//! Builds the components of `modules/builtin.list` and embeds them in the program. With
//! `RUNTIME_COMPONENTS=DIR`, embeds `DIR/NAME.wasm` instead. This is for cross-builds, and for
//! machines that cannot compile to WebAssembly. With `RUNTIME_MODULES=file,line`, builds only
//! these modules.
#![allow(
    clippy::disallowed_methods,
    reason = "a build script: it reads the source tree and cargo's variables"
)]

use std::process::ExitCode;

use component_build::{BuildScript, Environment, ScriptError, explain};

/// Environment variable with a directory of finished components to embed.
const GIVEN_VARIABLE: &str = "RUNTIME_COMPONENTS";

fn main() -> ExitCode {
    skip_relocations();
    let Err(error) = embed_components() else {
        return ExitCode::SUCCESS;
    };
    eprintln!("{}", explain(&error, error.hint().as_deref()));
    ExitCode::FAILURE
}

fn embed_components() -> Result<(), ScriptError> {
    let mut script = BuildScript::new(Environment::new(std::env::vars_os()), 1)?;
    let names = script.read_names("modules/builtin.list")?;
    script.embed_texts(&names, "samples.hcl", "samples.rs")?;
    script.embed_compressed(&names, GIVEN_VARIABLE)?;
    print!("{}", script.rerun_directives());
    Ok(())
}

/// Links the development program and its tests at a fixed address. The tests start them 30,000
/// times, and each start would otherwise relocate 400,000 pointers.
fn skip_relocations() {
    let is = |name: &str, expected: &str| std::env::var(name).is_ok_and(|value| value == expected);
    if is("PROFILE", "debug") && is("TARGET", "x86_64-unknown-linux-gnu") {
        println!("cargo::rustc-link-arg=-no-pie");
    }
}
