//! Refreshes of services when a subscribed resource changes, and unit files that systemd has not
//! reloaded yet.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource, unit};

/// Lines for `[Service]` that log each start to `/var/starts` and each reload to `/var/reloads`.
const COUNTED: &str = "ExecStartPre=/bin/sh -c 'echo started >> /var/starts'\nExecStart=/bin/sleep infinity\n\
                       ExecReload=/bin/sh -c 'echo reloaded >> /var/reloads'";

fn site(content: &str, service: &str) -> String {
    format!(
        "resource \"file\" \"conf\" {{\n  path = \"/etc/demo.conf\"\n  content = \"{content}\\n\"\n}}\n\
         resource \"service\" \"demo\" {{\n  name = \"demo\"\n{service}\n  meta {{ subscribe = [file.conf] }}\n}}\n"
    )
}

impl ServiceTestMachine {
    fn lines(&self, path: &str) -> usize {
        if self.machine.has(path) { self.machine.read(path).lines().count() } else { 0 }
    }

    fn starts(&self) -> usize {
        self.lines("/var/starts")
    }
}

#[test]
fn change_restarts_running_service_once() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", COUNTED);
    let running = "  ensure = \"running\"";
    node.converges(&site("one", running));
    assert_eq!(node.starts(), 1, "started once, and not restarted after that");
    node.compile(&site("two", running));
    assert_contains(&node.site("plan").exits_with(2), "refresh");
    assert_eq!(node.starts(), 1);
    node.converges(&site("two", running));
    assert_eq!(node.starts(), 2);
    let _ = node.site("apply").success();
    assert_eq!(node.starts(), 2, "once");
}

#[test]
fn refresh_restarts_running_service_unless_it_must_stop() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", COUNTED);
    node.converges(&site("one", "  ensure = \"stopped\""));
    node.machine.shell("systemctl start demo");
    node.converges(&site("two", "  enabled = true"));
    assert_eq!(node.starts(), 2);
    node.converges(&site("three", "  ensure = \"stopped\""));
    assert_eq!((node.starts(), node.states("demo")), (2, "inactive enabled".to_owned()));
}

#[test]
fn on_refresh_reload_reloads_service() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", COUNTED);
    let reload = "  ensure = \"running\"\n  on_refresh = \"reload\"";
    node.converges(&site("one", reload));
    node.converges(&site("two", reload));
    assert_eq!((node.starts(), node.lines("/var/reloads")), (1, 1));
    node.unit("demo.service", "ExecStart=/bin/sleep infinity");
    node.machine.shell("systemctl restart demo");
    node.compile(&site("three", reload));
    let failed = node.site("apply").exits_with(1);
    assert_contains(&failed, "service.demo");
    node.converges(&site("three", "  ensure = \"running\"\n  on_refresh = \"reload_or_restart\""));
}

#[test]
fn cause_decides_between_reload_and_restart() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", COUNTED);
    for (conf, page, expected) in [(1, 1, (1, 0)), (1, 2, (1, 1)), (2, 2, (2, 1)), (3, 3, (3, 1))] {
        let page = resource(
            "file",
            "page",
            &format!(r#"for_each = ["a", "b"]; path = "/srv/${{each.key}}"; content = "{page}""#),
        );
        node.converges(
            &(site(&conf.to_string(), "  ensure = \"running\"\n  reload_on = [file.page]") + &page),
        );
        assert_eq!((node.starts(), node.lines("/var/reloads")), expected);
    }
}

/// Returns a manifest with a unit file, and a service that restarts when the file changes.
fn defined(unit: &str) -> String {
    let content = unit.replace('\n', "\\n");
    format!(
        "resource \"service\" \"demo\" {{\n  name = \"demo\"\n  ensure = \"running\"\n  enabled = true\n}}\n\
         resource \"file\" \"unit\" {{\n  path = \"/etc/systemd/system/demo.service\"\n  content = \"{content}\"\n\
         \x20 meta {{ notify = [service.demo] }}\n}}\n"
    )
}

#[test]
fn unit_file_is_reloaded_before_start() {
    let node = ServiceTestMachine::systemd();
    node.converges(&defined(&unit("Environment=A=one\nExecStart=/bin/sleep infinity")));
    assert_eq!(node.states("demo"), "active enabled");
    let changed =
        node.converges(&defined(&unit("Environment=A=two\nExecStart=/bin/sleep infinity")));
    assert_eq!(
        node.machine
            .shell("systemctl show demo -P NeedDaemonReload; systemctl show demo -P Environment"),
        "no\nA=two\n",
        "{changed}"
    );
    let pid = node.machine.shell("systemctl show demo -P MainPID");
    let environment = node.machine.shell(&format!("tr '\\0' '\\n' < /proc/{}/environ", pid.trim()));
    assert!(environment.contains("A=two"), "{environment}");
}

#[test]
fn manual_unit_edit_triggers_only_reload() {
    let node = ServiceTestMachine::systemd();
    node.unit("demo.service", COUNTED);
    let up = "resource \"service\" \"demo\" {\n  name = \"demo\"\n  ensure = \"running\"\n}\n";
    node.converges(up);
    node.machine.write(
        "/usr/lib/systemd/system/demo.service",
        unit(&format!("Environment=A=two\n{COUNTED}")),
    );
    assert_contains(&node.site("plan"), "first: reload systemd");
    let _ = node.site("apply");
    assert_eq!(node.machine.shell("systemctl show demo -P NeedDaemonReload"), "no\n");
    assert_eq!(node.starts(), 1, "the service must not be restarted");
    let _ = node.site("plan").success();
}
