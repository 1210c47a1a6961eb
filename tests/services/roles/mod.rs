//! The built-in roles, on new servers. `runtime test` runs each `*.test.hcl` in this directory.
//! Each script also changes its role and removes it, and reaches the server from outside.

#![allow(clippy::disallowed_methods, reason = "tests read files and run programs")]

use testkit::machine::{Setup, System, repositories};

use crate::services::acme::PEBBLE;
use crate::services::fixture::{ServiceTestMachine, assert_contains};
use crate::services::hosts::Hosts;

const SERVER: &str = include_str!("../../../docs/examples/server/site.hcl");

/// Prints the open TCP ports of the server, among the first 10,000.
const PORT_SCAN: &str = "import select, socket
for first in range(1, 10001, 1000):
    tries = {socket.socket(): port for port in range(first, first + 1000)}
    for one, port in tries.items():
        one.setblocking(False)
        one.connect_ex(('10.0.0.2', port))
    select.select([], [], [], 0.1)
    for one, port in tries.items():
        if one.connect_ex(('10.0.0.2', port)) in (0, 106): print(port)
        one.close()";

#[test]
fn production_server_takes_30_lines_and_one_apply() {
    assert!(SERVER.lines().count() <= 30);
    let start = |setup: Setup| {
        setup.on(System::Debian13).with_packages("pebble docker-registry").without_overlay().boot()
    };
    let mut hosts = Hosts::with(&["web1"], start);
    let node = ServiceTestMachine::with_neighbour(hosts.machines.remove(0).1);
    let shell = |script: &str| node.machine.shell(script);
    shell(PEBBLE);
    shell(include_str!("registry.sh"));
    shell(include_str!("vault.sh"));
    shell("mkdir /srv/shop; echo welcome > /srv/shop/index.html");
    let outside = node.machine.path("/run/netns/outside");
    hosts.ssh = format!(
        "nsenter --net={} {} -o ProxyCommand=none -o HostName=10.0.0.2",
        outside.display(),
        hosts.ssh
    );
    hosts.write("ada.pub", std::fs::read(hosts.path("key.pub")).unwrap());
    hosts.write("vault.pub", node.machine.read("/var/vault/host.pub"));
    let key = node.machine.read("/var/vault/client");
    hosts.write("secrets.hcl", format!("backup_password = \"correct-horse\"\nbackup_key = {key:?}\nalert_url = \"http://a.test\"\n"));
    let site = SERVER
        .replace("registry.example.org", "localhost:5000")
        .replace("shop.example.org", "shop.test");
    hosts.write(
        "site.hcl",
        site.replace(
            "email = \"ada@example.org\"",
            "acme_server = \"https://acme.test:14000/dir\"",
        ),
    );

    assert_eq!(hosts.typed("unmanaged --on web1 --accept").0, Some(0));
    let plan = |max_lines: usize| {
        let output = hosts.typed("plan --on web1 --var-file secrets.hcl").1;
        let output = runtime_command::wrap::wrap(&output, Some(100));
        assert!(output.lines().count() <= max_lines, "{output}");
        output
    };
    let first_plan = plan(90);
    for text in ["localhost:5000/shop:1", "/etc/sudoers.d/people", "opens ports: ", "443/tcp"] {
        assert!(first_plan.contains(text), "{first_plan}");
    }

    for expected in [2, 0] {
        let (code, output) =
            hosts.typed("apply --on web1 --var-file secrets.hcl --detailed-exitcode");
        assert_eq!(code, Some(expected), "{output}");
    }

    let deployed = std::fs::read_to_string(hosts.path("site.hcl")).unwrap();
    plan(2);
    hosts.write("site.hcl", deployed.replace("shop:1", "shop:2"));
    plan(8);
    hosts.write("site.hcl", deployed);

    let (code, findings) = hosts.typed("unmanaged --on web1");
    assert!(code == Some(0) && findings.matches("\n  + ").count() <= 5, "{findings}");
    assert_eq!(
        node.neighbour("-L --cacert /root/root.pem --retry 3 --retry-all-errors shop.test"),
        "welcome"
    );
    let ssh = |arguments: &str| {
        let script = format!("{} {arguments} 2>&1", hosts.ssh);
        String::from_utf8(
            std::process::Command::new("sh").args(["-c", &script]).output().unwrap().stdout,
        )
        .unwrap()
    };
    assert_eq!(ssh("ada@web1 sudo whoami"), "root\n");
    assert!(ssh("-o PubkeyAuthentication=no ada@web1").contains("Permission denied (publickey)."));
    let scan =
        node.machine.run(&["nsenter", "--net=/run/netns/outside", "python3", "-c", PORT_SCAN]);
    assert_eq!(scan.success().stdout, "22\n80\n443\n");
    let restored = shell(
        "systemctl -q is-active restic-backup.timer; systemctl start restic-backup; rm -r /srv/shop
        RESTIC_PASSWORD=correct-horse restic -q -r /var/vault/data/shop restore latest --target / --include /srv > /dev/null; cat /srv/shop/index.html",
    );
    assert_eq!(restored, "welcome\n");

    node.machine.mount_controllers();
    let (code, output) = hosts.typed("rehearse --on web1 --var-file secrets.hcl");
    assert!(
        code == Some(3) && output.contains("not rehearsed") && !output.contains("problem"),
        "{output}"
    );

    // A wrong key must not replace the working key.
    hosts.write("vault.pub", node.machine.read("/var/vault/client.pub"));
    let (code, output) = hosts.typed("apply --on web1 --var-file secrets.hcl --only role.backup");
    assert!(code == Some(1) && output.contains("exec.candidate failed"), "{output}");
    shell("restic-backup snapshots");
}

