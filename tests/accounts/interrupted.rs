//! Runs killed at each journal entry, and the recovery by the next run.

use std::sync::{Arc, Mutex};

use runtime_model::report::{Outcome, RunMode};
use runtime_state::journal::CommitPhase;
use testkit::InProcessNode;
use testkit::in_process_node::{Recorder, assert_all};

use crate::accounts::lost_run::{at_each_moment, killed_at};
use crate::accounts::node::{node, sorted_account_files};

const SITE: &str = r#"
resource "group" "www" {
  name = "www"
  gid  = 813
}

resource "user" "web" {
  name        = "web"
  uid         = 812
  group       = "www"
  home        = "/srv/web"
  manage_home = true
}

resource "user" "bob" {
  name   = "bob"
  shell  = "/bin/false"
  groups = ["adm"]
}
"#;

/// Applies the manifest without interruption. Returns every journal event, once before and once
/// after it is on disk, and the resulting account files.
fn whole_run() -> (Vec<String>, Vec<Vec<String>>) {
    let node = node();
    node.compile("site", SITE);
    let moments = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&moments);
    let watch = at_each_moment(move |_, moment, entry| {
        let when = if moment == CommitPhase::BeforeDurable { "before" } else { "after" };
        noted.lock().unwrap().push(format!("{when} {}", entry.event.as_str()));
    });
    let mut request = node.request("site", RunMode::Apply);
    request.walk.parallelism = 1;
    let _ = runtime_node::apply(&request, &Recorder::default(), Some(watch)).unwrap();
    let moments = moments.lock().unwrap().clone();
    (moments, sorted_account_files(&node))
}

#[test]
fn next_run_converges_after_kill() {
    let (moments, files) = whole_run();
    assert!(
        moments.len() >= 2 * 3 * 2,
        "three resources have an intent and a settlement each: {moments:?}"
    );
    for (index, moment) in moments.iter().enumerate() {
        let node: InProcessNode = node();
        node.compile("site", SITE);
        killed_at(&node, "site", index + 1);
        let report = node.apply("site");
        assert!(
            report
                .resources
                .iter()
                .all(|resource| matches!(resource.outcome, Outcome::Changed | Outcome::Unchanged)),
            "{moment}: {report:?}"
        );
        node.ledger().assert_settled();
        assert_eq!(sorted_account_files(&node), files, "{moment}");
        assert!(node.rooted("/srv/web/.profile").exists(), "{moment}");
        assert_all(&node.apply("site"), Outcome::Unchanged);
    }
}
