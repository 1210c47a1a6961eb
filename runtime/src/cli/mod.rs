//! Command line interface: parses arguments, runs commands and writes their output.
//!
//! [`args`] defines the arguments, and [`context`] combines them with the environment. A file in
//! `commands/` then calls the crates that do the work. `runtime-command` writes the answer, and defines
//! the exit codes.

pub mod args;
pub mod commands;
pub mod context;
#[cfg(target_os = "linux")]
mod node;
pub mod reference;
mod render;
mod scaffold;
mod settings;
mod stdin;
mod trace;
mod usage;

use std::ffi::OsString;

use args::{CommandLine, GlobalOptions};
use clap::{ColorChoice, FromArgMatches as _};
use runtime_command::environment::Environment;
pub use runtime_command::exit::Exit;
use runtime_command::output::CommandOutput;

/// Runs the command line `arguments`, which start with the program's name. Returns the exit code.
pub fn main(arguments: &[OsString]) -> Exit {
    // A core dump could contain secrets. Linux always accepts this setting.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable);
    let environment = Environment::read();
    let parsed = CommandLine::described()
        .color(ColorChoice::Never)
        .try_get_matches_from(arguments)
        .and_then(|matches| CommandLine::from_arg_matches(&matches));
    match parsed {
        Ok(parsed) => run(&parsed, environment),
        Err(message) => usage::write(&message, global_options_of(arguments).output(&environment)),
    }
}

fn run(arguments: &CommandLine, environment: Environment) -> Exit {
    let CommandLine { command, everywhere } = arguments;
    let mut options = everywhere.output(&environment);
    if !command.prints_prose() {
        options.stdout_width = None;
    }
    let output = CommandOutput::of_process(options);
    let result = trace::start(options, &environment)
        .and_then(|()| settings::read(command.project_directory().as_deref(), &everywhere.settings))
        .and_then(|settings| {
            commands::run(command, &Environment { settings, ..environment }, &output)
        });
    output.finish(command.name(), result)
}

/// Returns the options for reporting arguments that cannot be parsed.
fn global_options_of(arguments: &[OsString]) -> GlobalOptions {
    let json = arguments
        .iter()
        .skip(1)
        .take_while(|argument| *argument != "--")
        .any(|argument| argument == "--json");
    GlobalOptions { json, ..GlobalOptions::default() }
}
