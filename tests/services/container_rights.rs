//! A policy binds containers and the units of users, each state of a container can be changed, and version 0.2.0 is taken over.

use std::path::Path;

use crate::services::containers::{DELETING, DOCKER, IMAGE, PODMAN, PODMAN_SETTINGS};
use crate::services::fixture::{ServiceTestMachine, assert_contains, resource};

const POLICY: &str = "/etc/runtime/policy.hcl";

/// The images `registry.example.org/shop:1` and `:2` answer with their tag.
fn with_engine(engine: &str) -> ServiceTestMachine {
    let node = ServiceTestMachine::debian_13(if engine == "docker" { DOCKER } else { PODMAN });
    if engine == "podman" {
        node.machine.shell(&format!("{PODMAN_SETTINGS}; systemctl start podman.socket"));
    }
    node.machine.shell(&format!("{IMAGE}; mkdir /srv/shop
        for tag in 1 2; do echo $tag > www/index.html; tar -cf /root/image.tar .; import {engine} registry.example.org/shop:$tag; done"));
    node
}

/// Returns the policy that the program suggests for a manifest, and puts it in force.
pub(super) fn suggest_policy(node: &ServiceTestMachine, manifest: &str) -> String {
    node.compile(manifest);
    let policy = node.run(&["policy", "suggest", "/root/site/site.hcl"]).success().stdout;
    node.machine.write(POLICY, &policy);
    policy
}

fn suggested_policy_binds_the_manifest(node: &ServiceTestMachine, engine: &str) {
    let (_, block) =
        include_str!("../../README.md").split_once("resource \"container\" \"shop\" {").unwrap();
    let site = resource(
        "container",
        "shop",
        &format!("engine = \"{engine}\"{}", block.split("zero_downtime").next().unwrap()),
    )
    .replace(":ro", "");
    for volume in ["/srv/shop:/pages:ro", "pages:/pages"] {
        suggest_policy(node, &site.replace("/srv/shop:/pages", volume));
        assert_contains(
            &node.run(&["policy", "check", POLICY]),
            "reach: contained; its containers can send data to any server",
        );
    }
    let policy = suggest_policy(node, &site);
    assert_contains(
        &node.run(&["policy", "check", POLICY]),
        "reach: root, because a container can leave a set-user-ID program",
    );
    let _ = node.converges(&site);
    let upgrade = site.replace("shop:1", "shop:2");
    node.machine.shell(&format!(
        "{engine} exec shop sh -c 'busybox mkdir -p /tmp; echo > /tmp/a; echo > /data/a'"
    ));
    let plan = node.manifest("plan", &upgrade).to_string();
    assert!(!plan.contains("outside its volumes"), "{plan}");
    node.machine.shell(&format!("{engine} exec shop sh -c 'echo > /www/orders.db'"));
    assert_contains(
        &node.manifest("plan", &upgrade),
        "outside its volumes, such as `/www/orders.db`;",
    );
    let _ = node.converges(&upgrade);
    for (honest, hostile) in [
        ("/srv/shop:", "/:"),
        ("/srv/shop:", "/srv/shop/../../etc:"),
        ("/srv/shop:", "other:"),
        ("registry.example.org", "evil.example.org"),
        ("127.0.0.1:", ""),
        ("ports ", "options = [\"--privileged\"]\nports "),
        ("ports ", "options = [\"--ipc=host\"]\nports "),
    ] {
        assert_contains(
            &node.manifest("apply", &site.replace(honest, hostile)).exits_with(4),
            "the policy does not grant",
        );
    }
    node.machine.shell("rmdir /srv/shop; ln -s /etc /srv/shop");
    assert_contains(&node.manifest("apply", &site), "volumes = [\"/etc\"]");
    node.machine.shell(&format!("chown -h daemon /srv/shop; {engine} stop shop"));
    assert_contains(
        &node.manifest("apply", &site.replace("shop:1", "shop:2")).exits_with(1),
        "link",
    );
    node.machine
        .shell(&format!("rm /srv/shop; mkdir /srv/shop; {engine} start shop; chown daemon /srv"));
    for policy in [&policy, "builtins { allow = [\"*\"] }"] {
        node.machine.write(POLICY, policy);
        assert_contains(
            &node.manifest("apply", &site).exits_with(1),
            "another user can replace it",
        );
    }
    node.machine.shell("chown root /srv");
    node.machine.write(POLICY, policy + "deny { files = [\"/srv/shop/key\"] }\n");
    assert_contains(&node.manifest("apply", &site), "holds a denied or protected path");
    assert_eq!(node.machine.shell("curl -s 127.0.0.1:8080"), "2\n");
    node.machine.write(POLICY, "builtins { allow = [\"*\"] }\n");

    // The failing successor plants a link for the old container. A container with a similar name is not ours.
    node.machine
        .shell(&format!("{engine} create --name shop.previous registry.example.org/shop:1"));
    let planting = "command = [\"sh\", \"-c\", \"cd /pages; busybox rmdir shop; busybox ln -s / shop\"]\nrestart = \"no\"\nports ";
    assert_contains(
        &node
            .manifest("apply", &site.replace("/srv/shop:", "/srv:").replace("ports ", planting))
            .exits_with(1),
        "leads to another path",
    );
    assert_eq!(
        node.machine.shell(&format!(
            "rm /srv/shop; mkdir /srv/shop; {engine} ps -q; {engine} rm shop.previous"
        )),
        "shop.previous\n"
    );
}

/// The judge is the engine's own client.
fn options_are_translated(node: &ServiceTestMachine, engine: &str) {
    let options = "--add-host=a:10.0.0.1 --cap-add=NET_ADMIN --cap-drop=KILL --device=/dev/null:/dev/a --dns=10.0.0.1 --group-add=7 --hostname=a \
    --read-only --security-opt=no-new-privileges --shm-size=1m --stop-timeout=3 --sysctl=net.ipv4.ip_forward=0 --tmpfs=/a:size=1m --workdir=/www \
    --ulimit=nofile=99:999 --log-driver=json-file --log-opt=max-size=1m --pid=host --volumes-from=shop";
    let attributes = format!(
        r#"name = "ours"; engine = "{engine}"; image = "registry.example.org/shop:1"; running = false; restart = "no"; options = {:?}"#,
        Vec::from_iter(options.split(' '))
    );
    let _ = node.converges(
        &("manifest { name = \"options\" }\n".to_owned()
            + &resource("container", "ours", &attributes)),
    );
    node.machine
        .shell(&format!("{engine} create --name theirs {options} registry.example.org/shop:1"));
    let of_host = "ExtraHosts CapAdd CapDrop Devices Dns GroupAdd ReadonlyRootfs SecurityOpt ShmSize Sysctls Tmpfs Ulimits LogConfig/Type LogConfig/Config LogConfig/Size PidMode VolumesFrom";
    let [ours, theirs] = ["ours", "theirs"].map(|name| {
        let found: serde_json::Value =
            serde_json::from_str(&node.machine.shell(&format!("{engine} inspect {name}"))).unwrap();
        let keys = of_host
            .split(' ')
            .map(|key| format!("/0/HostConfig/{key}"))
            .chain(["Hostname", "StopTimeout", "WorkingDir"].map(|key| format!("/0/Config/{key}")));
        Vec::from_iter(
            keys.map(|key| format!("{key}: {}", found.pointer(&key).unwrap_or_default())),
        )
    });
    assert_eq!(ours, theirs);
    node.machine.shell(&format!("{engine} rm -f ours theirs; {engine} rm -f shop"));
}

fn each_state_is_replaced_removed_and_undone(node: &ServiceTestMachine, engine: &str) {
    const STATES: [&str; 6] = ["created", "running", "restarting", "paused", "exited", "unhealthy"];
    let shell = |script: &str| node.machine.shell(&script.replace("ENGINE", engine));
    let head = DELETING.replace("site", "states");
    let site = |tag: u8| {
        let container = |(port, name): (u16, &str)| {
            let more = match name {
                "created" => "running = false",
                "restarting" => {
                    r#"command = ["sh", "-c", "[ -e /broken ] && sleep 0.5 && exit 1 || exec serve"]"#
                }
                "unhealthy" => {
                    r#"health = "[ ! -e /broken ]"; options = ["--health-interval=2s", "--health-retries=1"]"#
                }
                _ => "",
            };
            resource(
                "container",
                name,
                &format!(
                    r#"name = "{name}"; engine = "{engine}"; image = "registry.example.org/shop:{tag}"; ports = ["{port}:80"]
                environment = {{ PUID = 1000, A = sensitive("registry"), B = "a\nb" }}; {more}"#
                ),
            )
        };
        head.clone() + &String::from_iter((8080..).zip(STATES).map(container))
    };
    let enter_states = || {
        shell("for name in restarting unhealthy; do ENGINE exec $name sh -c ': > /broken'; done
        ENGINE restart restarting; ENGINE pause paused; ENGINE stop exited
        until ENGINE inspect -f '{{.State.Health.Status}}' unhealthy | grep unhealthy && [ $(ENGINE inspect -f '{{.RestartCount}}' restarting) -gt 2 ]; do sleep 0.5; done")
    };
    let versions = || {
        [8080, 8081, 8082, 8083, 8084, 8085]
            .map(|port| node.neighbour(&format!("10.0.0.2:{port}")))
            .join(",")
    };
    let _ = node.converges(&site(1));
    enter_states();
    let _ = node.converges(&site(2).replace("running = false", ""));
    assert_eq!(versions(), "2,2,2,2,2,2");
    assert_contains(&node.run(&["undo", "--yes"]).success(), "registry.example.org/shop:1");
    assert_eq!(versions(), ",1,1,1,,1");
    shell("ENGINE start exited");
    enter_states();
    node.compile(&head);
    let _ = node.run(&["apply", "/root/site/site.wasm.tar", "--allow-removals"]).success();
    assert_eq!(shell("ENGINE ps -aq"), "");
    let _ = node.run(&["undo", "--yes"]).success();
    shell("ENGINE start created exited");
    assert_eq!(versions(), "1,1,1,1,1,1");
    // An undo also goes back from a container that has crashed after its run.
    enter_states();
    let _ = node.run(&["undo", "--yes"]).success();
    assert_eq!(shell("ENGINE ps -aq"), "");
}

#[test]
fn docker_obeys_policy_and_options() {
    let node = with_engine("docker");
    suggested_policy_binds_the_manifest(&node, "docker");
    options_are_translated(&node, "docker");
}

#[test]
fn podman_obeys_policy_and_options() {
    let node = with_engine("podman");
    suggested_policy_binds_the_manifest(&node, "podman");
    options_are_translated(&node, "podman");
}

#[test]
fn docker_changes_container_in_each_state() {
    each_state_is_replaced_removed_and_undone(&with_engine("docker"), "docker");
}

#[test]
fn podman_changes_container_in_each_state() {
    each_state_is_replaced_removed_and_undone(&with_engine("podman"), "podman");
}

/// The archive has the images, the state, the suggested policy and a signed release of a node after two runs of version 0.2.0.
#[test]
fn files_and_container_of_first_release_keep_working() {
    let node = ServiceTestMachine::debian_13(DOCKER);
    let shell = |script: &str| node.machine.shell(&format!("cd /root; {script}"));
    let archive =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/upgrades/containers-0.2.0.tgz");
    node.machine.write("/root/old.tgz", std::fs::read(archive).unwrap());
    shell("tar -xzPf old.tgz --overwrite; docker load -i images.tar");
    let (version, started) = (
        || node.neighbour("10.0.0.2:8080"),
        || shell("docker inspect -f '{{.State.StartedAt}}' web"),
    );
    // The recorded script creates the first container, and the module in the release creates the second.
    shell("runtime undo --yes");
    assert_eq!(version(), "1");
    shell("runtime agent run --config agent.hcl");
    let before = started();
    assert_eq!(version(), "2");
    shell("runtime agent disable || true; runtime apply site.hcl --again --detailed-exitcode");
    assert_eq!(started(), before);
    shell("sed -i s/web:2/web:1/ site.hcl; runtime apply site.hcl");
    assert_eq!(version(), "1");
    assert_contains(&node.run(&["policy", "check", POLICY]), "The narrower rule is `containers");
    // These types have their rules in the same policy.
    shell(
        "runtime plan others.hcl > plan 2>&1 || true; cat plan; grep -q '^plan: 3 to create, 1 unknown' plan",
    );
}

#[test]
fn container_of_signed_release_of_0_3_0_still_starts() {
    let node = ServiceTestMachine::debian_13(DOCKER);
    let archive =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/upgrades/containers-0.3.0.tgz");
    node.machine.write("/root/old.tgz", std::fs::read(archive).unwrap());
    node.machine.shell(&format!("{IMAGE}; import docker localhost/web:1; mkdir /srv/pages; cd /root; tar -xf old.tgz; install -Dm644 policy.hcl {POLICY}"));

    node.machine.shell("cd /root; runtime agent run --config agent.hcl");

    assert_eq!(
        node.machine.shell("curl -s --retry 20 --retry-all-errors 127.0.0.1:8090"),
        "hello\n"
    );
}

#[test]
fn unit_of_user_obeys_deny_and_leaves_with_its_user() {
    let node = ServiceTestMachine::debian_13(PODMAN);
    node.machine.write(
        "/etc/systemd/user/job.service",
        "[Service]\nExecStart=sleep 999\n[Install]\nWantedBy=default.target\n",
    );
    let site = |more: &str| {
        DELETING.to_owned()
            + &resource("user", "app", r#"name = "app""#)
            + &resource("user_service", "job", &format!(r#"name = "job"; user = "app"; {more}"#))
    };
    let policy = suggest_policy(&node, &site(""));
    for denied in ["users = [\"app\"]", "units = [\"job.service\"]"] {
        node.machine.write(POLICY, format!("{policy}deny {{ {denied} }}\n"));
        assert_contains(
            &node
                .manifest(
                    "apply",
                    &resource("user_service", "job", r#"name = "job"; user = "app""#),
                )
                .exits_with(4),
            "denies",
        );
    }
    node.machine.write(POLICY, policy.replace("\"create\"", "\"create\", \"delete\""));
    let _ = node.converges(&site(""));
    let _ = node.run(&["undo", "--yes"]);
    node.machine.shell("rm -rf /home/app");
    node.machine.check("id app").exits_with(1);
    let _ = node.converges(&site("enabled = true"));
    node.machine
        .shell("pgrep -u app sleep; loginctl disable-linger app; systemctl stop user@$(id -u app)");
    let _ = node.converges(&site("enabled = false; running = false"));
    assert_eq!(node.machine.shell("find /home/app -name job.service"), "");
    let _ = (node.converges(&site("")), node.converges(DELETING));
    node.machine.check("id app").exits_with(1);
}
