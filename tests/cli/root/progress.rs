//! The progress bar on a terminal. It names the active resources, and disappears before the
//! report.

use std::process::Command;

use testkit::TestNode;

use crate::cli::node;

const SLOW: &str = r#"
resource "exec" "slow" {
  command = ["/bin/sleep", "1"]
  always  = true
}
"#;

fn slow() -> TestNode {
    let node = node();
    let busybox = std::fs::read("/bin/busybox")
        .expect("this test needs a static busybox: Debian's package `busybox-static`");
    node.write("root/bin/sleep", busybox);
    std::fs::set_permissions(
        node.root().join("bin/sleep"),
        std::os::unix::fs::PermissionsExt::from_mode(0o755),
    )
    .unwrap();
    node.write("site.hcl", SLOW);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).success();
    node
}

/// Runs a command on a terminal and returns its output.
fn at_terminal(node: &TestNode, arguments: &[&str]) -> String {
    let command = node.command(arguments);
    let words: Vec<String> = std::iter::once(command.get_program())
        .chain(command.get_args())
        .map(|word| format!("'{}'", word.display()))
        .collect();
    let mut script = Command::new("script");
    script.args(["--quiet", "--return", "--command", &words.join(" "), "/dev/null"]).env_clear();
    script.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    script.env("TERM", "xterm").env("PATH", "/usr/bin:/bin").current_dir(node.path("."));
    let output = script.output().expect("this test needs `script`: Debian's package `bsdutils`");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs root"]
fn progress_bar_names_active_resource() {
    let node = slow();
    let output = at_terminal(&node, &["apply", "site.wasm.tar"]);
    assert!(
        output.contains("apply [") && output.contains("0/1") && output.contains("exec.slow"),
        "{output:?}"
    );
    let report = output.rfind("apply of ").unwrap();
    assert!(!output[report..].contains("apply ["), "the bar is gone before the report: {output:?}");
}

#[test]
#[ignore = "needs root"]
fn files_and_json_have_no_progress() {
    let node = slow();
    let output = node.run(&["apply", "site.wasm.tar"]).success();
    assert_eq!(output.stderr, "");
    let output_text = at_terminal(&node, &["apply", "site.wasm.tar", "--json"]);
    assert!(!output_text.contains("apply [") && !output_text.contains('\u{1b}'), "{output_text:?}");
}
