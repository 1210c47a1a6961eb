//! The program with little address space. It works without instance slots, and reports that in its
//! log.

use std::process::Command;

use testkit::{CommandOutput, TestNode};

use crate::cli::node;

const SITE: &str =
    "resource \"file\" \"note\" {\n  path    = \"/srv/note\"\n  content = \"one\\n\"\n}\n";

/// Address space in KiB for `ulimit -v`: 64 GiB. This is enough for everything except instance
/// slots, which need more even for a single attempt.
const FEW_ADDRESSES: &str = "67108864";

/// Part of the log message that reports missing instance slots.
const WITHOUT_SLOTS: &str = "cannot preallocate instance slots";

fn compiled() -> TestNode {
    let node = node();
    node.write("root/srv/.keep", "");
    node.write("site.hcl", SITE);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    node
}

/// Runs the program with little address space.
fn run_with_few_addresses(node: &TestNode, arguments: &[&str]) -> CommandOutput {
    let whole = node.command(arguments);
    let mut limited = Command::new("/bin/sh");
    limited
        .args(["-c", &format!("ulimit -v {FEW_ADDRESSES} && exec \"$0\" \"$@\"")])
        .arg(whole.get_program());
    limited.args(whole.get_args()).current_dir(node.path("")).env_clear();
    limited.envs(whole.get_envs().filter_map(|(name, value)| Some((name, value?))));
    CommandOutput::new(&limited.output().unwrap(), &node.path("").display().to_string())
}

#[test]
fn every_parallelism_has_instance_slots() {
    let node = compiled();
    for parallelism in ["1", "256"] {
        let output = node
            .run(&["plan", "site.wasm.tar", "-v", &format!("--set=parallelism={parallelism}")])
            .success();
        assert!(!output.stderr.contains(WITHOUT_SLOTS), "{parallelism}: {output}");
    }
    let failed_run = node.run(&["plan", "site.wasm.tar", "--set=parallelism=257"]).exits_with(64);
    assert!(failed_run.stderr.contains("from 1 to 256"), "{failed_run}");
}

#[test]
fn run_works_without_instance_slots() {
    let node = compiled();
    for parallelism in ["1", "256"] {
        let output = run_with_few_addresses(
            &node,
            &["plan", "site.wasm.tar", "-v", &format!("--set=parallelism={parallelism}")],
        )
        .success();
        let line = output.stderr.lines().find(|line| line.contains(WITHOUT_SLOTS));
        assert!(line.is_some_and(|line| line.contains("WARN")), "{parallelism}: {output}");
        assert_eq!(output.stdout, node.run(&["plan", "site.wasm.tar", "-v"]).success().stdout);
    }
    run_with_few_addresses(&node, &["apply", "site.wasm.tar"]).success();
    assert_eq!(node.read("root/srv/note"), "one\n");
}
