//! Builds and runs the tests. The place of a test says what it needs:
//!
//! - `cargo test` runs the tests that need no root and no server.
//! - nextest runs the [`ROOT_PROGRAMS`], and the ignored tests in a module named `root` or
//!   `root_tests`. Its settings are in `xtask/nextest.toml`.
//! - `prerelease` runs all other ignored tests.

use std::path::Path;
use std::thread;

use crate::command::{self, built_directory, output, require_root, workspace};
use crate::files::{failed, write};
use crate::test_times::{self, TestTime};
use crate::tools::{FOR_FLEETS, FOR_ROOT_TESTS, install};
use crate::{Failure, package, setup};

/// Selects the test programs for every user. It leaves out the libraries of modules, because native
/// linkers do not accept the names of their exports.
const ORDINARY_PROGRAMS: &[&str] = &["--tests"];

/// Selects the test programs with `test = false`, whose tests all need root.
const ROOT_PROGRAMS: &[&str] = &["--test=machines", "--test=processes"];

/// These need a command each, because cargo ignores `--test` beside `--tests`.
pub(crate) const PROGRAM_GROUPS: [&[&str]; 2] = [ORDINARY_PROGRAMS, ROOT_PROGRAMS];

/// Selects the ignored tests that need root and are not slow, in nextest.
pub(crate) const ROOT_FILTER: &str = "(test(/(^|::)root(_tests)?::/) - test(::slow::))";

/// The same as arguments of a test program.
const ROOT_ARGUMENTS: &[&str] =
    &["--ignored", "root::", "root_tests::", "--skip=::slow::", "--skip=::child_swapper"];

/// Selects the test that needs a Debian package of the program.
pub(crate) const GUIDE_FILTER: &str = "test(=services::package::guide_manages_new_debian)";

/// Returns a cargo command for `programs` of all crates, except the guests of tests, which only
/// compile to WebAssembly. Each command has the same crates, so that nothing is built twice.
pub(crate) fn cargo(
    subcommand: &[&str],
    programs: &[&str],
    arguments: &[&str],
) -> Result<Vec<String>, Failure> {
    let guests = component_build::Names::of_directories(&workspace().join("tests/guests"));
    let guests = guests.map_err(|error| component_build::explain(&error, None))?;
    let excluded = Vec::from_iter(guests.iter().map(|name| format!("--exclude={name}")));
    let excluded = Vec::from_iter(excluded.iter().map(String::as_str));
    let words =
        [&["cargo"], subcommand, &["--locked", "--workspace"], &excluded, programs, arguments];
    Ok(words.concat().into_iter().map(str::to_owned).collect())
}

/// Runs the tests that need no root and no server. `filters` are parts of their names.
pub(crate) fn run(filters: &[&str]) -> Result<(), Failure> {
    setup::wasm()?;
    compile()?;
    let selected = count_active(ORDINARY_PROGRAMS, filters)?;
    if selected == 0 {
        return Err("no test has such a name; for tests that need root, add `--root`".to_owned());
    }
    run_ordinary(&[], filters)?;
    if !filters.is_empty() {
        return Ok(());
    }
    // The examples in the SDK's documentation. With `runtime`, cargo reuses the dependencies.
    command::run(&[
        "cargo",
        "test",
        "--locked",
        "--quiet",
        "--doc",
        "--package=runtime-sdk",
        "--package=runtime",
    ])?;
    // One more test follows the guide.
    let left_out =
        count(ORDINARY_PROGRAMS, ROOT_ARGUMENTS)? + count_active(ROOT_PROGRAMS, &[])? + 1;
    eprintln!(
        "\nxtask: {selected} tests passed. {left_out} tests that need root or a server were left out. To run them:\n  \
         sudo -E env PATH=\"$PATH\" cargo xtask test --root"
    );
    Ok(())
}

/// Runs the tests for every user. `options` are for cargo.
fn run_ordinary(options: &[&str], filters: &[&str]) -> Result<(), Failure> {
    // Tests also wait for deadlines, so four keep two processors busy.
    let threads = thread::available_parallelism().map_or(1, usize::from).max(4);
    let threads = format!("--test-threads={threads}");
    let arguments = [options, &["--no-fail-fast", "--", "--quiet", &threads], filters].concat();
    run_seeded(&cargo(&["test"], ORDINARY_PROGRAMS, &arguments)?)
}

