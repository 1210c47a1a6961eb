//! Ways to read or expose a secret.

use super::*;

#[test]
fn name_of_secret_file_breaks_no_validator() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, OPEN_POLICY);
    world.machine.shell(r"cd /data/0/app; mkdir $(printf '\377'); ln -s $(printf '\377') link");
    let secret = file("link/key", r#"content = sensitive("a")"#);
    let _ = world.apply(&secret, "").success();

    let validated = file("valid", r#"content = "a"; validate = ["/bin/true", "{}"]"#);
    let _ = world.apply(&(secret + &validated), "").success();
}

#[test]
fn undo_step_of_module_sees_no_secrets_of_its_run() {
    let script = command("cd /data/0/shared; cat plain secrets/db >&2; exit 1");
    let case = case(
        Mounts::None,
        [call("processes#on-undo", &[script], 1), call("http#change", &[post("a", "")], 1)],
    );
    let world = World::of(&case);
    world.machine.shell("cd /data/0; mkdir -p shared; cd shared; printf visible > plain; umask 77; cp -a /etc/runtime/secrets .; printf hunter2 > secrets/db");
    let options = "--confirm 5s --secrets-dir /data/0/shared/secrets";
    let _ = world.apply(&case.manifest(0), options).success();

    world.machine.shell(
        "timeout 100 sh -c 'until test -e /var/lib/runtime/undo/undone; do sleep 0.2; done'",
    );
    let undo = world.runtime("show");
    assert!(undo.stdout.contains("visible") && !undo.stdout.contains("hunter2"), "{undo}");
}

#[test]
fn module_cannot_read_inputs_of_earlier_apply() {
    let observe = |name| Action::Call {
        phase: "check",
        function: "files#[method]object.observe".to_owned(),
        arguments: vec![format!("bytes:/data/0/shared/{name}").into(), 0.into()],
        times: 1,
    };
    let checks =
        [observe("plain"), observe("secrets/db"), observe("vars.hcl"), observe("site.hcl")];
    let case = case(Mounts::None, checks.into_iter().chain(change_with_undo(&post("b", ""), 1)));
    let world = World::of(&case);
    world.machine.shell("mkdir -p /data/0/shared; cd /data/0/shared; touch plain vars.hcl; umask 77; cp -a /etc/runtime/secrets .; printf hunter2 > secrets/db");
    world.machine.write("/root/site/site.hcl", case.manifest(0));
    world.machine.shell("cp /root/site/* /data/0/shared");
    let options = "--secrets-dir /data/0/shared/secrets --var-file /data/0/shared/vars.hcl";
    let _ = world.runtime(&format!("apply /data/0/shared/site.hcl {options}")).success();

    for command in ["undo --owner site --dry-run", "apply /root/site/site.hcl --full"] {
        let later =
            world.machine.run(&["sh", "-c", &format!("RUNTIME_LOG=text runtime {command}")]);

        assert_contains(&later, "object.observe succeeded");
        for name in ["secrets", "vars.hcl", "site.hcl"] {
            assert_contains(
                &later,
                &format!("no policy can allow this call for `/data/0/shared/{name}`"),
            );
        }
    }
}

#[test]
fn status_masks_earlier_values_and_reports_denied_check() {
    let world = World::without_module();
    let policy = world.machine.read(POLICY);
    world.machine.write(POLICY, policy.clone() + "health { run = [[\"/bin/sh\", \"**\"]] }");
    let check = r#"health { command = ["/bin/sh", "-c", "test ! -e /root/broken || ! echo cannot log in with $(cat /data/0/app/login)"] }"#;
    let _ = world
        .apply(
            &file("login", &format!("content = sensitive(\"hunter2-word\"); meta {{; {check}; }}")),
            "",
        )
        .success();
    world.machine.write("/root/broken", "");

    assert_contains(&world.runtime("status"), "cannot log in with (sensitive)");

    world.machine.write(POLICY, policy);
    assert_contains(&world.runtime("status").exits_with(3), "policy");
}

#[test]
fn state_keeps_no_trace_of_sensitive_value() {
    let world = World::of(&case(Mounts::ReadOnly, []));
    let has =
        |text: &str| world.machine.run(&["grep", "-rqa", text, "/var/lib/runtime"]).code == Some(0);

    let with_variable = container(":ro")
        .replace("restart =", "environment = { TOKEN = sensitive(\"hunter2-word\") }\nrestart =");
    let _ = world.apply(&with_variable, "").success();
    assert!(!has("hunter2-word"));

    world.machine.write(POLICY, OPEN_POLICY);
    let _ = world.apply(&file("login", r#"content = "was plain""#), "").success();
    let _ = world.apply(&file("login", r#"content = sensitive("was plain")"#), "");
    let _ = world.runtime("undo --forget --yes").success();
    assert!(!has(&hex::encode(Sha256::digest("was plain"))));
}

#[test]
fn secret_of_machine_gets_into_no_other_root() {
    let world = World::of(&case(Mounts::None, []));
    world
        .machine
        .shell("mkdir -p /mnt/image/etc; cp /etc/os-release /etc/passwd /etc/group /mnt/image/etc");
    world.machine.write(
        POLICY,
        format!("{OPEN_POLICY}secret \"token\" {{\nowners = [\"site\"]\nmodules = [\"file\"]\n}}"),
    );
    let manifest =
        resource("file", "key", r#"path = "/etc/key"; content = generated_secret("token")"#);

    assert_contains(
        &world.apply(&manifest, "--root /mnt/image"),
        "cannot be generated in an image",
    );

    assert!(!world.machine.has("/mnt/image/etc/key"));
    let _ = world.apply(&manifest, "--root /mnt/image --secrets-dir /mnt/secrets").success();
}

#[test]
fn manifest_copies_secret_of_other_only_with_grant() {
    let world = World::without_module();
    let copy = file("copy", r#"node_source = "/data/0/app/secret"; mode = "0644""#);

    assert_contains(&world.apply(&copy, "").exits_with(1), "secrets = [\"/data/0/app/secret\"]");

    world.add_to_policy("module \"file\" {\nfiles { secrets = [\"/data/0/app/secret\"] }\n}");
    let _ = world.apply(&copy, "").success();
}

#[test]
fn manifest_shares_no_file_with_secret_of_other() {
    let world = World::without_module();
    let edit = |attributes: &str| {
        resource("line", "a", &format!("path = \"/data/0/app/settings\"; {attributes}"))
    };
    let password = edit(r#"pattern = "^password="; line = sensitive("password=hunter2")"#);
    world.machine.shell("install -m 600 /dev/null /data/0/app/settings");
    let _ = world.apply(&(password.clone() + "manifest { name = \"base\" }"), "").success();

    for attack in [
        edit(r#"pattern = "word=h"; replacement = "x""#),
        edit(r#"pattern = "^own="; line = sensitive("own=secret")"#),
        file("secret", r#"mode = "0644""#),
    ] {
        assert_contains(
            &world.apply(&attack, "").exits_with(1),
            "files { secrets = [\"/data/0/app/se",
        );
    }

    let _ = world
        .apply(&(password.replace("hunter2", "hunter3") + "manifest { name = \"base\" }"), "")
        .success();
}

#[test]
fn query_cannot_read_secret_of_other_manifest() {
    let world = World::without_module();
    let password = file("password", r#"content = sensitive("hunter2-word")"#);
    let _ = world.apply(&(password + "manifest { name = \"base\" }"), "").success();
    world.add_to_policy(
        "module \"query\" {\nprocesses { query = [[\"/usr/bin/bash\", \"**\"]] }\n}",
    );
    let size =
        r#"command = ["/usr/bin/bash", "-c", "exit $((70 + $(wc -c < /data/0/app/password)))"]"#;

    let report = world.apply(&resource("query", "size", size), "").exits_with(1);

    assert_contains(&report, "the sandbox cannot show `/data/0/app/password`");
}

#[test]
fn module_gives_secret_no_further_reader() {
    let set_mode = |name: &str, mode: u32| {
        let path = Value::from(format!("bytes:/data/0/app/own/{name}"));
        [
            call("files#[method]object.observe", &[path.clone(), 0.into()], 1),
            call("files#[method]object.set-attributes", &[path, json!({ "mode": mode })], 1),
        ]
    };
    let join = call("secrets#join", &[json!({ "parts": [{ "Plain": "anything" }] })], 1);
    let case = case(
        Mounts::None,
        [[join].as_slice(), &set_mode("file", 0o644), &set_mode("dir", 0o755)].concat(),
    );
    let world = World::of(&case);
    world.machine.shell("chmod 700 /data/0/app/own/dir");
    let secrets = file("own/file", r#"content = sensitive("hunter2-word"); mode = "0600""#)
        + &file("own/dir/key", r#"content = sensitive("hunter2-word"); mode = "0644""#);
    let _ = world.apply(&secrets, "--policy open.hcl").success();

    assert_contains(&world.apply(&case.manifest(0), "-v"), "the file holds a secret");

    let _ = world
        .machine
        .run(&["runuser", "-u", "mallory", "--", "grep", "-rq", "hunter2", "/data/0/app/own"])
        .exits_with(2);
}

#[test]
fn secret_goes_to_no_path_of_module() {
    let world = World::of(&case(Mounts::None, []));
    let secret = file("own/file", r#"content = sensitive("hunter2-word")"#);

    assert_contains(&world.apply(&secret, "").exits_with(1), "`scripted` may write");
    assert_eq!(world.machine.read("/data/0/app/own/file"), "old\n");

    world.machine.write(
        POLICY,
        world.machine.read(POLICY).replacen(
            "read  = [",
            "secrets = [\"/data/0/app/own/file\"]\nread  = [",
            1,
        ),
    );
    let _ = world.apply(&secret, "").success();
}

#[test]
fn manifest_sets_no_trap_for_secret_of_other() {
    let world = World::without_module();
    let secret = |name: &str| file(name, r#"content = sensitive("hunter2-word")"#);
    let trap = file("own/file", r#"owner = "mallory""#)
        + &file("own/new", r#"content = sensitive("mine!"); if_exists = true"#);
    let _ = world.apply(&trap, "").success();
    let _ = world.apply("", "").success();

    let _ = world
        .apply(&(secret("own/file") + &secret("own/new") + "manifest { name = \"base\" }"), "")
        .success();
    let _ = world.apply(&file("own/new", r#"mode = "0644""#), "").exits_with(1);

    assert_eq!(
        world.machine.shell("cd /data/0/app/own; stat -c '%U %a' file new"),
        "root 600\nroot 600\n"
    );
}

#[test]
fn secret_behind_link_stays_hidden_after_link_is_gone() {
    let query = call("processes#query", &[command("cat /data/0/app/own/dir/token")], 1);
    let case = case(Mounts::None, [query]);
    let world = World::of(&case);
    world.machine.shell("rm /var/lib/runtime/secret-files; ln -s dir /data/0/app/own/current");
    let secret = file("own/current/token", r#"content = sensitive("canary-token-7f3a9c")"#);
    let _ = world.apply(&secret, "--policy open.hcl").success();
    let _ = world.apply(&file("own/current", r#"ensure = "absent""#), "").success();

    let output = world.apply(&case.manifest(0), "-v").to_string();

    assert!(output.contains("guest called") && !output.contains("guest saw"), "{output}");
}

#[test]
fn undo_uses_no_secret_that_policy_has_withdrawn() {
    let mut request = post("with-secret", "");
    request["body"] =
        json!({ "parts": [{ "Secret": { "slot": "SECRET", "encoding": "raw", "prefix": "" } }] });
    let mut read = post("check", "");
    read["method"] = "GET".into();
    read["headers"] = json!([["authorization", request["body"].clone()]]);
    read["body"] = Value::Null;
    let check = Action::Call {
        phase: "check",
        function: "http#read".to_owned(),
        arguments: vec![read],
        times: 1,
    };
    let steps = json!([{ "Request": request }, { "Request": post("without-secret", "") }]);
    let calls = [check, call("http#change", &[post("a", "")], 1), call("undo#offer", &[steps], 1)];
    let case = case(Mounts::None, calls);
    let world = World::of(&case);
    let policy = world.machine.read(POLICY);
    let _ = world.apply(&case.manifest(0), "").success();
    let sends_secret = |policy: &str| {
        world.machine.write(POLICY, policy);
        world.requests.lock().unwrap().clear();
        let _ = world.runtime("undo --dry-run");
        world.requests.lock().unwrap().iter().any(|(_, request)| request.contains("canary"))
    };
    assert!(sends_secret(&policy));

    let pinned = format!("bundles = [\"sha256:{}\"]\nowners  =", "0".repeat(64));
    for (old, new) in [
        (r#"["plain"]"#, r#"["scram-sha-256"]"#),
        (r#"["site"]"#, r#"["other"]"#),
        ("owners  =", &pinned),
        (r#"secret "token""#, r#"secret "other""#),
    ] {
        assert!(!sends_secret(&policy.replace(old, new)), "{new}");
        assert_contains(&world.runtime("undo --dry-run"), "no longer gives it the secret `token`");
    }
}

#[test]
fn secret_depends_on_no_directory_of_module() {
    let world = World::of(&case(Mounts::None, []));
    let policy = world.machine.read(POLICY);
    let only_directory =
        policy.replacen(r#"write = ["/data/*/app/**", "#, r#"write = ["/data/*/app/own/dir", "#, 1);
    world
        .machine
        .write(POLICY, only_directory.replace(r#"writes = ["/data/*/app/own/dir/**"]"#, ""));
    let secret = |mode: &str| {
        file("own/dir/token", &format!(r#"content = sensitive("hunter2-word"); mode = "{mode}""#))
    };

    assert_contains(&world.apply(&secret("0644"), "").exits_with(1), "a directory above it");
    assert!(!world.machine.has("/data/0/app/own/dir/token"));

    let _ = world.apply(&secret("0640"), "").success();
    assert_contains(&world.apply(&secret("0644"), "").exits_with(1), "a directory above it");
}

#[test]
fn undo_opens_no_directory_of_secret() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, OPEN_POLICY);
    let named =
        |name: &str, resource: String| format!("manifest {{ name = \"{name}\" }}\n{resource}");

    for (name, earlier) in [("a", "-m 755"), ("b", "-m 750 -g mallory"), ("c", "-m 700 -o mallory")]
    {
        world.machine.shell(&format!("install -d {earlier} /data/0/app/{name}"));
        let closed = r#"ensure = "directory"; owner = "root"; group = "root"; mode = "0700""#;
        let _ = world.apply(&named(name, file(name, closed)), "").success();
        let secret =
            file(&format!("{name}/key"), r#"content = sensitive("hunter2"); mode = "0644""#);
        let _ = world.apply(&named(&format!("key-{name}"), secret), "").success();

        let report = world.runtime(&format!("undo --owner {name}"));

        assert_contains(&report, "could then read the secret");
        let _ = world
            .machine
            .check(&format!("runuser -u mallory cat /data/0/app/{name}/key"))
            .exits_with(1);
    }
}

#[test]
fn module_tests_no_guess_of_secret() {
    let guess = call("secrets#join", &[json!({ "parts": [{ "Plain": "hunter2" }] })], 1);
    let path = "bytes:/data/0/shared/password";
    let observe = call("files#[method]object.observe", &[path.into(), 1.into()], 1);
    let case = case(Mounts::None, [guess, observe]);
    let world = World::of(&case);
    let secret = r#"path = "/data/0/shared/password"; content = sensitive("hunter2")"#;
    let _ = world.apply(&resource("file", "password", secret), "--policy open.hcl").success();

    let manifest = case.manifest(0).replace(&canary_digests(), "secret:");
    let output = world.apply(&manifest, "-v").to_string();

    assert!(output.contains("observe succeeded"), "{output}");
    assert!(!output.contains("guest saw digest in files"), "{output}");
}

#[test]
fn manifest_edits_no_moved_secret() {
    let world = World::without_module();
    world.machine.shell("mv /data/0/app/secret /data/0/app/moved");
    let guess = r#"path = "/data/0/app/moved"; pattern = "^canary"; ensure = "absent""#;

    let report = world.apply(&resource("line", "guess", guess), "").exits_with(1);

    assert_contains(&report, "secret");
    assert_eq!(world.machine.read("/data/0/app/moved"), "canary-secret-7f3a9c");
}

#[test]
fn validator_reads_no_moved_secret_through_planned_link() {
    let world = World::of(&case(Mounts::None, []));
    world.allow_builtins();
    let own = "bytes:/data/0/app/own/mine";
    let effects = [
        effect("path", "/data/0/app/own/mine", &["read", "write"]),
        effect("process", "*", &["query"]),
    ];
    let write_secret = json!([
        ["apply", "secrets#join", [{ "parts": [{ "Plain": "mine" }] }], 1],
        ["apply", "files#[method]object.observe", [own, 0], 1],
        ["apply", "files#[method]object.stage", [own, { "Asset": "secret:SLOT" }, {}], 1],
        ["apply", "files#[method]staged.commit", [], 1],
    ]);
    let secret = r#"path = "/data/0/shared/key"; content = sensitive("hunter2")"#;
    world.machine.shell("mkdir -p /data/0/shared");
    let first =
        resource("file", "key", secret) + &scripted(&effects, &write_secret, &json!({}), "");
    let _ = world.apply(&first, "").success();
    world.machine.shell("mv /data/0/shared/key /data/0/shared/key.old");

    let answers = json!({
        "planned": [{ "path": own, "kind": { "Symlink": "bytes:/data/0/shared/key.old" } }],
        "validation": { "attribute": "calls", "command": ["/usr/bin/bash", "-c", "cat /data/0/shared/key.old"] },
    });
    let refused = world.apply(&scripted(&effects, &json!([]), &answers, ""), "").exits_with(1);
    assert_contains(&refused, "a secret that somebody has moved");
}

#[test]
fn asset_of_module_confirms_no_guess() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write("/root/site/guess", "hunter2");
    let digest = hex::encode(Sha256::digest("hunter2"));
    let sees_digest = |content: &str| {
        let observe =
            json!([["apply", "files#[method]object.observe", ["bytes:/data/0/app/key", 1], 1]]);
        let more = format!(
            "archive = \"./guess\"\ndigests = \"{digest}\"\nmeta {{ require = [file.key] }}"
        );
        let effects = [effect("path", "/data/0/app/key", &["read"])];
        let manifest = file("key", &format!("content = {content}"))
            + &scripted(&effects, &observe, &json!({}), &more);
        world.apply(&manifest, "-v").success().to_string().contains("guest saw digest")
    };

    assert!(sees_digest(r#""hunter2""#));
    let policy = world.machine.read(POLICY);
    world.machine.write(POLICY, policy.replacen(r#"write = ["/data/*/app/**", "#, "write = [", 1));
    assert!(!sees_digest(r#"sensitive("hunter2")"#));
}

#[test]
fn module_reads_no_secret_that_was_found_in_place() {
    let world = World::of(&case(Mounts::None, []));
    world.allow_builtins();
    world.machine.shell(
        "mkdir -p /data/0/shared/tree /data/0/shared/real; cd /data/0/shared; ln -s real link
        umask 077; printf canary-other- | tee tree/key > real/key; printf canary-own- > plain",
    );
    let secrets = [
        resource(
            "tree",
            "a",
            r#"path = "/data/0/shared/tree"; files = { key = sensitive("canary-other-") }"#,
        ),
        resource(
            "file",
            "a",
            r#"path = "/data/0/shared/link/key"; content = sensitive("canary-other-")"#,
        ),
    ];
    assert_contains(&world.apply(&secrets.concat(), "").success(), "no changes");
    world.machine.shell("cd /data/0/shared; rm link; mv real moved");

    let calls = ["tree/key", "moved/key", "plain"].map(|name| {
        json!([
            "check",
            "files#[method]object.read",
            [format!("bytes:/data/0/shared/{name}"), 0, 99],
            1
        ])
    });
    let effects = [effect("path", "/data/0/shared/**", &["read"])];
    let output = world.apply(&scripted(&effects, &json!(calls), &json!({}), ""), "-v").to_string();
    assert!(output.contains("guest saw own") && !output.contains("guest saw other"), "{output}");
}
