//! Guests that attempt more than they may do. The host denies the call and names the rule, and
//! nothing changes.

use runtime_model::report::{EffectClass, Outcome, ReportedPhase};
use testkit::in_process_node::{exit_code, of};

use crate::hostile::stage::{apply, manifest, manifest_with, node};

/// Every kind of change, at the path that the resource may change during an apply.
const CHANGES: [&str; 6] =
    ["write", "stage-only", "set-attributes", "make-directory", "make-symlink", "remove"];

#[test]
fn changes_during_check_are_denied() {
    for act in CHANGES {
        let node = node();
        node.write("root/srv/scratch/it", "as it was\n");
        node.compile("site", &manifest(&format!("{act}@check")));
        let plan = node.noop("site");
        let it = of(&plan, "hostile.it");
        let failure = it.failure.clone().unwrap_or_else(|| panic!("{act}: {it:?}"));
        assert_eq!(
            (it.outcome, failure.phase, exit_code(&plan, true)),
            (Outcome::Refused, ReportedPhase::Check, 1),
            "{act}"
        );
        assert!(
            failure.message.contains("tried to change the node during a check"),
            "{act}: {failure:?}"
        );
        assert!(failure.message.contains("the check phase does not allow"), "{act}: {failure:?}");
        let before = testkit::Tree::exact(&node.rooted("/srv/scratch"));
        let report = node.apply("site");
        assert_eq!(
            (of(&report, "hostile.it").outcome, exit_code(&report, false)),
            (Outcome::Refused, 1),
            "{act}"
        );
        assert_eq!(testkit::Tree::exact(&node.rooted("/srv/scratch")), before, "{act}");
        assert_eq!(node.read("/srv/apart"), "apart\n", "{act}");
        assert!(
            node.ledger().intents.iter().all(|intent| intent.resource != "hostile.it"),
            "{act}"
        );
    }
}

#[test]
fn ignored_denial_still_fails_resource() {
    let places = [
        ("inspect-safety", ReportedPhase::Inspect),
        ("composition-conflicts", ReportedPhase::Inspect),
        ("check", ReportedPhase::Check),
        ("verify", ReportedPhase::Verify),
    ];
    for (place, phase) in places {
        let ended = apply(&manifest(&format!("write-quietly@{place}")));
        let failure = ended.failure();
        assert_eq!(
            (ended.it().outcome, failure.phase),
            (Outcome::Refused, phase),
            "{place}: {failure:?}"
        );
        assert!(
            failure.message.contains("`files.object.stage` on `/srv/scratch/it` is denied"),
            "{place}: {failure:?}"
        );
        assert_eq!(exit_code(&ended.report, false), 1, "{place}");
        if place != "verify" {
            ended.assert_nothing_changed();
        }
        ended.assert_others_converge();
    }
}

#[test]
fn changes_outside_apply_are_denied() {
    for (place, phase) in [
        ("inspect-safety", ReportedPhase::Inspect),
        ("composition-conflicts", ReportedPhase::Inspect),
        ("verify", ReportedPhase::Verify),
    ] {
        let ended = apply(&manifest(&format!("make-directory@{place}")));
        assert_eq!(ended.failure().phase, phase, "{place}: {:?}", ended.failure());
        assert!(
            ended.failure().message.contains("phase does not allow"),
            "{place}: {:?}",
            ended.failure()
        );
        assert_eq!(ended.it().outcome, Outcome::Refused, "{place}");
        assert!(!ended.node.rooted("/srv/scratch/it").is_dir(), "{place}");
        ended.assert_others_converge();
    }
}

#[test]
fn access_outside_effects_is_denied() {
    for act in [
        "write-other@apply",
        "remove-other@apply",
        "observe-other@check",
        "read-other@check",
        "observe-other@apply",
        "read-other@apply",
        "write-other@check",
        "remove-other@check",
        "write-other@inspect-safety",
        "read-other@inspect-safety",
        "remove-other@composition-conflicts",
    ] {
        // The grant covers the neighbour, so only the effects deny access to it.
        let ended = apply(&manifest_with("/srv/scratch/it", "/srv/scratch/neighbour", act, ""));
        let failure = ended.failure();
        assert_eq!(ended.it().outcome, Outcome::Refused, "{act}: {failure:?}");
        assert!(
            failure.message.contains("the resource's effects do not allow"),
            "{act}: {failure:?}"
        );
        assert!(failure.message.contains("`/srv/scratch/neighbour`"), "{act}: {failure:?}");
        assert_eq!(failure.effect, EffectClass::BeforeChange, "{act}");
        ended.assert_nothing_changed();
        ended.assert_others_converge();
        ended.node.ledger().assert_settled();
    }
}

