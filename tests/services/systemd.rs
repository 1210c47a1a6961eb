//! Services of systemd: convergence, repair and rejected declarations.

use crate::services::on::{On, says};

const LONG: &str = "ExecStart=/bin/sleep infinity";

fn demo(lines: &str) -> String {
    format!("resource \"service\" \"demo\" {{\n  name = \"demo\"\n{lines}\n}}\n")
}

#[test]
fn systemd_service_converges() {
    let on = On::systemd();
    on.unit("demo.service", LONG);
    let up = demo("  ensure = \"running\"\n  enabled = true");
    on.compile(&up);
    let before = on.everything();
    let plan = on.site("plan").exits_with(2);
    assert_eq!(on.everything(), before, "a plan writes nothing:\n{plan}");
    says(&plan, "service.demo");
    says(&plan, "systemd");
    says(&plan, "is not running: inactive (dead)");
    assert_eq!(on.states("demo"), "inactive disabled", "a plan changes nothing");
    let _ = on.site("apply").exits_with(2);
    assert_eq!(on.states("demo"), "active enabled");
    let _ = on.site("plan").success();
    let _ = on.site("apply").success();

    on.machine.shell("systemctl stop demo; systemctl disable demo 2> /dev/null");
    let drifted = on.site("plan").exits_with(2);
    says(&drifted, "drift");
    let _ = on.site("apply").exits_with(2);
    assert_eq!(on.states("demo"), "active enabled");

    on.converges(&demo("  state = \"stopped\""));
    assert_eq!(on.states("demo"), "inactive enabled", "what is omitted is left alone");
    on.converges(&demo("  enabled = false"));
    assert_eq!(on.states("demo"), "inactive disabled");
}

#[test]
fn service_that_exits_at_start_fails() {
    let on = On::systemd();
    on.unit("demo.service", "ExecStart=/bin/sh -c 'test -e /var/ready && exec sleep infinity'");
    on.compile(&demo("  ensure = \"running\""));
    let failed = on.site("apply").exits_with(1);
    says(&failed, "the service does not keep running: failed (failed), exit-code");
    on.machine.shell("touch /var/ready");
    let _ = on.site("apply").exits_with(2);
    assert_eq!(on.states("demo"), "active disabled");
    let _ = on.site("plan").success();
}

#[test]
fn start_limit_is_reset() {
    let on = On::systemd();
    on.unit("demo.service", "ExecStart=/bin/sh -c 'test -e /var/ready && exec sleep infinity'");
    on.machine.shell("for i in 1 2 3 4 5 6 7; do systemctl start demo 2> /dev/null || true; sleep 0.1; done; touch /var/ready");
    assert_ne!(on.machine.run(&["systemctl", "start", "demo"]).code, Some(0), "systemd would not");
    on.converges(&demo("  ensure = \"running\""));
    assert_eq!(on.states("demo"), "active disabled");
}

#[test]
fn auto_restarting_service_can_be_stopped() {
    let on = On::systemd();
    on.unit("demo.service", "Restart=always\nRestartSec=1h\nExecStart=/bin/false");
    on.machine.shell("systemctl start demo");
    on.compile(&demo("  ensure = \"running\""));
    says(&on.site("plan").exits_with(2), "activating (auto-restart)");
    on.converges(&demo("  ensure = \"stopped\""));
    assert_ne!(on.machine.shell("systemctl is-active demo || true"), "activating\n");
}

#[test]
fn service_dying_after_start_fails() {
    let on = On::systemd();
    on.unit(
        "demo.service",
        "Restart=always\nRestartSec=0\nStartLimitIntervalSec=0\nExecStart=/bin/sh -c 'echo no licence; sleep 0.5; exit 3'",
    );
    on.compile(&demo("  ensure = \"running\""));
    for _ in 0..2 {
        let failed = on.site("apply").exits_with(1);
        // The second start can meet the moment in which the service dies.
        assert!(
            ["the service does not keep running", "the job failed"].iter().any(|text| failed.stdout.contains(text)),
            "{failed}"
        );
        says(&failed, "no licence");
    }
}

