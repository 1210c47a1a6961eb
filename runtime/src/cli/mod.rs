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
use std::path::{Path, PathBuf};

use args::{CommandLine, GlobalOptions};
use clap::ArgMatches;
use clap::parser::ValueSource;
use clap::{ColorChoice, FromArgMatches as _};
use runtime_command::environment::Environment;
use runtime_command::error::CommandError;
pub use runtime_command::exit::Exit;
use runtime_command::output::CommandOutput;
use runtime_controller::{ControllerError, Project};

/// Runs the command line `arguments`, which start with the program's name. Returns the exit code.
pub fn main(arguments: &[OsString]) -> Exit {
    // A core dump could contain secrets. Linux always accepts this setting.
    #[cfg(target_os = "linux")]
    let _ = rustix::process::set_dumpable_behavior(rustix::process::DumpableBehavior::NotDumpable);
    let environment = Environment::read();
    let parsed = CommandLine::described()
        .color(ColorChoice::Never)
        .try_get_matches_from(arguments)
        .and_then(|matches| {
            Ok((CommandLine::from_arg_matches(&matches)?, default_subject(&matches)))
        });
    match parsed {
        Ok((parsed, found)) => run(&parsed, found, environment),
        Err(message) => usage::write(&message, global_options_of(arguments).output(&environment)),
    }
}

fn run(
    arguments: &CommandLine,
    default_subject: Option<PathBuf>,
    environment: Environment,
) -> Exit {
    let CommandLine { command, everywhere } = arguments;
    let mut options = everywhere.output(&environment);
    if !command.prints_prose() {
        options.stdout_width = None;
    }
    let output = CommandOutput::of_process(options);
    let result = trace::start(options, &environment)
        .and_then(|()| check_trust(arguments, default_subject))
        .and_then(|()| {
            settings::read(
                command.project_directory().as_deref(),
                &everywhere.settings,
                everywhere.untrusted,
            )
        })
        .and_then(|settings| {
            commands::run(command, &Environment { settings, ..environment }, &output)
        });
    output.finish(command.name(), result)
}

/// Returns the manifest or the directory that a command reads because the user has named none.
fn default_subject(matches: &ArgMatches) -> Option<PathBuf> {
    if let Some((_, inner)) = matches.subcommand() {
        return default_subject(inner);
    }
    let id = matches
        .ids()
        .map(clap::Id::as_str)
        .find(|id| ["manifest", "subject", "subjects"].contains(id))?;
    let value = matches.get_raw(id)?.next()?;
    (matches.value_source(id) == Some(ValueSource::DefaultValue)).then(|| value.into())
}

/// Fails if the command would act on the files of somebody whom the user does not trust.
fn check_trust(
    arguments: &CommandLine,
    default_subject: Option<PathBuf>,
) -> Result<(), CommandError> {
    let name = arguments.command.name();
    if arguments.everywhere.untrusted && !["fmt", "validate", "test"].contains(&name) {
        return Err(CommandError::Usage {
            message: format!("`{name}` is not safe for a checkout that nobody has reviewed"),
            hint: "use `--untrusted` with `fmt`, `validate` and `test`".to_owned(),
        });
    }
    match default_subject.map(|path| Project::around(Path::new(".")).check_owner(&path)) {
        // The command itself explains a missing manifest.
        Some(Err(error @ ControllerError::ForeignOwner { .. })) => Err(error.into()),
        _ => Ok(()),
    }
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
