//! Guards and conditions that look at something in which the copy differs from its node.

use testkit::guests;

use super::{compare_with_apply, in_copy, listener, node, rehearse, shell_command};
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const SYSTEM_BUS: &str = "sockets = [\"/run/dbus/system_bus_socket\"]";

/// Returns a command whose guard is a script of the node, so that the manifest names nothing that it reads.
fn guarded(node: &ServiceTestMachine, name: &str, condition: &str, more: &str) -> String {
    let (guard, done) = (format!("/srv/{name}.sh"), format!("/srv/{name}"));
    node.machine.write(&guard, format!("[ ! -e {done} ] && {condition}"));
    let attributes = format!("only_if = [\"/bin/sh\", \"{guard}\"]\n  {more}");
    shell_command(name, &format!("touch {done}"), &attributes)
}

#[test]
fn copy_has_the_files_in_run() {
    let node = node();
    node.machine.shell(
        r#"useradd worker; cd /run; mkdir -p app/deep mounted; touch flag lock/flag "app/it's \$(a) %s"
        head -c 3000 /dev/urandom > app/deep/data; ln -s -- -x app/link; mkfifo app/pipe; touch -d 2001-01-01 flag
        chown -hR worker app; chmod 2750 app/deep; mount -t tmpfs none mounted; touch mounted/a"#,
    );
    let describe = "cd /run; find app flag lock/flag -printf '%p %y %m %u %l\n' | sort; sha256sum app/deep/data; stat -c %Y flag";
    let on_node = node.machine.shell(describe);
    let output = in_copy(&node, &[], &format!("{describe}; [ ! -e mounted/a ] || echo mount"));
    assert!(output.stdout.ends_with(&on_node), "{output}\n{on_node}");

    // No plan shows that the second command is due.
    let manifest = guarded(&node, "a", "[ -e /run/flag ]", "")
        + &guarded(&node, "b", "[ -e /srv/a -a -e /run/flag ]", "meta { require = [exec.a] }");
    let rehearsal = rehearse(&node, &manifest, &["--json"]);
    assert_contains(&node.run(&["apply", "/root/site/site.hcl"]).success(), "2 updated");
    assert_eq!(compare_with_apply(&rehearsal, &node), [""; 0]);

    node.machine.shell("cd /run/lock; touch $(seq 2000)");
    assert_contains(&rehearse(&node, "", &[]).success(), "the copy lacks a part of `/run`");
}

