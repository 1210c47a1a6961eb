//! Kills a process before and after each journal entry becomes durable, then checks the state that
//! it left.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use runtime_model::digest::{BundleDigest, ComponentDigest};
use runtime_model::report::Summary;

use super::tests::{begin, check_history, ended, intention, location, owner, recorded};
use super::*;
use crate::hazard_tests::look_at;
use crate::{
    Admission, Receipt, ResourceClaims, RunEnding, RunKind, StateSnapshot, StateView, Store,
};

const DIRECTORY: &str = "RUNTIME_TEST_CRASH_DIRECTORY";
const MOMENT: &str = "RUNTIME_TEST_CRASH_MOMENT";
const CHILD: &str = "journal::crash_tests::a_whole_run";

/// Performs a complete run and returns its number of moments. The process kills itself at moment
/// `kill_at`, counted from 1.
fn run(base: &Path, kill_at: usize) -> usize {
    let mut store = Store::open(&location(base)).unwrap();
    let moments = Arc::new(AtomicUsize::new(0));
    let (count, durable) = (Arc::clone(&moments), base.join("durable"));
    store.observe(Arc::new(move |moment, entry| {
        if moment == CommitPhase::AfterDurable {
            let mut log =
                std::fs::File::options().append(true).create(true).open(&durable).unwrap();
            writeln!(log, "{}", entry.sequence).unwrap();
        }
        if count.fetch_add(1, Ordering::SeqCst) + 1 == kill_at {
            rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::KILL)
                .unwrap();
        }
    }));
    let run = begin(&mut store, RunKind::Apply);
    store.admit(&admission(&run)).unwrap();
    let journal = Journal::start(store, run.clone()).unwrap();
    let handle = journal.handle();
    for (resource, ending) in [
        ("file.a", IntentOutcome::Done),
        ("file.b", IntentOutcome::Unknown),
        ("file.c", IntentOutcome::NotStarted),
    ] {
        let token = handle.intend_blocking(intention(resource)).unwrap();
        // The change. It must never be found without its intent.
        std::fs::write(base.join("root").join(token.staging_name().as_str()), resource).unwrap();
        let record = (ending == IntentOutcome::Done).then(|| recorded(serde_json::json!({})));
        handle.settle(token, Settlement { record, ..ended(ending) }).unwrap();
    }
    let mut store = journal.finish().unwrap();
    store.put_report(&run, r#"{"report":1}"#, &Summary::default()).unwrap();
    store.end_run(&run, RunEnding::Failed, 2, None).unwrap();
    moments.load(Ordering::SeqCst)
}

fn admission(run: &runtime_model::ids::RunId) -> Admission {
    Admission {
        old: Default::default(),
        run: run.clone(),
        receipt: Receipt {
            owner: owner(),
            bundle: BundleDigest::of(b"bundle"),
            serial: 7,
            components: BTreeMap::from([(
                "file".parse().unwrap(),
                ComponentDigest::of(b"component"),
            )]),
            policy: "{}".into(),
            at: 1,
        },
        resources: vec![ResourceClaims {
            resource: "file.a".parse().unwrap(),
            claims: Vec::new(),
            declared: None,
            digest: None,
        }],
        skipped: Vec::new(),
    }
}

/// Performs a complete run. The next test starts this one in a child process and kills it on the
/// way.
#[test]
fn a_whole_run() {
    match std::env::var_os(DIRECTORY) {
        Some(base) => {
            let kill_at =
                std::env::var(MOMENT).expect("a directory comes with a moment").parse().unwrap();
            run(Path::new(&base), kill_at);
        }
        None => {
            let base = tempfile::tempdir().unwrap();
            assert!(
                run(base.path(), 0) >= 20,
                "a run has at least ten events with two moments each"
            );
        }
    }
}

fn killed_at(base: &Path, moment: usize) {
    let status = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", CHILD])
        .env(DIRECTORY, base)
        .env(MOMENT, moment.to_string())
        .output()
        .unwrap()
        .status;
    assert_eq!(status.signal(), Some(9), "it must die at moment {moment}: {status}");
}

#[test]
fn state_survives_kill_at_each_event() {
    let whole = tempfile::tempdir().unwrap();
    let moments = run(whole.path(), 0);
    for moment in 1..=moments {
        let base = tempfile::tempdir().unwrap();
        killed_at(base.path(), moment);
        let snapshot_entries = read_snapshot(base.path());
        let mut store = Store::open(&location(base.path()))
            .expect("the lock died with its process, and the state is whole");
        check_state_after_kill(&store, base.path(), moment);
        assert_eq!(
            entries(store.view()),
            snapshot_entries,
            "moment {moment}: a snapshot must show the same entries"
        );
        let recovery = begin(&mut store, RunKind::Recover);
        for open in store.view().open_intents(None).unwrap() {
            store.resolve(&recovery, open.intent, IntentResolution::Recovered, None).unwrap();
        }
        assert_eq!(store.view().open_work().unwrap().intents, 0);
        store.end_run(&recovery, RunEnding::Converged, 3, None).unwrap();
        check_history(&store, statuses(&store));
        drop(store);
        assert_eq!(run(base.path(), 0), moments, "the next run is not hindered");
    }
}

fn statuses(store: &Store) -> BTreeMap<IntentId, IntentStatus> {
    store.view().all_intents().into_iter().map(|(intent, status, _)| (intent, status)).collect()
}

fn entries(view: &StateView) -> Vec<JournalEntry> {
    view.runs(None, 10).unwrap().iter().flat_map(|run| view.entries(&run.run).unwrap()).collect()
}

fn read_snapshot(base: &Path) -> Vec<JournalEntry> {
    let scratch = tempfile::tempdir().unwrap();
    let before = look_at(base);
    let snapshot_entries =
        entries(StateSnapshot::open(&location(base), scratch.path()).unwrap().view());
    assert!(look_at(base) == before, "looking leaves everything as it is");
    snapshot_entries
}

fn check_state_after_kill(store: &Store, base: &Path, moment: usize) {
    check_history(store, statuses(store));
    let known: Vec<RecordedStagingName> =
        store.view().all_intents().into_iter().map(|(_, _, name)| name).collect();
    for entry in std::fs::read_dir(base.join("root")).unwrap() {
        let name: RecordedStagingName =
            entry.unwrap().file_name().to_str().unwrap().parse().unwrap();
        assert!(known.contains(&name), "moment {moment}: a change without its intent");
    }
    let on_disk: Vec<i64> = entries(store.view()).iter().map(|entry| entry.sequence).collect();
    let durable_log = std::fs::read_to_string(base.join("durable")).unwrap_or_default();
    for sequence in durable_log.lines() {
        assert!(
            on_disk.contains(&sequence.parse().unwrap()),
            "moment {moment}: event {sequence} was said to be durable"
        );
    }
    assert!(
        on_disk.len() - durable_log.lines().count() <= 2,
        "moment {moment}: unconfirmed entries must belong to one commit"
    );
}
