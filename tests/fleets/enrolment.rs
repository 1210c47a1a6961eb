//! `fleet enrol` over `ssh`, for booted machines.

use test_fleet::{Fleet, FleetSetup, Outcome, wait_until};
use testkit::machine::{Machine, Setup, System, ssh};

use super::PUBLISH;
use crate::services::fixture::resource;
use crate::services::hosts::Hosts;

#[test]
fn enrolled_machines_take_releases_and_secrets() {
    let hosts = Hosts::with(&["web1", "web2"], Setup::boot);
    let switch = Machine::enter(System::Debian);
    let machines = Vec::from_iter(hosts.machines.iter().map(|(name, machine)| (*name, machine)));
    ssh::network(&switch, &machines);
    switch.shell("ip link set lo up");
    let (program, cache) = (&hosts.path("program"), &testkit::code_cache::filled_directory());
    let fleet = Fleet::start(FleetSetup {
        program,
        cache,
        servers: 1,
        network: Some((switch.network(), "10.0.0.1")),
    });
    let [web1, web2] = [0, 1].map(|index: usize| machines[index].1);
    fleet.write(
        "hosts.hcl",
        "host \"web1\" { labels = [\"web\", \"canary\"] }\nhost \"web2\" { labels = [\"web\"] }\n",
    );
    let page = include_str!("../../docs/jobs/fleet.md");
    let policy =
        testkit::markdown::blocks(page).into_iter().find(|block| block.info == "hcl").unwrap();
    fleet.write("policy.hcl", &policy.lines.join("\n"));
    let enrol = |line: &str| {
        Outcome::of(
            fleet.command(&format!("fleet enrol {line}")).env("RUNTIME_SSH", &hosts.ssh),
            "",
        )
    };
    enrol("all --policy policy.hcl --interval 20m").expect(0, "web1, web2: enrolled\n");
    wait_until(|| fleet.run("fleet status never").text == "0 nodes\n");

    // The first release of a node cannot be rolled back, and a repair must not hide that it does not last.
    let check = r#"path = "/srv/c"; content = "c"; meta {; health { command = ["/usr/bin/test", "-s", "/srv/c"] }; }"#;
    fleet.compile(&resource("file", "c", check));
    let first = test_fleet::Process(fleet.command(&PUBLISH.replace("1s", "10m")).spawn().unwrap());
    wait_until(|| fleet.run("fleet status").text.contains("1 good"));
    web1.shell(": > /srv/c");
    web1.check("/usr/local/bin/runtime agent run").exits_with(1);
    assert_eq!({ first }.0.wait().unwrap().code(), Some(1));

    Outcome::of(
        &mut fleet.command("fleet secret put db_password --to web --key ops.key"),
        "hunter2",
    )
    .expect(0, "");
    fleet.compile(&resource(
        "file",
        "a",
        r#"path = "/srv/a"; content = secret("db_password"); mode = "0600""#,
    ));
    fleet.run(PUBLISH).expect(0, "is complete: 2 good");
    assert_eq!([web1.read("/srv/a"), web2.read("/srv/a")], ["hunter2", "hunter2"]);

    // Another enrolment keeps the numbers that show a withheld secret.
    let numbers = || fleet.directory().node("web2").unwrap().unwrap().secrets;
    let before = numbers();
    std::fs::rename(fleet.path("fleet/root.key"), fleet.path("offline")).unwrap();
    enrol("web2").expect(0, "web2: enrolled\n");
    assert_eq!((before.len(), numbers()), (1, before.clone()));
    assert!(web2.read("/etc/systemd/system/runtime-agent.timer").contains("OnCalendar=*:0/20"));

    // The format of the state is the last byte of `user_version`.
    let set_format = |format: u32| {
        web2.shell(&format!("printf '\\{format:o}' | flock /var/lib/runtime/lock dd of=/var/lib/runtime/state.db bs=1 seek=63 conv=notrunc 2> /dev/null"))
    };
    set_format(runtime_state::FORMAT_VERSION + 1);
    assert!(enrol("web2").text.contains("upgrade this program"));
    set_format(runtime_state::FORMAT_VERSION);

    web2.shell(
        "touch /run/reboot-required; /usr/local/bin/runtime agent run; rm /run/reboot-required",
    );
    fleet.run("fleet status name=web2").expect(3, "the node needs a reboot");

    // The listener returns with the agent.
    let (from, program) = (fleet.releases(), "/usr/local/bin/runtime");
    web2.shell(&format!("{program} agent disable"));
    web2.check("systemctl is-active runtime-listen").exits_with(3);
    web2.shell(&format!("{program} agent enable --from {from} --host web2"));
    wait_until(|| web2.run(&["systemctl", "is-active", "runtime-listen"]).stdout == "active\n");

    // A canary that a release cuts off undoes it, and says so.
    let cut = r#"shell = "touch /srv/down && ip link set eth0 down"; creates = "/srv/down""#;
    fleet.compile(&resource(
        "exec",
        "down",
        &format!(r#"{cut}; undo = ["/usr/bin/ip", "link", "set", "eth0", "up"]"#),
    ));
    fleet.run(PUBLISH).expect(1, "(web1): release 3 of `acme/site:stable` has cut this node off");

    // If the undo does not help, the node stays with the release, and the rollout halts.
    let cut = resource(
        "exec",
        "cut",
        r#"shell = "ip link set eth0 down; touch /srv/cut"; creates = "/srv/cut""#,
    );
    fleet.compile(&cut);
    fleet
        .run(&format!("{PUBLISH} --timeout 10s"))
        .expect(1, "has not reported since its wave has opened");
    wait_until(|| web1.has("/srv/cut"));
    web1.shell("ip link set eth0 up");
    wait_until(|| fleet.run("fleet show web1").text.contains("exec.cut"));
    assert!(!web2.has("/srv/cut"));
}
