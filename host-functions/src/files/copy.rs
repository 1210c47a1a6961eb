//! Copies content to staged files in chunks, and verifies the digest of assets.

use std::io::{ErrorKind, Read as _};
use std::time::Instant;

use host_access::AssetName;
use host_access::digest::Digest;
use host_base::assets::{AssetSource, read_error};
use host_base::error::{HostCallError, check_deadline};
use host_base::files::CHUNK_BYTES;
use host_base::files::resolved_path::ResolvedPath;
use rustix::fd::BorrowedFd;
use rustix::fs::Stat;
use rustix::io::Errno;
use sha2::{Digest as _, Sha256};

use super::observe::open_file;
use super::{FileContent, MIN_CHUNK_BYTES};

pub(super) fn copy_content(
    resolved: &ResolvedPath,
    file: BorrowedFd<'_>,
    content: &FileContent,
    assets: &dyn AssetSource,
    deadline: Instant,
) -> Result<(), HostCallError> {
    each_chunk(content, assets, deadline, |chunk| write_all(resolved, file, chunk))
}

/// Returns the size of `content` in bytes, or 0 for a secret or a missing asset.
pub(super) fn public_size(content: &FileContent, assets: &dyn AssetSource) -> u64 {
    match content {
        FileContent::Inline(bytes) => bytes.len() as u64,
        FileContent::Asset(AssetName::Plain(digest)) => assets.size(digest).unwrap_or(0),
        FileContent::Asset(AssetName::Secret(_)) => 0,
    }
}

/// Passes the bytes of `content` to `take`, in chunks. The digest of an asset is verified after
/// its last chunk.
pub(super) fn each_chunk(
    content: &FileContent,
    assets: &dyn AssetSource,
    deadline: Instant,
    mut take: impl FnMut(&[u8]) -> Result<(), HostCallError>,
) -> Result<(), HostCallError> {
    let mut take = |chunk: &[u8]| {
        check_deadline(deadline)?;
        take(chunk)
    };
    match content {
        FileContent::Inline(bytes) => bytes.chunks(CHUNK_BYTES).try_for_each(take),
        FileContent::Asset(AssetName::Plain(digest)) => {
            each_chunk_of_asset(digest, assets, &mut take)
        }
        FileContent::Asset(asset @ AssetName::Secret(slot)) => {
            let bytes = assets.secret(slot).ok_or_else(|| {
                HostCallError::Other(format!("the asset `{asset}` has no text value"))
            })?;
            bytes.chunks(CHUNK_BYTES).try_for_each(take)
        }
    }
}

fn each_chunk_of_asset(
    digest: &Digest,
    assets: &dyn AssetSource,
    take: &mut dyn FnMut(&[u8]) -> Result<(), HostCallError>,
) -> Result<(), HostCallError> {
    let failed = |error| read_error(digest, error);
    let mut source = assets.open(digest).map_err(failed)?;
    let mut hash = Sha256::new();
    let mut buffer = vec![0; MIN_CHUNK_BYTES];
    loop {
        match source.read(&mut buffer) {
            Ok(0) => break,
            Ok(count) => {
                hash.update(&buffer[..count]);
                take(&buffer[..count])?;
                if count == MIN_CHUNK_BYTES {
                    buffer.resize(CHUNK_BYTES, 0);
                }
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(failed(error)),
        }
    }
    if Digest(hash.finalize().into()) == *digest {
        Ok(())
    } else {
        Err(HostCallError::Other(format!("digest mismatch for asset {digest}")))
    }
}

/// Copies the regular file at `resolved` into the new file `copy`. Fails if it is no longer the
/// file that `stat` describes.
pub(super) fn copy_file(
    resolved: &ResolvedPath,
    stat: &Stat,
    copy: BorrowedFd<'_>,
    deadline: Instant,
) -> Result<(), HostCallError> {
    let changed =
        || HostCallError::Changed(format!("another process replaced `{}`", resolved.display_path));
    let file = open_file(resolved, stat)?.ok_or_else(changed)?;
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        check_deadline(deadline)?;
        match rustix::io::read(&file, &mut buffer) {
            Ok(0) => return Ok(()),
            Ok(count) => write_all(resolved, copy, &buffer[..count])?,
            Err(Errno::INTR) => {}
            Err(errno) => return Err(resolved.failed("reading", errno)),
        }
    }
}

fn write_all(
    resolved: &ResolvedPath,
    file: BorrowedFd<'_>,
    mut bytes: &[u8],
) -> Result<(), HostCallError> {
    while !bytes.is_empty() {
        match rustix::io::write(file, bytes) {
            Ok(0) => return Err(HostCallError::NoSpace),
            Ok(count) => bytes = &bytes[count..],
            Err(Errno::INTR) => {}
            Err(errno) => return Err(resolved.failed("writing the new content of", errno)),
        }
    }
    Ok(())
}
