//! Reads tar archives.

use std::io::{self, Read};

use host_base::error::HostCallError;
use host_base::files::CHUNK_BYTES;
use tar::{Archive, EntryType, Header};

use super::entry::{ArchiveEntry, EntryKind, MemberContent, MemberVisitor};
use super::meter::{Meter, MeteredReader};

/// Size of a header, in bytes.
const HEADER_BYTES: u64 = 512;

/// Returns true if `head` is the first header of a tar archive.
pub fn is_header(head: &[u8]) -> bool {
    let Some(bytes) = head.first_chunk::<512>() else { return false };
    let is_checksum = |byte: (usize, &u8)| (148..156).contains(&byte.0);
    let sum: u32 = bytes
        .iter()
        .enumerate()
        .map(|byte| if is_checksum(byte) { 32 } else { u32::from(*byte.1) })
        .sum();
    let is_empty = bytes.iter().all(|byte| *byte == 0);
    is_empty || Header::from_byte_slice(bytes).cksum().is_ok_and(|expected| expected == sum)
}

/// Passes each member of the archive to `visit`. Reads the stream to its end.
pub fn read<R: Read>(
    stream: MeteredReader<'_, R>,
    meter: &Meter,
    visit: MemberVisitor<'_>,
) -> Result<(), HostCallError> {
    let mut archive = Archive::new(stream);
    let mut buffer = vec![0; CHUNK_BYTES];
    let mut entries = archive.entries().map_err(|error| meter.read_error(error))?;
    loop {
        meter.begin_headers();
        let Some(entry) = entries.next() else { break };
        let mut entry = entry.map_err(|error| meter.read_error(error))?;
        meter.begin_content();
        let Some(kind) = kind_of(&entry) else { continue };
        if is_sparse_in_pax(&mut entry).map_err(|error| meter.read_error(error))? {
            return Err(HostCallError::invalid(
                "the archive has a sparse file in the pax format; pack it without `--sparse`, or with `--format=gnu`",
            ));
        }

        let name = entry.path_bytes().into_owned();
        let size = entry.size();
        let mode = entry.header().mode().map_err(|error| meter.read_error(error))?;
        let mut member =
            ArchiveEntry { name, kind, mode, content: MemberContent::new(&mut entry, meter) };
        visit(&mut member)?;
        if member.content.finish(&mut buffer)? != size {
            return Err(meter.read_error("it ends within a member"));
        }
    }
    // An archive ends with a block of zeros, which was read in search of another header.
    if meter.header_bytes() < HEADER_BYTES {
        return Err(meter.read_error("its end is missing"));
    }
    meter.begin_content();
    io::copy(&mut archive.into_inner(), &mut io::sink())
        .map_err(|error| meter.read_error(error))?;
    Ok(())
}

/// The library would read such a member under another name, and with the map of its holes as content.
fn is_sparse_in_pax<R: Read>(entry: &mut tar::Entry<'_, R>) -> io::Result<bool> {
    let mut records = entry.pax_extensions()?.into_iter().flatten().flatten();
    Ok(records.any(|record| record.key_bytes().starts_with(b"GNU.sparse.")))
}

/// Returns the type of a member, or `None` for data that describes the archive.
fn kind_of<R: Read>(entry: &tar::Entry<'_, R>) -> Option<EntryKind> {
    let target = || entry.link_name_bytes().map(|target| target.into_owned()).unwrap_or_default();
    match entry.header().entry_type() {
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => Some(EntryKind::File),
        EntryType::Directory => Some(EntryKind::Directory),
        EntryType::Symlink => Some(EntryKind::Symlink(target())),
        EntryType::Link => Some(EntryKind::HardLink(target())),
        EntryType::Char | EntryType::Block | EntryType::Fifo => Some(EntryKind::Special),
        EntryType::XGlobalHeader
        | EntryType::XHeader
        | EntryType::GNULongName
        | EntryType::GNULongLink => None,
        // Old archives mark a directory only by its name, and new types must be read as files.
        _ => Some(EntryKind::File),
    }
}
