//! Errors for files that are not valid bundles.
//!
//! Text from the file is already escaped and cut, so every message is safe to print on a terminal.

use std::io;

use host_access::text::escape;
use runtime_model::digest::{AssetDigest, ComponentDigest};

use super::catalog::CatalogError;

/// Error while opening a bundle or reading one of its parts.
#[derive(Debug, thiserror::Error)]
pub enum BundleError {
    #[error("cannot {action}")]
    Io {
        /// Attempted action, for example "read the bundle".
        action: &'static str,
        #[source]
        source: io::Error,
    },
    /// A directory, device, pipe or socket.
    #[error("the bundle is not a regular file")]
    NotAFile,
    #[error("the bundle has {size} bytes, which exceeds the limit of {cap}")]
    TooLarge {
        /// Size in bytes.
        size: u64,
        cap: u64,
    },
    #[error("invalid archive at byte {offset} of the bundle")]
    Archive {
        /// Offset from the start of the file, in bytes.
        offset: u64,
        #[source]
        source: ArchiveError,
    },
    #[error("invalid {document} in the bundle")]
    Document {
        /// `oci-layout`, `index.json`, `OCI manifest` or `secrets layer`.
        document: &'static str,
        #[source]
        source: DocumentError,
    },
    /// The blobs do not match the OCI manifest or the catalog.
    #[error("invalid content in the bundle")]
    Reference(#[source] ReferenceError),
    #[error("invalid catalog in the bundle")]
    Catalog(#[source] CatalogError),
    /// The requested component is not in the bundle.
    #[error("the bundle does not contain the component `{0}`")]
    NoSuchComponent(ComponentDigest),
    /// The requested asset is not in the bundle.
    #[error("the bundle does not contain the asset `{0}`")]
    NoSuchAsset(AssetDigest),
}

impl BundleError {
    /// Returns true for an I/O error, which does not concern the content of the bundle.
    pub fn is_io(&self) -> bool {
        matches!(self, Self::Io { .. })
    }

    /// Returns a suggested fix, if there is one.
    pub fn hint(&self) -> Option<String> {
        match self {
            Self::Archive { source: ArchiveError::Compressed { with }, .. } => {
                Some(format!("decompress the file with {with} first: a bundle is an uncompressed tar archive"))
            }
            Self::Archive { source: ArchiveError::Text, .. } => {
                Some("if the file is a manifest, compile it first: `runtime compile MANIFEST -o BUNDLE`".to_owned())
            }
            Self::Catalog(source) => source.hint(),
            Self::Archive { .. } | Self::Document { .. } | Self::Reference(_) => {
                Some("the file is damaged or modified: copy the bundle again, or compile the manifest again".to_owned())
            }
            _ => None,
        }
    }
}

/// Violation of the archive format.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The file ends too early.
    #[error("the file ends too early: {expected} is missing")]
    Truncated {
        /// Missing part.
        expected: &'static str,
    },
    #[error("the file is compressed ({with})")]
    Compressed {
        /// Compression format.
        with: &'static str,
    },
    /// A text file, such as a manifest.
    #[error("the file is text, not a tar archive")]
    Text,
    #[error("the file is not a tar archive")]
    NotTar,
    /// A hard or symbolic link.
    #[error("member `{name}` is a link")]
    Link { name: String },
    /// A directory.
    #[error("member `{name}` is a directory")]
    Directory { name: String },
    /// A PAX extended header.
    #[error("member `{name}` is a PAX extended header")]
    Pax { name: String },
    /// A GNU long name or long link name.
    #[error("member `{name}` is a GNU long name")]
    GnuLongName { name: String },
    /// A member of another type, such as a device.
    #[error("member `{name}` is not a regular file: its type is {code:#04x}")]
    Kind {
        name: String,
        /// Type flag of the header.
        code: u8,
    },
    /// A name that is not allowed in a bundle.
    #[error("invalid member name `{name}`")]
    Name { name: String },
    /// A header with other bytes than the only valid ones for its name and size.
    #[error("the header of member `{name}` is not canonical")]
    Header { name: String },
    /// Two members have the same name.
    #[error("duplicate member `{name}`")]
    Duplicate { name: String },
    /// A member is not in byte order of names.
    #[error("member `{name}` is out of order: it follows `{after}`")]
    Unsorted {
        name: String,
        /// Name of the previous member.
        after: String,
    },
    /// A member exceeds the limit for its name.
    #[error("member `{name}` has {size} bytes, which exceeds the limit of {cap}")]
    TooLarge {
        name: String,
        /// Size in bytes.
        size: u64,
        /// Limit in bytes.
        cap: u64,
    },
    #[error("the archive has more than {cap} members")]
    TooMany {
        /// [`super::limits::MAX_MEMBERS`].
        cap: usize,
    },
    /// The bytes that fill the last block of a member are not zero.
    #[error("the padding of member `{name}` is not zero")]
    Padding { name: String },
    /// Bytes after the end of the archive.
    #[error("{count} bytes follow the end of the archive")]
    Trailing {
        /// Number of bytes.
        count: u64,
    },
    /// The second of the two final blocks is not zero.
    #[error("the archive does not end with two blocks of zeros")]
    End,
}

/// Violation of the format of a document.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DocumentError {
    #[error("the document is missing")]
    Missing,
    #[error("the document has {size} bytes, which exceeds the limit of {cap}")]
    TooLarge {
        /// Size in bytes.
        size: u64,
        /// Limit in bytes.
        cap: u64,
    },
    /// Invalid JSON, or unexpected fields.
    #[error("{reason}")]
    Syntax {
        /// Message of the parser, escaped.
        reason: String,
    },
    /// A field does not have its only valid value.
    #[error("`{field}` must be `{expected}`")]
    Field {
        field: &'static str,
        /// The only valid value.
        expected: &'static str,
    },
    /// Layers are out of order, or one occurs twice.
    #[error("layer {position} is out of order or a duplicate")]
    LayerOrder {
        /// Position of the layer, from 1.
        position: usize,
    },
    /// Too many layers of one kind.
    #[error("{count} {kind} exceed the limit of {cap}")]
    TooMany {
        /// `components`, `assets` or `secrets layers`.
        kind: &'static str,
        count: usize,
        cap: usize,
    },
    /// Valid content that is not in canonical form.
    #[error("the document is not canonical: the first difference is at byte {offset}")]
    NotCanonical {
        /// Offset of the first difference, in bytes.
        offset: usize,
    },
}

