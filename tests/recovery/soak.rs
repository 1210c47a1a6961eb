//! Runs killed at random moments while kinds of objects, contents, refreshes and removals change.
//! `cargo xtask prerelease stress` kills thousands of runs, the ordinary test a few.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;
use std::time::{Duration, Instant};

use runtime_model::report::Outcome;
use testkit::{InProcessNode, Tree, guests};

use crate::recovery::support::{Random, apply};

/// Default number of kills, without [`KILLS_VARIABLE`].
const KILLS: usize = 12;
const KILLS_VARIABLE: &str = "RUNTIME_TEST_KILLS";

/// Number of kills before the test starts with a new node, since the journal grows with each run.
const KILLS_OF_A_NODE: usize = 50;

const FILES: usize = 40;

/// Returns the number of runs to kill.
pub fn kills() -> usize {
    std::env::var(KILLS_VARIABLE).map_or(KILLS, |text| text.parse().expect("a number of kills"))
}

/// Returns one of two versions of a manifest. Every object differs between them in kind, content,
/// mode or existence.
fn manifest(version: &str) -> String {
    let (first, mode, directory_or_link) = match version {
        "one" => (true, "0640", "ensure = \"directory\""),
        _ => (false, "0600", "ensure = \"symlink\"\n  target = \"/srv/f0\"\n  force  = true"),
    };
    let file = |index: usize| {
        format!(
            "resource \"file\" \"f{index}\" {{\n  path = \"/srv/f{index}\"\n  content = \"{version} {index}\\n\"\n  mode = \"{mode}\"\n}}\n"
        )
    };
    let one_of_two = if first { "content = \"there\\n\"" } else { "ensure = \"absent\"" };
    let force = if first { "\n  force  = true" } else { "" };
    format!(
        "manifest {{\n  name = \"soak\"\n}}\n{}\
         resource \"file\" \"kind\" {{\n  path = \"/srv/kind\"\n  {directory_or_link}{force}\n}}\n\
         resource \"file\" \"gone\" {{\n  path = \"/srv/gone\"\n  {one_of_two}\n}}\n\
         resource \"refreshable\" \"it\" {{\n  path = \"/srv/refreshable\"\n  meta {{ subscribe = [file.f0, file.f{}] }}\n}}\n",
        (0..FILES).map(file).collect::<String>(),
        FILES - 1,
    )
}

/// Returns a node on which version `two` and then `one` was applied, and the number of claims of
/// each version. The node has its own copy of the program, so a rebuild during the test has no
/// effect.
fn node() -> (InProcessNode, BTreeMap<&'static str, usize>) {
    let node = InProcessNode::new()
        .with_module("refreshable", guests::REFRESHABLE)
        .allowing("refreshable");
    std::fs::copy(env!("CARGO_BIN_EXE_runtime"), node.path("runtime")).unwrap();
    let mut claims = BTreeMap::new();
    for version in ["two", "one"] {
        node.compile(version, &manifest(version));
        let _ = node.apply(version);
        claims.insert(version, node.ledger().claims.len());
    }
    (node, claims)
}

fn refreshes(node: &InProcessNode) -> usize {
    std::fs::read_to_string(node.rooted("/srv/refreshable.refreshes"))
        .map_or(0, |text| text.lines().count())
}

/// Returns the duration of an uninterrupted apply, in microseconds.
fn duration() -> u64 {
    let (node, _) = node();
    let since = Instant::now();
    let status = command(&node, "two").status().unwrap();
    assert!(status.success(), "{status}");
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}

fn command(node: &InProcessNode, version: &str) -> std::process::Command {
    let mut command = apply(node, version);
    command.arg("--policy").arg(node.path("policy.hcl"));
    command
}

/// Results of the kills so far.
#[derive(Debug, Default)]
struct KillCounts {
    /// Runs that were killed.
    kills: usize,
    /// Runs that ended before the kill. They do not count.
    too_late: usize,
    /// Refreshes that were repeated, because the run was killed before it recorded them.
    repeated: usize,
}

#[test]
fn killed_runs_recover_without_loss() {
    let kills = kills();
    let (mut random, run_micros) = (Random::new(), duration());
    let mut counts = KillCounts::default();
    while counts.kills < kills {
        let (node, claims) = node();
        let with_this_node = kills.min(counts.kills + KILLS_OF_A_NODE);
        let mut versions = ["two", "one"].into_iter().cycle();
        while counts.kills < with_this_node {
            let version = versions.next().unwrap();
            kill_and_recover(&node, version, random.below(run_micros), &mut counts);
            assert_eq!(node.ledger().claims.len(), claims[version], "kill {}", counts.kills);
            // The speed of runs depends on the load of the computer.
            assert!(
                counts.too_late < 100 + 4 * kills,
                "too many runs ended before their kill: {counts:?}"
            );
        }
        println!("{counts:?}");
    }
}

fn kill_and_recover(node: &InProcessNode, version: &str, micros: u64, counts: &mut KillCounts) {
    let moment = format!("kill {} after {micros} µs", counts.kills);
    let before = refreshes(node);
    let mut child =
        command(node, version).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    std::thread::sleep(Duration::from_micros(micros));
    child.kill().unwrap();
    let status = child.wait().unwrap();
    match status.signal() {
        Some(9) => counts.kills += 1,
        _ => counts.too_late += 1,
    }
    check_files_are_complete(node, &moment);
    let was_refreshing =
        node.ledger().open().iter().any(|intent| intent.resource == "refreshable.it");

    let report = node.apply(version);
    let succeeded = |outcome| matches!(outcome, Outcome::Changed | Outcome::Unchanged);
    assert!(
        report.resources.iter().all(|resource| succeeded(resource.outcome)),
        "{moment}: {report:?}"
    );
    let ledger = node.ledger();
    ledger.assert_settled();
    assert!(
        !ledger.obligations.iter().any(|line| line.ends_with("owed") || line.ends_with("pending")),
        "{moment}: {ledger:?}"
    );
    let refreshed = refreshes(node) - before;
    assert!(refreshed == 1 || refreshed == 2 && was_refreshing, "{moment}: {refreshed} refreshes");
    counts.repeated += usize::from(refreshed == 2);
    check_tree(node, version, &moment);
}

/// Checks that each file has the complete content of one version.
fn check_files_are_complete(node: &InProcessNode, moment: &str) {
    for index in 0..FILES {
        let content = node.read(&format!("/srv/f{index}"));
        assert!(
            ["one", "two"].iter().any(|version| content == format!("{version} {index}\n")),
            "{moment}: {content:?}"
        );
    }
}

fn check_tree(node: &InProcessNode, version: &str, moment: &str) {
    let tree = Tree::state(&node.rooted("/srv"));
    assert!(tree.staged().is_empty(), "{moment}: {:?}", tree.staged());
    for index in 0..FILES {
        assert_eq!(
            node.read(&format!("/srv/f{index}")),
            format!("{version} {index}\n"),
            "{moment}"
        );
    }
    let kind = std::fs::symlink_metadata(node.rooted("/srv/kind")).unwrap();
    assert_eq!(kind.is_dir(), version == "one", "{moment}");
    assert_eq!(node.rooted("/srv/gone").exists(), version == "one", "{moment}");
}
