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
use super::entry::{Intention, OpenObligation, Settlement};
use super::obligation::Closing;
use super::staging::RecordedStagingName;
use super::status::{Ending, IntentId, Resolution};
use super::token::IntentToken;
use crate::journal::Recorded;
use crate::{Batch, ClaimConflicts, Store, StoreError};

/// Longest time that a deferred write waits for another transaction before it gets its own.
pub const RIDE: Duration = Duration::from_millis(20);

/// Time that a round waits for more requests while other resources are being changed. A lone
/// worker never waits.
const GATHER: Duration = Duration::from_millis(1);

/// Settlement detail of an intent whose caller stopped waiting for it.
const GIVEN_UP: &str = "cancelled before the change started";

/// Maximum number of requests in one transaction.
const MAX_ROUND: usize = 1024;

/// Request to the writer thread.
pub(super) enum WriterRequest {
    Intend(Box<Intention>, Reply<IntentToken>),
    Write(Box<Write>),
    Flush(Reply<()>),
    Owed { owner: OwnerName, subscriber: ResourceId, reply: Reply<Vec<OpenObligation>> },
    AddClaims(Box<AskedClaims>),
    Stop,
}

/// Deferred write, for which no caller waits.
pub(super) enum Write {
    Settle { intent: IntentId, settlement: Box<Settlement> },
    Resolve { intent: IntentId, resolution: Resolution, detail: Option<String> },
    Record { owner: OwnerName, resource: ResourceId, record: Box<Recorded> },
    Close { obligation: i64, closing: Closing, detail: Option<String> },
}

type Intended = Result<(IntentId, RecordedStagingName), StoreError>;
type Reply<T> = oneshot::Sender<Result<T, JournalError>>;
type Asked = (Box<Intention>, Reply<IntentToken>);
type AskedOwed = (OwnerName, ResourceId, Reply<Vec<OpenObligation>>);

/// Claims that a resource adds during the run.
pub(super) struct AskedClaims {
    pub(super) owner: OwnerName,
    pub(super) resource: ResourceId,
    pub(super) claims: Vec<Claim>,
    pub(super) reply: Reply<ClaimConflicts>,
}

pub(super) struct Writer {
    store: Store,
    run: RunId,
    inbox: Receiver<WriterRequest>,
    /// Deferred writes that are not yet on disk, in order of arrival. A full disk or another error
    /// keeps them here.
    riding: Vec<Write>,
    /// Start of the waiting time of the deferred writes.
    since: Instant,
    /// Intents of this run that are not yet settled. Their number shows how many workers are
    /// active.
    at_work: HashSet<IntentId>,
    /// Error of a deferred write, kept for the next flush.
    trouble: Option<JournalError>,
}

#[derive(Default)]
struct Round {
    intends: Vec<Asked>,
    flushes: Vec<Reply<()>>,
    owed: Vec<AskedOwed>,
    claims: Vec<AskedClaims>,
    stop: bool,
}

impl Round {
    /// Returns true if no caller waits for this round.
    fn is_unasked(&self) -> bool {
        self.intends.is_empty() && self.flushes.is_empty() && self.owed.is_empty() && self.claims.is_empty() && !self.stop
    }
}

impl Writer {
    pub(super) fn new(store: Store, run: RunId, inbox: Receiver<WriterRequest>) -> Self {
        let since = Instant::now();
        Self { store, run, inbox, riding: Vec::new(), since, at_work: HashSet::new(), trouble: None }
    }

    /// Runs until it receives `Stop` or all handles are dropped, then returns the store.
    pub(super) fn work(mut self) -> Store {
        loop {
            let round = self.gather();
            let stop = round.stop;
            self.carry_out(round);
            if stop {
                return self.store;
            }
        }
    }

    fn gather(&mut self) -> Round {
        let mut round = Round::default();
        while round.is_unasked() {
            match self.next_request() {
                Ok(request) => self.take_in(request, &mut round),
                Err(RecvTimeoutError::Timeout) => return round,
                Err(RecvTimeoutError::Disconnected) => round.stop = true,
            }
        }
        let until = Instant::now() + if self.at_work.len() > self.riding.len() { GATHER } else { Duration::ZERO };
        while !round.stop && round.intends.len() + self.riding.len() < MAX_ROUND {
            match self.inbox.recv_timeout(until.saturating_duration_since(Instant::now())) {
                Ok(request) => self.take_in(request, &mut round),
                Err(RecvTimeoutError::Timeout) => break,
                Err(RecvTimeoutError::Disconnected) => round.stop = true,
            }
        }
        round
    }

