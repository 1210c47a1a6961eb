//! Two projects on one server: neither deletes nor undoes what the other has made.

use testkit::machine::Setup;

use crate::services::fixture::{SERVER_PACKAGES, ServiceTestMachine, resource};
use crate::services::hosts::{Hosts, text_of};
use crate::services::read_script;

fn run_script(node: &ServiceTestMachine, name: &str) {
    node.machine.shell(&["projects/common.sh", name].map(read_script).concat());
}

#[test]
fn second_copy_of_manifest_deletes_no_site() {
    run_script(&ServiceTestMachine::systemd_with(SERVER_PACKAGES), "projects/removals.sh");
}

#[test]
fn undo_takes_newest_change_of_its_project() {
    run_script(&ServiceTestMachine::without_init(), "projects/newest.sh");
}

#[test]
fn failed_undo_is_cancelled_unless_it_ends_a_lock_out() {
    run_script(&ServiceTestMachine::systemd(), "projects/cancelled.sh");
}

#[test]
fn undo_leaves_no_service_broken_in_silence() {
    run_script(&ServiceTestMachine::systemd_with(SERVER_PACKAGES), "projects/services.sh");
}

#[test]
fn colleague_loses_nothing_to_old_checkout_or_other_project() {
    let node = ServiceTestMachine::systemd_with(&format!("{SERVER_PACKAGES} git"));
    run_script(&node, "projects/colleagues.sh");
}

#[test]
fn user_with_lock_of_accounts_stops_neither_undo_nor_own_removal() {
    run_script(&ServiceTestMachine::without_init(), "projects/locked.sh");
}

#[test]
fn clones_of_one_repository_are_one_project() {
    let hosts = Hosts::with(&["web1"], Setup::enter);
    let machine = &hosts.machines[0].1;
    let run = |directory: &str, line: &str, code: i32| {
        let words: Vec<_> = line.split(' ').collect();
        let (found, text) =
            text_of(hosts.query(&words, &["web1"]).current_dir(hosts.path(directory)));
        assert_eq!(found, Some(code), "{line} in {directory}: {text}");
        text
    };
    let declare = |directory: &str, names: &str| {
        let file = |name| {
            let attributes = r#"content = ""; meta { removed = "delete" }"#;
            resource("file", name, &format!("path = \"/srv/{name}\"; {attributes}"))
        };
        let manifest: String = names.split(' ').map(file).collect();
        hosts.write(&format!("{directory}/site.hcl"), manifest);
    };
    let files = || machine.shell("cd /srv; echo ?");

    for (directory, remote) in [
        ("ann", "git@example.org:ops/shop.git"),
        ("ben", "https://ben:hunter2@example.org/ops/shop"),
        ("blog", "git@example.org:ops/blog.git"),
    ] {
        let script =
            format!("git init -q {directory}; git -C {directory} remote add origin {remote}");
        let mut git = std::process::Command::new("sh");
        assert!(git.args(["-ec", &script]).current_dir(hosts.path("")).status().unwrap().success());
    }

    declare("ann", "a b c");
    run("ann", "apply", 0);
    declare("ben", "a b");
    run("ben", "apply", 0);
    assert_eq!(files(), "a b\n");

    // Another repository, and another directory of the same repository.
    for directory in ["blog", "ann/staging"] {
        declare(directory, "a d");
        assert!(run(directory, "apply", 4).contains("manifest { name = \"site\" }"));
    }
    assert_eq!(files(), "a b\n");

    declare("blog", "a b d");
    run("blog", "apply", 0);
    std::fs::create_dir(hosts.path("elsewhere")).unwrap();
    assert!(run("elsewhere", "undo --yes", 4).contains("name the run"));

    assert!(run("ann", "undo --yes", 0).contains("from another directory"));
    assert_eq!(files(), "a b c d\n");
    run("blog", "undo --yes --owner site", 0);
    assert_eq!(files(), "a b c\n");
}
