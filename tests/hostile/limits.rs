//! Guests that exhaust time, memory or handles. Each ends at its limit, the report names the
//! limit, and the rest of the bundle converges.

use std::time::{Duration, Instant};

use runtime_model::report::{EffectClass, Outcome, ReportedPhase};
use testkit::in_process_node::exit_code;

use crate::hostile::stage::{ApplyResult, apply, manifest, manifest_with};

fn spin(place: &str, timeout: &str) -> ApplyResult {
    let text = manifest_with("/srv/scratch/it", "/srv/secret/kept", &format!("spin@{place}"), "");
    apply(&text.replace("\"60s\"", &format!("{timeout:?}")))
}

#[test]
fn spinning_guest_ends_at_deadline() {
    let places = [
        ("inspect-safety", ReportedPhase::Inspect),
        ("composition-conflicts", ReportedPhase::Inspect),
        ("check", ReportedPhase::Check),
        ("apply", ReportedPhase::Apply),
        ("verify", ReportedPhase::Verify),
    ];
    for (place, phase) in places {
        let ended = spin(place, "1s");
        let failure = ended.failure();
        assert_eq!(
            (failure.module.as_str(), failure.phase),
            ("hostile", phase),
            "{place}: {failure:?}"
        );
        assert_eq!(failure.limit.as_deref(), Some("deadline 1000ms"), "{place}: {failure:?}");
        assert!(
            failure.hint.as_deref().is_some_and(|hint| hint.contains("timeout")),
            "{place}: {failure:?}"
        );
        assert_eq!(
            (ended.it().outcome, exit_code(&ended.report, true)),
            (Outcome::Failed, 1),
            "{place}"
        );
        ended.assert_others_converge();
    }
}

#[test]
fn waiting_guest_ends_at_deadline() {
    for (place, effect) in
        [("check", EffectClass::BeforeChange), ("verify", EffectClass::UnknownOutcome)]
    {
        let ended = apply(&manifest(&format!("sleep@{place}")).replace("60s", "2s"));
        let failure = ended.failure();
        assert_eq!((failure.limit.as_deref(), failure.effect), (Some("deadline 2000ms"), effect));
        ended.assert_others_converge();
    }
}

#[test]
fn timeout_before_change_is_settled() {
    let ended = spin("apply", "1s");
    assert_eq!(ended.failure().effect, EffectClass::BeforeChange);
    ended.assert_nothing_changed();
    ended.node.ledger().assert_settled();
}

#[test]
fn timeout_after_change_is_recovered() {
    let ended = spin("verify", "1s");
    assert_eq!(ended.failure().effect, EffectClass::UnknownOutcome);
    assert_eq!(ended.node.ledger().open().len(), 1);
    let report = ended.node.apply("site");
    assert_eq!(exit_code(&report, true), 0, "the change must be complete: {report:?}");
    ended.node.ledger().assert_settled();
}

/// Returns a manifest with two resources of one type, which have the timeouts `first` and `second`.
/// The second resource makes each call of `composition-conflicts` take three seconds.
fn slow_composition(first: &str, second: &str) -> String {
    format!(
        r#"
resource "hostile" "it" {{
  path  = "/srv/scratch/it"
  other = "/srv/secret/kept"
  meta {{ timeout = "{first}" }}
}}

resource "hostile" "slow" {{
  path      = "/srv/scratch/neighbour"
  other     = "/srv/secret/kept"
  behaviour = "dawdle@composition-conflicts"
  meta {{ timeout = "{second}" }}
}}
"#
    )
}

#[test]
fn conflict_check_uses_longest_deadline() {
    let node = crate::hostile::stage::node();
    node.compile("site", &slow_composition("2s", "60s"));
    let since = Instant::now();
    let report = node.apply("site");
    let it = testkit::in_process_node::of(&report, "hostile.it");
    assert_eq!(
        it.outcome,
        Outcome::Changed,
        "the module's deadline must pause while it waits: {it:?}"
    );
    assert_eq!(testkit::in_process_node::of(&report, "hostile.slow").outcome, Outcome::Unchanged);
    assert!(since.elapsed() >= Duration::from_secs(6), "the module must be called twice");
    node.ledger().assert_settled();
}

