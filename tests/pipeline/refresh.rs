//! A changed resource refreshes its subscribers once. A pending refresh is never lost.

use std::fs;

use runtime_model::report::{Action, Outcome, RefreshEnding, Report};
use testkit::in_process_node::{assert_all, exit_code, of, outcomes};
use testkit::{InProcessNode, guests};

/// Returns a manifest with a file of this content, and a `refreshable` resource that subscribes to
/// it.
fn site(content: &str, refreshable: &str, meta: &str) -> String {
    format!(
        "resource \"file\" \"conf\" {{\n  path = \"/srv/conf\"\n  content = \"{content}\\n\"\n}}\n\
         resource \"refreshable\" \"it\" {{\n  path = \"/srv/refreshable\"\n  {refreshable}\n  meta {{\n    subscribe = [file.conf]\n    {meta}\n  }}\n}}\n"
    )
}

fn node() -> InProcessNode {
    InProcessNode::new().with_module("refreshable", guests::REFRESHABLE).allowing("refreshable")
}

/// Returns a converged node with an active `refreshable` resource.
fn active() -> InProcessNode {
    let node = node();
    node.compile("site", &site("one", "", ""));
    assert_all(&node.apply("site"), Outcome::Changed);
    node
}

fn apply(node: &InProcessNode, manifest: &str) -> Report {
    node.compile("site", manifest);
    node.apply("site")
}

fn refreshes(node: &InProcessNode) -> usize {
    fs::read_to_string(node.rooted("/srv/refreshable.refreshes"))
        .map_or(0, |text| text.lines().count())
}

fn ending(report: &Report) -> Option<RefreshEnding> {
    of(report, "refreshable.it").refresh.as_ref().map(|refresh| refresh.ending)
}

fn because_of(report: &Report) -> Vec<String> {
    of(report, "refreshable.it")
        .refresh
        .iter()
        .flat_map(|refresh| &refresh.because_of)
        .map(ToString::to_string)
        .collect()
}

#[test]
fn activation_counts_as_refresh() {
    let node = node();
    node.compile("site", &site("one", "", ""));
    let plan = node.noop("site");
    assert_eq!(
        (ending(&plan), because_of(&plan)),
        (Some(RefreshEnding::Handled), vec!["file.conf".into()])
    );
    let report = node.apply("site");
    assert_all(&report, Outcome::Changed);
    assert_eq!((ending(&report), refreshes(&node)), (Some(RefreshEnding::Handled), 0));
    assert_eq!(node.ledger().obligations, ["refreshable.it because of file.conf: handled"]);
    let again = node.apply("site");
    assert_all(&again, Outcome::Unchanged);
    assert_eq!(ending(&again), None);
}

#[test]
fn change_refreshes_subscriber_once() {
    let node = active();
    node.compile("site", &site("two", "", ""));
    let plan = node.noop("site");
    assert_eq!(outcomes(&plan), ["file.conf would-change", "refreshable.it would-change"]);
    assert_eq!(
        (ending(&plan), of(&plan, "refreshable.it").action),
        (Some(RefreshEnding::Would), Action::Unchanged)
    );
    assert_eq!(exit_code(&plan, true), 2);
    let report = node.apply("site");
    assert_eq!(outcomes(&report), ["file.conf changed", "refreshable.it changed"]);
    assert_eq!(
        (ending(&report), because_of(&report)),
        (Some(RefreshEnding::Refreshed), vec!["file.conf".into()])
    );
    assert_eq!(refreshes(&node), 1);
    assert_all(&node.noop("site"), Outcome::Unchanged);
    assert_all(&node.apply("site"), Outcome::Unchanged);
    assert_eq!(refreshes(&node), 1, "once");
    node.ledger().assert_settled();
}

#[test]
fn notify_and_subscribe_refresh_once() {
    let node = active();
    let notify = "resource \"file\" \"more\" {\n  path = \"/srv/more\"\n  content = \"x\\n\"\n  meta { notify = [refreshable.it] }\n}\n";
    let report = apply(&node, &(notify.to_owned() + &site("two", "", "")));
    assert_eq!(because_of(&report), ["file.conf", "file.more"]);
    assert_eq!((ending(&report), refreshes(&node)), (Some(RefreshEnding::Refreshed), 1));
    let closed =
        node.ledger().obligations.iter().filter(|line| line.ends_with(": refreshed")).count();
    assert_eq!(closed, 2, "{:?}", node.ledger().obligations);
}

#[test]
fn ordinary_update_is_followed_by_refresh() {
    let node = active();
    let report = apply(&node, &site("two", "note = \"text\"", ""));
    assert_eq!(
        (of(&report, "refreshable.it").action, ending(&report)),
        (Action::Update, Some(RefreshEnding::Refreshed))
    );
    assert_eq!((refreshes(&node), node.read("/srv/refreshable")), (1, "active\ntext\n".into()));
    node.ledger().assert_settled();
}

#[test]
fn inactive_subscriber_is_not_refreshed() {
    let node = node();
    assert_all(&apply(&node, &site("one", "active = false", "")), Outcome::Changed);
    node.compile("site", &site("two", "active = false", ""));
    let plan = node.noop("site");
    assert_eq!(
        (outcomes(&plan)[1].as_str(), ending(&plan)),
        ("refreshable.it unchanged", Some(RefreshEnding::Suppressed))
    );
    let report = node.apply("site");
    assert_eq!(
        (outcomes(&report)[1].as_str(), ending(&report)),
        ("refreshable.it unchanged", Some(RefreshEnding::Suppressed))
    );
    assert_eq!(
        node.ledger().obligations.last().unwrap(),
        "refreshable.it because of file.conf: suppressed"
    );
    assert_all(&node.apply("site"), Outcome::Unchanged);
    assert_eq!(refreshes(&node), 0);
}

