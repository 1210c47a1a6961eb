//! Cache of fetched files, named by digest. Files are hashed again before use, so that other
//! writers cannot replace their content. The directory is still private, because its files may be
//! confidential.

use std::fs::{self, File};
use std::io::{self, Read, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use private_directory::create_private;
use runtime_model::digest::{AssetDigest, Checksum};
use tempfile::{NamedTempFile, TempDir};

use super::AcquireError;
use crate::sources::{DownloadDirectories, hash};

/// Subdirectory of the cache.
const CACHE_SUBDIRECTORY: &str = "sources";

/// Name prefix of incomplete files.
const PARTIAL_FILE_PREFIX: &str = ".part-";

/// Age at which incomplete files are deleted. No download takes that long, so their process was
/// killed.
const STALE_FILE_AGE: Duration = Duration::from_secs(48 * 3_600);

/// Open cache directory.
pub(super) struct DownloadCache {
    directory: PathBuf,
    /// Temporary directory for this process. Deleted on drop.
    _own: Option<TempDir>,
}

impl DownloadCache {
    /// Opens the cache. If it is not usable, logs a warning and uses a temporary directory.
    pub(super) fn open(directories: &DownloadDirectories) -> io::Result<Self> {
        if let Some(cache) = &directories.cache {
            match create_private(&cache.join(CACHE_SUBDIRECTORY)) {
                Ok(directory) => {
                    remove_stale(&directory);
                    return Ok(Self { directory, _own: None });
                }
                Err(error) => {
                    tracing::warn!(directory = %cache.display(), %error, "cannot use the cache for downloaded files")
                }
            }
        }
        let own =
            tempfile::Builder::new().prefix("runtime-sources-").tempdir_in(&directories.scratch)?;
        Ok(Self { directory: own.path().to_owned(), _own: Some(own) })
    }

    /// Returns the path for a digest, even if there is no such file.
    pub(super) fn path(&self, digest: AssetDigest) -> PathBuf {
        self.directory.join(digest.hex())
    }

    /// Returns the size of a cached file after checking its digest. `None` if it is missing or
    /// damaged.
    ///
    /// # Errors
    /// If it is larger than `max_size` bytes.
    pub(super) fn size(
        &self,
        digest: AssetDigest,
        max_size: u64,
    ) -> Result<Option<u64>, AcquireError> {
        let Ok(content) = self.open_file(digest) else { return Ok(None) };
        match hash(content, max_size) {
            Ok((found, size)) if found == digest => Ok(Some(size)),
            Err(error @ AcquireError::TooLarge { .. }) => Err(error),
            _ => {
                tracing::warn!(%digest, "a cached file is damaged and is downloaded again");
                Ok(None)
            }
        }
    }

    /// Opens a cached file.
    #[expect(clippy::disallowed_methods, reason = "the cache belongs to this program")]
    pub(super) fn open_file(&self, digest: AssetDigest) -> io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(File::open(self.path(digest))?))
    }

    /// Returns the digest under which a file with this checksum is cached, if that is known.
    pub(super) fn digest_of(&self, checksum: Checksum) -> Option<AssetDigest> {
        if let Checksum::Sha256(digest) = checksum {
            return Some(digest);
        }
        io::read_to_string(self.open_file(alias(checksum)).ok()?.take(100)).ok()?.parse().ok()
    }

    /// Records the answer of [`digest_of`](Self::digest_of).
    pub(super) fn note_digest(&self, checksum: Checksum, digest: AssetDigest) -> io::Result<()> {
        let mut part = self.create_partial_file()?;
        write!(part, "{digest}")?;
        self.put(part, alias(checksum))
    }

    /// Creates a temporary file for a download. It is deleted on drop.
    pub(super) fn create_partial_file(&self) -> io::Result<NamedTempFile> {
        tempfile::Builder::new().prefix(PARTIAL_FILE_PREFIX).tempfile_in(&self.directory)
    }

    /// Moves a complete download into the cache.
    pub(super) fn put(&self, part: NamedTempFile, digest: AssetDigest) -> io::Result<()> {
        part.persist(self.path(digest)).map(|_| ()).map_err(|error| error.error)
    }
}

/// Returns the name of the small file that has the digest for another kind of checksum.
fn alias(checksum: Checksum) -> AssetDigest {
    AssetDigest::of(checksum.to_string().as_bytes())
}

/// Deletes incomplete files of killed processes. Errors are ignored, because they only cost disk
/// space.
#[expect(clippy::disallowed_methods, reason = "the cache belongs to this program")]
fn remove_stale(directory: &Path) {
    let Ok(entries) = fs::read_dir(directory) else { return };
    for entry in entries.flatten() {
        let is_part =
            entry.file_name().to_str().is_some_and(|name| name.starts_with(PARTIAL_FILE_PREFIX));
        let age = entry
            .metadata()
            .and_then(|found| found.modified())
            .ok()
            .and_then(|time| time.elapsed().ok());
        if is_part && age.is_some_and(|age| age > STALE_FILE_AGE) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_files_are_verified_before_use() {
        let directory = tempfile::tempdir().unwrap();
        let directories = DownloadDirectories {
            cache: Some(directory.path().join("cache")),
            scratch: directory.path().to_owned(),
        };
        let cache = DownloadCache::open(&directories).unwrap();
        let digest = AssetDigest::of(b"bytes");
        assert_eq!(cache.size(digest, 10).unwrap(), None);
        let mut part = cache.create_partial_file().unwrap();
        part.write_all(b"bytes").unwrap();
        cache.put(part, digest).unwrap();
        assert_eq!(cache.size(digest, 10).unwrap(), Some(5));
        assert!(matches!(cache.size(digest, 4), Err(AcquireError::TooLarge { limit: 4 })));
        fs::write(cache.path(digest), "other").unwrap();
        assert_eq!(cache.size(digest, 10).unwrap(), None, "damaged");

        let old = cache.directory.join(".part-old");
        let new = cache.directory.join(".part-new");
        for path in [&old, &new] {
            fs::write(path, "x").unwrap();
        }
        let long_ago = std::time::SystemTime::now() - 2 * STALE_FILE_AGE;
        File::options().write(true).open(&old).unwrap().set_modified(long_ago).unwrap();
        DownloadCache::open(&directories).unwrap();
        assert!(!old.exists() && new.exists());
    }

    #[test]
    fn temporary_cache_is_deleted_on_drop() {
        let directory = tempfile::tempdir().unwrap();
        let cache = DownloadCache::open(&DownloadDirectories {
            cache: None,
            scratch: directory.path().to_owned(),
        })
        .unwrap();
        drop(cache.create_partial_file().unwrap());
        let path = cache.directory.clone();
        assert!(path.exists());
        drop(cache);
        assert!(!path.exists());
    }
}
