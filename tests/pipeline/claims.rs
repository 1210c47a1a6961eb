//! Two manifests may declare the same object only if they do not contradict each other.

use runtime_model::report::{Outcome, Report};
use testkit::InProcessNode;
use testkit::in_process_node::{assert_all, error_code, error_message, exit_code};

fn file(name: &str, path: &str, content: &str) -> String {
    format!("resource \"file\" \"{name}\" {{\n  path = \"{path}\"\n  content = \"{content}\"\n}}\n")
}

#[test]
fn contradicting_manifest_is_refused() {
    let node = InProcessNode::new();
    node.compile("first", &file("a", "/srv/a", "first"));
    node.compile("second", &(file("b", "/srv/a", "second") + &file("c", "/srv/c", "")));
    let _ = node.apply("first");
    let (before, ledger) = (node.exact(), node.ledger());
    for error in [node.try_noop("second").unwrap_err(), node.try_apply("second").unwrap_err()] {
        let message = error_message(&error);
        assert_eq!(error_code(&error), 4, "{message}");
        for word in ["`/srv/a`", "`file.b` of `second`", "`file.a` of `first`"] {
            assert!(message.contains(word), "{word} is missing: {message}");
        }
    }
    assert_eq!(node.exact(), before, "a refused run must not change even uncontested objects");
    assert_eq!((node.ledger().claims, node.ledger().intents), (ledger.claims, ledger.intents));
    assert_eq!(node.ledger().endings.last(), Some(&Some("refused".to_owned())));
}

#[test]
fn equal_content_is_shared() {
    let node = InProcessNode::new();
    node.compile("first", &file("a", "/srv/a", "same"));
    node.compile("second", &file("b", "/srv/a", "same"));
    let _ = node.apply("first");
    assert_all(&node.apply("second"), Outcome::Unchanged);
    let ledger = node.ledger();
    assert_eq!(
        (ledger.claims_of("first")["/srv/a"], ledger.claims_of("second")["/srv/a"]),
        ("file.a", "file.b")
    );
    node.compile("first", &file("a", "/srv/a", "other"));
    assert_eq!(
        error_code(&node.try_apply("first").unwrap_err()),
        4,
        "a shared claim must bind both manifests"
    );
}

#[test]
fn manifests_share_without_contradiction() {
    let mode = |mode: &str| {
        format!("resource \"file\" \"b\" {{\n  path = \"/srv/a\"\n  mode = \"{mode}\"\n}}\n")
    };
    let node = InProcessNode::new();
    node.compile("first", &file("a", "/srv/a", "same"));
    node.compile("second", &mode("0600"));
    let _ = node.apply("first");
    let _ = node.apply("second");
    assert_all(&node.apply("first"), Outcome::Unchanged);
    assert_all(&node.apply("second"), Outcome::Unchanged);
    node.compile("third", &mode("0644"));
    let message = error_message(&node.try_apply("third").unwrap_err());
    let expected = "`file.b` of `third` cannot claim path `/srv/a`: already claimed by `file.b` of `second` with another `mode`";
    assert!(message.contains(expected), "{message}");
}

#[test]
fn sensitive_values_are_compared() {
    let secret = |name: &str, value: &str| {
        format!(
            "resource \"file\" \"{name}\" {{\n  path = \"/srv/a\"\n  content = sensitive(\"{value}\")\n}}\n"
        )
    };
    let node = InProcessNode::new();
    node.compile("first", &secret("a", "one"));
    node.compile("same", &secret("b", "one"));
    node.compile("other", &secret("a", "two"));
    let _ = node.apply("first");
    assert_all(&node.apply("same"), Outcome::Unchanged);
    for error in [node.try_noop("other").unwrap_err(), node.try_apply("other").unwrap_err()] {
        assert_eq!(error_code(&error), 4, "{}", error_message(&error));
    }
}

#[test]
fn absence_contradicts_default_presence() {
    let group =
        |more: &str| format!("resource \"group\" \"g\" {{\n  name = \"adm\"\n  {more}\n}}\n");
    let node = InProcessNode::new();
    node.compile("first", &group(""));
    node.compile("second", &group("ensure = \"absent\""));
    let _ = node.apply("first");
    let message = error_message(&node.try_noop("second").unwrap_err());
    assert!(message.contains("with another `ensure`"), "{message}");
}

#[test]
fn tree_claims_everything_below() {
    let node = InProcessNode::new();
    let tree = "resource \"file\" \"tree\" {\n  path = \"/srv/old\"\n  ensure = \"absent\"\n  force = true\n}\n";
    node.compile("first", tree);
    node.compile("second", &file("inside", "/srv/old/inside", "x"));
    let _ = node.apply("first");
    assert_eq!(error_code(&node.try_apply("second").unwrap_err()), 4);
}

#[test]
fn removed_resource_releases_claim() {
    let node = InProcessNode::new();
    node.compile("first", &(file("a", "/srv/a", "first") + &file("b", "/srv/b", "")));
    node.compile("second", &file("mine", "/srv/a", "second"));
    let _ = node.apply("first");
    node.compile("first", &file("b", "/srv/b", ""));
    let _ = node.apply("first");
    assert_eq!(node.ledger().claims_of("first").into_keys().collect::<Vec<_>>(), ["/srv/b"]);
    assert_eq!(node.read("/srv/a"), "first", "a released object must not change");
    assert_all(&node.apply("second"), Outcome::Changed);
    assert_eq!(node.read("/srv/a"), "second");
}

#[test]
fn undeclared_object_is_noted_once() {
    let notes =
        |report: &Report| report.notes.iter().map(|note| note.message.clone()).collect::<Vec<_>>();
    let node = InProcessNode::new();
    node.compile(
        "site",
        &(file("a", "/srv/a", "") + &file("b", "/srv/b", "") + &file("c", "/srv/c", "")),
    );
    let _ = node.apply("site");
    node.compile("site", &(file("a", "/srv/a", "") + &file("renamed", "/srv/c", "")));
    let expected = ["no longer declared: file.b (/srv/b), left in place"];
    assert_eq!(
        (notes(&node.noop("site")), notes(&node.apply("site"))),
        (expected.map(str::to_owned).into(), expected.map(str::to_owned).into())
    );
    assert!(node.rooted("/srv/b").exists());
    assert_eq!(notes(&node.noop("site")), [""; 0]);
}

#[test]
fn failed_resource_keeps_claim() {
    let node = InProcessNode::new();
    node.compile("first", &file("a", "/srv/missing/a", "first"));
    node.compile("second", &file("a", "/srv/missing/a", "second"));
    assert_eq!(exit_code(&node.apply("first"), false), 1);
    assert_eq!(error_code(&node.try_apply("second").unwrap_err()), 4);
}

#[test]
fn skipped_resource_leaves_claims_unchanged() {
    let node = InProcessNode::new();
    let gated = |condition: &str| {
        let gate = format!("  meta {{\n    control {{\n      if = {condition}\n    }}\n  }}\n}}\n");
        file("a", "/srv/a", "first").trim_end().trim_end_matches('}').to_owned() + &gate
    };
    node.compile("first", &gated("facts.os.id == \"other\""));
    assert_all(&node.apply("first"), Outcome::Skipped);
    assert!(node.ledger().claims.is_empty());
    node.compile("first", &gated("facts.os.id == \"testos\""));
    assert_all(&node.apply("first"), Outcome::Changed);
    node.compile("first", &gated("facts.os.id == \"other\""));
    assert_all(&node.apply("first"), Outcome::Skipped);
    assert_eq!(node.ledger().claims_of("first").into_keys().collect::<Vec<_>>(), ["/srv/a"]);
}
