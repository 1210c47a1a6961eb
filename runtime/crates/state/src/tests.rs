use std::collections::BTreeMap;
use std::path::Path;

use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::{Claim, ClaimedObject};
use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use runtime_model::key::Key;
use runtime_model::report::Summary;

use super::*;
use crate::journal::random_run_id;
use crate::journal::status::IntentResolution;

pub(super) fn name(text: &str) -> OwnerName {
    text.parse().unwrap()
}

pub(super) fn id(text: &str) -> ResourceId {
    text.parse().unwrap()
}

pub(super) fn location(base: &Path) -> StateLocation {
    let root = base.join("root");
    std::fs::create_dir_all(&root).unwrap();
    StateLocation { directory: base.join("state"), root }
}

pub(super) fn begin(store: &mut Store, owner: &str) -> RunId {
    let run = random_run_id();
    store
        .begin_run(&RunStart {
            author: None,
            run: run.clone(),
            kind: RunKind::Apply,
            owner: Some(name(owner)),
            at: 1,
        })
        .unwrap();
    run
}

pub(super) fn receipt(owner: &str) -> Receipt {
    Receipt {
        owner: name(owner),
        bundle: BundleDigest::of(owner.as_bytes()),
        serial: 3,
        components: BTreeMap::from([("file".parse().unwrap(), ComponentDigest::of(b"c"))]),
        policy: r#"{"grants":[]}"#.into(),
        at: 5,
    }
}

/// Returns a resource that claims `paths` and declares `content`.
pub(super) fn claimed(resource: &str, paths: &[&str], content: &str) -> ResourceClaims {
    let claim = |path: &&str| Claim {
        domain: "path".into(),
        key: Key::from(*path),
        qualifier: String::new(),
    };
    ResourceClaims {
        resource: id(resource),
        claims: paths.iter().map(claim).collect(),
        digest: Some(runtime_model::cache::CacheKey::of(&(paths, content)).into()),
        declared: Some(CanonicalJson::from_canonical(format!("{{\"content\":\"{content}\"}}"))),
    }
}

pub(super) fn admit(
    store: &mut Store,
    owner: &str,
    resources: Vec<ResourceClaims>,
    skipped: &[&str],
) -> Result<(), StoreError> {
    let run = begin(store, owner);
    let skipped = skipped.iter().map(|resource| id(resource)).collect();
    store.admit(&Admission {
        run,
        receipt: receipt(owner),
        resources,
        skipped,
        old: OldObjects::default(),
    })
}

/// Returns the disowning of everything that `owner` holds, or of one path.
pub(super) fn disown(owner: &str, path: Option<&str>) -> Disowning {
    let object = path.map(|path| ClaimedObject { domain: "path".into(), key: Key::from(path) });
    Disowning { run: random_run_id(), owner: name(owner), object, undeleted: Vec::new(), at: 7 }
}

fn conflicts(result: Result<(), StoreError>) -> String {
    match result {
        Err(StoreError::Conflicts(conflicts)) => conflicts.to_string(),
        other => panic!("it must be refused for conflicts, not {other:?}"),
    }
}

#[test]
fn admit_rejects_claims_of_other_owner() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    admit(&mut store, "site", vec![claimed("file.motd", &["/etc/motd"], "a")], &[]).unwrap();
    let asked =
        vec![claimed("file.new", &["/etc/new"], "x"), claimed("file.hello", &["/etc/motd"], "b")];
    let error = conflicts(admit(&mut store, "other", asked.clone(), &[]));
    insta::assert_snapshot!(error, @"`file.hello` of `other` cannot claim path `/etc/motd`: already claimed by `file.motd` of `site` with another `content`");
    assert_eq!(
        store.view().newest_receipt(&name("other")).unwrap(),
        None,
        "a refused bundle has no receipt"
    );
    admit(&mut store, "third", vec![claimed("file.new", &["/etc/new"], "y")], &[])
        .expect("`/etc/new` was not taken");
    assert!(
        !store.view().conflicts(&name("other"), &asked, &[]).unwrap().is_empty(),
        "asking takes nothing"
    );
}

