//! Assembles a bundle from the components of this program, the parts that the last apply has kept,
//! and those that the controller sends. Kept parts are only a cache: each is checked before its use.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufWriter, Read, Seek as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use flate2::bufread::GzDecoder;
use runtime_bundle::{Bundle, PartDigest, PartList};
use runtime_controller::remote::protocol::Reply;
use runtime_model::digest::ComponentDigest;
use runtime_model::ids::OwnerName;
use rustix::fs::MemfdFlags;
use sha2::{Digest as _, Sha256};

use super::{memory_file, send};

const CACHE_DIRECTORY: &str = "/var/cache/runtime";

/// A larger bundle is a file without a name in [`CACHE_DIRECTORY`].
const MAX_BYTES_IN_MEMORY: u64 = 256 << 20;

/// Free space that kept parts must leave, in bytes.
const MIN_FREE_BYTES: u64 = 256 << 20;

pub(super) struct ReceivedBundle {
    file: File,
    list: PartList,
    /// Directory of the kept parts of this manifest.
    directory: PathBuf,
}

fn builtin(part: &PartDigest) -> Option<&'static [u8]> {
    Some(crate::builtins::ALL.with_digest(&ComponentDigest::from_bytes(*part.bytes()))?.bytes())
}

fn is_kept(directory: &Path, part: &PartDigest) -> bool {
    let digest = || {
        let mut file = File::open(directory.join(part.hex()))?;
        let mut digest = Sha256::new();
        let mut buffer = [0; 32 << 10];
        while let count @ 1.. = file.read(&mut buffer)? {
            digest.update(&buffer[..count]);
        }
        io::Result::Ok(PartDigest::from_bytes(digest.finalize().into()))
    };
    digest().is_ok_and(|digest| digest == *part)
}

/// Asks for parts, and passes their stream to `read`. Consumes all of it, also after an error.
fn request<T>(
    parts: Vec<PartDigest>,
    stdin: &mut impl BufRead,
    read: impl FnOnce(&mut dyn Read) -> io::Result<T>,
) -> io::Result<T> {
    if parts.is_empty() {
        return read(&mut io::empty());
    }
    send(&Reply::Need(parts));
    let mut stream = GzDecoder::new(stdin);
    let result = read(&mut stream);
    io::copy(&mut stream, &mut io::sink()).and(result)
}

impl ReceivedBundle {
    /// `digest` and `size` are those of the OCI manifest.
    pub(super) fn receive(
        owner: &OwnerName,
        digest: PartDigest,
        size: u64,
        stdin: &mut impl BufRead,
    ) -> io::Result<Self> {
        let directory = Path::new(CACHE_DIRECTORY).join("parts").join(owner.as_str());
        let mut manifest = Vec::new();
        if is_kept(&directory, &digest) {
            manifest = fs::read(directory.join(digest.hex()))?;
        } else {
            request(vec![digest], stdin, |stream| stream.take(size).read_to_end(&mut manifest))?;
        }
        let list = PartList::parse(&manifest).map_err(io::Error::other)?;
        let is_missing = |part: &&PartDigest| {
            **part != digest && builtin(part).is_none() && !is_kept(&directory, part)
        };
        let missing: BTreeSet<_> = list.sizes.keys().filter(is_missing).copied().collect();
        let file = match list.sizes.values().sum() {
            ..=MAX_BYTES_IN_MEMORY => memory_file("", MemfdFlags::CLOEXEC)?,
            _ => tempfile::tempfile_in(CACHE_DIRECTORY)?,
        };
        let written = request(missing.iter().copied().collect::<Vec<_>>(), stdin, |stream| {
            let mut archive = BufWriter::with_capacity(128 << 10, &file);
            list.write_archive(&mut archive, |part, size, archive| match builtin(part) {
                Some(component) => archive.write_all(component),
                None if *part == digest => archive.write_all(&manifest),
                None if missing.contains(part) => {
                    io::copy(&mut (&mut *stream).take(size), archive).map(drop)
                }
                None => io::copy(&mut File::open(directory.join(part.hex()))?, archive).map(drop),
            })?;
            archive.flush()
        });
        written.map_err(|error| {
            io::Error::other(format!("the host cannot store the bundle: {error}"))
        })?;
        Ok(Self { file, list, directory })
    }

    /// Returns the bundle, at its start.
    pub(super) fn file(&self) -> io::Result<File> {
        (&self.file).rewind().and_then(|()| self.file.try_clone())
    }

    /// Replaces the kept parts of this manifest.
    pub(super) fn keep(&self, except: &BTreeSet<PartDigest>) -> io::Result<()> {
        let cache = fs::symlink_metadata(CACHE_DIRECTORY)?;
        if !cache.is_dir() || cache.uid() != 0 || cache.mode() & 0o022 != 0 {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        // The umask of the session keeps these from all other users.
        fs::create_dir_all(&self.directory)?;
        let is_wanted = |part: &PartDigest| {
            self.list.sizes.contains_key(part)
                && !except.contains(part)
                && self.list.secrets != Some(*part)
                && builtin(part).is_none()
        };
        for entry in fs::read_dir(&self.directory)? {
            let entry = entry?;
            if !PartDigest::from_hex(&entry.file_name().to_string_lossy())
                .is_ok_and(|digest| is_wanted(&digest))
            {
                fs::remove_file(entry.path())?;
            }
        }
        let new = self
            .list
            .sizes
            .iter()
            .filter(|(part, _)| is_wanted(part) && !is_kept(&self.directory, part));
        let new: Vec<_> = new.into_iter().collect();
        let disk = rustix::fs::statvfs(&self.directory)?;
        if disk.f_bavail * disk.f_frsize
            < MIN_FREE_BYTES + new.iter().map(|(_, size)| **size).sum::<u64>()
        {
            return Ok(());
        }
        let parts = Bundle::from_file(self.file()?)
            .and_then(|bundle| bundle.parts())
            .map_err(io::Error::other)?;
        new.into_iter().try_for_each(|(part, _)| {
            parts.copy(part, &mut File::create(self.directory.join(part.hex()))?)
        })
    }
}
