//! A resource that leaves a manifest with `removed = "delete"` stops running and gives no access.
//! Its data stays.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const HEADER: &str = r#"manifest {
  name    = "site"
  removed = "delete"
}
"#;

fn apply(node: &ServiceTestMachine, manifest: &str) -> testkit::machine::MachineOutput {
    node.compile(&format!("{HEADER}{manifest}"));
    node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals", "--allow-older"])
}

/// Returns true if sshd accepts the key in `/root` for the user.
fn logs_in(node: &ServiceTestMachine, name: &str, key: &str) -> bool {
    let ssh = format!(
        "ssh -o BatchMode=yes -o StrictHostKeyChecking=no -o 'ProxyCommand=/usr/sbin/sshd -i' -i /root/{key} {name}@a true"
    );
    node.machine.run(&["sh", "-c", &ssh]).code == Some(0)
}

#[test]
fn application_leaves_in_one_run() {
    let node = ServiceTestMachine::systemd();
    let unit = r#"[Service]\nUser=app\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"#;
    let application = [
        resource("user", "app", r#"name = "app""#),
        resource("file", "data", r#"path = "/srv/app"; ensure = "directory"; owner = "app""#),
        resource("file", "conf", r#"path = "/srv/app/etc/conf"; content = "a"; parents = true"#),
        resource("file", "other", r#"path = "/srv/x/y/z"; content = "a"; parents = true"#),
        resource(
            "file",
            "unit",
            &format!(r#"path = "/etc/systemd/system/app.service"; content = "{unit}""#),
        ),
        resource(
            "service",
            "app",
            r#"name = "app"; ensure = "running"; enabled = true; meta {; require = [user.app]; }"#,
        ),
        resource(
            "exec",
            "once",
            r#"command = ["/bin/touch", "/srv/app/rules"]; creates = "/srv/app/rules"; meta {; require = [file.data]; }"#,
        ),
    ];
    let _ = apply(&node, &application.concat()).success();
    let stays = resource("file", "stays", r#"path = "/srv/stays""#);
    let retired = apply(&node, &stays).success();
    for text in [
        "stop and disable app.service",
        "left in place because it holds `/srv/app/",
        "no longer declared: exec.once",
    ] {
        assert_contains(&retired, text);
    }
    node.machine.check("id app").exits_with(1);
    node.machine.check("pgrep -x sleep").exits_with(1);
    node.machine.check("systemctl cat app").exits_with(1);
    node.machine.check("find /etc/systemd | grep app.service").exits_with(1);
    node.machine.check("test -e /srv/x").exits_with(1);
    assert_eq!(node.machine.shell("stat -c '%U %a' /srv/app; ls /srv/app"), "root 700\nrules\n");
    assert!(!node.site("plan").success().stdout.contains("no longer"));

    let _ = node.run(&["undo"]).success();
    node.machine
        .shell("pgrep -u app sleep && systemctl is-enabled app && test -f /srv/x/y/z && test $(stat -c %U /srv/app) = app");
}

#[test]
fn leaver_cannot_log_in() {
    let node = ServiceTestMachine::without_init_with("openssh-server sudo");
    let key = node.machine.shell("for name in key own; do ssh-keygen -qN '' -t ed25519 -f /root/$name; done; cat /root/key.pub");
    let person = |name: &str, exclusive: bool| {
        resource(
            "user",
            name,
            &format!(
                r#"name = "{name}"; home = "/home/{name}"; manage_home = true; shell = "/bin/sh""#
            ),
        ) + &resource(
            "ssh_key",
            name,
            &format!(r#"user = "{name}"; keys = ["{}"]; exclusive = {exclusive}"#, key.trim()),
        ) + &resource(
            "file",
            name,
            &format!(
                r#"path = "/etc/sudoers.d/{name}"; content = "{name} ALL=(ALL) NOPASSWD: ALL\n"; mode = "0440""#
            ),
        )
    };
    let logs_in = |name: &str, key: &str| logs_in(&node, name, key);
    let _ = apply(&node, &(person("ann", true) + &person("eve", true) + &person("joe", false)))
        .success();
    node.machine.shell(
        "usermod -s /bin/bash eve; cat /root/own.pub >> /home/eve/.ssh/authorized_keys; echo '# mine' >> /etc/sudoers.d/eve
         for name in eve joe; do setsid setpriv --reuid $name sleep 600 < /dev/null > /dev/null 2>&1 & done",
    );
    assert!(logs_in("eve", "own") && logs_in("joe", "key"));
    let left = apply(&node, &person("ann", true)).exits_with(3);
    assert_contains(&left, "the account is locked");
    assert!(
        !logs_in("eve", "own")
            && !logs_in("eve", "key")
            && !logs_in("joe", "key")
            && logs_in("ann", "key"),
        "{left}"
    );
    // A locked account refuses each key, so only the files show that the key is gone.
    let encoded_key = key.split(' ').nth(1).unwrap();
    node.machine.check(&format!("grep -rF {encoded_key} /home/ann")).success();
    node.machine.check(&format!("grep -rF {encoded_key} /home/eve /home/joe")).exits_with(1);
    node.machine.check("ls /etc/sudoers.d | grep -e eve -e joe").exits_with(1);
    for name in ["eve", "joe"] {
        assert_contains(
            &node.site("plan").exits_with(3),
            &format!("runtime disown site user:{name}"),
        );
    }
    node.machine.shell(
        "pkill -u joe sleep; runtime disown site user:eve; while pgrep -u joe; do sleep 0.1; done",
    );
    let _ = node.site("apply").exits_with(2);
    node.machine.check("id joe").exits_with(1);
    node.machine.check("id eve").success();
    let _ = apply(&node, &(person("ann", true) + &person("eve", true)));
    for command in ["apply", "plan"] {
        assert_contains(&node.site(command), "the account is locked and has expired");
    }
}

#[test]
fn leaver_of_adopted_server_is_stuck_until_locked() {
    let node = ServiceTestMachine::without_init_with("openssh-server sudo");
    let key = node.machine.shell(
        "for name in key own; do ssh-keygen -qN '' -t ed25519 -f /root/$name; done
         for name in ann eve joe; do useradd -m $name; install -D -o $name -m 600 /root/key.pub /home/$name/.ssh/authorized_keys; done
         echo eve:secret-word | chpasswd; cat /root/own.pub >> /home/joe/.ssh/authorized_keys; cat /root/key.pub",
    );
    let person = |name: &str| {
        let keys =
            format!(r#"user = "{name}"; keys = ["{}"]; exclusive = {}"#, key.trim(), name != "joe");
        resource("user", name, &format!(r#"name = "{name}""#)) + &resource("ssh_key", name, &keys)
    };
    let _ = apply(&node, &["ann", "eve", "joe"].map(person).concat()).success();
    assert!(["ann", "eve", "joe"].iter().all(|name| logs_in(&node, name, "key")));

    let left = apply(&node, "").exits_with(3);
    assert!(!["ann", "eve", "joe"].iter().any(|name| logs_in(&node, name, "key")), "{left}");
    assert_contains(&left, "no longer declared: user.ann (ann), left in place");
    // Eve has a password, and Joe a key of his own.
    let plan = node.site("plan").exits_with(3);
    assert!(!plan.stdout.contains("user.ann") && logs_in(&node, "joe", "own"), "{plan}");
    assert_contains(&plan, "runtime disown site user:eve");
    assert_contains(&plan, "usermod --lock --expiredate 1 joe");
    node.machine.shell("usermod --lock --expiredate 1 joe");
    let _ = node.run(&["disown", "site", "user:eve"]).success();
    let _ = apply(&node, "").success();
    assert!(!logs_in(&node, "joe", "own"));
    node.machine.shell("id ann && id eve && id joe");
}

#[test]
fn run_keeps_last_way_in_of_its_login() {
    let node = ServiceTestMachine::without_init_with("openssh-server sudo");
    let keys = node.machine.shell(
        "for name in key own; do ssh-keygen -qN '' -t ed25519 -f /root/$name; done; useradd -u 1500 ops
         install -D -m 600 /root/key.pub /root/.ssh/authorized_keys; cat /root/key.pub /root/own.pub",
    );
    let root = |index: usize| {
        resource(
            "ssh_key",
            "root",
            &format!(r#"user = "root"; keys = ["{}"]"#, keys.lines().nth(index).unwrap()),
        )
    };
    let rule = resource(
        "file",
        "ops",
        r#"path = "/etc/sudoers.d/ops"; content = "ops ALL=(ALL) NOPASSWD: ALL\n"; mode = "0440""#,
    );
    let others =
        ["a", "b", "c"].map(|name| resource("file", name, &format!(r#"path = "/srv/{name}""#)));
    let plain_apply = |manifest: &str| {
        node.compile(&format!("{HEADER}{}{}{manifest}", others[0], others[1]));
        node.run(&["apply", "/root/site/site.wasm.tar"])
    };
    let _ = plain_apply(&(root(0) + &rule + &others[2])).success();

    let refused = plain_apply(&rule).exits_with(4);
    assert_contains(&refused, "the last SSH key from `root`");
    assert_contains(&refused, "--allow-removals");
    assert_contains(&node.site("plan"), "an apply is refused");
    assert!(logs_in(&node, "root", "key") && node.machine.has("/srv/c"));

    let _ = plain_apply(&(root(1) + &rule)).success();
    assert!(logs_in(&node, "root", "own") && !logs_in(&node, "root", "key"));

    node.compile(&format!("{HEADER}{}{}{}", others[0], others[1], root(1)));
    let as_ops = format!(
        "runuser -u ops -- sudo {} apply /root/site/site.wasm.tar",
        node.machine.shell("command -v runtime").trim()
    );
    assert_contains(
        &node.machine.run(&["sh", "-c", &as_ops]).exits_with(4),
        "the last rule of sudo from `ops`",
    );
    let _ = apply(&node, "").success();
    assert!(!logs_in(&node, "root", "own") && !node.machine.has("/etc/sudoers.d/ops"));
}

#[test]
fn undo_runs_without_the_secret_of_its_command() {
    let node = ServiceTestMachine::without_init_with("apache2-utils");
    node.machine.shell("touch /srv/logins; umask 077; mkdir -p /etc/runtime/secrets; echo secret-word > /etc/runtime/secrets/word");
    let policy = r#"
        builtins { allow = ["*"] }
        secret "word" {
          owners  = ["site"]
          modules = ["exec"]
        }
    "#;
    node.machine.write("/etc/runtime/policy.hcl", policy);
    let login = |name: &str, undo: &str| {
        resource("user", name, &format!(r#"name = "{name}""#))
            + &resource(
                "exec",
                name,
                &format!(
                    r#"command = ["/usr/bin/htpasswd", "-i", "/srv/logins", "{name}"]; stdin = secret("word"); environment = {{ WORD = secret("word") }}
                unless = ["/bin/grep", "-q", "^{name}:", "/srv/logins"]; undo = {undo}; meta {{; require = [user.{name}]; }}"#
                ),
            )
    };
    let needs_secret = |name| {
        format!(
            r#"["/bin/sh", "-c", "htpasswd -vb /srv/logins {name} $WORD && htpasswd -D /srv/logins {name}"]"#
        )
    };
    let [ann, eve] = ["ann", "eve"].map(|name| login(name, &needs_secret(name)));
    let bob = login("bob", r#"["/usr/bin/htpasswd", "-D", "/srv/logins", "bob"]"#);
    let logs_in = |name| {
        node.machine.run(&["htpasswd", "-vb", "/srv/logins", name, "secret-word"]).code == Some(0)
    };
    let _ = apply(&node, &format!("{ann}{bob}{eve}")).success();
    assert!(logs_in("ann") && logs_in("bob") && logs_in("eve"));

    let _ = apply(&node, &format!("{bob}{eve}")).success();
    assert!(!logs_in("ann"));
    node.machine.shell("rm /etc/runtime/secrets/word");
    let left = apply(&node, "").exits_with(3);
    assert!(!logs_in("bob") && logs_in("eve"), "{left}");
    // The user of a login that stays is not deleted under it.
    node.machine.check("id ann").exits_with(1);
    node.machine.check("id bob").exits_with(1);
    node.machine.check("id eve").success();
    assert_contains(&left, "runtime disown site resource:exec.eve");
    let _ = node.run(&["disown", "site", "resource:exec.eve"]).success();
    let _ = apply(&node, "").success();
    node.machine.check("id eve").exits_with(1);
}

#[test]
fn what_no_run_created_stays() {
    let node = ServiceTestMachine::systemd_with("nftables");
    node.unit("a.service", "ExecStart=/bin/true");
    let drop_in = r#"path = "/etc/systemd/system/a.service.d/b.conf"; parents = true; content = "[Service]\nEnvironment=A=1\n""#;
    for (before, (type_name, attributes), between, judge) in [
        (
            "true",
            ("mount", r#"path = "/srv/m"; device = "tmpfs"; fstype = "tmpfs""#),
            "touch /srv/m/rule",
            "test -e /srv/m/rule",
        ),
        (
            "nft add table inet own",
            ("firewall", r#"name = "own"; rules = "chain a {}""#),
            "true",
            "nft list table inet own",
        ),
        ("groupadd -g 4000 u", ("user", r#"name = "u""#), "true", "getent group 4000"),
        ("true", ("user", r#"name = "v""#), "userdel v; useradd -u 7777 v", "id v"),
        (
            "true",
            ("user", r#"name = "w""#),
            "userdel w; useradd -u 8888 w; runtime apply /root/site/site.wasm.tar",
            "id w",
        ),
        ("true", ("file", drop_in), "true", "test ! -e /etc/systemd/system/a.service.d"),
    ] {
        node.machine.shell(before);
        let _ = apply(&node, &resource(type_name, "a", attributes)).success();
        node.machine.shell(between);
        let retired = apply(&node, "").success();
        assert_eq!(node.machine.check(judge).code, Some(0), "{attributes}: {retired}");
    }
    node.machine.check("id u").exits_with(1);
}

#[test]
fn command_is_taken_back_once_nobody_wants_its_effect() {
    let node = ServiceTestMachine::without_init();
    let command = |name: &str, more: &str| {
        resource(
            "exec",
            name,
            &format!(r#"creates = "/srv/d"; undo = ["/bin/rmdir", "/srv/d"]; {more}"#),
        )
    };
    let create_directory = command("a", r#"shell = "mkdir /srv/d""#);
    node.machine.shell("mkdir /srv/d");
    for manifest in [&create_directory, "", &create_directory] {
        let _ = apply(&node, manifest).success();
    }
    node.machine.shell("rmdir /srv/d");
    let _ = apply(&node, &create_directory).success();
    let inode = node.machine.shell("touch /srv/d/rule; stat -c %i /srv/d");
    let renamed = command("b", r#"shell = "mkdir /srv/d""#);
    let _ = apply(&node, &renamed).success();
    assert_contains(&apply(&node, "").exits_with(1), "Directory not empty");
    assert_eq!(node.machine.shell("rm /srv/d/rule; stat -c %i /srv/d"), inode);
    assert_contains(&node.site("plan").exits_with(2), "exec.b will be deleted");
    let _ = apply(&node, "").success();
    assert!(!node.machine.has("/srv/d"));

    for manifest in [create_directory, command("c", r#"shell = "mkdir -p /srv/d""#)] {
        assert!(!apply(&node, &manifest).success().stdout.contains("deleted"));
    }
    let _ =
        apply(&node, &command("c", r#"shell = "mkdir -p /srv/d"; ensure = "absent""#)).success();
    assert!(!node.machine.has("/srv/d"));
}

#[test]
fn renamed_command_keeps_its_refresh() {
    let node = ServiceTestMachine::without_init();
    let site = |name: &str| {
        let command = r#"shell = "test -e /srv/ready && touch /srv/done"; refresh_only = true; meta { subscribe = [file.a] }"#;
        resource("file", "a", r#"path = "/srv/a""#) + &resource("exec", name, command)
    };
    let _ = apply(&node, &site("old")).exits_with(1);
    node.machine.shell("touch /srv/ready");
    node.compile(&format!("{HEADER}{}", site("new")));
    assert_contains(&node.site("plan"), "triggered by file.a");
    let _ = node.site("apply").exits_with(2);
    assert!(node.machine.has("/srv/done"));
}

#[test]
fn only_added_values_leave_a_file() {
    let node = ServiceTestMachine::without_init();
    node.machine.write("/srv/a.ini", "[s]\nold = 1\n");
    let setting = |values: &str| {
        resource(
            "setting",
            "a",
            &format!(r#"path = "/srv/a.ini"; values = {{ s = {{ {values} }} }}"#),
        )
    };
    let _ =
        apply(&node, &setting(r#"old = 2, first = 3, second = sensitive("hunter2")"#)).success();
    let _ = apply(&node, &setting(r#"old = 2, second = sensitive("hunter2")"#)).success();
    assert_eq!(node.machine.read("/srv/a.ini"), "[s]\nold = 2\nsecond = hunter2\n");
    let output = apply(&node, "").success().stdout;
    assert!(
        node.machine.read("/srv/a.ini") == "[s]\nold = 2\n"
            && !output.contains("lets later runs delete"),
        "{output}"
    );
}

#[test]
fn held_package_leaves() {
    let node = ServiceTestMachine::with_repository();
    let _ = apply(&node, &resource("package", "a", r#"name = "nftables"; hold = true"#)).success();
    let _ = apply(&node, "").success();
    assert_eq!(
        (node.machine.has("/usr/sbin/nft"), node.machine.shell("apt-mark showhold").as_str()),
        (false, "")
    );
}

#[test]
fn mounted_tmpfs_and_earlier_entry_stay() {
    let node = ServiceTestMachine::systemd();
    for source in ["shm", "none"] {
        node.machine.shell(&format!(
            "mkdir /srv/{source}; echo '{source} /srv/{source} tmpfs defaults 0 0' >> /etc/fstab; mount /srv/{source}; touch /srv/{source}/rule"
        ));
        let mount = format!(
            r#"path = "/srv/{source}"; device = "tmpfs"; fstype = "tmpfs"; options = ["noexec"]"#
        );
        let _ = apply(&node, &resource("mount", source, &mount)).success();
        let _ = apply(&node, &resource("mount", source, &mount.replace("tmpfs", "ramfs")))
            .exits_with(1);
        let _ = apply(&node, "").success();
        node.machine.shell(&format!("test -e /srv/{source}/rule && grep /srv/{source} /etc/fstab"));
    }
    // An entry that is not mounted was there before, too.
    node.machine.shell("mkdir /srv/idle; echo 'tmpfs /srv/idle tmpfs defaults 0 0' >> /etc/fstab");
    let _ = apply(
        &node,
        &resource("mount", "idle", r#"path = "/srv/idle"; device = "tmpfs"; fstype = "tmpfs""#),
    )
    .success();
    let _ = apply(&node, "").success();
    node.machine.shell("findmnt --fstab /srv/idle");
}

#[test]
fn adopted_file_leaves() {
    let node = ServiceTestMachine::without_init();
    node.machine.write("/srv/a", "a");
    let _ = apply(
        &node,
        &resource("file", "a", r#"path = "/srv/a"; content = "a"; meta { adopt = true }"#),
    )
    .success();
    let _ = apply(&node, "").success();
    assert!(!node.machine.has("/srv/a"));
}

/// Applies each manifest in turn on a machine with this `state`, and runs the `judge`. Returns the
/// last output.
#[track_caller]
fn evolve(
    node: &ServiceTestMachine,
    state: &str,
    manifests: &[String],
    judge: &str,
) -> testkit::machine::MachineOutput {
    node.machine.shell(&format!("runtime disown site > /dev/null 2>&1 || true; {state}"));
    let output =
        manifests.iter().map(|manifest| apply(node, manifest)).reduce(|_, later| later).unwrap();
    assert_eq!(node.machine.check(judge).code, Some(0), "{judge}: {output}");
    output
}

#[test]
fn what_the_new_manifest_declares_stays() {
    let node = ServiceTestMachine::without_init();
    let file = |name: &str, path: &str| {
        resource("file", name, &format!(r#"path = "/srv/{path}"; content = "a""#))
    };
    let command = resource(
        "exec",
        "a",
        r#"shell = "mkdir /srv/e; touch /srv/e/rule"; creates = "/srv/e/rule"; undo = ["/bin/sh", "-c", "rm -r /srv/e"]"#,
    );
    assert_contains(
        &evolve(&node, "true", &[command, file("a", "e/conf")], "test -e /srv/e/rule").success(),
        "no longer declared: exec.a",
    );
    let swapped =
        [file("a", "x") + &file("b", "y"), file("a", "y") + &file("b", "x"), String::new()];
    let _ = evolve(&node, "true", &swapped, "test ! -e /srv/x && test ! -e /srv/y").success();
    let guarded =
        |path: &str| file("a", path).replace("content", "meta { replace = false }\ncontent");
    let _ = evolve(&node, "true", &[guarded("old"), guarded("new")], "test -e /srv/old").success();

    let setting = |path: &str, values: &str| {
        resource("setting", "a", &format!(r#"path = "/srv/{path}"; values = {{ {values} }}"#))
    };
    let respelled = ["port = 23", "Port = 23"].map(|values| setting("sshd_config", values));
    let _ =
        evolve(&node, "touch /srv/sshd_config", &respelled, "grep -i 'port 23' /srv/sshd_config")
            .success();
    let shapes = ["a = 1", "a = { b = 1 }", "a = 5"].map(|values| setting("a.json", values));
    let _ = evolve(&node, "echo {} > /srv/a.json", &shapes, "grep 5 /srv/a.json").success();

    let _ = evolve(
        &node,
        "touch /srv/l",
        &[resource("line", "a", r#"path = "/srv/l"; line = "on=1""#)],
        "echo on=1 >> /srv/l",
    );
    assert_contains(&apply(&node, "").success(), "has the line once more");
    assert_eq!(node.machine.read("/srv/l"), "on=1\non=1\n");
}

#[test]
fn access_ends_or_is_named() {
    let node = ServiceTestMachine::without_init();
    let [alice, bob] = [
        "GFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFsaWNlLWFs alice",
        "GJvYi1ib2ItYm9iLWJvYi1ib2ItYm9iLWJvYi1ib2It bob",
    ]
    .map(|key| format!("ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAI{key}"));
    let (path, clear, revoked) = (
        r#"path = "/root/.ssh/authorized_keys""#,
        "rm -rf /root/.ssh; mkdir -m 700 /root/.ssh",
        "grep -r bob /root/.ssh; test $? = 1",
    );
    let keys = |list: &[&str], more: &str| {
        resource("ssh_key", "a", &format!(r#"user = "root"; keys = {list:?}; {more}"#))
    };
    let line =
        |text: &str| resource("line", "a", &format!(r#"{path}; line = "{text}"; create = true"#));
    let _ = evolve(&node, clear, &[keys(&[&bob], ""), line("# note")], revoked).success();
    let _ = evolve(&node, clear, &[line(&bob), keys(&[&alice], "")], revoked).success();
    let _ = evolve(&node, clear, &[line(&alice), keys(&[&alice], "")], "grep -r alice /root/.ssh")
        .success();
    let blocked = keys(&[&alice], "meta { require = [exec.a] }")
        + &resource("exec", "a", r#"shell = "false"; always = true"#);
    let _ = evolve(&node, clear, &[keys(&[&alice, &bob], ""), blocked], revoked).exits_with(1);
    let whole = resource("file", "a", &format!(r#"{path}; content = "{alice}\n{bob}\n""#));
    assert_contains(
        &evolve(&node, clear, &[whole, keys(&[&alice], "")], "true").exits_with(3),
        "may still give access",
    );
    let _ = apply(&node, &keys(&[&alice], "exclusive = true")).success();
    node.machine.check(revoked).success();

    let user = |name: &str, groups: &str| {
        resource(
            "user",
            "a",
            &format!(
                r#"name = "{name}"; home = "/home/u"; manage_home = true; groups = [{groups}]"#
            ),
        )
    };
    assert_contains(
        &evolve(
            &node,
            "true",
            &[user("old", r#""sudo""#), user("old", "")],
            r#"test "$(id -Gn old)" = old"#,
        ),
        r#"["sudo"] -> []"#,
    );
    assert_contains(&apply(&node, &user("new", "")).success(), "`/home/u` passes to no other user");
    node.machine.check("id old").exits_with(1);
    assert_eq!(node.machine.shell("stat -c %U /home/u"), "root\n");
}

#[test]
fn undo_of_command_hits_only_its_own_effect() {
    let node = ServiceTestMachine::without_init();
    let version = |name: &str| {
        resource(
            "exec",
            "a",
            &format!(
                r#"shell = "mkdir /srv/{name}"; creates = "/srv/{name}"; undo = ["/bin/rm", "-r", "/srv/{name}"]"#
            ),
        )
    };
    assert_contains(
        &evolve(&node, "mkdir /srv/v2", &[version("v1"), version("v2")], "true"),
        "what the earlier command has done stays",
    );
    let _ = apply(&node, "").success();
    assert!(node.machine.has("/srv/v2"));

    let each = |names: &str| {
        let command =
            r#"shell = "touch f"; unless = ["/usr/bin/test", "-e", "f"]; undo = ["/bin/rm", "f"]"#;
        resource(
            "exec",
            "a",
            &format!(r#"for_each = [{names}]; directory = "/srv/${{each.key}}"; {command}"#),
        )
    };
    let manifests =
        [each(r#""a", "b""#), each(r#""a""#), resource("file", "a", r#"path = "/srv/a/f""#)];
    let _ =
        evolve(&node, "mkdir /srv/a /srv/b", &manifests, "test -e /srv/a/f && test ! -e /srv/b/f")
            .success();
}

#[test]
fn sudo_rules_and_spools_end() {
    let node = ServiceTestMachine::without_init_with("sudo");
    let (rule, has_no_rights) =
        ("daemon ALL=(ALL) NOPASSWD: ALL", "runuser -u daemon -- sudo -n true; test $? = 1");
    let tree = resource(
        "tree",
        "a",
        &format!(r#"path = "/etc/sudoers.d"; files = {{ a = "{rule}\n" }}; mode = "0440""#),
    );
    let other =
        resource("file", "a", r##"path = "/etc/sudoers.d/b"; content = "# b\n"; mode = "0440""##);
    let _ = evolve(&node, "touch /etc/sudoers.d/a", &[tree, other], has_no_rights).success();
    let line = resource("line", "a", &format!(r#"path = "/etc/sudoers"; line = "{rule}""#));
    let _ = evolve(
        &node,
        &format!("echo '{rule}' >> /etc/sudoers"),
        &[line, String::new()],
        has_no_rights,
    )
    .success();

    let _ = evolve(
        &node,
        "true",
        &[resource("user", "a", r#"name = "u""#)],
        "install -D -o u /dev/null /var/mail/u",
    );
    let _ = apply(&node, &resource("group", "a", r#"name = "u""#)).success();
    node.machine.check("id u").exits_with(1);
    node.machine.check("getent group u").success();
    assert_eq!(node.machine.shell("stat -c '%U %a' /var/mail/u"), "root 600\n");
}

#[test]
fn object_that_others_need_stays() {
    let node = ServiceTestMachine::systemd();
    let owned = resource("file", "a", r#"path = "/srv/a"; owner = "u""#);
    let manifests = [resource("user", "a", r#"name = "u""#) + &owned, owned];
    assert_contains(
        &evolve(&node, "true", &manifests, "id u").exits_with(3),
        "`file.a` still needs it",
    );

    let file =
        |name: &str, more: &str| resource("file", name, &format!(r#"path = "/srv/g"; {more}"#));
    let _ = evolve(
        &node,
        "true",
        &[file("old", ""), file("new", "meta {; control { if = false }; }")],
        "test -e /srv/g",
    )
    .success();

    let timer =
        resource("timer", "a", r#"name = "x"; command = ["/bin/true"]; schedule = "daily""#);
    let unit = resource(
        "file",
        "a",
        r#"path = "/etc/systemd/system/x.service"; content = "[Service]\nExecStart=/bin/true\n""#,
    );
    assert_contains(
        &evolve(&node, "true", &[timer, unit.clone()], "systemctl is-active x.timer").exits_with(4),
        "x.timer` would stay",
    );
    let _ = apply(&node, "").success();
    let _ = apply(&node, &unit).success();

    let line = |name: &str| {
        resource(
            "line",
            name,
            &format!(r#"path = "/srv/l"; line = "{name}=1"; pattern = "^{name}=""#),
        )
    };
    let _ = evolve(&node, "touch /srv/l", &[line("a") + &line("b")], "sed -i s/a=1/a=2/ /srv/l");
    assert_contains(&apply(&node, &line("b")).exits_with(3), "runtime disown site path:/srv/l");
    let _ = node.run(&["disown", "site", "path:/srv/l"]).success();
    let _ = apply(&node, "").success();
    assert_eq!(node.machine.read("/srv/l"), "a=2\n");
}

#[test]
fn saved_plan_spares_later_data() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("useradd -m u; mkdir /srv/p; touch /srv/p/a");
    let bundle = "/root/site/site.wasm.tar";
    for (manifest, later, code) in [
        (
            resource(
                "user",
                "a",
                r#"name = "u"; home = "/home/u"; manage_home = true; ensure = "absent""#,
            ),
            "echo a >> /home/u/.profile",
            1,
        ),
        (
            resource("permissions", "a", r#"path = "/srv/p"; mode = "go+w""#),
            "touch /srv/p/secret",
            1,
        ),
        (
            resource("file", "a", r#"path = "/srv/a""#),
            "runtime apply /root/site/site.wasm.tar; runtime undo",
            4,
        ),
    ] {
        node.compile(&manifest);
        let _ = node.run(&["plan", bundle, "--out", "/root/plan"]).success();
        node.machine.shell(later);
        assert_contains(
            &node.run(&["apply", bundle, "--plan", "/root/plan"]).exits_with(code),
            "plan again",
        );
    }
}

#[test]
fn changed_object_with_a_secret_stays() {
    let node = ServiceTestMachine::without_init();
    let secret = r#"path = "/srv/a"; content = sensitive("hunter2")"#;
    let file = |more: &str| resource("file", "a", &format!("{secret}; {more}"));
    let cron = r#"name = "a"; command = "true"; environment = { A = sensitive("hunter2") }; schedule = "@daily""#;
    let user = r#"name = "app"; shell = "/bin/sh"; password_hash = sensitive("$6$salt$HASH")"#;
    let user = &user.replace("HASH", &"a".repeat(86));
    node.machine.shell("mkdir -p /etc/cron.d");
    for (manifest, by_hand, between, proof) in [
        (file(""), "echo mine > /srv/a; touch -d 2001-01-01 /srv/a", None, "grep mine /srv/a"),
        (
            file(""),
            "echo mine > /srv/a",
            Some(file("meta {; control { if = false }; }")),
            "grep mine /srv/a",
        ),
        (
            resource("cron", "a", cron),
            "echo '# mine' >> /etc/cron.d/a",
            None,
            "grep mine /etc/cron.d/a",
        ),
        (resource("user", "a", user), "usermod -s /bin/bash app", None, "id app"),
    ] {
        node.machine.shell("rm -f /srv/a");
        let _ = apply(&node, &manifest).success();
        node.machine.shell(&format!("sleep 0.05; {by_hand}"));
        let _ = between.map(|manifest| apply(&node, &manifest).success());
        assert_contains(&apply(&node, "").exits_with(3), "is stuck");
        node.machine.shell(proof);
        let _ = node.run(&["disown", "site"]);
    }
    node.machine.shell("userdel app; rm /etc/cron.d/a");
    let _ = apply(
        &node,
        &[file(""), resource("cron", "a", cron), resource("user", "a", user)].concat(),
    );
    let _ = apply(&node, "").success();
    node.machine.check("test -e /srv/a").exits_with(1);
    node.machine.check("test -e /etc/cron.d/a").exits_with(1);
    node.machine.check("id app").exits_with(1);
}