#[test]
fn owners_share_equal_declarations() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    admit(&mut store, "one", vec![claimed("file.a", &["/x"], "same")], &[]).unwrap();
    admit(&mut store, "two", vec![claimed("file.b", &["/x"], "same")], &[]).unwrap();
    conflicts(admit(&mut store, "one", vec![claimed("file.a", &["/x"], "new")], &[]));
    assert_eq!(store.disown(&disown("two", None)).unwrap().claims.len(), 1);
    admit(&mut store, "one", vec![claimed("file.a", &["/x"], "new")], &[]).unwrap();
}

#[test]
fn new_version_releases_dropped_claims() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    let first = vec![
        claimed("file.a", &["/a"], "1"),
        claimed("file.b", &["/b"], "1"),
        claimed("file.c", &["/c"], "1"),
    ];
    admit(&mut store, "site", first, &[]).unwrap();
    admit(&mut store, "site", vec![claimed("file.a", &["/a", "/a2"], "2")], &["file.b"]).unwrap();
    let other = |path| vec![claimed("file.x", &[path], "other")];
    for (path, is_free) in [("/a", false), ("/a2", false), ("/b", false), ("/c", true)] {
        let found = store.view().conflicts(&name("other"), &other(path), &[]).unwrap();
        assert_eq!(found.is_empty(), is_free, "{path}");
    }
    let taken = vec![claimed("file.d", &["/b"], "1")];
    let error = conflicts(admit(&mut store, "site", taken, &["file.b"]));
    assert!(
        error.contains("claimed by `file.b` of `site`"),
        "claims of a skipped resource must also block its own owner: {error}"
    );
}

#[test]
fn unsettled_change_keeps_claims() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    admit(&mut store, "site", vec![claimed("file.a", &["/a"], "1")], &[]).unwrap();
    let run = begin(&mut store, "site");
    let mut batch = store.batch().unwrap();
    let (intent, _) = batch.intend(&run, &hazard_tests::intention("file.a", 1)).unwrap();
    batch.commit().unwrap();
    admit(&mut store, "site", Vec::new(), &[]).unwrap();
    let other = vec![claimed("file.x", &["/a"], "2")];
    conflicts(admit(&mut store, "other", other.clone(), &[]));
    assert!(matches!(store.disown(&disown("site", None)), Err(StoreError::Blocked { .. })));
    let recovery = begin(&mut store, "site");
    store.resolve(&recovery, intent, IntentResolution::Abandoned, None).unwrap();
    admit(&mut store, "site", Vec::new(), &[]).unwrap();
    admit(&mut store, "other", other, &[]).expect("once that is settled, the next version lets go");
}

#[test]
fn admit_rejects_overlap_within_bundle() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    let both =
        vec![claimed("file.a", &["/srv/**"], "same"), claimed("file.b", &["/srv/x"], "same")];
    insta::assert_snapshot!(
        conflicts(admit(&mut store, "site", both, &[])),
        @"`file.b` of `site` cannot claim path `/srv/x`: already claimed by `file.a` of `site` with path `/srv/**`"
    );
}

#[test]
fn admit_handles_many_claims() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    let many = |directory: &str| {
        (0..1000)
            .map(|resource| {
                let paths: Vec<String> =
                    (0..50).map(|file| format!("/srv/{directory}/{resource}/{file}")).collect();
                let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
                claimed(&format!("file.r{resource}"), &paths, "x")
            })
            .collect()
    };
    admit(&mut store, "one", many("one"), &[]).unwrap();
    admit(&mut store, "two", many("two"), &[]).unwrap();
    conflicts(admit(&mut store, "three", vec![claimed("tree.all", &["/srv/one/7/**"], "y")], &[]));
}

