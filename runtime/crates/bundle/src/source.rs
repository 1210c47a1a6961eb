//! Random access to the file of a bundle, on Linux, macOS and Windows.
//!
//! This is the only code of `bundle` that reads from the file system.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use zeroize::Zeroizing;

use super::error::BundleError;

/// Bytes that several readers can read at any position at once.
pub(super) trait ReadAt: Send + Sync {
    fn len(&self) -> u64;

    /// Fills `buffer` from `offset`. Fails with `UnexpectedEof` beyond the end.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Returns the file, unless the bytes are in memory.
    fn file(&self) -> Option<&File> {
        None
    }
}

/// Number of bytes that [`ReadAhead`] reads at once.
const READ_AHEAD_BYTES: usize = 32 << 10;

/// Serves small reads at ascending offsets with few system calls.
pub(super) struct ReadAhead<'s> {
    source: &'s dyn ReadAt,
    /// Offset and bytes of the last read. They may include secrets.
    last: Mutex<(u64, Zeroizing<Vec<u8>>)>,
}

impl<'s> ReadAhead<'s> {
    pub(super) fn new(source: &'s dyn ReadAt) -> Self {
        Self { source, last: Mutex::new((0, Vec::with_capacity(READ_AHEAD_BYTES).into())) }
    }
}

impl ReadAt for ReadAhead<'_> {
    fn len(&self) -> u64 {
        self.source.len()
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        if buffer.len() >= READ_AHEAD_BYTES {
            return self.source.read_exact_at(buffer, offset);
        }
        let (start, bytes) = &mut *self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if offset < *start || offset + buffer.len() as u64 > *start + bytes.len() as u64 {
            bytes
                .resize(self.len().saturating_sub(offset).min(READ_AHEAD_BYTES as u64) as usize, 0);
            *start = offset;
            self.source.read_exact_at(bytes, offset).inspect_err(|_| bytes.clear())?;
        }
        bytes.read_exact_at(buffer, offset - *start)
    }
}

/// Regular file, with its length at the time it was opened.
pub(super) struct FileSource {
    file: File,
    len: u64,
}

impl FileSource {
    /// Opens `path`. Symbolic links are followed, as for any path that a user names.
    #[expect(clippy::disallowed_methods, reason = "the one place where a bundle is opened")]
    pub(super) fn open(path: &Path) -> Result<Self, BundleError> {
        let failed = |source| BundleError::Io { action: "open the bundle", source };
        // Opening a pipe would wait for its writer, so check the type first. The path may change
        // in between, so check the open file again.
        if !path.metadata().map_err(failed)?.is_file() {
            return Err(BundleError::NotAFile);
        }
        Self::of(File::open(path).map_err(failed)?)
    }

    /// Reads an open file.
    pub(super) fn of(file: File) -> Result<Self, BundleError> {
        let metadata = file
            .metadata()
            .map_err(|source| BundleError::Io { action: "open the bundle", source })?;
        if !metadata.is_file() {
            return Err(BundleError::NotAFile);
        }
        Ok(Self { file, len: metadata.len() })
    }
}

impl ReadAt for FileSource {
    fn len(&self) -> u64 {
        self.len
    }

    fn file(&self) -> Option<&File> {
        Some(&self.file)
    }

    #[cfg(unix)]
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        std::os::unix::fs::FileExt::read_exact_at(&self.file, buffer, offset)
    }

    #[cfg(windows)]
    fn read_exact_at(&self, mut buffer: &mut [u8], mut offset: u64) -> io::Result<()> {
        while !buffer.is_empty() {
            match std::os::windows::fs::FileExt::seek_read(&self.file, buffer, offset)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => {
                    buffer = &mut buffer[count..];
                    offset += count as u64;
                }
            }
        }
        Ok(())
    }
}

impl ReadAt for Vec<u8> {
    fn len(&self) -> u64 {
        self.as_slice().len() as u64
    }

    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let start = usize::try_from(offset).map_err(io::Error::other)?;
        let end = start.checked_add(buffer.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        let from = self.get(start..end).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(from);
        Ok(())
    }
}
