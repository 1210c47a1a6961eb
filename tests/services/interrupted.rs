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

/// Returns a machine whose service still runs with an older configuration than the compiled
/// manifest declares.
fn about_to_restart() -> ServiceTestMachine {
    let node = ServiceTestMachine::with_program(killed_run::program());
    node.converges(&site("one"));
    node.compile(&site("two"));
    node
}

fn starts(node: &ServiceTestMachine) -> usize {
    node.machine.read("/var/starts").lines().count()
}

#[test]
fn next_run_restarts_service_after_kill() {
    let whole = about_to_restart();
    let moments = killed_run::apply_until(&whole.machine, 0);
    assert_eq!(starts(&whole), 2);
    assert!(moments.iter().any(|moment| moment.ends_with("service.demo")), "{moments:?}");
    for (number, moment) in killed_run::select(&moments) {
        let node = about_to_restart();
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
#[ignore = "slow"]
fn next_run_starts_new_service_once() {
    let fresh = || {
        let node = ServiceTestMachine::with_program(killed_run::program());
        node.compile(&site("one"));
        node
    };
    let whole = fresh();
    let moments = killed_run::apply_until(&whole.machine, 0);
    for (number, moment) in killed_run::select(&moments) {
        let node = fresh();
        let _ = killed_run::apply_until(&node.machine, number);
        let _ = node.run(&["apply", killed_run::BUNDLE]).success();
        let at_most = if moment == "before done service.demo" { 2 } else { 1 };
        assert!((1..=at_most).contains(&starts(&node)), "{moment}: {} times", starts(&node));
        Ledger::read(&node.machine.path("/var/lib/runtime")).assert_settled();
        assert_eq!(node.states("demo"), "active enabled", "{moment}");
        let _ = node.site("apply").success();
    }
}
