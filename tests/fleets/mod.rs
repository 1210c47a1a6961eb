//! Fleets on real NATS servers and a real registry.
#![allow(clippy::disallowed_methods, reason = "tests write files and run programs")]

use test_fleet::{Fleet, FleetSetup, Outcome};

mod attacks;
mod cluster;
mod enrolment;
mod operations;
mod page;
mod rollouts;

const PUBLISH: &str = "fleet publish site.hcl --key ops.key --soak 1s";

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

fn put_secret(fleet: &Fleet, value: &str) {
    Outcome::of(&mut fleet.command("fleet secret put token --to all --key ops.key"), value)
        .expect(0, "");
}

/// Sends a request with the login of an operator, who can write all that the broker stores.
fn as_broker(fleet: &Fleet, subject: &str, body: &str) -> String {
    let answer = runtime_fleet::block_on(async {
        let client = fleet.directory().connect().await?.client;
        Ok(client.request(subject.to_owned(), body.to_owned().into()).await)
    });
    answer.unwrap().map_or_else(
        |error| error.to_string(),
        |message| String::from_utf8(message.payload.into()).unwrap(),
    )
}

fn stored(fleet: &Fleet, bucket: &str, key: &str) -> String {
    as_broker(fleet, &format!("$JS.API.DIRECT.GET.KV_{bucket}.$KV.{bucket}.{key}"), "")
}

/// Hides what depends on the time.
fn stable(text: &str) -> String {
    let lines = text
        .lines()
        .filter(|line| !line.starts_with("  ") || line.contains("soak") || line.contains("node"));
    let lines = lines.filter(|line| !line.contains(" UTC, "));
    Vec::from_iter(lines.map(|line| line.split(", valid until").next().unwrap())).join("\n")
}
