//! The journal: writes an intent to disk before each change, and a settlement after it.
//!
//! `status` defines the legal order of events as one transition function. [`Journal`] is the actor
//! that writes them, many in one commit. The journal does not open the database (see
//! [`Store`](crate::Store)), choose changes, or order anything by a clock.

pub mod entry;
pub mod obligation;
pub mod staging;
pub mod status;
mod token;
mod writer;

mod actor;

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files and processes")]
mod crash_tests;
#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files and processes")]
mod tests;

pub use actor::{Journal, JournalError, JournalHandle};
pub use entry::{
    CommitPhase, IntendedState, IntentAction, IntentOperation, JournalEntry, JournalEvent,
    JournalObserver, NewIntent, OpenObligation, Removal, ResourceRecord, SecretOrigin, Settlement,
};
pub use obligation::{CloseReason, ObligationEvent, ObligationStatus, next_obligation};
pub use staging::{RecordedStagingName, RecordedStagingNameError, random_name, random_run_id};
pub use status::{
    IllegalOrder, IntentEvent, IntentId, IntentOutcome, IntentResolution, IntentStatus, next,
};
pub use token::{IntentToken, IntentWitness};
pub use writer::MAX_WRITE_DELAY;
