//! Interrupted changes that their module cannot recover. They stay open, block only their own
//! resource, and the report says what to do.

use runtime_model::report::Outcome;
use testkit::in_process_node::{error_message, exit_code, of};
use testkit::{InProcessNode, guests};

use crate::recovery::lost_run::killed_at;
use crate::recovery::support::program;

/// Returns a manifest whose hostile guest creates a file. `behaviour` selects what the guest does
/// during recovery.
fn manifest(behaviour: &str) -> String {
    format!(
        r#"
        resource "hostile" "it" {{
          path      = "/srv/it"
          other     = "/srv/other"
          behaviour = "{behaviour}"
        }}

        resource "file" "after" {{
          path    = "/srv/after"
          content = "after\n"
          meta {{ require = [hostile.it] }}
        }}

        resource "file" "apart" {{
          path    = "/srv/apart"
          content = "apart\n"
        }}
        "#
    )
}

/// Returns a node on which a run was killed right after the intent of `hostile.it`.
fn lost(behaviour: &str) -> InProcessNode {
    let mut node = InProcessNode::new().with_module("hostile", guests::HOSTILE);
    node.compile("site", &manifest(behaviour));
    node.allow_suggested_rule("site");
    let mut moment = 5;
    // Two resources can start. Their intents are written in catalog order.
    loop {
        killed_at(&node, "site", moment);
        if node.ledger().open().iter().any(|intent| intent.resource == "hostile.it") {
            return node;
        }
        moment += 1;
        assert!(moment < 40, "the resource never recorded an intent: {:?}", node.ledger());
    }
}

#[test]
fn unrecoverable_change_blocks_only_its_resource() {
    for behaviour in
        ["trap@recover", "write-other@recover", "control-characters@recover", "spin@recover"]
    {
        let node = lost(behaviour);
        let intent = node.ledger().open()[0].intent;
        for _ in 0..2 {
            let plan = node.noop("site");
            assert_eq!(
                (of(&plan, "hostile.it").outcome, exit_code(&plan, true)),
                (Outcome::Unresolved, 5),
                "{behaviour}"
            );
            let report = node.apply("site");
            assert_eq!(
                (of(&report, "hostile.it").outcome, exit_code(&report, true)),
                (Outcome::Unresolved, 5),
                "{behaviour}"
            );
            assert_eq!(of(&report, "file.after").outcome, Outcome::Unmet, "{behaviour}");
            assert!(
                matches!(of(&report, "file.apart").outcome, Outcome::Changed | Outcome::Unchanged),
                "{behaviour}"
            );
            let reason = of(&report, "hostile.it").reason.clone().unwrap();
            assert!(
                reason.contains("not recovered") && !reason.contains(['\u{1b}', '\n', '\u{202e}']),
                "{reason:?}"
            );
        }
        assert!(
            node.rooted("/srv/apart").exists()
                && !node.rooted("/srv/it").exists()
                && !node.rooted("/srv/other").exists()
        );
        let open: Vec<i64> = node.ledger().open().iter().map(|intent| intent.intent).collect();
        assert_eq!(open, [intent], "{behaviour}: only the same intent may be open");
        assert_eq!(node.ledger().endings.last(), Some(&Some("unresolved".to_owned())));
    }
}

#[test]
fn recover_reports_cause_and_hint() {
    let node = lost("trap@recover");
    let mut command = program(&node, &["recover", "--root"]);
    command.arg(node.path("root"));
    let output = command.arg("--state-dir").arg(node.path("state")).output().unwrap();
    let output_text = String::from_utf8_lossy(&output.stdout).into_owned()
        + &String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(5), "{output_text}");
    assert!(
        output_text.contains("hostile.it: unresolved")
            && output_text.contains("hint: pass a bundle with the component"),
        "{output_text}"
    );
    let recovery =
        runtime_node::recover(&node.request("site", runtime_model::report::RunMode::Apply), &[])
            .unwrap_or_else(|e| panic!("{}", error_message(&e)));
    let unresolved = &recovery.unresolved[&"hostile.it".parse().unwrap()];
    assert!(
        unresolved.reason.contains("`hostile`")
            && unresolved.reason.contains("recover-interrupted"),
        "{unresolved:?}"
    );
    assert!(unresolved.hint.is_some(), "{unresolved:?}");
}

#[test]
fn undeclared_open_change_is_reported() {
    let node = lost("trap@recover");
    node.compile(
        "site",
        "resource \"file\" \"apart\" {\n  path = \"/srv/apart\"\n  content = \"apart\\n\"\n}\n",
    );
    let report = node.apply("site");
    assert_eq!(
        exit_code(&report, false),
        5,
        "an open intent must be reported, even if undeclared: {report:?}"
    );
    assert_eq!(of(&report, "hostile.it").outcome, Outcome::Unresolved);
    assert_eq!(node.read("/srv/apart"), "apart\n");
    assert!(
        node.ledger().claims_of("site").contains_key("/srv/it"),
        "an open intent must keep its claim"
    );
}

#[test]
fn state_that_forgot_lost_run_is_refused() {
    for (name, length) in [("state.db", 0), ("state.db-wal", 0), ("state.db-wal", 32)] {
        let node = lost("trap@recover");
        std::fs::File::options()
            .write(true)
            .open(node.path("state").join(name))
            .unwrap()
            .set_len(length)
            .unwrap();
        node.compile("other", "resource \"file\" \"it\" { path = \"/srv/it\" }\n");
        let error = error_message(
            &node.try_apply("other").expect_err("the claims of the lost run are gone"),
        );
        assert!(error.contains(name) && !node.rooted("/srv/it").exists(), "{error}");
    }
}
