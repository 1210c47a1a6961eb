//! Checks that every resource type must pass on a real system.

use crate::services::fixture::{ServiceTestMachine, assert_contains};
use crate::services::killed_run;

pub const SITE: &str = "manifest {\n  name    = \"site\"\n  removed = \"delete\"\n}\n";

/// Returns the digest or target of each settings file that is not empty.
fn settings(node: &ServiceTestMachine) -> String {
    node.machine.shell(
        "find /etc /root/.ssh -xdev -path /etc/runtime -prune -o -type f -size +0 -exec sha256sum {} + -o -type l -printf '%p %l\\n' \
         2> /dev/null | sort -k 2",
    )
}

/// Checks the whole life of a resource: a plan writes nothing, and an interrupted run converges in
/// the next one. An apply repairs the damage that a command does, and the plan names it. Without
/// its declaration, the object is removed.
#[track_caller]
pub fn is_managed(resource: &str, damage: &str, named: &str) {
    let node = ServiceTestMachine::with_program(killed_run::program());
    let interrupt = |moment: usize| killed_run::apply_until(&node.machine, moment);
    live(&node, resource, damage, named, interrupt);
}

/// Does the same as [`is_managed`] for a type that runs programs, which [`lost`] cannot do.
#[track_caller]
pub fn is_managed_with_programs(resource: &str, damage: &str, named: &str) {
    let node = ServiceTestMachine::systemd();
    let interrupt = |moment: usize| {
        // 0 is the whole run.
        let limit = if moment == 0 { 60_000 } else { moment * 40 };
        let command = format!(
            "timeout -s KILL {}.{:03} runtime apply {} || true",
            limit / 1_000,
            limit % 1_000,
            killed_run::BUNDLE
        );
        node.machine.shell(&command);
        (1..=8).map(|moment| format!("{} ms", moment * 40)).collect()
    };
    live(&node, resource, damage, named, interrupt);
}

#[track_caller]
pub fn live(
    node: &ServiceTestMachine,
    resource: &str,
    damage: &str,
    named: &str,
    interrupt: impl Fn(usize) -> Vec<String>,
) {
    let (before, declared) = (settings(node), format!("{SITE}{resource}"));
    let remove = || {
        node.compile(SITE);
        let _ = node.run(&["apply", killed_run::BUNDLE, "--allow-removals"]).success();
        assert_eq!(settings(node), before, "removal restores all files");
        node.compile(&declared);
    };

    node.compile(&declared);
    survives(node, damage, named, interrupt, remove);
    remove();
}

/// Checks the compiled manifest like [`is_managed`], without the removal. `reset` undoes an apply.
#[track_caller]
pub fn survives(
    node: &ServiceTestMachine,
    damage: &str,
    named: &str,
    interrupt: impl Fn(usize) -> Vec<String>,
    reset: impl Fn(),
) {
    let filesystem_digest = node.filesystem_digest();
    let _ = node.site("plan").exits_with(2);
    assert_eq!(node.filesystem_digest(), filesystem_digest, "a plan writes nothing");

    let moments = interrupt(0);
    let _ = node.site("apply").success();
    for (number, moment) in killed_run::select(&moments) {
        reset();
        let _ = interrupt(number);
        let _ = node.run(&["apply", killed_run::BUNDLE, "--allow-older"]).success();
        assert_eq!(node.site("plan").code, Some(0), "{moment}");
    }

    node.machine.shell(damage);
    assert_contains(&node.site("plan").exits_with(2), named);
    let _ = node.site("apply").exits_with(2);
    let _ = node.site("apply").success();
    let _ = node.site("plan").success();
}
