//! Builds and runs the tests, with nextest. Its settings are in `xtask/nextest.toml`.

use std::path::Path;
use std::thread;

use crate::command::{self, built_directory, is_root, output, workspace};
use crate::files::{failed, write};
use crate::test_times::{self, TestTime};
use crate::tools::{FOR_FLEETS, FOR_ROOT_TESTS, FOR_UNPRIVILEGED_TESTS, install};
use crate::{Failure, package, setup};

/// Selects the test that needs a Debian package of the program.
pub(crate) const GUIDE_FILTER: &str = "test(=services::package::guide_manages_new_debian)";

/// Selects the tests of all crates, except the guests of tests, which only compile to WebAssembly.
/// Each call of nextest uses this selection, so that no test is built twice.
pub(crate) fn selection() -> Result<Vec<String>, Failure> {
    let guests = component_build::Names::of_directories(&workspace().join("tests/guests"));
    let guests = guests.map_err(|error| component_build::explain(&error, None))?;
    let excluded = guests.iter().map(|name| format!("--exclude={name}"));
    // `--tests` leaves out the libraries of modules. Native linkers do not accept the names of
    // their exports.
    Ok(["--locked", "--workspace", "--tests"]
        .map(str::to_owned)
        .into_iter()
        .chain(excluded)
        .collect())
}

/// Runs all tests that this user can run, or those that `arguments` select.
pub(crate) fn run(arguments: &[&str]) -> Result<(), Failure> {
    build()?;
    let profile = if is_root() { "default" } else { "unprivileged" };
    let report = workspace().join("target/nextest").join(profile).join("junit.xml");
    // A run that fails to start must not show the times of an earlier one.
    let _ = std::fs::remove_file(&report);
    // The same commit gives the same result. `prerelease stress` tries new cases.
    let seed = std::env::var("PROPTEST_RNG_SEED").unwrap_or_else(|_| "1".to_owned());
    let result =
        command::run_with(&nextest("run", profile, arguments)?, &[("PROPTEST_RNG_SEED", &seed)]);
    let junit = std::fs::read_to_string(&report).map_err(failed(&report));
    let times = test_times::parse(junit.as_deref().unwrap_or_default());
    keep_times(&times, &report.with_file_name("times.txt"))?;
    result?;
    if !arguments.is_empty() {
        return Ok(());
    }
    junit?;
    // nextest does not run the examples in the SDK's documentation. With `runtime`, cargo reuses
    // the dependencies from above.
    command::run(&[
        "cargo",
        "test",
        "--locked",
        "--doc",
        "--package=runtime-sdk",
        "--package=runtime",
    ])?;
    if is_root() {
        follow_guide(&package::build_for_tests()?)?;
        eprintln!(
            "\nxtask: {} tests passed; `cargo xtask prerelease` runs the slow ones",
            times.len() + 1
        );
    } else {
        let list = output(&nextest("list", "default", &["--message-format=oneline"])?)
            .ok_or("cannot list the tests")?;
        // The test of the package is not in the list.
        let left_out = list.lines().count() + 1 - times.len();
        eprintln!(
            "\nxtask: {} tests passed; {left_out} tests that need root were left out",
            times.len()
        );
    }
    Ok(())
}

/// Writes the time of each test to `path`, and prints the files whose tests took longest.
fn keep_times(times: &[TestTime], path: &Path) -> Result<(), Failure> {
    let list = test_times::by_file(times);
    write(path, &list)?;
    eprintln!("\nThe costliest files ({} has all tests):", path.display());
    for file in list.lines().filter(|line| !line.starts_with('\t')).take(10) {
        eprintln!("{file}");
    }
    Ok(())
}

/// Installs what the tests need, and builds them. Creates the roots of test machines meanwhile, if
/// the user is root.
pub(crate) fn build() -> Result<(), Failure> {
    let tools = [FOR_UNPRIVILEGED_TESTS, FOR_ROOT_TESTS, FOR_FLEETS];
    install(if is_root() { &tools } else { &tools[..1] })?;
    setup::wasm()?;
    let build = [["cargo", "test", "--no-run"].map(str::to_owned).to_vec(), selection()?].concat();
    if !is_root() {
        return command::run(&build);
    }
    command::run(&["cargo", "build", "--locked", "--package=test-machine"])?;
    let create_roots = built_directory()?.join("create-roots").display().to_string();
    thread::scope(|scope| {
        let roots = scope.spawn(|| command::run(&[&create_roots]));
        command::run(&build)?;
        roots.join().map_err(|_| "the thread that creates the roots panicked")?
    })
}

/// Installs a Debian package of the program on a new Debian, and follows the guide with it.
fn follow_guide(package: &Path) -> Result<(), Failure> {
    let arguments = ["--run-ignored", "only", "--filterset", GUIDE_FILTER];
    run_long(&arguments, &[("RUNTIME_PACKAGE", &package.display().to_string())])
}

/// Runs the tests that `arguments` select, with a long time limit. Fails if they select none.
pub(crate) fn run_long(arguments: &[&str], variables: &[(&str, &str)]) -> Result<(), Failure> {
    command::run_with(&nextest("run", "long", arguments)?, variables)
}

fn nextest(subcommand: &str, profile: &str, arguments: &[&str]) -> Result<Vec<String>, Failure> {
    let command =
        ["cargo", "nextest", subcommand, "--config-file=xtask/nextest.toml", "--profile", profile];
    let arguments = arguments.iter().map(|&argument| argument.to_owned());
    Ok(command.map(str::to_owned).into_iter().chain(selection()?).chain(arguments).collect())
}
