//! Machines that the real program of the last release has set up: `cargo xtask prerelease package`.

use std::path::PathBuf;

use test_fleet::{Fleet, FleetSetup, Outcome};
use testkit::machine::{Machine, Setup, System, ssh};

use crate::services::acme::PEBBLE;
use crate::services::fixture::{ServiceTestMachine, resource};
use crate::services::hosts::Hosts;
use crate::services::read_script;

fn earlier_program() -> PathBuf {
    let path =
        std::env::var_os("RUNTIME_EARLIER").expect("RUNTIME_EARLIER is the path of that program");
    testkit::code_cache::stripped_program(path.as_ref()).0
}

#[test]
#[ignore = "needs the program of the last release"]
fn server_keeps_running() {
    let setup = crate::with_runtime(System::Debian13).with_packages("pebble docker-registry");
    let machine = &ServiceTestMachine::with_neighbour(setup.boot()).machine;
    std::fs::copy(earlier_program(), machine.path("/root/earlier")).unwrap();
    machine.write("/root/server.hcl", include_str!("server-0.2.0.hcl"));
    machine.shell(PEBBLE);
    machine.shell(&read_script("roles/registry.sh"));
    machine.shell(&["roles/common.sh", "../upgrades/server.sh"].map(read_script).concat());
    // The changelog must explain each of these changes.
    insta::assert_snapshot!(machine.shell("grep -o '^  [-+~] [^ ]*' /root/plan | cut -c3- | sort"), @r#"
    + role.backup.file.candidate
    ~ role.backup.exec.candidate
    ~ role.backup.exec.repository
    ~ role.backup.file.command
    ~ role.backup.file.environment
    ~ role.backup.file.job
    ~ role.nginx.file.site["shop.test"]
    ~ role.nginx.service.nginx
    ~ role.ssh.file.config
    ~ role.ssh.service.ssh
    ~ role.users.file.sudo
    "#);
}

#[test]
#[ignore = "needs the program of the last release"]
fn enrolled_node_keeps_its_release() {
    let (hosts, switch) = (Hosts::with(&["web1"], Setup::boot), Machine::enter(System::Debian));
    let (node, program) = (&hosts.machines[0].1, &hosts.path("operator"));
    ssh::network(&switch, &[("web1", node)]);
    switch.shell("ip link set lo up");
    std::os::unix::fs::symlink(earlier_program(), program).unwrap();
    let (cache, network) =
        (&testkit::code_cache::filled_directory(), Some((switch.network(), "10.0.0.1")));
    let fleet = Fleet::start(FleetSetup { program, cache, servers: 1, network });
    fleet.write("hosts.hcl", "host \"web1\" { labels = [\"canary\"] }\n");
    let enrol = || {
        Outcome::of(fleet.command("fleet enrol all").env("RUNTIME_SSH", &hosts.ssh), "")
            .expect(0, "enrolled")
    };
    let publish = |text: &str| {
        fleet.compile(&resource("file", "a", &format!("path = \"/srv/a\"; content = {text:?}")));
        fleet
            .run("fleet publish site.hcl --key ops.key --soak 1s")
            .expect(0, "is complete: 1 good");
        assert_eq!(node.read("/srv/a"), text);
    };
    enrol();
    test_fleet::wait_until(|| fleet.run("fleet status never").text == "0 nodes\n");
    publish("from the old program");
    assert!(!node.shell("runtime --version").contains(env!("CARGO_PKG_VERSION")));

    std::fs::rename(hosts.path("program"), program).unwrap();
    enrol();
    assert!(node.shell("runtime --version").contains(env!("CARGO_PKG_VERSION")));
    node.write("/srv/a", "drift");
    // The first start may join the run that the enrolment has begun.
    node.shell("systemctl start runtime-agent; systemctl start runtime-agent");
    assert_eq!(node.read("/srv/a"), "from the old program");
    publish("from the new program");
}
