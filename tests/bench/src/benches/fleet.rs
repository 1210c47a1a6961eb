//! Benches of a fleet. All nodes, the broker and the registry share this computer, and no native task compares.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Instant;

use futures_util::future::{join_all, try_join_all};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use runtime_distribution::ReleaseId;
use runtime_fleet::{Gate, NodeState, RolloutSettings, block_on};
use runtime_signing::{SecretKey, SignedDocument as _};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use test_fleet::{Fleet, FleetSetup, request, site};

use crate::context::BenchContext;
use crate::output::BenchResults;

const AGENTS: usize = 300;
const CONNECTIONS: usize = 10_000;

fn start(context: &BenchContext) -> Fleet {
    Fleet::start(FleetSetup {
        program: &context.runtime,
        cache: &context.scratch.join("cache"),
        servers: 1,
        network: None,
    })
}

/// Returns the result, and the seconds that it has taken.
fn timed<T>(work: impl FnOnce() -> T) -> (T, f64) {
    let started = Instant::now();
    (work(), started.elapsed().as_secs_f64())
}

/// Returns a number from `/proc/PID/status`.
fn process_status(pid: u32, name: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let value = status
        .lines()
        .find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok());
    value.unwrap_or_default()
}

pub(super) fn agents(context: &BenchContext) -> BenchResults {
    let mut fleet = start(context);
    fleet.add_nodes(AGENTS, |_| Vec::new());
    let host =
        |index| format!("host \"{}\" {{ variables = {{ id = {index} }} }}\n", Fleet::name(index));
    fleet.write("hosts.hcl", &String::from_iter((0..AGENTS).map(host)));
    let own = "variable \"id\" {}\nresource \"file\" \"id\" {\n  path = \"/etc/id\"\n  content = \"${var.id}\\n\"\n}\n";
    let mut compiled = 0.0;
    let mut publish = |motd: &str, is_broken: bool| {
        fleet.write("site.hcl", &(site(motd, 18, is_broken) + own));
        let (mut command, started) =
            (fleet.command("fleet publish --key ops.key --soak 1s"), Instant::now());
        let mut process = command.stdout(Stdio::piped()).spawn().expect("the program starts");
        for line in BufReader::new(process.stdout.take().expect("it is piped"))
            .lines()
            .map_while(Result::ok)
        {
            if line.starts_with("pushed") {
                compiled = started.elapsed().as_secs_f64().max(compiled);
            }
        }
        assert_eq!(process.wait().expect("it has started").code(), Some(is_broken.into()));
        started.elapsed().as_secs_f64()
    };
    let (first, second, bad) = (publish("one", false), publish("two", false), publish("bad", true));
    fleet.run_agents();
    assert_eq!(fleet.count_with("/etc/motd", "two"), AGENTS);
    let touched = fleet
        .run("fleet status status=failed")
        .expect(3, "")
        .lines()
        .filter(|line| line.starts_with('n'))
        .count();
    let listener = fleet.listeners[0]
        .as_ref()
        .map_or(0, |listener| process_status(listener.0.id(), "RssAnon:"));
    let note = format!(
        "fleet: {AGENTS} bundles are compiled and pushed in {compiled:.1} s. With that, {AGENTS} agents take their first release in {first:.0} s and the next in {second:.0} s, in four waves with a \
         soak of 1 s. A bad one halts after {bad:.1} s, on {touched} nodes. A listener has {listener} KiB of its own."
    );
    BenchResults { figures: Vec::new(), notes: vec![note] }
}

pub(super) fn connections(context: &BenchContext) -> runtime_fleet::Result<BenchResults> {
    let maximum =
        getrlimit(Resource::Nofile).maximum.map(|limit| limit.max(2 * CONNECTIONS as u64));
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
        .expect("root may raise the limit");
    let mut fleet = start(context);
    let members = Vec::from_iter((0..CONNECTIONS).map(|_| {
        let index = fleet.enrol(&["web"]);
        fleet.member(index)
    }));
    let key = SecretKey::parse(&fleet.read("ops.key"), || None).expect("it is a key");
    let release = ReleaseId { number: 1, pushed_at: runtime_distribution::unix_time() * 1000 };
    let settings = RolloutSettings { waves: vec![100], soak: 0, timeout: 60, max_failed: 2 };
    let gate = Gate {
        threshold: 1 << 32,
        expires: i64::MAX,
        ..Gate::closed(String::new(), release, key.public_key(), settings)
    };
    let state = |index: usize| NodeState {
        release: Some(release),
        key_list: 1,
        summaries: vec!["site: apply: 1 updated, 199 unchanged".to_owned()],
        failures: Vec::from_iter(
            index.is_multiple_of(20).then(|| format!("`file.a` failed: cause {}", index % 7)),
        ),
        ..NodeState::default()
    };
    // Each node signs and verifies on a processor of its own, so that is not measured.
    let reports = Vec::from_iter(
        members.iter().enumerate().map(|(index, member)| member.sign_report(1, state(index))),
    );
    let [connected, reached, stored] = block_on(async {
        let (operator, started) = (fleet.directory().connect().await?, Instant::now());
        let connect = members.iter().map(|member| async {
            let broker = member.login.connect().await?;
            let gates =
                broker.client.subscribe("$KV.rt_rollout.gate").await.expect("it is connected");
            // The answer shows that the server has the subscription.
            member.open_gate(&broker).await.map(|_| (broker, gates))
        });
        let mut clients: Vec<_> = stream::iter(connect).buffered(64).try_collect().await?;
        let (connected, started) = (started.elapsed(), Instant::now());
        operator.set_gate(&gate, &key, None).await?;
        let gates = join_all(clients.iter_mut().map(|(_, gates)| gates.next())).await;
        let (reached, started) = (started.elapsed(), Instant::now());
        let store = clients.iter().zip(&members).zip(&reports);
        try_join_all(
            store.map(|(((broker, _), member), report)| broker.store_report(member.id(), report)),
        )
        .await?;
        let stored = started.elapsed();
        assert!(gates.iter().all(|other| {
            other
                .as_ref()
                .is_some_and(|message| Gate::verified(&message.payload).as_ref() == Ok(&gate))
        }));
        Ok([connected, reached, stored].map(|duration| duration.as_secs_f64()))
    })?;
    let memory = process_status(fleet.server_pid(0), "VmHWM:") / 1024;
    let (_, status) =
        timed(|| fleet.run("fleet status").expect(3, "10000 nodes: 500 failed, 9500 ok"));
    let (_page, address) = fleet.start_page();
    let answer = |path: &str| {
        timed(|| {
            assert!(
                request(&address, &format!("GET {path}"), &address, "").starts_with("HTTP/1.1 200")
            )
        })
        .1
    };
    let answers = ["/", "/nodes?q=web+cause", "/nodes?page=100", "/node?name=n9999"]
        .into_iter()
        .cycle()
        .take(400)
        .map(answer);
    let mut answers = Vec::from_iter(answers.map(|seconds| seconds * 1000.0));
    answers.sort_by(f64::total_cmp);
    let note = format!(
        "fleet-10k: {CONNECTIONS} clients connect with TLS in {connected:.1} s. A gate reaches all in {reached:.2} s, and all \
         reports are stored in {stored:.2} s. The server needs {memory} MiB. `fleet status` takes {status:.1} s. The page \
         answers in {:.1} ms, and at worst in {:.1} ms.",
        answers[answers.len() / 2],
        answers[answers.len() - 1]
    );
    Ok(BenchResults { figures: Vec::new(), notes: vec![note] })
}
