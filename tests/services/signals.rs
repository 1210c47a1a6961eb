//! Signals end a run early: resources in progress finish, no others start, and the run reports.

use testkit::machine::repositories::{self, Manager};

use crate::services::fixture::{ServiceTestMachine, assert_contains};

/// The unit of the Debian package.
const UNIT: &str = include_str!("../../xtask/package/runtime-apply.service");

/// A command that ends once `/var/go` exists, and one after it.
const SITE: &str = r#"
resource "exec" "slow" {
  shell   = "touch /var/began; until test -e /var/go; do sleep 0.05; done; touch /var/slow"
  creates = "/var/slow"
}

resource "exec" "next" {
  shell   = "touch /var/next"
  creates = "/var/next"
  meta { require = [exec.slow] }
}
"#;

const WAIT: &str = "until test -e /var/began; do sleep 0.05; done";

fn with_unit() -> ServiceTestMachine {
    let node = ServiceTestMachine::systemd();
    node.machine.write(
        "/etc/systemd/system/runtime-apply.service",
        UNIT.replace("/usr/bin/", "/run/machine/bin/"),
    );
    node.machine.shell("systemctl daemon-reload");
    node
}

#[test]
fn stopped_unit_finishes_resource() {
    let node = with_unit();
    node.machine.write("/etc/runtime/site.hcl", SITE);
    node.machine.shell(&format!(
        "systemctl start --no-block runtime-apply; {WAIT}; systemctl stop --no-block runtime-apply"
    ));
    node.machine.shell("until journalctl -q -u runtime-apply | grep -q 'interrupted:'; do sleep 0.05; done; touch /var/go");
    node.machine.shell("until journalctl -q -u runtime-apply | grep -q 'Deactivated successfully'; do sleep 0.05; done");
    assert!(node.machine.has("/var/slow") && !node.machine.has("/var/next"));
    let output = node.run(&["show"]);
    assert_contains(&output, "exec.slow updated");
    assert_contains(&output, "exec.next is blocked");
    let _ = node.run(&["apply", "/etc/runtime/site.hcl"]).success();
    assert!(node.machine.has("/var/next"));
}

#[test]
fn second_interrupt_ends_command() {
    let node = ServiceTestMachine::systemd();
    node.machine.write(
        "/root/site.hcl",
        SITE.replace("touch /var/began", "trap 'touch /var/asked; exit 1' TERM; touch /var/began"),
    );
    let script = format!(
        "runtime apply /root/site.hcl > /root/out 2>&1 & {WAIT}; kill -INT $!; sleep 0.3; test -e /var/asked && exit 9; kill -INT $!; wait $!"
    );
    let ended = node.machine.run(&["bash", "-c", &script]);
    assert_eq!(ended.code, Some(130), "{ended}{}", node.machine.read("/root/out"));
    assert!(node.machine.has("/var/asked") && !node.machine.has("/var/slow"));
    assert!(
        node.machine.read("/root/out").contains("apply: 1 failed"),
        "{}",
        node.machine.read("/root/out")
    );
}

#[test]
fn nohup_survives_hangup() {
    let node = ServiceTestMachine::systemd();
    node.machine.write("/root/site.hcl", SITE);
    let script = format!(
        "nohup runtime apply /root/site.hcl > /root/out 2>&1 & {WAIT}; kill -HUP $!; touch /var/go; wait $!"
    );
    let _ = node.machine.run(&["bash", "-c", &script]).success();
    assert!(node.machine.has("/var/next"), "{}", node.machine.read("/root/out"));
}

#[test]
fn stopped_service_leaves_package_manager_at_work() {
    let node = ServiceTestMachine::systemd();
    repositories::make_of(&node.machine, Manager::Apt, "chatty 1.0");
    node.machine
        .write("/root/site.hcl", "resource \"package\" \"chatty\" {\n  name = \"chatty\"\n}\n");
    // A unit without any settings: systemd signals all processes of the service.
    let unit = "[Service]\nType=oneshot\nExecStart=/run/machine/bin/runtime apply /root/site.hcl\nTimeoutStopSec=1ms\n";
    node.machine.write("/etc/systemd/system/own.service", unit);
    node.machine.shell("systemctl daemon-reload; systemctl start --no-block own");
    node.machine.shell("until pgrep -f chatty.postinst; do sleep 0.01; done; systemctl stop own");
    let _ = node.run(&["apply", "/root/site.hcl"]).success();
    assert_eq!(node.machine.shell("dpkg --audit; test -e /usr/share/chatty/done"), "");
}
