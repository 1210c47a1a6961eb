//! Services of systemd: convergence, repair and rejected declarations.

use crate::services::fixture::{ServiceTestMachine, assert_contains};

const LONG: &str = "ExecStart=/bin/sleep infinity";

fn demo(lines: &str) -> String {
    format!("resource \"service\" \"demo\" {{\n  name = \"demo\"\n{lines}\n}}\n")
}

#[test]
fn systemd_service_converges() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", LONG);
    let up = demo("  ensure = \"running\"\n  enabled = true");
    node.compile(&up);
    let before = node.filesystem_digest();
    let plan = node.site("plan").exits_with(2);
    assert_eq!(node.filesystem_digest(), before, "a plan writes nothing:\n{plan}");
    assert_contains(&plan, "service.demo");
    assert_contains(&plan, "systemd");
    assert_contains(&plan, "is not running: inactive (dead)");
    assert_eq!(node.states("demo"), "inactive disabled", "a plan changes nothing");
    let _ = node.site("apply").exits_with(2);
    assert_eq!(node.states("demo"), "active enabled");
    let _ = node.site("plan").success();
    let _ = node.site("apply").success();

    node.machine.shell("systemctl stop demo; systemctl disable demo 2> /dev/null");
    let drifted = node.site("plan").exits_with(2);
    assert_contains(&drifted, "drift");
    let _ = node.site("apply").exits_with(2);
    assert_eq!(node.states("demo"), "active enabled");

    node.converges(&demo("  state = \"stopped\""));
    assert_eq!(node.states("demo"), "inactive enabled", "an omitted attribute must not be changed");
    node.converges(&demo("  enabled = false"));
    assert_eq!(node.states("demo"), "inactive disabled");
}

#[test]
fn service_that_exits_at_start_fails() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", "ExecStart=/bin/sh -c 'test -e /var/ready && exec sleep infinity'");
    node.compile(&demo("  ensure = \"running\""));
    let failed = node.site("apply").exits_with(1);
    assert_contains(&failed, "the service does not keep running: failed (failed), exit-code");
    node.machine.shell("touch /var/ready");
    let _ = node.site("apply").exits_with(2);
    assert_eq!(node.states("demo"), "active disabled");
    let _ = node.site("plan").success();
}

#[test]
fn start_limit_is_reset() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", "ExecStart=/bin/sh -c 'test -e /var/ready && exec sleep infinity'");
    node.machine.shell("for i in 1 2 3 4 5 6 7; do systemctl start demo 2> /dev/null || true; sleep 0.1; done; touch /var/ready");
    assert_ne!(
        node.machine.run(&["systemctl", "start", "demo"]).code,
        Some(0),
        "systemd would not"
    );
    node.converges(&demo("  ensure = \"running\""));
    assert_eq!(node.states("demo"), "active disabled");
}

#[test]
fn auto_restarting_service_can_be_stopped() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", "Restart=always\nRestartSec=1h\nExecStart=/bin/false");
    node.machine.shell("systemctl start demo");
    node.compile(&demo("  ensure = \"running\""));
    assert_contains(&node.site("plan").exits_with(2), "activating (auto-restart)");
    node.converges(&demo("  ensure = \"stopped\""));
    assert_ne!(node.machine.shell("systemctl is-active demo || true"), "activating\n");
}

#[test]
fn service_dying_after_start_fails() {
    let node = ServiceTestMachine::systemd();
    node.unit(
        "demo.service",
        "Restart=always\nRestartSec=0\nStartLimitIntervalSec=0\nExecStart=/bin/sh -c 'echo no licence; sleep 0.5; exit 3'",
    );
    node.compile(&demo("  ensure = \"running\""));
    for _ in 0..2 {
        let failed = node.site("apply").exits_with(1);
        // The second start can meet the moment in which the service dies.
        assert!(
            ["the service does not keep running", "the job failed"]
                .iter()
                .any(|text| failed.stdout.contains(text)),
            "{failed}"
        );
        assert_contains(&failed, "no licence");
    }
}

