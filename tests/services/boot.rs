//! The attribute `enabled` for each kind of unit. It does what `systemctl enable` does, and a
//! failure to enable never keeps a service from starting.

use crate::services::fixture::{ServiceTestMachine, assert_contains};

fn service(name: &str) -> String {
    format!(
        "resource \"service\" \"it\" {{\n  name = \"{name}\"\n  ensure = \"running\"\n  enabled = true\n}}\n"
    )
}

/// An init script as Debian packages install it.
const INIT_SCRIPT: &str = "#!/bin/sh
### BEGIN INIT INFO
# Provides:          legacy
# Required-Start:    $remote_fs
# Required-Stop:     $remote_fs
# Default-Start:     2 3 4 5
# Default-Stop:      0 1 6
# Short-Description: A service without a unit
### END INIT INFO
case \"$1\" in
  start) setsid sleep infinity > /dev/null 2>&1 & ;;
  stop) pkill -x sleep ;;
esac
";

impl ServiceTestMachine {
    /// Writes a unit file as given and reloads systemd.
    fn definition(&self, name: &str, content: &str) {
        self.machine.write(&format!("/usr/lib/systemd/system/{name}"), content);
        self.machine.shell("systemctl daemon-reload");
    }
}

#[test]
fn init_script_is_enabled() {
    let node = ServiceTestMachine::systemd();
    node.machine.write("/etc/init.d/legacy", INIT_SCRIPT);
    node.machine.shell("chmod 755 /etc/init.d/legacy; systemctl daemon-reload");
    node.converges(&service("legacy"));
    assert_eq!(node.states("legacy"), "active enabled");
    node.converges(&service("legacy").replace("true", "false"));
    assert_eq!(node.states("legacy"), "active disabled");
}

#[test]
fn unit_enables_its_companions() {
    let node = ServiceTestMachine::systemd();
    node.definition(
        "door.service",
        "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nAlso=door.timer\n",
    );
    node.definition("door.timer", "[Timer]\nOnActiveSec=1h\n[Install]\nWantedBy=timers.target\n");
    node.converges(&service("door"));
    assert_eq!(
        (node.states("door"), node.states("door.timer")),
        ("active indirect".to_owned(), "inactive enabled".to_owned())
    );
    let _ = node.site("apply").success();
}

#[test]
fn unit_is_enabled_by_other_name() {
    let node = ServiceTestMachine::systemd();
    node.unit("own.service", "ExecStart=/bin/sleep infinity");
    node.machine
        .shell("ln -s own.service /usr/lib/systemd/system/other.service; systemctl daemon-reload");
    node.converges(&service("other"));
    assert_eq!(node.states("own"), "active enabled");
}

#[test]
fn second_instance_is_enabled() {
    let node = ServiceTestMachine::systemd();
    node.unit("many@.service", "ExecStart=/bin/sleep infinity");
    node.converges(&service("many@one"));
    node.converges(&service("many@two"));
    assert_eq!(node.states("many@two"), "active enabled");
}

#[test]
fn static_unit_counts_as_enabled() {
    let node = ServiceTestMachine::systemd();
    node.compile(&service("systemd-journald"));
    let _ = node.site("apply").success();
}

#[test]
fn unit_without_install_section_still_starts() {
    let node = ServiceTestMachine::systemd();
    node.definition("demo.service", "[Service]\nExecStart=/bin/sleep infinity\n");
    node.compile(&service("demo"));
    assert_contains(&node.site("plan").exits_with(2), "the service cannot be enabled");
    assert_contains(&node.site("apply").exits_with(1), "the service cannot be enabled");
    assert_eq!(node.states("demo"), "active static");
    assert_contains(&node.site("apply").exits_with(1), "the service cannot be enabled");
}

#[test]
fn mask_affects_only_given_name() {
    let node = ServiceTestMachine::systemd();
    node.converges(
        "resource \"service\" \"reboot\" {\n  name = \"ctrl-alt-del.target\"\n  masked = true\n}\n",
    );
    assert_eq!(node.states("ctrl-alt-del.target"), "inactive masked");
    assert_ne!(node.states("reboot.target"), "inactive masked");
    node.converges("resource \"service\" \"reboot\" {\n  name = \"ctrl-alt-del.target\"\n  masked = false\n}\n");
    assert_ne!(node.states("ctrl-alt-del.target"), "inactive masked");
}
