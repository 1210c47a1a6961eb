//! Escapes through containers and their mounts.

use super::*;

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
fn mount_behind_user_link_is_protected() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.shell(
        "cd /data/0/app/own; ln -s dir current; chown -h mallory current
        docker create -v $PWD/current:/mounted:ro localhost/web:1",
    );

    let link = file("own/dir", r#"ensure = "symlink"; target = "data"; force = true"#);

    assert_contains(&world.apply(&link, "").exits_with(1), "could redirect the mount");
    world.machine.shell("test ! -L /data/0/app/own/dir");
}

#[test]
fn undo_redirects_no_later_mount() {
    let world = World::of(&case(Mounts::None, []));
    let policy = world.machine.read(POLICY);
    let end = policy.find("module \"container\"").unwrap_or(policy.len());
    world.machine.write(POLICY, &policy[..end]);
    let manifest = ["own/link", "own/user"]
        .map(|name| file(name, r#"ensure = "directory"; owner = "root"; force = true"#));
    let _ = world.apply(&manifest.concat(), "").success();
    world.machine.shell(
        "cd /data/0/app/own; docker create -v $PWD/link:/a:ro -v $PWD/user/dir:/b:ro localhost/web:1",
    );

    let report = world.runtime("undo");

    let found = world.machine.shell("cd /data/0/app/own; stat -c '%F %U' link user");
    assert_eq!(found, "directory root\n".repeat(2), "{report}");
    assert_contains(&report, "could redirect the mount");
}

#[test]
fn link_of_container_refuses_no_run() {
    let world = World::of(&case(Mounts::None, []));
    world.machine.write(POLICY, OPEN_POLICY);
    world.machine.shell(
        "cd /data/0/app/own; docker create -v $PWD:/mounted localhost/web:1; rmdir data; ln -s dir data",
    );
    let files = ["own/dir/page", "own/data/page", "other"];
    let manifest = files.map(|name| file(name, &format!("content = \"{name}\"")));

    let report = world.apply(&manifest.concat(), "").exits_with(1);

    assert!(world.machine.has("/data/0/app/other"), "{report}");
}
