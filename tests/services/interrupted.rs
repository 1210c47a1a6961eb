//! Runs killed at each journal entry, and the recovery by the next run.

use testkit::Ledger;

use crate::services::fixture::{ServiceTestMachine, unit};
use crate::services::killed_run;

fn site(content: &str) -> String {
    let definition = unit(
        "ExecStartPre=/bin/sh -c 'echo started >> /var/starts'\\nEnvironmentFile=/etc/demo.conf\\nExecStart=/bin/sleep infinity",
    );
    format!(
        "resource \"file\" \"unit\" {{\n  path = \"/etc/systemd/system/demo.service\"\n  content = \"{}\"\n}}\n\
         resource \"file\" \"conf\" {{\n  path = \"/etc/demo.conf\"\n  content = \"A={content}\\n\"\n}}\n\
         resource \"service\" \"demo\" {{\n  name = \"demo\"\n  ensure = \"running\"\n  enabled = true\n\
         \x20 meta {{ subscribe = [file.conf, file.unit] }}\n}}\n",
        definition.replace('\n', "\\n")
    )
}

/// Makes the service run with an older configuration than the compiled manifest declares.
fn prepare_restart(node: &ServiceTestMachine) {
    // Many restarts in a row would reach the start limit of systemd.
    node.machine.shell("systemctl reset-failed; : > /var/starts");
    node.converges(&site("one"));
    assert_eq!(starts(node), 1);
    node.compile(&site("two"));
}

/// Removes the service and all records of earlier runs.
fn remove_service(node: &ServiceTestMachine) {
    node.machine.shell(
        "systemctl disable --now demo; rm -r /etc/systemd/system/demo.service /etc/demo.conf /var/starts /var/lib/runtime
         systemctl daemon-reload; systemctl reset-failed",
    );
}

fn starts(node: &ServiceTestMachine) -> usize {
    node.machine.read("/var/starts").lines().count()
}

#[test]
fn next_run_restarts_service_after_kill() {
    let node = ServiceTestMachine::with_program(killed_run::program());
    prepare_restart(&node);
    let moments = killed_run::apply_until(&node.machine, 0);
    assert_eq!(starts(&node), 2);
    assert!(moments.iter().any(|moment| moment.ends_with("service.demo")), "{moments:?}");
    for (number, moment) in killed_run::select(&moments) {
        prepare_restart(&node);
        let _ = killed_run::apply_until(&node.machine, number);
        let _ = node.run(&["apply", killed_run::BUNDLE]).success();
        // A run killed between the restart and its journal entry leads to a second restart: the
        // next run cannot know that it happened.
        let at_most = if moment == "before done service.demo" { 3 } else { 2 };
        assert!((2..=at_most).contains(&starts(&node)), "{moment}: {} times", starts(&node));
        let ledger = Ledger::read(&node.machine.path("/var/lib/runtime"));
        ledger.assert_settled();
        assert!(
            !ledger
                .obligations
                .iter()
                .any(|line| line.ends_with("owed") || line.ends_with("pending")),
            "{moment}: {ledger:?}"
        );
        assert_eq!(node.states("demo"), "active enabled", "{moment}");
        let _ = node.site("apply").success();
    }
}

#[test]
fn next_run_starts_new_service_once() {
    let node = ServiceTestMachine::with_program(killed_run::program());
    node.compile(&site("one"));
    let moments = killed_run::apply_until(&node.machine, 0);
    for (number, moment) in killed_run::select(&moments) {
        remove_service(&node);
        let _ = killed_run::apply_until(&node.machine, number);
        let _ = node.run(&["apply", killed_run::BUNDLE]).success();
        let at_most = if moment == "before done service.demo" { 2 } else { 1 };
        assert!((1..=at_most).contains(&starts(&node)), "{moment}: {} times", starts(&node));
        Ledger::read(&node.machine.path("/var/lib/runtime")).assert_settled();
        assert_eq!(node.states("demo"), "active enabled", "{moment}");
        let _ = node.site("apply").success();
    }
}
