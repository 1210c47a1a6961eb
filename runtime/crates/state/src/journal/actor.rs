//! Handles to the writer thread, for asynchronous and blocking callers. They never touch the
//! database.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;

use runtime_model::catalog::Claim;
use runtime_model::ids::{OwnerName, ResourceId, RunId};
use tokio::sync::oneshot;

use super::entry::{NewIntent, OpenObligation, Settlement};
use super::obligation::CloseReason;
use super::status::IntentResolution;
use super::token::IntentToken;
use super::writer::{ClaimsRequest, DeferredWrite, JournalWriter, WriterRequest};
use crate::journal::ResourceRecord;
use crate::{ApiObjectEntry, ApiObjectId, ClaimConflicts, OpenIntent, Store, StoreError};

/// Reasons why the journal did not write an entry.
#[derive(Debug, Clone, thiserror::Error)]
pub enum JournalError {
    /// The write failed, or the store rejected the entry. A failed transaction returns the same
    /// error to every caller in it.
    #[error("cannot write to the journal")]
    Store(#[source] Arc<StoreError>),
    /// The run has finished its journal, or the writer thread panicked.
    #[error("the journal is closed")]
    Closed,
}

impl JournalError {
    /// Returns advice on how to fix the error.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Store(error) => error.hint(),
            Self::Closed => None,
        }
    }
}

impl From<StoreError> for JournalError {
    fn from(error: StoreError) -> Self {
        Self::Store(Arc::new(error))
    }
}

/// The journal of one run. It owns the store until [`Journal::finish`] returns it.
///
/// Dropping it writes all pending entries and closes the store, but loses any errors.
#[derive(Debug)]
pub struct Journal {
    handle: JournalHandle,
    thread: Option<JoinHandle<Store>>,
}

/// A cloneable handle to a [`Journal`].
#[derive(Debug, Clone)]
pub struct JournalHandle {
    requests: Sender<WriterRequest>,
}

impl Journal {
    /// Starts the journal of `run` on its own thread. The run must already be recorded.
    pub fn start(store: Store, run: RunId) -> Result<Self, std::io::Error> {
        let (requests, inbox) = channel();
        let writer = JournalWriter::new(store, run, inbox);
        let thread =
            std::thread::Builder::new().name("journal".into()).spawn(move || writer.work())?;
        Ok(Self { handle: JournalHandle { requests }, thread: Some(thread) })
    }

    pub fn handle(&self) -> JournalHandle {
        self.handle.clone()
    }

    /// Waits until all entries are on disk, then returns the store. Remaining handles return
    /// [`JournalError::Closed`]. Blocks, and panics in asynchronous code.
    ///
    /// # Errors
    /// If an earlier entry could not be written or was rejected. An intent whose settlement was
    /// lost this way stays open.
    pub fn finish(mut self) -> Result<Store, JournalError> {
        let flushed = self.handle.flush_blocking();
        let store = self.stop().ok_or(JournalError::Closed);
        flushed.and(store)
    }

    fn stop(&mut self) -> Option<Store> {
        // A send fails only if the thread has ended. `join` then returns its result.
        let _ = self.handle.requests.send(WriterRequest::Stop);
        self.thread.take()?.join().ok()
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        self.stop();
    }
}

impl JournalHandle {
    /// Writes an intent and returns once it is on disk. Concurrent callers share one transaction.
    ///
    /// # Errors
    /// If the resource already has an open intent ([`StoreError::Blocked`]), or the write fails.
    /// The caller must then change nothing.
    pub async fn intend(&self, intention: NewIntent) -> Result<IntentToken, JournalError> {
        self.request_intent(intention)?.await.map_err(|_| JournalError::Closed)?
    }

    /// Blocking form of [`JournalHandle::intend`]. Panics in asynchronous code.
    #[cfg(test)]
    pub(crate) fn intend_blocking(
        &self,
        intention: NewIntent,
    ) -> Result<IntentToken, JournalError> {
        self.request_intent(intention)?.blocking_recv().map_err(|_| JournalError::Closed)?
    }

    /// Settles an intent of this run. Returns at once: the entry is written with the next
    /// transaction, at the latest after [`super::MAX_WRITE_DELAY`]. An entry in a failed
    /// transaction is retried with the next one. The next flush returns the error.
    pub fn settle(&self, token: IntentToken, settlement: Settlement) -> Result<(), JournalError> {
        self.write(DeferredWrite::Settle {
            intent: token.intent(),
            settlement: Box::new(settlement),
        })
    }