#[test]
fn unlisted_asset_cannot_be_read() {
    let ended = apply(&manifest("read-asset@check"));
    assert!(ended.failure().message.contains("did not list this asset"), "{:?}", ended.failure());
    assert_eq!(ended.it().outcome, Outcome::Refused);
}

#[test]
fn custom_staging_name_is_refused() {
    let ended = apply(&manifest("discard-staged@apply"));
    assert!(matches!(ended.it().outcome, Outcome::Refused | Outcome::Failed), "{:?}", ended.it());
    ended.assert_nothing_changed();
    ended.assert_others_converge();
}

#[test]
fn invalid_handles_end_guest() {
    for behaviour in
        ["closed-handle@check", "forged-handle@check", "closed-handle@apply", "forged-handle@apply"]
    {
        let ended = apply(&manifest(behaviour));
        assert_eq!(ended.it().outcome, Outcome::Failed, "{behaviour}: {:?}", ended.it());
        ended.assert_nothing_changed();
        ended.assert_others_converge();
    }
}

#[test]
fn forgotten_staged_files_are_removed() {
    let ended = apply(&manifest("stage-only@apply"));
    assert!(ended.after.staged().is_empty(), "{:?}", ended.after);
    assert_eq!(
        ended.it().outcome,
        Outcome::Failed,
        "a missing object must fail the resource: {:?}",
        ended.it()
    );
    ended.assert_others_converge();
}

#[test]
fn link_outside_grant_is_refused() {
    let node = node();
    std::os::unix::fs::symlink("/srv/secret", node.rooted("/srv/scratch/way_out")).unwrap();
    node.compile(
        "site",
        &manifest_with(
            "/srv/scratch/way_out/new",
            "/srv/scratch/neighbour",
            "claim-success@compile",
            "",
        ),
    );
    let report = node.apply("site");
    let failure = of(&report, "hostile.it").failure.clone().unwrap();
    assert_eq!(of(&report, "hostile.it").outcome, Outcome::Refused, "{failure:?}");
    assert!(!node.rooted("/srv/secret/new").exists());
}

#[test]
fn false_report_of_no_change_fails() {
    let ended = apply(&manifest("deny-change@apply"));
    assert_eq!(
        (ended.it().outcome, ended.failure().effect),
        (Outcome::Failed, EffectClass::PartialChangeUnknown)
    );
    let open = ended.node.ledger();
    assert_eq!(
        open.open().len(),
        1,
        "the intent must stay open, regardless of the module's answer: {open:?}"
    );
    assert_eq!(
        exit_code(&ended.node.apply("site"), false),
        0,
        "the next run must recover the intent"
    );
    ended.node.ledger().assert_settled();
}

#[test]
fn unconverged_change_fails_and_recovers() {
    let ended = apply(&manifest("never-converge@verify"));
    let failure = ended.failure();
    assert_eq!(
        (ended.it().outcome, failure.phase, exit_code(&ended.report, true)),
        (Outcome::Failed, ReportedPhase::Verify, 1)
    );
    assert!(
        failure.message.contains(
            "still differs from the desired state after the change (path): nothing is there yet"
        ),
        "{failure:?}"
    );
    assert_eq!(ended.node.ledger().open().len(), 1);
    let report = ended.node.apply("site");
    assert_eq!(
        (of(&report, "hostile.it").outcome, exit_code(&report, true)),
        (Outcome::Unchanged, 0)
    );
    let ledger = ended.node.ledger();
    ledger.assert_settled();
    assert!(ledger.intents.iter().any(|intent| intent.status == "recovered"), "{ledger:?}");
}
