//! Members as an archive lists them, before their names are checked.

use std::io::Read;

use host_base::error::HostCallError;

use super::meter::Meter;

/// Type of a member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EntryKind {
    File,
    Directory,
    /// Symbolic link with this target.
    Symlink(Vec<u8>),
    /// Another name of the member with this name.
    HardLink(Vec<u8>),
    /// Device, pipe or socket.
    Special,
}

/// Member whose content can be read once.
pub struct ArchiveEntry<'e> {
    pub name: Vec<u8>,
    pub kind: EntryKind,
    pub mode: u32,
    pub content: MemberContent<'e>,
}

/// Content of a file.
pub struct MemberContent<'e> {
    reader: &'e mut dyn Read,
    meter: &'e Meter,
    bytes_read: u64,
}

impl<'e> MemberContent<'e> {
    pub fn new(reader: &'e mut dyn Read, meter: &'e Meter) -> Self {
        Self { reader, meter, bytes_read: 0 }
    }

    /// Fills `buffer` as far as the content goes, and returns the number of bytes.
    pub fn fill(&mut self, buffer: &mut [u8]) -> Result<usize, HostCallError> {
        let mut filled = 0;
        while filled < buffer.len() {
            match self.reader.read(&mut buffer[filled..]) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.meter.read_error(error)),
            }
        }
        self.bytes_read += filled as u64;
        Ok(filled)
    }

    /// Reads the rest, so that damaged content is always found. Returns the size of the whole
    /// content.
    pub fn finish(mut self, buffer: &mut [u8]) -> Result<u64, HostCallError> {
        while self.fill(buffer)? == buffer.len() {}
        Ok(self.bytes_read)
    }
}

/// Function that gets each member, in the order of the archive. It may leave content unread.
pub type MemberVisitor<'v> = &'v mut dyn FnMut(&mut ArchiveEntry<'_>) -> Result<(), HostCallError>;
