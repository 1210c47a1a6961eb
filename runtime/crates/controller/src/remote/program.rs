//! The programs that hosts get: one for each system.
#![allow(clippy::disallowed_methods, reason = "reads this program, and those beside it")]

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use flate2::Compression;
use flate2::read::GzEncoder;
use sha2::{Digest as _, Sha256};

use super::RemoteError;

/// Names that `cargo xtask package` gives to the programs.
const PACKAGED_NAMES: [&str; 2] = ["runtime-amd64", "runtime-arm64"];

/// Higher levels take several times as long, and save a tenth.
const GZIP_LEVEL: u32 = 1;

/// A program for Linux. It is hashed and packed once, when the first host needs that.
pub(super) struct HostProgram {
    path: PathBuf,
    /// System that it runs on, as `uname -sm` prints it.
    pub(super) system: &'static str,
    identity: OnceLock<Result<String, io::ErrorKind>>,
    packed: OnceLock<Result<Arc<[u8]>, io::ErrorKind>>,
}

/// Returns the `named` programs, then `own` and the packaged ones beside it.
pub(super) fn find(named: &[PathBuf], own: Option<&Path>) -> Result<Vec<HostProgram>, RemoteError> {
    let mut programs = Vec::new();
    for path in named {
        let program = HostProgram::open(path)
            .map_err(|source| RemoteError::Read { path: path.clone(), source })?;
        programs.push(program.ok_or_else(|| RemoteError::NotForLinux(path.clone()))?);
    }
    let beside =
        own.into_iter().flat_map(|own| PACKAGED_NAMES.map(|name| own.with_file_name(name)));
    let usual = own.map(Path::to_owned).into_iter().chain(beside);
    programs.extend(usual.filter_map(|path| HostProgram::open(&path).ok()?));
    Ok(programs)
}

impl HostProgram {
    fn open(path: &Path) -> io::Result<Option<Self>> {
        let mut start = Vec::new();
        File::open(path)?.take(20).read_to_end(&mut start)?;
        let system = match (start.get(..5), start.get(18..)) {
            (Some(b"\x7fELF\x02"), Some([0x3e, 0])) => "Linux x86_64",
            (Some(b"\x7fELF\x02"), Some([0xb7, 0])) => "Linux aarch64",
            _ => return Ok(None),
        };
        let (identity, packed) = Default::default();
        Ok(Some(Self { path: path.to_owned(), system, identity, packed }))
    }

    /// Returns the SHA-256 digest and the size, with a space between them.
    ///
    /// That digest takes half a second on older processors. So `cache` keeps it, under the BLAKE3
    /// digest of the same content.
    pub(super) fn identity(&self, cache: Option<&Path>) -> Result<String, RemoteError> {
        self.once(&self.identity, |mut file| {
            let key = blake3::Hasher::new().update_reader(&file)?.finalize();
            let size = file.stream_position()?;
            let cache = cache.and_then(|cache| private_directory::existing(cache).ok()?);
            let path = cache.map(|cache| cache.join(format!("{key}.sha256")));
            let stored = path.as_deref().and_then(stored_digest);
            let digest = stored.map_or_else(|| sha256(file), Ok)?;
            if let (Some(path), None) = (path, stored) {
                // After a failure, the next command computes the digest again.
                let _ = store_digest(&path, &digest);
            }
            Ok(format!("{} {size}", hex::encode(digest)))
        })
    }

    pub(super) fn packed(&self) -> Result<Arc<[u8]>, RemoteError> {
        self.once(&self.packed, |file| {
            let mut packed = Vec::new();
            GzEncoder::new(file, Compression::new(GZIP_LEVEL)).read_to_end(&mut packed)?;
            Ok(packed.into())
        })
    }

    fn once<T: Clone>(
        &self,
        cell: &OnceLock<Result<T, io::ErrorKind>>,
        read: impl FnOnce(File) -> io::Result<T>,
    ) -> Result<T, RemoteError> {
        let result = cell
            .get_or_init(|| File::open(&self.path).and_then(read).map_err(|error| error.kind()));
        result
            .clone()
            .map_err(|kind| RemoteError::Read { path: self.path.clone(), source: kind.into() })
    }
}

fn sha256(mut file: File) -> io::Result<[u8; 32]> {
    file.rewind()?;
    let mut digest = Sha256::new();
    let mut buffer = vec![0; 128 << 10];
    while let count @ 1.. = file.read(&mut buffer)? {
        digest.update(&buffer[..count]);
    }
    Ok(digest.finalize().into())
}

/// Returns `None` if the file is missing or damaged.
fn stored_digest(path: &Path) -> Option<[u8; 32]> {
    let mut file = File::open(path).ok()?;
    let mut digest = [0; 32];
    let mut checksum = [0; 32];
    file.read_exact(&mut digest).and_then(|()| file.read_exact(&mut checksum)).ok()?;
    (blake3::hash(&digest) == checksum).then_some(digest)
}

/// Writes a file that only this user can change.
fn store_digest(path: &Path, digest: &[u8; 32]) -> io::Result<()> {
    let mut file = tempfile::NamedTempFile::new_in(path.with_file_name(""))?;
    file.write_all(&[*digest, blake3::hash(digest).into()].concat())?;
    Ok(file.persist(path).map(drop)?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn cached_identity_follows_content() {
        let directory = tempfile::tempdir().unwrap();
        let cache = private_directory::create_private(&directory.path().join("cache")).unwrap();
        let path = directory.path().join("runtime");
        for version in [1, 1, 2, 1] {
            let content = [b"\x7fELF\x02".as_slice(), &[version; 13], &[0x3e, 0]].concat();
            fs::write(&path, &content).unwrap();
            let identity = HostProgram::open(&path).unwrap().unwrap().identity(Some(&cache));
            assert_eq!(identity.unwrap(), format!("{} 20", hex::encode(Sha256::digest(content))));
        }
        assert_eq!(fs::read_dir(cache).unwrap().count(), 2);
        fs::write(&path, [0; 64]).unwrap();
        assert_eq!(stored_digest(&path), None);
    }

    #[test]
    fn programs_for_other_processors_are_found() {
        let directory = tempfile::tempdir().unwrap();
        let write = |name: &str, machine: u8| {
            let header = [b"\x7fELF\x02".as_slice(), &[0; 13], &[machine, 0]].concat();
            fs::write(directory.path().join(name), header).unwrap();
            directory.path().join(name)
        };
        let own = write("runtime", 0x3e);
        let _ = write("runtime-arm64", 0xb7);
        let unknown = write("a", 3);
        let systems: Vec<_> =
            find(&[], Some(&own)).unwrap().iter().map(|program| program.system).collect();
        assert_eq!(systems, ["Linux x86_64", "Linux aarch64"]);
        assert!(matches!(find(&[unknown], Some(&own)), Err(RemoteError::NotForLinux(_))));
    }
}
