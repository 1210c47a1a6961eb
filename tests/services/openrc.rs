//! Services of OpenRC: convergence, repair and refresh.

use crate::services::fixture::{ServiceTestMachine, assert_contains};

const SCRIPT: &str = "#!/sbin/openrc-run\ncommand=/bin/sleep\ncommand_args=\"1000000\"\ncommand_background=true\n\
                      pidfile=/run/demo.pid\nstart_pre() {\n  echo started >> /var/starts\n}\n";

fn with_script() -> ServiceTestMachine {
    let node = ServiceTestMachine::openrc();
    node.machine.write("/etc/init.d/demo", SCRIPT);
    node.machine.shell("chmod 755 /etc/init.d/demo");
    node
}

fn site(content: &str, service: &str) -> String {
    format!(
        "resource \"file\" \"conf\" {{\n  path = \"/etc/demo.conf\"\n  content = \"{content}\\n\"\n}}\n\
         resource \"service\" \"demo\" {{\n  name = \"demo\"\n{service}\n  meta {{ subscribe = [file.conf] }}\n}}\n"
    )
}

/// Returns `up` or `down`, and the runlevels that start the service.
fn states(node: &ServiceTestMachine) -> String {
    node.machine.shell(
        "rc-service demo status > /dev/null 2>&1 && echo up || echo down; ls -d /etc/runlevels/*/demo 2> /dev/null || true",
    )
}

#[test]
fn openrc_service_converges() {
    let node = with_script();
    let up = "  ensure = \"running\"\n  enabled = true";
    node.compile(&site("one", up));
    let plan = node.site("plan").exits_with(2);
    assert_contains(&plan, "openrc");
    assert_contains(&plan, "is not running: stopped");
    assert_eq!(states(&node), "down\n");
    let _ = node.site("apply").exits_with(2);
    assert_eq!(states(&node), "up\n/etc/runlevels/default/demo\n");
    let _ = node.site("plan").success();

    node.machine.shell("kill $(cat /run/demo.pid); sleep 0.2; rc-update -q del demo default");
    assert_contains(&node.site("plan").exits_with(2), "has failed: crashed");
    let _ = node.site("apply").exits_with(2);
    assert_eq!(states(&node), "up\n/etc/runlevels/default/demo\n");

    node.converges(&site("two", up));
    assert_eq!(
        node.machine.read("/var/starts").lines().count(),
        3,
        "started, started again, restarted"
    );

    node.machine.shell("rc-update -q add demo boot");
    node.converges(&site("two", "  ensure = \"stopped\"\n  enabled = false"));
    assert_eq!(states(&node), "down\n", "it is in no runlevel");
}

#[test]
fn failed_start_reports_script_output() {
    let node = with_script();
    node.machine.write(
        "/etc/init.d/demo",
        "#!/sbin/openrc-run\nstart() {\n  eerror \"no such luck\"\n  return 1\n}\n",
    );
    node.compile(&site("one", "  ensure = \"running\""));
    assert_contains(&node.site("apply").exits_with(1), "no such luck");
}

#[test]
fn openrc_rejects_masked() {
    let node = with_script();
    node.compile("resource \"service\" \"demo\" {\n  name = \"demo\"\n  masked = true\n}\n");
    assert_contains(&node.site("apply").exits_with(1), "OpenRC does not support masked services");
}
