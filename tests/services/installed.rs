//! Services whose package is installed in the same run.

use crate::services::fixture::{ServiceTestMachine, assert_contains};

/// The package starts the unit `ssh.service` and gives it the alias `sshd.service`.
const SSH: &str = r#"
resource "package" "ssh" {
  name = "openssh-server"
}

resource "file" "hardening" {
  path    = "/etc/ssh/sshd_config.d/hardening.conf"
  content = "PermitRootLogin no\n"
  meta {
    require = [package.ssh]
    notify  = [service.ssh]
  }
}

resource "service" "ssh" {
  name    = "ssh"
  ensure  = "running"
  enabled = true
  meta { require = [package.ssh] }
}
"#;

const SSHD: &str = r#"
resource "service" "sshd" {
  name   = "sshd"
  ensure = "running"
  meta { require = [package.ssh] }
}
"#;

impl ServiceTestMachine {
    fn ssh_starts(&self) -> usize {
        let log = self.machine.shell("journalctl -q -u ssh -o cat | grep -c '^Started ' || true");
        log.trim().parse().expect("a number")
    }
}

#[test]
fn service_of_new_package_restarts_once() {
    let node = ServiceTestMachine::with_repository();
    node.converges(SSH);
    assert_eq!(
        node.ssh_starts(),
        2,
        "the package starts it, and the new configuration restarts it"
    );
    assert_eq!(node.states("ssh"), "active enabled");
    let _ = node.site("apply").success();
    node.converges(&SSH.replace("PermitRootLogin no", "PermitRootLogin yes"));
    assert_eq!(node.ssh_starts(), 3);
}

#[test]
fn alias_of_new_service_conflicts() {
    let node = ServiceTestMachine::with_repository();
    node.compile(&format!("{SSH}{SSHD}"));
    let output = node.site("apply").exits_with(1);
    assert_contains(
        &output,
        "`service.ssh` of `site` cannot claim unit `sshd.service`: already claimed by `service.sshd` of `site`",
    );
    assert_contains(&node.site("apply").exits_with(4), "`sshd.service`");
}
