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

mod arguments;
mod benches;
mod conditions;
mod context;
mod figure;
mod machine;
mod measure;
mod output;
mod task;

use std::process::ExitCode;

use arguments::Arguments;
use context::BenchContext;
use output::BenchResults;

/// Error message for users.
type Failure = String;

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let result = match words.as_slice() {
        // Argument with which this executable starts itself for each job.
        ["measure"] => measure::from_standard_input(),
        ["-h" | "--help"] => {
            println!("{}", arguments::usage());
            Ok(())
        }
        words => match Arguments::parse(words) {
            Ok(arguments) => run(&arguments),
            Err(error) => {
                eprintln!("bench: {error}\n\n{}", arguments::usage());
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
    let context = BenchContext::new(arguments)?;
    if !arguments.busy {
        conditions::require_idle()?;
    }
    let mut results =
        BenchResults { figures: Vec::new(), notes: vec![conditions::describe(&context)?] };
    let outcome = arguments.benches.iter().try_for_each(|bench| {
        eprintln!("bench: {}: {}", bench.name(), bench.description());
        results.extend(bench.run(&context)?);
        Ok(())
    });
    // Prints the figures that were measured before a failure, too.
    print!("{}", results.to_markdown());
    outcome
}
