//! Checks that take too long for each commit. Each part can run alone. Split one that takes over 45
//! minutes.

use crate::command::require_root;
use crate::tools::{FOR_EMULATED_HOSTS, FOR_SLOW_TESTS, install};
use crate::{Failure, cross, docs, fuzz, package, test};

type Part = (&'static str, fn() -> Result<(), Failure>);

const PARTS: [Part; 12] = [
    ("package", static_package),
    ("slow-tests", || slow_tests("not binary(machines)")),
    ("slow-machines", || slow_tests("binary(machines)")),
    ("all-cases", all_cases),
    ("rehearsals", rehearsals),
    ("properties", properties),
    ("fuzz", || fuzz::run(&[])),
    ("soak-times", || soak("recovery::soak::killed_runs_recover_without_loss")),
    ("soak-steps", || soak("recovery::killed_at_steps::killed_recoveries_end_converged")),
    ("cross", cross::all),
    ("arm64", arm64),
    ("doc-comments", docs::check_comments),
];

/// Selects the ignored tests that other tests start, inside machines.
const IN_MACHINE_FILTER: &str = "(package(host-functions) & test(/^packages::tests::/))";

/// Makes a test try each of its steps, moments and samples.
const ALL_CASES: (&str, &str) = ("RUNTIME_TEST_ALL_CASES", "1");

const ARM64_FILTER: &str = "test(=services::troubled_hosts::one_run_has_two_architectures)";

const KERNEL_FILTER: &str = "test(=services::rehearsals::barriers::real_kernel_stays_as_it_is)";

/// Selects the modules with property tests.
const PROPERTY_FILTER: &str = "test(/^language::[a-z_]+$/) | package(runtime-sdk) | package(runtime-model) \
    | package(runtime-policy) | package(host-access) & test(/^path_pattern::/) | package(runtime-bundle) & test(/^attacks::/) \
    | package(runtime-controller) & test(/^compile::overlaps::/) | package(runtime-language) & test(/^(edit|members)::/) \
    | package(runtime-state) & test(/^(claims|journal)::/) | package(runtime) & test(/render::graph::/)";

/// Runs the parts with these names, or all parts if there are no names.
pub(crate) fn run(names: &[&str]) -> Result<(), Failure> {
    let parts = select(names)?;
    require_root("the checks create containers", "prerelease")?;
    for (name, part) in parts {
        eprintln!("\nxtask: part `{name}`");
        part()?;
    }
    Ok(())
}

fn select(names: &[&str]) -> Result<Vec<Part>, Failure> {
    if let Some(unknown) = names.iter().find(|&&name| PARTS.iter().all(|(known, _)| *known != name))
    {
        return Err(format!(
            "`prerelease` has no part `{unknown}`: its parts are {}",
            PARTS.map(|(name, _)| name).join(", ")
        ));
    }
    Ok(PARTS.into_iter().filter(|(name, _)| names.is_empty() || names.contains(name)).collect())
}

/// Runs the tests of machines and of recovery with each of their steps, moments and samples.
fn all_cases() -> Result<(), Failure> {
    test::build()?;
    let arguments = ["--filterset", "binary(machines) | test(/^recovery::/)"];
    test::run_long(&arguments, &[ALL_CASES])
}

/// Rehearses each apply of each example, and compares the outcomes. Attacks a real kernel from a copy.
fn rehearsals() -> Result<(), Failure> {
    test::build()?;
    let filter = format!("test(/^services::examples::/) | {KERNEL_FILTER}");
    let arguments = ["--run-ignored=all", "--success-output=final", "--filterset", &filter];
    test::run_long(&arguments, &[("RUNTIME_TEST_REHEARSALS", "1")])
}

/// Builds the package that people install, and follows the guide with it on a new Debian.
fn static_package() -> Result<(), Failure> {
    let package = package::build(&[])?;
    test::build()?;
    test::follow_guide(&package)
}

/// Builds the program for arm64, and manages an emulated host with it beside a native one.
fn arm64() -> Result<(), Failure> {
    install(&[FOR_EMULATED_HOSTS])?;
    let program = package::program(package::ARM64)?;
    test::build()?;
    let arguments = ["--run-ignored", "only", "--filterset", ARM64_FILTER];
    test::run_long(&arguments, &[("RUNTIME_ARM64", &program.display().to_string())])
}

/// Runs the slow tests that the filter `scope` selects, with all their cases.
fn slow_tests(scope: &str) -> Result<(), Failure> {
    install(&[FOR_SLOW_TESTS])?;
    test::build()?;
    let filter = format!(
        "{scope} & not {IN_MACHINE_FILTER} & not {ARM64_FILTER} & not {KERNEL_FILTER} & not {}",
        test::GUIDE_FILTER
    );
    test::run_long(&["--run-ignored", "only", "--filterset", &filter], &[ALL_CASES])
}

/// Repeats the property tests, with new cases each time.
fn properties() -> Result<(), Failure> {
    test::build()?;
    test::run_long(
        &["--stress-count=20", "--status-level=fail", "--filterset", PROPERTY_FILTER],
        &[],
    )
}

/// Runs a test that kills runs and checks their recovery, with thousands of kills.
fn soak(test: &str) -> Result<(), Failure> {
    test::build()?;
    test::run_long(
        &["--no-capture", "--filterset", &format!("test(={test})")],
        &[("RUNTIME_TEST_KILLS", "2000")],
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_selected_by_name() {
        let selected = |names| {
            select(names).map(|parts| parts.into_iter().map(|(name, _)| name).collect::<Vec<_>>())
        };
        assert_eq!(selected(&["cross", "fuzz"]), Ok(vec!["fuzz", "cross"]));
        assert_eq!(selected(&[]).unwrap().len(), PARTS.len());
        assert!(selected(&["fuzz", "sok"]).is_err_and(|failure| failure.contains("no part `sok`")));
    }
}
