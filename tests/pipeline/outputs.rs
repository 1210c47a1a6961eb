//! Outputs of resources, which are only known once the resource has been applied.

use std::collections::BTreeMap;
use std::fs;

use runtime_model::catalog::{CatalogState, EdgeReason};
use runtime_model::report::{Outcome, Report, ReportedPhase};
use testkit::in_process_node::{assert_all, error_message, exit_code, of, outcomes};
use testkit::{InProcessNode, guests};

/// Content that the guest writes, and thus its output `stamp`.
const STAMP: &str = "written by the hostile guest";

fn node() -> InProcessNode {
    InProcessNode::new().with_module("hostile", guests::HOSTILE)
}

/// Returns a node with a compiled manifest, whose policy allows its module.
#[track_caller]
fn compiled(manifest: &str) -> InProcessNode {
    let mut node = node();
    node.compile("site", manifest);
    node.allow_suggested_rule("site");
    node
}

fn it(behaviour: &str, more: &str) -> String {
    let behaviour = if behaviour.is_empty() {
        String::new()
    } else {
        format!("  behaviour = \"{behaviour}\"\n")
    };
    format!(
        "resource \"hostile\" \"it\" {{\n  path = \"/srv/it\"\n  other = \"/srv/other\"\n{behaviour}{more}}}\n"
    )
}

fn gate(condition: &str) -> String {
    format!("  meta {{\n    control {{ if = {condition} }}\n  }}\n")
}

/// A file that contains a fact and an output, and a file that requires the first one.
const READER: &str = r#"
resource "file" "reader" {
  path    = "/srv/reader"
  content = "${facts.hostname}: ${hostile.it.stamp}\n"
}

resource "file" "after" {
  path    = "/srv/after"
  content = "after\n"
  meta { require = [file.reader] }
}
"#;

#[track_caller]
fn reason(report: &Report, id: &str) -> String {
    let resource = of(report, id);
    let failure = resource.failure.as_ref().map(|failure| failure.message.clone());
    resource.reason.clone().or(failure).unwrap_or_else(|| panic!("no reason: {resource:?}"))
}

#[test]
fn outputs_are_read_during_apply() {
    let node = compiled(&(it("", "") + READER));
    assert_all(&node.apply("site"), Outcome::Changed);
    assert_eq!(node.read("/srv/reader"), format!("db1: {STAMP}\n"));
    node.ledger().assert_settled();
    let before = node.exact();
    assert_all(&node.apply("site"), Outcome::Unchanged);
    assert_eq!(node.exact(), before);
}

#[test]
fn deferred_resource_has_known_claims() {
    let node = compiled(&(it("", "") + READER));
    let (_, catalog) = runtime_controller::inspect_bundle(&node.bundle("site")).unwrap();
    let reader =
        catalog.resources.iter().find(|resource| resource.id.to_string() == "file.reader").unwrap();
    assert!(matches!(reader.state, CatalogState::Deferred { .. }));
    assert_eq!(
        reader.claims.iter().map(|claim| claim.key.to_string()).collect::<Vec<_>>(),
        ["/srv/reader"]
    );
    let edges = catalog.edges.iter().map(|edge| {
        (edge.prerequisite.to_string(), edge.dependent.to_string(), edge.reason.clone())
    });
    let edges: Vec<_> = edges.collect();
    let edge = |from: &str, to: &str, reason| (from.to_owned(), to.to_owned(), reason);
    assert_eq!(
        edges,
        [
            edge("file.reader", "file.after", EdgeReason::Require),
            edge("hostile.it", "file.reader", EdgeReason::Reference),
        ]
    );
    let _ = node.apply("site");
    assert!(node.ledger().claims_of("site").contains_key("/srv/reader"));
}

#[test]
fn plan_names_pending_output() {
    let node = compiled(&(it("", "") + READER));
    let plan = node.noop("site");
    assert_eq!(
        outcomes(&plan),
        ["hostile.it would-change", "file.reader would-change", "file.after would-change"]
    );
    let note = of(&plan, "file.reader").incomplete_preview.as_deref();
    assert_eq!(
        note,
        Some("reads `hostile.it.stamp`, which is known only after the change of `hostile.it`")
    );
    assert_eq!(exit_code(&plan, true), 2);
    let _ = node.apply("site");
    assert_eq!(exit_code(&node.noop("site"), true), 0);
    node.write("root/srv/reader", "edited\n");
    let plan = node.noop("site");
    assert_eq!(
        (of(&plan, "file.reader").outcome, of(&plan, "file.reader").drift),
        (Outcome::WouldChange, true)
    );
    let diff = of(&plan, "file.reader").changes[0].diff.clone().unwrap();
    assert!(diff.contains(&format!("+db1: {STAMP}")), "{diff}");
}

