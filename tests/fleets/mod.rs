//! Fleets on real NATS servers and a real registry.
#![allow(clippy::disallowed_methods, reason = "tests write files and run programs")]

use test_fleet::{Fleet, FleetSetup};

mod attacks;
mod cluster;
mod enrolment;
mod page;
mod rollouts;

const PUBLISH: &str = "fleet publish site.tar --key ops.key --soak 1s";

fn fleet(servers: usize) -> Fleet {
    let (program, cache) =
        (env!("CARGO_BIN_EXE_runtime").as_ref(), &testkit::code_cache::filled_directory());
    Fleet::start(FleetSetup { program, cache, servers, network: None })
}

/// Returns a fleet whose nodes listen, and have `one` in `/etc/motd`. The first is a canary.
fn converged(nodes: usize) -> Fleet {
    let mut fleet = fleet(1);
    fleet.compile(&test_fleet::site("one", 0, false));
    fleet.run(&format!("bundle push site.tar {} --key ops.key", fleet.releases())).expect(0, "");
    fleet.add_nodes(nodes, |index| if index == 0 { vec!["canary", "db"] } else { vec!["web"] });
    assert_eq!(fleet.count_with("/etc/motd", "one"), nodes);
    fleet
}
