//! Runs killed at random moments while they create parent directories and keep backups.

use std::fs;
use std::os::unix::process::ExitStatusExt as _;
use std::process::Stdio;
use std::time::{Duration, Instant};

use testkit::{InProcessNode, Tree};

use crate::recovery::support::{Random, apply};

const FILES: usize = 300;

/// Number of files in each undeclared parent directory.
const IN_DIRECTORY: usize = 10;

const KILLS: usize = 12;

/// Maximum time until a run reaches the moment of its kill.
const PATIENCE: Duration = Duration::from_secs(300);

fn path(index: usize) -> String {
    format!("/srv/many/{}/f{index}", index / IN_DIRECTORY)
}

fn manifest(version: &str) -> String {
    let file = |index: usize| {
        let path = path(index);
        format!(
            "resource \"file\" \"f{index}\" {{\n  path = \"{path}\"\n  content = \"{version}\"\n  backup = 2\n  parents = true\n}}\n"
        )
    };
    "manifest {\n  name = \"kept\"\n}\n".to_owned() + &(0..FILES).map(file).collect::<String>()
}

/// Returns an empty node. It has its own copy of the program, so a rebuild during the test has no
/// effect.
fn node() -> InProcessNode {
    let node = InProcessNode::new();
    fs::copy(env!("CARGO_BIN_EXE_runtime"), node.path("runtime")).unwrap();
    for version in ["one", "two"] {
        node.compile(version, &manifest(version));
    }
    node
}

fn content(node: &InProcessNode, path: &str) -> Option<String> {
    fs::read_to_string(node.rooted(path)).ok()
}

/// Starts an apply of `version`. Kills it `micros` microseconds after it has written `count`
/// files, unless it ends earlier.
fn kill(node: &InProcessNode, version: &str, count: usize, micros: u64) {
    let mut child = apply(node, version).spawn().unwrap();
    let since = Instant::now();
    let written = || {
        (0..FILES).filter(|index| content(node, &path(*index)).as_deref() == Some(version)).count()
    };
    while written() < count && child.try_wait().unwrap().is_none() {
        assert!(since.elapsed() < PATIENCE, "timed out before {count} files were written");
        std::thread::sleep(Duration::from_millis(1));
    }
    std::thread::sleep(Duration::from_micros(micros));
    child.kill().unwrap();
    let status = child.wait().unwrap();
    assert!(status.signal() == Some(9) || status.code() == Some(0), "{status}");
}

#[test]
fn killed_run_keeps_each_backup_once() {
    let mut random = Random::new();
    let node = node();
    let mut lost = 0;
    for round in 0..KILLS {
        let (version, other) = if round % 2 == 0 { ("one", "two") } else { ("two", "one") };
        // Before its first file, the first run may have no state to read. `killed_at_steps` covers that.
        let count = 1 + random.below(FILES as u64 - 20) as usize;
        let micros = random.below(5_000);
        let moment = format!("round {round}: after {count} files and {micros} µs");
        kill(&node, version, count, micros);
        lost += node.ledger().open().len();
        let next =
            apply(&node, version).stdout(Stdio::piped()).stderr(Stdio::piped()).output().unwrap();
        assert_eq!(next.status.code(), Some(0), "{moment}: {next:?}");
        for index in 0..FILES {
            let path = path(index);
            let backup = |number: usize| content(&node, &format!("{path}.~{number}~"));
            // Expected backups: the previous version, and the one before that. The first rounds
            // have fewer.
            let before =
                |rounds: usize, version: &str| (round >= rounds).then(|| version.to_owned());
            let expected = [None, before(1, other), before(2, version)];
            assert_eq!([backup(0), backup(1), backup(2)], expected, "{moment}: {path}");
            assert_eq!(content(&node, &path).as_deref(), Some(version), "{moment}: {path}");
        }
        let tree = Tree::state(&node.rooted("/srv/many"));
        assert!(tree.staged().is_empty(), "{moment}: {:?}", tree.staged());
        assert_eq!(
            tree.paths().count(),
            1 + FILES / IN_DIRECTORY + FILES * (1 + round.min(2)),
            "{moment}"
        );
        node.ledger().assert_settled();
    }
    println!("{lost} intents were open");
}
