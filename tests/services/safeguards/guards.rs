//! No change rests on an answer from a sandbox that could not see the node.

use serde_json::Value;
use testkit::machine::System;

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const POLICY: &str = "/etc/runtime/policy.hcl";
const ALLOW_BUILTINS: &str = "builtins { allow = [\"*\"] }\n";

#[test]
fn guards_agree_with_a_run_by_hand() {
    let node = ServiceTestMachine::systemd_with(
        "cron file lsof net-tools netcat-openbsd nftables parted psmisc redis-server sudo",
    );
    node.machine.shell(concat!(include_str!("disks.sh"), include_str!("setup.sh")));
    let rows = include_str!("guards.txt").lines().filter(|line| line.contains(" :: "));
    let guards = Vec::from_iter(rows.flat_map(|row| {
        let [script, yes, no] = Vec::from_iter(row.split(" :: "))[..] else { panic!("{row}") };
        [(script.replace("{}", yes), true), (script.replace("{}", no), false)]
    }));
    let site = String::from_iter(guards.iter().enumerate().map(|(number, (script, _))| {
        let attributes = format!(
            "shell = \"touch /srv/ran/{number}\"; only_if = [\"/bin/sh\", \"-c\", {script:?}]"
        );
        resource("exec", &format!("g{number}"), &attributes)
    }));
    node.compile(&site);
    let plan = node.run(&["--json", "plan", "/root/site/site.wasm.tar"]).success().stdout;
    let plan =
        Vec::from_iter(plan.lines().map(|line| serde_json::from_str::<Value>(line).unwrap()));
    let _ = node.site("apply").exits_with(2);

    let (mut wrong_in_plan, mut answered) = (Vec::new(), Vec::new());
    for (number, (script, is_true)) in guards.iter().enumerate() {
        let by_hand = node.machine.run(&["sh", "-c", script]);
        assert_eq!(by_hand.code == Some(0), *is_true, "by hand: {script}\n{by_hand}");
        assert_eq!(
            node.machine.has(&format!("/srv/ran/{number}")),
            *is_true,
            "in the apply: {script}"
        );
        let mut planned = plan.iter().map(|record| &record["resource"]);
        let planned = planned.find(|planned| planned["id"] == format!("exec.g{number}")).unwrap();
        if planned["is_undecided"] != true {
            let is_right = (planned["action"] == "update") == *is_true;
            if is_right { &mut answered } else { &mut wrong_in_plan }.push(script.as_str());
        }
    }
    // docs/jobs/guards.md lists this difference.
    assert_eq!(wrong_in_plan, ["test -w /srv/frozen"]);
    // A detector that gives up on every guard would pass so far.
    for start in [
        "mountpoint",
        "findmnt",
        "flock -ns /run/own-",
        "kill -0",
        "ss -ltn ",
        "ip link",
        "sysctl",
        "id ",
        "runuser -u ann -- test",
        "dpkg",
    ] {
        let count = answered.iter().filter(|script| script.starts_with(start)).count();
        assert_eq!(count, 2, "{start}: {answered:#?}");
    }
    assert!(answered.contains(&"flock -ns /run/spare.lock flock -ns /run/shared.lock true"));
}

