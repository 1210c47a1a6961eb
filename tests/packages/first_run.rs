//! First runs on a new machine. The package index may be missing, recent, or without a repository
//! that the manifest adds.

use testkit::machine::repositories::{self, Manager};

use crate::packages::fixture::PackageTestMachine;

/// Returns a manifest with one package.
fn present(name: &str) -> String {
    format!("resource \"package\" \"{name}\" {{\n  name = \"{name}\"\n}}\n")
}

#[test]
fn server_installs_beside_its_dependency() {
    let node = PackageTestMachine::new(Manager::Apt);
    repositories::offer_servers(&node.machine);
    node.converges(&(present("openssh-server") + &present("openssh-client")));
    assert_eq!(
        node.machine.shell("apt-mark showmanual openssh-server openssh-client"),
        "openssh-client\nopenssh-server\n"
    );
}

#[test]
fn missing_index_is_fetched() {
    let node = PackageTestMachine::new(Manager::Apt);
    node.machine.shell("rm -r /var/lib/apt/lists/*");
    let aged = "resource \"package\" \"demo\" {\n  name = \"demo\"\n  apt {\n    index_max_age = 86400\n  }\n}\n";
    node.converges(&(present("other") + aged));
}

/// Has no order: the packages wait until their repository exists.
const DOCKER: &str = r#"
resource "repository" "docker" {
  name = "docker"
  url  = "file:/srv/repository/apt"
  key  = "docker.asc"
}

resource "package" "engine" {
  name    = "docker-ce"
  version = "27.0"
}
"#;

const SIGN: &str = "\
    cd /srv/repository/apt; rm /etc/apt/sources.list; \
    gpg --batch --quiet --passphrase '' --quick-generate-key docker; \
    gpg --batch --quiet --clearsign --output InRelease Release; \
    gpg --armor --export docker > /root/site/docker.asc";

#[test]
fn package_installs_from_declared_repository() {
    let more = ["docker-ce-cli", "containerd.io", "docker-buildx-plugin", "docker-compose-plugin"];
    let offered: Vec<String> = more.iter().map(|name| format!("{name} 27.0")).collect();
    let node = PackageTestMachine::with_packages(
        Manager::Apt,
        &format!("docker-ce 27.0, {}", offered.join(", ")),
    );
    node.machine.shell(SIGN);
    // This makes the distribution's own index recent.
    repositories::offer_servers(&node.machine);
    let package = |name: &&str| present(name).replacen(name, &name.replace('.', "-"), 1);
    let manifest = DOCKER.to_owned() + &more.iter().map(package).collect::<String>();
    node.compile(&manifest, &[]);
    let plan = node.site("plan", &["--detailed-exitcode"]).exits_with(2);
    assert!(plan.stdout.contains("the package index is fetched first"), "{plan}");
    node.converges(&manifest);
}

#[test]
fn misspelt_name_gets_suggestion() {
    let node = PackageTestMachine::new(Manager::Apt);
    repositories::offer_servers(&node.machine);
    node.compile("resource \"package\" \"web\" {\n  name = \"ngnix\"\n  apt {\n    index_max_age = 86400\n  }\n}\n", &[]);
    let applied = node.site("apply", &[]).exits_with(1);
    assert!(applied.stdout.contains("no repository offers `ngnix`"), "{applied}");
    assert!(applied.stdout.contains("did you mean `nginx`?"), "{applied}");
}

#[test]
fn declared_dependency_survives_autoremove() {
    let node = PackageTestMachine::new(Manager::Apt);
    node.machine.shell("apt-get install -qq -y needs");
    node.converges(&present("demo"));
    node.machine.shell("apt-get purge -qq -y needs; apt-get autoremove -qq -y");
    assert!(node.machine.has("/usr/share/demo/version"));
}

#[test]
fn half_configured_package_is_repaired() {
    let node = PackageTestMachine::with_packages(Manager::Apt, "picky 1.0, demo 1.0");
    node.compile(&present("picky"), &[]);
    let _ = node.site("apply", &[]).exits_with(1);
    let cause = "resource \"file\" \"cause\" {\n  path = \"/etc/picky/allowed\"\n  content = \"\"\n  meta {\n    before = [package.picky]\n  }\n}\n";
    node.converges(&(present("picky") + cause));
    assert_eq!(node.machine.shell("dpkg-query -W -f '${db:Status-Abbrev}' picky"), "ii ");
}

