use runtime_model::canonical::CanonicalJson;

use super::*;
use crate::hazard_tests::intention;
use crate::journal::entry::{ResourceRecord, Settlement};
use crate::journal::obligation::ObligationStatus;
use crate::journal::status::{IntentId, IntentOutcome, IntentResolution};
use crate::store::Store;
use crate::tests::{admit, begin, claimed, disown, id, location, name};

/// Returns a state in which `site` holds three paths for two resources. `other` shares one of the
/// paths.
fn store_with_claims() -> (tempfile::TempDir, Store) {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    admit(
        &mut store,
        "site",
        vec![claimed("file.a", &["/a", "/a2"], "x"), claimed("file.b", &["/b"], "same")],
        &[],
    )
    .unwrap();
    admit(&mut store, "other", vec![claimed("file.o", &["/b"], "same")], &[]).unwrap();
    (base, store)
}

fn paths(claims: &[HeldClaim]) -> Vec<String> {
    claims.iter().map(|held| format!("{} {}", held.resource, held.claim.key)).collect()
}

fn left(store: &Store) -> Vec<String> {
    let describe = |holding: ClaimHolding| {
        format!("{} {} {}", holding.owner, holding.held.resource, holding.held.claim.key)
    };
    store.view().holdings(None, None).unwrap().into_iter().map(describe).collect()
}

/// Starts a change of `resource` and leaves it open. `subscriber` owes a refresh after the change.
fn intend(store: &mut Store, resource: &str, subscriber: Option<&str>) -> (RunId, IntentId) {
    let run = begin(store, "site");
    let mut batch = store.batch().unwrap();
    let subscribers = subscriber.into_iter().map(id).collect();
    let (intent, _) = batch
        .intend(&run, &crate::journal::entry::NewIntent { subscribers, ..intention(resource, 1) })
        .unwrap();
    batch.commit().unwrap();
    (run, intent)
}

fn settle(store: &mut Store, (run, intent): &(RunId, IntentId)) {
    let record = ResourceRecord {
        component: runtime_model::digest::ComponentDigest::of(b"c"),
        schema_version: 1,
        inputs: CanonicalJson::from_canonical("{}"),
        outputs: None,
        observed: None,
        secrets: None,
        removal: crate::journal::Removal::default(),
        converged: true,
    };
    let settlement = Settlement {
        ending: IntentOutcome::Done,
        record: Some(record),
        detail: None,
        closes: Vec::new(),
    };
    let mut batch = store.batch().unwrap();
    batch.settle(run, *intent, &settlement).unwrap();
    batch.commit().unwrap();
}

#[test]
fn disown_journals_every_claim() {
    let (_base, mut store) = store_with_claims();
    let asked = disown("site", None);
    assert_eq!(left(&store).len(), 4);
    let disowned = store.disown(&asked).unwrap();
    assert_eq!(paths(&disowned.claims), ["file.a /a", "file.a /a2", "file.b /b"]);
    assert_eq!(left(&store), ["other file.o /b"], "what another owner holds too stays with it");
    let runs = store.view().runs_with_prefix(asked.run.as_str(), 2).unwrap();
    let [run] = runs.as_slice() else { panic!("the disowning is a run on record: {runs:?}") };
    assert_eq!(
        (run.kind, run.ending, run.owner.clone()),
        (RunKind::Disown, Some(RunEnding::Disowned), Some(name("site")))
    );
    let entries = store.view().entries(&asked.run).unwrap();
    let events: Vec<&str> = entries.iter().map(|entry| entry.event.as_str()).collect();
    assert_eq!(events, ["run_began", "disowned", "disowned", "disowned", "run_ended"]);
    let detail = entries[1].detail.as_deref().unwrap();
    insta::assert_snapshot!(detail, @r#"{"claim":{"domain":"path","key":"/a","qualifier":""},"resource":"file.a"}"#);
    assert_eq!(serde_json::from_str::<HeldClaim>(detail).unwrap(), disowned.claims[0]);
    admit(&mut store, "third", vec![claimed("file.c", &["/a"], "theirs")], &[])
        .expect("the path is free");
}

#[test]
fn disown_of_object_keeps_others() {
    let (_base, mut store) = store_with_claims();
    for resource in ["file.a", "file.b"] {
        let begun = intend(&mut store, resource, None);
        settle(&mut store, &begun);
    }
    let disowned = store.disown(&disown("site", Some("/a2"))).unwrap();
    assert_eq!(paths(&disowned.claims), ["file.a /a2"]);
    assert_eq!(disowned.forgotten, [id("file.a")]);
    assert_eq!(left(&store), ["other file.o /b", "site file.a /a", "site file.b /b"]);
    assert!(store.view().recorded(&name("site"), &id("file.b")).unwrap().is_some());
}

#[test]
fn empty_disown_writes_nothing() {
    let (_base, mut store) = store_with_claims();
    let before = store.view().runs(None, 99).unwrap();
    let commits = store.commits();
    assert!(store.disown(&disown("site", Some("/none"))).unwrap().is_empty());
    assert!(store.disown(&disown("nobody", None)).unwrap().is_empty());
    assert_eq!((store.view().runs(None, 99).unwrap(), store.commits()), (before, commits));
}

#[test]
fn disown_rejects_unsettled_changes() {
    let (_base, mut store) = store_with_claims();
    let (_, intent) = intend(&mut store, "file.a", None);
    let error_for = |path| store.view().disownable(&disown("site", path)).unwrap_err();
    for path in [None, Some("/a")] {
        assert!(
            matches!(error_for(path), StoreError::Blocked { resource, .. } if resource == id("file.a")),
            "{path:?}"
        );
    }
    assert!(matches!(store.disown(&disown("site", None)), Err(StoreError::Blocked { .. })));
    assert_eq!(left(&store).len(), 4, "a refused disown rolls nothing back");
    assert_eq!(
        paths(&store.disown(&disown("site", Some("/b"))).unwrap().claims),
        ["file.b /b"],
        "another resource is not concerned"
    );
    let recovery = begin(&mut store, "site");
    store.resolve(&recovery, intent, IntentResolution::Recovered, None).unwrap();
    assert_eq!(
        paths(&store.disown(&disown("site", None)).unwrap().claims),
        ["file.a /a", "file.a /a2"]
    );
}

#[test]
fn full_disown_drops_owed_refreshes() {
    let (_base, mut store) = store_with_claims();
    let begun = intend(&mut store, "file.a", Some("file.b"));
    settle(&mut store, &begun);
    assert_eq!(
        store.disown(&disown("site", Some("/b"))).unwrap().lapsed,
        [],
        "the next version still owes it"
    );
    let disowned = store.disown(&disown("site", None)).unwrap();
    let lapsed: Vec<_> =
        disowned.lapsed.iter().map(|owed| (owed.subscriber.clone(), owed.status)).collect();
    assert_eq!(lapsed, [(id("file.b"), ObligationStatus::Owed)]);
    assert_eq!(store.view().open_work().unwrap().obligations, 0);
}