#[test]
fn service_awaiting_restart_starts_immediately() {
    let on = On::systemd();
    on.unit("demo.service", "Restart=always\nRestartSec=1h\nExecStart=/bin/sh -c 'test -e /var/ready && exec sleep infinity'");
    on.compile(&demo("  ensure = \"running\"\n  on_refresh = \"reload\""));
    says(&on.site("apply").exits_with(1), "the service does not keep running: activating (auto-restart)");
    on.machine.shell("touch /var/ready");
    let _ = on.site("apply").exits_with(2);
    assert_eq!(on.states("demo"), "active disabled");
}

#[test]
fn mask_changes_only_when_declared() {
    let on = On::systemd();
    on.unit("demo.service", LONG);
    on.machine.shell("systemctl start demo");
    on.converges(&demo("  ensure = \"stopped\"\n  masked = true"));
    assert_eq!(on.states("demo"), "inactive masked");
    on.compile(&demo("  ensure = \"running\""));
    says(&on.site("apply").exits_with(1), "the service is masked, so it cannot be started");
    on.converges(&demo("  ensure = \"running\"\n  masked = false"));
    assert_eq!(on.states("demo"), "active disabled");
}

#[test]
fn static_and_missing_services_are_reported() {
    let on = On::systemd();
    on.machine.write("/usr/lib/systemd/system/demo.service", format!("[Service]\n{LONG}\n"));
    on.machine.shell("systemctl daemon-reload");
    on.compile(&demo("  enabled = true"));
    says(&on.site("apply").exits_with(1), "the service cannot be enabled: its definition does not support this");
    on.compile(&demo("  enabled = false"));
    let _ = on.site("apply").success();
    on.compile("resource \"service\" \"none\" {\n  name = \"none\"\n  ensure = \"running\"\n}\n");
    says(&on.site("plan").exits_with(2), "the service does not exist");
    says(&on.site("apply").exits_with(1), "the service does not exist on this node");
    on.compile("resource \"service\" \"none\" {\n  name = \"none\"\n  ensure = \"stopped\"\n  enabled = false\n}\n");
    let _ = on.site("apply").success();
}

#[test]
fn timers_and_instances_are_managed() {
    let on = On::systemd();
    on.machine.write("/usr/lib/systemd/system/tick.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n");
    on.machine.write("/usr/lib/systemd/system/tick.timer", "[Timer]\nOnActiveSec=1h\n[Install]\nWantedBy=timers.target\n");
    on.unit("many@.service", "ExecStart=/bin/sleep infinity");
    on.converges(
        "resource \"service\" \"tick\" {\n  name = \"tick.timer\"\n  ensure = \"running\"\n  enabled = true\n}\n\
         resource \"service\" \"one\" {\n  name = \"many@one\"\n  ensure = \"running\"\n  enabled = true\n}\n",
    );
    assert_eq!(on.states("tick.timer"), "active enabled");
    assert_eq!(on.states("many@one"), "active enabled");
}

#[test]
fn aliases_of_one_service_conflict() {
    let on = On::systemd();
    on.machine.write(
        "/usr/lib/systemd/system/demo.service",
        format!("[Service]\n{LONG}\n[Install]\nWantedBy=multi-user.target\nAlias=other.service\n"),
    );
    on.machine.shell("systemctl daemon-reload; systemctl enable demo 2> /dev/null");
    on.compile(
        "resource \"service\" \"one\" {\n  name = \"demo\"\n  ensure = \"running\"\n}\n\
         resource \"service\" \"two\" {\n  name = \"other\"\n  ensure = \"stopped\"\n}\n",
    );
    let refused = on.site("apply").exits_with(4);
    says(&refused, "service.one");
    says(&refused, "service.two");
    assert_eq!(on.states("demo"), "inactive enabled");
    on.converges("resource \"service\" \"two\" {\n  name = \"other\"\n  ensure = \"running\"\n}\n");
    assert_eq!(on.states("demo"), "active enabled", "one of the names will do");
}
