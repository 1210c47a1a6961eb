//! Two runs at the same time. The second one gives up and changes nothing.

use std::process::Stdio;

use runtime_model::report::RunMode;
use testkit::InProcessNode;
use testkit::in_process_node::{Recorder, error_code};

use crate::recovery::lost_run::held_at;
use crate::recovery::support::apply;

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
    let stderr = String::from_utf8_lossy(&second.stderr);
    assert!(
        stderr.contains(&first.id().to_string()),
        "the error must name the process that holds the lock: {stderr}"
    );
    let looking =
        testkit::in_process_node::apply(&node.request("site", RunMode::Noop), &Recorder::default())
            .unwrap_err();
    assert_eq!(error_code(&looking), 75, "a plan must fail while an apply holds the lock");
    assert_eq!(node.exact(), before);
    assert!(first.try_wait().unwrap().is_none(), "the first apply must still be running");
    drop(first.stdin.take());
    assert!(first.wait().unwrap().success());
    assert_eq!(node.read("/srv/a"), "a");
    node.ledger().assert_settled();
    assert_eq!(node.ledger().intents.len(), 1);
}
