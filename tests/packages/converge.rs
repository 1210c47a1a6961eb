//! Installation, upgrade, repair and removal with every provider.

use testkit::machine::repositories::Manager;

use crate::packages::fixture::PackageTestMachine;

/// Takes a package through its life: install with dependencies, converge, upgrade after an index
/// refresh, and remove.
fn life(manager: Manager) {
    let node = PackageTestMachine::new(manager);
    node.compile("resource \"package\" \"needs\" {\n  name = \"needs\"\n}\n", &[]);
    let before = node.filesystem_digest();
    let (plan, provider) = (
        node.site("plan", &["--detailed-exitcode", "-v"]).exits_with(2),
        format!("{manager:?}").to_lowercase(),
    );
    assert!(plan.stdout.contains(&format!(", provider {provider}\n")), "{plan}");
    assert_eq!(node.filesystem_digest(), before, "a plan changes nothing:\n{plan}");
    let _ = node.site("plan", &["--out", "/root/plan"]).success();
    node.machine.write(
        "/root/plan",
        node.machine.read("/root/plan").replace(&format!("\"{provider}\""), "\"other\""),
    );
    let output = node.site("apply", &["--plan", "/root/plan"]);
    assert!(output.stdout.contains("the saved plan has the provider `other`"), "{output}");
    let _ = node.site("apply", &[]).success();
    assert_eq!(node.machine.read("/usr/share/demo/version"), "1.0\n");
    let converged = node.site("plan", &["--detailed-exitcode"]).success();
    assert!(!converged.stdout.contains("would"), "{converged}");

    let latest = format!(
        "resource \"package\" \"demo\" {{\n  name   = \"demo\"\n  ensure = \"latest\"\n  {provider} {{\n    index_max_age = 60\n  }}\n}}\n"
    );
    node.offer();
    // Makes the package index older than `index_max_age`.
    node.machine.shell("find /var/lib/apt/lists /var/cache/dnf /var/cache/zypp /var/lib/pacman/sync /var/cache/apk -exec touch -d '2 days ago' {} + 2> /dev/null || true");
    node.compile(&latest, &[]);
    let _ = node.site("apply", &[]).success();
    assert_eq!(node.machine.read("/usr/share/demo/version"), "2.0\n");

    node.compile(
        "resource \"package\" \"needs\" {\n  name   = \"needs\"\n  ensure = \"absent\"\n}\n",
        &[],
    );
    let _ = node.site("apply", &[]).success();
    assert!(!node.machine.has("/usr/share/needs/version"));
    assert!(node.machine.has("/usr/share/demo/version"), "nothing else goes");
    let _ = node.site("plan", &["--detailed-exitcode"]).success();
}

#[test]
fn apt_installs_upgrades_and_removes() {
    life(Manager::Apt);
}

#[test]
fn dnf_installs_upgrades_and_removes() {
    life(Manager::Dnf);
}

#[test]
fn zypper_installs_upgrades_and_removes() {
    life(Manager::Zypper);
}

#[test]
fn pacman_installs_upgrades_and_removes() {
    life(Manager::Pacman);
}

#[test]
fn apk_installs_upgrades_and_removes() {
    life(Manager::Apk);
}

#[test]
fn manual_removal_and_unhold_are_repaired() {
    let node = PackageTestMachine::new(Manager::Apt);
    node.compile("resource \"package\" \"demo\" {\n  name    = \"demo\"\n  version = \"1.0\"\n  hold    = true\n}\n", &[]);
    let _ = node.site("apply", &[]).success();
    assert_eq!(node.machine.shell("apt-mark showhold"), "demo\n");
    node.machine.shell("apt-mark unhold demo; apt-get remove -qq -y demo");
    let plan = node.site("plan", &["-v"]).success();
    assert!(plan.stdout.contains("its configuration files remain"), "{plan}");
    let _ = node.site("apply", &[]).success();
    assert_eq!(
        node.machine.shell("apt-mark showhold; dpkg-query -W -f '${Version}' demo"),
        "demo\n1.0"
    );
}

#[test]
fn apt_installs_package_file_from_manifest() {
    let node = PackageTestMachine::new(Manager::Apt);
    node.machine.shell("cp /srv/repository/apt/other_1.0.deb /root/site/");
    let manifest = "resource \"package\" \"other\" {\n  name    = \"other\"\n  version = \"1.0\"\n  apt {\n    source = \"other_1.0.deb\"\n  }\n}\n";
    node.machine.shell("rm /etc/apt/sources.list; apt-get update -qq");
    node.compile(manifest, &[]);
    let _ = node.site("apply", &[]).success();
    assert_eq!(node.machine.read("/usr/share/other/version"), "1.0\n");
    let _ = node.site("plan", &["--detailed-exitcode"]).success();
}

#[test]
fn os_release_selects_provider() {
    let node = PackageTestMachine::new(Manager::Apk);
    node.machine.shell("rm -f /etc/os-release");
    node.machine.write("/etc/os-release", "ID=debian\n");
    node.compile("resource \"package\" \"demo\" {\n  name = \"demo\"\n}\n", &[]);
    for command in ["plan", "apply"] {
        let finished = node.site(command, &["-v"]).exits_with(1);
        let stdout = &finished.stdout;
        assert!(
            stdout.contains("package.demo failed") && stdout.contains("provider apt\n"),
            "{finished}"
        );
    }
}

#[test]
fn undeclared_package_is_removed() {
    let node = PackageTestMachine::new(Manager::Apt);
    let header = "manifest {\n  name    = \"site\"\n  removed = \"delete\"\n}\n";
    let files = ["a", "b"]
        .map(|name| format!("resource \"file\" \"{name}\" {{\n  path = \"/srv/{name}\"\n}}\n"))
        .concat();
    let package = "resource \"package\" \"needs\" {\n  name = \"needs\"\n  apt {\n    index_max_age = 60\n  }\n}\n";
    node.compile(&format!("{header}{files}{package}"), &[]);
    let _ = node.site("apply", &[]).success();
    assert!(node.machine.has("/usr/share/needs/version"));
    node.compile(&format!("{header}{files}"), &[]);
    let plan = node.site("plan", &["--detailed-exitcode"]).exits_with(2);
    assert!(plan.stdout.contains("package.needs"), "{plan}");
    let _ = node.site("apply", &[]).success();
    assert!(
        !node.machine.has("/usr/share/needs/version")
            && node.machine.has("/usr/share/demo/version")
    );
    let _ = node.site("plan", &["--detailed-exitcode"]).success();
}
