//! Order of resources, gates that skip a resource, and resources that depend on a failed one.

use runtime_model::report::{Outcome, RunMode};
use testkit::InProcessNode;
use testkit::in_process_node::{Recorder, exit_code, of, outcomes};

/// Returns a file resource with more lines in its block.
fn file(name: &str, path: &str, more: &str) -> String {
    format!(
        "resource \"file\" \"{name}\" {{\n  path = \"{path}\"\n  content = \"{name}\"\n{more}}}\n"
    )
}

fn meta(lines: &str) -> String {
    format!("  meta {{\n    {lines}\n  }}\n")
}

#[test]
fn require_and_before_determine_order() {
    let node = InProcessNode::new();
    let manifest = file("a", "/srv/a", &meta("require = [file.c, file.d]"))
        + &file("b", "/srv/b", &meta("before = [file.c]"))
        + &file("c", "/srv/c", "")
        + &file("d", "/srv/d", &meta("require = [file.c]"));
    node.compile("site", &manifest);
    for parallelism in [1, 16] {
        let mut request = node.request("site", RunMode::Noop);
        request.walk.parallelism = parallelism;
        let order = Recorder::default();
        let _ = testkit::in_process_node::apply(&request, &order).unwrap();
        assert_eq!(order.ended(), ["file.b", "file.c", "file.d", "file.a"]);
    }
}

#[test]
fn directories_are_ordered_with_their_contents() {
    let node = InProcessNode::new();
    let object = |name: &str, path: &str, ensure: &str| {
        format!(
            "resource \"file\" \"{name}\" {{\n  path = \"{path}\"\n  ensure = \"{ensure}\"\n}}\n"
        )
    };
    let waits =
        "resource \"file\" \"host\" {\n  path = \"/srv/a/b/host\"\n  content = facts.hostname\n}\n";
    let expected = waits.to_owned()
        + &object("page", "/srv/a/b/page", "file")
        + &object("inner", "/srv/a/b", "directory")
        + &object("outer", "/srv/a", "directory");
    node.compile("site", &expected);
    let mut request = node.request("site", RunMode::Apply);
    request.walk.parallelism = 16;
    let order = Recorder::default();
    let report = testkit::in_process_node::apply(&request, &order).unwrap();
    assert_eq!(exit_code(&report, true), 2, "{report:?}");
    assert_eq!(order.ended()[..2], ["file.outer", "file.inner"]);
    assert!(node.rooted("/srv/a/b/page").exists() && node.rooted("/srv/a/b/host").exists());

    let gone = object("outer", "/srv/a", "absent")
        + &object("inner", "/srv/a/b", "absent")
        + &object("page", "/srv/a/b/page", "absent")
        + &object("host", "/srv/a/b/host", "absent");
    node.compile("site", &gone);
    let request = node.request("site", RunMode::Apply);
    let order = Recorder::default();
    let report = testkit::in_process_node::apply(&request, &order).unwrap();
    assert_eq!(exit_code(&report, true), 2, "{report:?}");
    assert_eq!(order.ended()[2..], ["file.inner", "file.outer"]);
    assert!(!node.rooted("/srv/a").exists());
}

#[test]
fn closed_gate_skips_only_its_resource() {
    let node = InProcessNode::new();
    let gate = |word: &str, condition: &str| {
        meta(&format!("control {{\n      {word} = {condition}\n    }}"))
    };
    let manifest = file("if_not", "/srv/1", &gate("if", "facts.os.family == \"redhat\""))
        + &file("unless", "/srv/2", &gate("unless", "facts.hostname == \"db1\""))
        + &file("open", "/srv/3", &gate("if", "facts.os.family == \"debian\""))
        + &file("after", "/srv/4", &meta("require = [file.if_not, file.unless]"));
    node.compile("site", &manifest);
    let report = node.apply("site");
    assert_eq!(outcomes(&report).len(), 4);
    for (name, outcome) in [
        ("if_not", Outcome::Skipped),
        ("unless", Outcome::Skipped),
        ("open", Outcome::Changed),
        ("after", Outcome::Changed),
    ] {
        assert_eq!(of(&report, &format!("file.{name}")).outcome, outcome, "{report:?}");
    }
    assert_eq!(
        of(&report, "file.unless").reason.as_deref(),
        Some("`control { unless }` is true on this node")
    );
    assert!(!node.rooted("/srv/1").exists() && !node.rooted("/srv/2").exists());
    assert_eq!(
        exit_code(&report, true),
        2,
        "a resource skipped by its own gate must count as converged"
    );
}

