//! Claims that depend on the state of the node are determined again before each change. They are
//! acquired if nobody else holds them.

use std::fs;
use std::sync::Arc;

use runtime_model::report::{Outcome, Report, ReportedPhase, RunMode};
use runtime_state::journal::{CommitPhase, IntentEvent, JournalEvent};
use testkit::in_process_node::{Recorder, of};
use testkit::{InProcessNode, guests};

/// `file.moved` gives `refreshable.b` a claim on `/srv/b.also`, after the resolution of claims.
const MOVED: &str = r#"
resource "file" "moved" {
  path    = "/srv/b.moved"
  content = "x"
}

resource "refreshable" "b" {
  path = "/srv/b"
  meta { require = [file.moved] }
}
"#;

/// Manifest that claims `/srv/b.also`.
const HOLDER: &str =
    "resource \"file\" \"also\" {\n  path = \"/srv/b.also\"\n  content = \"x\"\n}\n";

fn node(manifest: &str) -> InProcessNode {
    let node = InProcessNode::new()
        .with_module("refreshable", guests::REFRESHABLE)
        .allowing("refreshable");
    node.compile("site", manifest);
    node
}

/// Checks that `refreshable.b` was refused because of `holder`, before any change for it.
#[track_caller]
fn assert_refused(node: &InProcessNode, report: &Report, holder: &str) {
    let it = of(report, "refreshable.b");
    let failure =
        it.failure.as_ref().unwrap_or_else(|| panic!("the resource must be refused: {it:?}"));
    assert_eq!((it.outcome, failure.phase), (Outcome::Refused, ReportedPhase::Inspect));
    assert_eq!(
        failure.message,
        format!(
            "`refreshable.b` of `site` cannot claim path `/srv/b.also`: already claimed by {holder}"
        )
    );
    assert!(
        node.ledger().intents.iter().all(|intent| intent.resource != "refreshable.b"),
        "a refused resource must have no intent"
    );
    assert_ne!(node.ledger().claims_of("site").get("/srv/b.also"), Some(&"refreshable.b"));
}

#[test]
fn late_claim_is_acquired() {
    let node = node(MOVED);
    let report = node.apply("site");
    assert_eq!(of(&report, "refreshable.b").outcome, Outcome::Changed);
    assert_eq!(node.ledger().claims_of("site")["/srv/b.also"], "refreshable.b");
    assert_eq!(of(&node.apply("site"), "refreshable.b").outcome, Outcome::Unchanged);
}

#[test]
fn late_claim_respects_other_owner() {
    let node = node(MOVED);
    node.compile("other", HOLDER);
    let _ = node.apply("other");
    assert_refused(&node, &node.apply("site"), "`file.also` of `other`");
    assert!(!node.rooted("/srv/b").exists());
}

#[test]
fn late_claim_respects_same_catalog() {
    let node = node(&format!("{MOVED}{HOLDER}"));
    assert_refused(&node, &node.apply("site"), "`file.also` of `site`");
}

#[test]
fn claim_is_acquired_before_shared_action() {
    let node = node(
        "resource \"refreshable\" \"a\" { path = \"/srv/a\" }\nresource \"refreshable\" \"b\" { path = \"/srv/b\" }\n",
    );
    node.compile("other", HOLDER);
    let _ = node.apply("other");
    node.write("root/srv/a.reload", "");
    node.write("root/srv/b.reload", "");
    let moved = node.rooted("/srv/b.moved");
    let watch: runtime_state::journal::JournalObserver = Arc::new(move |moment, entry| {
        let is_first = entry.resource.as_ref().is_some_and(|id| id.to_string() == "refreshable.a");
        if moment == CommitPhase::AfterDurable
            && is_first
            && entry.event == JournalEvent::Intent(IntentEvent::Intended)
        {
            fs::write(&moved, "").unwrap();
        }
    });
    let mut request = node.request("site", RunMode::Apply);
    request.walk.parallelism = 1;
    let report = runtime_node::apply(&request, &Recorder::default(), Some(watch)).unwrap();
    assert_refused(&node, &report, "`file.also` of `other`");
}
