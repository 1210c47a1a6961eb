//! Runs killed at random moments of an apply of 2,000 files.

use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use testkit::{InProcessNode, Tree};

const FILES: usize = 2_000;

const KILLS: usize = 10;

/// Maximum time until a run reaches the moment of its kill, generous for any machine.
const PATIENCE: Duration = Duration::from_secs(300);

fn manifest(content: &str) -> String {
    let directory = "resource \"file\" \"directory\" {\n  path = \"/srv/many\"\n  ensure = \"directory\"\n}\n";
    let file = |index| {
        format!(
            "resource \"file\" \"f{index}\" {{\n  path = \"${{file.directory.path}}/f{index}\"\n  content = \"{content} {index}\\n\"\n}}\n"
        )
    };
    directory.to_owned() + &(0..FILES).map(file).collect::<String>()
}

/// Pseudo-random numbers, reproducible from a seed.
pub struct Random(u64);

impl Random {
    /// Seeds from the clock, or from `RUNTIME_TEST_SEED` to reproduce a failure.
    pub fn new() -> Self {
        let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_nanos() as u64;
        let seed = std::env::var("RUNTIME_TEST_SEED").ok().and_then(|seed| seed.parse().ok()).unwrap_or(now);
        println!("RUNTIME_TEST_SEED={seed}");
        Self(seed)
    }

    /// Returns a number from 0 to `end` - 1 (splitmix64).
    pub fn below(&mut self, end: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (z ^ (z >> 31)) % end
    }
}

/// Returns a command of the program. Uses the node's own copy of it, if there is one.
pub fn program(node: &InProcessNode, arguments: &[&str]) -> Command {
    let copy = node.path("runtime");
    let program = if copy.exists() { copy } else { env!("CARGO_BIN_EXE_runtime").into() };
    let mut command = Command::new(program);
    command.env_clear().env("HOME", node.path("scratch")).env("TMPDIR", node.path("scratch"));
    command.env("RUNTIME_CACHE_DIR", testkit::code_cache::directory()).current_dir(node.path("site")).args(arguments);
    command
}

/// Returns a command that applies a bundle to the node, without output.
pub fn apply(node: &InProcessNode, bundle: &str) -> Command {
    let mut command = program(node, &["apply"]);
    command.arg(node.bundle(bundle)).arg("--root").arg(node.path("root")).arg("--state-dir").arg(node.path("state"));
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}

/// Returns a node with two compiled versions of a manifest. It has its own copy of the program, so
/// a rebuild during the test has no effect.
fn node() -> InProcessNode {
    let node = InProcessNode::new();
    std::fs::copy(env!("CARGO_BIN_EXE_runtime"), node.path("runtime")).unwrap();
    for version in ["one", "two"] {
        node.write(&format!("site/{version}.hcl"), "manifest {\n  name = \"many\"\n}\n".to_owned() + &manifest(version));
        let mut compile = program(&node, &["compile", &format!("{version}.hcl"), "-o"]);
        let output = compile.arg(node.bundle(version)).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    node
}

/// Counts the files with the new content.
fn written(directory: &Path, content: &str) -> usize {
    let is_new = |path: &Path| std::fs::read(path).is_ok_and(|bytes| bytes.starts_with(content.as_bytes()));
    (0..FILES).filter(|index| is_new(&directory.join(format!("f{index}")))).count()
}

/// Waits until at least `count` files are written. Returns false if the program ended first.
fn wait_for(child: &mut Child, directory: &Path, content: &str, count: usize) -> bool {
    let since = Instant::now();
    while written(directory, content) < count {
        assert!(since.elapsed() < PATIENCE, "it does not get to {count} files");
        if child.try_wait().unwrap().is_some() {
            return false;
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    true
}

#[test]
#[ignore = "slow"]
fn next_apply_converges_after_kill() {
    let mut random = Random::new();
    let node = node();
    for kill in 0..KILLS {
        let version = if kill % 2 == 0 { "one" } else { "two" };
        let (count, micros) = (random.below(FILES as u64 - 100) as usize, random.below(20_000));
        let moment = format!("kill {kill}: after {count} files and {micros} µs");
        let mut child = apply(&node, version).spawn().unwrap();
        let reached = wait_for(&mut child, &node.rooted("/srv/many"), version, count);
        std::thread::sleep(Duration::from_micros(micros));
        child.kill().unwrap();
        let status = child.wait().unwrap();
        assert!(reached && status.signal() == Some(9), "{moment}: it ended before it was killed: {status}");
        check_nothing_is_half_written(&node, version, &moment);
        let lost = node.ledger();
        let next = apply(&node, version).stdout(Stdio::piped()).stderr(Stdio::piped()).output().unwrap();
        assert_eq!(next.status.code(), Some(0), "{moment}: {next:?}");
        println!("{moment}: {} intents were open", lost.open().len());
        check_converged(&node, version, &moment);
    }
}

/// Checks that each file is absent or has the complete content of one version.
fn check_nothing_is_half_written(node: &InProcessNode, version: &str, moment: &str) {
    let other = if version == "one" { "two" } else { "one" };
    for index in 0..FILES {
        let found = std::fs::read_to_string(node.rooted(&format!("/srv/many/f{index}")));
        let whole = |version: &str| format!("{version} {index}\n");
        if let Ok(found) = found {
            assert!(found == whole(version) || found == whole(other), "{moment}: {found:?}");
        }
    }
}

fn check_converged(node: &InProcessNode, version: &str, moment: &str) {
    let tree = Tree::state(&node.rooted("/srv/many"));
    assert!(tree.staged().is_empty(), "{moment}: {:?}", tree.staged());
    assert_eq!(tree.paths().count(), FILES + 1, "{moment}");
    assert_eq!(written(&node.rooted("/srv/many"), version), FILES, "{moment}");
    let ledger = node.ledger();
    ledger.assert_settled();
    assert_eq!(ledger.claims_of("many").len(), FILES + 1, "{moment}");
}
