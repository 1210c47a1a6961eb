//! Runs that a node refuses: older releases, those for other nodes, those that change the program's
//! own files, and those without the policy of earlier runs. Also state that was restored or moved.

use insta::assert_snapshot;
use testkit::{CommandOutput, TestNode};

use crate::cli::node;

fn manifest(header: &str) -> String {
    format!("manifest {{\n  {header}\n}}\nresource \"file\" \"a\" {{\n  path = \"/a\"\n}}\n")
}

#[test]
fn older_serial_is_refused() {
    let node = node();
    let run = |serial: u32, more: &[&str]| -> CommandOutput {
        node.write("site.hcl", manifest(&format!("serial = {serial}")));
        node.run(&[&["apply", "site.hcl"], more].concat())
    };
    run(9, &[]).success();
    assert_snapshot!(run(1, &[]), @"
    exit 4
    --- stderr
    refused: `site` has the serial 1, but this node has already accepted 9
    hint: to go back to the older release, pass `--allow-older`
    ");
    run(1, &["--allow-older"]).success();
    run(1, &[]).success();
}

#[test]
fn other_audience_is_refused() {
    let node = node();
    node.write("root/etc/hostname", "db1\n");
    node.write("site.hcl", manifest("audience = [\"web1\"]"));
    assert_snapshot!(node.run(&["apply", "site.hcl"]), @"
    exit 4
    --- stderr
    refused: the manifest is for `web1`, and this node is `db1`
    hint: add a name of this node to `audience` in the `manifest` block
    ");
    node.write("site.hcl", manifest("audience = [\"web1\", \"db1\"]"));
    node.run(&["apply", "site.hcl"]).success();
}

#[test]
fn image_cannot_get_planted_policy() {
    let node = node();
    for path in [
        "/etc/runtime/policy.hcl",
        "/etc/runtime/facts.d/x",
        "/var/cache/runtime/x",
        "/var/lib/runtime/state.db",
    ] {
        let file = format!(
            "resource \"file\" \"a\" {{\n  path = \"{path}\"\n  parents = true\n  content = \"x\"\n}}\n"
        );
        node.write("site.hcl", file);
        let output = node.run(&["apply", "site.hcl"]);
        assert!(output.to_string().contains("no policy can allow"), "{path}: {output}");
    }
}

/// Replaces the directory `to` with a copy of `from`.
fn copy(node: &TestNode, from: &str, to: &str) {
    let _ = std::fs::remove_dir_all(node.path(to));
    let copied =
        std::process::Command::new("cp").arg("-a").arg(node.path(from)).arg(node.path(to)).status();
    assert!(copied.unwrap().success());
}

#[test]
fn restored_state_is_reported() {
    let node = node();
    node.write("site.hcl", manifest(""));
    node.run(&["apply", "site.hcl"]).success();
    copy(&node, "state", "backup");
    node.run(&["apply", "site.hcl"]).success();
    copy(&node, "backup", "state");
    let output = node.run(&["plan", "site.hcl"]).to_string();
    assert!(output.contains("the state is older than the last run"), "{output}");
    node.run(&["apply", "site.hcl"]).success();
    assert!(!node.run(&["plan", "site.hcl"]).to_string().contains("older than"));
}

#[test]
fn state_in_image_moves_with_it() {
    let node = node();
    node.write("site.hcl", manifest(""));
    for image in ["first", "second"] {
        std::fs::create_dir_all(node.path("first/etc")).unwrap();
        let (root, state) = (node.path(image), node.path(image).join("var/lib/runtime"));
        let id = if image == "first" { "a" } else { "b" };
        std::fs::write(root.join("etc/machine-id"), id.repeat(32)).unwrap();
        let arguments = [
            "apply",
            "site.hcl",
            "--root",
            root.to_str().unwrap(),
            "--state-dir",
            state.to_str().unwrap(),
        ];
        let output = node.run(&arguments).to_string();
        assert_eq!(
            output.contains("the state was copied from another machine"),
            image == "second",
            "{output}"
        );
        assert!(output.starts_with("exit 0"), "{output}");
        if image == "first" {
            copy(&node, "first", "second");
        }
    }
}
