//! Changes by others are detected, reported as drift, and repaired.

use std::fs;

use runtime_model::report::{Action, Outcome};
use testkit::InProcessNode;
use testkit::in_process_node::{exit_code, of};

const SITE: &str = r#"
variable "word" {
  type    = string
  default = "one"
}

resource "file" "a" {
  path    = "/srv/a"
  content = "${var.word}\n"
  mode    = "0644"
}
"#;

#[test]
fn drift_is_reported_and_repaired() {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    let first = node.apply("site");
    assert!(!of(&first, "file.a").drift, "a resource that never converged must not count as drift");
    node.write("root/srv/a", "edited by hand\n");
    let plan = node.noop("site");
    let found = of(&plan, "file.a");
    assert_eq!(
        (found.outcome, found.drift, exit_code(&plan, true)),
        (Outcome::WouldChange, true, 2)
    );
    let report = node.apply("site");
    let repaired = of(&report, "file.a");
    assert_eq!(
        (repaired.outcome, repaired.drift, report.summary().drifted),
        (Outcome::Changed, true, 1)
    );
    assert_eq!(
        repaired.changes.iter().map(|change| change.attribute.as_str()).collect::<Vec<_>>(),
        ["content"]
    );
    assert_eq!(node.read("/srv/a"), "one\n");
    assert!(!of(&node.noop("site"), "file.a").drift);
}

#[test]
fn removed_object_is_recreated() {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    let _ = node.apply("site");
    fs::remove_file(node.rooted("/srv/a")).unwrap();
    let report = node.apply("site");
    let created = of(&report, "file.a");
    assert_eq!(
        (created.outcome, created.action, created.drift),
        (Outcome::Changed, Action::Create, true)
    );
}

#[test]
fn new_manifest_version_is_not_drift() {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    let _ = node.apply("site");
    node.compile("site", &SITE.replace("\"one\"", "\"two\""));
    let report = node.apply("site");
    let changed = of(&report, "file.a");
    assert_eq!((changed.outcome, changed.drift), (Outcome::Changed, false));
    assert_eq!(node.read("/srv/a"), "two\n");
}

#[test]
fn initially_correct_object_can_drift() {
    let node = InProcessNode::new();
    node.write("root/srv/a", "one\n");
    node.compile("site", SITE);
    assert_eq!(of(&node.apply("site"), "file.a").outcome, Outcome::Unchanged);
    node.write("root/srv/a", "edited\n");
    assert!(of(&node.apply("site"), "file.a").drift);
}
