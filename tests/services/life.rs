//! Checks that every resource type must pass on a real system.

use crate::services::lost;
use crate::services::on::{On, says};

pub const SITE: &str = "manifest {\n  name    = \"site\"\n  removed = \"delete\"\n}\n";

/// Returns the digest or target of each settings file that is not empty.
fn settings(on: &On) -> String {
    on.machine.shell(
        "find /etc /root/.ssh -xdev -path /etc/runtime -prune -o -type f -size +0 -exec sha256sum {} + -o -type l -printf '%p %l\\n' \
         2> /dev/null | sort -k 2",
    )
}

/// Checks the whole life of a resource: a plan writes nothing, and an interrupted run converges in the next
/// one. An apply repairs the damage that a command does, and the plan names it. Without its declaration, the
/// object is removed.
#[track_caller]
pub fn is_managed(resource: &str, damage: &str, named: &str) {
    let on = On::with_program(lost::program());
    let interrupt = |moment: usize| lost::apply_until(&on.machine, moment);
    live(&on, resource, damage, named, interrupt);
}

/// Does the same as [`is_managed`] for a type that runs programs, which [`lost`] cannot do.
#[track_caller]
pub fn is_managed_with_programs(resource: &str, damage: &str, named: &str) {
    let on = On::systemd();
    let interrupt = |moment: usize| {
        // 0 is the whole run.
        let limit = if moment == 0 { 60_000 } else { moment * 40 };
        let command = format!("timeout -s KILL {}.{:03} runtime apply {} || true", limit / 1_000, limit % 1_000, lost::BUNDLE);
        on.machine.shell(&command);
        (1..=8).map(|moment| format!("{} ms", moment * 40)).collect()
    };
    live(&on, resource, damage, named, interrupt);
}

#[track_caller]
pub fn live(on: &On, resource: &str, damage: &str, named: &str, interrupt: impl Fn(usize) -> Vec<String>) {
    let (before, declared) = (settings(on), format!("{SITE}{resource}"));
    let remove = || {
        on.compile(SITE);
        let _ = on.run(&["apply", lost::BUNDLE, "--allow-removals"]).success();
        assert_eq!(settings(on), before, "removal restores all files");
        on.compile(&declared);
    };

    on.compile(&declared);
    survives(on, damage, named, interrupt, remove);
    remove();
}

/// Checks the compiled manifest like [`is_managed`], without the removal. `reset` undoes an apply.
#[track_caller]
pub fn survives(on: &On, damage: &str, named: &str, interrupt: impl Fn(usize) -> Vec<String>, reset: impl Fn()) {
    let everything = on.everything();
    let _ = on.site("plan").exits_with(2);
    assert_eq!(on.everything(), everything, "a plan writes nothing");

    let moments = interrupt(0);
    let _ = on.site("apply").success();
    for moment in 1..=moments.len() {
        reset();
        let _ = interrupt(moment);
        let _ = on.run(&["apply", lost::BUNDLE]).success();
        assert_eq!(on.site("plan").code, Some(0), "{}", moments[moment - 1]);
    }

    on.machine.shell(damage);
    says(&on.site("plan").exits_with(2), named);
    let _ = on.site("apply").exits_with(2);
    let _ = on.site("apply").success();
    let _ = on.site("plan").success();
}
