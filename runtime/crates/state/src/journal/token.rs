//! Proof that an intent is on disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::staging::RecordedStagingName;
use super::status::IntentId;

/// Proves that an intent is on disk and not yet settled. Only the journal creates one, after its
/// commit. Settling consumes it, so a run cannot settle an intent twice.
///
/// Dropping it without settling forbids further changes. The intent stays open on disk.
#[must_use = "an intent that is not settled stays open and blocks its resource"]
#[derive(Debug)]
pub struct IntentToken {
    intent: IntentId,
    staging_name: RecordedStagingName,
    open: Arc<AtomicBool>,
}

impl IntentToken {
    pub(super) fn new(intent: IntentId, staging_name: RecordedStagingName) -> Self {
        Self { intent, staging_name, open: Arc::new(AtomicBool::new(true)) }
    }

    pub fn intent(&self) -> IntentId {
        self.intent
    }

    /// Name under which the change stages its object.
    pub fn staging_name(&self) -> &RecordedStagingName {
        &self.staging_name
    }

    /// Returns a witness for the code that makes the change.
    pub fn witness(&self) -> IntentWitness {
        IntentWitness(Arc::clone(&self.open))
    }
}

impl Drop for IntentToken {
    fn drop(&mut self) {
        self.open.store(false, Ordering::Release);
    }
}

/// Shows if the [`IntentToken`] of a change still exists.
#[derive(Debug, Clone)]
pub struct IntentWitness(Arc<AtomicBool>);

impl IntentWitness {
    /// Returns true while changes may be made under the intent.
    pub fn is_open(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}
