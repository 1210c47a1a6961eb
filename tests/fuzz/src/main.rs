//! Fuzz targets for untrusted input, and the loop that runs them: `cargo xtask fuzz`.
//!
//! `fuzz run TARGET` supervises a process `fuzz work TARGET`, which passes one input after another
//! to the target. It saves each input first. If the process dies, the saved input is a finding.
//! Causes are a panic, a stack overflow, too much memory or too much time.
//!
//! The loop prefers inputs that reach new code, if `cargo xtask fuzz` compiled it with counters.
//! It knows no formats. Each target defines its initial inputs and how to change them
//! (`targets/`). docs/design/tests.md explains this design.
#![allow(
    clippy::disallowed_methods,
    reason = "a developer's tool: it reads the source tree, writes inputs and runs itself, never on a node"
)]

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

mod coverage;
mod memory;
mod mutate;
mod random;
mod seeds;
mod targets;
mod watch;
mod work;

use self::targets::Target;

#[global_allocator]
static ALLOCATOR: memory::BoundedAllocator = memory::BoundedAllocator;

const USAGE: &str = "\
Usage: fuzz list
       fuzz run TARGET --seconds N --seed N --directory DIR    (`cargo xtask fuzz` does this)
       fuzz replay TARGET FILE...";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let done = match arguments.as_slice() {
        ["list"] => {
            targets::all().iter().for_each(|target| println!("{}", target.name));
            Ok(())
        }
        ["run", name, "--seconds", seconds, "--seed", seed, "--directory", directory] => {
            task(name, seconds, seed, directory).and_then(|task| watch::run(&task))
        }
        ["work", name, "--seconds", seconds, "--seed", seed, "--directory", directory] => {
            task(name, seconds, seed, directory).and_then(|task| work::run(&task))
        }
        ["replay", name, files @ ..] if !files.is_empty() => {
            find(name).and_then(|target| work::replay(&target, files))
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(64);
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            eprintln!("fuzz: {why}");
            ExitCode::FAILURE
        }
    }
}

/// A fuzzing task.
struct FuzzTask {
    target: Target,
    /// Duration of the run.
    time: Duration,
    /// Seed of the random choices.
    seed: u64,
    /// Directory for saved inputs and findings.
    directory: PathBuf,
}

fn task(name: &str, seconds: &str, seed: &str, directory: &str) -> Result<FuzzTask, String> {
    let number = |text: &str| text.parse::<u64>().map_err(|_| format!("`{text}` is no number"));
    Ok(FuzzTask {
        target: find(name)?,
        time: Duration::from_secs(number(seconds)?),
        seed: number(seed)?,
        directory: directory.into(),
    })
}

fn find(name: &str) -> Result<Target, String> {
    let found =
        targets::all().into_iter().chain(targets::faulty::all()).find(|target| target.name == name);
    found.ok_or_else(|| {
        let known: Vec<&str> = targets::all().iter().map(|target| target.name).collect();
        format!("there is no target `{name}`: there are {}", known.join(", "))
    })
}
