//! Reports about a lost run. Its claims cannot be disowned until its changes are settled.

use std::process::Output;

use runtime_node::{DisownRequest, StateRequest};
use testkit::InProcessNode;
use testkit::in_process_node::error_code;

use crate::recovery::lost_run::killed_at;
use crate::recovery::support::program;

const SITE: &str =
    "resource \"file\" \"it\" {\n  path    = \"/srv/it\"\n  content = \"it\\n\"\n}\n";

/// Returns a node on which a run was killed right after its only intent.
fn lost() -> InProcessNode {
    let node = InProcessNode::new();
    node.compile("site", SITE);
    for moment in 1..20 {
        killed_at(&node, "site", moment);
        if !node.ledger().open().is_empty() {
            return node;
        }
    }
    panic!("there is no open intent: {:?}", node.ledger());
}

fn command(node: &InProcessNode, arguments: &[&str]) -> Output {
    let mut command = program(node, arguments);
    command
        .arg("--root")
        .arg(node.path("root"))
        .arg("--state-dir")
        .arg(node.path("state"))
        .output()
        .unwrap()
}

fn disown(node: &InProcessNode, noop: bool) -> DisownRequest {
    let state = StateRequest {
        root: node.path("root"),
        state_dir: node.path("state"),
        scratch: node.path("scratch"),
    };
    DisownRequest { state, owner: "site".parse().unwrap(), object: None, noop }
}

#[test]
fn show_lists_open_changes_first() {
    let node = lost();
    let output = command(&node, &["show"]);
    let stdout = String::from_utf8(output.stdout).unwrap();
    let first: Vec<&str> = stdout.lines().take(3).collect();
    assert!(first[0].ends_with(": apply of `site`, lost"), "{stdout}");
    assert!(
        first[1].contains("not recovered: `file.it`") && first[2].contains("runtime recover"),
        "{stdout}"
    );
    assert!(stdout.contains("\n  file.it: intended\n"), "{stdout}");
    let listed = String::from_utf8(command(&node, &["history"]).stdout).unwrap();
    assert!(listed.lines().last().unwrap().contains("site   lost"), "{listed}");
}

#[test]
fn disown_refuses_unresolved_changes() {
    let node = lost();
    for noop in [true, false] {
        let error = runtime_node::disown(&disown(&node, noop)).unwrap_err();
        assert_eq!(
            (error_code(&error), error.hint().as_deref()),
            (5, Some("run `runtime recover`")),
            "{error}"
        );
        assert!(error.to_string().starts_with("`file.it` has an unresolved change"), "{error}");
    }
    assert!(node.ledger().claims_of("site").contains_key("/srv/it"));
    assert_eq!(command(&node, &["recover"]).status.code(), Some(0));
    let disowned = runtime_node::disown(&disown(&node, false)).unwrap();
    assert_eq!(disowned.disowned.claims.len(), 1);
    assert_eq!(node.ledger().claims, []);
    assert_eq!(node.ledger().endings.last(), Some(&Some("disowned".to_owned())));
}

#[test]
fn show_lists_recovered_resources() {
    let node = lost();
    let recovered = String::from_utf8(command(&node, &["recover"]).stdout).unwrap();
    assert!(recovered.contains("file.it: recovered"), "{recovered}");
    let stdout = String::from_utf8(command(&node, &["show"]).stdout).unwrap();
    assert!(
        stdout.contains(": recover, converged") && stdout.contains("\n  file.it: recovered"),
        "{stdout}"
    );
}
