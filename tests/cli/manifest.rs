//! `plan` and `apply` with a manifest, which they compile for this node.

use std::process::Command;

use insta::assert_snapshot;

use crate::cli::node;

const SITE: &str = r#"
variable "greeting" {
  type    = string
  default = "hello"
}

resource "file" "host" {
  path    = "/srv/${facts.hostname}"
  content = "${var.greeting}\n"
}
"#;

#[test]
fn path_can_depend_on_facts() {
    let node = node();
    node.write("root/srv/.keep", "");
    node.write("root/etc/hostname", "db1\n");
    node.write("site.hcl", SITE);
    let before = std::fs::read_dir(node.path("")).unwrap().count();
    let apply = ["apply", "site.hcl", "--var", "greeting=hi", "--detailed-exitcode"];
    let _ = node.run(&["plan", "site.hcl", "--detailed-exitcode"]).exits_with(2);
    let _ = node.run(&apply).exits_with(2);
    let _ = node.run(&apply).exits_with(0);
    assert_eq!(std::fs::read_to_string(node.path("root/srv/db1")).unwrap(), "hi\n");
    assert!(
        std::fs::read_dir(node.path("")).unwrap().count() <= before + 1,
        "the run must not leave a bundle"
    );
    node.write("root/etc/hostname", "db2\n");
    let _ = node.run(&apply).exits_with(2);
    assert_eq!(std::fs::read_to_string(node.path("root/srv/db2")).unwrap(), "hi\n");
}

#[test]
fn invalid_manifest_changes_nothing() {
    let node = node();
    node.write("site.hcl", "resource \"file\" \"a\" {\n  path = \"srv\"\n}\n");
    assert_snapshot!(node.run(&["apply", "site.hcl"]).exits_with(65), @r#"
    exit 65
    --- stderr
    error: the path is not absolute
     --> site.hcl:2:10
      |
    2 |   path = "srv"
      |          ^^^^^
      |
      = help: start the path with `/`
    "#);
    node.write("site.hcl", SITE);
    node.run(&["compile", "site.hcl", "-o", "site.wasm.tar"]).exits_with(65);
}

#[test]
fn bundle_rejects_manifest_options() {
    assert_snapshot!(node().run(&["plan", "site.wasm.tar", "--var", "a=b"]).exits_with(64), @"
    exit 64
    --- stderr
    usage error: options for manifests cannot be used with the bundle `site.wasm.tar`
    hint: remove options such as `--var` and `--module`, or name a manifest that ends in `.hcl`
    ");
}

mod root {
    use super::*;

    #[test]
    #[ignore = "needs age"]
    fn encrypted_variables_are_sensitive() {
        let node = node();
        node.write("root/srv/.keep", "");
        node.write("site.hcl", SITE);
        node.write("secrets.hcl", "greeting = \"correct-horse\"\n");
        let tool = |words: &[&str]| {
            let output = Command::new(words[0])
                .args(&words[1..])
                .current_dir(node.path(""))
                .output()
                .unwrap();
            assert!(
                output.status.success(),
                "{words:?}: {}",
                String::from_utf8_lossy(&output.stderr)
            );
            String::from_utf8(output.stdout).unwrap()
        };
        tool(&["age-keygen", "-o", "keys.txt"]);
        let recipient = tool(&["age-keygen", "-y", "keys.txt"]);
        tool(&["age", "-r", recipient.trim(), "-o", "secrets.hcl.age", "secrets.hcl"]);
        let run = |command: &str, keys: &str| {
            let mut run = node.command(&[command, "site.hcl", "--var-file", "secrets.hcl.age"]);
            let output = run.env("SOPS_AGE_KEY_FILE", node.path(keys)).output().unwrap();
            (
                output.status.code(),
                format!(
                    "{}{}",
                    String::from_utf8_lossy(&output.stdout),
                    String::from_utf8_lossy(&output.stderr)
                ),
            )
        };
        let (code, plan) = run("plan", "keys.txt");
        assert!(
            code == Some(0)
                && plan.contains("sensitive, not shown")
                && !plan.contains("correct-horse"),
            "{plan}"
        );
        let (code, lost) = run("apply", "secrets.hcl");
        assert!(
            code == Some(65) && lost.contains("cannot decrypt `secrets.hcl.age` with `age`"),
            "{lost}"
        );
        assert!(!lost.contains("correct-horse"), "{lost}");
    }
}
