//! Installation, upgrade, repair and removal with every provider.

use testkit::machine::repositories::Manager;

use crate::packages::on::On;

/// Takes a package through its life: install with dependencies, converge, upgrade after an index
/// refresh, and remove.
fn life(manager: Manager) {
    let on = On::new(manager);
    on.compile("resource \"package\" \"needs\" {\n  name = \"needs\"\n}\n", &[]);
    let before = on.everything();
    let (plan, provider) = (on.site("plan", &["--detailed-exitcode"]).exits_with(2), format!("{manager:?}").to_lowercase());
    assert!(plan.stdout.contains(&format!("package.needs will be created by {provider}")), "{plan}");
    assert_eq!(on.everything(), before, "a plan changes nothing:\n{plan}");
    let _ = on.site("plan", &["--out", "/root/plan"]).success();
    on.machine.write("/root/plan", on.machine.read("/root/plan").replace(&format!("\"{provider}\""), "\"other\""));
    let refused = on.site("apply", &["--plan", "/root/plan"]);
    assert!(refused.stdout.contains("the saved plan has the provider `other`"), "{refused}");
    let _ = on.site("apply", &[]).success();
    assert_eq!(on.machine.read("/usr/share/demo/version"), "1.0\n");
    let converged = on.site("plan", &["--detailed-exitcode"]).success();
    assert!(!converged.stdout.contains("would"), "{converged}");

    let latest = format!(
        "resource \"package\" \"demo\" {{\n  name   = \"demo\"\n  ensure = \"latest\"\n  {provider} {{\n    index_max_age = 60\n  }}\n}}\n"
    );
    on.offer();
    // Makes the package index older than `index_max_age`.
    on.machine.shell("find /var/lib/apt/lists /var/cache/dnf /var/cache/zypp /var/lib/pacman/sync /var/cache/apk -exec touch -d '2 days ago' {} + 2> /dev/null || true");
    on.compile(&latest, &[]);
    let _ = on.site("apply", &[]).success();
    assert_eq!(on.machine.read("/usr/share/demo/version"), "2.0\n");

    on.compile("resource \"package\" \"needs\" {\n  name   = \"needs\"\n  ensure = \"absent\"\n}\n", &[]);
    let _ = on.site("apply", &[]).success();
    assert!(!on.machine.has("/usr/share/needs/version"));
    assert!(on.machine.has("/usr/share/demo/version"), "nothing else goes");
    let _ = on.site("plan", &["--detailed-exitcode"]).success();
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
    let on = On::new(Manager::Apt);
    on.compile("resource \"package\" \"demo\" {\n  name    = \"demo\"\n  version = \"1.0\"\n  hold    = true\n}\n", &[]);
    let _ = on.site("apply", &[]).success();
    assert_eq!(on.machine.shell("apt-mark showhold"), "demo\n");
    on.machine.shell("apt-mark unhold demo; apt-get remove -qq -y demo");
    let plan = on.site("plan", &["-v"]).success();
    assert!(plan.stdout.contains("its configuration files remain"), "{plan}");
    let _ = on.site("apply", &[]).success();
    assert_eq!(on.machine.shell("apt-mark showhold; dpkg-query -W -f '${Version}' demo"), "demo\n1.0");
}

#[test]
fn apt_installs_package_file_from_manifest() {
    let on = On::new(Manager::Apt);
    on.machine.shell("cp /srv/repository/apt/other_1.0.deb /root/site/");
    let manifest = "resource \"package\" \"other\" {\n  name    = \"other\"\n  version = \"1.0\"\n  apt {\n    source = \"other_1.0.deb\"\n  }\n}\n";
    on.machine.shell("rm /etc/apt/sources.list; apt-get update -qq");
    on.compile(manifest, &[]);
    let _ = on.site("apply", &[]).success();
    assert_eq!(on.machine.read("/usr/share/other/version"), "1.0\n");
    let _ = on.site("plan", &["--detailed-exitcode"]).success();
}

#[test]
fn os_release_selects_provider() {
    let on = On::new(Manager::Apk);
    on.machine.shell("rm -f /etc/os-release");
    on.machine.write("/etc/os-release", "ID=debian\n");
    on.compile("resource \"package\" \"demo\" {\n  name = \"demo\"\n}\n", &[]);
    for command in ["plan", "apply"] {
        let finished = on.site(command, &["-v"]).exits_with(1);
        let stdout = &finished.stdout;
        assert!(stdout.contains("package.demo failed") && stdout.contains("provider apt\n"), "{finished}");
    }
}

#[test]
fn undeclared_package_is_removed() {
    let on = On::new(Manager::Apt);
    let header = "manifest {\n  name    = \"site\"\n  removed = \"delete\"\n}\n";
    let files = ["a", "b"].map(|name| format!("resource \"file\" \"{name}\" {{\n  path = \"/srv/{name}\"\n}}\n")).concat();
    let package = "resource \"package\" \"needs\" {\n  name = \"needs\"\n  apt {\n    index_max_age = 60\n  }\n}\n";
    on.compile(&format!("{header}{files}{package}"), &[]);
    let _ = on.site("apply", &[]).success();
    assert!(on.machine.has("/usr/share/needs/version"));
    on.compile(&format!("{header}{files}"), &[]);
    let plan = on.site("plan", &["--detailed-exitcode"]).exits_with(2);
    assert!(plan.stdout.contains("package.needs"), "{plan}");
    let _ = on.site("apply", &[]).success();
    assert!(!on.machine.has("/usr/share/needs/version") && on.machine.has("/usr/share/demo/version"));
    let _ = on.site("plan", &["--detailed-exitcode"]).success();
}
