//! Two runs at the same time. The second one gives up and changes nothing.

use std::process::Stdio;

use runtime_model::report::RunMode;
use testkit::InProcessNode;
use testkit::in_process_node::{Recorder, error_code};

use crate::recovery::killed_at_random::apply;
use crate::recovery::lost_run::held_at;

const SITE: &str = "resource \"file\" \"a\" {\n  path = \"/srv/a\"\n  content = \"a\"\n}\n";

#[test]
fn concurrent_run_exits_with_75() {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    // The first run pauses when its first intent is on disk, before any change.
    let mut first = held_at(&node, "site", 6);
    let before = node.exact();
    let second = apply(&node, "site").stderr(Stdio::piped()).output().unwrap();
    assert_eq!(second.status.code(), Some(75), "{second:?}");
    let told = String::from_utf8_lossy(&second.stderr);
    assert!(told.contains(&first.id().to_string()), "it says which process has the lock: {told}");
    let looking = testkit::in_process_node::apply(&node.request("site", RunMode::Noop), &Recorder::default()).unwrap_err();
    assert_eq!(error_code(&looking), 75, "who looks while another writes would see half of it");
    assert_eq!(node.exact(), before);
    assert!(first.try_wait().unwrap().is_none(), "the first is still there");
    drop(first.stdin.take());
    assert!(first.wait().unwrap().success());
    assert_eq!(node.read("/srv/a"), "a");
    node.ledger().assert_settled();
    assert_eq!(node.ledger().intents.len(), 1);
}
