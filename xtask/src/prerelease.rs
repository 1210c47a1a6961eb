//! Checks that take too long for each commit. Each part can run alone.

use std::time::{Duration, Instant};

use crate::command::{self, built_directory, require_root};
use crate::files::text;
use crate::tools::{FOR_EMULATED_HOSTS, FOR_SLOW_TESTS, install};
use crate::{Failure, cross, demo, docs, fuzz, package, test};

type Step = fn() -> Result<(), Failure>;

/// The name of a part, and its steps.
type Part = (&'static str, &'static [Step]);

const PARTS: [Part; 7] = [
    ("all-cases", &[all_cases]),
    ("attacker", &[attacker]),
    (
        "slow",
        &[slow_tests, || test::run_unprivileged(&[]), || demo::run(None), docs::check_comments],
    ),
    ("stress", &[properties, soak, || fuzz::run(&[])]),
    (
        "package",
        &[sdk_crate, cargo_install, migration, || package::build(&[]), static_package, arm64],
    ),
    ("virtual-machines", &[virtual_machines]),
    ("cross", &[cross::all]),
];

/// Selects the ignored tests that other tests start, inside machines.
const IN_MACHINE_FILTER: &str = "(package(host-functions) & test(/^packages::tests::/))";

const ARM64_FILTER: &str = "test(=services::troubled_hosts::one_run_has_two_architectures)";

const MIGRATION_FILTER: &str = "test(/^upgrades::(killed_migration|last_release::)/)";

const ATTACKER_FILTER: &str = "test(=sequences::hour_of_generated_attacks_stays_contained)";

const DOWNLOADS_FILTER: &str = "test(/^services::downloads::/)";

const VIRTUAL_MACHINES_FILTER: &str = "test(/^services::virtual_machines::/)";

/// Selects the tests that kill runs at random times, and at random steps.
const SOAK_FILTER: &str = "test(=recovery::soak::killed_runs_recover_without_loss) \
    | test(=recovery::root::killed_at_steps::killed_recoveries_end_converged)";

/// Selects the modules with property tests.
const PROPERTY_FILTER: &str = "test(/^language::[a-z_]+$/) | package(runtime-sdk) | package(runtime-model) \
    | package(runtime-policy) | package(host-access) & test(/^path_pattern::/) | package(runtime-bundle) & test(/^attacks::/) \
    | package(runtime-controller) & test(/^compile::overlaps::/) | package(runtime-language) & test(/^(literal|members)::/) \
    | package(runtime-state) & test(/^(claims|journal)::/) | package(runtime) & test(/render::graph::/)";

/// Runs the parts with these names, or all parts if there are no names.
pub(crate) fn run(names: &[&str]) -> Result<(), Failure> {
    let parts = select(names)?;
    require_root("the checks create containers", "prerelease")?;
    run_parts(&parts)
}

