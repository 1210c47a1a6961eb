//! What leaves a manifest with `removed = "delete"` stops running and gives no access. Its data stays.

use crate::services::on::{On, resource, says};

const HEADER: &str = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n";

fn apply(on: &On, manifest: &str) -> testkit::machine::Finished {
    on.compile(&format!("{HEADER}{manifest}"));
    on.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"])
}

#[test]
fn application_leaves_in_one_run() {
    let on = On::systemd();
    let unit = r#"[Service]\nUser=app\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"#;
    let application = [
        resource("user", "app", r#"name = "app""#),
        resource("file", "data", r#"path = "/srv/app"; ensure = "directory"; owner = "app""#),
        resource("file", "conf", r#"path = "/srv/app/etc/conf"; content = "a"; parents = true"#),
        resource("file", "other", r#"path = "/srv/x/y/z"; content = "a"; parents = true"#),
        resource("file", "unit", &format!(r#"path = "/etc/systemd/system/app.service"; content = "{unit}""#)),
        resource("service", "app", r#"name = "app"; ensure = "running"; enabled = true; meta {; require = [user.app]; }"#),
        resource(
            "exec",
            "once",
            r#"command = ["/bin/touch", "/srv/app/rows"]; creates = "/srv/app/rows"; meta {; require = [file.data]; }"#,
        ),
    ];
    let _ = apply(&on, &application.concat()).success();
    let stays = resource("file", "stays", r#"path = "/srv/stays""#);
    let retired = apply(&on, &stays).success();
    for text in ["stop and disable app.service", "kept because it holds `/srv/app/", "no longer declared: exec.once"] {
        says(&retired, text);
    }
    on.machine.shell(
        "! id app && ! pgrep -x sleep && ! systemctl cat app && ! find /etc/systemd | grep app.service && ! test -e /srv/x",
    );
    assert_eq!(on.machine.shell("stat -c '%U %a' /srv/app; ls /srv/app"), "root 700\nrows\n");
    assert!(!on.site("plan").success().stdout.contains("no longer"));

    let _ = on.run(&["undo"]).success();
    on.machine.shell("pgrep -u app sleep && systemctl is-enabled app && test -f /srv/x/y/z && test $(stat -c %U /srv/app) = app");
}

#[test]
fn leaver_cannot_log_in() {
    let on = On::without_init().with_packages("openssh-server sudo");
    let key = on.machine.shell("for name in key own; do ssh-keygen -qN '' -t ed25519 -f /root/$name; done; cat /root/key.pub");
    let person = |name: &str, exclusive: bool| {
        resource("user", name, &format!(r#"name = "{name}"; home = "/home/{name}"; manage_home = true; shell = "/bin/sh""#))
            + &resource("ssh_key", name, &format!(r#"user = "{name}"; keys = ["{}"]; exclusive = {exclusive}"#, key.trim()))
            + &resource(
                "file",
                name,
                &format!(r#"path = "/etc/sudoers.d/{name}"; content = "{name} ALL=(ALL) NOPASSWD: ALL\n"; mode = "0440""#),
            )
    };
    let logs_in = |name: &str, key: &str| {
        let ssh = format!(
            "ssh -o BatchMode=yes -o StrictHostKeyChecking=no -o 'ProxyCommand=/usr/sbin/sshd -i' -i /root/{key} {name}@a true"
        );
        on.machine.run(&["sh", "-c", &ssh]).code == Some(0)
    };
    let _ = apply(&on, &(person("ann", true) + &person("eve", true) + &person("joe", false))).success();
    on.machine.shell(
        "usermod -s /bin/bash eve; cat /root/own.pub >> /home/eve/.ssh/authorized_keys; echo '# mine' >> /etc/sudoers.d/eve
         for name in eve joe; do setsid setpriv --reuid $name sleep 600 < /dev/null > /dev/null 2>&1 & done",
    );
    assert!(logs_in("eve", "own") && logs_in("joe", "key"));
    let left = apply(&on, &person("ann", true)).exits_with(3);
    says(&left, "the account is locked");
    assert!(!logs_in("eve", "own") && !logs_in("eve", "key") && !logs_in("joe", "key") && logs_in("ann", "key"), "{left}");
    on.machine.shell("! grep -F \"$(cut -d' ' -f2 /root/key.pub)\" /home/eve/.ssh/* /home/joe/.ssh/* 2> /dev/null; ! ls /etc/sudoers.d | grep -e eve -e joe");
    for name in ["eve", "joe"] {
        says(&on.site("plan").exits_with(3), &format!("runtime release site user:{name}"));
    }
    on.machine.shell("pkill -u joe sleep; runtime release site user:eve; while pgrep -u joe; do sleep 0.1; done");
    let _ = on.site("apply").exits_with(2);
    on.machine.shell("! id joe && id eve");
}

#[test]
fn what_no_run_created_stays() {
    let on = On::systemd().with_packages("nftables");
    on.unit("a.service", "ExecStart=/bin/true");
    let drop_in = r#"path = "/etc/systemd/system/a.service.d/b.conf"; parents = true; content = "[Service]\nEnvironment=A=1\n""#;
    for (before, (type_name, attributes), between, judge) in [
        ("true", ("mount", r#"path = "/srv/m"; device = "tmpfs"; fstype = "tmpfs""#), "touch /srv/m/row", "test -e /srv/m/row"),
        ("nft add table inet own", ("firewall", r#"name = "own"; rules = "chain a {}""#), "true", "nft list table inet own"),
        ("groupadd -g 4000 u", ("user", r#"name = "u""#), "true", "! id u && getent group 4000"),
        ("true", ("user", r#"name = "v""#), "userdel v; useradd -u 7777 v", "id v"),
        ("true", ("user", r#"name = "w""#), "userdel w; useradd -u 8888 w; runtime apply /root/site/site.wasm.tar", "id w"),
        ("true", ("file", drop_in), "true", "! test -e /etc/systemd/system/a.service.d"),
    ] {
        on.machine.shell(before);
        let _ = apply(&on, &resource(type_name, "a", attributes)).success();
        on.machine.shell(between);
        let retired = apply(&on, "").success();
        assert_eq!(on.machine.run(&["sh", "-c", judge]).code, Some(0), "{attributes}: {retired}");
    }
}

#[test]
fn command_is_taken_back_once_nobody_wants_its_effect() {
    let on = On::without_init();
    let command = |name: &str, more: &str| {
        resource("exec", name, &format!(r#"creates = "/srv/d"; undo = ["/bin/rmdir", "/srv/d"]; {more}"#))
    };
    let made = command("a", r#"shell = "mkdir /srv/d""#);
    on.machine.shell("mkdir /srv/d");
    for manifest in [&made, "", &made] {
        let _ = apply(&on, manifest).success();
    }
    on.machine.shell("rmdir /srv/d");
    let _ = apply(&on, &made).success();
    let inode = on.machine.shell("touch /srv/d/row; stat -c %i /srv/d");
    let renamed = command("b", r#"shell = "mkdir /srv/d""#);
    let _ = apply(&on, &renamed).success();
    says(&apply(&on, "").exits_with(1), "Directory not empty");
    assert_eq!(on.machine.shell("rm /srv/d/row; stat -c %i /srv/d"), inode);
    says(&on.site("plan").exits_with(2), "exec.b will be deleted");
    let _ = apply(&on, "").success();
    assert!(!on.machine.has("/srv/d"));

    for manifest in [made, command("c", r#"shell = "mkdir -p /srv/d""#)] {
        assert!(!apply(&on, &manifest).success().stdout.contains("deleted"));
    }
    let _ = apply(&on, &command("c", r#"shell = "mkdir -p /srv/d"; ensure = "absent""#)).success();
    assert!(!on.machine.has("/srv/d"));
}

#[test]
fn renamed_command_keeps_its_refresh() {
    let on = On::without_init();
    let site = |name: &str| {
        let command = r#"shell = "test -e /srv/ready && touch /srv/done"; refresh_only = true; meta { subscribe = [file.a] }"#;
        resource("file", "a", r#"path = "/srv/a""#) + &resource("exec", name, command)
    };
    let _ = apply(&on, &site("old")).exits_with(1);
    on.machine.shell("touch /srv/ready");
    on.compile(&format!("{HEADER}{}", site("new")));
    says(&on.site("plan"), "triggered by file.a");
    let _ = on.site("apply").exits_with(2);
    assert!(on.machine.has("/srv/done"));
}

#[test]
fn only_added_values_leave_a_file() {
    let on = On::without_init();
    on.machine.write("/srv/a.ini", "[s]\nold = 1\n");
    let setting = |values: &str| resource("setting", "a", &format!(r#"path = "/srv/a.ini"; values = {{ s = {{ {values} }} }}"#));
    let _ = apply(&on, &setting(r#"old = 2, first = 3, second = sensitive("hunter2")"#)).success();
    let _ = apply(&on, &setting(r#"old = 2, second = sensitive("hunter2")"#)).success();
    assert_eq!(on.machine.read("/srv/a.ini"), "[s]\nold = 2\nsecond = hunter2\n");
    let output = apply(&on, "").success().stdout;
    assert!(on.machine.read("/srv/a.ini") == "[s]\nold = 2\n" && !output.contains("lets later runs delete"), "{output}");
}

#[test]
fn held_package_leaves() {
    let on = On::systemd().with_packages("");
    let _ = apply(&on, &resource("package", "a", r#"name = "nftables"; hold = true"#)).success();
    let _ = apply(&on, "").success();
    assert_eq!((on.machine.has("/usr/sbin/nft"), on.machine.shell("apt-mark showhold").as_str()), (false, ""));
}

#[test]
fn mounted_tmpfs_and_earlier_entry_stay() {
    let on = On::systemd();
    for source in ["shm", "none"] {
        on.machine.shell(&format!(
            "mkdir /srv/{source}; echo '{source} /srv/{source} tmpfs defaults 0 0' >> /etc/fstab; mount /srv/{source}; touch /srv/{source}/row"
        ));
        let mount = format!(r#"path = "/srv/{source}"; device = "tmpfs"; fstype = "tmpfs"; options = ["noexec"]"#);
        let _ = apply(&on, &resource("mount", source, &mount)).success();
        let _ = apply(&on, &resource("mount", source, &mount.replace("tmpfs", "ramfs"))).exits_with(3);
        let _ = apply(&on, "").success();
        on.machine.shell(&format!("test -e /srv/{source}/row && grep /srv/{source} /etc/fstab"));
    }
}

#[test]
fn adopted_file_leaves() {
    let on = On::without_init();
    on.machine.write("/srv/a", "a");
    let _ = apply(&on, &resource("file", "a", r#"path = "/srv/a"; content = "a"; meta { adopt = true }"#)).success();
    let _ = apply(&on, "").success();
    assert!(!on.machine.has("/srv/a"));
}

/// Applies each manifest in turn on a machine with this `state`, and runs the `judge`. Returns the last output.
#[track_caller]
fn evolve(on: &On, state: &str, manifests: &[String], judge: &str) -> testkit::machine::Finished {
    on.machine.shell(&format!("runtime release site > /dev/null 2>&1 || true; {state}"));
    let output = manifests.iter().map(|manifest| apply(on, manifest)).reduce(|_, later| later).unwrap();
    assert_eq!(on.machine.run(&["sh", "-c", judge]).code, Some(0), "{judge}: {output}");
    output
}

#[test]
fn what_the_new_manifest_declares_stays() {
    let on = On::without_init();
    let file = |name: &str, path: &str| resource("file", name, &format!(r#"path = "/srv/{path}"; content = "a""#));
    let command = resource(
        "exec",
        "a",
        r#"shell = "mkdir /srv/e; touch /srv/e/row"; creates = "/srv/e/row"; undo = ["/bin/sh", "-c", "rm -r /srv/e"]"#,
    );
    says(&evolve(&on, "true", &[command, file("a", "e/conf")], "test -e /srv/e/row").success(), "no longer declared: exec.a");
    let swapped = [file("a", "x") + &file("b", "y"), file("a", "y") + &file("b", "x"), String::new()];
    let _ = evolve(&on, "true", &swapped, "! test -e /srv/x && ! test -e /srv/y").success();
    let guarded = |path: &str| file("a", path).replace("content", "meta { replace = false }\ncontent");
    let _ = evolve(&on, "true", &[guarded("old"), guarded("new")], "test -e /srv/old").success();

    let setting =
        |path: &str, values: &str| resource("setting", "a", &format!(r#"path = "/srv/{path}"; values = {{ {values} }}"#));
    let respelled = ["port = 23", "Port = 23"].map(|values| setting("sshd_config", values));
    let _ = evolve(&on, "touch /srv/sshd_config", &respelled, "grep -i 'port 23' /srv/sshd_config").success();
    let shapes = ["a = 1", "a = { b = 1 }", "a = 5"].map(|values| setting("a.json", values));
    let _ = evolve(&on, "echo {} > /srv/a.json", &shapes, "grep 5 /srv/a.json").success();

    let _ = evolve(&on, "touch /srv/l", &[resource("line", "a", r#"path = "/srv/l"; line = "on=1""#)], "echo on=1 >> /srv/l");
    says(&apply(&on, "").success(), "has the line once more");
    assert_eq!(on.machine.read("/srv/l"), "on=1\non=1\n");
}

#[test]
fn access_ends_or_is_named() {
    let on = On::without_init();
    let [alice, bob] = ["GFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFs alice", "GJvYi1ib2ItYm9iLWJvYi1ib2ItYm9iLWJvYi1ib2It bob"]
        .map(|key| format!("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI{key}"));
    let (path, clear, revoked) =
        (r#"path = "/root/.ssh/authorized_keys""#, "rm -rf /root/.ssh; mkdir -m 700 /root/.ssh", "! grep -r bob /root/.ssh");
    let keys = |list: &[&str], more: &str| resource("ssh_key", "a", &format!(r#"user = "root"; keys = {list:?}; {more}"#));
    let line = |text: &str| resource("line", "a", &format!(r#"{path}; line = "{text}"; create = true"#));
    let _ = evolve(&on, clear, &[keys(&[&bob], ""), line("# note")], revoked).success();
    let _ = evolve(&on, clear, &[line(&bob), keys(&[&alice], "")], revoked).success();
    let _ = evolve(&on, clear, &[line(&alice), keys(&[&alice], "")], "grep -r alice /root/.ssh").success();
    let blocked = keys(&[&alice], "meta { require = [exec.a] }") + &resource("exec", "a", r#"shell = "false"; always = true"#);
    let _ = evolve(&on, clear, &[keys(&[&alice, &bob], ""), blocked], revoked).exits_with(1);
    let whole = resource("file", "a", &format!(r#"{path}; content = "{alice}\n{bob}\n""#));
    says(&evolve(&on, clear, &[whole, keys(&[&alice], "")], "true").exits_with(3), "may still give access");
    let _ = apply(&on, &keys(&[&alice], "exclusive = true")).success();
    on.machine.shell(revoked);

    let user = |name: &str, groups: &str| {
        resource("user", "a", &format!(r#"name = "{name}"; home = "/home/u"; manage_home = true; groups = [{groups}]"#))
    };
    says(&evolve(&on, "true", &[user("old", r#""sudo""#), user("old", "")], "true"), "user.a (member of sudo)");
    says(&apply(&on, &user("new", "")).success(), "`/home/u` passes to no other user");
    on.machine.shell("! id old && test $(stat -c %U /home/u) = root");
}

#[test]
fn undo_of_command_hits_only_its_own_effect() {
    let on = On::without_init();
    let version = |name: &str| {
        resource(
            "exec",
            "a",
            &format!(r#"shell = "mkdir /srv/{name}"; creates = "/srv/{name}"; undo = ["/bin/rm", "-r", "/srv/{name}"]"#),
        )
    };
    says(&evolve(&on, "mkdir /srv/v2", &[version("v1"), version("v2")], "true"), "what the earlier command has done stays");
    let _ = apply(&on, "").success();
    assert!(on.machine.has("/srv/v2"));

    let each = |names: &str| {
        let command = r#"shell = "touch f"; unless = ["/usr/bin/test", "-e", "f"]; undo = ["/bin/rm", "f"]"#;
        resource("exec", "a", &format!(r#"for_each = [{names}]; directory = "/srv/${{each.key}}"; {command}"#))
    };
    let manifests = [each(r#""a", "b""#), each(r#""a""#), resource("file", "a", r#"path = "/srv/a/f""#)];
    let _ = evolve(&on, "mkdir /srv/a /srv/b", &manifests, "test -e /srv/a/f && ! test -e /srv/b/f").success();
}

#[test]
fn sudo_rules_and_spools_end() {
    let on = On::without_init().with_packages("sudo");
    let (rule, has_no_rights) = ("daemon ALL=(ALL) NOPASSWD: ALL", "! runuser -u daemon -- sudo -n true");
    let tree = resource("tree", "a", &format!(r#"path = "/etc/sudoers.d"; files = {{ a = "{rule}\n" }}; mode = "0440""#));
    let other = resource("file", "a", r##"path = "/etc/sudoers.d/b"; content = "# b\n"; mode = "0440""##);
    let _ = evolve(&on, "touch /etc/sudoers.d/a", &[tree, other], has_no_rights).success();
    let line = resource("line", "a", &format!(r#"path = "/etc/sudoers"; line = "{rule}""#));
    let _ = evolve(&on, &format!("echo '{rule}' >> /etc/sudoers"), &[line, String::new()], has_no_rights).success();

    let _ = evolve(&on, "true", &[resource("user", "a", r#"name = "u""#)], "install -D -o u /dev/null /var/mail/u");
    let _ = apply(&on, &resource("group", "a", r#"name = "u""#)).success();
    on.machine.shell("! id u && getent group u && test $(stat -c %U%a /var/mail/u) = root600");
}

#[test]
fn object_that_others_need_stays() {
    let on = On::systemd();
    let owned = resource("file", "a", r#"path = "/srv/a"; owner = "u""#);
    let manifests = [resource("user", "a", r#"name = "u""#) + &owned, owned];
    says(&evolve(&on, "true", &manifests, "id u").exits_with(3), "`file.a` still names it");

    let file = |name: &str, more: &str| resource("file", name, &format!(r#"path = "/srv/g"; {more}"#));
    let _ = evolve(&on, "true", &[file("old", ""), file("new", "meta {; control { if = false }; }")], "test -e /srv/g").success();

    let timer = resource("timer", "a", r#"name = "x"; command = ["/bin/true"]; schedule = "daily""#);
    let unit = resource("file", "a", r#"path = "/etc/systemd/system/x.service"; content = "[Service]\nExecStart=/bin/true\n""#);
    says(&evolve(&on, "true", &[timer, unit.clone()], "systemctl is-active x.timer").exits_with(4), "x.timer` would stay");
    let _ = apply(&on, "").success();
    let _ = apply(&on, &unit).success();

    let line = |name: &str| resource("line", name, &format!(r#"path = "/srv/l"; line = "{name}=1"; pattern = "^{name}=""#));
    let _ = evolve(&on, "touch /srv/l", &[line("a") + &line("b")], "sed -i s/a=1/a=2/ /srv/l");
    says(&apply(&on, &line("b")).exits_with(3), "runtime release site path:/srv/l");
    let _ = on.run(&["release", "site", "path:/srv/l"]).success();
    let _ = apply(&on, "").success();
    assert_eq!(on.machine.read("/srv/l"), "a=2\n");
}

#[test]
fn saved_plan_spares_later_data() {
    let on = On::without_init();
    on.machine.shell("useradd -m u; mkdir /srv/p; touch /srv/p/a");
    let bundle = "/root/site/site.wasm.tar";
    for (manifest, later, code) in [
        (
            resource("user", "a", r#"name = "u"; home = "/home/u"; manage_home = true; ensure = "absent""#),
            "echo a >> /home/u/.profile",
            1,
        ),
        (resource("permissions", "a", r#"path = "/srv/p"; mode = "go+w""#), "touch /srv/p/secret", 1),
        (resource("file", "a", r#"path = "/srv/a""#), "runtime apply /root/site/site.wasm.tar; runtime undo", 4),
    ] {
        on.compile(&manifest);
        let _ = on.run(&["plan", bundle, "--out", "/root/plan"]).success();
        on.machine.shell(later);
        says(&on.run(&["apply", bundle, "--plan", "/root/plan"]).exits_with(code), "plan again");
    }
}
