//! `runtime undo`, `--undo-on-failure` and `--confirm`, judged by the machine.
#![allow(clippy::disallowed_methods, reason = "copies the disk of a machine")]

use testkit::machine::System;

use crate::services::on::{On, resource, says};

const BUNDLE: &str = "/root/site/site.wasm.tar";

fn file(path: &str, more: &str) -> String {
    resource("file", path.rsplit('/').next().unwrap(), &format!("path = \"{path}\"; {more}"))
}

#[test]
fn undo_steps_back_and_can_be_undone() {
    let on = On::without_init();
    on.machine.write("/srv/a", "by hand\n");
    let site = |text: &str| {
        file("/srv/a", &format!(r#"content = "{text}\n""#)) + &file("/srv/new/b", r#"content = "b"; parents = true"#)
    };
    let _ = on.converges(&site("one"));
    let _ = on.converges(&site("two"));
    says(&on.run(&["undo", "--noop"]).success(), "+one");
    assert_eq!(on.machine.read("/srv/a"), "two\n");
    let _ = on.run(&["undo"]).success();
    assert_eq!(on.machine.read("/srv/a"), "one\n");
    says(&on.site("apply").exits_with(3), "is held back");

    let undo = on.run(&["undo", "--json"]).success();
    assert!(on.machine.read("/srv/a") == "by hand\n" && !on.machine.has("/srv/new"), "{undo}");
    assert!(!on.run(&["why", "/srv/a"]).stdout.contains("file.a"));
    says(&on.run(&["undo"]).exits_with(64), "no run has changes");

    let result: serde_json::Value = serde_json::from_str(undo.stdout.lines().last().unwrap()).unwrap();
    let _ = on.run(&["undo", result["data"]["run"].as_str().unwrap()]).success();
    assert_eq!(on.machine.read("/srv/a") + &on.machine.read("/srv/new/b"), "one\nb");
    says(&on.run(&["why", "/srv/a"]), "file.a");
    let _ = on.run(&["apply", BUNDLE, "--again"]).success();
    assert_eq!(on.machine.read("/srv/a"), "two\n");
}

#[test]
fn what_others_have_changed_stays() {
    let on = On::without_init();
    let site =
        file("/srv/a", r#"content = "a""#) + &file("/srv/data", r#"ensure = "directory""#) + &file("/srv/b", r#"content = "b""#);
    let command = resource("exec", "a", r#"shell = "touch /srv/done"; creates = "/srv/done""#);
    says(&on.manifest("plan", &command), "no undo: nothing records what `/bin/sh` changes");
    let _ = on.converges(&(site + &command));
    on.machine.shell("echo more >> /srv/a; touch /srv/data/row");
    let undo = on.run(&["undo"]).exits_with(3);
    for text in ["`/srv/a` stays, because somebody has changed it", "it holds `/srv/data/row`", "it has run `/bin/sh`"] {
        says(&undo, text);
    }
    assert_eq!(on.machine.shell("cd /srv; ls -d a b data/row done 2> /dev/null | xargs"), "a data/row done\n");
}

#[test]
fn command_names_its_undo() {
    let on = On::without_init();
    let site = resource(
        "exec",
        "a",
        r#"shell = "mkdir $D"; creates = "/srv/d"; environment = { D = "/srv/d" }; undo = ["/bin/sh", "-c", "rmdir $D"]"#,
    );
    assert!(!on.manifest("plan", &site).stdout.contains("no undo"));
    let _ = on.converges(&site);
    let _ = on.run(&["undo"]).success();
    assert!(!on.machine.has("/srv/d"));
}

#[test]
fn old_secret_stays_secret_and_can_be_erased() {
    let on = On::without_init();
    for secret in ["hunter2", "hunter3"] {
        let _ = on.converges(&file("/srv/db", &format!(r#"content = sensitive("{secret}")"#)));
    }
    assert_eq!(on.machine.shell("grep -rl hunter2 /var/lib/runtime | xargs stat -c %a"), "600\n");
    let undo = on.run(&["undo", "-v"]).success();
    says(&undo, "an earlier secret returns");
    let output = format!("{undo}{}", on.manifest("plan", &file("/srv/db", r#"content = "plain""#)));
    assert!(on.machine.read("/srv/db") == "hunter2" && !output.contains("hunter"), "{output}");
    let _ = on.run(&["undo", "--forget"]).success();
    assert_eq!(on.machine.shell("grep -rl hunter /var/lib/runtime || true"), "");

    on.machine.write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }\nundo { runs = 0 }\n");
    let _ = on.converges(&file("/srv/db", r#"content = "plain""#));
    assert_eq!(on.machine.shell("grep -rl hunter /var/lib/runtime || true"), "");
    on.compile(&file("/srv/db", r#"content = "other""#));
    says(&on.run(&["apply", BUNDLE, "--undo-on-failure"]).exits_with(4), "keeps no runs");
}

#[test]
fn content_without_room_is_named_and_stays() {
    let on = On::without_init();
    on.machine.shell("head -c 5000 /dev/zero > /srv/a");
    on.machine.write("/etc/runtime/policy.hcl", "builtins { allow = [\"*\"] }\nundo { size = \"1KiB\" }\n");
    says(&on.manifest("apply", &file("/srv/a", r#"content = "a""#)).success(), "an undo cannot restore `/srv/a`");
    says(&on.run(&["undo"]).exits_with(3), "no room");
    assert_eq!(on.machine.read("/srv/a"), "a");
}

#[test]
fn set_id_bit_returns_only_with_its_content() {
    let on = On::without_init();
    on.machine.shell("install -m 4755 /bin/true /srv/tool");
    let _ = on.converges(&file("/srv/tool", r#"owner = "daemon""#));
    on.machine.shell("cat /bin/sh > /srv/tool");
    let _ = on.run(&["undo"]).exits_with(3);
    assert_eq!(on.machine.shell("stat -c '%U %a' /srv/tool"), "daemon 755\n");
}

#[test]
fn failed_release_leaves_the_site_as_before() {
    let on = On::systemd().with_packages("nginx");
    let get = r#"["/usr/bin/python3", "-c", "import urllib.request as r; r.urlopen('http://127.0.0.1:81')"]"#;
    let site = |status: u16| {
        let content = format!(r#"content = sensitive("server {{ listen 81;return {status};}}")"#);
        let check = get.replace("; ", ";");
        let meta = format!("meta {{; subscribe = [file.site]; health {{; command = {check}; }}; }}");
        resource("file", "site", &format!(r#"path = "/etc/nginx/conf.d/a.conf"; {content}"#))
            + &resource("service", "a", &format!(r#"name = "nginx"; ensure = "running"; {meta}"#))
    };
    let _ = on.converges(&site(200));
    on.compile(&site(500));
    says(&on.run(&["apply", BUNDLE, "--undo-on-failure"]).exits_with(1), "its changes are taken back");
    on.machine.shell(r#"python3 -c "import urllib.request as r; r.urlopen('http://127.0.0.1:81')""#);
    // Another compilation has another salt.
    says(&on.manifest("apply", &site(500)).exits_with(3), "is held back");
    let _ = on.converges(&site(204));
}

#[test]
fn new_package_goes_and_its_configuration_stays() {
    let on = On::systemd().with_packages("");
    let _ = on.converges(&resource("package", "a", r#"name = "nginx"; hold = true"#));
    let _ = on.run(&["undo"]).success();
    assert!(!on.machine.has("/usr/sbin/nginx") && on.machine.has("/etc/nginx/nginx.conf"));
    assert_eq!(on.machine.shell("apt-mark showhold"), "");

    on.machine.shell("apt-get install -qq -y sudo > /dev/null");
    let removal = resource("package", "a", r#"name = "nftables"; ensure = "absent""#);
    on.machine.shell("apt-get install -qq -y nftables > /dev/null");
    says(&on.manifest("plan", &removal), "no undo:");
    let _ = on.converges(&removal);
    says(&on.run(&["undo", "--noop"]).exits_with(3), "`--packages`");
    let _ = on.run(&["undo", "--packages"]).success();
    assert!(on.machine.has("/usr/sbin/nft"));
}

#[test]
fn unconfirmed_run_is_undone_after_kill_and_boot() {
    let on = On::systemd();
    let wait = "while systemctl is-active -q runtime-confirm; do sleep 0.2; done";
    let kills =
        resource("exec", "a", r#"shell = "pkill -KILL -f 'runtime [a]pply'"; always = true; meta {; require = [file.a]; }"#);
    on.compile(&(file("/srv/a", r#"content = "a""#) + &kills));
    assert_ne!(on.run(&["apply", BUNDLE, "--confirm=5s"]).code, Some(0));
    assert!(on.machine.has("/srv/a"));
    says(&on.site("apply").exits_with(75), "awaits its confirmation");
    on.machine.shell(wait);
    assert!(!on.machine.has("/srv/a") && !on.machine.has("/etc/systemd/system/runtime-confirm.service"));

    on.compile(&file("/srv/b", r#"content = "b""#));
    let _ = on.run(&["apply", BUNDLE, "--confirm=1h"]).success();
    // Another machine boots from the disk as it is now, as after a loss of power.
    let disk = tempfile::tempdir().unwrap();
    let copied = std::process::Command::new("cp").arg("-a").arg(on.machine.written().join(".")).arg(disk.path()).status();
    assert!(copied.unwrap().success() && disk.path().join("srv/b").exists());
    drop(on);
    let restarted = crate::with_runtime(System::Debian).with_layer(disk.path().to_owned()).boot();
    assert!(restarted.shell(&format!("{wait}; journalctl --sync; journalctl -u runtime-confirm")).contains("file.b deleted"));
    assert!(!restarted.has("/srv/b"));
}

#[test]
fn terminal_is_asked_before_deletion() {
    let on = On::without_init();
    on.machine.write("/srv/a", "a");
    on.compile(&file("/srv/a", r#"ensure = "absent""#));
    let answer = |command: &str, word: &str| {
        on.machine.run(&["sh", "-c", &format!("echo {word} | script -qec 'runtime {command}' /dev/null")])
    };
    says(&answer(&format!("apply {BUNDLE}"), "n").exits_with(4), "Apply it? [y/N]");
    assert!(on.machine.has("/srv/a"));
    let _ = answer(&format!("apply {BUNDLE}"), "y").success();
    let _ = answer("undo", "n").exits_with(4);
    assert!(!on.machine.has("/srv/a"));
    let _ = answer("undo --yes", "n").success();
    assert!(on.machine.has("/srv/a"));
}

#[test]
fn side_effects_are_taken_back() {
    let on = On::systemd();
    let unit = "ExecStart=/bin/sleep infinity";
    on.unit("a.service", &format!("{unit}\n[Install]\nWantedBy=multi-user.target"));
    on.unit("b.service", &format!("{unit}\n[Unit]\nRequires=a.service"));
    let forwarding = r#"name = "a"; values = { "net.ipv4.ip_forward" = 1 }"#;
    for (state, (type_name, attributes), judge) in [
        ("mkdir -m 700 /srv/t", ("permissions", r#"path = "/srv/t"; mode = "go+rwX""#), "stat -c %a /srv/t"),
        ("groupadd g; useradd -G g u", ("group", r#"name = "g"; ensure = "absent""#), "getent group g"),
        ("gpasswd -A u g", ("user", r#"name = "u"; ensure = "absent""#), "grep ^g: /etc/gshadow; id u"),
        ("true", ("user", r#"name = "v"; home = "/home/v"; manage_home = true"#), "ls /home"),
        (
            "systemctl add-wants timers.target a",
            ("service", r#"name = "a"; enabled = false"#),
            "find /etc/systemd -name a.service",
        ),
        ("systemctl start b", ("service", r#"name = "a"; ensure = "stopped""#), "systemctl is-active a b"),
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
        ("(umask 077; echo hunter2 > /srv/private)", ("file", r#"path = "/srv/private"; ensure = "absent""#), "cat /srv/private"),
    ] {
        on.machine.shell(state);
        let before = on.machine.shell(judge);
        let _ = on.converges(&resource(type_name, "a", attributes));
        let undo = on.run(&["undo"]).success();
        assert!(on.machine.shell(judge) == before && !undo.stdout.contains("hunter2"), "{attributes}: {before}{undo}");
    }
}

#[test]
fn object_in_use_is_not_taken_back_silently() {
    let on = On::systemd();
    let deny = r#"python3 -c "import os; os.setxattr('/srv/a', 'user.note', b'mine')""#;
    for (manifest, later, message) in [
        (file("/srv/a", r#"content = "a""#), deny, "somebody has changed it"),
        (file("/srv/m/b", "parents = true"), "mount -t tmpfs tmpfs /srv/m", "another file system"),
        (resource("user", "a", r#"name = "u""#), "systemd-run -p Type=exec --uid u sleep 600", "runs as this user"),
    ] {
        let _ = on.converges(&manifest);
        on.machine.shell(later);
        let undo = on.run(&["undo"]);
        assert!(undo.code != Some(0) && undo.stdout.contains(message), "{undo}");
    }
    let _ = on.converges(
        &file("/etc/systemd/system/own.service", r#"content = "[Service]\nExecStart=/bin/tail -f /dev/null\n""#)
            .replace("own.service\" {", "own\" {"),
    );
    on.machine.shell("systemctl start own");
    let _ = on.run(&["undo"]).success();
    on.machine.shell("! pgrep -x tail");

    let user = resource("user", "b", r#"name = "w""#);
    let first = on.converges(&user).stdout;
    let _ = on.converges(&(user + &file("/srv/owned", r#"owner = "w""#)));
    says(&on.run(&["undo", &first.split_once("(run ").unwrap().1[..8]]).exits_with(3), "undo that run first");
}
