//! Shared actions that run before a change. One execution serves all requests, has its own intent,
//! and is followed by a new check.

use std::fs;
use std::sync::{Arc, Mutex};

use runtime_model::report::{Outcome, Report, RunMode};
use runtime_state::journal::{CommitPhase, IntentEvent, JournalEvent};
use testkit::in_process_node::{Recorder, assert_all, of};
use testkit::{InProcessNode, guests};

/// Two resources that request the action as long as their `.reload` files exist.
const SITE: &str = r#"
resource "refreshable" "a" { path = "/srv/a" }
resource "refreshable" "b" { path = "/srv/b" }
"#;

fn node() -> InProcessNode {
    let node = InProcessNode::new()
        .with_module("refreshable", guests::REFRESHABLE)
        .allowing("refreshable");
    node.write("root/srv/a.reload", "");
    node.write("root/srv/b.reload", "");
    node.compile("site", SITE);
    node
}

/// Applies the bundle. Removes the `.reload` files once the first intent is on disk, as if the
/// action had done so.
fn apply(node: &InProcessNode, parallelism: usize) -> (Report, Vec<String>) {
    let noted = Arc::new(Mutex::new(Vec::new()));
    let (files, into) =
        ([node.rooted("/srv/a.reload"), node.rooted("/srv/b.reload")], Arc::clone(&noted));
    let watch: runtime_state::journal::JournalObserver = Arc::new(move |moment, entry| {
        if let (CommitPhase::AfterDurable, JournalEvent::Intent(event), Some(id)) =
            (moment, entry.event, &entry.resource)
        {
            into.lock().unwrap().push(format!("{} {id}", event.as_str()));
            if event == IntentEvent::Intended {
                files.iter().for_each(|file| drop(fs::remove_file(file)));
            }
        }
    });
    let mut request = node.request("site", RunMode::Apply);
    request.walk.parallelism = parallelism;
    let report = runtime_node::apply(&request, &Recorder::default(), Some(watch)).unwrap();
    let noted = noted.lock().unwrap().clone();
    (report, noted)
}

#[test]
fn shared_action_runs_before_change() {
    let node = node();
    let plan = node.noop("site");
    assert_all(&plan, Outcome::WouldChange);
    assert_eq!(of(&plan, "refreshable.a").prerequisites, ["refreshable.reload.v1"]);
    let (report, entries) = apply(&node, 1);
    assert_all(&report, Outcome::Changed);
    assert_eq!(of(&report, "refreshable.a").prerequisites, ["refreshable.reload.v1"]);
    assert_eq!(of(&report, "refreshable.a").log, ["reloaded".to_owned().into()]);
    assert_eq!(of(&report, "refreshable.b").prerequisites, [""; 0], "its own check came later");
    let own: Vec<&String> =
        entries.iter().filter(|entry| entry.ends_with("refreshable.a")).collect();
    assert_eq!(
        own,
        [
            "intended refreshable.a",
            "done refreshable.a",
            "intended refreshable.a",
            "done refreshable.a"
        ],
        "the action has an intent of its own"
    );
    node.ledger().assert_settled();
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn ineffective_action_is_not_repeated() {
    let node = node();
    let report = node.apply("site");
    for id in ["refreshable.a", "refreshable.b"] {
        let failure = of(&report, id).failure.as_ref().unwrap();
        assert_eq!(
            failure.message,
            "the module requested the shared action `refreshable.reload.v1`, which has already run for this resource"
        );
    }
    node.ledger().assert_settled();
    assert!(!node.rooted("/srv/a").exists(), "nothing was changed");
}

#[test]
fn shared_action_alone_is_no_change() {
    let node = node();
    let _ = apply(&node, 1);
    node.write("root/srv/a.reload", "");
    let site = format!(
        "{SITE}resource \"refreshable\" \"c\" {{\n  path = \"/srv/c\"\n  meta {{ subscribe = [refreshable.a] }}\n}}\n"
    );
    node.compile("site", &site);
    let (report, _) = apply(&node, 1);
    assert_eq!(of(&report, "refreshable.a").outcome, Outcome::Unchanged);
    assert!(of(&report, "refreshable.a").changes.is_empty());
    assert_eq!(node.ledger().obligations, [""; 0], "a shared action changes no object");
}
