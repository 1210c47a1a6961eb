//! One file at a safely resolved path: its kind, its extended attributes, and the marks that the host keeps on it.

pub mod atomic_replace;
pub mod denied_objects;
pub mod extended;
pub mod labels;
pub mod new_mode;
pub mod object;
pub mod proc_link;
pub mod resolved_path;
pub mod selinux;
pub mod takeover;

/// Number of bytes read or written between two checks of the deadline.
pub const CHUNK_BYTES: usize = 256 * 1024;
