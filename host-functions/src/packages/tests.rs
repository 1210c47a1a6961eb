//! Tests with the real package managers, each in a machine with its own repository.
//!
//! The outer tests start a machine, copy this test program into it, and run the steps there. In a
//! step, `/` is the root of the machine.

#![allow(
    clippy::disallowed_methods,
    reason = "tests make files and run programs, in machines of their own"
)]

mod steps;
mod versions;

use std::process::Command;
use std::sync::Arc;

use host_access::{CapabilityRequest, HostInterface, Permissions, PermittedEffect, Phase};
use host_base::error::HostCallError;
use host_drivers::packages::PackageManager as Manager;
use test_machine::repositories::{self, Manager as Repository};
use test_machine::{Machine, Setup, System};

use crate::shared::bindings::runtime::host::packages::{
    self, Change, ChangeKind, Changed, Detail, Host as _, State, Subject,
};
use crate::shared::context::HostContext;
use crate::shared::node::Node;
use crate::shared::testing::{TestAssets, TestGate, all_permissions, attempt_on};

/// Runs one step in a machine.
#[track_caller]
fn step(machine: &Machine, name: &str, manager: &str) {
    let program = std::env::current_exe().unwrap();
    let program = format!("/run/machine/bin/{}", program.file_name().unwrap().to_string_lossy());
    let test = format!("packages::tests::{name}");
    let manager = format!("MANAGER={manager}");
    let finished = machine
        .run(&["env", &manager, &program, &test, "--exact", "--ignored", "--nocapture"])
        .success();
    assert!(finished.stdout.contains("1 passed"), "{finished}");
}

fn machine(repository: Repository) -> Machine {
    let system = if repository == Repository::Apk { System::Alpine } else { System::Debian };
    let machine = Setup::new(system).with_program(std::env::current_exe().unwrap()).enter();
    repositories::make(&machine, repository);
    machine
}

/// Runs the steps that all managers support.
fn run_common_steps(repository: Repository, manager: &str) {
    let machine = machine(repository);
    step(&machine, "steps::install_includes_dependencies", manager);
    step(&machine, "steps::query_is_read_only_and_cached", manager);
    if repository != Repository::Apk {
        // apk reads a local repository directly, so the node has no index of it.
        step(&machine, "steps::index_age_follows_last_fetch", manager);
    }
    repositories::offer(&machine, repository);
    step(&machine, "steps::upgrade_uses_refreshed_index", manager);
    step(&machine, "steps::undeclared_changes_are_denied", manager);
    step(&machine, "steps::purge_removes_packages", manager);
    step(&machine, "versions::version_order_matches_manager", manager);
}

fn subject(name: &str) -> Subject {
    Subject { name: name.into(), architecture: None }
}

fn change(name: &str, kind: ChangeKind) -> Change {
    Change { subject: subject(name), kind }
}

/// Creates an attempt in the apply phase on this machine. Its effects name these packages with
/// these verbs.
fn attempt(effects: &[(&str, &[&str])]) -> HostContext {
    attempt_of(&Arc::new(Node::open(std::path::Path::new("/"), &[]).unwrap()), effects)
}

/// Creates the same attempt in a run with other attempts.
fn attempt_of(node: &Arc<Node>, effects: &[(&str, &[&str])]) -> HostContext {
    let capability = |verb: &&'static str| CapabilityRequest::parse("packages", verb, "*").unwrap();
    let interface = HostInterface::Packages;
    let requested: Vec<CapabilityRequest> =
        interface.verbs().iter().chain(interface.maintenance()).map(capability).collect();
    let effect = |(name, verbs): &(&str, &[&str])| PermittedEffect {
        domain: "package".into(),
        key: name.as_bytes().to_vec(),
        actions: verbs.iter().map(|verb| (*verb).to_owned()).collect(),
        qualifier: None,
    };
    let permissions = Permissions {
        requested: requested.into(),
        effects: effects.iter().map(effect).collect(),
        ..all_permissions("package.test")
    };
    let gate = Arc::new(TestGate(true.into()));
    attempt_on(Arc::clone(node), permissions, Arc::new(TestAssets::default()), gate)
}