    /// Returns a token for an intent that an earlier run left open, so that recovery can make
    /// changes under it.
    pub fn adopt(&self, open: &OpenIntent) -> IntentToken {
        IntentToken::new(open.intent, open.staging_name.clone())
    }

    /// Settles an adopted intent. The write is deferred as in [`JournalHandle::settle`].
    pub fn resolve(
        &self,
        token: IntentToken,
        resolution: IntentResolution,
        detail: Option<String>,
    ) -> Result<(), JournalError> {
        self.write(DeferredWrite::Resolve { intent: token.intent(), resolution, detail })
    }

    /// Records the observed state of a resource that needed no change. The write is deferred as in
    /// [`JournalHandle::settle`].
    pub fn keep(
        &self,
        owner: &OwnerName,
        resource: &ResourceId,
        record: ResourceRecord,
    ) -> Result<(), JournalError> {
        self.write(DeferredWrite::Record {
            owner: owner.clone(),
            resource: resource.clone(),
            record: Box::new(record),
        })
    }

    /// Writes the entry of an API object. The write is deferred as in [`JournalHandle::settle`].
    pub fn list(
        &self,
        owner: &OwnerName,
        object: ApiObjectId,
        entry: ApiObjectEntry,
    ) -> Result<(), JournalError> {
        self.write(DeferredWrite::List { owner: owner.clone(), object, entry })
    }

    /// Closes an owed refresh obligation that lapses without a change. The write is deferred as in
    /// [`JournalHandle::settle`].
    pub fn close(&self, obligation: i64, closing: CloseReason) -> Result<(), JournalError> {
        self.write(DeferredWrite::Close { obligation, closing })
    }

    /// Waits until all earlier entries are on disk, then returns the refreshes that `subscriber`
    /// owes, oldest first.
    pub async fn owed(
        &self,
        owner: &OwnerName,
        subscriber: &ResourceId,
    ) -> Result<Vec<OpenObligation>, JournalError> {
        let (reply, answer) = oneshot::channel();
        self.send(WriterRequest::Owed {
            owner: owner.clone(),
            subscriber: subscriber.clone(),
            reply,
        })?;
        answer.await.map_err(|_| JournalError::Closed)?
    }

    /// Adds claims to a resource of this run and returns once they are on disk. If any claim
    /// conflicts with another resource, adds none and returns the conflicts.
    pub async fn add_claims(
        &self,
        owner: &OwnerName,
        resource: &ResourceId,
        claims: Vec<Claim>,
    ) -> Result<ClaimConflicts, JournalError> {
        let (reply, answer) = oneshot::channel();
        let asked =
            ClaimsRequest { owner: owner.clone(), resource: resource.clone(), claims, reply };
        self.send(WriterRequest::AddClaims(Box::new(asked)))?;
        answer.await.map_err(|_| JournalError::Closed)?
    }

    /// Waits until all earlier entries are on disk.
    ///
    /// # Errors
    /// Returns the first error since the last flush.
    pub async fn flush(&self) -> Result<(), JournalError> {
        self.request_flush()?.await.map_err(|_| JournalError::Closed)?
    }

    /// Blocking form of [`JournalHandle::flush`]. Panics in asynchronous code.
    pub fn flush_blocking(&self) -> Result<(), JournalError> {
        self.request_flush()?.blocking_recv().map_err(|_| JournalError::Closed)?
    }

    fn request_intent(
        &self,
        intention: NewIntent,
    ) -> Result<oneshot::Receiver<Result<IntentToken, JournalError>>, JournalError> {
        let (reply, answer) = oneshot::channel();
        self.send(WriterRequest::Intend(Box::new(intention), reply)).map(|()| answer)
    }

    fn request_flush(&self) -> Result<oneshot::Receiver<Result<(), JournalError>>, JournalError> {
        let (reply, answer) = oneshot::channel();
        self.send(WriterRequest::Flush(reply)).map(|()| answer)
    }

    fn write(&self, write: DeferredWrite) -> Result<(), JournalError> {
        self.send(WriterRequest::Write(Box::new(write)))
    }

    fn send(&self, request: WriterRequest) -> Result<(), JournalError> {
        self.requests.send(request).map_err(|_| JournalError::Closed)
    }
}
