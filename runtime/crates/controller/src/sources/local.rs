//! Reads files from the manifest's directory, or from directories that the command line allows.
//!
//! The text of a path determines its directory. Opening the file then checks that symbolic links
//! do not leave that directory.

use std::io::{Cursor, Read};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use super::{AcquireError, AcquiredSource, SourceSettings, StoredSource, hash};
use crate::manifest::{FileError, Files, ManifestDirectory};

/// Maximum size of a packed directory, in bytes. It stays in memory.
const MAX_PACKED_BYTES: u64 = 256 << 20;

/// Directories that files may be read from.
pub(crate) struct LocalSources {
    /// Absolute path of the manifest's directory.
    base: PathBuf,
    own: Arc<ManifestDirectory>,
    allowed: Vec<(PathBuf, Arc<ManifestDirectory>)>,
    max_size: u64,
}

impl LocalSources {
    pub(crate) fn new(directory: &Path, settings: &SourceSettings) -> Result<Self, AcquireError> {
        let open = |path: &PathBuf| {
            let opened = ManifestDirectory::open(path)
                .map_err(|source| AcquireError::Directory { path: path.clone(), source })?;
            Ok((normalize(path), Arc::new(opened)))
        };
        let (base, own) = open(&directory.to_owned())?;
        let allowed = settings.directories.iter().map(open).collect::<Result<_, AcquireError>>()?;
        Ok(Self { base, own, allowed, max_size: settings.max_size })
    }

    pub(crate) fn acquire(&self, path: &str) -> Result<AcquiredSource, AcquireError> {
        let (directory, inner) = self.find(path)?;
        let (digest, size) =
            hash(directory.open(&inner).map_err(AcquireError::File)?, self.max_size)?;
        let open = move || directory.open(&inner).map_err(std::io::Error::other);
        Ok(AcquiredSource {
            digest,
            size,
            stored: StoredSource { path: self.base.join(path), open: Arc::new(open) },
        })
    }

    pub(crate) fn pack(&self, path: &str) -> Result<AcquiredSource, AcquireError> {
        let (directory, inner) = self.find(path)?;
        let bytes: Arc<[u8]> = match directory.pack(&inner, self.max_size.min(MAX_PACKED_BYTES)) {
            Err(FileError::NotADirectory) => return self.acquire(path),
            packed => packed.map_err(AcquireError::File)?.into(),
        };
        let (digest, size) = hash(&*bytes, u64::MAX)?;
        let open = move || Ok(Box::new(Cursor::new(Arc::clone(&bytes))) as Box<dyn Read + Send>);
        Ok(AcquiredSource {
            digest,
            size,
            stored: StoredSource { path: self.base.join(path), open: Arc::new(open) },
        })
    }

    /// Returns the directory that `path` belongs to, and the path within it.
    fn find(&self, path: &str) -> Result<(Arc<ManifestDirectory>, String), AcquireError> {
        let full = normalize(&self.base.join(path));
        if !is_absolute(path) && full.starts_with(&self.base) {
            return Ok((Arc::clone(&self.own), path.to_owned()));
        }
        let within = |(allowed, directory): &(PathBuf, Arc<ManifestDirectory>)| {
            let inner = full.strip_prefix(allowed).ok()?.to_str()?.to_owned();
            Some((Arc::clone(directory), inner))
        };
        let directory = full.parent().unwrap_or(&full).to_owned();
        self.allowed.iter().find_map(within).ok_or(AcquireError::Outside { directory })
    }
}

/// Returns true for an absolute path. On Windows, this includes a path without a drive.
fn is_absolute(path: &str) -> bool {
    Path::new(path).is_absolute() || path.starts_with(['/', '\\'])
}

/// Resolves `.` and `..` in the text of a path, without reading the file system.
fn normalize(path: &Path) -> PathBuf {
    let mut full = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir => {
                full.pop();
            }
            other => full.push(other),
        }
    }
    full
}

#[cfg(test)]
mod tests {
    use runtime_model::digest::AssetDigest;

    use super::*;
    use crate::manifest::FileError;

    struct TestSite {
        directory: tempfile::TempDir,
        local: LocalSources,
    }

    fn site(allowed: &[&str], max_size: u64) -> TestSite {
        let directory = tempfile::tempdir().unwrap();
        for name in ["site/files", "shared/inner", "shared-not", "other"] {
            std::fs::create_dir_all(directory.path().join(name)).unwrap();
        }
        for name in ["site/files/a", "shared/inner/b", "shared-not/c", "other/d"] {
            std::fs::write(directory.path().join(name), name).unwrap();
        }
        std::os::unix::fs::symlink("../other/d", directory.path().join("shared/leaves")).unwrap();
        std::os::unix::fs::symlink("../shared/inner/b", directory.path().join("site/leaves"))
            .unwrap();
        let directories = allowed.iter().map(|name| directory.path().join(name)).collect();
        let settings = SourceSettings { directories, max_size, ..SourceSettings::default() };
        let local = LocalSources::new(&directory.path().join("site"), &settings).unwrap();
        TestSite { directory, local }
    }

    #[test]
    fn manifest_directory_is_always_allowed() {
        let site = site(&[], 100);
        let found = site.local.acquire("files/../files/a").unwrap();
        assert_eq!((found.digest, found.size), (AssetDigest::of(b"site/files/a"), 12));
        let mut text = String::new();
        Read::read_to_string(&mut (found.stored.open)().unwrap(), &mut text).unwrap();
        assert_eq!(text, "site/files/a", "it can be read again");
    }

    #[test]
    fn other_directories_must_be_allowed() {
        let site = site(&["shared"], 100);
        let absolute = |name: &str| site.directory.path().join(name).to_str().unwrap().to_owned();
        for path in [
            "../shared/inner/b".to_owned(),
            absolute("shared/inner/b"),
            absolute("other/../shared/./inner/b"),
        ] {
            assert_eq!(
                site.local.acquire(&path).unwrap().digest,
                AssetDigest::of(b"shared/inner/b"),
                "{path}"
            );
        }
        for path in [
            "../shared-not/c".to_owned(),
            absolute("shared-not/c"),
            absolute("shared/../other/d"),
            absolute("site/files/a"),
        ] {
            let error = site.local.acquire(&path).unwrap_err();
            let directory = normalize(Path::new(&path))
                .parent()
                .unwrap()
                .file_name()
                .unwrap()
                .to_str()
                .unwrap()
                .to_owned();
            assert!(matches!(error, AcquireError::Outside { .. }), "{path}: {error}");
            let hint = error.hint().unwrap();
            assert!(
                hint.contains("allow_sources = [\"/") && hint.contains(&format!("/{directory}\"]")),
                "{hint}"
            );
        }
    }

    #[test]
    fn links_out_of_directory_are_rejected() {
        let site = site(&["shared"], 100);
        for path in ["leaves", "../shared/leaves"] {
            let error = site.local.acquire(path).unwrap_err();
            assert!(matches!(error, AcquireError::File(FileError::Outside)), "{path}: {error}");
        }
    }

    #[test]
    fn large_file_and_missing_directory_fail() {
        let site = site(&[], 11);
        assert!(matches!(site.local.acquire("files/a"), Err(AcquireError::TooLarge { limit: 11 })));
        let settings = SourceSettings {
            directories: vec!["/nonexistent/x".into()],
            ..SourceSettings::default()
        };
        let error = LocalSources::new(site.directory.path(), &settings).map(|_| ()).unwrap_err();
        assert_eq!(error.to_string(), "cannot open the allowed directory `/nonexistent/x`");
    }
}
