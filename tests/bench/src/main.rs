//! Measures the cost of runs relative to the node's own tools for the same work. A run and its
//! native counterpart are measured one after the other.
//!
//! `cargo xtask bench` builds the program and this executable, and starts it. docs/performance.md
//! explains the figures. There is no limit on figures. A bench fails only if a measured run does
//! not do its work, for example if a converged run changes something.
#![allow(
    clippy::disallowed_methods,
    reason = "a developer's tool: it makes files and runs programs, in directories and machines of its own"
)]

mod aims;
mod arguments;
mod benches;
mod conditions;
mod figure;
mod measure;
mod output;
mod setting;
mod site;
mod task;

use std::process::ExitCode;

use arguments::Arguments;
use benches::Bench;
use conditions::Conditions;
use output::Output;
use setting::Setting;

/// Error message for users.
type Failure = String;

fn main() -> ExitCode {
    let given: Vec<String> = std::env::args().skip(1).collect();
    let given: Vec<&str> = given.iter().map(String::as_str).collect();
    let result = match given.as_slice() {
        // Argument with which this executable starts itself for each job.
        ["measure"] => measure::from_standard_input(),
        ["-h" | "--help"] => {
            println!("{}", arguments::usage());
            Ok(())
        }
        given => match Arguments::parse(given) {
            Ok(arguments) => run(&arguments),
            Err(wrong) => {
                eprintln!("bench: {wrong}\n\n{}", arguments::usage());
                return ExitCode::from(64);
            }
        },
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("\nbench: {failure}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments) -> Result<(), Failure> {
    let setting = Setting::new(arguments)?;
    if !arguments.busy {
        conditions::require_idle()?;
    }
    let mut output = Output::new(arguments.json, arguments.write.clone());
    output.begin(&Conditions::of(&setting)?);
    let all = arguments.benches.iter().copied().try_for_each(|bench| {
        eprintln!("bench: {}: {}", bench.name(), bench.about());
        measured(bench, &setting, &mut output)
    });
    // Prints the figures that were measured before a failure, too.
    output.end(&all)?;
    all
}

fn measured(bench: Bench, setting: &Setting, output: &mut Output) -> Result<(), Failure> {
    match bench.missing(setting) {
        Some(reason) => output.skipped(bench, &reason),
        None => output.figures(&bench.run(setting)?),
    }
    Ok(())
}
