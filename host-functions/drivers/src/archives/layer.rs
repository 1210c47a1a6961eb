//! Unpacks the root of a throwaway machine, with its owners and set-ID bits.
#![allow(clippy::disallowed_methods, reason = "fills a directory of the program's own cache")]

use std::cell::Cell;
use std::collections::HashSet;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, BufRead as _, BufReader, Read};
use std::path::Path;

use super::format::{ArchiveFormat, decompressed};

/// Maximum size of the headers of one member, in bytes.
const MAX_HEADER_BYTES: u64 = 1 << 20;

const MAX_MEMBERS: usize = 2_000_000;

/// Start of the name of a member that deletes a file of an earlier layer.
const WHITEOUT_PREFIX: &str = ".wh.";

/// Name of a member that empties its directory.
const OPAQUE_NAME: &str = ".wh..wh..opq";

/// A reader that fails when its budget of bytes is spent.
struct BudgetReader<'b, R>(R, &'b Cell<u64>);

impl<R: Read> Read for BudgetReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        let rest = self.1.get().checked_sub(count as u64);
        self.1.set(rest.ok_or_else(|| io::Error::other("a header is too large"))?);
        Ok(count)
    }
}

/// Unpacks a tar archive over `root`, as a layer of an OCI image. Leaves out devices. Needs root, and a
/// directory that no other user can reach.
///
/// # Errors
/// If the archive is invalid, or would leave less than `reserve` bytes free.
pub fn unpack_layer(archive: File, root: &Path, reserve: u64) -> io::Result<()> {
    let unpack = || {
        // No link can then lead this thread out of the directory.
        nix::sched::unshare(nix::sched::CloneFlags::CLONE_FS)?;
        rustix::process::chroot(root).and_then(|()| rustix::process::chdir("/"))?;
        unpack_here(archive, reserve)
    };
    std::thread::scope(|scope| scope.spawn(unpack).join()).expect("unpacking does not panic")
}

fn unpack_here(archive: File, reserve: u64) -> io::Result<()> {
    let mut source = BufReader::new(archive);
    let format =
        ArchiveFormat::detect(source.fill_buf()?).filter(|format| *format != ArchiveFormat::Zip);
    let format = format.ok_or_else(|| io::Error::other("it is no tar archive"))?;
    let budget = Cell::new(MAX_HEADER_BYTES);
    let mut archive = tar::Archive::new(BudgetReader(decompressed(format, &mut source), &budget));
    archive.set_preserve_permissions(true);
    archive.set_preserve_ownerships(true);
    // A name can be as long as its header, so only its hash is kept.
    let hasher = RandomState::new();
    let mut unpacked = HashSet::new();
    for (number, member) in archive.entries()?.enumerate() {
        let mut member = member?;
        // The directories above a member take space too, so it is measured and not counted.
        let disk = rustix::fs::statvfs("/")?;
        if number >= MAX_MEMBERS
            || disk.f_bavail * disk.f_frsize < reserve.saturating_add(member.size())
        {
            return Err(io::ErrorKind::StorageFull.into());
        }
        budget.set(member.size() + MAX_HEADER_BYTES);
        let path = Path::new("/").join(member.path()?);
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let kind = member.header().entry_type();
        if name == OPAQUE_NAME {
            let entries = fs::read_dir(path.with_file_name("")).into_iter().flatten().flatten();
            entries
                .map(|entry| entry.path())
                .filter(|path| !unpacked.contains(&hasher.hash_one(path)))
                .for_each(|path| remove(&path));
        } else if let Some(deleted) = name.strip_prefix(WHITEOUT_PREFIX) {
            remove(&path.with_file_name(deleted));
        } else if !(kind.is_block_special() || kind.is_character_special() || kind.is_fifo()) {
            if !(kind.is_dir() && path.is_dir()) {
                remove(&path);
            }
            member.unpack_in("/")?;
        }
        io::copy(&mut member, &mut io::sink())?;
        unpacked.insert(hasher.hash_one(path));
        budget.set(MAX_HEADER_BYTES);
    }
    Ok(())
}

fn remove(path: &Path) {
    // What stays makes the next member fail.
    let _ = fs::remove_file(path).or_else(|_| fs::remove_dir_all(path));
}
