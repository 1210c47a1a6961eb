//! Runs killed while they change a resource that had waited for the outputs of another.

use runtime_model::report::{Outcome, RunMode};
use testkit::in_process_node::{assert_all, of};
use testkit::{InProcessNode, guests};

use crate::recovery::lost_run::killed_at;

const SITE: &str = r#"
resource "hostile" "it" {
  path  = "/srv/it"
  other = "/srv/other"
}

resource "file" "reader" {
  path    = "/srv/reader"
  content = "${facts.hostname}: ${hostile.it.stamp}\n"
}
"#;

/// Returns a node on which only `file.reader` differs. A run was killed right after its intent.
fn lost() -> InProcessNode {
    let mut node = InProcessNode::new().with_module("hostile", guests::HOSTILE);
    node.compile("site", SITE);
    node.allow_suggested_rule("site");
    let _ = node.apply("site");
    std::fs::remove_file(node.rooted("/srv/reader")).unwrap();
    for moment in 1..20 {
        killed_at(&node, "site", moment);
        if node.ledger().open().iter().any(|intent| intent.resource == "file.reader") {
            return node;
        }
    }
    panic!("the resource never recorded an intent: {:?}", node.ledger());
}

#[test]
fn next_run_settles_deferred_resource() {
    let node = lost();
    assert_eq!(of(&node.noop("site"), "file.reader").outcome, Outcome::Unresolved);
    let report = node.apply("site");
    assert!(
        matches!(of(&report, "file.reader").outcome, Outcome::Changed | Outcome::Unchanged),
        "{report:?}"
    );
    assert_eq!(node.read("/srv/reader"), "db1: written by the hostile guest\n");
    node.ledger().assert_settled();
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn recover_settles_deferred_resource_without_bundle() {
    let node = lost();
    let mut request = node.request("site", RunMode::Apply);
    request.bundle = None;
    let recovery = runtime_node::recover(&request, &[]).unwrap();
    assert_eq!(
        recovery.recovered.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["file.reader"]
    );
    node.ledger().assert_settled();
}
