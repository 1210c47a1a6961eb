//! Unpacks archives into directories of the node, and compares them.
//!
//! [`host_drivers::archives`] reads the formats.

mod compare;
pub(crate) mod directory;
mod host;
pub(crate) mod requests;
mod staging;
mod unpack;

#[cfg(test)]
mod root_tests;

use host_access::AssetName;
use host_base::error::HostCallError;
use host_drivers::archives::entry::MemberVisitor;
use host_drivers::archives::format;
use host_drivers::archives::meter::Meter;

use crate::shared::context::HostContext;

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
