//! Files, directories and symbolic links of the node.
//!
//! A guest holds handles on paths. Every call resolves its path again, and a change compares the
//! existing object with the last observation through the handle.
//!
//! Every change is complete before it is visible: a new object is created under the staging name
//! next to its target, and then renamed. The only files written in place are mounted files, and
//! files that must stay the same object. A new file inherits the extended attributes and access
//! list of the file that it replaces, unless it gets a secret and another user could have planted
//! that file.

mod atomic_replace;
pub(crate) mod attributes;
mod backups;
mod copy;
mod denied_objects;
pub mod diff;
mod directory;
mod extended;
mod host;
mod in_place;
mod inspect;
mod known_content;
pub(crate) mod labels;
pub(crate) mod locate;
mod new_mode;
mod node_source;
pub(crate) mod object;
mod observe;
mod permissions;
mod proc_link;
mod remove;
pub(crate) mod requests;
pub(crate) mod resolved_path;
mod restore;
mod secret_files;
mod stage;
pub(crate) mod staged;
mod symlink;
pub(crate) mod takeover;
mod tree;
mod undo;

#[cfg(test)]
mod root_tests;

pub(crate) use denied_objects::DeniedObjects;
pub use inspect::{InspectedObject, inspect};
pub use known_content::KnownContent;
pub(crate) use known_content::is_reliable;
pub use object::{ContentName, Detail, FileContent, FileHandle, FileKind, Observation, Obstacles};
pub(crate) use secret_files::has_private_key;
pub use staged::Staged;

pub use crate::tree::secret_files::{SaveSecretFiles, SecretFile, SecretFiles};

/// Number of bytes read or written between two checks of the deadline.
pub(crate) const CHUNK_BYTES: usize = 256 * 1024;

/// Minimum size of a buffer, in bytes. Most files are small, and clearing a large buffer takes
/// longer than reading them.
const MIN_CHUNK_BYTES: usize = 4096;

/// Maximum number of bytes that one `read` returns.
pub const MAX_READ_BYTES: u32 = 1024 * 1024;

/// Maximum size of `content.inline`, in bytes.
pub const MAX_INLINE_BYTES: usize = 1024 * 1024;
