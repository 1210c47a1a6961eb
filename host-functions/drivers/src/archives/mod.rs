//! Reads archives.
//!
//! An archive is untrusted input. `format`, `tar` and `zip` read it as a stream, under the limits
//! of `meter`. `listing` checks every name and link before anything is written.

pub mod entry;
pub mod format;
pub mod layer;
pub mod listing;
pub mod meter;
mod tar;
mod zip;

/// Mode of a directory that the archive does not list.
pub const DIRECTORY_MODE: u32 = 0o755;