#[test]
fn slow_conflict_check_fails_type() {
    let node = crate::hostile::stage::node();
    node.compile("site", &slow_composition("1s", "2s"));
    let report = node.apply("site");
    for id in ["hostile.it", "hostile.slow"] {
        let failure = testkit::in_process_node::of(&report, id).failure.clone().unwrap();
        assert_eq!(
            (failure.phase, failure.limit.as_deref()),
            (ReportedPhase::Inspect, Some("deadline 2000ms")),
            "{id}: {failure:?}"
        );
    }
    assert!(!node.rooted("/srv/scratch/it").exists());
}

#[test]
fn policy_shortens_deadline() {
    let mut node = crate::hostile::stage::node();
    node.set_policy(
        &crate::hostile::stage::policy().replace("memory = \"32MiB\"", "deadline = \"500ms\""),
    );
    node.compile("site", &manifest("spin@check"));
    let report = node.apply("site");
    let failure = testkit::in_process_node::of(&report, "hostile.it").failure.clone().unwrap();
    assert_eq!(failure.limit.as_deref(), Some("deadline 500ms"));
}

#[test]
fn allocating_guest_ends_at_memory_limit() {
    for (place, phase) in [
        ("inspect-safety", ReportedPhase::Inspect),
        ("check", ReportedPhase::Check),
        ("apply", ReportedPhase::Apply),
    ] {
        let ended = apply(&manifest(&format!("allocate@{place}")));
        let failure = ended.failure();
        assert_eq!(
            (failure.phase, failure.limit.as_deref()),
            (phase, Some("memory 33554432B")),
            "{place}: {failure:?}"
        );
        assert!(
            failure.hint.as_deref().is_some_and(|hint| hint.contains("limits { memory }")),
            "{place}: {failure:?}"
        );
        ended.assert_nothing_changed();
        ended.assert_others_converge();
        ended.node.ledger().assert_settled();
    }
}

#[test]
fn endless_recursion_fails_only_resource() {
    for (place, phase) in [("check", ReportedPhase::Check), ("apply", ReportedPhase::Apply)] {
        let ended = apply(&manifest(&format!("recurse@{place}")));
        let failure = ended.failure();
        assert_eq!(failure.phase, phase, "{place}: {failure:?}");
        // A guest keeps part of its stack in linear memory. Its compiler determines which of the
        // two limits it reaches first.
        let ends = ["stack overflow", "wasm trap: out of bounds memory access"];
        assert!(ends.iter().any(|end| failure.message.ends_with(end)), "{place}: {failure:?}");
        ended.assert_nothing_changed();
        ended.assert_others_converge();
    }
}

#[test]
fn trap_fails_only_its_resource() {
    for (place, phase) in [
        ("inspect-safety", ReportedPhase::Inspect),
        ("check", ReportedPhase::Check),
        ("apply", ReportedPhase::Apply),
        ("verify", ReportedPhase::Verify),
    ] {
        let ended = apply(&manifest(&format!("trap@{place}")));
        let failure = ended.failure();
        assert_eq!(
            (failure.phase, failure.limit.as_deref()),
            (phase, None),
            "{place}: {failure:?}"
        );
        assert!(
            failure.message.contains("`hostile`")
                && failure.message.contains("panicked")
                && failure.message.contains("acts.rs:35"),
            "{place}: {failure:?}"
        );
        ended.assert_others_converge();
    }
}

#[test]
fn handles_and_log_are_bounded() {
    for behaviour in
        ["leak-handles@check", "flood-log@check", "leak-handles@apply", "flood-log@apply"]
    {
        let ended = apply(&manifest(behaviour));
        let log: usize = ended.it().log.iter().map(|entry| entry.to_string().len()).sum();
        assert!(log <= 64 << 10, "{behaviour}: {log} bytes");
        ended.assert_others_converge();
    }
}