/// Signs the packages, and removes the repository that the machine already knows.
const SIGN_RPMS: &str = "\
    gpg --batch --quiet --passphrase '' --quick-generate-key tests; \
    gpg --armor --export tests > /root/site/tests.asc; \
    rpmsign --define '__gpg /usr/bin/gpg' --define '_gpg_name tests' --addsign /srv/repository/rpm/*/*.rpm >/dev/null; \
    createrepo_c -q /srv/repository/rpm; \
    gpg --batch --quiet --armor --detach-sign /srv/repository/rpm/repodata/repomd.xml; \
    gpg --armor --export tests > /srv/repository/rpm/repodata/repomd.xml.key; \
    rm /etc/yum.repos.d/local.repo /etc/zypp/repos.d/local.repo";

const SIGNED: &str = r#"
resource "repository" "tests" {
  name = "tests"
  url  = "file:///srv/repository/rpm"
  key  = "tests.asc"
}
"#;

#[test]
fn dnf_installs_from_declared_repository() {
    installs_signed_package(Manager::Dnf);
}

#[test]
fn zypper_installs_from_declared_repository() {
    installs_signed_package(Manager::Zypper);
}

#[track_caller]
fn installs_signed_package(manager: Manager) {
    let node = PackageTestMachine::new(manager);
    node.machine.shell(SIGN_RPMS);
    node.converges(&(SIGNED.to_owned() + &present("demo")));
    assert!(node.machine.has("/usr/share/demo/version"));
}

#[test]
fn apk_installs_from_declared_repository() {
    let node = PackageTestMachine::new(Manager::Apk);
    node.machine.shell("rm /etc/apk/repositories");
    let local = "resource \"repository\" \"local\" {\n  name = \"local\"\n  url = \"file:///srv/repository/apk/x86_64/Packages.adb\"\n}\n";
    node.converges(&(local.to_owned() + &present("demo")));
    assert!(node.machine.has("/usr/share/demo/version"));
}

/// Signs the packages, removes the known repository, and prints the fingerprint of the key.
const SIGN_FOR_PACMAN: &str = "\
    cd /srv/repository/pacman; \
    gpg --batch --quiet --passphrase '' --quick-generate-key tests; \
    gpg --armor --export tests > /root/site/tests.asc; \
    for file in *.zst; do gpg --batch --quiet --detach-sign $file; done; \
    sed -i '/tests/,$d' /etc/pacman.conf; rm /var/lib/pacman/sync/*; \
    gpg --with-colons --list-keys tests | grep -m 1 ^fpr | cut -d : -f 10";

#[test]
fn pacman_installs_from_declared_repository() {
    let node = PackageTestMachine::new(Manager::Pacman);
    let site =
        "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n".to_owned() + &present("demo");
    let manifest = |fingerprint: &str| {
        let repository = SIGNED
            .replace("rpm\"", &format!("pacman\"\n  fingerprints = [\"{}\"]", fingerprint.trim()));
        format!("{site}{repository}")
    };
    let fingerprint = node.machine.shell(SIGN_FOR_PACMAN);
    let before = node.machine.read("/etc/pacman.conf");
    node.compile(&manifest(&"0".repeat(40)), &[]);
    let output = node.site("apply", &[]).exits_with(1);
    assert!(
        output.stdout.contains(&format!("must list the keys in `key`: {fingerprint}")),
        "{output}"
    );
    assert_eq!(node.machine.read("/etc/pacman.conf"), before);

    node.converges(&manifest(&fingerprint));
    assert!(node.machine.shell("pacman -Qi demo | grep ^Validated").contains("Signature"));
    node.machine.shell("sed -i s/Required/Never/ /etc/pacman.conf");
    node.converges(&manifest(&fingerprint));
    node.compile(&site, &[]);
    let _ = node.site("apply", &["--allow-removals"]).success();
    assert_eq!(node.machine.read("/etc/pacman.conf"), before);
    assert!(!node.machine.has("/etc/pacman.d/tests.asc"));

    node.machine.write(
        "/etc/pacman.conf",
        format!("{before}[tests]\nServer = file:///srv/repository/pacman\n"),
    );
    node.compile(&manifest(&fingerprint), &[]);
    let output = node.site("apply", &[]).exits_with(1);
    assert!(output.stdout.contains("has a section `[tests]` that no run has written"), "{output}");
}
