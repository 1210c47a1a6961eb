//! State: the data that this node keeps between runs. Only this crate opens the database.
//!
//! The state is one SQLite file in one directory, bound to one root. [`Store`] is the exclusive
//! access of a run that may change something. [`StateSnapshot`] is the shared access of a run that
//! only reads. It writes nothing, not even where SQLite normally would. Both provide a
//! [`StateView`], which has all queries. docs/formats/state.md describes the tables.
//!
//! The store does not order anything by a clock, and does not decide which events are legal (see
//! [`journal`]). It does not read the environment: the caller passes the directory, the root and
//! the time.

#![cfg_attr(
    test,
    allow(clippy::disallowed_methods, reason = "unit tests make their own files and processes")
)]

/// Admission of a bundle: conflicts between owners, and the change of claims to a new version.
mod admission;
mod api_objects;
/// Write transaction for intents, obligations and recorded state.
mod batch;
/// Overlap of claims, without the database.
mod claims;
/// Opens, checks and creates the database file.
#[allow(clippy::disallowed_methods, reason = "opens and copies the database file")]
mod database;
/// Queries about claims, and the record of `runtime disown`.
mod disown;
mod error;
/// Fingerprints of sensitive values.
mod fingerprint_key;
/// Queries about intents, obligations and events.
mod intents;
mod inverse;
pub mod journal;
mod later_records;
/// Lock of a run, which ends with its process.
#[allow(clippy::disallowed_methods, reason = "reads the kernel's list of locks")]
mod lock;
/// Marks that show missing files.
mod marks;
/// Machine and policy of earlier runs.
mod origin;
/// Queries about recorded state.
mod recorded;
/// Conversion of column values.
mod rows;
/// Runs, receipts and reports.
mod runs;
/// Tables, format version, and identity of the root.
#[allow(clippy::disallowed_methods, reason = "reads the identity of the root")]
mod schema;
pub mod secret_files;
/// The open database.
mod store;
pub mod undo_logs;
pub mod untrusted_links;

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files and processes")]
pub(crate) mod hazard_tests;
#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files and processes")]
mod tests;

pub use admission::{Admission, OldObjects, ResourceClaims, StoredDeclaration};
pub use api_objects::{ApiObjectEntry, ApiObjectId, ApiObjectStatus, ApiObjects};
pub(crate) use batch::Batch;
pub use claims::{ClaimConflict, ClaimConflicts, MAX_CONFLICTS};
pub use database::{CheckedPages, check_format};
pub use disown::{ClaimHolding, DisownResult, Disowning, HeldClaim};
pub use error::StoreError;
pub use intents::{OpenIntent, OpenWork};
pub use later_records::{UndoneObject, UndoneRun};
pub use origin::{StateOrigin, machine};
pub use recorded::DroppedPart;
pub use runs::{MAX_STORED_RUNS, Receipt, RunEnding, RunKind, RunRecord, RunStart};
pub use schema::FORMAT_VERSION;
pub use store::{StateLocation, StateSnapshot, StateView, Store};

pub use crate::fingerprint_key::FingerprintKey;
