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

pub(crate) mod attributes;
mod backups;
mod copies;
mod copy;
mod denied_links;
pub mod diff;
mod directory;
mod host;
mod in_place;
mod inspect;
mod known_content;
pub(crate) mod locate;
mod observe;
mod permissions;
mod remove;
pub(crate) mod requests;
mod restore;
mod secret_files;
mod selinux;
mod stage;
pub(crate) mod staged;
mod symlink;
mod tree;
mod undo;

#[cfg(test)]
mod root_tests;

pub use denied_links::DeniedLink;
pub(crate) use host_base::files::denied_objects::DeniedObjects;
pub use host_base::files::object::{
    ContentName, Detail, FileContent, FileHandle, FileKind, Observation, Obstacles,
};
pub use inspect::inspect;
pub use known_content::KnownContent;
pub(crate) use known_content::is_reliable;
pub(crate) use secret_files::has_private_key;
pub use staged::Staged;

pub use host_base::tree::secret_files::{SaveSecretFiles, SecretFile, SecretFiles};

/// Minimum size of a buffer, in bytes. Most files are small, and clearing a large buffer takes
/// longer than reading them.
const MIN_CHUNK_BYTES: usize = 4096;

/// Maximum number of bytes that one `read` returns.
pub const MAX_READ_BYTES: u32 = 1024 * 1024;

/// Maximum size of `content.inline`, in bytes.
pub const MAX_INLINE_BYTES: usize = 1024 * 1024;
