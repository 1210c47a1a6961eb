//! Guests whose results violate the contract. The host treats such a result like a trap.

use runtime_model::report::{Outcome, ReportedPhase};
use testkit::in_process_node::{error_code, error_message, of};

use crate::hostile::stage::{apply, manifest, manifest_with, node};

#[test]
fn invalid_json_fails_resource() {
    for (place, phase) in [
        ("check", ReportedPhase::Check),
        ("apply", ReportedPhase::Apply),
        ("verify", ReportedPhase::Verify),
    ] {
        for act in ["bad-json", "deep-json"] {
            let ended = apply(&manifest(&format!("{act}@{place}")));
            let failure = ended.failure();
            assert_eq!(
                (ended.it().outcome, failure.phase),
                (Outcome::Failed, phase),
                "{act}@{place}: {failure:?}"
            );
            assert!(
                failure.message.contains("violated the contract"),
                "{act}@{place}: {failure:?}"
            );
            ended.assert_others_converge();
        }
    }
}

#[test]
fn oversized_result_fails_resource() {
    let places = ["inspect-safety", "composition-conflicts", "check", "apply", "verify"];
    for (act, place) in
        places.iter().flat_map(|place| [("huge-string", place), ("huge-list", place)])
    {
        let behaviour = format!("{act}@{place}");
        let ended = apply(&manifest(&behaviour));
        let size = serde_json::to_string(&ended.report).unwrap().len();
        assert!(size < 1 << 20, "{behaviour}: a report of {size} bytes");
        // A long list of numbers is large, but still within the size limit for JSON.
        let is_short = act == "huge-list" && matches!(*place, "apply" | "verify");
        let has_no_such_act = matches!(
            (act, *place),
            ("huge-string", "inspect-safety") | ("huge-list", "composition-conflicts")
        );
        if !is_short && !has_no_such_act {
            assert_eq!(
                ended.it().outcome,
                Outcome::Failed,
                "{behaviour}: {:?}",
                ended.it().outcome
            );
        }
        ended.assert_others_converge();
    }
}

#[test]
fn unsupported_shared_action_fails_resource() {
    let ended = apply(&manifest("undeclared-prerequisite@check"));
    assert_eq!(ended.it().outcome, Outcome::Failed, "{:?}", ended.it());
    assert!(ended.failure().message.contains("daemon-reload"), "{:?}", ended.failure());
    ended.assert_nothing_changed();
}

#[test]
fn late_claim_needs_grant() {
    let ended = apply(&manifest("claim-other@inspect-safety"));
    assert_eq!(
        (ended.it().outcome, ended.failure().phase),
        (Outcome::Refused, ReportedPhase::Inspect),
        "{:?}",
        ended.it()
    );
    assert!(ended.failure().message.contains("/srv/secret/kept"), "{:?}", ended.failure());
    let ledger = ended.node.ledger();
    assert!(ledger.claims.iter().all(|held| held.key != "/srv/secret/kept"), "{ledger:?}");
    ended.assert_others_converge();
}

#[test]
fn late_claim_can_conflict() {
    let node = node();
    let file = "resource \"file\" \"neighbour\" {\n  path = \"/srv/scratch/neighbour\"\n  content = \"x\"\n}\n";
    let it = manifest_with(
        "/srv/scratch/it",
        "/srv/scratch/neighbour",
        "claim-other@inspect-safety",
        "",
    );
    node.compile("site", &(it + file));
    let before = node.exact();
    let error = node.try_apply("site").unwrap_err();
    let message = error_message(&error);
    assert!(
        error_code(&error) == 4
            && message.contains("`file.neighbour`")
            && message.contains("`hostile.it`"),
        "{message}"
    );
    assert_eq!(node.exact(), before);
}

#[test]
fn missing_capability_fails_before_check() {
    let ended = apply(&manifest("need-more@validate"));
    assert_eq!(
        (ended.it().outcome, ended.failure().phase),
        (Outcome::Failed, ReportedPhase::Inspect),
        "{:?}",
        ended.it()
    );
    assert_eq!(
        ended.failure().message,
        "this node does not support `files.read`, which the resource needs"
    );
    ended.assert_nothing_changed();
    ended.assert_others_converge();
}

#[test]
fn conflict_during_run_refuses_change() {
    let node = node();
    let flag =
        "resource \"file\" \"flag\" {\n  path    = \"/srv/scratch/flag\"\n  content = \"x\"\n}\n";
    let behaviour = "conflict-with-other@composition-conflicts";
    let it =
        manifest_with("/srv/scratch/it", "/srv/scratch/flag", behaviour, "require = [file.flag]");
    node.compile("site", &(it + flag));
    let report = node.apply("site");
    let it = of(&report, "hostile.it");
    let failure = it.failure.as_ref().unwrap_or_else(|| panic!("the resource must fail: {it:?}"));
    assert_eq!(
        (it.outcome, failure.phase),
        (Outcome::Refused, ReportedPhase::Inspect),
        "{failure:?}"
    );
    assert_eq!(failure.message, "it does not go with the other one");
    assert_eq!(of(&report, "file.flag").outcome, Outcome::Changed, "earlier changes must remain");
    assert!(node.ledger().intents.iter().all(|intent| intent.resource != "hostile.it"));
    let error = node.try_apply("site").unwrap_err();
    assert_eq!(error_code(&error), 4, "later runs must be refused: {}", error_message(&error));
}
