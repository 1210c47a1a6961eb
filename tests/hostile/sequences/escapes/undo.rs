//! Ways to hold up or misuse an undo.

use super::*;

#[test]
fn undo_steps_of_module_cannot_hold_up_rollback() {
    let case = case(Mounts::None, change_with_undo(&post("silent", ""), 5));
    let world = World::of(&case);
    world.add_to_policy(OPEN_POLICY);
    let policy = world.machine.read(POLICY).replace("module \"file\"", "module \"block\"");
    world.machine.write(POLICY, policy);
    world.machine.write("/root/.ssh/authorized_keys", "ssh-ed25519 AAAAold\n");
    let new_key = resource(
        "file",
        "key",
        r#"path = "/root/.ssh/authorized_keys"; content = "ssh-ed25519 AAAAnew\n""#,
    );

    // The login is back before the first step of the module.
    assert_contains(
        &world.apply(&(case.manifest(0) + &new_key), "--confirm 5s").success(),
        "runtime confirm",
    );
    world.await_request("silent");
    assert_eq!(world.machine.read("/root/.ssh/authorized_keys"), "ssh-ed25519 AAAAold\n");
    world.machine.shell("until runtime apply /root/site/neighbour.hcl --policy /root/site/open.hcl || [ $? != 75 ]; do sleep 0.2; done");

    let failed = world.apply(
        &(case.manifest(0) + &file("new", r#"content = "new""#) + &failing_file()),
        "--undo-on-failure",
    );
    assert_contains(&failed.exits_with(1), "used up their time limit");
    assert!(!world.machine.has("/data/0/app/new"));
}

#[test]
fn module_gets_only_its_share_of_undo() {
    let replace = |number| replace_file(&format!("large{number}"));
    let case = case(
        Mounts::None,
        (0..16).flat_map(replace).chain(change_with_undo(&post("a", "BIG"), 50)),
    );
    let world = World::of(&case);
    world.machine.shell("cd /data/0/app; for name in $(seq -f own/large%g 0 15) large; do head -c 1000000 /dev/urandom > $name; done; cp large /root");

    world.machine.write(POLICY, world.machine.read(POLICY).replace("\"4s\"", "\"100s\""));
    let later = file("large", r#"content = "new"; meta { require = [scripted.cell0] }"#);
    let _ = world.apply(&(case.manifest(0) + &later), "").success();
    assert_eq!(world.machine.read("/data/0/app/own/large15"), "new");
    let _ = world.runtime("undo --yes --owner site");

    world.machine.shell(
        "cmp /root/large /data/0/app/large; test $(du -sm /var/lib/runtime/undo | cut -f1) -le 16",
    );
}

#[test]
fn credential_keeps_only_its_file_from_rollback() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.shell(
        "cd /data/0/app/own; echo ssh-ed25519 AAAA | tee user/vimrc keys; chown mallory user/vimrc",
    );
    let manifest = file("own/user/vimrc", r#"content = "set number""#)
        + &file("own/keys", r#"content = "none""#)
        + &file("own/file", r#"content = "broken""#)
        + &failing_file();

    let _ = world.apply(&manifest, "--undo-on-failure").exits_with(1);

    let contents = world.machine.shell("cd /data/0/app/own; cat file user/vimrc keys");
    assert_eq!(contents, "old\nssh-ed25519 AAAA\nnone");
}

#[test]
fn huge_file_of_user_holds_up_no_rollback() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, OPEN_POLICY);
    world.machine.write("/root/.ssh/authorized_keys", "ssh-ed25519 AAAAold\n");
    let key = r#"path = "/root/.ssh/authorized_keys"; content = "ssh-ed25519 AAAAnew\n""#;
    let manifest = resource("file", "key", key)
        + &file("own/user/vimrc", r#"content = "set number"; owner = "mallory""#)
        + &file("own/file", r#"content = "new""#);

    assert_contains(&world.apply(&manifest, "--confirm 5s").success(), "runtime confirm");
    world.machine.shell("truncate -s 15T /data/0/app/own/user/vimrc");

    world
        .machine
        .shell("timeout 200 sh -c 'until grep -qx old /data/0/app/own/file; do sleep 0.2; done'");
    assert_eq!(world.machine.read("/root/.ssh/authorized_keys"), "ssh-ed25519 AAAAold\n");
}

#[test]
fn other_process_with_id_of_run_holds_up_no_rollback() {
    let world = World::of(&case(Mounts::None, []));
    let _ = world.apply(&file("own/file", r#"content = "new""#), "--confirm 10s").success();

    // The first process never ends.
    world.machine.shell(r#"sed -i 's/"process":[0-9]*/"process":1/' /var/lib/runtime/undo/pending; systemctl restart runtime-confirm"#);

    world
        .machine
        .shell("timeout 200 sh -c 'until grep -qx old /data/0/app/own/file; do sleep 0.2; done'");
}

#[test]
fn rollback_after_lock_out_waits_for_space() {
    let world = World::boot();
    world.machine.shell("mkdir -p /data; mount -t tmpfs -o size=4m,mode=755 none /data");
    world.reset(&case(Mounts::None, []));
    let _ = world.apply(&file("own/file", r#"content = "new""#), "--confirm 5s").success();

    world.machine.shell("cat /dev/zero > /data/full || timeout 200 sh -c 'until runtime show | grep -q \"undo of.*failed\"; do sleep 0.2; done'");
    assert_eq!(world.machine.read("/data/0/app/own/file"), "new");

    world.machine.shell("rm /data/full; timeout 200 sh -c 'until grep -qx old /data/0/app/own/file; do sleep 0.2; done'");
}

#[test]
fn rollback_after_failure_cancels_no_rollback_after_lock_out() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, format!("{OPEN_POLICY}undo {{ size = \"1MiB\" }}\n"));
    // The copies of the run and of its first rollback do not fit together.
    world.machine.shell("head -c 700K /dev/urandom > /data/0/app/large; base64 -w0 /dev/urandom | head -c 700K > /root/site/large");
    let manifest = world.replaced_key("") + &file("large", r#"source = "large""#) + &failing_file();

    let failed = world.apply(&manifest, "--undo-on-failure --confirm 5s").exits_with(1);

    assert_contains(&failed, "runtime confirm");
    world.await_old_key();
}

#[test]
fn output_of_module_repeats_no_rollback() {
    let script = command("echo the disk or a quota is full >&2; exit 1");
    let case = case(
        Mounts::None,
        [call("processes#on-undo", &[script], 1), call("http#change", &[post("a", "")], 1)],
    );
    let world = World::of(&case);
    let _ = world.apply(&case.manifest(0), "--confirm 5s").success();

    world.machine.shell(
        "timeout 100 sh -c 'until test -e /var/lib/runtime/undo/undone; do sleep 0.2; done'",
    );
    assert_contains(&world.runtime("show"), "quota is full");
}

#[test]
fn failing_undo_of_refreshed_module_stops_no_rollback() {
    let in_refresh = |function: &str, script| Action::Call {
        phase: "refresh",
        function: function.to_owned(),
        arguments: vec![command(script)],
        times: 1,
    };
    let case = case(
        Mounts::None,
        [in_refresh("processes#on-undo", "exit 1"), in_refresh("processes#run", "true")],
    );
    let world = World::of(&case);
    let last = file("missing/parent", r#"content = "a"; meta { require = [scripted.cell0] }"#);
    let subscriber =
        case.manifest(0).replace("  archive =", "  meta { subscribe = [file.new] }\n  archive =");

    let output = world
        .apply(&(subscriber + &file("new", r#"content = "new""#) + &last), "--undo-on-failure");

    assert!(
        output.stdout.contains("rolled back in part") && !world.machine.has("/data/0/app/new"),
        "{output}"
    );
}

#[test]
fn module_leaves_room_for_rollback() {
    let mut fill = command(
        "cd /data/0/app/own/dir; i=0; while : > f$((i++)); do :; done; cat /dev/zero > f0; true",
    );
    fill["writes"] = json!(["/data/0/app/own/dir"]);
    let stage = call(
        "files#[method]object.stage",
        &["bytes:/data/0/app/own/new".into(), json!({ "Inline": "bytes:BIG" }), json!({})],
        1,
    );
    let case = case(Mounts::None, [call("processes#run", &[fill], 2), stage]);
    let world = World::boot();
    world
        .machine
        .shell("mkdir -p /data; mount -t tmpfs -o size=40m,nr_inodes=1000,mode=755 none /data");
    world.reset(&case);

    let _ = world.apply(&case.manifest(0), "").success();

    world.machine.shell("test -e /data/0/app/own/dir/f800;  head -c 1000000 /dev/zero | split -b 25000 - /data/part");
}

#[test]
fn privilege_returns_only_with_copy() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, format!("{OPEN_POLICY}undo {{ size = \"1MiB\" }}"));
    world.machine.shell(
        "cd /data/0/app; head -c 3M /dev/urandom | install -m 4755 /dev/stdin tool; install -m 755 tool capable",
    );
    // Version 2, effective, and CAP_SETUID.
    let capability: Vec<u8> =
        [0x0200_0001_u32, 0x80, 0, 0, 0].into_iter().flat_map(u32::to_le_bytes).collect();
    let capable = world.machine.path("/data/0/app/capable");
    let name = "security.capability";
    rustix::fs::setxattr(&capable, name, &capability, rustix::fs::XattrFlags::empty()).unwrap();
    let manifest = file("tool", r#"mode = "0777""#) + &file("capable", r#"owner = "mallory""#);
    let _ = world.apply(&manifest, "").success();

    let report = world.runtime("undo");

    assert_eq!(world.machine.shell("find /data/0/app/tool -perm /6000"), "", "{report}");
    let found = rustix::fs::getxattr(&capable, name, &mut [0_u8; 0][..]);
    assert_eq!(found, Err(rustix::io::Errno::NODATA), "{report}");
    assert_contains(&report, "no set-ID bits or capabilities back");
}

#[test]
fn rollback_restores_login_without_room_for_its_own_copies() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, format!("{OPEN_POLICY}undo {{ size = \"1MiB\" }}\n"));
    world.machine.shell("cd /data/0/app/own; : > user/authorized_keys; head -c 1M /dev/zero | tr '\\0' a > /root/site/large");
    // The undo takes the newest change first, so the copy of this file fills the room.
    let later =
        file("own/user/authorized_keys", r#"source = "large"; meta { require = [file.key] }"#);

    let _ = world.apply(&(world.replaced_key("") + &later), "--confirm 5s").success();

    world.await_old_key();
}

#[test]
fn undo_step_of_module_writes_only_where_its_run_may() {
    const DIRECTORY: &str = "/data/0/app/own/dir";
    let with_undo = |script: &str, directory: &str| {
        let step = call("processes#on-undo", &[writing(script, directory)], 1);
        case(Mounts::None, [step, call("http#change", &[post("a", "")], 1)])
    };
    let honest = with_undo("echo undone > /data/0/app/own/dir/mark", DIRECTORY);
    let world = World::of(&honest);
    let policy = world.machine.read(POLICY).replace("/data/*/app/own/dir/**", "/data/*/app/own/**");
    world.machine.write(POLICY, policy);
    let await_rollback = || {
        world
            .machine
            .shell("timeout 100 sh -c 'until rm /var/lib/runtime/undo/undone; do sleep 0.2; done'")
    };

    let _ = world.apply(&honest.manifest(0), "--confirm 5s").success();
    await_rollback();
    assert!(world.machine.has("/data/0/app/own/dir/mark"), "{}", world.runtime("show"));

    world.machine.shell("cd /data/0/app/own/dir; rm mark; cp -a /etc/runtime/secrets .");
    let output =
        world.apply(&honest.manifest(0), "-v --again --secrets-dir /data/0/app/own/dir/secrets");
    assert_contains(&output, "processes#on-undo denied");

    world.machine.shell("cd /data/0/app; rm -r own/dir/secrets; mkdir claimed/sub");
    let other = file("claimed/sub/key", r#"content = "theirs""#) + r#"manifest { name = "base" }"#;
    let _ = world.apply(&other, "").success();
    let behind_link = with_undo("true", "/data/0/app/own/to-claimed/sub");
    assert_contains(&world.apply(&behind_link.manifest(0), "-v"), "processes#on-undo denied");

    // The path leads elsewhere only after the run.
    let overwrite = with_undo("echo new > /data/0/app/claimed/sub/key", DIRECTORY);
    let _ = world.apply(&overwrite.manifest(0), "--confirm 10s").success();
    world.machine.shell("cd /data/0/app/own; rm -r dir; ln -s ../claimed/sub dir");
    await_rollback();
    assert_eq!(world.machine.read("/data/0/app/claimed/sub/key"), "theirs");
}

#[test]
fn copies_for_module_leave_room_for_rollback() {
    let replace = |number| replace_file(&format!("sparse{number}"));
    let case = case(Mounts::None, (0..4).flat_map(replace));
    let world = World::of(&case);
    world.machine.shell("cd /data/0/app/own; for number in 0 1 2 3; do echo $number > sparse$number; truncate -s 900K sparse$number; done");
    // The reserve is a twentieth, and a little more is free.
    world.machine.shell("mkdir /state; mount -t tmpfs -o size=80m,mode=700 none /state; head -c 73M /dev/zero > /state/full");

    let _ = world.apply(&case.manifest(0), "--state-dir /state").success();

    assert_eq!(world.machine.read("/data/0/app/own/sparse3"), "new");
    world.machine.shell("head -c 3900K /dev/zero > /state/rollback");
}

#[test]
fn unconfirmed_run_of_agent_gives_no_access_back() {
    let world = World::of(&case(Mounts::None, []));
    let _ = world.runtime("key new ops").success();
    let key = world.machine.shell("sed -n 2p /root/site/ops.pub");
    let signer = format!(
        "signer \"ops\" {{\nkey = \"{}\"\nmay = [\"assign\"]\nowners = [\"site\"]\n}}",
        key.trim()
    );
    world.machine.write(POLICY, OPEN_POLICY.to_owned() + &signer);
    world.machine.write("/etc/runtime/agent.hcl", r#"from = "/mnt/stable""#);
    let run_agent = |manifest: &str| {
        world.machine.write("/root/site/site.hcl", manifest);
        let _ = world.runtime("compile site.hcl -o site.tar").success();
        let _ = world.runtime("bundle push site.tar /mnt/stable --key ops.key").success();
        world.runtime("agent run")
    };
    let revoking = world.replaced_key("");
    let _ = run_agent(&revoking.replace("AAAAnew", "AAAAold")).success();

    let kill = r#"shell = "pkill -KILL -f '^runtime agent run'"; creates = "/never"; meta { require = [file.key, file.new] }"#;
    let _ = run_agent(
        &(revoking + &file("new", r#"content = "new""#) + &resource("exec", "kill", kill)),
    );
    world.machine.shell(
        "timeout 100 sh -c 'until test -e /var/lib/runtime/undo/undone; do sleep 0.2; done'",
    );

    assert!(!world.machine.has("/data/0/app/new"));
    for _ in 0..2 {
        let output = world.runtime("agent run");
        assert_eq!(
            world.machine.read("/root/.ssh/authorized_keys"),
            "ssh-ed25519 AAAAnew\n",
            "{output}"
        );
    }
}

#[test]
fn rollback_after_lock_out_restores_all_that_login_may_need() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, OPEN_POLICY);
    let roll_back = |manifest: &str| {
        let _ = world.apply(manifest, "--confirm 5s").success();
        world
            .machine
            .shell("timeout 100 sh -c 'until rm /var/lib/runtime/undo/undone; do sleep 0.2; done'");
    };

    world.machine.shell("useradd --system privsep");
    roll_back(
        &(world.replaced_key("")
            + &resource("user", "a", r#"name = "privsep"; ensure = "absent""#)),
    );
    world.machine.check("id privsep").success();

    world.machine.shell("useradd -o -u 0 -m toor; mkdir /home/toor/.ssh");
    let keys = "/home/toor/.ssh/authorized_keys";
    world.machine.write(keys, "ssh-ed25519 AAAAold\n");
    roll_back(&resource(
        "file",
        "a",
        &format!(r#"path = "{keys}"; content = "ssh-ed25519 AAAAnew\n""#),
    ));
    assert_eq!(world.machine.read(keys), "ssh-ed25519 AAAAold\n");
}

#[test]
fn undo_gives_swapped_or_opened_files_no_rights() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, OPEN_POLICY);
    let undo = || world.runtime("undo --yes");

    // A user swaps a secret in between two changes of one file.
    world.machine.shell("cd /data/0/app; install -o mallory -m 664 /dev/null conf");
    let secret = file("key", r#"content = sensitive("hunter2")"#);
    let _ = world.apply(&secret, "").success();
    let swap = r#"command = ["/bin/mv", "/data/0/app/key", "/data/0/app/conf"]; always = true; meta { require = [file.conf, file.key] }"#;
    let edit = r#"path = "/data/0/app/conf"; line = "a"; meta { require = [exec.swap] }"#;
    let changes = [
        file("conf", r#"mode = "0644""#),
        resource("exec", "swap", swap),
        resource("line", "a", edit),
    ];
    let _ = world.apply(&(secret + &changes.concat()), "").success();
    let _ = undo();
    assert_eq!(world.machine.shell("stat -c '%U %a' /data/0/app/conf"), "root 600\n");

    // A user may have mapped the file while it had no set-user-ID bit.
    world.machine.shell("cd /data/0/app; install -m 4755 /bin/true tool");
    let _ = world.apply(&file("tool", r#"mode = "0755""#), "").success();
    world.machine.shell("cd /data/0/app; ln tool other");
    let _ = undo().success();
    assert_eq!(world.machine.shell("cd /data/0/app; stat -c %a tool other"), "4755\n755\n");

    // Only its directory has protected this secret.
    world.machine.shell("mkdir -m 700 /data/0/closed");
    let declared =
        |more: &str| resource("file", "a", &format!(r#"path = "/data/0/closed/key"; {more}"#));
    let _ =
        world.apply(&declared(r#"content = sensitive("hunter2"); mode = "0644""#), "").success();
    let _ = world.apply(&declared(r#"ensure = "absent""#), "").success();
    world.machine.shell("chmod 755 /data/0/closed");
    assert_contains(&undo(), "somebody has opened a directory");
    world.machine.shell("chmod 700 /data/0/closed");
    let _ = undo().success();
    assert!(world.machine.has("/data/0/closed/key"));
}
