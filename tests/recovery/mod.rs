//! Interrupted runs: killed at journal entries, file changes or random moments, stopped by system
//! errors, or blocked by a module that cannot recover. They leave no half-written file, and the
//! next run continues.
#![allow(clippy::disallowed_methods, reason = "makes directories and processes of its own, and kills those")]

mod concurrent;
mod deadline;
mod every_act;
mod faults;
mod kept_versions;
mod killed_at_events;
mod killed_at_random;
mod killed_at_steps;
mod killed_undos;
mod lost_refresh;
mod lost_run;
mod on_record;
mod providers;
mod secrets;
mod soak;
mod unrecoverable;
mod waiting;