    fn next_request(&self) -> Result<WriterRequest, RecvTimeoutError> {
        if self.riding.is_empty() {
            self.inbox.recv().map_err(|_| RecvTimeoutError::Disconnected)
        } else {
            self.inbox.recv_timeout((self.since + RIDE).saturating_duration_since(Instant::now()))
        }
    }

    fn take_in(&mut self, request: WriterRequest, round: &mut Round) {
        match request {
            WriterRequest::Intend(intention, reply) => round.intends.push((intention, reply)),
            WriterRequest::Write(write) => self.ride(*write),
            WriterRequest::Flush(reply) => round.flushes.push(reply),
            WriterRequest::Owed { owner, subscriber, reply } => round.owed.push((owner, subscriber, reply)),
            WriterRequest::AddClaims(asked) => round.claims.push(*asked),
            WriterRequest::Stop => round.stop = true,
        }
    }

    fn carry_out(&mut self, round: Round) {
        let written = self.write(&round.intends);
        let failure = written.as_ref().err().cloned();
        match written {
            Ok(intended) => self.hand_out(round.intends, intended),
            Err(error) => {
                // The deferred writes are retried later. The new start time prevents a busy loop.
                self.since = Instant::now();
                for (_, reply) in round.intends {
                    let _ = reply.send(Err(error.clone()));
                }
            }
        }
        for (owner, subscriber, reply) in round.owed {
            let owed = || Ok(self.store.view().owed(&owner, &subscriber)?);
            let _ = reply.send(failure.clone().map_or_else(owed, Err));
        }
        for AskedClaims { owner, resource, claims, reply } in round.claims {
            // Rare, so each gets its own transaction.
            let _ = reply.send(self.store.add_claims(&owner, &resource, claims).map_err(JournalError::from));
        }
        for reply in round.flushes {
            let answer = failure.clone().or_else(|| self.trouble.take()).map_or(Ok(()), Err);
            let _ = reply.send(answer);
        }
    }

    /// Writes one transaction: first the deferred writes, then the intents. An intent may need the
    /// settlement of an earlier one of its resource.
    fn write(&mut self, intends: &[Asked]) -> Result<Vec<Intended>, JournalError> {
        if self.riding.is_empty() && intends.is_empty() {
            return Ok(Vec::new());
        }
        let mut refused = None;
        let mut batch = self.store.batch()?;
        for write in &self.riding {
            match write_riding(&mut batch, &self.run, write) {
                Err(error) if error.is_refusal() => refused = refused.or(Some(error)),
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
        self.trouble = take(&mut self.trouble).or(refused.map(JournalError::from));
        for write in self.riding.drain(..) {
            if let Write::Settle { intent, .. } = write {
                self.at_work.remove(&intent);
            }
        }
        Ok(intended)
    }

    fn hand_out(&mut self, intends: Vec<Asked>, intended: Vec<Intended>) {
        for ((intention, reply), answer) in intends.into_iter().zip(intended) {
            let answer = answer.map_err(|error| JournalError::Store(Arc::new(error))).map(|(intent, staging_name)| {
                self.at_work.insert(intent);
                IntentToken::new(intent, intention.resource, staging_name)
            });
            if let Err(Ok(token)) = reply.send(answer) {
                // The caller stopped waiting, so no change will be made under this intent.
                let settlement =
                    Settlement { ending: Ending::NotStarted, record: None, detail: Some(GIVEN_UP.into()), closes: Vec::new() };
                self.ride(Write::Settle { intent: token.intent(), settlement: Box::new(settlement) });
            }
        }
    }

    fn ride(&mut self, write: Write) {
        if self.riding.is_empty() {
            self.since = Instant::now();
        }
        self.riding.push(write);
    }
}

fn write_riding(batch: &mut Batch<'_>, run: &RunId, write: &Write) -> Result<(), StoreError> {
    match write {
        Write::Settle { intent, settlement } => batch.settle(run, *intent, settlement),
        Write::Resolve { intent, resolution, detail } => batch.resolve(run, *intent, *resolution, detail.as_deref()),
        Write::Close { obligation, closing, detail } => batch.close_obligation(*obligation, *closing, detail.as_deref()),
        Write::Record { owner, resource, record } => batch.record(run, owner, resource, record),
    }
}