fn transaction(changes: Vec<Change>) -> packages::Transaction {
    packages::Transaction {
        changes,
        configuration_files: packages::ConfigurationFiles::Keep,
        change_held: false,
        recommends: None,
        release: None,
        start_services: true,
    }
}

/// Returns the manager that the outer test selected.
fn manager() -> Manager {
    match std::env::var("MANAGER").unwrap().as_str() {
        "apt" => Manager::Apt,
        "dnf" => Manager::Dnf,
        "zypper" => Manager::Zypper,
        "pacman" => Manager::Pacman,
        _ => Manager::Apk,
    }
}

/// Formats a version like the manager.
fn version(upstream: &str) -> String {
    match manager() {
        Manager::Apt => upstream.to_owned(),
        Manager::Dnf | Manager::Zypper | Manager::Pacman => format!("{upstream}-1"),
        Manager::Apk => format!("{upstream}-r0"),
    }
}

fn find(context: &mut HostContext, name: &str) -> packages::Observation {
    context
        .query(manager().name().into(), vec![subject(name)], Detail::CANDIDATE)
        .unwrap()
        .remove(0)
}

fn summary(changed: &[Changed]) -> Vec<(String, Option<String>, Option<String>, bool)> {
    changed
        .iter()
        .map(|c| (c.name.clone(), c.before.clone(), c.after.clone(), c.requested))
        .collect()
}

fn shell(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns a digest of name, mode, size and times of all files on the machine's own disk.
fn disk_digest() -> String {
    shell(
        "find /etc /usr /var /root /srv -xdev | sort | tr '\\n' '\\0' | xargs -0 stat -c '%n %a %s %Y %Z' | md5sum",
    )
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn apt_installs_upgrades_and_removes() {
        run_common_steps(Repository::Apt, "apt");
    }

    #[test]
    #[ignore = "needs root"]
    fn dnf_installs_upgrades_and_removes() {
        run_common_steps(Repository::Dnf, "dnf");
    }

    #[test]
    #[ignore = "needs root"]
    fn zypper_installs_upgrades_and_removes() {
        run_common_steps(Repository::Zypper, "zypper");
    }

    #[test]
    #[ignore = "needs root"]
    fn pacman_installs_upgrades_and_removes() {
        run_common_steps(Repository::Pacman, "pacman");
    }

    #[test]
    #[ignore = "needs root"]
    fn apk_installs_upgrades_and_removes() {
        run_common_steps(Repository::Apk, "apk");
    }

    #[test]
    #[ignore = "needs root"]
    fn apt_supports_holds_and_package_files() {
        let machine = machine(Repository::Apt);
        repositories::offer(&machine, Repository::Apt);
        machine.shell("apt-get update -qq");
        step(&machine, "steps::apt_holds_package", "apt");
        step(&machine, "steps::apt_honors_conffile_option", "apt");
        step(&machine, "steps::apt_installs_package_file", "apt");
        step(&machine, "steps::apt_reports_lock_holder", "apt");
        step(&machine, "steps::apt_reports_partial_install", "apt");
    }

    #[test]
    #[ignore = "needs root"]
    fn waiting_transactions_are_combined() {
        let machine = machine(Repository::Apt);
        step(&machine, "steps::waiting_installs_are_batched", "apt");
        let history = machine.read("/var/log/apt/history.log");
        let commands: Vec<&str> =
            history.lines().filter(|line| line.starts_with("Install:")).collect();
        assert_eq!(commands.len(), 1, "{history}");
        step(&machine, "steps::failed_batch_retries_individually", "apt");
    }

    #[test]
    #[ignore = "needs root"]
    fn missing_manager_is_unsupported() {
        let machine = machine(Repository::Apt);
        step(&machine, "steps::apk_is_unsupported_on_debian", "apk");
    }
}
