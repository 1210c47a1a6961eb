//! Unpacks archives into directories of the node, and compares them.
//!
//! An archive is untrusted input. `format`, `tar` and `zip` read it as a stream, under the limits
//! of `meter`. `listing` checks every name and link before anything is written.

mod compare;
pub(crate) mod directory;
mod entry;
mod format;
mod host;
mod layer;
mod listing;
mod meter;
pub(crate) mod requests;
mod staging;
mod tar;
mod unpack;
mod zip;

#[cfg(test)]
mod root_tests;

use entry::MemberVisitor;
use host_access::AssetName;
pub use layer::unpack_layer;
use meter::Meter;

use crate::context::HostContext;
use crate::error::HostCallError;

/// Mode of a directory that the archive does not list.
const DIRECTORY_MODE: u32 = 0o755;

/// Archive of a resource. The WIT describes the fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Archive {
    asset: AssetName,
    strip: u32,
    include: Vec<String>,
    owner: Option<u32>,
    group: Option<u32>,
}

impl HostContext {
    /// Reads the whole archive, and passes each member to `visit`.
    fn read_archive(
        &self,
        archive: &Archive,
        visit: MemberVisitor<'_>,
    ) -> Result<(), HostCallError> {
        let AssetName::Plain(digest) = &archive.asset else {
            return Err(HostCallError::Other("the archive is sensitive".to_owned()));
        };
        let missing = || HostCallError::Other(format!("asset {digest} is not in the bundle"));
        let size = self.assets().size(digest).ok_or_else(missing)?;
        format::read(self.assets().as_ref(), digest, &Meter::new(size, self.deadline()), visit)
    }
}
