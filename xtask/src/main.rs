//! Commands for developing the project. `cargo xtask help` lists them.
//!
//! Each prints the commands that it runs, so that they can be repeated by hand. It stops at the
//! first one with an unexpected result.
#![allow(
    clippy::disallowed_methods,
    reason = "a developer tool: it runs cargo and reads the source tree, never on a node"
)]

use std::process::ExitCode;

mod bench;
mod check;
mod command;
mod cross;
mod demo;
mod docs;
#[cfg(test)]
mod features;
mod files;
mod fuzz;
mod package;
mod prerelease;
mod setup;
mod test;
mod test_times;
mod tools;

const USAGE: &str = "\
Usage: cargo xtask COMMAND

Commands:
  demo        build a small program, and show plan, apply, undo and the sandbox in a scratch root
              --program FILE: use this program
              fleet: roll releases out to 50 nodes through NATS, and serve their page
  test        run the tests that need no root and no server
              --root: run the other tests
              parts of names select tests: `cargo xtask test --root services::laws`
  check       check format, lints, dependencies and documentation
  docs        build the documentation site, in target/docs
  package     build the static program and its Debian package, in target/package
              amd64, arm64: for these processors instead of this computer's
  release     like `package`, with the RPM, the repositories, the image and the SBOM
  prerelease  run the long checks (as root), or only the named parts:
              all-cases, attacker, slow, stress, package, virtual-machines, cross
  fuzz        fuzz the code that reads untrusted input, each target for a minute
              TARGET: only this target; --seconds N: duration of each target;
              --seed N: repeat the same inputs; TARGET --replay FILE: run one input
  bench       build for release, and compare runs with native tools (as root; docs/performance.md)
              names of benches: only these; --rounds N
  setup       install the WebAssembly target
              --all: also install and build what `test --root` and `check` need (as root)

Each command installs the programs that it lacks, or names them if it cannot.";

/// Error message for the developer, of one or more lines.
type Failure = String;

fn main() -> ExitCode {
    // The modes in a package and in a test must not depend on the user. Debian 13 and Ubuntu give users the mask 002.
    #[cfg(unix)]
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    if let Some(done) = fuzz::stand_in(&arguments) {
        return if done.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    }
    let result = match arguments.as_slice() {
        ["setup"] => setup::wasm(),
        ["setup", "--all"] => setup::all(),
        ["demo"] => demo::run(None),
        ["demo", "--program", program] => demo::run(Some(program)),
        ["demo", "fleet"] => demo::fleet(),
        ["test", "--root", rest @ ..] => test::run_as_root(rest),
        ["test", rest @ ..] => test::run(rest),
        ["check"] => check::run(),
        ["docs"] => docs::run(),
        ["fuzz", rest @ ..] => fuzz::run(rest),
        ["bench", rest @ ..] => bench::run(rest),
        ["package", architectures @ ..] => package::build(architectures),
        ["release", architectures @ ..] => package::release(architectures).map(drop),
        ["prerelease", parts @ ..] => prerelease::run(parts),
        ["help" | "-h" | "--help"] => {
            println!("{USAGE}");
            Ok(())
        }
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(64);
        }
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("\nxtask: {failure}");
            ExitCode::FAILURE
        }
    }
}
