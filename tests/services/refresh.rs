//! Refreshes of services when a subscribed resource changes, and unit files that systemd has not
//! reloaded yet.

use crate::services::on::{On, resource, says, unit};

/// Lines for `[Service]` that log each start to `/var/starts` and each reload to `/var/reloads`.
const COUNTED: &str = "ExecStartPre=/bin/sh -c 'echo started >> /var/starts'\nExecStart=/bin/sleep infinity\n\
                       ExecReload=/bin/sh -c 'echo reloaded >> /var/reloads'";

fn site(content: &str, service: &str) -> String {
    format!(
        "resource \"file\" \"conf\" {{\n  path = \"/etc/demo.conf\"\n  content = \"{content}\\n\"\n}}\n\
         resource \"service\" \"demo\" {{\n  name = \"demo\"\n{service}\n  meta {{ subscribe = [file.conf] }}\n}}\n"
    )
}

impl On {
    fn lines(&self, path: &str) -> usize {
        if self.machine.has(path) { self.machine.read(path).lines().count() } else { 0 }
    }

    fn starts(&self) -> usize {
        self.lines("/var/starts")
    }
}

#[test]
fn change_restarts_running_service_once() {
    let on = On::systemd();
    on.unit("demo.service", COUNTED);
    let running = "  ensure = \"running\"";
    on.converges(&site("one", running));
    assert_eq!(on.starts(), 1, "started once, and not restarted after that");
    on.compile(&site("two", running));
    says(&on.site("plan").exits_with(2), "refresh");
    assert_eq!(on.starts(), 1);
    on.converges(&site("two", running));
    assert_eq!(on.starts(), 2);
    let _ = on.site("apply").success();
    assert_eq!(on.starts(), 2, "once");
}

#[test]
fn refresh_ignores_service_not_ensured_running() {
    let on = On::systemd();
    on.unit("demo.service", COUNTED);
    on.converges(&site("one", "  ensure = \"stopped\""));
    on.machine.shell("systemctl start demo");
    on.converges(&site("two", "  enabled = true"));
    assert_eq!(on.starts(), 1, "its activity is not managed");
    on.converges(&site("three", "  ensure = \"stopped\""));
    assert_eq!((on.starts(), on.states("demo")), (1, "inactive enabled".to_owned()));
}

#[test]
fn on_refresh_reload_reloads_service() {
    let on = On::systemd();
    on.unit("demo.service", COUNTED);
    let reload = "  ensure = \"running\"\n  on_refresh = \"reload\"";
    on.converges(&site("one", reload));
    on.converges(&site("two", reload));
    assert_eq!((on.starts(), on.lines("/var/reloads")), (1, 1));
    on.unit("demo.service", "ExecStart=/bin/sleep infinity");
    on.machine.shell("systemctl restart demo");
    on.compile(&site("three", reload));
    let failed = on.site("apply").exits_with(1);
    says(&failed, "service.demo");
    on.converges(&site("three", "  ensure = \"running\"\n  on_refresh = \"reload_or_restart\""));
}

#[test]
fn cause_decides_between_reload_and_restart() {
    let on = On::systemd();
    on.unit("demo.service", COUNTED);
    for (conf, page, expected) in [(1, 1, (1, 0)), (1, 2, (1, 1)), (2, 2, (2, 1)), (3, 3, (3, 1))] {
        let page =
            resource("file", "page", &format!(r#"for_each = ["a", "b"]; path = "/srv/${{each.key}}"; content = "{page}""#));
        on.converges(&(site(&conf.to_string(), "  ensure = \"running\"\n  reload_on = [file.page]") + &page));
        assert_eq!((on.starts(), on.lines("/var/reloads")), expected);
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
    let on = On::systemd();
    on.converges(&defined(&unit("Environment=A=one\nExecStart=/bin/sleep infinity")));
    assert_eq!(on.states("demo"), "active enabled");
    let changed = on.converges(&defined(&unit("Environment=A=two\nExecStart=/bin/sleep infinity")));
    assert_eq!(
        on.machine.shell("systemctl show demo -P NeedDaemonReload; systemctl show demo -P Environment"),
        "no\nA=two\n",
        "{changed}"
    );
    let pid = on.machine.shell("systemctl show demo -P MainPID");
    let environment = on.machine.shell(&format!("tr '\\0' '\\n' < /proc/{}/environ", pid.trim()));
    assert!(environment.contains("A=two"), "{environment}");
}

#[test]
fn manual_unit_edit_triggers_only_reload() {
    let on = On::systemd();
    on.unit("demo.service", COUNTED);
    let up = "resource \"service\" \"demo\" {\n  name = \"demo\"\n  ensure = \"running\"\n}\n";
    on.converges(up);
    on.machine.write("/usr/lib/systemd/system/demo.service", unit(&format!("Environment=A=two\n{COUNTED}")));
    says(&on.site("plan"), "systemd.daemon_reload.v1");
    let _ = on.site("apply");
    assert_eq!(on.machine.shell("systemctl show demo -P NeedDaemonReload"), "no\n");
    assert_eq!(on.starts(), 1, "nobody asked for a restart");
    let _ = on.site("plan").success();
}
