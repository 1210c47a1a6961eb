//! The writer thread of the journal. Each round is one transaction and one wait for the disk.
//!
//! A round starts with a request whose caller waits, and includes all other requests that have
//! arrived. Deferred writes, which have no waiting caller, join the same transaction. New requests
//! queue up while a round waits for the disk, so each needs fewer commits under load.

use std::collections::HashSet;
use std::mem::take;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use runtime_model::catalog::Claim;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use tokio::sync::oneshot;

use super::actor::JournalError;
use super::entry::{NewIntent, OpenObligation, Settlement};
use super::obligation::CloseReason;
use super::staging::RecordedStagingName;
use super::status::{IntentId, IntentOutcome, IntentResolution};
use super::token::IntentToken;
use crate::journal::ResourceRecord;
use crate::{ApiObjectEntry, ApiObjectId, Batch, ClaimConflicts, Store, StoreError};

/// Longest time that a deferred write waits for another transaction before it gets its own.
pub const MAX_WRITE_DELAY: Duration = Duration::from_millis(20);

/// Time that a round waits for more requests while other resources are being changed. A lone
/// worker never waits.
const GATHER_TIME: Duration = Duration::from_millis(1);

/// Settlement detail of an intent whose caller stopped waiting for it.
const CANCELLED_DETAIL: &str = "cancelled before the change started";

/// Maximum number of requests in one transaction.
const MAX_BATCH_REQUESTS: usize = 1024;

/// Request to the writer thread.
pub(super) enum WriterRequest {
    Intend(Box<NewIntent>, Reply<IntentToken>),
    Write(Box<DeferredWrite>),
    Flush(Reply<()>),
    Owed { owner: OwnerName, subscriber: ResourceId, reply: Reply<Vec<OpenObligation>> },
    AddClaims(Box<ClaimsRequest>),
    Stop,
}

/// Deferred write, for which no caller waits.
pub(super) enum DeferredWrite {
    Settle { intent: IntentId, settlement: Box<Settlement> },
    Resolve { intent: IntentId, resolution: IntentResolution, detail: Option<String> },
    Record { owner: OwnerName, resource: ResourceId, record: Box<ResourceRecord> },
    List { owner: OwnerName, object: ApiObjectId, entry: ApiObjectEntry },
    Close { obligation: i64, closing: CloseReason },
}

type IntentResult = Result<(IntentId, RecordedStagingName), StoreError>;
type Reply<T> = oneshot::Sender<Result<T, JournalError>>;
type IntentRequest = (Box<NewIntent>, Reply<IntentToken>);
type ObligationsRequest = (OwnerName, ResourceId, Reply<Vec<OpenObligation>>);

/// Claims that a resource adds during the run.
pub(super) struct ClaimsRequest {
    pub(super) owner: OwnerName,
    pub(super) resource: ResourceId,
    pub(super) claims: Vec<Claim>,
    pub(super) reply: Reply<ClaimConflicts>,
}

pub(super) struct JournalWriter {
    store: Store,
    run: RunId,
    inbox: Receiver<WriterRequest>,
    /// Deferred writes that are not yet on disk, in order of arrival. A full disk or another error
    /// keeps them here.
    deferred: Vec<DeferredWrite>,
    /// Start of the waiting time of the deferred writes.
    deferred_since: Instant,
    /// Intents of this run that are not yet settled. Their number shows how many workers are
    /// active.
    open_intents: HashSet<IntentId>,
    /// Error of a deferred write, kept for the next flush.
    deferred_error: Option<JournalError>,
}

#[derive(Default)]
struct RequestBatch {
    intends: Vec<IntentRequest>,
    flushes: Vec<Reply<()>>,
    owed: Vec<ObligationsRequest>,
    claims: Vec<ClaimsRequest>,
    stop: bool,
}

impl RequestBatch {
    /// Returns true if no caller waits for this round.
    fn has_no_waiter(&self) -> bool {
        self.intends.is_empty()
            && self.flushes.is_empty()
            && self.owed.is_empty()
            && self.claims.is_empty()
            && !self.stop
    }
}

impl JournalWriter {
    pub(super) fn new(store: Store, run: RunId, inbox: Receiver<WriterRequest>) -> Self {
        let deferred_since = Instant::now();
        Self {
            store,
            run,
            inbox,
            deferred: Vec::new(),
            deferred_since,
            open_intents: HashSet::new(),
            deferred_error: None,
        }
    }

    /// Runs until it receives `Stop` or all handles are dropped, then returns the store.
    pub(super) fn work(mut self) -> Store {
        loop {
            let round = self.gather();
            let stop = round.stop;
            self.process(round);
            if stop {
                return self.store;
            }
        }
    }

