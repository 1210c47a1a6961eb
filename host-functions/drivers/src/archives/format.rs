//! Recognises the format of an archive, and decompresses it.

use std::io::{self, BufRead, BufReader, Cursor, Read};

use bzip2::bufread::MultiBzDecoder;
use flate2::bufread::MultiGzDecoder;
use host_access::digest::Digest;
use host_base::assets::{AssetSource, read_error};
use host_base::error::HostCallError;
use host_base::files::CHUNK_BYTES;
use lzma_rust2::XzReader;
use ruzstd::decoding::errors::{FrameDecoderError, ReadFrameHeaderError};
use ruzstd::decoding::{BlockDecodingStrategy, FrameDecoder};

use super::entry::MemberVisitor;
use super::meter::{Meter, MeteredReader};
use super::{tar, zip};

/// Number of bytes that show the format: a header of tar.
const DETECTION_BYTES: usize = 512;

/// Maximum memory for decompressing xz, in KiB. `xz -9` needs 65 MiB.
const MAX_XZ_MEMORY_KIB: u32 = 128 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArchiveFormat {
    Tar,
    Gzip,
    Xz,
    Bzip2,
    Zstd,
    Zip,
}

impl ArchiveFormat {
    /// Returns the format of a file that starts with `head`.
    pub fn detect(head: &[u8]) -> Option<Self> {
        match head {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some(Self::Xz),
            [b'B', b'Z', b'h', b'1'..=b'9', ..] => Some(Self::Bzip2),
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Some(Self::Zstd),
            [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] => Some(Self::Zip),
            _ if tar::is_header(head) => Some(Self::Tar),
            _ => None,
        }
    }
}

/// Reads a whole archive, and passes each member to `visit`. Also verifies the digest of the asset
/// and the checksums of the archive, after the last member.
pub fn read(
    assets: &dyn AssetSource,
    digest: &Digest,
    meter: &Meter,
    visit: MemberVisitor<'_>,
) -> Result<(), HostCallError> {
    let unreadable = |error| read_error(digest, error);
    let mut asset = assets.open(digest).map_err(unreadable)?;
    let mut head = Vec::new();
    asset.by_ref().take(DETECTION_BYTES as u64).read_to_end(&mut head).map_err(unreadable)?;
    let format = ArchiveFormat::detect(&head)
        .ok_or_else(|| HostCallError::invalid("the file is neither a tar nor a zip archive"))?;
    let mut source = BufReader::with_capacity(CHUNK_BYTES, Cursor::new(head).chain(asset));
    if format == ArchiveFormat::Zip {
        return zip::read(assets, digest, meter, visit);
    }
    tar::read(MeteredReader { reader: decompressed(format, &mut source), meter }, meter, visit)?;
    io::copy(&mut source, &mut io::sink()).map_err(unreadable)?;
    Ok(())
}

/// Returns the tar archive in `source`.
pub fn decompressed<'s>(format: ArchiveFormat, source: impl BufRead + 's) -> Box<dyn Read + 's> {
    match format {
        ArchiveFormat::Tar | ArchiveFormat::Zip => Box::new(source),
        ArchiveFormat::Gzip => Box::new(MultiGzDecoder::new(source)),
        ArchiveFormat::Bzip2 => Box::new(MultiBzDecoder::new(source)),
        ArchiveFormat::Xz => Box::new(XzReader::new_mem_limit(source, true, MAX_XZ_MEMORY_KIB)),
        ArchiveFormat::Zstd => Box::new(ZstdReader { source, frame: None }),
    }
}

/// Decompresses all frames of a zstd file, and verifies their checksums.
struct ZstdReader<R> {
    source: R,
    frame: Option<FrameDecoder>,
}

impl<R: BufRead> ZstdReader<R> {
    /// Starts the next frame. Returns false at the end of the file.
    fn next_frame(&mut self) -> io::Result<bool> {
        while !self.source.fill_buf()?.is_empty() {
            let mut frame = FrameDecoder::new();
            match frame.init(&mut self.source) {
                Ok(()) => {
                    self.frame = Some(frame);
                    return Ok(true);
                }
                Err(FrameDecoderError::ReadFrameHeaderError(ReadFrameHeaderError::SkipFrame {
                    length,
                    ..
                })) => {
                    io::copy(&mut self.source.by_ref().take(length.into()), &mut io::sink())?;
                }
                Err(error) => return Err(io::Error::other(error)),
            }
        }
        Ok(false)
    }
}

impl<R: BufRead> Read for ZstdReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let Some(frame) = &mut self.frame else {
                if self.next_frame()? {
                    continue;
                }
                return Ok(0);
            };
            while frame.can_collect() == 0 && !frame.is_finished() {
                frame
                    .decode_blocks(&mut self.source, BlockDecodingStrategy::UptoBlocks(1))
                    .map_err(io::Error::other)?;
            }
            if frame.can_collect() > 0 {
                return frame.read(buffer);
            }
            let expected = frame.get_checksum_from_data();
            if expected.is_some() && expected != frame.get_calculated_checksum() {
                return Err(io::Error::other("wrong checksum of a zstd frame"));
            }
            self.frame = None;
        }
    }
}