#[test]
fn unchanged_is_checked_against_the_node() {
    let node = node();
    node.unit("old.service", &listener(7001));
    node.machine.shell(
        "systemctl start old; ip link add near type veth peer name far; touch /dev/shm/flag
        truncate -s 9M /var/log/large",
    );
    let has_interface = "grep -q near /proc/net/dev";
    let control = "path = \"/srv/control\"; content = \"\"; meta {; control { if = path_exists(\"/dev/shm/flag\") }; }";
    let manifest = [
        guarded(&node, "interface", has_interface, ""),
        guarded(&node, "log", "[ -s /var/log/large ]", ""),
        guarded(&node, "unit", "systemctl -q is-active old", SYSTEM_BUS),
        resource("file", "control", control),
        guarded(&node, "needless", &format!("! {has_interface}"), ""),
        guarded(&node, "settled", "[ ! -e /srv/needless ]", "meta { require = [exec.needless] }"),
    ];
    insta::assert_snapshot!(rehearse(&node, &manifest.concat(), &[]).exits_with(3).stdout, @r#"
    rehearsal of site
    warning: a plan leaves these alone on the node, but not in the copy: `exec.needless`
      hint: the apply may not do what the rehearsal shows for them
    note: no plan can confirm what a command does on the node, or what a check answers after a change or from a server
      hint: if it reads only files or stored data, set `meta { trust_rehearsal = true }`
    note: these run on the node, and not in the copy: `old.service`
      hint: if a change needs or affects one of them, pass `--start UNIT`
    note: this node has no policy: manifests may change anything with the built-in resource types
      hint: `runtime policy suggest SITE.hcl` prints a policy that allows only what a manifest needs

      ? exec.interface is not rehearsed: it is unchanged in the copy, but a plan on the node says `would change`
      ? exec.log is not rehearsed: it is unchanged in the copy, but a plan on the node says `would change`

      ? exec.unit is not rehearsed: it has asked `/run/dbus/system_bus_socket` in the copy, and the node may answer otherwise
          log: the guards may connect to /run/dbus/system_bus_socket

      ? file.control is not rehearsed: it is skipped in the copy, but a plan on the node says `would change`

      ~ exec.needless updated
          command = "/bin/sh -c 'touch /srv/needless'" (`only_if` is true)

      ? exec.settled is not rehearsed: it is unchanged in the copy, but its check may answer otherwise on the changed node

    rehearsal: 1 updated, 5 not rehearsed
    "#);
    let rehearsal = rehearse(&node, &manifest[..4].concat(), &["--json"]);
    assert_contains(&node.run(&["apply", "/root/site/site.hcl"]).success(), "1 created, 3 updated");
    assert_eq!(rehearsal.stdout.matches(r#""outcome":"not-rehearsed""#).count(), 4, "{rehearsal}");

    let ask = "bash -c ': > /dev/tcp/127.0.0.1/7001' && false";
    let by_tcp = guarded(&node, "tcp", ask, "sockets = [\"tcp:127.0.0.1:7001\"]");
    let output = rehearse(&node, &by_tcp, &["--start", "old", "--allow-removals"]).exits_with(3);
    assert_contains(&output, "it has asked `tcp:127.0.0.1:7001` in the copy");
}

#[test]
fn check_after_change_is_not_rehearsed() {
    let node = node();
    node.machine.shell("ip link add near type veth peer name far");
    let after_a = "meta { require = [exec.a] }";
    let manifest = guarded(&node, "a", "true", "")
        + &guarded(&node, "b", "[ -e /srv/a ] && grep -q near /proc/net/dev", after_a)
        + &resource("query", "c", "command = [\"/bin/true\"]");
    let rehearsal = rehearse(&node, &manifest, &["--json"]);
    assert_contains(&node.run(&["apply", "/root/site/site.hcl"]).success(), "2 updated");
    assert_eq!(compare_with_apply(&rehearsal, &node), ["exec.b", "query.c"]);
    // Without a change, the plan on the node confirms each answer.
    assert_contains(&rehearse(&node, &manifest, &[]).success(), "no changes, 3 unchanged");
}

#[test]
fn foreign_check_after_change_is_not_rehearsed() {
    let node = node();
    node.machine.shell("ip link add near type veth peer name far");
    let definition = r#"type "marker" {
      edition = 1
      summary = "A file that is needed once a condition holds."
      attribute "name" { identity = true } # Name of the file.
      program {
        command = ["/bin/sh", "/srv/marker.sh"]
        reads   = ["/srv/**", "/mnt/**"]
        writes  = "/mnt"
      }
      get {
        arguments = ["get", self.name]
        found     = stdout == "due" ? null : {}
      }
      create { arguments = ["create", self.name] }
      delete { arguments = ["delete", self.name] }
    }"#;
    let script = "[ $1 != create ] || : > /mnt/$2
        if [ ! -e /mnt/$2 -a -e /srv/a ] && /bin/grep -q near /proc/1/net/dev; then echo due; fi";
    node.machine.write("/root/site/marker.type.hcl", definition);
    node.machine.write("/srv/marker.sh", script);
    let inspected = node.run(&["module", "inspect", "/root/site/marker.type.hcl"]).success();
    let file_row =
        "module \"file\" {\n  files {\n    read = [\"/srv/a\"]\n    write = [\"/srv/a\"]\n  }\n}\n";
    node.machine.write("/etc/runtime/policy.hcl", guests::policy_row(&inspected.stdout) + file_row);
    let manifest = "module \"marker\" { source = \"./marker.type.hcl\" }\n".to_owned()
        + &resource("file", "a", "path = \"/srv/a\"; content = \"\"")
        + &resource("marker", "b", "name = \"b\"; meta { require = [file.a] }");
    let rehearsal = rehearse(&node, &manifest, &["--json"]);
    assert_contains(&node.run(&["apply", "/root/site/site.hcl"]).success(), "2 created");
    assert_eq!(compare_with_apply(&rehearsal, &node), ["marker.b"]);
    assert_contains(&rehearse(&node, &manifest, &[]).success(), "no changes, 2 unchanged");
}

#[test]
fn dependents_of_unconfirmed_answer_are_not_rehearsed() {
    let node = node();
    node.unit("old.service", &listener(7001));
    node.machine.shell("systemctl start old; ip link add near type veth peer name far");
    let manifest = [
        // Only the node runs this command, so the copy has no change at all.
        shell_command(
            "a",
            "echo a > /srv/a",
            "only_if = [\"/bin/grep\", \"-q\", \"near\", \"/proc/net/dev\"]",
        ),
        guarded(&node, "later", "[ -e /srv/a ]", "meta { require = [exec.a] }"),
        resource(
            "file",
            "a",
            "path = \"/srv/a\"; ensure = \"absent\"; meta { require = [exec.later] }",
        ),
        resource("query", "logs", "directory = \"/var/log\""),
        resource("query", "plain", "directory = \"/usr\""),
        resource(
            "file",
            "logs",
            "path = \"/srv/logs\"; content = length(query.logs.names) > 0 ? \"some\" : \"none\"",
        ),
        resource(
            "service",
            "old",
            "name = \"old\"; ensure = \"running\"; meta { subscribe = [exec.later] }",
        ),
    ];
    node.machine.write("/srv/logs", "some");
    let rehearsal = rehearse(&node, &manifest.concat(), &["--json"]);
    assert_contains(&node.run(&["apply", "/root/site/site.hcl"]).success(), "2 updated");
    assert_eq!(
        compare_with_apply(&rehearsal, &node),
        ["exec.a", "exec.later", "file.a", "file.logs", "query.logs", "service.old"]
    );
}

#[test]
fn mount_after_change_is_not_rehearsed() {
    let node = node();
    let after = "meta { require = [exec.a] }";
    let manifest = |is_due: &str| {
        shell_command(
            "a",
            "sed -i /srv/d /etc/fstab; touch /srv/a",
            &format!("only_if = [\"/bin/sh\", \"-c\", \"{is_due}\"]"),
        ) + &resource(
            "mount",
            "live",
            &format!("path = \"/srv/live\"; device = \"tmpfs\"; fstype = \"tmpfs\"; {after}"),
        ) + &resource(
            "mount",
            "later",
            &format!(
                "path = \"/srv/later\"; device = \"/dev/sdz\"; fstype = \"ext4\"; live = false; {after}"
            ),
        )
    };
    node.machine.write("/root/site/site.hcl", manifest("false"));
    let _ = node.run(&["apply", "/root/site/site.hcl"]).success();
    assert_contains(&rehearse(&node, &manifest("false"), &[]).success(), "no changes, 3 unchanged");

    let rehearsal = rehearse(&node, &manifest("[ ! -e /srv/a ]"), &["--json"]);
    assert_contains(&rehearsal, "the copy cannot check it after a change");
    let _ = node.run(&["apply", "/root/site/site.hcl"]).success();
    assert!(node.machine.read("/etc/fstab").contains("/srv/live"));
    assert_eq!(compare_with_apply(&rehearsal, &node), ["mount.live"]);
}

#[test]
fn dependents_of_command_are_not_rehearsed() {
    let node = node();
    node.machine.shell("ip link add near type veth peer name far; printf good > /srv/conf");
    let script = "! grep -q near /proc/net/dev || echo bad > /srv/conf; touch /srv/a";
    let manifest = shell_command("a", script, "creates = \"/srv/a\"")
        + &resource(
            "file",
            "between",
            "path = \"/srv/b\"; content = \"\"; meta { require = [exec.a] }",
        )
        + &resource(
            "file",
            "conf",
            "path = \"/srv/conf\"; content = \"good\"; meta { require = [file.between] }",
        );
    let output = rehearse(&node, &manifest, &[]).exits_with(3);
    assert_contains(&output, "file.conf is not rehearsed: it depends on `exec.a`");
    assert_contains(&output, "trust_rehearsal = true");
    let output = node.run(&["apply", "/root/site/site.hcl", "--rehearse"]).success();
    assert_contains(&output, "apply: 1 created, 2 updated");
    assert_contains(&rehearse(&node, &manifest, &[]).success(), "no changes, 3 unchanged");
}

#[test]
fn unchanged_command_may_run_on_node() {
    let node = node();
    node.machine.shell("ip link add near type veth peer name far");
    let command = |name: &str, meta: &str| {
        let script = format!("touch /srv/{name}; grep near /proc/net/dev || true");
        let attributes = format!("creates = \"/srv/{name}\"\n  changed_if = \"near\"\n  {meta}");
        shell_command(name, &script, &attributes)
    };
    let manifest = command("a", "") + &command("b", "meta { trust_rehearsal = true }");
    node.machine.write("/root/site/site.hcl", manifest);
    let output = node.run(&["apply", "/root/site/site.hcl", "--rehearse"]).success();
    assert_contains(&output, "exec.a is not rehearsed: it has run without a change in the copy");
    assert_contains(&output, "rehearsal: 1 not rehearsed, 1 unchanged");
    assert_contains(&output, "apply: 2 updated");
}

#[test]
fn apply_refuses_change_that_its_rehearsal_lacks() {
    let node = node();
    node.machine.shell("ip link add near type veth peer name far; printf good > /srv/conf");
    // The script of the package does its work only on the node.
    node.machine.shell(
        r#"mkdir -p /root/probe/DEBIAN /srv/repository; cd /root/probe/DEBIAN
        printf 'Package: probe\nVersion: 1\nArchitecture: all\nMaintainer: a\nDescription: a\n' > control
        printf '#!/bin/sh\ngrep -q near /proc/net/dev || exit 0\necho other > /srv/conf; touch /srv/due\n' > postinst
        chmod 755 . postinst; cd /srv/repository; dpkg-deb -b /root/probe probe.deb
        { cat /root/probe/DEBIAN/control; echo "Filename: ./probe.deb\nSize: $(stat -c %s probe.deb)"
          echo "SHA256: $(sha256sum < probe.deb | cut -c-64)"; } > Packages
        echo 'deb [trusted=yes] file:/srv/repository ./' > /etc/apt/sources.list.d/probe.list; apt-get update -qq"#,
    );
    let manifest = resource("package", "probe", "name = \"probe\"")
        + &resource(
            "file",
            "conf",
            "path = \"/srv/conf\"; content = \"good\"; meta { require = [package.probe] }",
        )
        + &guarded(
            &node,
            "reload",
            "[ -e /srv/due ]",
            "refresh_only = true\n  meta {\n subscribe = [package.probe]\n trust_rehearsal = true\n }",
        );
    let records = rehearse(&node, &manifest, &["--json"]).success();
    assert_contains(&records, r#""idle_in_copy":2"#);
    assert_eq!(records.stdout.matches("`package.probe` may do more").count(), 2, "{records}");
    let apply = || node.run(&["apply", "/root/site/site.hcl", "--rehearse", "--color", "never"]);
    let output = apply().exits_with(1);
    assert_contains(&output, "? file.conf is unchanged in the copy");
    assert_contains(&output, "rehearsal: 1 created, 2 unchanged in the copy\n");
    assert_contains(&output, "apply: 1 created, 2 refused");
    assert_contains(&output, "it needs a change that the rehearsal has not shown");
    assert!(node.machine.read("/srv/conf") == "other\n" && !node.machine.has("/srv/reload"));
    // The next rehearsal shows both changes, and the refresh is not lost.
    assert_contains(&apply().success(), "apply: 1 updated, 1 refreshed, 1 unchanged");
}

#[test]
fn only_changes_of_files_confirm_idle_resources() {
    let node = node();
    node.unit("old.service", &listener(7001));
    node.machine.shell("touch /srv/a /srv/b");
    let file = |name: &str, more: &str| {
        resource("file", name, &format!("path = \"/srv/{name}\"; content = \"\"{more}"))
    };
    let control = "; meta {; control { if = path_exists(\"/srv/flag\") }; }";
    let header = "manifest {\n  name = \"site\"\n}\n".to_owned();
    let idle = header + &file("a", "") + &file("b", "") + &file("c", control);
    let output = rehearse(&node, &(idle.clone() + &file("d", "")), &[]).success();
    assert_contains(&output, "rehearsal: 1 created, 1 skipped, 2 unchanged\n");

    let flag = resource("file", "flag", "path = \"/run/flag\"; content = \"\"");
    assert_contains(&rehearse(&node, &(idle.clone() + &flag), &[]), "2 unchanged in the copy\n");

    let service = resource("service", "old", "name = \"old\"; ensure = \"running\"");
    insta::assert_snapshot!(rehearse(&node, &(idle.clone() + &service), &[]).success().stdout, @r#"
    rehearsal of site
    note: this node has no policy: manifests may change anything with the built-in resource types
      hint: `runtime policy suggest SITE.hcl` prints a policy that allows only what a manifest needs

      ? file.a is unchanged in the copy (and 1 more, shown with -v)
          note: the preview is incomplete: `service.old` may do more on the node; `apply --rehearse` refuses a change that this causes

      ? file.c is skipped in the copy: `control { if }` is false on this node
          note: the preview is incomplete: `service.old` may do more on the node; `apply --rehearse` refuses a change that this causes

      ~ service.old updated
          ensure = "stopped" -> "running" (is not running: inactive (dead))

    changes that no resource declares:
        port 7001/tcp is opened by `old.service`

    rehearsal: 1 updated, 1 skipped in the copy, 2 unchanged in the copy
    "#);

    // On the node, the new mode also reaches `/srv/a`.
    node.machine.shell("ln /srv/a /srv/link");
    let link = idle.clone() + &file("link", "; mode = \"0600\"");
    assert_contains(&rehearse(&node, &link, &[]).exits_with(3), "2 unchanged in the copy\n");

    // A removal has no declaration that limits its effects.
    node.machine.write(
        "/root/site/site.hcl",
        idle.clone() + &resource("user", "e", "name = \"e\"; meta { removed = \"delete\" }"),
    );
    let _ = node.run(&["apply", "/root/site/site.hcl"]).success();
    assert_contains(&rehearse(&node, &idle, &["--allow-removals"]), "2 unchanged in the copy\n");
}

#[test]
fn other_order_on_node_causes_no_refusal() {
    let node = node();
    node.machine.shell("ip link add near type veth peer name far");
    let command = |name: &str, script: &str| {
        let attributes = format!(
            "creates = \"/srv/{name}\"; parallel = true; meta {{ trust_rehearsal = true }}"
        );
        shell_command(
            name,
            &format!("{script}; touch /srv/{name}"),
            &attributes.replace("; ", "\n"),
        )
    };
    // The copy checks the file after `slow`, and the node before it.
    let manifest =
        command("slow", "! grep -q near /proc/net/dev || sleep 4; printf good > /srv/conf")
            + &command(
                "gate",
                "until [ -s /srv/conf ] || grep -q near /proc/net/dev; do sleep 0.1; done",
            )
            + &resource(
                "file",
                "conf",
                "path = \"/srv/conf\"; content = \"good\"; meta { require = [exec.gate] }",
            );
    node.machine.write("/root/site/site.hcl", manifest);
    let output = node.run(&["apply", "/root/site/site.hcl", "--rehearse", "--parallelism=4"]);
    assert_contains(&output.success(), "apply: 2 updated, 1 unchanged");
}

#[test]
fn trusted_check_keeps_its_outcome() {
    let node = node();
    node.machine.shell("ip link add near type veth peer name far");
    let trust = "meta { trust_rehearsal = true }";
    let change = guarded(&node, "a", "true", "");
    let output = rehearse(&node, &(change.clone() + &guarded(&node, "b", "false", "")), &[]);
    assert_contains(&output.exits_with(3), "trust_rehearsal = true");
    let output = rehearse(&node, &(change + &guarded(&node, "b", "false", trust)), &[]);
    assert_contains(&output.success(), "1 updated, 1 unchanged");
    let output = rehearse(&node, &guarded(&node, "b", "grep -q near /proc/net/dev", trust), &[]);
    assert_contains(&output.exits_with(3), "a plan on the node says `would change`");
}

#[test]
fn copy_lacks_state_in_run() {
    let node = node();
    node.machine.shell(
        "mkdir -pm 700 /run/state/undo /run/other; touch /run/state/undo/old /run/other/file",
    );
    let output = in_copy(
        &node,
        &["--state-dir", "/run/state"],
        "find /run/other /run/state -name file -o -name old",
    );
    assert!(output.stdout.ends_with("\n/run/other/file\n"), "{output}");
}

#[test]
fn node_plan_asks_no_server() {
    let node = node();
    node.unit("old.service", &listener(7001));
    let start = guarded(&node, "a", "systemctl start old", SYSTEM_BUS);
    let is_started = || node.machine.run(&["systemctl", "is-active", "old"]).code == Some(0);
    let _ = rehearse(&node, &start, &[]);
    assert!(!is_started());
    let _ = node.run(&["plan", "/root/site/site.hcl"]).success();
    assert!(is_started());
}
