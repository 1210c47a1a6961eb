//! Runs that only repeat traces, with packages, services and kernel parameters of a real system.

use crate::services::lost::BUNDLE;
use crate::services::on::{On, says};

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
    let on = On::systemd();
    let _ = on.converges(SITE);
    // A unit reports its age for five seconds.
    on.machine.shell("sleep 5");
    let _ = on.site("apply").success();
    let changes = [
        ("sysctl.router", "sysctl -w net.ipv4.ip_forward=0", "sysctl -w net.ipv4.ip_forward=1"),
        ("package.zstd", "cp /var/lib/dpkg/status /root; dpkg -P --force-depends zstd", "cp /root/status /var/lib/dpkg"),
        ("service.logins", "systemctl stop systemd-user-sessions", "true"),
    ];
    for (resource, change, undo) in changes {
        let plan = on.run(&["plan", BUNDLE, "-vv"]).success();
        assert!(plan.stderr.contains("the catalog is not loaded"), "{plan}");
        // Without `-v`, a plan omits unchanged resources.
        assert!(!on.run(&["plan", BUNDLE]).stdout.contains(resource));
        on.machine.shell(change);
        says(&on.run(&["plan", BUNDLE]), resource);
        on.machine.shell(undo);
    }
}
