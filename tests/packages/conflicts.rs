//! Packages that conflict with each other, in one manifest. A package declared absent may be
//! removed in the transaction that installs another.

use testkit::machine::repositories::Manager;

use crate::packages::fixture::PackageTestMachine;

/// Returns a manifest with these packages, each as name and `ensure`.
fn packages(declared: &[(&str, &str)]) -> String {
    let package = |(name, ensure): &(&str, &str)| {
        format!(
            "resource \"package\" \"{name}\" {{\n  name   = \"{name}\"\n  ensure = \"{ensure}\"\n}}\n"
        )
    };
    declared.iter().map(package).collect()
}

/// Replaces a package with one that conflicts with it. Also replaces a mail agent while another
/// package depends on having one.
fn replaces(manager: Manager) {
    let node = PackageTestMachine::with_packages(
        manager,
        "demo 1.0, fights 1.0, exim 1.0, postfix 1.0, mailer 1.0",
    );
    node.converges(&packages(&[("demo", "present"), ("exim", "present"), ("mailer", "present")]));
    node.converges(&packages(&[
        ("exim", "absent"),
        ("postfix", "present"),
        ("demo", "absent"),
        ("fights", "present"),
    ]));
    for (name, is_there) in
        [("demo", false), ("fights", true), ("exim", false), ("postfix", true), ("mailer", true)]
    {
        assert_eq!(node.machine.has(&format!("/usr/share/{name}/version")), is_there, "{name}");
    }
}

#[test]
fn apt_replaces_packages() {
    replaces(Manager::Apt);
}

#[test]
fn dnf_replaces_packages() {
    replaces(Manager::Dnf);
}

#[test]
fn zypper_replaces_packages() {
    replaces(Manager::Zypper);
}

#[test]
fn pacman_replaces_packages() {
    replaces(Manager::Pacman);
}

#[test]
fn apk_replaces_packages() {
    replaces(Manager::Apk);
}

#[test]
fn undeclared_removal_is_refused() {
    let node = PackageTestMachine::with_packages(Manager::Apt, "exim 1.0, postfix 1.0, other 1.0");
    node.converges(&packages(&[("exim", "present"), ("other", "present")]));
    node.compile(&packages(&[("postfix", "present"), ("other", "absent")]), &[]);
    let applied = node.site("apply", &[]).exits_with(1);
    assert!(applied.stdout.contains("remove exim"), "{applied}");
    assert!(
        node.machine.has("/usr/share/exim/version")
            && !node.machine.has("/usr/share/other/version")
    );
}
