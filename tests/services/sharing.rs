//! Resources that manage different properties of one object.

use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const KEY: &str =
    "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHtQ7mUzHn2W1m7X0O5Y3o4S8m0d0u8sQ2Gq1kq1b2aN";

fn listing(node: &ServiceTestMachine, directory: &str) -> String {
    node.machine.shell(&format!("cd {directory}; find . -printf '%p %m %u\\n' | sort"))
}

#[test]
fn home_is_shared() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell("cd /root/site; mkdir -p dotfiles/bin; cp /bin/true dotfiles/bin; ln -s bin/true dotfiles/link");
    let _ = node.converges(
        &[
            resource("tree", "a", r#"path = "/home/ann"; source = "dotfiles"; owner = "ann""#),
            resource("file", "home", r#"path = "/home/ann"; ensure = "directory"; mode = "0750""#),
            resource("user", "ann", r#"name = "ann"; home = "/home/ann"; manage_home = true"#),
            resource(
                "file",
                "ssh",
                r#"path = "/home/ann/.ssh"; ensure = "directory"; owner = "ann"; mode = "0700""#,
            ),
            resource(
                "ssh_key",
                "a",
                &format!("user = \"ann\"; keys = [\"{KEY}\"]; exclusive = true"),
            ),
            resource(
                "file",
                "deep",
                r#"path = "/home/ann/.config/a"; parents = true; owner = "ann"; mode = "0600""#,
            ),
            resource("line", "a", r#"path = "/home/ann/.config/a"; line = "a""#),
        ]
        .concat(),
    );
    let found = listing(&node, "/home/ann");
    for line in [
        ". 750 ann",
        "./.config 755 ann",
        "./.config/a 600 ann",
        "./.ssh/authorized_keys 600 ann",
        "./bin/true 755 ann",
    ] {
        assert!(found.lines().any(|found| found == line), "{line}\n{found}");
    }
    node.machine.shell("/home/ann/link; grep -qx a /home/ann/.config/a");
}

#[test]
fn nearest_declaration_of_permissions_wins() {
    let node = ServiceTestMachine::without_init();
    node.machine
        .shell("cd /root/site; mkdir -p app/tmp; touch app/a app/tmp/b; tar -cf app.tar -C app .");
    let _ = node.converges(
        &[
            resource("archive", "a", r#"path = "/srv/app"; source = "app.tar""#),
            resource("file", "top", r#"path = "/srv/app"; ensure = "directory"; mode = "0711""#),
            resource("file", "plain", r#"path = "/srv/app/plain"; content = "a""#),
            resource(
                "file",
                "secret",
                r#"path = "/srv/app/secret"; content = sensitive("hunter2")"#,
            ),
            resource(
                "permissions",
                "all",
                r#"path = "/srv/app"; owner = "daemon"; mode = "g+w,g+s,o-r""#,
            ),
            resource("permissions", "tmp", r#"path = "/srv/app/tmp"; owner = "nobody""#),
        ]
        .concat(),
    );
    let expected = ". 711 daemon\n./a 660 daemon\n./plain 660 daemon\n./secret 600 root\n./tmp 2771 nobody\n./tmp/b 660 nobody\n";
    assert_eq!(listing(&node, "/srv/app"), expected);
}

#[test]
fn purge_spares_other_trees_and_patterns() {
    let node = ServiceTestMachine::without_init();
    node.machine.shell(
        "mkdir -p /srv/a/inner /srv/a/logs; cd /srv/a; touch old inner/foreign logs/1.log logs/old",
    );
    let _ = node.converges(
        &[
            resource(
                "tree",
                "a",
                r#"path = "/srv/a"; files = { one = "1" }; purge = true; keep = ["**/*.log"]"#,
            ),
            resource("tree", "b", r#"path = "/srv/a"; files = { two = "2" }"#),
            resource("tree", "c", r#"path = "/srv/a/inner"; files = { three = "3" }"#),
        ]
        .concat(),
    );
    let found = node.machine.shell("cd /srv/a; find . -type f | sort | xargs");
    assert_eq!(found, "./inner/foreign ./inner/three ./logs/1.log ./one ./two\n");
}

#[test]
fn same_property_is_a_conflict() {
    let node = ServiceTestMachine::without_init();
    let line = |name: &str, more: &str| {
        resource("line", name, &format!(r#"path = "/srv/a"; line = "{name}"; {more}"#))
    };
    let tree = |name: &str| {
        resource("tree", name, &format!(r#"path = "/srv/a"; files = {{ one = "{name}" }}"#))
    };
    for (manifest, property) in [
        (resource("file", "a", r#"path = "/srv/a"; content = "a""#) + &line("b", ""), "content"),
        (
            resource("file", "a", r#"path = "/srv/a"; ensure = "absent""#) + &line("b", ""),
            "content",
        ),
        (
            resource("file", "a", r#"path = "/srv/a"; mode = "0600""#)
                + &line("b", r#"mode = "0644""#),
            "mode",
        ),
        (line("a", r#"owner = "root""#) + &line("b", r#"owner = "daemon""#), "owner"),
        (tree("a") + &tree("b"), "files"),
    ] {
        assert_contains(
            &node.manifest("plan", &manifest).exits_with(65),
            &format!("both manage the {property} of `/srv/a`"),
        );
    }
}

#[test]
fn archive_is_unpacked_through_inner_link() {
    let node = ServiceTestMachine::without_init();
    node.machine
        .shell("cd /root/site; mkdir -p app/bin app/man/man1; touch app/bin/a app/man/man1/a.1; tar -cf app.tar -C app .");
    let _ = node.converges(&resource("archive", "a", r#"path = "/usr/local"; source = "app.tar""#));
    node.machine.shell("test -L /usr/local/man -a -f /usr/local/man/man1/a.1");
}

#[test]
fn why_names_editors() {
    let node = ServiceTestMachine::without_init();
    let _ =
        node.converges(&resource("line", "a", r#"path = "/usr/lib/a"; line = "a"; create = true"#));
    assert_contains(&node.run(&["why", "/lib/a"]).success(), "line.a");
}

/// Applies a manifest that deletes what it no longer declares.
fn apply_deleting(node: &ServiceTestMachine, resources: &[String]) -> String {
    node.compile(&format!(
        "manifest {{\n  name = \"site\"\n  removed = \"delete\"\n}}\n{}",
        resources.concat()
    ));
    node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]).success().to_string()
}

#[test]
fn object_survives_a_change_of_its_type() {
    let node = ServiceTestMachine::without_init();
    let old = |name: &str| {
        resource("line", name, &format!(r#"path = "/srv/{name}.ini"; line = "k=1"; create = true"#))
            + &resource(
                "file",
                name,
                &format!(r#"path = "/srv/{name}/f"; content = "a"; parents = true"#),
            )
    };
    let setting = |name: &str| {
        resource("setting", name, &format!(r#"path = "/srv/{name}.ini"; values = {{ k = 1 }}"#))
    };
    let tree = resource("tree", "a", r#"path = "/srv/a"; files = { f = "a" }"#);
    apply_deleting(&node, &[old("a"), old("b")]);
    apply_deleting(&node, &[old("a"), old("b"), setting("b")]);
    let applied = apply_deleting(&node, &[setting("a"), setting("b"), tree]);
    assert!(applied.contains("left in place because `setting.a` may declare it now"), "{applied}");
    assert_eq!(node.machine.shell("cd /srv; cat a.ini b.ini a/f; test ! -e b"), "k=1\nk=1\na");
}

#[test]
fn deletion_spares_what_others_have_written() {
    let node = ServiceTestMachine::without_init();
    node.machine
        .shell("cd /root/site; mkdir app; echo a | tee app/old app/new; tar -cf app.tar -C app .");
    node.machine.shell(
        r"cd /srv; mkdir t s u; echo a | tee t/old s/old u/old; printf '[a]\nk\n[b]\n' > ini",
    );
    apply_deleting(
        &node,
        &[
            resource("tree", "t", r#"path = "/srv/t"; files = { old = "a\n", new = "a" }"#),
            resource("tree", "s", r#"path = "/srv/s"; source = "app""#),
            resource("archive", "u", r#"path = "/srv/u"; source = "app.tar""#),
            resource("file", "log", r#"path = "/srv/log"; mode = "0600""#),
            resource(
                "file",
                "secret",
                r#"for_each = ["changed", "same"]; path = "/srv/${each.key}"; content = sensitive("hunter2")"#,
            ),
            resource("line", "a", r#"path = "/srv/ini"; line = "k"; after = "[b]""#),
            resource(
                "block",
                "a",
                r#"path = "/srv/block"; name = "a"; comment = ";"; content = sensitive("hunter2"); create = true"#,
            ),
        ],
    );
    node.machine.shell("cd /srv; sleep 0.1; echo data | tee log changed");
    node.compile("manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n");
    let removal = node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]);
    assert_contains(&removal.exits_with(3), "6 deleted, 1 stuck");
    let left = node.machine.shell(
        "cd /srv; find . -path ./servers -prune -o -type f -size +0 -print | sort | xargs; cat ini",
    );
    assert_eq!(left, "./changed ./ini ./log ./s/old ./t/old ./u/old\n[a]\nk\n[b]\n");
}

#[test]
fn dropped_key_is_removed_from_shared_home() {
    let node = ServiceTestMachine::without_init_with("openssh-client");
    let keys =
        node.machine.shell("useradd -m ann; for n in a b; do ssh-keygen -qN '' -t ed25519 -f /root/$n; cat /root/$n.pub; done");
    let keys: Vec<&str> = keys.lines().collect();
    for count in [2, 1] {
        let resources = [
            resource("tree", "a", r#"path = "/home/ann"; files = { ".vimrc" = "a" }"#),
            resource(
                "file",
                "a",
                r#"path = "/home/ann/.ssh"; ensure = "directory"; owner = "ann"; mode = "0700""#,
            ),
            resource("ssh_key", "a", &format!(r#"user = "ann"; keys = {:?}"#, &keys[..count])),
        ];
        let applied = apply_deleting(&node, &resources);
        assert_eq!(
            node.machine.read("/home/ann/.ssh/authorized_keys").lines().count(),
            count,
            "{applied}"
        );
    }
}

#[test]
fn changed_file_stays_when_it_leaves_a_tree() {
    let node = ServiceTestMachine::without_init();
    let tree =
        |files: &str| resource("tree", "a", &format!(r#"path = "/srv/a"; files = {{ {files} }}"#));
    let _ = node.converges(&tree(r#"a = "1", b = "2", c = "3""#));
    node.machine.shell("echo mine >> /srv/a/b");
    assert_contains(&node.converges(&tree(r#"a = "1""#)), "`b` is no longer declared, and stays");
    assert_eq!(node.machine.shell("ls /srv/a"), "a\nb\n");
}
