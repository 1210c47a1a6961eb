//! Number of times that a run reads the package database: once, and again after a change.

use testkit::machine::MachineOutput;
use testkit::machine::repositories::Manager;

use crate::packages::fixture::PackageTestMachine;

const THREE: &str = "resource \"package\" \"demo\" {\n  name = \"demo\"\n}\n\
                     resource \"package\" \"needs\" {\n  name = \"needs\"\n}\n\
                     resource \"package\" \"other\" {\n  name = \"other\"\n}\n";

/// Counts in the `-vv` log how often installed packages and available versions were read.
fn reads(finished: &MachineOutput) -> (usize, usize) {
    let ended = || {
        finished.stderr.lines().filter(|line| line.contains("a package manager's program ended"))
    };
    let times = |program: &str| {
        ended().filter(|line| line.contains(&format!("program=\"{program}\""))).count()
    };
    (times("dpkg-query"), times("apt-cache"))
}

#[test]
fn package_reads_are_cached_until_change() {
    let node = PackageTestMachine::new(Manager::Apt);
    let run = |command: &str| reads(&node.site(command, &["-vv", "--set=parallelism=1"]).success());
    node.compile(THREE, &[]);
    assert_eq!(run("plan"), (1, 1), "with no package installed");
    run("apply");
    assert_eq!((run("plan"), run("apply")), ((1, 0), (1, 0)), "with all packages installed");
    node.compile(&THREE.replace("\"\n}", "\"\n  ensure = \"latest\"\n}"), &[]);
    assert_eq!((run("plan"), run("apply")), ((1, 1), (1, 1)));

    node.compile(THREE, &[]);
    node.machine.shell("apt-get remove -qq -y other");
    // The four reads: the check of all three packages, before and after the transaction, and the
    // verification, which ignores the cache.
    assert_eq!(run("apply"), (4, 1));
}
