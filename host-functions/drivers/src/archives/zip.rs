//! Reads zip archives. Their directory is at the end, but assets can only be read from the start.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, Read};

use flate2::read::DeflateDecoder;
use host_access::digest::Digest;
use host_base::assets::AssetSource;
use host_base::error::HostCallError;
use host_base::files::CHUNK_BYTES;
use rawzip::{
    CompressionMethod, RECOMMENDED_BUFFER_SIZE, ReaderAt, ZipArchive, ZipArchiveEntryWayfinder,
    ZipLocator,
};

use super::entry::{ArchiveEntry, EntryKind, MemberContent, MemberVisitor};
use super::listing::{MAX_MEMBERS, MAX_TOTAL_NAME_BYTES, too_many_members};
use super::meter::{Meter, MeteredReader};

/// Maximum length of the target of a link, in bytes.
const MAX_LINK_TARGET_BYTES: usize = 4095;

/// Number of blocks at the end of the asset that stay in memory. The directory of most archives
/// fits.
const CACHED_TAIL_BLOCKS: usize = 8;

/// Member as the directory of the archive lists it.
struct ZipMember {
    name: Vec<u8>,
    mode: u32,
    kind: EntryKind,
    method: CompressionMethod,
    offset: u64,
    wayfinder: ZipArchiveEntryWayfinder,
}

/// Passes each member of the archive to `visit`, in the order of their content.
pub fn read(
    assets: &dyn AssetSource,
    digest: &Digest,
    meter: &Meter,
    visit: MemberVisitor<'_>,
) -> Result<(), HostCallError> {
    let source = BlockReader::open(assets, digest).map_err(|error| meter.read_error(error))?;
    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let archive = ZipLocator::new().locate_in_reader(&source, &mut buffer, source.size);
    let archive = archive.map_err(|(_, error)| meter.read_error(error))?;
    let mut chunk = vec![0; CHUNK_BYTES];
    let mut end = 0;
    for member in members(&archive, &mut buffer, meter)? {
        let ZipMember { name, mode, mut kind, method, wayfinder, .. } = member;
        let entry = archive.get_entry(wayfinder).map_err(|error| meter.read_error(error))?;
        let range = entry.compressed_data_range();
        if range.0 < end {
            return Err(meter.read_error("several members share their content"));
        }
        end = range.1;
        let decoder: Box<dyn Read + '_> = match method {
            CompressionMethod::STORE => Box::new(entry.reader()),
            CompressionMethod::DEFLATE => Box::new(DeflateDecoder::new(entry.reader())),
            _ => {
                return Err(HostCallError::Unsupported(format!(
                    "the compression {method} of a zip archive"
                )));
            }
        };
        let mut reader = entry.verifying_reader(MeteredReader { reader: decoder, meter });
        let mut content = MemberContent::new(&mut reader, meter);
        if let EntryKind::Symlink(target) = &mut kind {
            let mut bytes = vec![0; MAX_LINK_TARGET_BYTES + 1];
            let length = content.fill(&mut bytes)?;
            bytes.truncate(length);
            *target = bytes;
        }
        let mut member = ArchiveEntry { name, kind, mode, content };
        visit(&mut member)?;
        member.content.finish(&mut chunk)?;
    }
    source.finish().map_err(|error| meter.read_error(error))
}

