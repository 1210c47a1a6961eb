//! Guards and conditions that look at something in which the copy differs from its node.

use super::{compare_with_apply, in_copy, node, rehearse, shell_command};
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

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
fn apply_after_rehearsal_does_what_the_node_needs() {
    let node = node();
    node.machine.shell("ip link add near type veth peer name far");
    node.machine
        .write("/root/site/site.hcl", guarded(&node, "a", "grep -q near /proc/net/dev", ""));
    let output =
        node.run(&["apply", "/root/site/site.hcl", "--rehearse", "--color", "never"]).success();
    assert_contains(&output, "rehearsal: no changes, 1 unchanged\n");
    assert_contains(&output, "apply: 1 updated");
}

#[test]
fn mount_of_the_node_counts_as_unchanged() {
    let node = node();
    let manifest = |content: &str| {
        resource("mount", "live", r#"path = "/srv/live"; device = "tmpfs"; fstype = "tmpfs""#)
            + &resource("file", "a", &format!(r#"path = "/srv/live/a"; content = "{content}""#))
    };
    node.machine.write("/root/site/site.hcl", manifest("old"));
    let _ = node.run(&["apply", "/root/site/site.hcl"]).success();
    assert_contains(
        &rehearse(&node, &manifest("new"), &[]).success(),
        "rehearsal: 1 updated, 1 unchanged",
    );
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
