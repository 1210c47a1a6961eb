//! The type `upgrade`, with each package manager.

use testkit::machine::repositories::{self, Manager};

use super::fixture::PackageTestMachine;
use crate::services::fixture::{assert_contains, resource};

fn versions(node: &PackageTestMachine, names: &str) -> String {
    node.machine
        .shell(&format!("for name in {names}; do cat /usr/share/$name/version; done | xargs"))
        .trim()
        .to_owned()
}

#[test]
fn upgrade_leaves_out_excluded_and_pinned_packages() {
    for manager in [Manager::Apt, Manager::Dnf, Manager::Zypper, Manager::Pacman, Manager::Apk] {
        let node = PackageTestMachine::with_packages(
            manager,
            "demo 1.0, needs 1.0, other 1.0, dbus-broker 1.0",
        );
        let package = |name: &str| resource("package", name, &format!("name = \"{name}\""));
        node.converges(&["needs", "other", "dbus-broker"].map(package).concat());
        let newer = ["demo", "other", "dbus-broker"].map(|name| (name.to_owned(), "2.0"));
        repositories::stock(&node.machine, manager, &newer);
        node.compile(&resource("upgrade", "all", r#"exclude = ["oth*"]"#), &[]);
        let plan = node.site("plan", &["--detailed-exitcode"]).exits_with(2);
        for text in ["demo        = \"1.0", "-> \"2.0", "needs a reboot", "no undo"] {
            assert_contains(&plan, text);
        }
        node.converges(&resource("upgrade", "all", r#"exclude = ["oth*"]"#));
        assert_eq!(versions(&node, "demo other dbus-broker"), "2.0 1.0 2.0", "{manager:?}");
        if manager == Manager::Apk {
            assert!(!node.machine.read("/etc/apk/world").contains("demo"));
        }
        if manager == Manager::Apt {
            assert_eq!(node.machine.shell("apt-mark showauto demo"), "demo\n");
            node.compile(
                &(resource("upgrade", "all", "")
                    + &resource("package", "other", r#"name = "other"; version = "1.0""#)),
                &[],
            );
            let _ = node.site("apply", &["--detailed-exitcode"]).success();
        }
    }
}

#[test]
fn security_only_follows_repository_and_advisories() {
    let site = resource("upgrade", "all", "security_only = true; index_max_age = 0");
    let apt = "mkdir -p /srv/updates/dists/stable-security/main/binary-amd64; cd /srv/updates; cp /srv/repository/apt/demo_2.0.deb .
        apt-ftparchive packages . > dists/stable-security/main/binary-amd64/Packages
        echo 'deb [trusted=yes arch=amd64] file:/srv/updates stable-security main' >> /etc/apt/sources.list";
    let dnf = r#"cd /tmp; echo '<updates><update type="security" status="final"><id>A-1</id><title>a</title><pkglist><collection>
        <package name="demo" version="2.0" release="1" epoch="0" arch="noarch"/></collection></pkglist></update></updates>' > updateinfo.xml
        modifyrepo_c updateinfo.xml /srv/repository/rpm/repodata"#;
    for (manager, advisory) in [(Manager::Apt, apt), (Manager::Dnf, dnf)] {
        let node = PackageTestMachine::with_packages(manager, "demo 1.0, other 1.0");
        node.converges(
            &["demo", "other"]
                .map(|name| resource("package", name, &format!("name = \"{name}\"")))
                .concat(),
        );
        repositories::stock(
            &node.machine,
            manager,
            &["demo", "other"].map(|name| (name.to_owned(), "2.0")),
        );
        node.machine.shell(&format!("{advisory}\nsleep 1"));
        node.converges(&site);
        assert_eq!(versions(&node, "demo other"), "2.0 1.0", "{manager:?}");
    }
}
