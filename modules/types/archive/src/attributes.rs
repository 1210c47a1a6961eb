//! Attributes of a declaration.

use runtime_sdk::path::AbsolutePath;
use runtime_sdk::{Presence, Principal};

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Absolute path of the directory for the files. It is created if it does not exist, but its
    /// parent must exist.
    #[attribute(identity, exported)]
    pub path: AbsolutePath,
    /// `absent` removes the files that were unpacked, and the directories that were created for
    /// them, if they are empty. All other files stay.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// The archive: a path beneath the manifest's directory, or an `https` URL. The format is
    /// recognised by the content: tar, also compressed with gzip, xz, bzip2 or zstd, or zip.
    #[attribute(source)]
    pub source: Option<String>,
    /// Expected digest of `source`: `sha256:` and 64 lower-case hex digits, or `sha512:` and 128. A URL needs it, or a
    /// pin from `runtime fetch`.
    #[attribute(checksum_of = "source")]
    pub checksum: Option<String>,
    /// Number of leading directories to remove from the names in the archive. With 1,
    /// `app-1.2/bin/app` becomes `bin/app`.
    /// Unlike for `tar`, a leading `./` does not count.
    #[attribute(default = 0)]
    pub strip: u32,
    /// Files and directories to unpack, by their names after `strip`. The default is everything.
    pub include: Option<Vec<String>>,
    /// Owner of the files: a user name or a numeric id. Names are looked up on the node. New files
    /// belong to the user of the run (root) by default.
    #[attribute(exported, role = Owner)]
    pub owner: Option<Principal>,
    /// Group of the files: a name or a numeric id.
    #[attribute(exported, role = Group)]
    pub group: Option<Principal>,
}
