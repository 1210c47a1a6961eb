//! `runtime undo`, `--undo-on-failure` and `--confirm`, judged by the machine.
#![allow(clippy::disallowed_methods, reason = "copies the disk of a machine")]

use testkit::machine::System;

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const BUNDLE: &str = "/root/site/site.wasm.tar";

fn file(path: &str, more: &str) -> String {
    resource("file", path.rsplit('/').next().unwrap(), &format!("path = \"{path}\"; {more}"))
}

#[test]
fn undo_steps_back_and_can_be_undone() {
    let node = ServiceTestMachine::without_init();
    node.machine.write("/srv/a", "by hand\n");
    let site = |text: &str| {
        file("/srv/a", &format!(r#"content = "{text}\n""#))
            + &file("/srv/new/b", r#"content = "b"; parents = true"#)
    };
    let _ = node.converges(&site("one"));
    let _ = node.converges(&site("two"));
    assert_contains(&node.run(&["undo", "--dry-run"]).success(), "+one");
    assert_eq!(node.machine.read("/srv/a"), "two\n");
    let _ = node.run(&["undo"]).success();
    assert_eq!(node.machine.read("/srv/a"), "one\n");
    assert_contains(&node.site("apply").exits_with(3), "was rolled back");

    let undo = node.run(&["undo", "--json"]).success();
    assert!(node.machine.read("/srv/a") == "by hand\n" && !node.machine.has("/srv/new"), "{undo}");
    assert!(!node.run(&["why", "/srv/a"]).stdout.contains("file.a"));
    assert_contains(&node.run(&["undo"]).exits_with(64), "no run has changes");

    let result: serde_json::Value =
        serde_json::from_str(undo.stdout.lines().last().unwrap()).unwrap();
    let _ = node.run(&["undo", result["data"]["run"].as_str().unwrap()]).success();
    assert_eq!(node.machine.read("/srv/a") + &node.machine.read("/srv/new/b"), "one\nb");
    assert_contains(&node.run(&["why", "/srv/a"]), "file.a");
    let _ = node.run(&["apply", BUNDLE, "--again"]).success();
    assert_eq!(node.machine.read("/srv/a"), "two\n");
}

#[test]
fn each_kept_run_can_be_undone() {
    let node = ServiceTestMachine::without_init();
    node.machine
        .write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }\nundo { runs = 3 }\n");
    for version in 1..=5 {
        let _ = node.converges(&file("/srv/a", &format!(r#"content = "{version}""#)));
    }
    for version in ["4", "3", "2"] {
        let _ = node.run(&["undo"]).success();
        assert_eq!(node.machine.read("/srv/a"), version);
    }
    assert_contains(&node.run(&["undo"]).exits_with(64), "no run has changes");
}

#[test]
fn what_others_have_changed_stays() {
    let node = ServiceTestMachine::without_init();
    let site = file("/srv/a", r#"content = "a""#)
        + &file("/srv/data", r#"ensure = "directory""#)
        + &file("/srv/b", r#"content = "b""#);
    let command = resource("exec", "a", r#"shell = "touch /srv/done"; creates = "/srv/done""#);
    assert_contains(
        &node.manifest("plan", &command),
        "no undo: nothing records what `/bin/sh` changes",
    );
    let _ = node.converges(&(site + &command));
    node.machine.shell("echo more >> /srv/a; touch /srv/data/rule");
    let undo = node.run(&["undo"]).exits_with(3);
    for text in [
        "`/srv/a` stays, because somebody has changed it",
        "it holds `/srv/data/rule`",
        "it has run `/bin/sh`",
    ] {
        assert_contains(&undo, text);
    }
    assert_eq!(
        node.machine.shell("cd /srv; ls -d a b data/rule done 2> /dev/null | xargs"),
        "a data/rule done\n"
    );
}

#[test]
fn command_names_its_undo() {
    let node = ServiceTestMachine::without_init();
    let site = resource(
        "exec",
        "a",
        r#"shell = "mkdir $D"; creates = "/srv/d"; environment = { D = "/srv/d" }; undo = ["/bin/sh", "-c", "rmdir $D"]"#,
    );
    assert!(!node.manifest("plan", &site).stdout.contains("no undo"));
    let _ = node.converges(&site);
    let _ = node.run(&["undo"]).success();
    assert!(!node.machine.has("/srv/d"));
}

#[test]
fn old_secret_stays_secret_and_can_be_erased() {
    let node = ServiceTestMachine::without_init();
    for secret in ["hunter2", "hunter3"] {
        let _ = node.converges(&file("/srv/db", &format!(r#"content = sensitive("{secret}")"#)));
    }
    assert_eq!(node.machine.shell("grep -rl hunter2 /var/lib/runtime | xargs stat -c %a"), "600\n");
    let undo = node.run(&["undo", "-v"]).success();
    assert_contains(&undo, "an earlier secret returns");
    let output =
        format!("{undo}{}", node.manifest("plan", &file("/srv/db", r#"content = "plain""#)));
    assert!(node.machine.read("/srv/db") == "hunter2" && !output.contains("hunter"), "{output}");
    let _ = node.run(&["undo", "--forget"]).success();
    assert_eq!(node.machine.shell("grep -rl hunter /var/lib/runtime || true"), "");

    node.machine
        .write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }\nundo { runs = 0 }\n");
    let _ = node.converges(&file("/srv/db", r#"content = "plain""#));
    assert_eq!(node.machine.shell("grep -rl hunter /var/lib/runtime || true"), "");
    node.compile(&file("/srv/db", r#"content = "other""#));
    assert_contains(
        &node.run(&["apply", BUNDLE, "--undo-on-failure"]).exits_with(4),
        "keeps no runs",
    );
}

#[test]
fn content_without_room_is_named_and_stays() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("head -c 5000 /dev/zero > /srv/a");
    node.machine.write(
        "/etc/runtime/policy.hcl",
        "builtins { allow = [\"*\"] }\nundo { size = \"1KiB\" }\n",
    );
    assert_contains(
        &node.manifest("apply", &file("/srv/a", r#"content = "a""#)).success(),
        "an undo cannot restore `/srv/a`",
    );
    assert_contains(&node.run(&["undo"]).exits_with(3), "no copy of its old content");
    assert_eq!(node.machine.read("/srv/a"), "a");
}

#[test]
fn set_id_bit_returns_only_with_its_content() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("install -m 4755 /bin/true /srv/tool");
    let _ = node.converges(&file("/srv/tool", r#"owner = "daemon""#));
    node.machine.shell("cat /bin/sh > /srv/tool");
    let _ = node.run(&["undo"]).exits_with(3);
    assert_eq!(node.machine.shell("stat -c '%U %a' /srv/tool"), "daemon 755\n");
}

#[test]
fn failed_release_leaves_the_site_as_before() {
    let node = ServiceTestMachine::systemd_with("nginx");
    let get = r#"["/usr/bin/python3", "-c", "import urllib.request as r; r.urlopen('http://127.0.0.1:81')"]"#;
    let site = |status: u16| {
        let content = format!(r#"content = sensitive("server {{ listen 81;return {status};}}")"#);
        let check = get.replace("; ", ";");
        let meta =
            format!("meta {{; subscribe = [file.site]; health {{; command = {check}; }}; }}");
        resource("file", "site", &format!(r#"path = "/etc/nginx/conf.d/a.conf"; {content}"#))
            + &resource("service", "a", &format!(r#"name = "nginx"; ensure = "running"; {meta}"#))
    };
    let _ = node.converges(&site(200));
    node.compile(&site(500));
    assert_contains(
        &node.run(&["apply", BUNDLE, "--undo-on-failure"]).exits_with(1),
        "; rolled back",
    );
    node.machine
        .shell(r#"python3 -c "import urllib.request as r; r.urlopen('http://127.0.0.1:81')""#);

    // Only the operator's undo refuses the same manifest. Another compilation has another salt.
    let _ = node.manifest("apply", &site(500)).exits_with(1);
    let _ = node.run(&["undo", "--yes"]).success();
    assert_contains(&node.manifest("apply", &site(500)).exits_with(3), "was rolled back");
    let _ = node.converges(&site(204));
}

#[test]
fn new_package_goes_and_its_configuration_stays() {
    let node = ServiceTestMachine::with_repository();
    let _ = node.converges(&resource("package", "a", r#"name = "nginx"; hold = true"#));
    let _ = node.run(&["undo"]).success();
    assert!(!node.machine.has("/usr/sbin/nginx") && node.machine.has("/etc/nginx/nginx.conf"));
    assert_eq!(node.machine.shell("apt-mark showhold"), "");

    node.machine.shell("apt-get install -qq -y sudo > /dev/null");
    let removal = resource("package", "a", r#"name = "nftables"; ensure = "absent""#);
    node.machine.shell("apt-get install -qq -y nftables > /dev/null");
    assert_contains(&node.manifest("plan", &removal), "no undo:");
    let _ = node.converges(&removal);
    assert_contains(&node.run(&["undo", "--dry-run"]).exits_with(3), "`--packages`");
    let _ = node.run(&["undo", "--packages"]).success();
    assert!(node.machine.has("/usr/sbin/nft"));
}

#[test]
fn unconfirmed_run_is_undone_after_kill_and_boot() {
    let node = ServiceTestMachine::systemd();
    let wait = "while systemctl is-active -q runtime-confirm; do sleep 0.2; done";
    let kills = resource(
        "exec",
        "a",
        r#"shell = "pkill -KILL -f 'runtime [a]pply'"; always = true; meta {; require = [file.a]; }"#,
    );
    node.compile(&(file("/srv/a", r#"content = "a""#) + &kills));
    assert_ne!(node.run(&["apply", BUNDLE, "--confirm=5s"]).code, Some(0));
    assert!(node.machine.has("/srv/a"));
    assert_contains(&node.site("apply").exits_with(75), "awaits its confirmation");
    node.machine.shell(wait);
    assert!(
        !node.machine.has("/srv/a")
            && !node.machine.has("/etc/systemd/system/runtime-confirm.service")
    );

    node.compile(&file("/srv/b", r#"content = "b""#));
    let _ = node.run(&["apply", BUNDLE, "--confirm=1h"]).success();
    // Another machine boots from the disk as it is now, as after a loss of power.
    let disk = tempfile::tempdir().unwrap();
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .arg(node.machine.written().join("."))
        .arg(disk.path())
        .status();
    assert!(copied.unwrap().success() && disk.path().join("srv/b").exists());
    drop(node);
    let restarted = crate::with_runtime(System::Debian).with_layer(disk.path().to_owned()).boot();
    assert!(
        restarted
            .shell(&format!("{wait}; journalctl --sync; journalctl -u runtime-confirm"))
            .contains("file.b deleted")
    );
    assert!(!restarted.has("/srv/b"));
}

#[test]
fn terminal_is_asked_before_deletion() {
    let node = ServiceTestMachine::without_init();
    node.machine.write("/srv/a", "a");
    node.compile(&file("/srv/a", r#"ensure = "absent""#));
    let answer = |command: &str, word: &str| {
        node.machine.run(&[
            "sh",
            "-c",
            &format!("echo {word} | script -qec 'runtime {command}' /dev/null"),
        ])
    };
    assert_contains(&answer(&format!("apply {BUNDLE}"), "n").exits_with(4), "Apply it? [y/N]");
    assert!(node.machine.has("/srv/a"));
    let _ = answer(&format!("apply {BUNDLE}"), "y").success();
    let _ = answer("undo", "n").exits_with(4);
    assert!(!node.machine.has("/srv/a"));
    let _ = answer("undo --yes", "n").success();
    assert!(node.machine.has("/srv/a"));
}

#[test]
fn side_effects_are_taken_back() {
    let node = ServiceTestMachine::systemd();
    let unit = "ExecStart=/bin/sleep infinity";
    node.unit("a.service", &format!("{unit}\n[Install]\nWantedBy=multi-user.target"));
    node.unit("b.service", &format!("{unit}\n[Unit]\nRequires=a.service"));
    let forwarding = r#"name = "a"; values = { "net.ipv4.ip_forward" = 1 }"#;
    for (state, (type_name, attributes), judge) in [
        (
            "mkdir -m 700 /srv/t",
            ("permissions", r#"path = "/srv/t"; mode = "go+rwX""#),
            "stat -c %a /srv/t",
        ),
        (
            "groupadd g; useradd -G g u",
            ("group", r#"name = "g"; ensure = "absent""#),
            "getent group g",
        ),
        (
            "gpasswd -A u g",
            ("user", r#"name = "u"; ensure = "absent""#),
            "grep ^g: /etc/gshadow; id u",
        ),
        ("true", ("user", r#"name = "v"; home = "/home/v"; manage_home = true"#), "ls /home"),
        (
            "systemctl add-wants timers.target a",
            ("service", r#"name = "a"; enabled = false"#),
            "find /etc/systemd -name a.service",
        ),
        (
            "systemctl start b",
            ("service", r#"name = "a"; ensure = "stopped""#),
            "systemctl is-active a b",
        ),
        (
            "sysctl net.ipv4.ip_forward=0 net.ipv4.conf.all.accept_redirects=0 net.ipv4.conf.lo.forwarding=1",
            ("sysctl", forwarding),
            "sysctl -a -r 'ipv4.*(forward|accept_redirects)'",
        ),
        (
            "install -m 600 /etc/passwd /srv/l; ln /srv/l /srv/m",
            ("file", r#"path = "/srv/l"; mode = "0666""#),
            "stat -c %a /srv/m",
        ),
        ("true", ("file", r#"path = "/srv/l"; content = "new"; write = "in-place""#), "cat /srv/m"),
        (
            "(umask 077; echo hunter2 > /srv/private)",
            ("file", r#"path = "/srv/private"; ensure = "absent""#),
            "cat /srv/private",
        ),
    ] {
        node.machine.shell(state);
        let before = node.machine.shell(judge);
        let _ = node.converges(&resource(type_name, "a", attributes));
        let undo = node.run(&["undo"]).success();
        assert!(
            node.machine.shell(judge) == before && !undo.stdout.contains("hunter2"),
            "{attributes}: {before}{undo}"
        );
    }
}

#[test]
fn object_in_use_is_not_taken_back_silently() {
    let node = ServiceTestMachine::systemd();
    let deny = r#"python3 -c "import os; os.setxattr('/srv/a', 'user.note', b'mine')""#;
    for (manifest, later, message) in [
        (file("/srv/a", r#"content = "a""#), deny, "somebody has changed it"),
        (file("/srv/m/b", "parents = true"), "mount -t tmpfs tmpfs /srv/m", "another file system"),
        (
            resource("user", "a", r#"name = "u""#),
            "systemd-run -p Type=exec --uid u sleep 600",
            "runs as this user",
        ),
    ] {
        let _ = node.converges(&manifest);
        node.machine.shell(later);
        let undo = node.run(&["undo"]);
        assert!(undo.code != Some(0) && undo.stdout.contains(message), "{undo}");
    }
    let _ = node.converges(
        &file(
            "/etc/systemd/system/own.service",
            r#"content = "[Service]\nExecStart=/bin/tail -f /dev/null\n""#,
        )
        .replace("own.service\" {", "own\" {"),
    );
    node.machine.shell("systemctl start own");
    let _ = node.run(&["undo"]).success();
    node.machine.check("pgrep -x tail").exits_with(1);

    let user = resource("user", "b", r#"name = "w""#);
    let first = node.converges(&user).stdout;
    let _ = node.converges(&(user + &file("/srv/owned", r#"owner = "w""#)));
    assert_contains(
        &node.run(&["undo", &first.split_once("(run ").unwrap().1[..8]]).exits_with(3),
        "undo that run first",
    );
}

#[test]
fn undo_obeys_todays_policy() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "install -dm 700 /etc/runtime/secrets; umask 077; echo hunter2 > /etc/runtime/secrets/db",
    );
    let policy = |secret: &str, more: &str| {
        let secret =
            format!("secret \"db\" {{\nowners = [\"site\"]\nmodules = [\"file\"]\n{secret}\n}}");
        node.machine.write(
            "/etc/runtime/policy.hcl",
            format!("builtins {{ allow = [\"*\"] }}\n{secret}\n{more}\n"),
        );
    };
    let apply = |site: &str| {
        node.compile(site);
        node.run(&["apply", BUNDLE, "--again"]).success()
    };
    let command = resource(
        "exec",
        "a",
        r#"command = ["/bin/true"]; always = true; undo = ["/bin/touch", "/srv/undone"]"#,
    );
    for rule in [
        r#"deny { programs = ["/usr/bin/touch"] }"#,
        r#"deny { modules = ["exec"] }"#,
        "module \"exec\" {\nprocesses { run = [[\"/bin/true\"]] }\n}",
    ] {
        policy("", "");
        let _ = apply(&(command.clone() + &file("/srv/a", r#"content = "a""#)));
        policy("", rule);
        assert_contains(
            &node.run(&["undo"]).exits_with(3),
            "`/bin/touch /srv/undone` stays, because the policy",
        );
        assert!(!node.machine.has("/srv/undone") && !node.machine.has("/srv/a"), "{rule}");
    }

    policy("", "");
    let _ = apply(
        &(resource("user", "a", r#"name = "anna""#) + &file("/lib/a.conf", r#"content = "a""#)),
    );
    policy("", "deny {\nusers = [\"anna\"]\ngroups = [\"anna\"]\nfiles = [\"/lib/*.conf\"]\n}");
    let _ = node.run(&["undo"]).exits_with(3);
    node.machine.shell("id anna; test -e /lib/a.conf");

    let secret = |text: &str, mode: &str| {
        file("/srv/db", &format!(r#"content = "{text}${{secret("db")}}"; mode = "{mode}""#))
    };
    for second in [secret("", "0600"), secret("new ", "0600")] {
        policy("", "");
        let _ = (apply(&secret("", "0644")), policy("mode = \"0600\"", ""), apply(&second));
        assert_contains(&node.run(&["undo"]).exits_with(3), "at most mode 0600");
        assert_eq!(node.machine.shell("stat -c %a /srv/db; rm /srv/db"), "600\n");
    }
    // The limit is that of the secret, and not of the text that was there before.
    node.machine.shell("echo plain > /srv/db");
    let _ = (apply(&secret("", "0600")), node.run(&["undo"]).success());
    assert_eq!(node.machine.shell("stat -c %a /srv/db; cat /srv/db"), "644\nplain\n");
}

#[test]
fn undo_restores_directory_that_link_has_replaced() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("mkdir -p /srv/current/sub /srv/new/sub; echo old | tee /srv/current/a /srv/current/sub/b; echo new > /srv/new/a");
    let link = file("/srv/current", r#"ensure = "symlink"; target = "new"; force = true"#);
    assert_contains(&node.manifest("plan", &link), "all files in it are deleted");
    let _ = node.converges(&link);
    let _ = node.run(&["undo"]).success();
    assert_eq!(node.machine.shell("cd /srv; cat current/a current/sub/b new/a"), "old\nold\nnew\n");
}
