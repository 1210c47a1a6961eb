//! Reports for the tests of this crate and of others.

use std::collections::BTreeMap;

use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::report::{
    Action, Change, EffectClass, Failure, Outcome, REPORT_VERSION, Report, ReportedLimits,
    ReportedPhase, ResourceReport, RunMode,
};
use serde_json::json;

pub fn report(resources: Vec<ResourceReport>) -> Report {
    Report {
        report_version: REPORT_VERSION,
        is_undo: false,
        rehearsal: None,
        awaits_confirmation: false,
        may_end_login: false,
        needs_reboot: false,
        selection: Default::default(),
        run: None,
        mode: RunMode::Noop,
        owner: "site".parse().unwrap(),
        serial: 3,
        bundle: BundleDigest::from_bytes([0xab; 32]),
        modules: BTreeMap::from([("file".to_owned(), ComponentDigest::from_bytes([0x1c; 32]))]),
        started: "2025-01-01T00:00:00Z".to_owned(),
        ended: "2025-01-01T00:00:01Z".to_owned(),
        files_read: 3,
        notes: Vec::new(),
        resources,
    }
}

pub fn applied(resources: Vec<ResourceReport>) -> Report {
    let run = Some("00112233445566778899aabbccddeeff".parse().unwrap());
    Report { mode: RunMode::Apply, run, ..report(resources) }
}

pub fn resource(id: &str, outcome: Outcome, action: Action) -> ResourceReport {
    ResourceReport {
        outcome,
        action,
        duration_us: 1500,
        ..ResourceReport::untouched(id.parse().unwrap())
    }
}

pub fn unchanged() -> ResourceReport {
    resource("file.same", Outcome::Unchanged, Action::Unchanged)
}

pub fn created_with_diff() -> ResourceReport {
    let change = |attribute: &str, before, after, reason: &str, diff: Option<&str>| Change {
        attribute: attribute.to_owned(),
        before,
        after,
        reason: reason.to_owned(),
        diff: diff.map(str::to_owned),
        path: None,
    };
    ResourceReport {
        changes: vec![
            change("ensure", Some(json!("absent")), Some(json!("file")), "does not exist", None),
            change(
                "content",
                None,
                None,
                "the bytes differ",
                Some("@@ -0,0 +1,2 @@\n+Welcome to db1\n+\tBe kind\n"),
            ),
            change("mode", None, Some(json!("0644")), "the mode differs", None),
        ],
        ..resource("file.motd", Outcome::WouldChange, Action::Create)
    }
}

pub fn mode_update() -> ResourceReport {
    let change = Change {
        attribute: "mode".to_owned(),
        before: Some(json!("0600")),
        after: Some(json!("0644")),
        reason: "the mode differs".to_owned(),
        diff: None,
        path: None,
    };
    ResourceReport {
        changes: vec![change],
        ..resource("file.hosts", Outcome::WouldChange, Action::Update)
    }
}

pub fn drifted() -> ResourceReport {
    ResourceReport { drift: true, outcome: Outcome::Changed, ..mode_update() }
}

pub fn failure() -> Failure {
    Failure {
        is_change_in_check: false,
        module: "file".to_owned(),
        phase: ReportedPhase::Apply,
        effect: EffectClass::UnknownOutcome,
        attribute: Some("content".to_owned()),
        message: "exceeded the deadline of 30000 ms".to_owned(),
        hint: Some("increase `meta { timeout }` if the work needs more time".to_owned()),
        limit: Some("deadline 30000ms".to_owned()),
    }
}

pub fn limits() -> ReportedLimits {
    ReportedLimits { deadline_ms: 30_000, memory_bytes: 64 << 20, memory_used_bytes: 1_245_184 }
}

pub fn failed() -> ResourceReport {
    ResourceReport {
        limits: Some(limits()),
        failure: Some(failure()),
        log: vec!["writing\nstill writing".to_owned().into()],
        ..resource("file.slow", Outcome::Failed, Action::Update)
    }
}

pub fn refused() -> ResourceReport {
    let denial = Failure {
        phase: ReportedPhase::Check,
        effect: EffectClass::BeforeChange,
        attribute: None,
        message: "`files.write` of `/etc/shadow` is denied: the phase `check` allows no changes"
            .to_owned(),
        hint: None,
        limit: None,
        ..failure()
    };
    ResourceReport {
        failure: Some(denial),
        ..resource("file.sly", Outcome::Refused, Action::Update)
    }
}

pub fn resource_with_reason(id: &str, outcome: Outcome, reason: &str) -> ResourceReport {
    ResourceReport { reason: Some(reason.to_owned()), ..resource(id, outcome, Action::Skip) }
}

pub fn skipped() -> ResourceReport {
    resource_with_reason("file.gated", Outcome::Skipped, "`control { if }` is false")
}

pub fn unmet() -> ResourceReport {
    resource_with_reason("file.later", Outcome::Unmet, "it requires `file.slow`, which failed")
}

pub fn unresolved() -> ResourceReport {
    resource_with_reason(
        "file.open",
        Outcome::Unresolved,
        "run 00112233445566778899aabbccddeeff was interrupted during a change",
    )
}
