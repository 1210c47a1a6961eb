//! Runs killed at each journal entry, and the recovery by the next run.

use testkit::Ledger;
use testkit::machine::repositories::Manager;

use crate::packages::fixture::PackageTestMachine;
use crate::services::killed_run;

const SITE: &str = "resource \"package\" \"needs\" {\n  name = \"needs\"\n}\n\
                    resource \"package\" \"other\" {\n  name = \"other\"\n  hold = true\n}\n";

#[test]
fn next_run_installs_missing_after_kill() {
    let node = PackageTestMachine::with_program(Manager::Apt, killed_run::program());
    node.compile(SITE, &[]);
    let moments = killed_run::apply_until(&node.machine, 0);
    assert!(moments.iter().any(|moment| moment.ends_with("package.needs")), "{moments:?}");
    for (number, moment) in killed_run::select(&moments) {
        node.machine
            .shell("apt-mark unhold other; dpkg --purge demo needs other; rm -r /var/lib/runtime");
        let _ = killed_run::apply_until(&node.machine, number);
        let _ = node.site("apply", &[]).success();
        let installed = node
            .machine
            .shell("dpkg-query -W -f '${Package} ${db:Status-Abbrev}\\n' demo needs other");
        assert_eq!(installed, "demo ii \nneeds ii \nother hi \n", "{moment}");
        Ledger::read(&node.machine.path("/var/lib/runtime")).assert_settled();
        let _ = node.site("apply", &["--detailed-exitcode"]).success();
    }
}
