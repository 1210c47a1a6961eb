//! Runs killed at each journal entry, before and after the entry is on disk.

use std::sync::{Arc, Mutex};

use runtime_model::report::{Outcome, RunMode};
use runtime_state::journal::CommitPhase;
use testkit::in_process_node::{Recorder, assert_all, exit_code};
use testkit::{InProcessNode, Tree, guests};

use crate::recovery::lost_run::{at_each_moment, killed_at};

/// Resources of each kind: created, changed, a link, removed, a directory that contains a file,
/// and one that is already correct.
const SITE: &str = r#"
resource "file" "directory" {
  path   = "/srv/directory"
  ensure = "directory"
  mode   = "0750"
}

resource "file" "made" {
  path    = "${file.directory.path}/made"
  content = "made\n"
  mode    = "0640"
}

resource "file" "changed" {
  path    = "/srv/changed"
  content = "new\n"
}

resource "file" "link" {
  path   = "/srv/link"
  ensure = "symlink"
  target = "changed"
}

resource "file" "gone" {
  path   = "/srv/gone"
  ensure = "absent"
}

resource "file" "right" {
  path    = "/srv/right"
  content = "right\n"
}
"#;

/// Number of resources that need a change.
const CHANGES: usize = 5;

fn node() -> InProcessNode {
    let node = InProcessNode::new();
    node.write("root/srv/changed", "old\n");
    node.write("root/srv/gone", "gone\n");
    node.write("root/srv/right", "right\n");
    node
}

/// Result of an uninterrupted run: every journal moment, and the resulting files.
struct UninterruptedRun {
    moments: Vec<String>,
    state: Tree,
}

fn whole_run() -> UninterruptedRun {
    let node = node();
    node.compile("site", SITE);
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
    let moments = moments.lock().unwrap().clone();
    UninterruptedRun { moments, state: node.state() }
}

/// Checks the files, intents and claims after a run that was not interrupted.
fn check(node: &InProcessNode, whole: &UninterruptedRun, moment: &str) {
    let state = node.state();
    assert!(
        state.differences(&whole.state).is_empty(),
        "{moment}: {:?}",
        state.differences(&whole.state)
    );
    assert!(state.staged().is_empty(), "{moment}: {:?}", state.staged());
    let ledger = node.ledger();
    ledger.assert_settled();
    assert_eq!(ledger.claims_of("site").len(), CHANGES + 1, "{moment}: {:?}", ledger.claims);
    assert_eq!(ledger.endings.last(), Some(&Some("converged".to_owned())), "{moment}");
}

#[test]
fn next_run_converges_after_kill() {
    let whole = whole_run();
    let expected = 2 * (["run_began", "admitted", "reported", "run_ended"].len() + 2 * CHANGES);
    assert_eq!(whole.moments.len(), expected, "each event has two moments: {:?}", whole.moments);
    let nodes = node();
    nodes.compile("site", SITE);
    for (index, moment) in whole.moments.iter().enumerate() {
        let node = node();
        std::fs::copy(nodes.bundle("site"), node.bundle("site")).unwrap();
        killed_at(&node, "site", index + 1);
        let plan = node.noop("site");
        let open = !node.ledger().open().is_empty();
        assert_eq!(exit_code(&plan, false), if open { 5 } else { 0 }, "{moment}: {plan:?}");
        let report = node.apply("site");
        assert!(
            report
                .resources
                .iter()
                .all(|r| matches!(r.outcome, Outcome::Changed | Outcome::Unchanged)),
            "{moment}: {report:?}"
        );
        check(&node, &whole, moment);
        let before = node.exact();
        assert_all(&node.apply("site"), Outcome::Unchanged);
        assert_eq!(node.exact(), before, "{moment}: the run after that finds nothing to do");
    }
}

#[test]
fn killed_recovery_converges_later() {
    let whole = whole_run();
    let changed =
        whole.moments.iter().position(|moment| moment == "after intended file.changed").unwrap()
            + 1;
    // The second run recovers the open intent. It is killed at each moment of the recovery, and
    // once when it changes a resource again.
    for second in 1..=6 {
        let node = node();
        node.compile("site", SITE);
        killed_at(&node, "site", changed);
        killed_at(&node, "site", second);
        let _ = node.apply("site");
        check(&node, &whole, &format!("moment {second} of the second run"));
    }
}

#[test]
fn killed_deletion_is_completed() {
    let file =
        |name: &str| format!("resource \"file\" \"{name}\" {{\n  path = \"/srv/{name}\"\n}}\n");
    let site = |names: &[&str]| {
        "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\n".to_owned()
            + &names.iter().map(|name| file(name)).collect::<String>()
    };
    let node = InProcessNode::new();
    let events = ["run_began", "admitted", "intended", "done", "reported", "run_ended"];
    for moment in 1..=2 * events.len() {
        node.compile("site", &site(&["a", "b", "gone"]));
        let _ = node.apply("site");
        assert!(node.rooted("/srv/gone").exists());
        node.compile("site", &site(&["a", "b"]));
        killed_at(&node, "site", moment);
        let _ = node.apply("site");
        assert!(
            !node.rooted("/srv/gone").exists() && node.rooted("/srv/a").exists(),
            "moment {moment}"
        );
        let ledger = node.ledger();
        ledger.assert_settled();
        assert_eq!(ledger.claims_of("site").len(), 2, "moment {moment}: {:?}", ledger.claims);
        assert_eq!(node.apply("site").resources.len(), 2, "moment {moment}");
    }
}

#[test]
fn killed_replacement_leaves_one_object() {
    let site = |volumes: &[(&str, &str)]| {
        let volume = |(name, filesystem): &(&str, &str)| {
            format!(
                "resource \"volume\" \"{name}\" {{\n  name = \"{name}\"\n  filesystem = \"{filesystem}\"\n}}\n"
            )
        };
        let header = "manifest {\n  name = \"site\"\n  removed = \"delete\"\n}\nconfiguration \"volume\" {\n  server = \"/srv\"\n}\n";
        header.to_owned() + &volumes.iter().map(volume).collect::<String>()
    };
    let others = [("b", "ext4"), ("c", "ext4")];
    // The deletion and the creation are one change each.
    let events =
        ["run_began", "admitted", "intended", "done", "intended", "done", "reported", "run_ended"];
    let mut kept_at = Vec::new();
    for moment in 1..=2 * events.len() {
        let node = InProcessNode::new().with_module("volume", guests::VOLUME).allowing("volume");
        node.compile("site", &site(&[&[("a", "ext4")], &others[..]].concat()));
        let _ = node.apply("site");
        let first = node.read("/srv/a");
        node.compile("site", &site(&[&[("a", "xfs")], &others[..]].concat()));
        killed_at(&node, "site", moment);
        let _ = node.apply("site");
        let names: Vec<_> = std::fs::read_dir(node.rooted("/srv"))
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        assert_eq!(names.len(), 3, "moment {moment}: {names:?}");
        assert!(
            node.read("/srv/a").contains("xfs") && node.read("/srv/a") != first,
            "moment {moment}"
        );
        node.ledger().assert_settled();
        assert_all(&node.apply("site"), Outcome::Unchanged);
        node.compile("site", &site(&others));
        let _ = node.apply("site");
        kept_at.extend(node.rooted("/srv/a").exists().then_some(moment));
    }
    // Until the creation is recorded, nothing proves that the object is that of the run.
    assert_eq!(kept_at, [11]);
}
