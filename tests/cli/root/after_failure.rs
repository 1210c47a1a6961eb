//! The run after a failed one compares the node with the manifest again, and continues.

use testkit::{Ledger, TestNode};

use crate::cli::root::programs::{apply, assert_contains, compile, compiled};

const FAILS: &str = r#"
resource "exec" "it" {
  shell   = "touch /srv/half; test -e /srv/mended && touch /srv/done"
  creates = "/srv/done"
}
"#;

const PAGE: &str = "resource \"file\" \"page\" {\n  path    = \"/srv/page\"\n  content = \"\"\n}\n";

/// Returns a node on which the command failed after a change.
fn failed() -> TestNode {
    let node = compiled(FAILS);
    apply(&node).exits_with(1);
    assert!(node.root().join("srv/half").exists());
    node
}

#[test]
#[ignore = "needs root"]
fn plan_shows_changes_after_failure() {
    let node = failed();
    let plan = node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]).exits_with(2);
    assert_contains(&plan, "exec.it will be updated");
    node.write("root/srv/mended", "");
    apply(&node).success();
    Ledger::read(&node.state_dir()).assert_settled();
    node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]).success();
}

#[test]
#[ignore = "needs root"]
fn failed_resource_can_be_removed() {
    let node = failed();
    compile(&node, PAGE);
    node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]).exits_with(2);
    node.run(&["apply", "site.wasm.tar", "--detailed-exitcode"]).exits_with(2);
    node.run(&["apply", "site.wasm.tar", "--detailed-exitcode"]).success();
    Ledger::read(&node.state_dir()).assert_settled();
}

#[test]
#[ignore = "needs root"]
fn failed_resource_can_be_renamed() {
    let node = failed();
    compile(&node, &FAILS.replace("\"it\"", "\"renamed\""));
    let plan = node.run(&["plan", "site.wasm.tar", "--detailed-exitcode"]).exits_with(2);
    assert_contains(&plan, "exec.renamed will be updated");
}

#[test]
#[ignore = "needs root"]
fn release_settles_failed_change() {
    let node = failed();
    node.run(&["disown", "site"]).success();
    Ledger::read(&node.state_dir()).assert_settled();
    assert_contains(&node.run(&["recover"]).success(), "recover: 0 recovered, 0 unresolved");
}

#[test]
#[ignore = "needs root"]
fn removal_takes_only_edits_of_copied_files_for_changes() {
    let node = crate::cli::node();
    node.write("public/index.html", "page");
    let apply = |path: &str| {
        let tree =
            format!("resource \"tree\" \"a\" {{\n path = {path:?}\n source = \"public\"\n}}\n");
        node.write(
            "site.hcl",
            format!("manifest {{\n name = \"site\"\n removed = \"delete\"\n}}\n{tree}"),
        );
        node.run(&["apply", "site.hcl"])
    };
    let _ = ["/etc/one", "/etc/two"].map(|path| apply(path).success());
    let _ = node.run(&["undo", "--root", "root", "--state-dir", "state"]).success();
    let _ = apply("/etc/three").success();
    assert!(!node.path("root/etc/one/index.html").exists());

    node.write("root/etc/three/index.html", "edit");
    let _ = apply("/etc/four").exits_with(3);
    assert_eq!(node.read("root/etc/three/index.html"), "edit");
}

#[test]
#[ignore = "needs root"]
fn undo_keeps_old_object_deletable() {
    let node = compiled(PAGE);
    node.write("root/srv/shared", "");
    let apply_block = |name: &str, more: &str, others: &str| {
        let attributes = format!("path = \"/srv/shared\"\nname = \"{name}\"\ncontent = \"x\"");
        let meta = format!("meta {{\nremoved = \"delete\"\n{more}\n}}");
        compile(&node, &format!("resource \"block\" \"a\" {{\n{attributes}\n{meta}\n}}\n{others}"));
        apply(&node)
    };
    let failing = PAGE.replace("/srv/", "/missing/");
    apply_block("one", "", "").success();
    apply_block("two", "", &failing).exits_with(1);
    apply_block("three", "require = [file.page]", &failing).exits_with(1);
    node.run(&["undo"]).success();

    apply_block("three", "", "").success();

    assert_eq!(node.read("root/srv/shared"), "# BEGIN three\nx\n# END three\n");
}
