//! The attribute `backup`: replaced versions of a file are kept next to it, and the resource
//! claims their names.

use std::fs;

use runtime_model::report::Outcome;
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, of};

fn site(content: &str, more: &str) -> String {
    format!(
        "resource \"file\" \"motd\" {{\n  path    = \"/srv/motd\"\n  content = \"{content}\"\n{more}}}\n"
    )
}

fn names(node: &InProcessNode) -> Vec<String> {
    let entries = fs::read_dir(node.rooted("/srv")).unwrap();
    let mut names: Vec<_> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

#[test]
fn limited_number_of_backups_is_kept() {
    let node = InProcessNode::new();
    for version in 1..=4 {
        node.compile("site", &site(&format!("{version}"), "  backup = 2\n"));
        let report = node.apply("site");
        assert_all(&report, Outcome::Changed);
        if version > 1 {
            let changes = &of(&report, "file.motd").changes;
            assert_eq!(changes[0].reason, "the content differs; the old version is kept");
        }
        assert_all(&node.apply("site"), Outcome::Unchanged);
    }
    assert_eq!(names(&node), ["motd", "motd.~1~", "motd.~2~"]);
    let read = |name: &str| node.read(&format!("/srv/{name}"));
    assert_eq!(
        (read("motd"), read("motd.~1~"), read("motd.~2~")),
        ("4".into(), "3".into(), "2".into())
    );
    node.ledger().assert_settled();
}

#[test]
fn next_run_completes_interrupted_backup() {
    let node = InProcessNode::new();
    node.compile("site", &site("new", "  backup = 1\n"));
    node.write("root/srv/motd", "old");
    node.write("root/srv/motd.~0~", "older");
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(names(&node), ["motd", "motd.~1~"]);
    assert_eq!(node.read("/srv/motd.~1~"), "old");
}

#[test]
fn backup_names_are_claimed() {
    let node = InProcessNode::new();
    let other = "resource \"file\" \"other\" {\n  path = \"/srv/motd.~1~\"\n}\n";
    let error = node.try_compile("both", &(site("x", "  backup = 1\n") + other)).unwrap_err();
    let message = testkit::in_process_node::error_message(&error);
    assert!(message.contains("both manage the path"), "{message}");
    node.compile("site", &site("x", "  backup = 1\n"));
    let _ = node.apply("site");
    node.compile("other", other);
    assert_eq!(testkit::in_process_node::error_code(&node.try_apply("other").unwrap_err()), 4);
}

#[test]
fn sensitive_content_has_no_backup() {
    let node = InProcessNode::new();
    let variable = "variable \"token\" {\n  type      = string\n  sensitive = true\n  default   = \"hunter2\"\n}\n";
    node.compile("site", &(variable.to_owned() + &site("${var.token}", "  backup = 1\n")));
    node.write("root/srv/motd", "an older secret");
    let report = node.apply("site");
    assert_all(&report, Outcome::Changed);
    let changes = &of(&report, "file.motd").changes;
    assert_eq!(
        changes[0].reason,
        "the content differs; the old version is not kept, because it may be sensitive"
    );
    assert_eq!((names(&node), node.read("/srv/motd")), (vec!["motd".to_owned()], "hunter2".into()));
}
