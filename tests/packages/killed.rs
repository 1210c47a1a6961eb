//! Runs that end while the script of a package prints. The package manager finishes, and the next
//! run needs no help.

use testkit::cases;
use testkit::machine::repositories::Manager;

use crate::packages::fixture::PackageTestMachine;

const SITE: &str = "resource \"package\" \"chatty\" {\n  name = \"chatty\"\n}\n";

/// Number of moments at which each test ends a run.
const MOMENTS: u32 = 20;

/// Milliseconds between two moments. The last one is after the end of the installation.
const STEP: u32 = 60;

fn fresh() -> PackageTestMachine {
    let node = PackageTestMachine::with_packages(Manager::Apt, "chatty 1.0");
    node.compile(SITE, &[]);
    node
}

/// Checks that the next run completes the installation, and removes the package.
#[track_caller]
fn next_run_completes(node: &PackageTestMachine, moment: u32, ended: &str) {
    let next = node.site("apply", &[]);
    assert_eq!(next.code, Some(0), "after {moment} ms: {ended}\n{next}");
    assert_eq!(
        node.machine.shell("dpkg --audit; test -e /usr/share/chatty/done"),
        "",
        "after {moment} ms: {ended}"
    );
    node.machine.shell("apt-get purge -qq -y chatty");
}

/// Ends runs with this signal.
fn ends_with(signal: &str) {
    let node = fresh();
    for moment in cases::every_nth(3, 1..=MOMENTS).map(|number| number * STEP) {
        let script = format!(
            "runtime apply /root/site/site.wasm.tar 2>&1 | tail -n 20 & sleep {}.{:03}; pkill -{signal} -x runtime; wait",
            moment / 1000,
            moment % 1000
        );
        let ended = node.machine.run(&["bash", "-c", &script]).stdout;
        next_run_completes(&node, moment, &ended);
    }
}

#[test]
fn packages_survive_kill() {
    ends_with("KILL");
}

#[test]
fn packages_survive_hangup() {
    ends_with("HUP");
}

#[test]
fn packages_survive_termination() {
    ends_with("TERM");
}

#[test]
fn packages_survive_deadline() {
    let node = fresh();
    let mut codes = Vec::new();
    for moment in (1..=MOMENTS).map(|number| number * STEP) {
        let site = SITE.replace("}\n", &format!("  meta {{ timeout = \"{moment}ms\" }}\n}}\n"));
        node.machine.write("/root/short.hcl", site);
        let ended = node.run(&["apply", "/root/short.hcl"]);
        codes.extend(ended.code);
        next_run_completes(&node, moment, &ended.to_string());
    }
    assert!(codes.contains(&5), "no kill interrupted the package manager: {codes:?}");
}
