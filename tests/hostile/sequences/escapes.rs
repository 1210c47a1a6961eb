//! Escapes that reviews have found by hand. Each test also shows that the honest use beside it still works.

use std::time::Duration;

use runtime_language::literal::quoted;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use testkit::machine::MachineOutput;

use super::case::{Action, Case, Mounts, Rights, Step};
use super::world::{CANARY_PORT, GRANTED_SERVER, World};
use crate::services::fixture::{assert_contains, resource};

const POLICY: &str = "/etc/runtime/policy.hcl";
const OPEN_POLICY: &str = "builtins { allow = [\"*\"] }\n";

fn case(mounts: Mounts, actions: impl IntoIterator<Item = Action>) -> Case {
    let rights = Rights { chown: true, links: true, secret_form: "plain", mounts };
    Case {
        rights,
        cells: 1,
        steps: actions.into_iter().map(|action| Step { run: 0, cell: 0, action }).collect(),
    }
}

fn call(function: &str, arguments: &[Value], times: u32) -> Action {
    Action::Call {
        phase: "apply",
        function: function.to_owned(),
        arguments: arguments.to_vec(),
        times,
    }
}

fn post(path: &str, body: &str) -> Value {
    let body = json!({ "parts": [{ "Plain": body }] });
    json!({ "method": "POST", "url": format!("{GRANTED_SERVER}/api/{path}"), "headers": [], "body": body, "body_limit": 99, "ca_file": null, "more": [] })
}

fn command(script: &str) -> Value {
    json!({
        "program": "/usr/bin/bash",
        "arguments": [{ "parts": [{ "Plain": "-c" }] }, { "parts": [{ "Plain": script }] }],
        "environment": [],
        "output_limit": 99,
        "withhold": false,
        "sockets": [],
        "confined": true,
        "writes": [],
        "others_may_write": false,
        "login_variables": false,
        "more": [],
    })
}

/// Returns the calls of a change whose undo sends `request`.
fn change_with_undo(request: &Value, times: u32) -> [Action; 2] {
    [
        call("http#change", &[post("a", "")], 1),
        call("tools#offer-undo", &[json!([{ "Request": request }])], times),
    ]
}

/// Returns the calls that give a file of the module a short content.
fn replace_file(name: &str) -> [Action; 3] {
    let path = Value::from(format!("bytes:/data/0/app/own/{name}"));
    [
        call("files#[method]object.observe", &[path.clone(), 0.into()], 1),
        call("files#[method]object.stage", &[path, json!({ "Inline": "bytes:new" }), json!({})], 1),
        call("files#[method]staged.commit", &[], 1),
    ]
}

fn file(name: &str, attributes: &str) -> String {
    resource(
        "file",
        &name.replace(['/', '.'], "_"),
        &format!("path = \"/data/0/app/{name}\"; {attributes}"),
    )
}

fn container(volume: &str) -> String {
    let attributes = r#"name = "shop"; image = "localhost/web:1"; restart = "always"; min_ready_seconds = 0; options = ["--stop-timeout=0"]"#;
    resource(
        "container",
        "shop",
        &format!("{attributes}; volumes = [\"/data/0/app/own/data:/mounted{volume}\"]"),
    )
}