#[test]
fn disk_with_data_is_never_formatted() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(include_str!("disks.sh"));
    let format = |name: &str, guard: &str| {
        resource("exec", name, &format!("shell = \"mkfs.ext4 -qF /dev/data # {name}\"; {guard}"))
    };
    let site = format("a", r#"unless = ["/usr/sbin/blkid", "/dev/data"]"#)
        + &format("b", r#"only_if = ["/bin/sh", "-c", "! blkid /dev/data"]"#)
        + &format("c", r#"creates = "/dev/disk/by-label/precious""#);
    assert_contains(&node.manifest("apply", &site).success(), "no changes");
    let plan = node.manifest("plan", &site).success();
    assert_contains(&plan, "the apply decides: the sandbox cannot show `/dev/data`");
    assert!(!plan.stdout.contains("drift"), "{plan}");

    let mistyped = format("a", r#"unless = ["/usr/bin/blkid", "/dev/data"]"#);
    assert_contains(&node.manifest("apply", &mistyped).exits_with(1), "write `/usr/sbin/blkid`");

    node.machine.write(POLICY, ALLOW_BUILTINS);
    let refused = node.manifest("apply", &site).exits_with(1);
    assert_contains(&refused, "2 failed, 1 unchanged");
    assert_contains(&refused, "`processes { check }`");
    let query = r#"query "a" { command = ["/bin/sh", "-c", "blkid /dev/data || echo blank"] }"#;
    assert_contains(&node.manifest("plan", query).exits_with(1), "cannot show `/dev/data`");
    node.compile(&site);
    node.machine
        .write(POLICY, node.run(&["policy", "suggest", "/root/site/site.hcl"]).success().stdout);
    let _ = node.site("apply").success();
    assert_eq!(node.machine.shell("debugfs -R 'cat /file' /dev/data"), "irreplaceable\n");

    // A saved plan allows the command that it has left to the apply.
    let rule = "module \"exec\" {\nprocesses { check = [[\"/usr/sbin/blkid\", \"*\"]] }\n}";
    node.machine.write(POLICY, format!("{ALLOW_BUILTINS}{rule}"));
    node.compile(
        &format("a", r#"unless = ["/usr/sbin/blkid", "/dev/data"]"#).replace("data", "blank"),
    );
    node.machine.shell(
        "cd /root/site; runtime plan --out saved; runtime apply --plan saved; blkid /dev/blank",
    );
}

#[test]
fn declared_type_takes_no_hidden_file_for_missing() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir /etc/app /srv/marks; echo kept > /etc/app/a");
    let mark = include_str!("../../contract/1.0/site/mark.type.hcl");
    let site = "module \"mark\" { source = \"./mark.type.hcl\" }\n".to_owned()
        + &resource("mark", "a", r#"name = "a"; text = "kept""#);
    let suggest = |text: String| {
        node.machine.write("/root/site/mark.type.hcl", text);
        node.compile(&site);
        let policy = node.run(&["policy", "suggest", "/root/site/site.hcl"]).success().stdout;
        node.machine.write(POLICY, &policy);
        policy
    };
    suggest(mark.replace("test -e /srv/marks/", "test -e /etc/app/"));
    assert_contains(&node.site("apply").exits_with(1), "see `reads`");
    assert!(!node.machine.has("/srv/marks/a"));

    // Neither its arguments nor its input name the hidden setting.
    node.machine.shell("echo /srv/marks > /etc/app/directory; touch /srv/marks/b");
    suggest(mark.replace("test -e /srv/marks/", "test -e $(cd /; cat etc/app/directory)/"));
    node.compile(&site.replace("\"a\"", "\"b\"").replace("text =", "ensure = \"absent\"\ntext ="));
    assert_contains(&node.site("apply").exits_with(1), "cannot show `/etc/app/directory`");

    let unconfined = mark.replace(r#"writes      = "/srv/marks""#, "unconfined = true");
    let policy =
        suggest(unconfined.replace("/srv/marks", "/etc/app").replace("echo $TEXT", "echo lost"));
    assert_contains(
        &node.site("plan").exits_with(2),
        "the apply decides: the sandbox cannot show `/etc/app/a`",
    );
    let _ = node.site("apply").success();
    node.machine.write(POLICY, policy.replace(" check ", " query "));
    assert_contains(&node.site("apply").exits_with(1), "`processes { check }`");
    assert_eq!(node.machine.read("/etc/app/a"), "kept\n");
}

#[test]
fn output_of_guard_on_the_node_needs_reveal() {
    let node = ServiceTestMachine::without_init();
    let guard =
        r#"only_if = ["/bin/sh", "-c", "touch /srv/real && echo $((6 * 7))x >&2 && false"]"#;
    node.compile(&resource(
        "exec",
        "a",
        &format!("shell = \"true\"; show_output = \"always\"; {guard}"),
    ));
    let _ = node.site("plan").success();
    assert!(!node.machine.has("/srv/real"));
    assert!(
        !node.site("apply").success().to_string().contains("42x") && node.machine.has("/srv/real")
    );
    assert_contains(&node.run(&["apply", "/root/site/site.hcl", "--reveal"]), "42x");
}

#[test]
fn client_of_samba_answers_in_the_sandbox() {
    let node = ServiceTestMachine::with(
        crate::with_runtime(System::Debian13).with_packages("samba smbclient").enter(),
    );
    node.machine.shell(
        "useradd alice; sed -i '/map to guest/d' /etc/samba/smb.conf; ip link set lo up; mkdir -p /run/samba; smbd > /dev/null 2>&1
        timeout 60 sh -c 'until ss -ltn | grep -q :445; do sleep 0.2; done'",
    );
    node.machine.write(POLICY, ALLOW_BUILTINS);
    let attributes = r#"shell = "(echo $PASSWD && echo $PASSWD) | smbpasswd -sa alice"; environment = { PASSWD = "correct-horse" }
        unless = ["/usr/bin/smbclient", "-L", "127.0.0.1", "-U", "alice"]; sockets = ["tcp:127.0.0.1:445"]"#;
    node.settles(&resource("exec", "password", attributes));
}

#[test]
#[ignore = "boots a virtual machine: `cargo xtask prerelease slow`"]
fn hardened_kernel_misleads_no_guard_and_swap_is_undone() {
    let emulator = crate::with_runtime(System::Emulator).enter();
    insta::assert_snapshot!(emulator.shell_in_virtual_machine(include_str!("kernel.sh")), @r"
    apply: 1 created
    1
    undo: 1 updated
    0
    the apply decides: the sandbox on this node lacks user namespaces (see the parameter `user.max_user_namespaces`)
    apply: no changes, 1 unchanged
    apply: 1 failed
    17
    the apply decides: the sandbox on this node lacks overlays (see the kernel module `overlay`)
    apply: no changes, 1 unchanged
    apply: 1 failed
    17
    ");
}
