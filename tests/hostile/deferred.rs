//! Resources that are compiled on the node must match the bundle, and outputs must match
//! `describe`.

use runtime_model::digest::ComponentDigest;
use runtime_model::report::{Outcome, Report, ReportedPhase};
use testkit::in_process_node::{error_message, of};
use testkit::{InProcessNode, guests};

use crate::hostile::stage::{apply, manifest};

#[test]
fn outputs_must_match_description() {
    let acts = [
        ("wrong-output", "`stamp` must be string, not a number"),
        ("more-outputs", "does not list the output `more`"),
        ("fewer-outputs", "the output `token` that `describe` lists is missing"),
        ("huge-outputs", "limit of 1048576"),
        ("slot-output", "reserved"),
        ("no-outputs", "the outputs that `describe` lists are missing"),
    ];
    for (act, words) in acts {
        let ended = apply(&manifest(&format!("{act}@apply")));
        let failure = ended.failure();
        assert_eq!(
            (ended.it().outcome, failure.phase),
            (Outcome::Failed, ReportedPhase::Apply),
            "{act}: {failure:?}"
        );
        assert!(
            failure.message.contains("violated the contract") && failure.message.contains(words),
            "{act}: {failure:?}"
        );
        ended.assert_others_converge();
        if act == "no-outputs" {
            continue;
        }
        let node = may_use_srv(&manifest(&format!("{act}@check")));
        node.write("root/srv/scratch/it", "there already\n");
        let report = node.apply("site");
        let failure = of(&report, "hostile.it")
            .failure
            .as_ref()
            .unwrap_or_else(|| panic!("{act}: {report:?}"));
        assert!(
            failure.phase == ReportedPhase::Check && failure.message.contains(words),
            "{act}: {failure:?}"
        );
    }
}

/// Returns a node with a bundle of `manifest`. The hostile guest may use all of `/srv`.
fn may_use_srv(manifest: &str) -> InProcessNode {
    let mut node = InProcessNode::new().with_module("hostile", guests::HOSTILE);
    std::fs::create_dir(node.rooted("/srv/scratch")).unwrap();
    let digest = ComponentDigest::of(guests::HOSTILE);
    let files = "files {\n read = [\"/srv/**\"]\n write = [\"/srv/**\"]\n }";
    node.set_policy(&format!("module \"hostile\" {{\n digest = \"{digest}\"\n {files}\n}}\n"));
    node.compile("site", manifest);
    node
}

/// Returns a manifest with a resource that has outputs, and one whose `note` is deferred. The note
/// waits for facts, or for the outputs of the first resource.
fn waiting(behaviour: &str, note: &str) -> String {
    format!(
        r#"
resource "hostile" "first" {{
  path  = "/srv/first"
  other = "/srv/none"
}}

resource "hostile" "it" {{
  path      = "/srv/it"
  other     = "/srv/other"
  behaviour = "{behaviour}"
  note      = "{note}"
}}

resource "file" "db1" {{
  path    = "/srv/db1"
  content = "db1\n"
}}
"#
    )
}

#[track_caller]
fn assert_refused(report: &Report, phase: ReportedPhase, words: &[&str]) {
    let it = of(report, "hostile.it");
    let failure =
        it.failure.as_ref().unwrap_or_else(|| panic!("the resource must fail: {report:?}"));
    assert_eq!((it.outcome, failure.phase), (Outcome::Refused, phase), "{failure:?}");
    for word in words {
        assert!(failure.message.contains(word), "{word}: {failure:?}");
    }
    assert_eq!(of(report, "file.db1").outcome, Outcome::Changed, "{report:?}");
}

/// Expressions that wait for facts, and for the outputs of another resource.
const NOTES: [&str; 2] =
    ["${facts.hostname}", "${hostile.first.stamp == \"\" ? \"\" : facts.hostname}"];

#[test]
fn additional_claim_on_node_is_refused() {
    for note in NOTES {
        let node = may_use_srv(&waiting("claim-noted@validate", &format!("/srv/{note}-too")));
        let report = node.apply("site");
        assert_refused(
            &report,
            ReportedPhase::Resolve,
            &["the claims that the module returns on this node differ"],
        );
        assert!(!node.rooted("/srv/it").exists());
    }
}

#[test]
fn additional_order_on_node_is_refused() {
    for note in NOTES {
        let node = may_use_srv(&waiting("order-noted@relationships", &format!("file.{note}")));
        let report = node.apply("site");
        assert_refused(
            &report,
            ReportedPhase::Resolve,
            &["`file.db1` before `hostile.it`, but the bundle does not"],
        );
        assert!(!node.rooted("/srv/it").exists());
    }
}

#[test]
fn ordered_action_must_be_requested() {
    // `file.a` is the first other resource by address. It waits for a fact, so its prerequisites
    // are only known on the node.
    let first = "resource \"file\" \"a\" {\n  path = \"/srv/a\"\n  content = facts.hostname\n}\n";
    let node = may_use_srv(&(first.to_owned() + &waiting("push-action@relationships", "x")));
    let report = node.apply("site");
    let failure = of(&report, "file.a").failure.as_ref().unwrap();
    assert_eq!(of(&report, "file.a").outcome, Outcome::Refused, "{failure:?}");
    assert!(
        failure.message.contains("after `hostile.it` for the action `hostile.tidy`"),
        "{failure:?}"
    );
}

#[test]
fn deferred_resource_cannot_add_claims() {
    let node = may_use_srv(&waiting("claim-other@inspect-safety", NOTES[1]));
    let report = node.apply("site");
    assert_refused(&report, ReportedPhase::Inspect, &["also claims the path `/srv/other`"]);
    assert!(!node.ledger().claims_of("site").contains_key("/srv/other"));
}

#[test]
fn deferred_resource_is_checked_for_conflicts() {
    let node = may_use_srv(&waiting("conflict@composition-conflicts", NOTES[1]));
    let report = node.apply("site");
    assert_refused(&report, ReportedPhase::Inspect, &["it is never alone"]);
    assert_eq!(
        of(&report, "hostile.first").outcome,
        Outcome::Changed,
        "a refused resource must not block the others"
    );
    assert!(!node.rooted("/srv/it").exists());
    let error = may_use_srv(&waiting("conflict@composition-conflicts", NOTES[0]))
        .try_apply("site")
        .unwrap_err();
    assert!(
        error_message(&error).contains("it is never alone"),
        "an error found in admission must refuse the run: {}",
        error_message(&error)
    );
}
