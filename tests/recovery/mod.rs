//! Interrupted runs: killed at journal entries, file changes or random moments, stopped by system
//! errors, or blocked by a module that cannot recover. They leave no half-written file, and the
//! next run continues.
#![allow(
    clippy::disallowed_methods,
    reason = "makes directories and processes of its own, and kills those"
)]

mod concurrent;
mod deadline;
mod every_act;
mod killed_at_events;
mod killed_with_backups;
mod lost_refresh;
mod lost_run;
mod lost_run_reports;
mod providers;
mod root;
mod secrets;
mod soak;
pub mod support;
mod unrecoverable;
mod waiting;
