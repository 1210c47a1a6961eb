//! Signals end a run early: resources in progress finish, no others start, and the run reports.

use testkit::machine::repositories::{self, Manager};

use crate::services::on::{On, says};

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

fn with_unit() -> On {
    let on = On::systemd();
    on.machine.write("/etc/systemd/system/runtime-apply.service", UNIT.replace("/usr/bin/", "/run/machine/bin/"));
    on.machine.shell("systemctl daemon-reload");
    on
}

#[test]
fn stopped_unit_finishes_resource() {
    let on = with_unit();
    on.machine.write("/etc/runtime/site.hcl", SITE);
    on.machine.shell(&format!("systemctl start --no-block runtime-apply; {WAIT}; systemctl stop --no-block runtime-apply"));
    on.machine.shell("until journalctl -q -u runtime-apply | grep -q 'interrupted:'; do sleep 0.05; done; touch /var/go");
    on.machine.shell("until journalctl -q -u runtime-apply | grep -q 'Deactivated successfully'; do sleep 0.05; done");
    assert!(on.machine.has("/var/slow") && !on.machine.has("/var/next"));
    let shown = on.run(&["show"]);
    says(&shown, "exec.slow updated");
    says(&shown, "exec.next was not reached");
    let _ = on.run(&["apply", "/etc/runtime/site.hcl"]).success();
    assert!(on.machine.has("/var/next"));
}

#[test]
fn second_interrupt_ends_command() {
    let on = On::systemd();
    on.machine
        .write("/root/site.hcl", SITE.replace("touch /var/began", "trap 'touch /var/asked; exit 1' TERM; touch /var/began"));
    let script = format!(
        "runtime apply /root/site.hcl > /root/out 2>&1 & {WAIT}; kill -INT $!; sleep 0.3; test -e /var/asked && exit 9; kill -INT $!; wait $!"
    );
    let ended = on.machine.run(&["bash", "-c", &script]);
    assert_eq!(ended.code, Some(130), "{ended}{}", on.machine.read("/root/out"));
    assert!(on.machine.has("/var/asked") && !on.machine.has("/var/slow"));
    assert!(on.machine.read("/root/out").contains("apply: no changes, 1 failed"), "{}", on.machine.read("/root/out"));
}

#[test]
fn nohup_survives_hangup() {
    let on = On::systemd();
    on.machine.write("/root/site.hcl", SITE);
    let script = format!("nohup runtime apply /root/site.hcl > /root/out 2>&1 & {WAIT}; kill -HUP $!; touch /var/go; wait $!");
    let _ = on.machine.run(&["bash", "-c", &script]).success();
    assert!(on.machine.has("/var/next"), "{}", on.machine.read("/root/out"));
}

#[test]
fn stopped_service_leaves_package_manager_at_work() {
    let on = On::systemd();
    repositories::make_of(&on.machine, Manager::Apt, "chatty 1.0");
    on.machine.write("/root/site.hcl", "resource \"package\" \"chatty\" {\n  name = \"chatty\"\n}\n");
    // A unit without any settings: systemd signals all processes of the service.
    let unit = "[Service]\nType=oneshot\nExecStart=/run/machine/bin/runtime apply /root/site.hcl\nTimeoutStopSec=1ms\n";
    on.machine.write("/etc/systemd/system/own.service", unit);
    on.machine.shell("systemctl daemon-reload; systemctl start --no-block own");
    on.machine.shell("until pgrep -f chatty.postinst; do sleep 0.01; done; systemctl stop own");
    let _ = on.run(&["apply", "/root/site.hcl"]).success();
    assert_eq!(on.machine.shell("dpkg --audit; test -e /usr/share/chatty/done"), "");
}
