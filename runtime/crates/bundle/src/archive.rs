//! The tar archive of a bundle. Each content has exactly one valid form.
//!
//! The header of a member depends only on its name and size. It is checked by building it again
//! and comparing all 512 bytes. Members are never unpacked: they are byte ranges of the open file.

use runtime_model::digest::TypedDigest;
use std::sync::LazyLock;
use tar::{EntryType, Header};

use super::error::{ArchiveError, BundleError, excerpt};
use super::limits::{MAX_ASSET_BYTES, MAX_INDEX_BYTES, MAX_MEMBERS};
use super::oci::LAYOUT_CONTENT;
use super::source::ReadAt;

/// Block size of a tar archive, in bytes.
pub(super) const BLOCK_BYTES: u64 = 512;

const ZERO_BLOCK: [u8; BLOCK_BYTES as usize] = [0; BLOCK_BYTES as usize];
const BLOB_PREFIX: &str = "blobs/sha256/";
const INDEX_NAME: &str = "index.json";
const LAYOUT_NAME: &str = "oci-layout";

/// Type parameter for digests of blobs of unknown kind.
pub enum Blob {}

pub(super) type BlobDigest = TypedDigest<Blob>;

/// Valid names of members. The variants are in the order of the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum MemberName {
    /// `blobs/sha256/HEX`.
    Blob(BlobDigest),
    /// `index.json`.
    Index,
    /// `oci-layout`.
    Layout,
}

impl MemberName {
    /// Returns the name as written in the archive.
    pub(super) fn text(self) -> String {
        match self {
            Self::Blob(digest) => format!("{BLOB_PREFIX}{}", digest.hex()),
            Self::Index => INDEX_NAME.to_owned(),
            Self::Layout => LAYOUT_NAME.to_owned(),
        }
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        match std::str::from_utf8(bytes).ok()? {
            INDEX_NAME => Some(Self::Index),
            LAYOUT_NAME => Some(Self::Layout),
            other => BlobDigest::from_hex(other.strip_prefix(BLOB_PREFIX)?).ok().map(Self::Blob),
        }
    }

    fn max_bytes(self) -> u64 {
        match self {
            Self::Blob(_) => MAX_ASSET_BYTES,
            Self::Index => MAX_INDEX_BYTES,
            Self::Layout => LAYOUT_CONTENT.len() as u64,
        }
    }
}

/// Byte range of the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ByteRange {
    /// Offset from the start of the file, in bytes.
    pub(super) offset: u64,
    /// Length in bytes.
    pub(super) size: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct BundleMember {
    pub(super) name: MemberName,
    /// Byte range of the content.
    pub(super) span: ByteRange,
}

/// Returns the only valid header for a member of this name and size.
pub(super) fn header(name: MemberName, size: u64) -> [u8; BLOCK_BYTES as usize] {
    static COMMON: LazyLock<Header> = LazyLock::new(|| {
        let mut header = Header::new_ustar();
        if let Some(fields) = header.as_ustar_mut() {
            fields.dev_major = *b"0000000\0";
            fields.dev_minor = *b"0000000\0";
        }
        header.set_entry_type(EntryType::Regular);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        header.set_mtime(0);
        header
    });
    let mut header = COMMON.clone();
    let text = name.text();
    // The longest name has 77 of the 100 bytes of the field.
    header.as_old_mut().name[..text.len()].copy_from_slice(text.as_bytes());
    header.set_size(size);
    header.set_cksum();
    *header.as_bytes()
}

/// Returns true if the bytes start like a bundle. Use it for messages only: it validates nothing
/// else.
pub fn looks_like_bundle(bytes: &[u8]) -> bool {
    bytes.starts_with(BLOB_PREFIX.as_bytes())
}

/// Returns the number of zero bytes that fill the last block of content of `size` bytes.
pub(super) fn padding(size: u64) -> u64 {
    size.next_multiple_of(BLOCK_BYTES) - size
}

/// Reads the archive from the first to the last byte, and returns its members.
///
/// # Errors
/// On the first byte that breaks the format. The content of members is not checked.
pub(super) fn scan(source: &dyn ReadAt) -> Result<Vec<BundleMember>, BundleError> {
    let mut scan = ArchiveScanner { source, offset: 0, members: Vec::new() };
    scan.refuse_text()?;
    loop {
        let block = scan.peek_block("the end of the archive")?;
        if block == ZERO_BLOCK {
            return scan.check_end();
        }
        scan.scan_member(&block)?;
    }
}

struct ArchiveScanner<'a> {
    source: &'a dyn ReadAt,
    offset: u64,
    members: Vec<BundleMember>,
}