#[test]
fn failed_refresh_is_retried() {
    let node = active();
    node.write("root/srv/refreshable.fail", "");
    let report = apply(&node, &site("two", "", ""));
    assert_eq!(outcomes(&report), ["file.conf changed", "refreshable.it failed"]);
    let failure = of(&report, "refreshable.it").failure.as_ref().unwrap();
    assert_eq!(
        (failure.message.as_str(), failure.phase.as_str(), ending(&report)),
        ("the refresh fails", "refresh", Some(RefreshEnding::Owed))
    );
    node.ledger().assert_settled();
    fs::remove_file(node.rooted("/srv/refreshable.fail")).unwrap();
    let plan = node.noop("site");
    assert_eq!(
        outcomes(&plan),
        ["file.conf unchanged", "refreshable.it would-change"],
        "the refresh must still be pending"
    );
    let report = node.apply("site");
    assert_eq!(
        (outcomes(&report)[1].as_str(), ending(&report)),
        ("refreshable.it changed", Some(RefreshEnding::Refreshed))
    );
    assert_eq!(refreshes(&node), 1);
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn skipped_subscriber_is_refreshed_later() {
    let node = active();
    let skipped = apply(&node, &site("two", "", "control { if = false }"));
    assert_eq!(outcomes(&skipped), ["file.conf changed", "refreshable.it skipped"]);
    assert_eq!(refreshes(&node), 0);
    let report = apply(&node, &site("two", "", ""));
    assert_eq!((ending(&report), refreshes(&node)), (Some(RefreshEnding::Refreshed), 1));
}

#[test]
fn undeclared_subscriber_loses_pending_refresh() {
    let node = active();
    node.write("root/srv/refreshable.fail", "");
    let _ = apply(&node, &site("two", "", ""));
    fs::remove_file(node.rooted("/srv/refreshable.fail")).unwrap();
    let alone = "resource \"file\" \"conf\" {\n  path = \"/srv/conf\"\n  content = \"two\\n\"\n}\n";
    assert_all(&apply(&node, alone), Outcome::Unchanged);
    assert_eq!(
        node.ledger().obligations.last().unwrap(),
        "refreshable.it because of file.conf: orphaned"
    );
    assert_all(&apply(&node, &site("two", "", "")), Outcome::Unchanged);
    assert_eq!(refreshes(&node), 0);
}

#[test]
fn refresh_that_causes_drift_fails() {
    let node = active();
    node.write("root/srv/refreshable.drift", "");
    let report = apply(&node, &site("two", "", ""));
    let failure = of(&report, "refreshable.it").failure.clone().unwrap();
    assert_eq!(
        failure.message,
        "no longer in the desired state after the refresh: the file differs"
    );
    fs::remove_file(node.rooted("/srv/refreshable.drift")).unwrap();
    let report = node.apply("site");
    assert_eq!(
        (outcomes(&report)[1].as_str(), ending(&report)),
        ("refreshable.it changed", Some(RefreshEnding::Handled)),
        "{report:?}"
    );
    assert_eq!(node.read("/srv/refreshable"), "active\n\n");
    node.ledger().assert_settled();
}

#[test]
fn failed_change_triggers_no_refresh() {
    let node = active();
    fs::remove_file(node.rooted("/srv/conf")).unwrap();
    fs::create_dir(node.rooted("/srv/conf")).unwrap();
    node.write("root/srv/conf/kept", "");
    let report = apply(&node, &site("two", "", ""));
    assert_eq!(outcomes(&report), ["file.conf failed", "refreshable.it blocked"]);
    assert_eq!(refreshes(&node), 0);
    fs::remove_dir_all(node.rooted("/srv/conf")).unwrap();
    let report = node.apply("site");
    assert_eq!((outcomes(&report)[1].as_str(), refreshes(&node)), ("refreshable.it changed", 1));
}

#[test]
fn output_is_read_after_refresh() {
    let reader = "resource \"file\" \"reader\" {\n  path = \"/srv/reader\"\n  content = \"refreshes: ${refreshable.it.refreshes}\"\n}\n";
    let node = node();
    let report = apply(&node, &(site("one", "", "") + reader));
    assert_all(&report, Outcome::Changed);
    assert_eq!(node.read("/srv/reader"), "refreshes: 0");
    let report = apply(&node, &(site("two", "", "") + reader));
    assert_eq!(
        outcomes(&report),
        ["file.conf changed", "refreshable.it changed", "file.reader changed"]
    );
    assert_eq!(node.read("/srv/reader"), "refreshes: 1");
    assert_all(&node.apply("site"), Outcome::Unchanged);
}

#[test]
fn unsupported_subscription_is_rejected() {
    let node = node();
    let deaf = "resource \"file\" \"a\" {\n  path = \"/srv/a\"\n  content = \"\"\n  meta { subscribe = [file.b] }\n}\n\
                resource \"file\" \"b\" {\n  path = \"/srv/b\"\n  content = \"\"\n  meta { notify = [file.a] }\n}\n";
    let error = node.try_compile("site", deaf).expect_err("a refresh of a file must be rejected");
    let message = testkit::in_process_node::error_message(&error);
    insta::assert_snapshot!(message, @r"
    error: `file.a` does not support refresh
     --> site.hcl:4:23
      |
    4 |   meta { subscribe = [file.b] }
      |                       ^^^^^^ requires a refresh
      |
      = help: to order the resources without a refresh, use `require` or `before`

    error: `file.a` does not support refresh
     --> site.hcl:9:20
      |
    9 |   meta { notify = [file.a] }
      |                    ^^^^^^ requires a refresh
      |
      = help: to order the resources without a refresh, use `require` or `before`
    ");
}
