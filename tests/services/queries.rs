//! Queries and guards, which run on a private copy of the node.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

#[test]
fn answers_reach_other_resources() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir -p /srv/d/one; (umask 077; echo hunter2 > /srv/token)");
    let site = r#"
        resource "user" "git" {
          name = "git"
          home = "/var/lib/git"
        }
        query "git" { account = "git" }
        query "names" { directory = "/srv/d" }
        query "version" { file = "/etc/debian_version" }
        query "writes" { command = ["/bin/sh", "-c", "touch /srv/written; echo a; echo b"] }
        query "token" {
          file      = "/srv/token"
          sensitive = true
        }
        resource "file" "a" {
          path    = "/srv/a"
          content = "${query.git.home} ${query.names.names[0]} ${query.writes.lines[1]} ${query.version.text}\n"
        }
        resource "file" "b" {
          path    = "/srv/b"
          content = query.token.secret
        }"#;
    node.compile(site);
    assert_contains(&node.site("plan").exits_with(2), "may change more:");
    let applied = node.converges(site).to_string();
    assert_eq!(
        node.machine.read("/srv/a"),
        format!("/var/lib/git one b {}", node.machine.read("/etc/debian_version"))
    );
    assert!(
        node.machine.read("/srv/b") == "hunter2"
            && !applied.contains("hunter2")
            && !node.machine.has("/srv/written"),
        "{applied}"
    );
    assert_eq!(node.machine.shell("grep -rl hunter2 /var/lib/runtime || true"), "");

    node.machine.shell("mkdir /srv/d/first");
    assert_contains(&node.site("plan").exits_with(2), "+/var/lib/git first b");
    node.compile(&site.replace("/var/lib/git", "/srv/git"));
    assert_contains(&node.site("plan").exits_with(2), "known only after the change of `user.git`");
}

#[test]
fn missing_answer_is_never_empty() {
    let node = ServiceTestMachine::without_init();
    for question in [r#"command = ["/bin/false"]"#, r#"file = "/none""#, r#"account = "none""#] {
        let reader = resource("file", "a", r#"path = "/srv/a"; content = query.a.text"#);
        let _ = node.manifest("apply", &(resource("query", "a", question) + &reader)).exits_with(1);
    }
    assert!(!node.machine.has("/srv/a"));
}

#[test]
fn guard_that_cannot_ask_is_no_answer() {
    let node = ServiceTestMachine::systemd_with("nginx curl");
    node.machine.shell("systemctl start nginx");
    // A policy without `check` keeps guards in the sandbox.
    node.machine.write("/etc/runtime/policy.hcl", r#"builtins { allow = ["*"] }"#);
    let guarded = |guard: &str| {
        node.manifest(
            "apply",
            &resource("exec", "a", &format!(r#"shell = "touch /srv/ran"; {guard}"#)),
        )
    };
    let is_active = r#"unless = ["/usr/bin/systemctl", "is-active", "nginx"]"#;
    for guard in [
        r#"unless = ["/usr/bin/curl", "http://127.0.0.1/"]"#,
        r#"unless = ["/usr/bin/curl", "http://a.example/"]"#,
        r#"only_if = ["/usr/bin/pgrep", "nginx"]"#,
        is_active,
    ] {
        let _ = guarded(guard).exits_with(1);
    }
    let _ =
        guarded(&format!(r#"{is_active}; sockets = ["/run/dbus/system_bus_socket"]"#)).success();
    assert!(!node.machine.has("/srv/ran"));
}

#[test]
fn output_is_shown_as_lines() {
    let node = ServiceTestMachine::without_init();
    // A policy without `check` keeps guards in the sandbox.
    node.machine.write("/etc/runtime/policy.hcl", r#"builtins { allow = ["*"] }"#);
    let exec = r#"shell = "seq 2"; only_if = ["/bin/echo", "asked"]; show_output = "always""#;
    let applied = node.manifest("apply", &resource("exec", "a", exec)).success();
    assert_contains(&applied, "log: 1\n      log: 2\n");
    assert_contains(&applied, "log: `only_if`: asked\n");
}

#[test]
fn validator_works_in_user_namespace() {
    let node = ServiceTestMachine::without_init();
    let file = resource(
        "file",
        "a",
        r#"path = "/srv/a"; content = "a"; validate = ["/bin/grep", "-q", "b", "{}"]"#,
    );
    node.machine.write("/root/site/site.hcl", file);
    // Like a container manager, make all mounts inside the user namespace.
    let container =
        "set -e; mount -t tmpfs -o mode=755 none /mnt; cd /mnt; mkdir -p proc dev srv tmp old usr/bin usr/lib usr/lib64
        cp -R /etc /bin /lib /lib64 /root/site/site.hcl .; cp \"$(command -v runtime)\" .; mount -t proc proc proc
        for name in usr/bin usr/lib usr/lib64; do mount --bind /$name $name; done
        for name in null zero full random urandom; do touch dev/$name; mount --bind /dev/$name dev/$name; done
        pivot_root . old; umount -l /old; /runtime plan /site.hcl";
    node.machine.write("/root/container", container);
    let enter = "mkdir /run/proc; mount -t proc proc /run/proc; unshare --user --map-root-user --mount --pid --fork sh /root/container";
    assert_contains(&node.machine.run(&["sh", "-c", enter]), "the program exited with code 1");
}
