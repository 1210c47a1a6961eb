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
    says(&on.site("plan").exits_with(3), "runtime release site user:eve");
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
