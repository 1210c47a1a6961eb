//! The order of refusals, deletions and the steps of an undo, for resources that depend on each other.

use testkit::machine::System;

use crate::services::containers::{DOCKER, IMAGE};
use crate::services::fixture::ServiceTestMachine;
use crate::services::read_script;

fn run_script(node: &ServiceTestMachine, name: &str) {
    let scripts = ["roles/common.sh", "order/common.sh", &format!("order/{name}")];
    node.machine.shell(&scripts.map(read_script).concat());
}

fn server() -> ServiceTestMachine {
    let setup = crate::with_runtime(System::Debian13).with_packages("pebble python3");
    ServiceTestMachine::with_neighbour(setup.boot())
}

#[test]
fn removals_wait_for_refusals_and_tell_the_truth() {
    run_script(&server(), "removals.sh");
}

#[test]
fn undo_restores_in_an_order_that_works() {
    run_script(&server(), "undo.sh");
}

#[test]
fn dropped_role_has_one_note_and_returns_with_undo() {
    run_script(&server(), "roles.sh");
}

#[test]
fn undo_of_dropped_database_role_restores_its_logins() {
    let node = ServiceTestMachine::systemd_with("postgresql");
    // The script needs no login, and the machine cannot make a key.
    node.machine.write("/root/key", "");
    run_script(&node, "postgresql.sh");
}

#[test]
fn undo_of_compose_restores_image_of_moved_tag() {
    let node = ServiceTestMachine::debian_13(DOCKER);
    node.machine.shell(&format!("{IMAGE}; import docker app:prod"));
    run_script(&node, "compose.sh");
}