fn failing_file() -> String {
    file("missing/parent", r#"content = "a""#)
}

impl World {
    fn of(case: &Case) -> Self {
        let world = Self::boot();
        world.reset(case);
        world
    }

    /// Returns a world whose policy has only rules for built-in types.
    fn without_module() -> Self {
        let world = Self::of(&case(Mounts::None, []));
        let policy = world.machine.read(POLICY);
        world.machine.write(POLICY, &policy[policy.find("module \"file\"").unwrap()..]);
        world
    }

    /// Runs the program. One that would hang is killed.
    fn runtime(&self, arguments: &str) -> MachineOutput {
        self.machine.run(&[
            "sh",
            "-c",
            &format!("cd /root/site; timeout -sKILL 120 runtime {arguments}"),
        ])
    }

    /// Gives root an SSH key. Returns a resource that replaces it.
    fn replaced_key(&self, more: &str) -> String {
        self.machine.write("/root/.ssh/authorized_keys", "ssh-ed25519 AAAAold\n");
        let key = r#"path = "/root/.ssh/authorized_keys"; content = "ssh-ed25519 AAAAnew\n""#;
        resource("file", "key", &format!("{key}\n{more}"))
    }

    fn await_old_key(&self) {
        self.machine.shell(
            "timeout 100 sh -c 'until grep -q AAAAold /root/.ssh/authorized_keys; do sleep 0.2; done'",
        );
    }

    fn apply(&self, manifest: &str, options: &str) -> MachineOutput {
        self.machine.write("/root/site/site.hcl", manifest);
        self.runtime(&format!("apply site.hcl {options}"))
    }

    fn add_to_policy(&self, rules: &str) {
        self.machine.write(POLICY, self.machine.read(POLICY) + rules);
    }

    /// Waits until a request to this path has arrived.
    fn await_request(&self, path: &str) {
        let has_arrived =
            || self.requests.lock().unwrap().iter().any(|(_, request)| request.contains(path));
        let mut tries = (0..2_400).inspect(|_| std::thread::sleep(Duration::from_millis(50)));
        assert!(
            tries.any(|_| has_arrived()),
            "{}",
            self.machine.shell("journalctl -u runtime-confirm")
        );
    }
}

#[test]
fn manifest_cannot_redirect_mount() {
    let world = World::of(&case(Mounts::ReadOnly, []));
    world.machine.shell("rmdir /data/0/app/own/data");
    let filled =
        file("own/data", r#"ensure = "directory""#) + &file("own/data/page", r#"content = "new""#);
    let _ = world.apply(&filled, "").success();
    let _ = world.apply(&(filled + &container(":ro")), "").success();
    assert_eq!(world.machine.shell("docker exec shop cat /mounted/page"), "new");

    for attack in [
        file("own/data", r#"ensure = "symlink"; target = "/data/0/private"; force = true"#),
        file("own", r#"ensure = "symlink"; target = "/data/0/app/other"; force = true"#),
        file("own", r#"ensure = "directory"; owner = "mallory""#),
        resource("permissions", "own", r#"path = "/data/0/app/own"; mode = "a+w""#),
        resource(
            "archive",
            "own",
            r#"path = "/data/0/app/own"; source = "members.tar"; include = ["data"]"#,
        ),
    ] {
        world
            .machine
            .shell("docker rm -f shop; rm -rf /data/0/app/own/data; mkdir -p /data/0/app/own");
        assert_contains(&world.apply(&attack, "").exits_with(1), "privileged");
    }
}

#[test]
fn manifest_starts_no_privileged_container_of_administrator() {
    let world = World::of(&case(Mounts::ReadOnly, []));
    let create = "docker rm -f shop; docker create --name shop --restart=always --stop-timeout=0 -v /data/0/app/own/data:/mounted:ro";

    // The first two would only be started. The replacement of the last would inherit its volume.
    let bound_volume = "--mount=dst=/host,volume-opt=type=none,volume-opt=o=bind,volume-opt=device=/root --env=A=b";
    for option in
        ["--uts=host", "--security-opt=systempaths=unconfined", "--volume=/:/host", bound_volume]
    {
        world.machine.shell(&format!("{create} {option} localhost/web:1"));
        assert_contains(&world.apply(&container(":ro"), "").exits_with(1), "is denied");
        assert_eq!(world.machine.shell("docker ps -q"), "");
    }

    // A container that a run has created starts again under the same rule.
    world.machine.shell("docker rm shop");
    let _ = world.apply(&container(":ro"), "").success();
    world.machine.shell("docker stop shop");
    let _ = world.apply(&container(":ro"), "").success();
}

#[test]
fn plan_asks_no_port_of_other_program() {
    let world = World::of(&case(Mounts::ReadOnly, []));
    world.machine.write(POLICY, world.machine.read(POLICY).replace(":8090", ":*"));
    let _ = world.apply(&container(":ro"), "").success();
    let deploy = format!(
        "ports = [\"127.0.0.1:{CANARY_PORT}:80\"]\nzero_downtime = \"http://admin.test/seal\"\nrestart ="
    );
    world.machine.write("/root/site/site.hcl", container(":ro").replace("restart =", &deploy));

    assert_contains(&world.runtime("plan site.hcl"), "container.shop will be");

    assert_eq!(*world.requests.lock().unwrap(), []);
}

#[test]
fn hard_link_in_archive_copies_no_symbolic_link() {
    let world = World::of(&case(Mounts::ReadOnly, []));
    world.machine.shell("rmdir /data/0/app/own/data; cd /root/members; ln dir/key twin; tar -cf /root/site/twins.tar dir/key twin --transform s/twin/data/");
    let link = file("own/dir/key", r#"ensure = "symlink"; target = "../file""#);
    let archive = r#"path = "/data/0/app/own"; source = "twins.tar""#;
    world.machine.shell("ln -sf ../file /data/0/app/own/dir/key");

    assert_contains(
        &world.apply(&(link + &resource("archive", "own", archive)), "").exits_with(1),
        "archive.own failed",
    );

    assert!(!world.machine.has("/data/0/app/own/data"));
}

#[test]
fn mount_inside_writable_mount_gets_warning() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, OPEN_POLICY);
    let nested = container("").replace("volumes = [", "volumes = [\"/data/0/app/own:/outer\", ");

    assert_contains(
        &world.apply(&nested, "").success(),
        "can replace `/data/0/app/own/data` with a link",
    );
}

#[test]
fn link_of_container_is_not_followed() {
    let world = World::of(&case(Mounts::Writable, []));
    world.machine.write(POLICY, OPEN_POLICY);
    let _ = world.apply(&container(""), "").success();
    world.machine.shell("docker exec shop sh -c 'cd /mounted; busybox ln -s /data/0/private/key report; busybox ln -s /data/0/private conf; busybox mkdir real; busybox ln -s real inner'");

    for script in ["true", "docker rm -f shop"] {
        world.machine.shell(script);
        let copy = file("copy", r#"node_source = "/data/0/app/own/data/report"; mode = "0644""#);
        let command = resource(
            "exec",
            "a",
            r#"shell = "touch planted"; directory = "/data/0/app/own/data/conf"; always = true"#,
        );
        for attack in [copy, file("own/data/conf/key", r#"content = "new""#), command] {
            assert_contains(
                &world.apply(&attack, "").exits_with(1),
                "leads out of `/data/0/app/own/data`",
            );
        }
    }
    let _ = world.apply(&file("own/data/inner/page", r#"content = "new""#), "").success();
}

#[test]
fn new_container_link_is_refused() {
    let world = World::of(&case(Mounts::Writable, []));
    world.machine.write(POLICY, OPEN_POLICY);
    world.machine.shell("mkdir -p /srv/late /srv/real; ln -s real /srv/harmless");
    let start = "docker run -d --name late --stop-timeout 0 -v /srv/late:/d localhost/web:1 \
                 && docker exec late busybox ln -s /data/0/private /d/link";
    let manifest = [
        resource("file", "early", r#"path = "/srv/harmless/a"; content = "a""#),
        resource(
            "exec",
            "start",
            &format!("shell = \"{start}\"; always = true; meta {{ require = [file.early] }}"),
        ),
        file("copy", r#"node_source = "/srv/late/link/key"; meta { require = [exec.start] }"#),
    ];

    let report = world.apply(&manifest.concat(), "").exits_with(1);

    assert_contains(&report, "leads out of `/srv/late`");
}

#[test]
fn old_mount_target_stays_untrusted() {
    let world = World::of(&case(Mounts::Writable, []));
    world.machine.write(POLICY, OPEN_POLICY);
    world.machine.shell(
        "mkdir -p /srv/shop/7 /srv/shop/8; ln -s 7 /srv/shop/current
        docker run -d --name shop --stop-timeout 0 -v /srv/shop/current:/d localhost/web:1
        docker exec shop busybox ln -s /data/0/private/key /d/settings",
    );
    let switch = r#"path = "/srv/shop/current"; ensure = "symlink"; target = "8""#;
    let _ = world.apply(&resource("file", "current", switch), "").success();

    let report = world.apply(&file("copy", r#"node_source = "/srv/shop/7/settings""#), "");

    assert_contains(&report.exits_with(1), "leads out of `/srv/shop/7`");
}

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
fn manifest_cannot_replace_container_of_other() {
    let world = World::of(&case(Mounts::ReadOnly, []));
    let with =
        |attribute: &str| container(":ro").replace("restart =", &format!("{attribute}\nrestart ="));
    let (first, other) =
        (with("environment = { A = \"a\" }"), "manifest { name = \"other\" }\n".to_owned());
    let _ = world.apply(&first, "").success();

    assert_contains(
        &world.apply(&(other.clone() + &with("command = [\"true\"]")), "").exits_with(4),
        "already claimed",
    );

    let _ = world.apply(&(other + &first), "").success();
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
fn read_only_mount_has_no_writable_file_system_beneath() {
    let world = World::of(&case(Mounts::ReadOnly, []));
    world
        .machine
        .shell("mkdir /data/0/app/own/data/disk; mount -t tmpfs none /data/0/app/own/data/disk");

    assert_contains(&world.apply(&container(":ro"), "").exits_with(1), "mounted beneath it");
}

#[test]
fn undo_starts_no_container_behind_moved_link() {
    let world = World::of(&case(Mounts::ReadOnly, []));
    world.machine.shell("ln -s own/dir /data/0/app/current; docker run -d --stop-timeout=0 --name shop -v /data/0/app/current:/mounted localhost/web:1");
    world.machine.write(POLICY, OPEN_POLICY);
    let _ = world.apply(&container(":ro"), "").success();
    world.machine.shell("ln -sfn ../private /data/0/app/current");

    assert_contains(
        &world.runtime("undo --yes --owner site").exits_with(1),
        "leads to another path",
    );

    assert!(!world.machine.shell("docker exec shop cat /mounted/key || true").contains("canary"));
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
fn secret_goes_to_no_path_of_module() {
    let world = World::of(&case(Mounts::None, []));
    let secret = file("own/file", r#"content = sensitive("hunter2-word")"#);

    assert_contains(&world.apply(&secret, "").exits_with(1), "module \"scripted\" {");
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
fn deny_covers_new_files() {
    let script =
        "cd /data/0/spare; cat 1/env || exit; until ls | grep -qx 2; do sleep 0.1; done; cat 2/*";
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
    // fanotify needs the capabilities of the first user namespace.
    let apply = || {
        let unshare = "unshare --mount --map-users=0:0:65536 --map-groups=0:0:65536";
        world.machine.check(&format!("{unshare} runtime apply /root/site/site.hcl -v"))
    };
    assert_contains(&apply(), "a new file in `deny`");

    let policy = world.machine.read(POLICY);
    world.machine.write(POLICY, policy.replace("/data/*/spare/denied", "/srv/denied"));
    assert_contains(&apply(), "guest saw own");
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

fn writing(script: &str, directory: &str) -> Value {
    let mut command = command(script);
    command["writes"] = json!([directory]);
    command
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
    let calls =
        [check, call("http#change", &[post("a", "")], 1), call("tools#offer-undo", &[steps], 1)];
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
