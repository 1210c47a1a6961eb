//! Measures the cost of runs on this computer.

use crate::command::{self, built_directory, require_root};
use crate::tools::{FOR_BENCHES, FOR_FLEETS, install};
use crate::{Failure, package};

/// Builds the program that people install and the one that measures it, and starts the latter with
/// `arguments`. It prints Markdown tables on standard output.
pub(crate) fn run(arguments: &[&str]) -> Result<(), Failure> {
    require_root("the benches create containers", "bench")?;
    install(&[FOR_BENCHES, FOR_FLEETS])?;
    let program = package::program(package::own_target()?)?;
    command::run(&["cargo", "build", "--release", "--package", "bench"])?;
    let release_directory = built_directory()?.with_file_name("release");
    let path = |name: &str| release_directory.join(name).display().to_string();
    let program = program.display().to_string();
    let mut bench_command =
        vec![path("bench"), "--runtime".into(), program, "--scratch".into(), path("bench-scratch")];
    bench_command.extend(arguments.iter().map(|&argument| argument.to_owned()));
    command::run(&bench_command)
}