impl ArchiveScanner<'_> {
    fn refuse<T>(&self, source: ArchiveError) -> Result<T, BundleError> {
        Err(BundleError::Archive { offset: self.offset, source })
    }

    /// Returns the number of remaining bytes.
    fn remaining(&self) -> u64 {
        self.source.len() - self.offset
    }

    /// Rejects a text file, such as a manifest, with an error that says so. The header of a real
    /// member is never plain text, because zeros fill it up.
    fn refuse_text(&self) -> Result<(), BundleError> {
        let mut block = [0; BLOCK_BYTES as usize];
        let start = &mut block[..self.remaining().min(BLOCK_BYTES) as usize];
        read_at(self.source, start, 0)?;
        if is_text(start) && !looks_like_bundle(start) {
            self.refuse(ArchiveError::Text)
        } else {
            Ok(())
        }
    }

    /// Reads the block at the current offset without advancing.
    fn peek_block(
        &self,
        expected: &'static str,
    ) -> Result<[u8; BLOCK_BYTES as usize], BundleError> {
        if self.remaining() < BLOCK_BYTES {
            return self.refuse(ArchiveError::Truncated { expected });
        }
        let mut block = [0; BLOCK_BYTES as usize];
        read_at(self.source, &mut block, self.offset)?;
        Ok(block)
    }

    fn scan_member(&mut self, block: &[u8; BLOCK_BYTES as usize]) -> Result<(), BundleError> {
        let (name, size) = self.parse_header(block)?;
        if self.members.len() == MAX_MEMBERS {
            return self.refuse(ArchiveError::TooMany { cap: MAX_MEMBERS });
        }
        self.check_order(name)?;
        self.offset += BLOCK_BYTES;
        let padding = padding(size);
        if self.remaining() < size + padding {
            return self.refuse(ArchiveError::Truncated { expected: "the content of a member" });
        }
        self.members.push(BundleMember { name, span: ByteRange { offset: self.offset, size } });
        self.offset += size;
        let mut fill = [0; BLOCK_BYTES as usize];
        let fill = &mut fill[..padding as usize];
        read_at(self.source, fill, self.offset)?;
        if *fill != ZERO_BLOCK[..fill.len()] {
            return self.refuse(ArchiveError::Padding { name: name.text() });
        }
        self.offset += padding;
        Ok(())
    }

    fn parse_header(
        &self,
        block: &[u8; BLOCK_BYTES as usize],
    ) -> Result<(MemberName, u64), BundleError> {
        let header = Header::from_byte_slice(block);
        if header.as_ustar().is_none() && header.as_gnu().is_none() {
            return self.refuse(not_tar_error(block));
        }
        let raw = header.as_old().name;
        let raw = raw.split(|byte| *byte == 0).next().unwrap_or_default();
        if let Some(error) = entry_type_error(header.entry_type(), raw) {
            return self.refuse(error);
        }
        let Some(name) = MemberName::parse(raw) else {
            return self.refuse(ArchiveError::Name { name: excerpt(raw) });
        };
        let Ok(size) = header.entry_size() else {
            return self.refuse(ArchiveError::Header { name: name.text() });
        };
        if size > name.max_bytes() {
            return self.refuse(ArchiveError::TooLarge {
                name: name.text(),
                size,
                cap: name.max_bytes(),
            });
        }
        if self::header(name, size) != *block {
            return self.refuse(ArchiveError::Header { name: name.text() });
        }
        Ok((name, size))
    }

    fn check_order(&self, name: MemberName) -> Result<(), BundleError> {
        let Some(last) = self.members.last() else {
            return Ok(());
        };
        match last.name.cmp(&name) {
            std::cmp::Ordering::Less => Ok(()),
            std::cmp::Ordering::Equal => self.refuse(ArchiveError::Duplicate { name: name.text() }),
            std::cmp::Ordering::Greater => {
                self.refuse(ArchiveError::Unsorted { name: name.text(), after: last.name.text() })
            }
        }
    }

    /// Checks the end of the archive. The current block is zero. A second one must follow, then
    /// the end of the file.
    fn check_end(mut self) -> Result<Vec<BundleMember>, BundleError> {
        self.offset += BLOCK_BYTES;
        if self.peek_block("the end of the archive")? != ZERO_BLOCK {
            return self.refuse(ArchiveError::End);
        }
        self.offset += BLOCK_BYTES;
        match self.remaining() {
            0 => Ok(self.members),
            count => self.refuse(ArchiveError::Trailing { count }),
        }
    }
}

/// Reads from the file. The caller has checked that the range lies within it.
pub(super) fn read_at(
    source: &dyn ReadAt,
    buffer: &mut [u8],
    offset: u64,
) -> Result<(), BundleError> {
    source
        .read_exact_at(buffer, offset)
        .map_err(|source| BundleError::Io { action: "read the bundle", source })
}

fn entry_type_error(kind: EntryType, name: &[u8]) -> Option<ArchiveError> {
    let name = excerpt(name);
    match kind {
        EntryType::Regular => None,
        EntryType::Link | EntryType::Symlink => Some(ArchiveError::Link { name }),
        EntryType::Directory => Some(ArchiveError::Directory { name }),
        EntryType::XHeader | EntryType::XGlobalHeader => Some(ArchiveError::Pax { name }),
        EntryType::GNULongName | EntryType::GNULongLink => Some(ArchiveError::GnuLongName { name }),
        other => Some(ArchiveError::Kind { name, code: other.as_byte() }),
    }
}

/// Returns true if `start` is UTF-8 text without control characters. The last character may be cut
/// off.
fn is_text(start: &[u8]) -> bool {
    let whole = match std::str::from_utf8(start) {
        Ok(text) => text,
        Err(error) if error.error_len().is_none() => {
            std::str::from_utf8(&start[..error.valid_up_to()]).unwrap_or_default()
        }
        Err(_) => return false,
    };
    !whole.is_empty() && !whole.chars().any(|c| c.is_control() && !matches!(c, '\n' | '\r' | '\t'))
}

fn not_tar_error(block: &[u8]) -> ArchiveError {
    const COMPRESSION_SIGNATURES: [(&[u8], &str); 4] = [
        (b"\x1f\x8b", "gzip"),
        (b"\x28\xb5\x2f\xfd", "zstd"),
        (b"\xfd7zXZ\0", "xz"),
        (b"BZh", "bzip2"),
    ];
    COMPRESSION_SIGNATURES
        .iter()
        .find(|(magic, _)| block.starts_with(magic))
        .map_or(ArchiveError::NotTar, |(_, with)| ArchiveError::Compressed { with })
}