#[test]
fn service_awaiting_restart_starts_immediately() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", "Restart=always\nRestartSec=1h\nExecStart=/bin/sh -c 'test -e /var/ready && exec sleep infinity'");
    node.compile(&demo("  ensure = \"running\"\n  on_refresh = \"reload\""));
    assert_contains(
        &node.site("apply").exits_with(1),
        "the service does not keep running: activating (auto-restart)",
    );
    node.machine.shell("touch /var/ready");
    let _ = node.site("apply").exits_with(2);
    assert_eq!(node.states("demo"), "active disabled");
}

#[test]
fn mask_changes_only_when_declared() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", LONG);
    node.machine.shell("systemctl start demo");
    node.converges(&demo("  ensure = \"stopped\"\n  masked = true"));
    assert_eq!(node.states("demo"), "inactive masked");
    node.compile(&demo("  ensure = \"running\""));
    assert_contains(
        &node.site("apply").exits_with(1),
        "the service is masked, so it cannot be started",
    );
    node.converges(&demo("  ensure = \"running\"\n  masked = false"));
    assert_eq!(node.states("demo"), "active disabled");
}

#[test]
fn static_and_missing_services_are_reported() {
    let node = ServiceTestMachine::systemd();
    node.machine.write("/usr/lib/systemd/system/demo.service", format!("[Service]\n{LONG}\n"));
    node.machine.shell("systemctl daemon-reload");
    node.compile(&demo("  enabled = true"));
    assert_contains(
        &node.site("apply").exits_with(1),
        "the service cannot be enabled: its definition does not support this",
    );
    node.compile(&demo("  enabled = false"));
    let _ = node.site("apply").success();
    node.compile("resource \"service\" \"none\" {\n  name = \"none\"\n  ensure = \"running\"\n}\n");
    assert_contains(&node.site("plan").exits_with(2), "the service does not exist");
    assert_contains(&node.site("apply").exits_with(1), "the service does not exist on this node");
    node.compile("resource \"service\" \"none\" {\n  name = \"none\"\n  ensure = \"stopped\"\n  enabled = false\n}\n");
    let _ = node.site("apply").success();
}

#[test]
fn timers_and_instances_are_managed() {
    let node = ServiceTestMachine::systemd();
    node.machine.write(
        "/usr/lib/systemd/system/tick.service",
        "[Service]\nType=oneshot\nExecStart=/bin/true\n",
    );
    node.machine.write(
        "/usr/lib/systemd/system/tick.timer",
        "[Timer]\nOnActiveSec=1h\n[Install]\nWantedBy=timers.target\n",
    );
    node.unit("many@.service", "ExecStart=/bin/sleep infinity");
    node.converges(
        "resource \"service\" \"tick\" {\n  name = \"tick.timer\"\n  ensure = \"running\"\n  enabled = true\n}\n\
         resource \"service\" \"one\" {\n  name = \"many@one\"\n  ensure = \"running\"\n  enabled = true\n}\n",
    );
    assert_eq!(node.states("tick.timer"), "active enabled");
    assert_eq!(node.states("many@one"), "active enabled");
}

#[test]
fn aliases_of_one_service_conflict() {
    let node = ServiceTestMachine::systemd();
    node.machine.write(
        "/usr/lib/systemd/system/demo.service",
        format!("[Service]\n{LONG}\n[Install]\nWantedBy=multi-user.target\nAlias=other.service\n"),
    );
    node.machine.shell("systemctl daemon-reload; systemctl enable demo 2> /dev/null");
    node.compile(
        "resource \"service\" \"one\" {\n  name = \"demo\"\n  ensure = \"running\"\n}\n\
         resource \"service\" \"two\" {\n  name = \"other\"\n  ensure = \"stopped\"\n}\n",
    );
    let output = node.site("apply").exits_with(4);
    assert_contains(&output, "service.one");
    assert_contains(&output, "service.two");
    assert_eq!(node.states("demo"), "inactive enabled");
    node.converges(
        "resource \"service\" \"two\" {\n  name = \"other\"\n  ensure = \"running\"\n}\n",
    );
    assert_eq!(node.states("demo"), "active enabled", "one existing name must be sufficient");
}
