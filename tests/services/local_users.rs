//! Attacks by `mallory`, a user of the node without rights. She owns `/srv/site`.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

fn with_mallory(node: ServiceTestMachine) -> ServiceTestMachine {
    node.machine.shell("useradd --create-home mallory; install -d -o mallory -g mallory /srv/site");
    node
}

/// Runs a script as `mallory`, and returns its output whether it fails or not.
fn mallory(node: &ServiceTestMachine, script: &str) -> String {
    node.machine.run(&["runuser", "-u", "mallory", "--", "sh", "-c", script]).stdout
}

#[test]
fn link_redirects_no_program_of_root() {
    let node = with_mallory(ServiceTestMachine::without_init_with("git"));
    node.machine.shell(
        "install -d -m 1777 /srv/other; cd /srv/other; git init -q
        git -c user.name=a -c user.email=a@b commit -q --allow-empty -m a",
    );
    mallory(&node, "ln -s /srv/other /srv/site/link");
    let touch = |user: &str| {
        let place = r#"directory = "/srv/site/link"; always = true"#;
        resource("exec", "a", &format!(r#"shell = "touch {user}"; user = "{user}"; {place}"#))
    };
    let checkout = resource("git", "a", r#"path = "/srv/checkout"; url = "/srv/site/link""#);

    for manifest in [touch("root"), checkout] {
        assert_contains(
            &node.manifest("apply", &manifest).exits_with(1),
            "belongs to neither root",
        );
    }
    let _ = node.manifest("apply", &touch("mallory")).success();

    assert_eq!(node.machine.shell("ls /srv/other; test ! -e /srv/checkout"), "mallory\n");
}

#[test]
fn new_owner_clears_set_id_bits() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell("cp /usr/bin/id /root/site/id");
    for manifest in [
        resource("permissions", "a", r#"path = "/srv/site"; owner = "root""#),
        resource("permissions", "a", r#"path = "/srv/site"; owner = "root"; mode = "u+rwX,go-w""#),
        resource("permissions", "a", r#"path = "/srv/site"; group = "shadow""#),
        resource("file", "a", r#"path = "/srv/site/x"; owner = "root"; group = "root""#),
        resource(
            "file",
            "a",
            r#"path = "/srv/site/x"; owner = "root"; group = "root"; source = "id""#,
        ),
    ] {
        node.machine.shell("rm -f /srv/site/x; chown mallory: /srv/site");
        assert_eq!(
            mallory(
                &node,
                "cp /usr/bin/id /srv/site/x; chmod 6755 /srv/site/x; stat -c %a /srv/site/x"
            ),
            "6755\n"
        );
        let applied = node.manifest("apply", &manifest).success();
        assert_eq!(node.machine.shell("stat -c %a /srv/site/x"), "755\n", "{manifest}{applied}");
        assert_contains(&node.manifest("plan", &manifest), "no changes");
    }
    let _ = node
        .manifest(
            "apply",
            &resource("file", "a", r#"path = "/srv/site/x"; owner = "mallory"; mode = "4755""#),
        )
        .success();
    assert_eq!(node.machine.shell("stat -c %a /srv/site/x"), "4755\n", "a declared bit is set");
}

#[test]
fn exported_text_cannot_add_resources() {
    let node = with_mallory(ServiceTestMachine::without_init());
    let text = "a\nEOT # x\n}\nresource \"exec\" \"x\" {\n  command = [\"/bin/touch\", \"/root/owned\"]\n  always = true\n  stdin = <<-EOT\nb\n";
    node.machine.write("/srv/site/x", text);
    let exported = node.run(&["export", "file:/srv/site/x"]).success().stdout;
    // The second resource is the directory, which belongs to a user.
    assert_contains(&node.manifest("apply", &exported).success(), "no changes, 2 unchanged");
    assert!(!node.machine.has("/root/owned"));
}

#[test]
fn export_follows_no_link_of_others() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell(
        "mkdir -m 700 -p /etc/runtime/secrets /root/private; echo hunter2 | tee /etc/runtime/secrets/db /root/private/key",
    );
    node.machine.shell(
        "mkdir -p /srv/image/etc; cp /etc/os-release /etc/passwd /etc/group /srv/image/etc; ln -s /root/private /srv/image/link",
    );
    mallory(&node, "ln -s /root/private /srv/site/link");
    for arguments in [
        &["file:/etc/runtime/secrets/db"][..],
        &["file:/srv/site/link/key"],
        &["file:/link/key", "--root", "/srv/image"],
    ] {
        let exported = node.run(&[&["export"], arguments].concat()).to_string();
        assert!(!exported.contains("hunter2"), "{exported}");
    }
}

#[test]
fn mount_refuses_paths_of_others() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell("mkdir -m 700 /root/private; echo hunter2 > /root/private/key; mkdir /data; mount -t tmpfs none /data");
    mallory(
        &node,
        "mkdir /srv/site/mnt; ln -s /root/private /srv/site/source; ln -s /data /srv/site/old",
    );
    let fstab = || node.machine.shell("cat /etc/fstab /proc/mounts 2> /dev/null || true");
    let before = fstab();
    for attributes in [
        r#"path = "/srv/site/mnt"; device = "none"; fstype = "tmpfs""#,
        r#"path = "/srv/site/mnt"; device = "none"; fstype = "tmpfs"; live = false"#,
        r#"path = "/mnt"; device = "/srv/site/source"; fstype = "none"; options = ["bind"]"#,
        r#"path = "/srv/site/old"; ensure = "absent""#,
    ] {
        assert_contains(
            &node.manifest("apply", &resource("mount", "a", attributes)).exits_with(1),
            "/srv/site",
        );
        assert_eq!(fstab(), before, "{attributes}");
    }
}

#[test]
fn planted_file_gives_secret_nothing() {
    let node = with_mallory(ServiceTestMachine::without_init());
    // An access list that lets the user 1000 read, in the form of the kernel.
    let list = "python3 -c \"import os,struct,sys; os.setxattr(sys.argv[1], 'system.posix_acl_' + sys.argv[2], struct.pack('<I' + \
                'HHi' * 5, 2, 1,7,-1, 2,4,os.getuid(), 4,0,-1, 16,4,-1, 32,0,-1))\"";
    assert_eq!(
        mallory(
            &node,
            &format!(
                "touch /tmp/a /tmp/b && {list} /tmp/b access && {list} /srv/site default && echo ok"
            )
        ),
        "ok\n"
    );
    let secret = r#"content = sensitive("hunter2")"#;
    let of_root = r#"owner = "root"; group = "root"; mode = "0640""#;
    for (path, attributes) in
        [("/tmp/a", r#"mode = "0600""#), ("/tmp/b", of_root), ("/srv/site/c", of_root)]
    {
        let applied = node
            .manifest(
                "apply",
                &resource("file", "a", &format!("path = \"{path}\"; {secret}; {attributes}")),
            )
            .success();
        assert_eq!(
            (node.machine.read(path), mallory(&node, &format!("cat {path}"))),
            ("hunter2".into(), String::new()),
            "{applied}"
        );
    }

    // Her list passes neither to what root makes in her directory, nor to another owner.
    mallory(&node, &format!("cd /srv/site; touch passed; {list} passed access"));
    let _ = node.converges(
        &[
            resource(
                "file",
                "a",
                r#"path = "/srv/site/sub"; ensure = "directory"; owner = "root"; mode = "0755""#,
            ),
            resource(
                "file",
                "b",
                &format!("path = \"/srv/site/sub/a\"; content = \"a\"; {of_root}"),
            ),
            resource("file", "c", &format!("path = \"/srv/site/new\"; content = \"a\"; {of_root}")),
            resource(
                "file",
                "d",
                r#"path = "/srv/site/passed"; owner = "daemon"; group = "daemon"; mode = "0640""#,
            ),
        ]
        .concat(),
    );
    assert_eq!(
        mallory(
            &node,
            "for name in sub/a new passed; do test -r /srv/site/$name && echo $name; done"
        ),
        ""
    );

    node.machine.shell("cd /root/site; touch member; chmod 640 member; tar -cf a.tar member");
    let deep = resource("file", "a", r#"path = "/srv/site/made/a"; parents = true; mode = "0640""#);
    let _ = node.converges(
        &(deep + &resource("archive", "a", r#"path = "/srv/site/unpacked"; source = "a.tar""#)),
    );
    assert_eq!(
        mallory(
            &node,
            "for name in made/a unpacked/member; do test -r /srv/site/$name && echo $name; done"
        ),
        ""
    );

    // Root takes over the directory, with what she has prepared in it.
    mallory(&node, &format!("cd /srv/site; touch d e f; {list} e access; {list} f access"));
    let directory = resource(
        "file",
        "site",
        r#"path = "/srv/site"; ensure = "directory"; mode = "0755"; owner = "root""#,
    );
    let file = |name: &str, attributes: &str| {
        resource("file", name, &format!("path = \"/srv/site/{name}\"; {attributes}"))
    };
    let plain = format!("content = \"a\"; {of_root}");
    let site =
        [directory, file("d", secret), file("e", of_root), file("f", &plain), file("g", &plain)]
            .concat();
    let _ = node.converges(&site);
    assert_eq!(
        mallory(&node, "for name in d e f g; do test -r /srv/site/$name && echo $name; done"),
        ""
    );
}

#[test]
fn moved_secret_gets_no_new_readers() {
    let node = with_mallory(ServiceTestMachine::without_init());
    let secret = resource(
        "file",
        "a",
        r#"path = "/srv/site/a"; content = sensitive("hunter2"); owner = "root"; mode = "0600""#,
    );
    for opening in [
        resource("file", "b", r#"path = "/srv/site/data/log"; owner = "mallory""#),
        resource("file", "b", r#"path = "/srv/site/data/log"; mode = "0644""#),
        resource("permissions", "b", r#"path = "/srv/site/data"; owner = "mallory""#),
        resource(
            "file",
            "b",
            r#"path = "/srv/copy"; node_source = "/srv/site/data/log"; mode = "0644""#,
        ),
    ] {
        let _ = node.manifest("apply", &secret).success();
        mallory(&node, "cd /srv/site; mkdir -p data; mv -f a data/log");
        assert_contains(
            &node.manifest("apply", &(secret.clone() + &opening)).exits_with(1),
            "holds a secret",
        );
        assert_eq!(mallory(&node, "cat /srv/site/data/log /srv/copy"), "");
    }
}

#[test]
fn secret_stays_closed_under_any_name() {
    let node = with_mallory(ServiceTestMachine::without_init());
    let secret = |path: &str, more: &str| {
        resource(
            "file",
            &path.replace('/', "_"),
            &format!(r#"path = "/srv/site/{path}"; content = sensitive("hunter2"); {more}"#),
        )
    };
    let directory = |name: &str, more: &str| {
        resource(
            "file",
            name,
            &format!(r#"path = "/srv/site/{name}"; ensure = "directory"; {more}"#),
        )
    };
    let hers = r#"owner = "mallory""#;
    node.machine.shell("cd /root/site; mkdir public; tar -cf a.tar public");
    for (site, attack) in [
        (
            secret("a", "")
                + &directory("up", hers)
                + &resource("permissions", "a", &format!("path = \"/srv/site/up\"; {hers}")),
            "mv a up/.runtime-x",
        ),
        (secret("a", "") + &secret("b", hers).replace("hunter2", "hers"), "mv -f a b"),
        (
            directory("closed", r#"mode = "0700""#)
                + &secret("closed/a", r#"mode = "0644""#)
                + &directory("cache", hers),
            "rmdir cache; mv closed cache",
        ),
        (
            directory("closed", r#"mode = "0700""#)
                + &secret("closed/a", r#"mode = "0644""#)
                + &resource("archive", "a", r#"path = "/srv/site"; source = "a.tar""#),
            "rmdir public; mv closed public",
        ),
    ] {
        node.machine.shell("rm -rf /srv/site/*");
        let _ = node.manifest("apply", &site).success();
        mallory(&node, &format!("cd /srv/site; {attack}"));
        let applied = node.manifest("apply", &site);
        assert_eq!(mallory(&node, "grep -rl hunter2 /srv/site"), "", "{attack}\n{applied}");
    }
}

#[test]
fn copy_inherits_no_planted_set_id_bit() {
    let node = with_mallory(ServiceTestMachine::without_init());
    let copy = r#"path = "/srv/site/copy"; node_source = "/srv/site/source""#;

    for more in ["", r#"write = "in-place""#, r#"mode = "+x""#] {
        node.machine.shell("install -m 4755 /bin/true /srv/site/helper");
        mallory(&node, "cd /srv/site; cp /usr/bin/id source; mv -f helper copy");

        let _ =
            node.manifest("apply", &resource("file", "a", &format!("{copy}\n{more}"))).success();

        assert_eq!(mallory(&node, "/srv/site/copy -un"), "mallory\n", "{more}");
    }
}

#[test]
fn planted_program_is_replaced() {
    let node = with_mallory(ServiceTestMachine::without_init());
    mallory(&node, "printf a > /srv/site/a; ln -s /etc/passwd /srv/site/plan");
    let inode = || node.machine.shell("stat -c %i /srv/site/a");
    let planted = inode();
    let _ = node.converges(&resource(
        "file",
        "a",
        r#"path = "/srv/site/a"; content = "a"; owner = "root""#,
    ));
    assert_ne!(
        inode(),
        planted,
        "the planted file must be replaced, since its owner may have it open"
    );
    let _ = node.run(&["plan", "/root/site/site.hcl", "--out", "/srv/site/plan"]).success();
    node.machine.shell("grep -q ^root: /etc/passwd");
}

#[test]
fn secret_goes_into_no_file_that_others_may_have_open() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell(
        "echo old > /srv/public; mkdir /srv/site/root; install -m 600 /dev/null /srv/site/root/a",
    );
    for path in ["/srv/public", "/srv/site/root/a"] {
        let attributes = format!(
            r#"path = "{path}"; content = sensitive("hunter2"); mode = "0600"; write = "in-place""#
        );
        assert_contains(
            &node.manifest("apply", &resource("file", "a", &attributes)).exits_with(1),
            "a secret is not written into it",
        );
    }
}

#[test]
fn permissions_come_after_editors() {
    let node = ServiceTestMachine::without_init();
    let line = resource("line", "a", r#"path = "/srv/a"; line = "a"; create = true"#);
    let _ = node
        .converges(&(line + &resource("permissions", "a", r#"path = "/srv"; mode = "go-rwx""#)));
}

#[test]
fn planted_keys_are_not_adopted() {
    let node = with_mallory(ServiceTestMachine::without_init_with("openssl"));
    mallory(&node, "openssl genpkey -algorithm ed25519 > /tmp/a.key; touch /tmp/keys");
    let certificate = resource(
        "certificate",
        "a",
        r#"path = "/srv/a.pem"; key = "/tmp/a.key"; names = ["a"]; owner = "root""#,
    );
    assert_contains(&node.manifest("apply", &certificate).exits_with(1), "who knows this key");
    let keys = resource(
        "ssh_key",
        "a",
        r#"user = "root"; path = "/tmp/keys"; keys = []; exclusive = true"#,
    );
    assert_contains(&node.manifest("apply", &keys).exits_with(1), "who can add keys");
}

#[test]
fn change_through_memory_map_is_found() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell("mount -t tmpfs none /srv/site");
    let manifest =
        resource("file", "a", r#"path = "/srv/site/a"; content = "declared"; owner = "mallory""#);
    for _ in 0..3 {
        let _ = node.manifest("apply", &manifest).success();
        // Files that changed a moment ago are read in any case.
        node.machine.shell("sleep 1");
    }
    mallory(
        &node,
        "python3 -c \"import mmap; f = open('/srv/site/a', 'r+b'); m = mmap.mmap(f.fileno(), 0); m[0]; m[0] = 88\"",
    );
    assert_eq!(node.machine.read("/srv/site/a"), "Xeclared");
    assert_contains(&node.manifest("plan", &manifest), "1 to update");
}

#[test]
fn revoked_key_cannot_log_in() {
    let node = with_mallory(ServiceTestMachine::without_init_with("openssh-server"));
    node.machine.shell(
        "useradd --create-home --home-dir /srv/carol carol
         ssh-keygen -q -t rsa -b 1024 -N '' -f /root/old; ssh-keygen -q -t ed25519 -N '' -f /root/new",
    );
    let [old, new] = ["old", "new"]
        .map(|name| node.machine.read(&format!("/root/{name}.pub")).trim().to_owned());
    let logs_in = |user: &str| {
        let options = "-o BatchMode=yes -o StrictHostKeyChecking=no -o 'ProxyCommand=/usr/sbin/sshd -i' -i /root/old";
        node.machine.shell(&format!("ssh {options} {user}@localhost echo in 2> /dev/null || true"))
            == "in\n"
    };
    let plant = |home: &str, lines: &str| {
        node.machine.write(&format!("{home}/.ssh/authorized_keys"), format!("{lines}\n"));
        node.machine.shell(&format!("chown -R --reference {home} {home}/.ssh"));
    };
    let exclusive = format!("keys = [\"{new}\"]; exclusive = true");
    let absent = format!("keys = [\"{old}\"]; ensure = \"absent\"");
    let restricted = format!("keys = [\"from=\\\"10.9.9.9\\\" {old}\"]");
    for (lines, attributes) in [
        (old.replace("ssh-rsa", "rsa-sha2-512"), &exclusive),
        (old.replacen("AAAA", "AA\x0cAA", 1), &exclusive),
        (old.replacen("AAAA", "AA\x0bAA", 1), &absent),
        (old.replace("ssh-rsa", "rsa-sha2-256"), &absent),
        (format!("{old}\n{old}"), &restricted),
        (format!("cert-authority {old}\n{old}"), &absent),
    ] {
        plant("/home/mallory", &lines);
        assert!(logs_in("mallory"), "sshd accepts {lines:?}");
        let applied = node
            .manifest(
                "apply",
                &resource("ssh_key", "a", &format!("user = \"mallory\"; {attributes}")),
            )
            .success();
        assert!(!logs_in("mallory"), "{lines:?}\n{applied}");
        assert!(
            !node.machine.read("/home/mallory/.ssh/authorized_keys").contains("cert-authority")
        );
    }
    for attributes in [&exclusive, &absent, &restricted] {
        plant("/home/mallory", &old);
        mallory(
            &node,
            "cd ~/.ssh; printf '# \\377\\n' >> authorized_keys; cp authorized_keys authorized_keys2",
        );
        let applied = node.converges_with_revoked_access(&resource(
            "ssh_key",
            "a",
            &format!("user = \"mallory\"; {attributes}"),
        ));
        assert!(!logs_in("mallory"), "{applied}");
    }
    plant("/srv/carol", &old);
    let revocation = resource("ssh_key", "b", &format!("user = \"carol\"; {absent}"));
    let _ = node.converges(&revocation);
    assert!(!logs_in("carol"));
    let file = resource(
        "file",
        "b",
        &format!("path = \"/srv/carol/.ssh/authorized_keys\"; content = \"{old}\""),
    );
    node.machine.write("/root/site/site.hcl", revocation + &file);
    let contradiction = node.run(&["apply", "/root/site/site.hcl", "--allow-older"]);
    assert_contains(&contradiction.exits_with(1), "`file.b` manages");
    let _ = node.converges(
        &[
            resource("user", "c", r#"name = "dan"; home = "/srv/dan"; manage_home = true"#),
            resource("ssh_key", "c", &format!(r#"user = "dan"; keys = ["{old}"]"#)),
            resource("tree", "c", r#"path = "/srv/dan"; files = { a = "a" }; purge = true; meta { require = [ssh_key.c] }"#),
        ]
        .concat(),
    );
    assert!(logs_in("dan"));
}

#[test]
fn undo_opens_no_other_object() {
    let node = with_mallory(ServiceTestMachine::without_init());
    let secret = |path: &str| {
        resource(
            "file",
            "db",
            &format!(r#"path = "/srv/site/{path}"; content = sensitive("hunter2")"#),
        )
    };
    let closed = r#"path = "/srv/site/hers"; owner = "root"; group = "root""#;
    for (setup, site, attack) in [
        (
            "touch hers",
            secret("db") + &resource("file", "a", &format!("{closed}; mode = \"0600\"")),
            "mv -f db hers",
        ),
        // No run has written this secret, so it has no label.
        (
            "mkdir hers",
            resource("file", "a", &format!("{closed}; ensure = \"directory\"; mode = \"0700\"")),
            "mv hers old; mv vault hers",
        ),
    ] {
        node.machine
            .shell("cd /srv/site; rm -rf *; install -dm 700 vault; echo hunter2 > vault/db");
        let _ = node.manifest("apply", &secret("db")).success();
        mallory(&node, &format!("cd /srv/site; {setup}"));
        let _ = node.manifest("apply", &site).success();
        mallory(&node, &format!("cd /srv/site; {attack}"));
        let undo = node.run(&["undo"]).exits_with(3);
        assert_eq!(mallory(&node, "grep -rl hunter2 /srv/site"), "", "{attack}\n{undo}");
    }
}

#[test]
fn undo_takes_no_edited_script_back() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell("mkdir /srv/jobs; cd /srv/jobs; echo true | tee edited untouched");
    let site = resource("permissions", "a", r#"path = "/srv/jobs"; owner = "mallory""#);
    let _ = node.manifest("apply", &site).success();
    mallory(&node, "cd /srv/jobs; echo evil > edited; touch -r untouched edited");
    assert_contains(&node.run(&["undo"]).exits_with(3), "`/srv/jobs/edited` stays");
    assert_eq!(
        node.machine.shell("cd /srv/jobs; stat -c %U . edited untouched"),
        "root\nmallory\nroot\n"
    );
}

#[test]
fn undo_writes_no_secret_into_an_open_file() {
    let node = with_mallory(ServiceTestMachine::without_init());
    let secret = |text: &str| {
        resource(
            "file",
            "a",
            &format!(r#"path = "/srv/site/a"; content = sensitive("{text}"); write = "in-place""#),
        )
    };
    let _ = (
        node.manifest("apply", &secret("hunter2")).success(),
        node.manifest("apply", &secret("hunter3")).success(),
    );
    // Root stands in for the file system, which gives the number of a deleted inode to the next file.
    node.machine.shell("ln /srv/site/a /srv/site/hers");
    let _ = node.run(&["undo"]).success();
    assert_eq!(node.machine.shell("cat /srv/site/a /srv/site/hers"), "hunter2hunter3");
}

#[test]
fn label_of_a_user_blocks_no_repair() {
    let node = with_mallory(ServiceTestMachine::without_init_with("python3"));
    mallory(
        &node,
        r#"cd /srv/site; umask 077; touch a; python3 -c 'import os; os.setxattr("a", "user.runtime.secret", b"600:")'"#,
    );
    node.machine
        .shell(r#"python3 -c 'import os; os.getxattr("/srv/site/a", "user.runtime.secret")'"#);
    let _ = node.converges(&resource("file", "a", r#"path = "/srv/site/a"; mode = "0644""#));
}

#[test]
fn undo_restores_nothing_into_directory_of_another_user() {
    let node = with_mallory(ServiceTestMachine::without_init());
    let tree =
        resource("file", "a", r#"path = "/srv/site/vault"; ensure = "absent"; force = true"#);
    let file = resource("file", "a", r#"path = "/srv/site/vault/deep/db"; ensure = "absent""#);
    for (site, attack, code) in [
        (&tree, "true", 0),
        (&tree, "mkdir vault", 1),
        (&file, "mv vault old; mkdir -p vault/deep", 1),
    ] {
        node.machine.shell(
            "cd /srv/site; rm -rf *; install -dm 700 vault; mkdir vault/deep; echo hunter2 > vault/deep/db",
        );
        let _ = node.run(&["undo", "--forget"]);
        node.machine.write("/root/site/site.hcl", site);
        let _ = node.run(&["apply", "/root/site/site.hcl", "--again"]).success();
        mallory(&node, &format!("cd /srv/site; {attack}"));
        let undo = node.run(&["undo"]).exits_with(code);
        assert_eq!(mallory(&node, "grep -rls hunter2 /srv/site"), "", "{attack}\n{undo}");
        assert_eq!(node.machine.has("/srv/site/vault/deep/db"), code == 0, "{attack}\n{undo}");
    }
}

#[test]
fn undo_trusts_no_directory_that_it_takes_back() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell("mkdir /srv/b; install -dm 700 /srv/b/conf; echo hunter2 > /srv/b/conf/pw");
    let site = resource("file", "a", r#"path = "/srv/b"; ensure = "directory"; owner = "mallory""#)
        + &resource("file", "b", r#"path = "/srv/b/conf/pw"; ensure = "absent""#);
    let _ = node.manifest("apply", &site).success();
    mallory(&node, "cd /srv/b; mv conf old; mkdir conf");
    assert_contains(&node.run(&["undo"]).exits_with(1), "somebody has replaced a directory");
    assert!(!node.machine.has("/srv/b/conf/pw"));
}

#[test]
fn undo_creates_no_link_in_another_directory() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell("mkdir /srv/site/hooks");
    mallory(&node, "cd /srv/site; mkdir -p old/inner; ln -s /tmp/evil old/run");
    let site = resource("file", "a", r#"path = "/srv/site/old"; ensure = "absent"; force = true"#);
    let _ = node.manifest("apply", &site).success();
    mallory(&node, "cd /srv/site; mv hooks old");
    let _ = node.run(&["undo"]).exits_with(1);
    assert_eq!(node.machine.shell("ls /srv/site/old"), "");
}

#[test]
fn undo_restores_a_moved_secret_as_one() {
    let node = with_mallory(ServiceTestMachine::without_init());
    let secret = resource("file", "db", r#"path = "/srv/site/db"; content = sensitive("hunter2")"#);
    let file = |more: &str| resource("file", "a", &format!(r#"path = "/srv/site/ini"; {more}"#));
    let _ = node.manifest("apply", &secret).success();
    mallory(&node, "cd /srv/site; mv db ini");
    let _ = node.manifest("apply", &file(r#"ensure = "absent""#)).success();
    let _ = node.run(&["undo"]).success();
    let _ = node.manifest("apply", &file(r#"owner = "mallory"; mode = "0644""#)).exits_with(1);
    assert_eq!(node.machine.shell("stat -c '%U %a' /srv/site/ini"), "root 600\n");
}

#[test]
fn undo_of_a_mode_opens_no_later_secret() {
    let node = with_mallory(ServiceTestMachine::without_init());
    node.machine.shell("echo plain > /etc/a; mkdir /etc/app");
    let file =
        |more: &str| resource("file", "a", &format!(r#"path = "/etc/a"; mode = "0600"{more}"#));
    let directory =
        resource("file", "b", r#"path = "/etc/app"; ensure = "directory"; mode = "0700""#);
    let closed = node.manifest("apply", &(file("") + &directory)).success().stdout;
    let run = &closed.split_once("(run ").unwrap().1[..32];
    let secret = r#"; content = sensitive("hunter2")"#;
    let inner = resource("file", "c", &format!(r#"path = "/etc/app/c"; mode = "0644"{secret}"#));
    let _ = node.manifest("apply", &(file(secret) + &directory + &inner)).success();
    assert_contains(&node.run(&["undo", run]).exits_with(3), "2 stuck");
    assert_eq!(mallory(&node, "grep -ls hunter2 /etc/a /etc/app/c"), "");
}

#[test]
fn policy_may_be_writable_only_by_private_group() {
    let node = ServiceTestMachine::without_init_with("acl");
    node.machine.shell(
        "useradd -mU ann; useradd eve; su - ann -c 'umask 002; mkdir site; touch site/policy.hcl'",
    );
    for (step, is_accepted) in [
        ("true", true),
        ("setfacl -m u:eve:rwx .", false),
        ("setfacl -b .; setfacl -m u:eve:rw policy.hcl", false),
        ("setfacl -b policy.hcl; chgrp users policy.hcl", false),
        ("chgrp ann policy.hcl", true),
        ("usermod -aG ann eve", false),
    ] {
        let answer = node.machine.shell(&format!(
            "cd ~ann/site; {step}; su ann -c 'runtime policy check policy.hcl' 2>&1 && echo accepted || true"
        ));
        let expected = if is_accepted { "accepted" } else { "error: other users can" };
        assert!(answer.contains(expected), "{step}: {answer}");
    }
}
