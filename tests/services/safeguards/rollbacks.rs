//! A rollback gives no access back by itself, restores all that it claims to, and is armed before the change.

use std::process::Command;

use testkit::machine::Setup;

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};
use crate::services::hosts::Hosts;

pub(super) fn logs_in(hosts: &Hosts, user: &str) -> bool {
    let script = format!("{} {user}@web1 true", hosts.ssh);
    Command::new("sh").args(["-c", &script]).output().unwrap().status.success()
}

#[track_caller]
pub(super) fn assert_prints(hosts: &Hosts, line: &str, code: i32, text: &str) {
    let (found, output) = hosts.typed(line);
    assert!(found == Some(code) && output.contains(text), "{line}: {found:?}\n{output}");
}

pub(super) fn lock_out() -> String {
    resource("file", "first", r#"path = "/srv/first"; content = """#)
        + &resource(
            "file",
            "sshd",
            r#"path = "/etc/ssh/sshd_config.d/a.conf"; content = "AllowUsers nobody\n"; meta { require = [file.first] }"#,
        )
}

#[test]
fn leaver_stays_out_if_the_run_fails() {
    let hosts = Hosts::with(&["web1"], Setup::boot);
    hosts.write(
        "site.hcl",
        r#"role "users" { people = { bob = { keys = [file("key.pub")], sudo = true } } }"#,
    );
    assert_prints(&hosts, "apply --on web1", 0, "created");
    assert!(logs_in(&hosts, "bob"));
    hosts.machines[0].1.shell("systemd-run --uid bob sleep 600");
    let failing = resource("exec", "a", r#"shell = "false"; always = true"#);
    hosts.write("site.hcl", failing + r#"role "users" { leavers = ["bob"] }"#);
    assert_prints(
        &hosts,
        "apply --on web1 --undo-on-failure --allow-removals",
        1,
        "would give revoked access back",
    );
    assert!(!logs_in(&hosts, "bob"));
    assert_prints(&hosts, "undo --on web1", 3, "its earlier keys log in again");
    assert!(logs_in(&hosts, "bob"));

    hosts.write("site.hcl", lock_out() + r#"role "users" { leavers = ["bob"] }"#);
    assert_prints(
        &hosts,
        "apply --on web1 --confirm 5s --allow-removals",
        1,
        "the login works again",
    );
    assert!(!logs_in(&hosts, "bob"));
}

#[test]
fn successor_of_leaver_stays_in_if_the_run_fails() {
    let hosts = Hosts::with(&["web1"], Setup::boot);
    let person =
        |name| format!(r#"people = {{ {name} = {{ keys = [file("key.pub")], sudo = true }} }}"#);
    hosts.write("site.hcl", format!("role \"users\" {{ {} }}", person("bob")));
    assert_prints(&hosts, "apply --on web1", 0, "created");

    let users = format!("role \"users\" {{\n{}\nleavers = [\"bob\"]\n}}\n", person("ann"));
    let other = resource("file", "other", r#"path = "/srv/other"; content = """#);
    let failing = resource("exec", "a", r#"shell = "false"; always = true"#);
    hosts.write("site.hcl", users + &other + &failing);
    assert_prints(&hosts, "apply --on web1 --undo-on-failure --allow-removals", 1, "rolled back");

    assert!(logs_in(&hosts, "ann") && !logs_in(&hosts, "bob"));
    hosts.machines[0].1.shell("runuser -u ann -- sudo -n true");
    assert!(!hosts.machines[0].1.has("/srv/other"));
}

#[test]
fn check_that_has_failed_before_rolls_nothing_back() {
    let node = ServiceTestMachine::without_init();
    let apply = |content: &str| {
        let checks = r#"health { command = ["/bin/test", "!", "-e", "/srv/broken"] }; health { command = ["/bin/grep", "good", "/srv/a"] }"#;
        node.compile(&resource(
            "file",
            "a",
            &format!("path = \"/srv/a\"; content = \"{content}\"; meta {{; {checks}; }}"),
        ));
        node.run(&["apply", "/root/site/site.wasm.tar", "--undo-on-failure"])
    };
    let _ = apply("good 1").success();
    node.machine.write("/srv/broken", "");
    assert_contains(&apply("good 2").exits_with(1), "; not rolled back");
    assert_contains(&apply("bad").exits_with(1), "; rolled back");
    assert_eq!(node.machine.read("/srv/a"), "good 2");
}

#[test]
fn rollback_takes_no_working_service_down() {
    let node = ServiceTestMachine::systemd();
    node.unit("app.service", "Type=oneshot\nRemainAfterExit=yes\nExecStart=/bin/grep good /srv/a");
    node.machine.shell("echo good > /srv/a; systemctl start app; echo junk > /srv/a");
    node.compile(
        &(resource("file", "a", r#"path = "/srv/a"; content = "good""#)
            + &resource(
                "service",
                "app",
                r#"name = "app"; ensure = "running"; meta { subscribe = [file.a] }"#,
            )
            + &resource("exec", "other", r#"shell = "test -e /srv/up"; always = true"#)),
    );
    let apply = || node.run(&["apply", "/root/site/site.wasm.tar", "--undo-on-failure"]);
    assert_contains(&apply().exits_with(1), "`service.app` fails with its earlier files");
    node.machine.shell("systemctl is-active app; touch /srv/up");
    let _ = apply().success();
    node.machine.shell("systemctl stop app; rm /srv/up");
    assert_contains(&apply().exits_with(1), "only corrected drift");
    node.machine.shell("systemctl is-active app");
}

#[test]
fn lock_out_is_undone_with_noexec_or_never_begins() {
    let hosts = Hosts::with(&["web1"], Setup::boot);
    let machine = &hosts.machines[0].1;
    machine.shell("mkdir -p /var/lib/runtime; mount -t tmpfs -o noexec,size=40m,mode=700 none /var/lib/runtime");
    hosts.write("site.hcl", lock_out());
    machine.shell("mount --bind -o ro /usr/lib /usr/lib");
    assert_prints(&hosts, "apply --on web1", 4, "`--confirm off`");
    assert!(!machine.has("/srv/first") && logs_in(&hosts, "admin"));
    machine.shell("umount --lazy /usr/lib");
    assert_prints(&hosts, "apply --on web1 --confirm 5s", 1, "has rolled it back");
    assert!(logs_in(&hosts, "admin"));
}

#[test]
fn controller_undoes_lock_out_without_systemd() {
    let hosts = Hosts::new(&["web1"]);
    hosts.write("site.hcl", resource("user", "a", r#"name = "admin"; shell = "/bin/missing""#));
    assert_prints(&hosts, "apply --on web1", 1, "has rolled it back");
    assert!(logs_in(&hosts, "admin"));
    hosts.write("site.hcl", lock_out().replace("nobody", "admin"));
    assert_prints(&hosts, "apply --on web1", 0, "2 created");
}

#[test]
fn first_firewall_closes_no_declared_port() {
    for provider in ["nftables", "ufw"] {
        let node = ServiceTestMachine::debian_13("nftables ufw");
        node.machine.shell("echo open > /srv/index.html; for port in 81 82; do busybox httpd -h /srv -p $port; done");
        // The command asks after the firewall, and before the rule.
        let ask = r#"shell = "nsenter --net=/run/netns/outside curl -s -m 3 10.0.0.2:81 -o /srv/answer"; creates = "/srv/answer""#;
        let site = resource("firewall", "main", &format!("provider = \"{provider}\""))
            + &resource("exec", "ask", &format!("{ask}; meta {{ require = [firewall.main] }}"))
            + &resource("firewall_rule", "web", "port = 81; meta { require = [exec.ask] }");
        assert_contains(&node.converges(&site), "firewall_rule.web created");

        let _ = node.converges(
            &(resource("firewall_rule", "other", "port = 82") + "manifest { name = \"other\" }"),
        );
        assert_eq!(node.neighbour("10.0.0.2:82"), "open");
        let _ = node.run(&["undo", "--owner", "other"]).success();
        assert_eq!(node.neighbour("10.0.0.2:82"), "", "{provider}");
    }
}

#[test]
fn undo_restarts_service_that_a_later_run_has_restarted() {
    let node = ServiceTestMachine::systemd();
    node.unit(
        "app.service",
        "Type=oneshot\nRemainAfterExit=yes\nExecStart=/bin/cp /srv/a /run/loaded",
    );
    let site = |value: &str, validator: &str| {
        resource("file", "a", &format!("path = \"/srv/a\"; content = \"{value}\""))
            + &resource(
                "file",
                "b",
                &format!(
                    "path = \"/srv/b\"; content = \"{value}\"; validate = [\"/bin/{validator}\", \"{{}}\"]"
                ),
            )
            + &resource(
                "service",
                "app",
                r#"name = "app"; ensure = "running"; meta { subscribe = [file.a, file.b] }"#,
            )
    };
    for (value, validator, code) in [("old", "true", 0), ("new", "false", 1), ("new", "true", 0)] {
        let _ = node.manifest("apply", &site(value, validator)).exits_with(code);
    }
    assert_eq!(node.machine.read("/run/loaded"), "new");
    node.machine.shell("runtime undo; runtime undo");
    assert_eq!(node.machine.read("/run/loaded"), "old");
}

#[test]
fn undo_runs_no_command_that_would_lose_data() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir /srv/data; echo old > /srv/data/file");
    let site = resource(
        "exec",
        "a",
        r#"shell = "mkdir /srv/data"; always = true; undo = ["/bin/rm", "-r", "/srv/data"]"#,
    ) + &resource("file", "input", r#"path = "/srv/input"; content = "new""#)
        + &resource(
            "exec",
            "b",
            r#"shell = "cat /srv/input > /srv/output"; refresh_only = true; meta { subscribe = [file.input] }"#,
        );
    let _ = node.manifest("apply", &site).exits_with(1);
    let _ = node.run(&["undo"]).exits_with(3);
    assert_eq!(node.machine.shell("cat /srv/data/file /srv/output"), "old\nnew");
}

#[test]
fn undo_shows_why_its_command_has_failed() {
    let node = ServiceTestMachine::without_init();
    let attributes = r#"shell = "true"; always = true; sensitive = true; undo = ["/bin/sh", "-c", "echo $((6 * 7))x && false"]"#;
    let _ = node.manifest("apply", &resource("exec", "a", attributes)).success();
    assert!(!node.run(&["undo"]).exits_with(1).to_string().contains("42x"));
    assert_contains(&node.run(&["undo", "--reveal"]).exits_with(1), "42x");
}

#[test]
fn run_on_one_host_streams_exact_bytes() {
    let hosts = Hosts::new(&["web1"]);
    let machine = &hosts.machines[0].1;
    machine.shell("head -c 9000001 /dev/urandom > /srv/dump");
    for has_policy in [false, true] {
        if has_policy {
            machine.write("/etc/runtime/policy.hcl", "builtins { allow = [\"exec\"] }");
        }
        let command = ["run", "--", "sh", "-c", "echo noise >&2; cat /srv/dump"];
        let output = hosts.query(&command, &["web1"]).output().unwrap();
        assert_eq!(
            (output.status.code(), &*String::from_utf8_lossy(&output.stderr)),
            (Some(0), "noise\n")
        );
        assert!(output.stdout == std::fs::read(machine.path("/srv/dump")).unwrap());
    }
}

#[test]
fn apply_changes_neither_this_computer_nor_another_project_by_surprise() {
    let node = ServiceTestMachine::without_init();
    let names = node.machine.shell("for project in /root/a/x /root/b/x; do runtime init $project; grep ' name  ' $project/site.hcl; done | uniq");
    assert_eq!(names.lines().count(), 2, "{names}");

    let packages = ["bash", "dash"]
        .map(|name| resource("package", name, &format!("name = \"{name}\"")))
        .concat();
    let project = |name: &str| {
        resource(
            "file",
            name,
            &format!("path = \"/srv/{name}\"; content = \"\"; meta {{ removed = \"delete\" }}"),
        ) + &packages
    };
    node.machine.write("/root/site/hosts.hcl", "host \"web1\" {}");
    assert_contains(&node.manifest("apply", &project("shop")).exits_with(64), "pass `--local`");
    assert!(!node.machine.has("/srv/shop"));
    let _ = node.run(&["apply", "/root/site/site.hcl", "--local"]).success();
    node.machine.write("/root/b/site.hcl", project("blog"));
    assert_contains(&node.run(&["apply", "/root/b/site.hcl"]).exits_with(4), "has no name");
    assert!(node.machine.has("/srv/shop"));
}