/// Runs each step, also after a failure: all parts take hours, so one run must show all failures.
fn run_parts(parts: &[Part]) -> Result<(), Failure> {
    let mut summary = String::new();
    let mut failures = Vec::new();
    for (name, steps) in parts {
        eprintln!("\nxtask: part `{name}`");
        let start = Instant::now();
        let errors: Vec<_> = steps.iter().filter_map(|step| step().err()).collect();
        summary += &summary_line(name, errors.is_empty(), start.elapsed());
        failures.extend(errors.iter().map(|error| format!("part `{name}`: {error}")));
    }
    eprint!("\n{summary}");
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

fn summary_line(name: &str, has_passed: bool, duration: Duration) -> String {
    let result = if has_passed { "passed" } else { "FAILED" };
    format!("{name:16} {result} {:5.1} min\n", duration.as_secs_f64() / 60.0)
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

/// Runs the tests of machines and of recovery with each of their steps, moments and samples, and
/// rehearses each apply of each example.
fn all_cases() -> Result<(), Failure> {
    test::build()?;
    let variables = [("RUNTIME_TEST_ALL_CASES", "1"), ("RUNTIME_TEST_REHEARSALS", "1")];
    let recovery = ["--run-ignored=all", "--filterset", "test(/^recovery::/)"];
    let machines = ["--filterset", "binary(machines)"];
    test::run_long(&recovery, &variables).and(test::run_long(&machines, &variables))
}

/// Runs the ignored tests, except those that another step or test runs.
fn slow_tests() -> Result<(), Failure> {
    install(&[FOR_SLOW_TESTS])?;
    test::build()?;
    let of_root = format!("({} - binary(machines) - binary(processes))", test::ROOT_FILTER);
    let of_others = [
        IN_MACHINE_FILTER,
        ARM64_FILTER,
        MIGRATION_FILTER,
        DOWNLOADS_FILTER,
        ATTACKER_FILTER,
        VIRTUAL_MACHINES_FILTER,
        test::GUIDE_FILTER,
        &of_root,
    ];
    let filter = format!("not ({})", of_others.join(" | "));
    test::run_long(&["--run-ignored", "only", "--filterset", &filter], &[])
}

/// Runs generated attacks for an hour, with new cases each time.
fn attacker() -> Result<(), Failure> {
    test::build()?;
    test::run_long(
        &["--success-output=final", "--run-ignored=only", "--filterset", ATTACKER_FILTER],
        &[],
    )
}

/// Runs a small server and SELinux on Debian's own kernel.
fn virtual_machines() -> Result<(), Failure> {
    test::build()?;
    test::run_long(&["--run-ignored", "only", "--filterset", VIRTUAL_MACHINES_FILTER], &[])
}

/// Repeats the property tests, with new cases each time.
fn properties() -> Result<(), Failure> {
    test::build()?;
    test::run_long(
        &["--stress-count=20", "--status-level=fail", "--filterset", PROPERTY_FILTER],
        &[],
    )
}

/// Kills thousands of runs, and checks their recovery.
fn soak() -> Result<(), Failure> {
    test::build()?;
    test::run_long(
        &["--success-output=final", "--run-ignored=all", "--filterset", SOAK_FILTER],
        &[("RUNTIME_TEST_KILLS", "2000")],
    )
}

/// Builds the SDK from the files that crates.io would get.
fn sdk_crate() -> Result<(), Failure> {
    command::run(&[
        "cargo",
        "package",
        "--locked",
        "--allow-dirty",
        "--package=runtime-sdk-derive",
        "--package=runtime-sdk",
    ])
}

/// Installs the program as the README says, and loads all its modules.
fn cargo_install() -> Result<(), Failure> {
    let root = text(&built_directory()?.with_file_name("installed"));
    command::run(&["cargo", "install", "--locked", "--path", "runtime", "--root", &root])?;
    command::run(&[&format!("{root}/bin/runtime"), "module", "list"])
}

/// Builds the last release, upgrades a node from it, and goes back.
fn migration() -> Result<(), Failure> {
    /// The commit of version 0.2.0.
    const LAST_RELEASE: &str = "844a614e";
    let tree = text(&built_directory()?.with_file_name("last-release"));
    let build = r#"mkdir -p "$1"; git archive "$0" | tar -xC "$1"; cd "$1"; cargo build --locked --package=runtime --target-dir=target"#;
    command::run(&["sh", "-ec", build, LAST_RELEASE, &tree])?;
    test::build()?;
    test::run_long(
        &["--run-ignored", "only", "--filterset", MIGRATION_FILTER],
        &[("RUNTIME_EARLIER", &format!("{tree}/target/debug/runtime"))],
    )
}

/// Builds what people download, installs it on new machines, and follows the guide with it.
fn static_package() -> Result<(), Failure> {
    let package = package::release(&[])?;
    test::build()?;
    let filter = format!("{DOWNLOADS_FILTER} | {}", test::GUIDE_FILTER);
    test::run_long(
        &["--run-ignored", "only", "--filterset", &filter],
        &[("RUNTIME_PACKAGE", &text(&package))],
    )
}

/// Builds the program for arm64, and manages an emulated host with it beside a native one.
fn arm64() -> Result<(), Failure> {
    install(&[FOR_EMULATED_HOSTS])?;
    let program = package::program(package::ARM64)?;
    test::build()?;
    let arguments = ["--run-ignored", "only", "--filterset", ARM64_FILTER];
    test::run_long(&arguments, &[("RUNTIME_ARM64", &text(&program))])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_selected_by_name() {
        let selected = |names| {
            select(names).map(|parts| parts.into_iter().map(|(name, _)| name).collect::<Vec<_>>())
        };
        assert_eq!(selected(&["cross", "slow"]), Ok(vec!["slow", "cross"]));
        assert_eq!(selected(&[]).unwrap().len(), PARTS.len());
        assert!(selected(&["slow", "sok"]).is_err_and(|failure| failure.contains("no part `sok`")));
    }

    #[test]
    fn failed_step_stops_no_other() {
        let parts: [Part; 3] = [
            ("a", &[|| Err("one".to_owned()), || Err("two".to_owned())]),
            ("b", &[|| Err("three".to_owned())]),
            ("c", &[|| Ok(())]),
        ];
        assert_eq!(run_parts(&parts).unwrap_err(), "part `a`: one\npart `a`: two\npart `b`: three");
        assert_eq!(run_parts(&parts[2..]), Ok(()));
    }
}
