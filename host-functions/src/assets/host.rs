//! Host functions of `assets`.

use std::io::{self, Read};

use host_access::AssetName;
use host_access::digest::Digest;
use host_base::assets::read_error;
use host_base::error::HostCallError;
use host_base::files::CHUNK_BYTES;

use super::requests;
use crate::files::MAX_READ_BYTES;
use crate::shared::bindings::runtime::host::assets;
use crate::shared::context::HostContext;

impl assets::Host for HostContext {
    fn size(&mut self, name: String) -> Result<u64, HostCallError> {
        let asset: AssetName = name.parse()?;
        self.authorize(&requests::size(&asset))?;
        let digest = plain_digest(&asset)?;
        self.assets().size(&digest).ok_or_else(|| missing_asset_error(&digest))
    }

    fn read(&mut self, name: String, offset: u64, length: u32) -> Result<Vec<u8>, HostCallError> {
        let asset: AssetName = name.parse()?;
        if let (AssetName::Secret(slot), true) = (&asset, self.permissions().reads_secret_files) {
            return self.read_own_secret(slot, offset, length);
        }
        self.authorize(&requests::read(&asset))?;
        let digest = plain_digest(&asset)?;
        let failed = |error| read_error(&digest, error);
        let size = self.assets().size(&digest).ok_or_else(|| missing_asset_error(&digest))?;
        if offset >= size {
            return Ok(Vec::new());
        }
        let mut content = self.assets().open(&digest).map_err(failed)?;
        self.skip(&digest, &mut content, offset)?;
        let mut bytes = Vec::new();
        content
            .take(u64::from(length.min(MAX_READ_BYTES)))
            .read_to_end(&mut bytes)
            .map_err(failed)?;
        self.trace_constant();
        Ok(bytes)
    }
}

impl HostContext {
    /// Returns a sensitive value to a built-in editor, which could read it from its file as well.
    /// All that the editor then writes is a secret.
    fn read_own_secret(
        &mut self,
        slot: &str,
        offset: u64,
        length: u32,
    ) -> Result<Vec<u8>, HostCallError> {
        self.authorize(&requests::read_secret(slot))?;
        let secret = self.assets().secret(slot).ok_or_else(|| {
            HostCallError::invalid("the sensitive value is no text, or no longer declared")
        })?;
        self.has_read_secret = true;
        self.adds_secret = true;
        self.revealed_slots.insert(slot.to_owned());
        self.trace_secret();
        self.trace_constant();
        Ok(secret
            .iter()
            .skip(usize::try_from(offset).unwrap_or(usize::MAX))
            .take(length as usize)
            .copied()
            .collect())
    }

    /// Skips `bytes` bytes of the content. Checks the deadline after each chunk.
    fn skip(
        &self,
        digest: &Digest,
        content: &mut dyn Read,
        bytes: u64,
    ) -> Result<(), HostCallError> {
        let mut left = bytes;
        while left > 0 {
            self.check_deadline()?;
            let skipped =
                io::copy(&mut content.take(left.min(CHUNK_BYTES as u64)), &mut io::sink())
                    .map_err(|error| read_error(digest, error))?;
            if skipped == 0 {
                break;
            }
            left -= skipped;
        }
        Ok(())
    }
}

/// Returns the digest of an asset that is not sensitive. Authorisation has already refused
/// sensitive ones.
fn plain_digest(asset: &AssetName) -> Result<Digest, HostCallError> {
    match asset {
        AssetName::Plain(digest) => Ok(*digest),
        AssetName::Secret(_) => {
            Err(HostCallError::Other(format!("the asset {asset} is sensitive")))
        }
    }
}

fn missing_asset_error(digest: &Digest) -> HostCallError {
    HostCallError::Other(format!("asset {digest} is listed but not in the bundle"))
}
