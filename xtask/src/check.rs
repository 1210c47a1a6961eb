//! Checks that do not run the program.

use component_build::{Environment, Names, Target, Toolchain, ToolchainOrigin, explain};

use crate::command::{output, run as run_command, workspace};
use crate::tools::{FOR_CHECKS, FOR_SCRIPTS, install, lacks_micromamba_for};
use crate::{Failure, docs, setup, test};

/// Checks format, lints of native and guest crates, dependencies and documentation.
pub(crate) fn run() -> Result<(), Failure> {
    install(&[FOR_CHECKS])?;
    setup::wasm()?;
    run_command(&["cargo", "fmt", "--all", "--check"])?;
    lint_native_crates()?;
    lint_guests()?;
    run_command(&[
        "cargo",
        "deny",
        "--log-level",
        "error",
        "check",
        "bans",
        "licenses",
        "sources",
    ])?;
    check_advisories()?;
    lint_scripts()?;
    docs::check()
}

/// Leaves the libraries of modules to [`lint_guests`].
fn lint_native_crates() -> Result<(), Failure> {
    // `.ci/run` compiles with clippy, which saves a second pass over all dependencies.
    let is_set = |name, value| std::env::var(name).is_ok_and(|found| found == value);
    let builds_with_clippy =
        is_set("RUSTC_WORKSPACE_WRAPPER", "clippy-driver") && is_set("CLIPPY_ARGS", "-Dwarnings");
    let (subcommand, options) =
        if builds_with_clippy { ("build", &[][..]) } else { ("clippy", &["--", "-Dwarnings"][..]) };
    for group in test::PROGRAM_GROUPS {
        run_command(&test::cargo(&[subcommand, "--bins"], group, options)?)?;
    }
    Ok(())
}

fn lint_scripts() -> Result<(), Failure> {
    if lacks_micromamba_for(FOR_SCRIPTS) {
        eprintln!(
            "\nxtask: NOT CHECKED: workflows and scripts (install `actionlint` and `shellcheck`, or `micromamba`)"
        );
        return Ok(());
    }
    install(&[FOR_SCRIPTS])?;
    run_command(&["actionlint"])?;
    run_command(&["shellcheck", "xtask/package/install.sh", "xtask/package/sign.sh"])
}

/// Lints guest crates for WebAssembly, because some of their code is compiled only for that
/// target.
fn lint_guests() -> Result<(), Failure> {
    let environment = Environment::new(std::env::vars_os());
    let toolchain = Toolchain::find(&environment, Target::Bare)
        .map_err(|error| explain(&error, error.hint().as_deref()))?;
    if toolchain.origin() == ToolchainOrigin::Debian {
        eprintln!(
            "\nxtask: NOT CHECKED: lints of guests (the current toolchain lacks the WebAssembly target, and Debian's has no clippy)"
        );
        return Ok(());
    }
    let mut command = vec!["cargo", "clippy", "--locked", "--target", Target::Bare.triple()];
    let builtin = Names::read(&workspace().join("modules/builtin.list"));
    let tests = Names::of_directories(&workspace().join("tests/guests"));
    let explained = |error: component_build::NamesError| explain(&error, None);
    let builtin = builtin.map_err(explained)?;
    let tests = tests.map_err(explained)?;
    command.extend(builtin.iter().chain(tests.iter()).flat_map(|name| ["-p", name]));
    command.extend(["--", "-D", "warnings"]);
    run_command(&command)
}

/// Checks dependencies against the advisory database, which is downloaded each time. Without
/// network access, prints that the check was omitted.
fn check_advisories() -> Result<(), Failure> {
    if output(&["cargo", "deny", "fetch", "db"]).is_none() {
        eprintln!(
            "\nxtask: NOT CHECKED: advisories (`cargo deny fetch db` cannot reach the database)"
        );
        return Ok(());
    }
    run_command(&[
        "cargo",
        "deny",
        "--log-level",
        "error",
        "check",
        "--disable-fetch",
        "advisories",
    ])
}