    fn gather(&mut self) -> RequestBatch {
        let mut round = RequestBatch::default();
        while round.has_no_waiter() {
            match self.next_request() {
                Ok(request) => self.enqueue(request, &mut round),
                Err(RecvTimeoutError::Timeout) => return round,
                Err(RecvTimeoutError::Disconnected) => round.stop = true,
            }
        }
        let until = Instant::now()
            + if self.open_intents.len() > self.deferred.len() {
                GATHER_TIME
            } else {
                Duration::ZERO
            };
        while !round.stop && round.intends.len() + self.deferred.len() < MAX_BATCH_REQUESTS {
            match self.inbox.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok(request) => self.enqueue(request, &mut round),
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => round.stop = true,
            }
        }
        round
    }

    fn next_request(&self) -> Result<WriterRequest, RecvTimeoutError> {
        if self.deferred.is_empty() {
            self.inbox.recv().map_err(|_| RecvTimeoutError::Disconnected)
        } else {
            self.inbox.recv_timeout(
                (self.deferred_since + MAX_WRITE_DELAY).saturating_duration_since(Instant::now()),
            )
        }
    }

    fn enqueue(&mut self, request: WriterRequest, round: &mut RequestBatch) {
        match request {
            WriterRequest::Intend(intention, reply) => round.intends.push((intention, reply)),
            WriterRequest::Write(write) => self.defer(*write),
            WriterRequest::Flush(reply) => round.flushes.push(reply),
            WriterRequest::Owed { owner, subscriber, reply } => {
                round.owed.push((owner, subscriber, reply))
            }
            WriterRequest::AddClaims(request_claims) => round.claims.push(*request_claims),
            WriterRequest::Stop => round.stop = true,
        }
    }

    fn process(&mut self, round: RequestBatch) {
        let written = self.write(&round.intends);
        let failure = written.as_ref().err().cloned();
        match written {
            Ok(intended) => self.send_tokens(round.intends, intended),
            Err(error) => {
                // The deferred writes are retried later. The new start time prevents a busy loop.
                self.deferred_since = Instant::now();
                for (_, reply) in round.intends {
                    let _ = reply.send(Err(error.clone()));
                }
            }
        }
        for (owner, subscriber, reply) in round.owed {
            let owed = || Ok(self.store.view().owed(&owner, &subscriber)?);
            let _ = reply.send(failure.clone().map_or_else(owed, Err));
        }
        for ClaimsRequest { owner, resource, claims, reply } in round.claims {
            // Rare, so each gets its own transaction.
            let _ = reply
                .send(self.store.add_claims(&owner, &resource, claims).map_err(JournalError::from));
        }
        for reply in round.flushes {
            let answer = failure.clone().or_else(|| self.deferred_error.take()).map_or(Ok(()), Err);
            let _ = reply.send(answer);
        }
    }

    /// Writes one transaction: first the deferred writes, then the intents. An intent may need the
    /// settlement of an earlier one of its resource.
    fn write(&mut self, intends: &[IntentRequest]) -> Result<Vec<IntentResult>, JournalError> {
        if self.deferred.is_empty() && intends.is_empty() {
            return Ok(Vec::new());
        }
        let mut first_refusal = None;
        let mut batch = self.store.batch()?;
        for write in &self.deferred {
            match write_deferred(&mut batch, &self.run, write) {
                Err(error) if error.is_refusal() => first_refusal = first_refusal.or(Some(error)),
                other => other?,
            }
        }
        let mut intended = Vec::with_capacity(intends.len());
        for (intention, _) in intends {
            match batch.intend(&self.run, intention) {
                Err(error) if !error.is_refusal() => return Err(error.into()),
                answer => intended.push(answer),
            }
        }
        batch.commit()?;
        self.deferred_error =
            take(&mut self.deferred_error).or(first_refusal.map(JournalError::from));
        for write in self.deferred.drain(..) {
            if let DeferredWrite::Settle { intent, .. } = write {
                self.open_intents.remove(&intent);
            }
        }
        Ok(intended)
    }

    fn send_tokens(&mut self, intends: Vec<IntentRequest>, intended: Vec<IntentResult>) {
        for ((_, reply), answer) in intends.into_iter().zip(intended) {
            let answer = answer.map_err(|error| JournalError::Store(Arc::new(error))).map(
                |(intent, staging_name)| {
                    self.open_intents.insert(intent);
                    IntentToken::new(intent, staging_name)
                },
            );
            if let Err(Ok(token)) = reply.send(answer) {
                // The caller stopped waiting, so no change will be made under this intent.
                let settlement = Settlement {
                    ending: IntentOutcome::NotStarted,
                    record: None,
                    detail: Some(CANCELLED_DETAIL.into()),
                    closes: Vec::new(),
                };
                self.defer(DeferredWrite::Settle {
                    intent: token.intent(),
                    settlement: Box::new(settlement),
                });
            }
        }
    }

    fn defer(&mut self, write: DeferredWrite) {
        if self.deferred.is_empty() {
            self.deferred_since = Instant::now();
        }
        self.deferred.push(write);
    }
}

fn write_deferred(
    batch: &mut Batch<'_>,
    run: &RunId,
    write: &DeferredWrite,
) -> Result<(), StoreError> {
    match write {
        DeferredWrite::Settle { intent, settlement } => batch.settle(run, *intent, settlement),
        DeferredWrite::Resolve { intent, resolution, detail } => {
            batch.resolve(run, *intent, *resolution, detail.as_deref())
        }
        DeferredWrite::Close { obligation, closing } => {
            batch.close_obligation(*obligation, *closing, None)
        }
        DeferredWrite::Record { owner, resource, record } => {
            batch.record(run, owner, resource, record)
        }
        DeferredWrite::List { owner, object, entry } => {
            batch.put_api_object(run, owner, object, entry)
        }
    }
}