#[test]
fn checked_output_overrides_recorded_output() {
    let node = compiled(&(it("", "") + READER));
    let _ = node.apply("site");
    node.write("root/srv/it", "another text\n");
    let report = node.apply("site");
    assert_eq!(
        (of(&report, "hostile.it").outcome, of(&report, "file.reader").outcome),
        (Outcome::Unchanged, Outcome::Changed)
    );
    assert_eq!(node.read("/srv/reader"), "db1: another text\n");
}

#[test]
fn recorded_output_is_the_fallback() {
    let node = compiled(&(it("no-outputs@check", "") + READER));
    assert_all(&node.apply("site"), Outcome::Changed);
    node.write("root/srv/it", "another text\n");
    assert_all(&node.apply("site"), Outcome::Unchanged);
    assert_eq!(node.read("/srv/reader"), format!("db1: {STAMP}\n"));
}

#[test]
fn missing_output_fails_only_its_readers() {
    let node = compiled(&(it("no-outputs@check", "") + READER + &file("apart", "\"apart\"", "")));
    node.write("root/srv/it", "there already\n");
    for report in [node.noop("site"), node.apply("site")] {
        assert_eq!(
            (of(&report, "file.reader").outcome, of(&report, "file.after").outcome),
            (Outcome::Failed, Outcome::Unmet)
        );
        let message = reason(&report, "file.reader");
        assert!(
            message.contains("`hostile.it.stamp`") && message.contains("returned no outputs"),
            "{message}"
        );
        assert_eq!(
            of(&report, "file.reader").failure.as_ref().unwrap().phase,
            ReportedPhase::Resolve
        );
    }
    assert_eq!(node.read("/srv/apart"), "apart");
    assert!(!node.rooted("/srv/reader").exists());
}

fn file(name: &str, content: &str, more: &str) -> String {
    format!(
        "resource \"file\" \"{name}\" {{\n  path = \"/srv/{name}\"\n  content = {content}\n{more}}}\n"
    )
}

#[test]
fn skipped_resource_provides_recorded_output() {
    let closed = gate("facts.hostname != \"db1\"");
    let node = compiled(&(it("", &closed) + READER));
    let report = node.apply("site");
    assert_eq!(
        outcomes(&report),
        ["hostile.it skipped", "file.reader blocked", "file.after blocked"]
    );
    let message = reason(&report, "file.reader");
    assert!(
        message.contains("`hostile.it` is skipped") && message.contains("no earlier run"),
        "{message}"
    );
    node.compile("site", &(it("", "") + READER));
    let _ = node.apply("site");
    fs::remove_file(node.rooted("/srv/reader")).unwrap();
    node.compile("site", &(it("", &closed) + READER));
    let report = node.apply("site");
    assert_eq!(
        (of(&report, "hostile.it").outcome, of(&report, "file.reader").outcome),
        (Outcome::Skipped, Outcome::Changed)
    );
    assert_eq!(node.read("/srv/reader"), format!("db1: {STAMP}\n"));
}

#[test]
fn readers_of_failed_resource_are_skipped() {
    let node = compiled(&(it("never-converge@verify", "") + READER));
    let report = node.apply("site");
    assert_eq!(
        outcomes(&report),
        ["hostile.it failed", "file.reader blocked", "file.after blocked"]
    );
}

