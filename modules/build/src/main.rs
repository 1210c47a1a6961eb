//! `build-component PACKAGE DIRECTORY` writes the component of a package of this workspace to
//! `DIRECTORY/PACKAGE.wasm`. The demo builds its foreign module so, because `runtime module build`
//! would compile the SDK a second time.
#![allow(clippy::disallowed_methods, reason = "a developer tool, which never runs on a node")]

use std::error::Error;
use std::path::Path;

use component_build::{Environment, build_in_workspace};

fn main() -> Result<(), Box<dyn Error>> {
    let [_, package, directory] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err("usage: build-component PACKAGE DIRECTORY".into());
    };
    let environment = Environment::new(std::env::vars_os());
    let directory = Path::new(directory);
    let built = build_in_workspace(&environment, &std::env::current_dir()?, directory, &[package])?;
    Ok(std::fs::write(directory.join(format!("{package}.wasm")), &built[0].bytes)?)
}
