//! Runs killed at each journal entry between a change and the refresh that it causes. The refresh
//! is never lost.

use std::fs;
use std::sync::{Arc, Mutex};

use runtime_model::report::{Outcome, RunMode};
use runtime_state::journal::CommitPhase;
use testkit::in_process_node::{Recorder, assert_all};
use testkit::{InProcessNode, guests};

use crate::recovery::lost_run::{at_each_moment, killed_at};

fn site(content: &str) -> String {
    format!(
        "resource \"file\" \"conf\" {{\n  path = \"/srv/conf\"\n  content = \"{content}\\n\"\n}}\n\
         resource \"refreshable\" \"it\" {{\n  path = \"/srv/refreshable\"\n  meta {{ subscribe = [file.conf] }}\n}}\n"
    )
}

/// Returns a converged node with a `refreshable` resource, and a bundle that changes the file it
/// subscribes to.
fn about_to_refresh() -> InProcessNode {
    let node = InProcessNode::new()
        .with_module("refreshable", guests::REFRESHABLE)
        .allowing("refreshable");
    node.compile("site", &site("one"));
    assert_all(&node.apply("site"), Outcome::Changed);
    node.compile("site", &site("two"));
    node
}

fn refreshes(node: &InProcessNode) -> usize {
    fs::read_to_string(node.rooted("/srv/refreshable.refreshes"))
        .map_or(0, |text| text.lines().count())
}

fn moments() -> Vec<String> {
    let node = about_to_refresh();
    let moments = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&moments);
    let watch = at_each_moment(move |_, moment, entry| {
        let when = if moment == CommitPhase::BeforeDurable { "before" } else { "after" };
        let resource = entry.resource.as_ref().map_or(String::new(), |id| format!(" {id}"));
        noted.lock().unwrap().push(format!("{when} {}{resource}", entry.event.as_str()));
    });
    let mut request = node.request("site", RunMode::Apply);
    request.walk.parallelism = 1;
    let _ = runtime_node::apply(&request, &Recorder::default(), Some(watch)).unwrap();
    assert_eq!(refreshes(&node), 1);
    moments.lock().unwrap().clone()
}

#[test]
fn killed_run_never_loses_refresh() {
    let moments = moments();
    for (index, moment) in moments.iter().enumerate() {
        let node = about_to_refresh();
        killed_at(&node, "site", index + 1);
        let _ = node.apply("site");
        // A run killed between the refresh and its journal entry repeats the refresh.
        let at_most = if moment == "before done refreshable.it" { 2 } else { 1 };
        assert!((1..=at_most).contains(&refreshes(&node)), "{moment}: {} times", refreshes(&node));
        let ledger = node.ledger();
        ledger.assert_settled();
        assert!(
            !ledger
                .obligations
                .iter()
                .any(|line| line.ends_with("owed") || line.ends_with("pending")),
            "{moment}: {ledger:?}"
        );
        let before = refreshes(&node);
        assert_all(&node.apply("site"), Outcome::Unchanged);
        assert_eq!(refreshes(&node), before, "{moment}: a completed refresh must not be repeated");
    }
}
