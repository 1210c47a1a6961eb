//! Objects that the next version of a manifest no longer declares.

use crate::services::fixture::ServiceTestMachine;

const HEADER: &str = "manifest {\n  name    = \"site\"\n  removed = \"delete\"\n}\n";

const KEPT: &str = r#"
resource "file" "motd" {
  path = "/etc/motd"
}

resource "file" "issue" {
  path = "/etc/issue"
}

resource "group" "staff" {
  name = "site"
}

resource "file" "site" {
  path   = "/srv/site"
  ensure = "directory"
}
"#;

const DROPPED: &str = r#"
resource "user" "backup" {
  name        = "nightly"
  home        = "/srv/nightly"
  manage_home = true
}

resource "file" "sudoers" {
  path    = "/etc/sudoers.d/nightly"
  content = "${user.backup.name} ALL=(root) NOPASSWD: /usr/bin/true\n"
  mode    = "0440"
  parents = true
}

resource "file" "job" {
  path    = "/etc/cron.d/nightly"
  content = "0 3 * * * ${user.backup.name} /usr/bin/true\n"
  parents = true
}

resource "ssh_key" "nightly" {
  user = user.backup.name
  path = "${file.site.path}/keys"
  keys = ["ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFs alice"]
}
"#;

#[test]
fn dropped_objects_go_and_return() {
    let node = ServiceTestMachine::systemd();
    let [with, without] = [format!("{HEADER}{KEPT}{DROPPED}"), format!("{HEADER}{KEPT}")];
    let exists = || {
        let user = node.machine.shell("getent passwd nightly || true").contains("/srv/nightly");
        (user, node.machine.has("/etc/sudoers.d/nightly"), node.machine.has("/etc/cron.d/nightly"))
    };
    for _ in 0..2 {
        let _ = node.converges_with_revoked_access(&with);
        assert_eq!(exists(), (true, true, true));
        assert!(node.machine.read("/srv/site/keys").contains("alice"));
        let removed = node.converges(&without).to_string();
        assert_eq!(exists(), (false, false, false), "{removed}");
        assert!(!node.machine.has("/srv/site/keys"), "{removed}");
    }
}