#[test]
fn receipts_runs_and_reports_round_trip() {
    let base = tempfile::tempdir().unwrap();
    let location = location(base.path());
    let mut store = Store::open(&location).unwrap();
    let run = begin(&mut store, "site");
    let accepted = receipt("site");
    store
        .admit(&Admission {
            run: run.clone(),
            receipt: accepted.clone(),
            resources: Vec::new(),
            skipped: Vec::new(),
            old: OldObjects::default(),
        })
        .unwrap();
    let counts = Summary { total: 3, changed: 2, skipped: 1, ..Summary::default() };
    store.put_report(&run, r#"{"old":1}"#, &Summary::default()).unwrap();
    store.put_report(&run, r#"{"new":1}"#, &counts).unwrap();
    store.end_run(&run, RunEnding::Converged, 9, Some("so")).unwrap();
    assert!(
        matches!(
            store.end_run(&run, RunEnding::Failed, 9, None),
            Err(StoreError::NotOnRecord { .. })
        ),
        "it is over"
    );
    let lost = begin(&mut store, "site");
    drop(store);

    let store = Store::open(&location).unwrap();
    let view = store.view();
    assert_eq!(view.newest_receipt(&name("site")).unwrap().unwrap(), accepted);
    assert_eq!(view.report(&run).unwrap().as_deref(), Some(r#"{"new":1}"#));
    assert_eq!(view.report(&lost).unwrap(), None);
    let runs = view.runs(None, 10).unwrap();
    assert_eq!((&runs[0].run, runs[0].ending, runs[0].bundle), (&lost, None, None));
    assert_eq!(
        (&runs[1].run, runs[1].ending, runs[1].bundle),
        (&run, Some(RunEnding::Converged), Some(accepted.bundle))
    );
    assert_eq!((runs[0].summary, runs[1].summary), (None, Some(counts)));
    let entries = view.entries(&run).unwrap();
    let events: Vec<&str> = entries.iter().map(|entry| entry.event.as_str()).collect();
    assert_eq!(events, ["run_began", "admitted", "reported", "reported", "run_ended"]);
    assert_eq!(entries[4].detail.as_deref(), Some("so"));
    assert_eq!(view.runs_with_prefix(&lost.as_str()[..8], 9).unwrap(), runs[..1]);
    assert_eq!(view.runs_with_prefix("", 9).unwrap(), runs);
    assert_eq!(view.runs_with_prefix("zz", 9).unwrap(), []);
    assert_eq!(view.owners().unwrap(), [name("site")]);
}

#[test]
fn admit_rejects_oversized_serial() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    let run = begin(&mut store, "site");
    let receipt = Receipt { serial: u64::MAX, ..receipt("site") };
    let error = store
        .admit(&Admission {
            run,
            receipt,
            resources: Vec::new(),
            skipped: Vec::new(),
            old: OldObjects::default(),
        })
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        "serial 18446744073709551615 exceeds the limit of 9223372036854775807"
    );
}

#[test]
fn any_other_write_of_claims_clears_digest() {
    let writes = [
        "DELETE FROM claims WHERE key = CAST('/b' AS BLOB)",
        "UPDATE claims SET qualifier = 'part'",
        "INSERT INTO claims VALUES ('path', x'2f', '', 'site', 'file.a')",
    ];
    let directory = tempfile::tempdir().unwrap();
    let mut store =
        Store::open(&StateLocation { directory: directory.path().join("state"), root: "/".into() })
            .unwrap();
    let declare = |store: &mut Store| {
        admit(store, "site", vec![claimed("file.a", &["/a", "/b"], "x")], &[]).unwrap();
        store.view().holdings(None, None).unwrap()
    };
    let declared = declare(&mut store);
    for write in writes {
        assert!(store.view().declarations(&name("site")).unwrap()["file.a"].digest.is_some());
        store.view.connection.execute(write, []).unwrap();
        assert_eq!(declare(&mut store), declared, "{write}");
    }
}