/// Mismatch between blobs and references.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReferenceError {
    /// The blob of a reference is missing.
    #[error("the {kind} `{digest}` is missing")]
    Missing {
        /// `OCI manifest`, `catalog`, `component`, `asset` or `secrets layer`.
        kind: &'static str,
        digest: String,
    },
    /// No reference names this blob.
    #[error("unreferenced blob `{digest}`")]
    Extra {
        /// Digest in the member's name.
        digest: String,
    },
    /// The size of a blob differs from its reference.
    #[error("the {kind} `{digest}` has {found} bytes, expected {expected}")]
    Size {
        /// Kind of blob, as in `ReferenceError::Missing`.
        kind: &'static str,
        digest: String,
        /// Size in the reference, in bytes.
        expected: u64,
        /// Size in the archive, in bytes.
        found: u64,
    },
    #[error("the {kind} `{digest}` has {size} bytes, which exceeds the limit of {cap}")]
    TooLarge {
        /// Kind of blob, as in `ReferenceError::Missing`.
        kind: &'static str,
        digest: String,
        /// Size in bytes.
        size: u64,
        /// Limit in bytes.
        cap: u64,
    },
    /// The digest of the content differs from the reference.
    #[error("digest mismatch for the {kind} `{digest}`")]
    Digest {
        /// Kind of blob, as in `ReferenceError::Missing`.
        kind: &'static str,
        /// Expected digest.
        digest: String,
    },
    #[error("`{digest}` is not a WebAssembly component")]
    NotComponent { digest: String },
    /// A secret is in the catalog or in the secrets layer, but not in both.
    #[error("the secret `{slot}` is in the {found_in} but not in the {missing_in}")]
    Secret {
        slot: String,
        /// The part that has the secret.
        found_in: &'static str,
        /// The part that lacks the secret.
        missing_in: &'static str,
    },
    /// The secrets layer is also listed as a component or an asset.
    #[error("the secrets layer `{digest}` is also a component or an asset")]
    SecretsElsewhere { digest: String },
    /// A component or asset is in the catalog or in the OCI manifest, but not in both.
    #[error("the {kind} `{digest}` is in the {found_in} but not in the {missing_in}")]
    Disagree {
        kind: &'static str,
        digest: String,
        found_in: &'static str,
        missing_in: &'static str,
    },
}

/// Makes text from a file safe to print: escapes it, and cuts it to 240 characters.
pub(super) fn excerpt(bytes: &[u8]) -> String {
    let text: String = String::from_utf8_lossy(bytes).chars().take(240).collect();
    escape(&text)
}