fn read(name: &str) -> String {
    super::read_script(&format!("roles/{name}"))
}

/// The machine of `runtime test` can run neither Docker nor WireGuard.
fn run_tests_of_roles(system: System) {
    let machine = ServiceTestMachine::rehearsing_with("").machine;
    machine.copy_in(&system.root(), "/root/site");
    machine.copy_in(&repositories::server_repository(system), "/root/site");
    machine.shell(
        "cd /root/site; mv *.servers servers; mv debian-* image; mv servers image/srv; cp -r /var/cache/runtime image/var/cache
        echo 'deb [trusted=yes] file:/srv/servers ./' > image/etc/apt/sources.list.d/servers.list",
    );
    let roles = "backup baseline caddy fail2ban firewall nginx node_exporter postgresql ssh users";
    for role in roles.split(' ') {
        machine.shell(&format!("cd /root/site; runtime role copy {role}"));
        machine.write(
            &format!("/root/site/roles/{role}/main.test.hcl"),
            read(&format!("{role}.test.hcl")),
        );
    }
    assert_contains(&machine.run(&["runtime", "test", "/root/site"]).success(), "10 passed");
}

#[test]
#[ignore = "installs ten servers: `cargo xtask prerelease slow`"]
fn roles_pass_their_tests_on_debian_12() {
    run_tests_of_roles(System::Debian12Server);
}

#[test]
#[ignore = "installs ten servers: `cargo xtask prerelease slow`"]
fn roles_pass_their_tests_on_debian_13() {
    run_tests_of_roles(System::Debian13);
}

fn run_script(system: System, role: &str, script: &str) {
    let node = ServiceTestMachine::with_neighbour(
        crate::with_runtime(system).with_packages("pebble python3").with_reboots().boot(),
    );
    node.machine.shell(PEBBLE);
    let role = role.trim_end_matches("_deploy");
    node.shell_with_reboots(&format!("ROLE={role}\n{}", read("common.sh")), &read(script));
}

macro_rules! roles {
    ($($role:ident: $script:literal,)*) => {$(
        mod $role {
            use super::*;

            #[test]
            #[ignore = "repeats the test on a second system: `cargo xtask prerelease slow`"]
            fn on_debian_12() {
                run_script(System::Debian12Server, stringify!($role), $script);
            }

            #[test]
            fn on_debian_13() {
                run_script(System::Debian13, stringify!($role), $script);
            }
        }
    )*};
}

roles! {
    alerts: "alerts.sh",
    backup: "backup.sh",
    baseline: "baseline.sh",
    caddy: "web.sh",
    caddy_deploy: "deploy.sh",
    docker: "docker.sh",
    fail2ban: "fail2ban.sh",
    firewall: "firewall.sh",
    nginx: "web.sh",
    nginx_deploy: "deploy.sh",
    node_exporter: "node_exporter.sh",
    postgresql: "postgresql.sh",
    ssh: "ssh.sh",
    users: "users.sh",
    wireguard: "wireguard.sh",
}
