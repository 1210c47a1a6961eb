//! Recovery of changes that a provider was making when the run was killed. The resource type asks
//! the provider to make the object safe for another run.

use runtime_model::report::Outcome;
use testkit::in_process_node::{exit_code, of};
use testkit::{InProcessNode, guests};

use crate::recovery::lost_run::killed_at;

fn site(options: &str) -> String {
    format!(
        "resource \"gadget\" \"it\" {{\n  path = \"/srv/it\"\n  text = \"words\"\n  shelf {{\n    label = \"l\"\n    {options}\n  }}\n}}\n"
    )
}

fn node() -> InProcessNode {
    let mut node = InProcessNode::new()
        .with_module("gadget", guests::GADGET)
        .with_module("gadget_shelf", guests::GADGET_SHELF);
    let digest = |component: &[u8]| runtime_model::digest::ComponentDigest::of(component);
    let rule = |name: &str, component| {
        let files = "files {\n    read  = [\"/srv/*\"]\n    write = [\"/srv/*\"]\n  }";
        format!("module \"{name}\" {{\n  digest = \"{}\"\n  {files}\n}}\n", digest(component))
    };
    node.set_policy(
        &(rule("gadget", guests::GADGET) + &rule("gadget_shelf", guests::GADGET_SHELF)),
    );
    node
}

fn lost(resume: bool) -> InProcessNode {
    let node = node();
    node.compile("site", &site(&format!("resume = {resume}")));
    let mut moment = 5;
    loop {
        killed_at(&node, "site", moment);
        if !node.ledger().open().is_empty() {
            return node;
        }
        moment += 1;
        assert!(moment < 40, "the resource never recorded an intent: {:?}", node.ledger());
    }
}

#[test]
fn resumable_provider_recovers_resource() {
    let node = lost(true);
    let report = node.apply("site");
    assert_eq!(
        (of(&report, "gadget.it").outcome, exit_code(&report, true)),
        (Outcome::Changed, 2),
        "{report:?}"
    );
    assert_eq!(
        (node.read("/srv/it"), node.read("/srv/it.label")),
        ("words".to_owned(), "l".to_owned())
    );
    node.ledger().assert_settled();
}

#[test]
fn unresumable_provider_leaves_resource_unresolved() {
    let node = lost(false);
    let report = node.apply("site");
    let it = of(&report, "gadget.it");
    assert_eq!((it.outcome, exit_code(&report, true)), (Outcome::Unresolved, 5));
    assert!(it.reason.as_deref().unwrap().contains("the shelf may be in any state"), "{it:?}");
    assert_eq!(node.ledger().open().len(), 1);
}

#[test]
fn change_stays_open_without_provider() {
    let mut node = lost(true);
    let rules = node.policy().unwrap().to_owned();
    node.set_policy(rules.split_once("module \"gadget_shelf\"").unwrap().0);
    let report = node.apply("site");
    let it = of(&report, "gadget.it");
    assert_eq!(it.outcome, Outcome::Unresolved);
    assert!(it.reason.as_deref().unwrap().contains("the provider `shelf` of `gadget`"), "{it:?}");
    node.set_policy(&rules);
    assert_eq!(of(&node.apply("site"), "gadget.it").outcome, Outcome::Changed);
}

#[test]
fn failed_change_never_blocks() {
    let node = node();
    node.compile("site", &site("resume = false\n    act = \"trap\""));
    for _ in 0..2 {
        assert_eq!(exit_code(&node.apply("site"), true), 1);
        assert_eq!(of(&node.noop("site"), "gadget.it").outcome, Outcome::WouldChange);
    }
    node.compile("site", &site("resume = false"));
    assert_eq!(of(&node.apply("site"), "gadget.it").outcome, Outcome::Changed);
    node.ledger().assert_settled();
}
