//! Assets: content that resources need, such as the files that they write. A guest can read only
//! the assets that its own `validate` listed, and no sensitive ones.

use std::io::{self, Read};

use host_access::digest::Digest;
use zeroize::Zeroizing;

use crate::error::HostCallError;

/// Source of the assets of a run: its bundle, and content that was compiled on the node.
pub trait AssetSource: Send + Sync {
    /// Returns the size of an asset in bytes, or `None` if it does not exist.
    fn size(&self, digest: &Digest) -> Option<u64>;

    /// Opens an asset for reading from the start.
    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read + Send>>;

    /// Returns the bytes of a sensitive asset, by slot. They are wiped from memory when dropped.
    /// Returns `None` if the slot has no value or the value is not text.
    fn secret(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>>;
}

/// Converts an error from reading an asset.
pub fn read_error(digest: &Digest, error: io::Error) -> HostCallError {
    HostCallError::Other(format!("reading asset {digest}: {}", error.kind()))
}

/// Source without assets, for recovery and for tests.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoAssets;

impl AssetSource for NoAssets {
    fn size(&self, _: &Digest) -> Option<u64> {
        None
    }

    fn secret(&self, _: &str) -> Option<Zeroizing<Vec<u8>>> {
        None
    }

    fn open(&self, digest: &Digest) -> io::Result<Box<dyn Read + Send>> {
        Err(io::Error::new(io::ErrorKind::NotFound, format!("asset {digest} does not exist")))
    }
}