#[test]
fn closed_gate_prevents_evaluation() {
    let node = InProcessNode::new();
    let gate = meta("control {\n      if = facts.os.id == \"other\"\n    }");
    let manifest = format!(
        "resource \"file\" \"a\" {{\n  path = \"/srv/a\"\n  content = facts.not_there\n{gate}}}\n"
    );
    node.compile("site", &manifest);
    assert_eq!(outcomes(&node.apply("site")), ["file.a skipped"]);
}

/// Returns a node on which `bad` fails, because its directory is missing. `after` and `last`
/// require it.
fn with_a_failure() -> InProcessNode {
    let node = InProcessNode::new();
    let manifest = file("bad", "/srv/missing/x", "")
        + &file("after", "/srv/after", &meta("require = [file.bad]"))
        + &file("last", "/srv/last", &meta("require = [file.after]"))
        + &file("other", "/srv/other", "")
        + &file("other_too", "/srv/other_too", &meta("require = [file.other]"));
    node.compile("site", &manifest);
    node
}

#[test]
fn failure_skips_only_dependent_resources() {
    let node = with_a_failure();
    let report = node.apply("site");
    let outcome = |name: &str| of(&report, &format!("file.{name}")).outcome;
    assert_eq!(
        (outcome("bad"), outcome("after"), outcome("last")),
        (Outcome::Failed, Outcome::Unmet, Outcome::Unmet)
    );
    assert_eq!((outcome("other"), outcome("other_too")), (Outcome::Changed, Outcome::Changed));
    assert_eq!(of(&report, "file.after").reason.as_deref(), Some("requires `file.bad` (failed)"));
    assert!(!node.rooted("/srv/after").exists() && node.rooted("/srv/other_too").exists());
    let failure = of(&report, "file.bad").failure.clone().unwrap();
    assert_eq!(failure.message, "the parent directory does not exist");
    assert_eq!(exit_code(&report, true), 1);
    node.ledger().assert_settled();
    std::fs::create_dir(node.rooted("/srv/missing")).unwrap();
    assert_eq!(
        exit_code(&node.apply("site"), true),
        2,
        "a failure before any change must not block the next run"
    );
}

#[test]
fn fail_fast_stops_at_first_failure() {
    let node = with_a_failure();
    let mut request = node.request("site", RunMode::Apply);
    (request.walk.fail_fast, request.walk.parallelism) = (true, 1);
    let order = Recorder::default();
    let report = testkit::in_process_node::apply(&request, &order).unwrap();
    let first_failure = order.ended().iter().position(|id| id == "file.bad").unwrap();
    let not_reached =
        report.resources.iter().filter(|resource| resource.outcome == Outcome::NotReached);
    let unreached: Vec<String> = not_reached.map(|resource| resource.id.to_string()).collect();
    assert_eq!(of(&report, "file.after").outcome, Outcome::Unmet);
    assert!(
        !unreached.is_empty()
            && order.ended()[..first_failure].iter().all(|id| !unreached.contains(id)),
        "{report:?}"
    );
    assert!(unreached.iter().all(|id| !node.rooted(&id.replace("file.", "/srv/")).exists()));
    assert_eq!(exit_code(&report, false), 1);
}
