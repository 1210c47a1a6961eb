//! Runs that repeat traces, with packages, services and kernel parameters of a real system.

use crate::services::fixture::{ServiceTestMachine, assert_contains};
use crate::services::killed_run::BUNDLE;

const SITE: &str = r#"
resource "package" "zstd" {
  name = "zstd"
}

resource "service" "logins" {
  name   = "systemd-user-sessions"
  ensure = "running"
}

resource "sysctl" "router" {
  name   = "60-router"
  values = { "net.ipv4.ip_forward" = 1 }
}
"#;

#[test]
fn repeated_run_finds_each_change() {
    let node = ServiceTestMachine::systemd();
    let _ = node.converges(SITE);
    // A unit reports its age for five seconds.
    node.machine.shell("sleep 5");
    let _ = node.site("apply").success();
    let changes = [
        ("sysctl.router", "sysctl -w net.ipv4.ip_forward=0", "sysctl -w net.ipv4.ip_forward=1"),
        (
            "package.zstd",
            "cp /var/lib/dpkg/status /root; dpkg -P --force-depends zstd",
            "cp /root/status /var/lib/dpkg",
        ),
        ("service.logins", "systemctl stop systemd-user-sessions", "true"),
    ];
    for (resource, change, undo) in changes {
        // Without `-v`, a plan omits unchanged resources.
        assert!(!node.run(&["plan", BUNDLE]).success().stdout.contains(resource));
        node.machine.shell(change);
        assert_contains(&node.run(&["plan", BUNDLE]), resource);
        node.machine.shell(undo);
    }
}

#[test]
fn repeated_run_asks_guards_and_readers_again() {
    let node = ServiceTestMachine::without_init_with("openssh-server");
    let _ = node.converges(
        r#"
resource "exec" "flag" {
  command = ["/usr/bin/touch", "/srv/flag"]
  unless  = ["/usr/bin/test", "-e", "/srv/flag"]
}

resource "setting" "sshd" {
  path   = "/etc/ssh/sshd_config"
  values = { PasswordAuthentication = "no" }
}
"#,
    );
    let _ = node.site("apply").success();
    let drop_in = "/etc/ssh/sshd_config.d/10-cloud.conf";
    let changes = [
        ("exec.flag", "rm /srv/flag".to_owned(), "touch /srv/flag".to_owned()),
        (
            "setting.sshd",
            format!("echo PasswordAuthentication yes > {drop_in}"),
            format!("rm {drop_in}"),
        ),
    ];
    for (resource, change, undo) in changes {
        // Without `-v`, a plan omits unchanged resources.
        assert!(!node.run(&["plan", BUNDLE]).success().stdout.contains(resource));
        node.machine.shell(&change);
        assert_contains(&node.run(&["plan", BUNDLE]), resource);
        node.machine.shell(&undo);
    }
}
