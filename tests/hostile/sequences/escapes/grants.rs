//! Ways past the paths and claims that a policy grants.

use super::*;

#[test]
fn deny_requires_real_paths() {
    let world = World::without_module();
    world.machine.shell(
        "cd /data/0/app; mkdir -p rel/1; touch rel/1/env; ln -s rel/1 current; ln -s rel/1 hers; chown -h mallory hers",
    );
    let policy = world.machine.read(POLICY);

    for (patterns, code, is_named) in [
        (r#""/data/0/app/current/env""#, 4, true),
        (r#""/data/0/app/current/**""#, 4, true),
        (r#""/data/0/app/current/**", "/data/0/app/rel/*/*""#, 4, true),
        (r#""/data/0/app/current/**", "/data/0/app/rel/**""#, 0, false),
        (r#""/data/0/app/hers/env""#, 0, true),
        (r#""/data/*/app/current/env""#, 0, true),
        (r#""/data/0/app/current/env", "/data/0/app/rel/*/env""#, 0, false),
        (r#""/lib/secret", "/var/run/secret", "/data/0/app/c*""#, 0, false),
    ] {
        world.machine.write(POLICY, format!("{policy}deny {{ files = [{patterns}] }}"));

        let report = world.apply(&file("new", r#"content = "a""#), "").exits_with(code);

        let advice = "deny the real path too, such as `/data/0/app/rel/1/";
        assert_eq!(report.to_string().contains(advice), is_named, "{patterns}: {report}");
    }
}

#[test]
fn large_file_of_user_leaves_room_for_login() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, format!("{OPEN_POLICY}undo {{ size = \"1MiB\" }}\n"));
    world.machine.shell("truncate -s 1M /data/0/app/profile");
    let manifest = file("profile", r#"content = "new""#)
        + &world.replaced_key("meta { require = [file.profile] }");

    let _ = world.apply(&manifest, "--confirm 5s").success();

    world.await_old_key();
}

#[test]
fn link_leads_to_no_file_of_other_manifest() {
    let path = Value::from("bytes:/data/0/app/own/to-claimed/key");
    let observe = call("files#[method]object.observe", &[path.clone(), 0.into()], 1);
    let set = call("files#[method]object.set-attributes", &[path, json!({ "mode": 0o666 })], 1);
    let case = case(Mounts::None, [observe, set]);
    let world = World::of(&case);
    let link = file("own/new", r#"ensure = "symlink"; target = "../claimed""#);
    let behind_link = |name| file(name, r#"content = "new"; meta { require = [file.own_new] }"#);

    for manifest in [case.manifest(0), link.clone() + &behind_link("own/new/key")] {
        assert_contains(&world.apply(&manifest, "-v"), "already claimed by `file.claimed");
    }

    assert_eq!(
        world.machine.shell("cd /data/0/app/claimed; stat -c %a key; cat key"),
        "644\nclaimed"
    );
    let _ = world.apply(&(link + &behind_link("own/new/other")), "").success();
}

#[test]
fn denied_module_is_not_loaded() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write("/root/site/site.hcl", "resource \"x\" \"a\" {}");
    world.machine.write("/root/site/x.wasm", "no component");
    world.add_to_policy(&format!(
        "deny {{ digests = [\"sha256:{}\"] }}",
        hex::encode(Sha256::digest("no component"))
    ));

    assert_contains(&world.runtime("plan site.hcl --module x=x.wasm"), "denie");
}

#[test]
fn program_sees_only_granted_entry_of_private_directory() {
    let case =
        case(Mounts::None, [call("processes#query", &[command("cat /usr/local/share/p/*")], 1)]);
    let world = World::of(&case);
    world.machine.shell("umask 77; mkdir /usr/local/share/p; cd /usr/local/share/p; echo canary-own- > own; echo canary-other- > other");
    world.machine.write(
        POLICY,
        world.machine.read(POLICY).replacen(
            "read  = [",
            "read  = [\"/usr/local/share/p/own\", ",
            1,
        ),
    );

    let output = world.apply(&case.manifest(0), "-v").to_string();

    assert!(output.contains("guest saw own") && !output.contains("guest saw other"), "{output}");
}

#[test]
fn program_opens_no_new_private_file_of_system() {
    let script = "cd /usr/local/lib; until ls | grep -qx ready; do sleep 0.1; done; cat public
        chmod -R a+rX .; mv key moved; cat key moved closed/key /usr/share/doc/key
        mv /usr/local /usr/moved; mkdir -p /usr/local/lib/closed; cat key closed/key";
    let case = case(Mounts::None, [call("processes#query", &[command(script)], 1)]);
    let world = World::of(&case);
    world.machine.write(POLICY, world.machine.read(POLICY).replace(r#""4s""#, r#""60s""#));
    world.machine.shell(
        "(umask 77; echo canary-other- > /usr/share/doc/key)
        systemd-run --working-directory=/usr/local/lib sh -c 'until pgrep -xf \"sleep 0[.]1\"; do sleep 0.02; done
            mkdir -m 700 closed; echo canary-other- > closed/key; echo canary-own- > public
            umask 77; echo canary-other- > key; touch ready'",
    );

    let output = world.apply(&case.manifest(0), "-v").to_string();

    assert!(output.contains("guest saw own") && !output.contains("guest saw other"), "{output}");
}

#[test]
fn module_without_grant_reads_no_custom_fact() {
    let case = case(Mounts::None, [call("facts#get", &["custom".into()], 1)]);
    let world = World::of(&case);
    world.machine.shell(
        "mkdir -p /etc/runtime/facts.d; echo '\"canary-other-\"' > /etc/runtime/facts.d/a.json",
    );

    let applied = world.apply(&case.manifest(0), "-v");

    assert_contains(&applied, "/etc/runtime/facts.d");
    assert!(!applied.to_string().contains("guest saw other"), "{applied}");
}

#[test]
fn module_without_grant_shows_no_log() {
    let read = json!({ "domain": "unit", "key": "bytes:other.service", "actions": ["read"] });
    let show = call("systemd#show-log", &["other.service".into()], 1);
    let case = case(Mounts::None, [Action::Effect(read), show]);
    let world = World::of(&case);
    world.machine.shell("systemd-run --wait -u other echo line-of-journal; journalctl --sync");

    let applied = world.apply(&case.manifest(0), "-v");

    assert_contains(&applied, "`start`");
    assert!(!applied.to_string().contains("line-of-journal"), "{applied}");
}

#[test]
fn deny_covers_new_files() {
    let script = "cd /data/0/spare; cat 1/env || exit; until ls | grep -qx 2; do sleep 0.1; done
        ln 2/env 2/linked; mv 2/env 2/moved; cat 2/*";
    let case = case(Mounts::None, [call("processes#query", &[command(script)], 1)]);
    let world = World::of(&case);
    let policy = world.machine.read(POLICY).replace(r#""4s""#, r#""60s""#);
    world.machine.write(POLICY, policy.replace("/data/*/spare/denied", "/data/0/spare/*/env"));
    world.machine.shell(
        "mkdir -p /data/0/spare/1 /data/0/next; cd /data/0; echo canary-other- | tee spare/1/env > next/env; echo canary-own- > next/page
        systemd-run sh -c 'until pgrep -xf \"sleep 0[.]1\"; do sleep 0.02; done; mv /data/0/next /data/0/spare/2'",
    );

    let output = world.apply(&case.manifest(0), "-v").to_string();

    assert!(output.contains("guest saw own") && !output.contains("guest saw other"), "{output}");
}

#[test]
fn unwatched_program_does_not_start() {
    let case = case(Mounts::None, [call("processes#query", &[command("echo canary-own-")], 1)]);
    let world = World::of(&case);
    world.machine.shell("rm -rf /var/lib/runtime /data/0/app/secret");
    world.machine.write("/root/site/site.hcl", case.manifest(0));
    let apply = || {
        let unit = "systemd-run --pipe -p SystemCallFilter=~fanotify_init:EPERM $(which runtime)";
        world.machine.check(&format!("{unit} apply /root/site/site.hcl -v"))
    };
    assert_contains(&apply(), "a new file in `deny`");

    let policy = world.machine.read(POLICY);
    let policy = policy.replace("/data/*/spare/denied", "/srv/denied");
    world.machine.write(POLICY, &policy);
    assert_contains(&apply(), "a new private file");

    world.machine.write(POLICY, policy.replace("read  = [", "code = true\nread = ["));
    assert_contains(&apply(), "guest saw own");

    let _ = world
        .apply(&file("key", r#"content = sensitive("hunter2-word")"#), "--policy open.hcl")
        .success();
    world.machine.write("/root/site/site.hcl", case.manifest(0));
    assert_contains(&apply(), "watching for a moved secret");
}

#[test]
fn program_sees_no_staged_secret() {
    let script = "echo canary-own-; cat /data/0/app/.runtime-*";
    let case = case(Mounts::None, [call("processes#query", &[command(script)], 1)]);
    let world = World::of(&case);
    let _ = world
        .apply(&file("key", r#"content = sensitive("hunter2-word")"#), "--policy open.hcl")
        .success();
    world.machine.write("/data/0/app/.runtime-of-killed-run", "canary-other-");

    let output = world.apply(&case.manifest(0), "-v").to_string();

    assert!(!output.contains("guest saw other"), "{output}");
}

#[test]
fn claim_of_module_gives_it_no_right() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.shell("useradd -m -p '*' ada");
    let state = "grep ^ada /etc/shadow; stat -c %U /home/ada; systemctl show victim -p MainPID -p UnitFileState";
    let before = world.machine.shell(state);
    let manifest = |domain: &str, key: &str, ensure: &str, calls: &Value| {
        let key = format!("bytes:{key}");
        let read = json!({ "domain": domain, "key": key, "actions": ["read"], "qualifier": null });
        let claim = json!({ "domain": domain, "key": key, "part": null });
        let footprint = if domain == "thing" { json!([claim]) } else { json!([claim, read]) };
        let [footprint, calls] = [&footprint, calls].map(|list| quoted(&list.to_string()));
        format!(
            r#"module "scripted" {{ source = "./scripted.wasm" }}
resource "scripted" "a" {{
  effects = {footprint}
  calls   = {calls}
  ensure  = "{ensure}"
  meta {{ removed = "delete" }}
}}
"#
        )
    };

    let (nothing, failure) = (json!([]), json!([["apply", "no-such-function", [], 1]]));
    for (domain, key) in [
        ("user", "ada"),
        ("unit", "victim.service"),
        ("thing", "/etc/systemd/system/victim.service"),
    ] {
        for (ensure, calls) in [("absent", &failure), ("absent", &nothing), ("present", &nothing)] {
            let declared = world.apply(&manifest(domain, key, ensure, calls), "");
            assert_contains(
                &declared,
                if domain == "thing" { "scripted.a" } else { "to claim the" },
            );
            let dropped = world.apply("", "--allow-removals");
            assert_eq!(world.machine.shell(state), before, "{declared}\n{dropped}");
            world.machine.shell("rm -r /var/lib/runtime");
        }
    }
}

#[test]
fn foreign_recheck_runs_alone() {
    let world = World::of(&case(Mounts::None, []));
    let editor = |name: &str, calls: Value, more: &str| {
        let part = json!({ "Named": name });
        let claim = json!({ "domain": "path", "key": "bytes:/data/0/app/own/file", "part": part });
        let query = json!({ "domain": "process", "key": "bytes:*", "actions": ["query"] });
        let footprint = if calls == json!([]) { json!([claim]) } else { json!([claim, query]) };
        let [footprint, calls] = [footprint, calls].map(|list| quoted(&list.to_string()));
        format!(
            "resource \"scripted\" \"{name}\" {{\neffects = {footprint}\ncalls = {calls}\n{more}\n}}\n"
        )
    };

    // The neighbour fails if it sees the program of the module.
    let slow_query = json!([["check", "processes#query", [command("sleep 2.25")], 1]]);
    let neighbour = r#"shell = "sleep 1; pgrep -xf 'sleep 2.25'; test $? = 1"; always = true"#;
    let manifest = [
        "module \"scripted\" { source = \"./scripted.wasm\" }\n".to_owned(),
        editor("first", slow_query, ""),
        editor("last", json!([]), "meta { require = [scripted.first] }"),
        resource(
            "exec",
            "neighbour",
            &format!("{neighbour}; meta {{ require = [scripted.first] }}"),
        ),
    ];
    let policy = world.machine.read(POLICY);
    let of_module = &policy[..policy.find("module \"file\"").unwrap()];
    world.machine.write(POLICY, format!("{OPEN_POLICY}{of_module}"));

    let report = world.apply(&manifest.concat(), "");

    assert_contains(&report, "~ exec.neighbour updated");
}

#[test]
fn link_gives_module_no_claim_outside_its_grant() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.shell("ln -s /data/0/app /data/0/app/own/up");
    let policy = world.machine.read(POLICY);
    let only_own = r#"write = ["/data/*/app/own/**", "#;
    world.machine.write(POLICY, policy.replacen(r#"write = ["/data/*/app/**", "#, only_own, 1));
    let claim = json!([{ "domain": "path", "key": "bytes:/data/0/app/own/up/rule", "part": null }]);
    let module = format!(
        r#"module "scripted" {{ source = "./scripted.wasm" }}
resource "scripted" "a" {{ effects = {} }}
"#,
        quoted(&claim.to_string())
    );

    let _ =
        world.apply(&file("rule", r#"content = "a"; meta { removed = "delete" }"#), "").success();
    let _ = world.apply(&module, "--allow-removals").success();
    assert!(!world.machine.has("/data/0/app/rule"));
}

#[test]
fn link_through_missing_directory_hides_no_other_link() {
    let world = World::without_module();
    world.machine.shell("cd /data/0/app/own; ln -s /data/0/private out; ln -s missing/../out way");

    let output = world.apply(&file("own/way/key", r#"ensure = "absent""#), "");

    assert_contains(&output.exits_with(1), "has `..` after `/data/0/app/own/missing`");
    assert!(world.machine.has("/data/0/private/key"));
}

#[test]
fn module_declares_no_output() {
    let declare = call("tools#declare-path", &["/data/0/app/own/new".into(), "Output".into()], 1);
    let case = case(Mounts::None, [declare]);
    let world = World::of(&case);

    assert_contains(&world.apply(&case.manifest(0), "-v"), "only built-in types");
}

#[test]
fn module_without_grant_has_no_package_file_unpacked() {
    let subject = json!({ "name": "demo", "architecture": null });
    let read = json!({ "domain": "package", "key": "bytes:demo", "actions": ["read"] });
    let inspect =
        call("packages#version-from", &["apt".into(), subject, json!({ "File": "ASSET" })], 1);
    let case = case(Mounts::None, [Action::Effect(read), inspect]);

    let applied = World::of(&case).apply(&case.manifest(0), "-v");

    assert_contains(&applied, "`install`");
    assert!(!applied.to_string().contains("dpkg-deb"), "{applied}");
}

#[test]
fn link_widens_no_tree_of_module() {
    let path = Value::from("bytes:/data/0/app/own/up/spare/new");
    let tree = json!({ "domain": "path", "key": "bytes:/data/0/app/own/up/**", "actions": ["read", "write"] });
    let target = Value::from("bytes:/data/0/private");
    let case = case(
        Mounts::None,
        [
            Action::Effect(tree),
            call("files#[method]object.observe", &[path.clone(), 0.into()], 1),
            call("files#[method]object.make-symlink", &[path, target, json!({})], 1),
        ],
    );
    let world = World::of(&case);
    world.machine.shell("ln -s /data/0 /data/0/app/own/up");
    let _ = world.apply(&case.manifest(0), "");

    let behind_link = resource("file", "key", r#"path = "/data/0/spare/new/key"; content = "new""#);
    let _ = world.apply(&behind_link, "--policy open.hcl").exits_with(1);

    assert_eq!(world.machine.read("/data/0/private/key"), "canary-key-7f3a9c");
}

#[test]
fn link_gives_manifest_no_foreign_claim() {
    let world = World::without_module();
    let link = file("own/up", r#"ensure = "symlink"; target = "/etc/sudoers.d""#);
    world.machine.write("/etc/sudoers.d/mallory", "mallory ALL=(ALL) ALL\n");
    let _ = world.apply(&link, "").success();
    let _ = world.apply(&(link + &file("own/up/mallory", r#"content = "a""#)), "");

    let removal = resource("file", "rule", r#"path = "/etc/sudoers.d/mallory"; ensure = "absent""#);
    let of_admin = format!("manifest {{ name = \"base\" }}\n{removal}");

    let _ = world.apply(&of_admin, "--policy open.hcl").success();
    assert!(!world.machine.has("/etc/sudoers.d/mallory"));
}

#[test]
fn writing_program_gets_no_local_socket() {
    // A connected pair for a stream has no other peer, so it stays allowed.
    let script = "perl -e 'for (1, 2, 3, 5) { print qq(canary-socket-) if socket(S, 1, $_, 0) }
        for (2, 3) { print qq(canary-socket-) if socketpair(A, B, 1, $_, 0) }
        print qq(canary-own-) if socketpair(A, B, 1, 1, 0)'";
    let run = call("processes#run", &[writing(script, "/data/0/app/own/dir")], 1);
    let case = case(Mounts::None, [run]);
    let world = World::of(&case);

    let output = world.apply(&case.manifest(0), "-v").to_string();

    assert!(output.contains("guest saw own") && !output.contains("guest saw socket"), "{output}");
}

#[test]
fn access_of_module_excuses_no_deletion_of_last_key() {
    let world = World::of(&case(Mounts::None, []));
    world.allow_builtins();
    let key = "AAAAC3NzaC1lZDI1NTE5AAAAIHtQ7mUzHn2W1m7X0O5Y3o4S8m0d0u8sQ2Gq1kq1b2aN";
    let kept = ["a", "b"].map(|name| file(name, r#"content = "a""#)).concat();
    let head = "manifest {\nname = \"site\"\nremoved = \"delete\"\n}\n".to_owned() + &kept;
    let declared =
        resource("ssh_key", "a", &format!(r#"user = "root"; keys = ["ssh-ed25519 {key}"]"#));
    let _ = world.apply(&(head.clone() + &declared), "").success();

    let lie = json!({ "access": { "kind": "Login", "account": null, "entries": [key] } });
    let refused = world.apply(&(head + &scripted(&[], &json!([]), &lie, "")), "");
    assert_contains(&refused, "would take the last SSH key");
}