/// Runs the tests for every user with another user id and without capabilities. That finds a test
/// that needs root and is in the wrong place.
pub(crate) fn run_unprivileged(filters: &[&str]) -> Result<(), Failure> {
    let runner = "--config=target.'cfg(unix)'.runner='unshare --map-user=64000 --map-group=64000'";
    run_ordinary(&[runner], filters)
}

/// Runs tests so that the same commit gives the same result. `prerelease stress` tries new cases.
fn run_seeded(command: &[String]) -> Result<(), Failure> {
    let seed = std::env::var("PROPTEST_RNG_SEED").unwrap_or_else(|_| "1".to_owned());
    command::run_with(command, &[("PROPTEST_RNG_SEED", &seed)])
}

/// Returns the number of tests that `programs` list with these arguments.
fn count(programs: &[&str], arguments: &[&str]) -> Result<usize, Failure> {
    let list = output(&cargo(&["test"], programs, &[&["--", "--list"], arguments].concat())?);
    Ok(list.ok_or("cannot list the tests")?.lines().filter(|line| line.ends_with(": test")).count())
}

/// Like [`count`], without the ignored tests.
fn count_active(programs: &[&str], filters: &[&str]) -> Result<usize, Failure> {
    Ok(count(programs, filters)? - count(programs, &[&["--ignored"], filters].concat())?)
}

/// Runs the tests that [`run`] leaves out. `arguments` are for nextest.
pub(crate) fn run_as_root(arguments: &[&str]) -> Result<(), Failure> {
    require_root("these tests create machines", "test --root")?;
    build()?;
    let report = workspace().join("target/nextest/default/junit.xml");
    let ignored = ["--run-ignored=only", "--filterset", ROOT_FILTER];
    let (mut times, mut result) = (Vec::new(), Ok(()));
    for (programs, options) in [(ORDINARY_PROGRAMS, &ignored[..]), (ROOT_PROGRAMS, &[])] {
        // A run that fails to start must not show the times of an earlier one.
        let _ = std::fs::remove_file(&report);
        // A name may select tests in only one of the two runs.
        let if_empty = if arguments.is_empty() { "--no-tests=fail" } else { "--no-tests=pass" };
        result = result
            .and(run_seeded(&nextest(programs, &[options, &[if_empty], arguments].concat())?));
        let junit = std::fs::read_to_string(&report).map_err(failed(&report));
        times.extend(test_times::parse(junit.as_deref().unwrap_or_default()));
        result = result.and(junit.map(drop));
    }
    if times.is_empty() {
        return result.and(Err("no test that needs root has such a name".to_owned()));
    }
    keep_times(&times, &report.with_file_name("times.txt"))?;
    result?;
    if arguments.is_empty() {
        follow_guide(&package::build_for_tests()?)?;
        // Only unit tests: another user would compile all modules again, for a code cache of its own.
        run_unprivileged(&["tests::", "--skip=pipeline::"])?;
        eprintln!(
            "\nxtask: {} tests passed; `cargo xtask prerelease` runs the slow ones",
            times.len() + 1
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

/// Compiles all tests.
fn compile() -> Result<(), Failure> {
    PROGRAM_GROUPS
        .iter()
        .try_for_each(|group| command::run(&cargo(&["test", "--no-run"], group, &[])?))
}

/// Installs what the tests of root need, and compiles them. Creates the roots of test machines
/// meanwhile.
pub(crate) fn build() -> Result<(), Failure> {
    install(&[FOR_ROOT_TESTS, FOR_FLEETS])?;
    setup::wasm()?;
    command::run(&["cargo", "build", "--locked", "--package=test-machine"])?;
    let create_roots = built_directory()?.join("create-roots").display().to_string();
    thread::scope(|scope| {
        let roots = scope.spawn(|| command::run(&[&create_roots]));
        compile()?;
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
    command::run_with(
        &nextest(&["--lib", "--bins", "--test=*"], &[&["--profile=long"], arguments].concat())?,
        variables,
    )
}

fn nextest(programs: &[&str], arguments: &[&str]) -> Result<Vec<String>, Failure> {
    cargo(&["nextest", "run", "--config-file=xtask/nextest.toml"], programs, arguments)
}
