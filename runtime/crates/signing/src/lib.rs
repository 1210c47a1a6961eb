//! Keys and signatures in the format of minisign, for modules and releases
//! (docs/formats/signatures.md).
//!
//! A signed file ends with the four lines of its signature, which covers all bytes before them. The
//! signed bytes name their key. A valid signature so proves only who has signed. The lock file or the
//! policy decides whether that key counts.

mod document;
mod keys;
mod module;

pub use document::SignedDocument;
pub use keys::{KeyError, PublicKey, Purpose, SecretKey, SignatureError};
pub use module::{ModuleMetadata, request_lines, unsigned_module};
pub use semver::Version;
