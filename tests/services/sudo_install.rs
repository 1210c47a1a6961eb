//! A user who has installed the program with cargo follows the README, with the real `sudo`.

use std::path::Path;

use testkit::markdown::blocks;

use super::fixture::{ServiceTestMachine, assert_contains};

/// Returns the first block of commands below a heading of the README, without prompts.
fn commands(heading: &str) -> Vec<String> {
    let (_, section) =
        include_str!("../../README.md").split_once(&format!("## {heading}\n")).unwrap();
    let lines = blocks(section).remove(0).lines;
    lines.iter().map(|line| line.trim_start_matches("$ ").to_owned()).collect()
}

#[test]
fn sudo_applies_bundle_after_cargo_install() {
    let node = ServiceTestMachine::without_init_with("sudo");
    // The link stands for the result of `cargo install`, which `prerelease package` runs.
    node.machine.shell(
        "useradd -m ann; echo 'ann ALL=NOPASSWD: ALL' > /etc/sudoers.d/ann
        su - ann -c 'mkdir -p docs/examples .cargo/bin; ln -s /run/machine/bin/runtime .cargo/bin/'",
    );
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples/motd");
    node.machine.copy_in(&example, "/home/ann/docs/examples");
    let run_as_ann = |lines: &[String]| {
        let script = format!("set -e; PATH=~/.cargo/bin:$PATH\n{}", lines.join("\n"));
        node.machine.run(&["su", "-", "ann", "-c", &script])
    };
    let apply = commands("Compile anywhere, apply one file");
    // `sudo` has a `PATH` of its own.
    assert_contains(&run_as_ann(&apply).exits_with(1), "sudo: runtime: command not found");

    let mut install = commands("Install");
    install.retain(|line| !line.starts_with("rustup ") && !line.starts_with("cargo "));
    let _ = run_as_ann(&[install, apply].concat()).success();
    assert!(node.machine.shell("cat /srv/motd/message").starts_with("Welcome."));
}
