use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use proptest::prelude::*;
use runtime_model::canonical::CanonicalJson;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::{OwnerName, RunId};
use runtime_model::report::Summary;

use super::*;
use crate::journal::ResourceRecord;
use crate::{RunEnding, RunKind, RunStart, StateLocation, Store, StoreError};

pub(super) fn owner() -> OwnerName {
    "site".parse().unwrap()
}

pub(super) fn location(base: &std::path::Path) -> StateLocation {
    let root = base.join("root");
    std::fs::create_dir_all(&root).unwrap();
    StateLocation { directory: base.join("state"), root }
}

pub(super) fn begin(store: &mut Store, kind: RunKind) -> RunId {
    let run = random_run_id();
    store
        .begin_run(&RunStart { author: None, run: run.clone(), kind, owner: Some(owner()), at: 0 })
        .unwrap();
    run
}

pub(super) fn intention(resource: &str) -> NewIntent {
    NewIntent {
        owner: owner(),
        resource: resource.parse().unwrap(),
        component: ComponentDigest::of(b"component"),
        schema_version: 1,
        desired: format!(r#"{{"path":"/{resource}"}}"#),
        operation: IntentOperation::Converge(IntentAction::Create),
        subscribers: Vec::new(),
        cgroup: None,
    }
}

pub(super) fn ended(ending: IntentOutcome) -> Settlement {
    Settlement { ending, record: None, detail: None, closes: Vec::new() }
}

pub(super) fn recorded(inputs: serde_json::Value) -> ResourceRecord {
    ResourceRecord {
        component: ComponentDigest::of(b"component"),
        schema_version: 1,
        inputs: CanonicalJson::new(&inputs).unwrap(),
        outputs: None,
        observed: Some(CanonicalJson::from_canonical(r#"{"mode":"0644"}"#)),
        secrets: None,
        removal: Removal::default(),
        converged: true,
    }
}

fn journal(base: &std::path::Path) -> (Journal, RunId) {
    let mut store = Store::open(&location(base)).unwrap();
    let run = begin(&mut store, RunKind::Apply);
    (Journal::start(store, run.clone()).unwrap(), run)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_intents_share_commits() {
    let base = tempfile::tempdir().unwrap();
    let (journal, _) = journal(base.path());
    let workers: Vec<_> = (0..16)
        .map(|worker| {
            let handle = journal.handle();
            tokio::spawn(async move {
                for number in 0..125 {
                    let token = handle
                        .intend(intention(&format!("file.w{worker}_{number}")))
                        .await
                        .unwrap();
                    assert!(token.witness().is_open());
                    tokio::task::yield_now().await;
                    handle.settle(token, ended(IntentOutcome::Done)).unwrap();
                }
            })
        })
        .collect();
    for worker in workers {
        worker.await.unwrap();
    }
    let store = tokio::task::spawn_blocking(|| journal.finish()).await.unwrap().unwrap();
    assert_eq!(store.view().open_work().unwrap().intents, 0);
    assert!(
        store.commits() < 700,
        "{} commits for 2000 intents and as many settlements",
        store.commits()
    );
}

#[test]
fn intent_is_durable_before_token() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    let run = begin(&mut store, RunKind::Apply);
    let events: Arc<Mutex<Vec<(CommitPhase, JournalEvent)>>> = Arc::default();
    let log = Arc::clone(&events);
    store.observe(Arc::new(move |moment, entry| log.lock().unwrap().push((moment, entry.event))));
    let journal = Journal::start(store, run).unwrap();
    let token = journal.handle().intend_blocking(intention("file.a")).unwrap();
    let intended = JournalEvent::Intent(IntentEvent::Intended);
    assert_eq!(
        *events.lock().unwrap(),
        [(CommitPhase::BeforeDurable, intended), (CommitPhase::AfterDurable, intended)]
    );

    let witness = token.witness();
    assert!(witness.is_open());
    journal.handle().settle(token, ended(IntentOutcome::Done)).unwrap();
    assert!(!witness.is_open(), "no change may be made once it is settled");
    drop(journal.finish().unwrap());
    let done = JournalEvent::Intent(IntentEvent::Ended(IntentOutcome::Done));
    assert_eq!(
        events.lock().unwrap()[2..],
        [(CommitPhase::BeforeDurable, done), (CommitPhase::AfterDurable, done)]
    );
}

#[test]
fn drop_writes_pending_entries() {
    let base = tempfile::tempdir().unwrap();
    let (journal, _) = journal(base.path());
    let handle = journal.handle();
    let token = handle.intend_blocking(intention("file.a")).unwrap();
    handle.settle(token, ended(IntentOutcome::Done)).unwrap();
    drop(journal);
    assert!(matches!(handle.flush_blocking(), Err(JournalError::Closed)));
    let store = Store::open(&location(base.path())).unwrap();
    assert_eq!(store.view().open_work().unwrap().intents, 0);
}

#[test]
fn cancelled_intent_settles_as_not_started() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    let run = begin(&mut store, RunKind::Apply);
    let (cancel, cancelled) = std::sync::mpsc::channel::<()>();
    let cancelled = Mutex::new(cancelled);
    store.observe(Arc::new(move |moment, entry| {
        if moment == CommitPhase::BeforeDurable
            && entry.event == JournalEvent::Intent(IntentEvent::Intended)
        {
            cancelled.lock().unwrap().recv().unwrap();
        }
    }));
    let journal = Journal::start(store, run.clone()).unwrap();
    let handle = journal.handle();
    let mut waiting = Box::pin(handle.intend(intention("file.a")));
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(Future::poll(waiting.as_mut(), &mut context).is_pending());
    drop(waiting);
    cancel.send(()).unwrap();
    let store = journal.finish().unwrap();
    assert_eq!(store.view().open_work().unwrap().intents, 0);
    let events: Vec<&str> =
        store.view().entries(&run).unwrap().iter().map(|entry| entry.event.as_str()).collect();
    assert_eq!(events, ["run_began", "intended", "not_started"]);
}

#[test]
fn open_intent_blocks_only_its_resource() {
    let base = tempfile::tempdir().unwrap();
    let (journal, first) = journal(base.path());
    let handle = journal.handle();
    drop(handle.intend_blocking(intention("file.a")).unwrap());
    let other = handle.intend_blocking(intention("file.b")).unwrap();
    handle.settle(other, ended(IntentOutcome::PartialUnknown)).unwrap();
    let Err(JournalError::Store(error)) = handle.intend_blocking(intention("file.a")) else {
        panic!("it must be refused")
    };
    assert!(
        matches!(&*error, StoreError::Blocked { resource, .. } if resource.to_string() == "file.a"),
        "{error}"
    );
    let free = handle.intend_blocking(intention("file.c")).expect("others go on");
    handle.settle(free, ended(IntentOutcome::Done)).unwrap();

    let mut store = journal.finish().unwrap();
    let open = store.view().open_intents(None).unwrap();
    assert_eq!(
        open.iter().map(|open| open.status).collect::<Vec<_>>(),
        [IntentStatus::Intended, IntentStatus::PartialUnknown]
    );
    assert_eq!(open[0].run, first);
    let run = begin(&mut store, RunKind::Recover);
    let journal = Journal::start(store, run).unwrap();
    let handle = journal.handle();
    for (open, resolution) in
        open.iter().zip([IntentResolution::Recovered, IntentResolution::Abandoned])
    {
        let token = handle.adopt(open);
        assert_eq!(*token.staging_name(), open.staging_name);
        handle.resolve(token, resolution, None).unwrap();
    }
    let again = handle
        .intend_blocking(intention("file.a"))
        .expect("recovery frees it, and what rides goes first");
    handle.settle(again, ended(IntentOutcome::Done)).unwrap();
    assert_eq!(journal.finish().unwrap().view().open_intents(None).unwrap(), []);
}

#[test]
fn flush_reports_second_settlement_once() {
    let base = tempfile::tempdir().unwrap();
    let (journal, _) = journal(base.path());
    let handle = journal.handle();
    let token = handle.intend_blocking(intention("file.a")).unwrap();
    let twin = IntentToken::new(token.intent(), token.staging_name().clone());
    let other = handle.intend_blocking(intention("file.b")).unwrap();
    handle.settle(token, ended(IntentOutcome::Done)).unwrap();
    handle.settle(twin, ended(IntentOutcome::NotStarted)).unwrap();
    handle.settle(other, ended(IntentOutcome::Done)).unwrap();
    let Err(JournalError::Store(error)) = handle.flush_blocking() else {
        panic!("it must be refused")
    };
    assert!(
        matches!(&*error, StoreError::IllegalOrder { source, .. } if source.to_string() == "`not_started` is not allowed after `done`")
    );
    handle.flush_blocking().expect("a deferred error is reported only once");
    assert_eq!(journal.finish().unwrap().view().open_work().unwrap().intents, 0);
}

#[test]
fn journal_rejects_settlement_by_wrong_run() {
    let base = tempfile::tempdir().unwrap();
    let (journal, _) = journal(base.path());
    let handle = journal.handle();
    let own = handle.intend_blocking(intention("file.a")).unwrap();
    handle.resolve(own, IntentResolution::Recovered, None).unwrap();
    assert!(
        matches!(handle.flush_blocking(), Err(JournalError::Store(error)) if matches!(*error, StoreError::WrongRun { .. }))
    );
    let mut store = journal.finish().unwrap();
    let open = store.view().open_intents(None).unwrap().remove(0);
    let run = begin(&mut store, RunKind::Apply);
    let journal = Journal::start(store, run).unwrap();
    let handle = journal.handle();
    handle.settle(handle.adopt(&open), ended(IntentOutcome::Done)).unwrap();
    assert!(
        matches!(handle.flush_blocking(), Err(JournalError::Store(error)) if matches!(*error, StoreError::WrongRun { .. }))
    );
}

#[test]
fn new_intent_clears_converged_record() {
    let base = tempfile::tempdir().unwrap();
    let (journal, run) = journal(base.path());
    let handle = journal.handle();
    let token = handle.intend_blocking(intention("file.a")).unwrap();
    let inputs = serde_json::json!({"b": 1, "a": [1.5, null]});
    let record = recorded(inputs.clone());
    handle
        .settle(
            token,
            Settlement {
                ending: IntentOutcome::Done,
                record: Some(record.clone()),
                detail: None,
                closes: Vec::new(),
            },
        )
        .unwrap();
    handle.keep(&owner(), &"file.b".parse().unwrap(), record.clone()).unwrap();
    let store = journal.finish().unwrap();
    let all = store.view().recorded_of(&owner()).unwrap();
    assert_eq!(all.len(), 2);
    assert_eq!(all[&"file.a".parse().unwrap()], record);
    let (inputs, other) =
        (CanonicalJson::new(&inputs).unwrap(), CanonicalJson::from_canonical("{}"));
    assert!(record.difference_is_drift(&inputs, &record.component, None));
    assert!(!record.difference_is_drift(&other, &record.component, None));
    assert!(!record.difference_is_drift(&inputs, &ComponentDigest::of(b"other"), None));
    assert!(
        !record.difference_is_drift(&inputs, &record.component, Some("fingerprint")),
        "other sensitive values"
    );

    let journal = Journal::start(store, run).unwrap();
    drop(journal.handle().intend_blocking(intention("file.a")).unwrap());
    let store = journal.finish().unwrap();
    let after = store.view().recorded(&owner(), &"file.a".parse().unwrap()).unwrap().unwrap();
    assert!(!after.converged, "a change was begun");
}

#[test]
fn possible_change_leaves_owed_obligation() {
    let base = tempfile::tempdir().unwrap();
    let (journal, _) = journal(base.path());
    let handle = journal.handle();
    let statuses =
        [IntentOutcome::Done, IntentOutcome::NotStarted, IntentOutcome::Unknown].map(|ending| {
            let resource = format!("file.{ending}");
            let subscribers = vec!["service.web".parse().unwrap()];
            let token =
                handle.intend_blocking(NewIntent { subscribers, ..intention(&resource) }).unwrap();
            handle.settle(token, ended(ending)).unwrap();
            resource
        });
    let mut store = journal.finish().unwrap();
    let open = store.view().open_obligations(&owner()).unwrap();
    let because: Vec<String> = open.iter().map(|open| open.because_of.to_string()).collect();
    assert_eq!(because, [statuses[0].clone(), statuses[2].clone()]);
    assert!(open.iter().all(|open| open.status == ObligationStatus::Owed));
    store
        .close_obligation(open[0].obligation, CloseReason::Handled, Some("it was started"))
        .unwrap();
    assert!(
        store.close_obligation(open[0].obligation, CloseReason::Refreshed, None).is_err(),
        "it is closed once"
    );
    assert_eq!(store.view().open_work().unwrap().obligations, 1);
}

#[test]
fn database_rejects_second_settlement() {
    let base = tempfile::tempdir().unwrap();
    let (journal, _) = journal(base.path());
    let handle = journal.handle();
    let token = handle.intend_blocking(intention("file.a")).unwrap();
    handle.settle(token, ended(IntentOutcome::Done)).unwrap();
    drop(handle.intend_blocking(intention("file.open")).unwrap());
    let store = journal.finish().unwrap();
    for forbidden in [
        "UPDATE intents SET status = 'abandoned' WHERE resource = 'file.a'",
        "INSERT INTO events (run, intent, event) SELECT run, intent, 'recovered' FROM intents WHERE resource = 'file.a'",
        "INSERT INTO events (run, intent, event) SELECT run, intent, 'intended' FROM intents WHERE resource = 'file.a'",
        "UPDATE events SET event = 'abandoned' WHERE event = 'done'",
        "DELETE FROM intents WHERE resource = 'file.open'",
        "INSERT INTO intents SELECT NULL, run, owner, resource, 'x', component, 1, '', reason, action, NULL, 'intended' \
         FROM intents WHERE resource = 'file.open'",
    ] {
        assert!(store.view().raw(forbidden).is_err(), "{forbidden}");
    }
}

/// Random request of a caller.
#[derive(Debug, Clone)]
enum RandomRequest {
    Intend(usize),
    End(usize, IntentOutcome),
    Resolve(usize, IntentResolution),
    NewRun,
}

fn asked() -> impl Strategy<Value = RandomRequest> {
    prop_oneof![
        3 => (0..3_usize).prop_map(RandomRequest::Intend),
        4 => (0..8_usize, prop::sample::select(IntentOutcome::ALL)).prop_map(|(at, ending)| RandomRequest::End(at, ending)),
        3 => (0..8_usize, prop::sample::select(IntentResolution::ALL)).prop_map(|(at, resolution)| RandomRequest::Resolve(at, resolution)),
        1 => Just(RandomRequest::NewRun),
    ]
}

/// Expected journal state of one intent.
struct ExpectedIntent {
    resource: usize,
    run: RunId,
    intent: IntentId,
    status: IntentStatus,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn random_requests_settle_intents_once(all in prop::collection::vec(asked(), 1..40)) {
        let base = tempfile::tempdir().unwrap();
        let mut store = Store::open(&location(base.path())).unwrap();
        let mut run = begin(&mut store, RunKind::Apply);
        let mut expected: Vec<ExpectedIntent> = Vec::new();
        for asked in all {
            match asked {
                RandomRequest::NewRun => run = begin(&mut store, RunKind::Apply),
                RandomRequest::Intend(resource) => {
                    let blocked = expected.iter().any(|known| known.resource == resource && known.status.is_open());
                    let mut batch = store.batch().unwrap();
                    let answer = batch.intend(&run, &intention(&format!("file.r{resource}")));
                    batch.commit().unwrap();
                    prop_assert_eq!(answer.is_err(), blocked);
                    if let Ok((intent, _)) = answer {
                        expected.push(ExpectedIntent { resource, run: run.clone(), intent, status: IntentStatus::Intended });
                    }
                }
                RandomRequest::End(at, ending) => {
                    let Some(known) = expected.get_mut(at) else { continue };
                    let after = if known.run == run {next(Some(known.status), IntentEvent::Ended(ending)).ok()} else { None };
                    let mut batch = store.batch().unwrap();
                    let answer = batch.settle(&run, known.intent, &ended(ending));
                    batch.commit().unwrap();
                    prop_assert_eq!(answer.is_ok(), after.is_some());
                    known.status = after.unwrap_or(known.status);
                }
                RandomRequest::Resolve(at, resolution) => {
                    let Some(known) = expected.get_mut(at) else { continue };
                    let after = if known.run != run {next(Some(known.status), IntentEvent::Resolved(resolution)).ok()} else { None };
                    prop_assert_eq!(store.resolve(&run, known.intent, resolution, None).is_ok(), after.is_some());
                    known.status = after.unwrap_or(known.status);
                }
            }
        }
        let open: Vec<(IntentId, IntentStatus)> =
            expected.iter().filter(|known| known.status.is_open()).map(|known| (known.intent, known.status)).collect();
        let found: Vec<_> = store.view().open_intents(None).unwrap().iter().map(|open| (open.intent, open.status)).collect();
        prop_assert_eq!(found, open);
        check_history(&store, expected.iter().map(|known| (known.intent, known.status)).collect());
    }
}

/// Checks that the events of every intent are in a legal order and lead to its expected status.
pub(super) fn check_history(store: &Store, expected: BTreeMap<IntentId, IntentStatus>) {
    let history = store.view().history();
    let mut reached: BTreeMap<IntentId, IntentStatus> = BTreeMap::new();
    for &(intent, event) in &history {
        let status = next(reached.get(&intent).copied(), event)
            .expect("events on disk are in a legal order");
        reached.insert(intent, status);
    }
    assert_eq!(reached, expected);
    let settled = history.iter().filter(|(_, event)| {
        matches!(
            event,
            IntentEvent::Resolved(_)
                | IntentEvent::Ended(IntentOutcome::Done | IntentOutcome::NotStarted)
        )
    });
    assert_eq!(settled.count(), expected.values().filter(|status| !status.is_open()).count());
}

#[test]
fn pruning_keeps_runs_with_open_intents() {
    let base = tempfile::tempdir().unwrap();
    let mut store = Store::open(&location(base.path())).unwrap();
    let first = begin(&mut store, RunKind::Apply);
    let mut batch = store.batch().unwrap();
    batch.intend(&first, &intention("file.a")).unwrap();
    batch.commit().unwrap();
    store.end_run(&first, RunEnding::Failed, 1, None).unwrap();
    let second = begin(&mut store, RunKind::Apply);
    store.put_report(&second, "{}", &Summary::default()).unwrap();
    store.end_run(&second, RunEnding::Converged, 1, None).unwrap();
    for _ in 0..crate::MAX_STORED_RUNS {
        let run = begin(&mut store, RunKind::Apply);
        store.end_run(&run, RunEnding::Converged, 1, None).unwrap();
    }
    assert_eq!(store.view().report(&second).unwrap(), None, "it is too old");
    assert_eq!(store.view().entries(&second).unwrap(), []);
    assert_eq!(
        store.view().open_intents(None).unwrap()[0].run,
        first,
        "what is open keeps its run"
    );
    assert_eq!(
        store.view().runs(Some(&owner()), 1000).unwrap().len(),
        crate::MAX_STORED_RUNS as usize + 1
    );
}
