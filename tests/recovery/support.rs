//! Commands of the program, and random numbers, for tests that kill runs.

use std::process::{Command, Stdio};

use testkit::InProcessNode;

/// Pseudo-random numbers, reproducible from a seed.
pub struct Random(u64);

impl Random {
    /// Seeds from the clock, or from `RUNTIME_TEST_SEED` to reproduce a failure.
    pub fn new() -> Self {
        let now =
            std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_nanos()
                as u64;
        let seed = std::env::var("RUNTIME_TEST_SEED")
            .ok()
            .and_then(|seed| seed.parse().ok())
            .unwrap_or(now);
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
    command
        .env("RUNTIME_CACHE_DIR", testkit::code_cache::directory())
        .current_dir(node.path("site"))
        .args(arguments);
    command
}

/// Returns a command that applies a bundle to the node, without output.
pub fn apply(node: &InProcessNode, bundle: &str) -> Command {
    let mut command = program(node, &["apply"]);
    command
        .arg(node.bundle(bundle))
        .arg("--root")
        .arg(node.path("root"))
        .arg("--state-dir")
        .arg(node.path("state"));
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
}
