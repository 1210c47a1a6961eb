//! Runs that only repeat traces, with packages, services and kernel parameters of a real system.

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
        let plan = node.run(&["plan", BUNDLE, "-vv"]).success();
        assert!(plan.stderr.contains("the catalog is not loaded"), "{plan}");
        // Without `-v`, a plan omits unchanged resources.
        assert!(!node.run(&["plan", BUNDLE]).stdout.contains(resource));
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
        let plan = node.run(&["plan", BUNDLE, "-vv"]).success();
        assert!(plan.stderr.contains("the catalog is not loaded"), "{plan}");
        node.machine.shell(&change);
        assert_contains(&node.run(&["plan", BUNDLE]), resource);
        node.machine.shell(&undo);
    }
}

#[test]
fn value_that_becomes_sensitive_leaves_the_traces() {
    let node = ServiceTestMachine::without_init();
    for (is_sensitive, count) in [(false, "1\n"), (true, "0\n")] {
        let _ = node.manifest("apply", &format!(
            "variable \"word\" {{\n  default = \"hunter2\"\n  sensitive = {is_sensitive}\n}}\n\
             resource \"exec\" \"a\" {{\n  command = [\"/bin/true\"]\n  unless = [\"/usr/bin/test\", \"-n\", var.word]\n}}\n"
        )).success();
        let _ = node.run(&["apply", "/root/site/site.hcl"]).success();
        assert_eq!(
            node.machine.shell("grep -l hunter2 /var/lib/runtime/traces-site | wc -l"),
            count
        );
    }
}