/// Returns the members, in the order of their content.
fn members(
    archive: &ZipArchive<&BlockReader<'_>>,
    buffer: &mut [u8],
    meter: &Meter,
) -> Result<Vec<ZipMember>, HostCallError> {
    let mut members = Vec::new();
    let mut names = 0;
    let mut entries = archive.entries(buffer);
    while let Some(entry) = entries.next_entry().map_err(|error| meter.read_error(error))? {
        names += entry.file_path().len();
        if members.len() == MAX_MEMBERS || names > MAX_TOTAL_NAME_BYTES {
            return Err(too_many_members());
        }
        if entry.flags().is_encrypted() {
            return Err(HostCallError::Unsupported("encrypted archives".to_owned()));
        }
        // Some programs on Windows separate the parts with `\`.
        let name: Vec<u8> = entry
            .file_path()
            .as_bytes()
            .iter()
            .map(|byte| if *byte == b'\\' { b'/' } else { *byte })
            .collect();
        let mode = entry.mode();
        let kind = match () {
            () if name.ends_with(b"/") => EntryKind::Directory,
            () if mode.is_symlink() => EntryKind::Symlink(Vec::new()),
            () => EntryKind::File,
        };
        let method = entry.compression_method();
        let offset = entry.local_header_offset();
        let wayfinder = entry.wayfinder();
        members.push(ZipMember { name, mode: mode.permissions(), kind, method, offset, wayfinder });
    }
    if members.len() as u64 != archive.entries_hint() {
        return Err(meter.read_error("its directory is incomplete"));
    }
    members.sort_by_key(|member| member.offset);
    Ok(members)
}

/// Asset that is read in blocks. Going back opens it again, except to its last blocks and to those
/// that were just read.
struct BlockReader<'a> {
    assets: &'a dyn AssetSource,
    digest: &'a Digest,
    size: u64,
    last: VecDeque<(u64, Vec<u8>)>,
    current: RefCell<AssetCursor>,
}

struct AssetCursor {
    reader: Box<dyn Read + Send>,
    /// Number of the next block.
    next: u64,
    /// Blocks that were read last.
    recent: VecDeque<(u64, Vec<u8>)>,
}

impl AssetCursor {
    fn open(assets: &dyn AssetSource, digest: &Digest) -> io::Result<Self> {
        Ok(Self { reader: assets.open(digest)?, next: 0, recent: VecDeque::new() })
    }

    /// Reads the next block and keeps it, with at most `count - 1` earlier ones. Returns false at
    /// the end.
    fn advance(&mut self, count: usize) -> io::Result<bool> {
        let mut block = if self.recent.len() == count {
            self.recent.pop_front().unwrap_or_default().1
        } else {
            Vec::new()
        };
        block.clear();
        self.reader.by_ref().take(CHUNK_BYTES as u64).read_to_end(&mut block)?;
        let is_block = !block.is_empty();
        if is_block {
            self.recent.push_back((self.next, block));
            self.next += 1;
        }
        Ok(is_block)
    }
}

impl<'a> BlockReader<'a> {
    /// Reads the asset once, which verifies its digest.
    fn open(assets: &'a dyn AssetSource, digest: &'a Digest) -> io::Result<Self> {
        let mut current = AssetCursor::open(assets, digest)?;
        while current.advance(CACHED_TAIL_BLOCKS)? {}
        let last = current.recent;
        let size = last
            .back()
            .map_or(0, |(number, block)| number * CHUNK_BYTES as u64 + block.len() as u64);
        let current = AssetCursor::open(assets, digest)?;
        Ok(Self { assets, digest, size, last, current: RefCell::new(current) })
    }

    /// Reads to the end, which verifies the digest of what was read.
    fn finish(&self) -> io::Result<()> {
        io::copy(&mut self.current.borrow_mut().reader, &mut io::sink()).map(drop)
    }
}

impl ReaderAt for BlockReader<'_> {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        if offset >= self.size {
            return Ok(0);
        }
        let number = offset / CHUNK_BYTES as u64;
        let start = (offset % CHUNK_BYTES as u64) as usize;
        let copy = |blocks: &VecDeque<(u64, Vec<u8>)>, buffer: &mut [u8]| {
            let (_, block) = blocks.iter().find(|(found, _)| *found == number)?;
            let bytes = block.get(start..)?;
            let count = bytes.len().min(buffer.len());
            buffer[..count].copy_from_slice(&bytes[..count]);
            Some(count)
        };
        if let Some(count) = copy(&self.last, buffer) {
            return Ok(count);
        }
        let mut current = self.current.borrow_mut();
        if let Some(count) = copy(&current.recent, buffer) {
            return Ok(count);
        }
        if number < current.next {
            *current = AssetCursor::open(self.assets, self.digest)?;
        }
        while current.next <= number && current.advance(2)? {}
        copy(&current.recent, buffer).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }
}