#[test]
fn outputs_pass_through_exports_and_gates() {
    let link = "resource \"file\" \"link\" {\n  path = \"/srv/link\"\n  ensure = \"symlink\"\n  target = hostile.it.stamp\n}\n";
    let third = file("third", "upper(file.link.target)", "");
    let open = file("open", "\"open\"", &gate(&format!("hostile.it.stamp == \"{STAMP}\"")));
    let closed = file("closed", "\"closed\"", &gate("hostile.it.stamp == \"other\""));
    let node = compiled(&[it("", "").as_str(), link, &third, &open, &closed].concat());
    let plan = node.noop("site");
    for name in ["link", "open", "closed", "third"] {
        let planned = of(&plan, &format!("file.{name}"));
        assert!(
            planned.outcome == Outcome::WouldChange && planned.incomplete_preview.is_some(),
            "{planned:?}"
        );
    }
    let report = node.apply("site");
    let outcome: BTreeMap<String, Outcome> =
        report.resources.iter().map(|one| (one.id.to_string(), one.outcome)).collect();
    assert_eq!(
        (outcome["file.open"], outcome["file.closed"]),
        (Outcome::Changed, Outcome::Skipped)
    );
    assert_eq!(node.read("/srv/third"), STAMP.to_uppercase());
}

#[test]
fn sensitive_output_is_never_recorded() {
    for (content, hidden) in
        [("\"x ${hostile.it.token}\"", true), ("nonsensitive(hostile.it.token)", false)]
    {
        let node = compiled(&(it("no-outputs@check", "") + &file("reader", content, "")));
        let report = node.apply("site");
        assert_all(&report, Outcome::Changed);
        let written = node.read("/srv/reader");
        let value = written.strip_prefix("x ").unwrap_or(&written);
        let report_text = serde_json::to_string(&report).unwrap();
        assert!(!hidden || !report_text.contains(value), "a sensitive output is in the report");
        let search = std::process::Command::new("grep")
            // The stored module has this text as a constant.
            .args(["-rlF", "--exclude-dir=modules", "-e", value])
            .arg(node.path("state"))
            .output()
            .unwrap();
        assert_eq!(
            search.status.code(),
            Some(1),
            "a sensitive output leaked into the state: {search:?}"
        );
        let report = node.apply("site");
        let report_text = reason(&report, "file.reader");
        assert!(
            of(&report, "file.reader").outcome == Outcome::Failed
                && report_text.contains("which no earlier run recorded"),
            "{report_text}"
        );
    }
}

/// The desired state contains only the slot of the secret, so it stays the same. Only the
/// fingerprint distinguishes a new secret from drift.
#[test]
fn new_deferred_secret_is_not_drift() {
    let manifest = |token: &str| {
        let variable =
            format!("variable \"token\" {{\n  sensitive = true\n  default   = \"{token}\"\n}}\n");
        variable + &it("", "") + &file("reader", "\"${var.token} ${hostile.it.stamp}\"", "")
    };
    let node = compiled(&manifest("first-value"));
    assert_all(&node.apply("site"), Outcome::Changed);
    node.compile("site", &manifest("other-value"));
    let report = node.apply("site");
    let reader = of(&report, "file.reader");
    assert!(reader.outcome == Outcome::Changed && !reader.drift, "{reader:?}");
    assert!(node.read("/srv/reader").starts_with("other-value "));
    fs::write(node.path("root/srv/reader"), "by another hand").unwrap();
    let report = node.apply("site");
    let reader = of(&report, "file.reader");
    assert!(reader.outcome == Outcome::Changed && reader.drift, "{reader:?}");
}

#[test]
fn identity_attribute_cannot_be_deferred() {
    let node = node();
    let of_output =
        it("", "") + "resource \"file\" \"reader\" {\n  path = \"/srv/${hostile.it.stamp}\"\n}\n";
    let message = error_message(&node.try_compile("site", &of_output).unwrap_err());
    for words in [
        "`path` must be known on the controller",
        "`hostile.it.stamp` is known only after",
        "known when the manifest is compiled",
    ] {
        assert!(message.contains(words), "{words}: {message}");
    }
    let of_fact = "resource \"file\" \"reader\" {\n  path = \"/srv/${facts.hostname}\"\n}\n";
    let message = error_message(&node.try_compile("site", of_fact).unwrap_err());
    assert!(
        message.contains("`path` must be known on the controller") && message.contains("--target"),
        "{message}"
    );
}

#[test]
fn unknown_export_gets_suggestion() {
    let node = node();
    for (wrong, right) in [("stmp", "stamp"), ("paht", "path")] {
        let manifest = it("", "") + &file("reader", &format!("hostile.it.{wrong}"), "");
        let message = error_message(&node.try_compile("site", &manifest).unwrap_err());
        assert!(
            message.contains(&format!("`{wrong}`")) && message.contains(&format!("`{right}`")),
            "{message}"
        );
    }
}
