//! Files for `file()`, `fileset()` and templates. Paths and symbolic links cannot leave the
//! manifest's directory, or a directory beside it that contains one of its roles.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use std::path::Path;
use std::sync::{PoisonError, RwLock};

use cap_std::ambient_authority;
use cap_std::fs::{Dir, OpenOptions};

use super::git::split_copy;

/// Maximum size of a file for `file()` and `templatefile()`, in bytes (4 MiB). Larger files must
/// be assets.
pub const MAX_FILE_BYTES: u64 = 4 << 20;

/// Maximum number of files that `fileset()` looks at, and of directories above one.
const MAX_FILES: usize = 10_000;
const MAX_DIRECTORY_DEPTH: usize = 50;

/// Directories that `fileset()` leaves out.
const EXCLUDED_DIRECTORIES: [&str; 2] = [".git", ".runtime"];

/// Error for a file in the manifest's directory.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("file not found (relative paths start at the manifest's directory)")]
    NotFound,
    #[error("the path leads outside the manifest's directory")]
    Outside,
    /// A directory, a device or another special file.
    #[error("not a regular file")]
    NotAFile,
    #[error("{0}")]
    Refused(String),
    #[error("not a directory")]
    NotADirectory,
    #[error("not UTF-8 text")]
    NotText,
    #[error(
        "the directory has no `.hcl` file; for a role of Ansible, see `runtime help from-ansible`"
    )]
    NoManifest,
    #[error("larger than {} MiB", max_bytes >> 20)]
    TooLarge { max_bytes: u64 },
    /// `fileset()` would look at more than `MAX_FILES`.
    #[error(
        "it has more than {MAX_FILES} files, or more than {MAX_DIRECTORY_DEPTH} directories within each other"
    )]
    TooMany,
    #[error("its files have more than {0} bytes; pack them, and use `archive`")]
    TooLargeToPack(u64),
    #[error("read failed")]
    Io(#[source] io::Error),
}

impl FileError {
    /// Returns the message with the kind of the I/O error.
    pub fn describe(&self) -> String {
        match self {
            Self::Io(error) => format!("{self}: {}", error.kind()),
            _ => self.to_string(),
        }
    }
}

/// File access for `file()`, `fileexists()`, `fileset()` and `templatefile()`.
pub trait Files: Send + Sync {
    /// Reads a file of at most [`MAX_FILE_BYTES`] bytes.
    ///
    /// # Errors
    /// If it does not exist, is not accessible, or is too large.
    fn read(&self, path: &str) -> Result<Vec<u8>, FileError>;

    /// Opens a file of any size.
    fn open(&self, path: &str) -> Result<Box<dyn io::Read + Send>, FileError>;

    /// Returns the paths of all files beneath a directory, sorted and relative to it. Links are no
    /// files.
    ///
    /// # Errors
    /// If the directory does not exist, is not accessible, or has too many files.
    fn list(&self, directory: &str) -> Result<Vec<String>, FileError> {
        let _ = directory;
        Err(FileError::NotFound)
    }

    /// Makes the sibling of the manifest's directory readable that contains the role in
    /// `directory`, if there is one.
    fn add_role(&self, directory: &str) -> Result<(), FileError> {
        let _ = directory;
        Ok(())
    }

    /// Returns true if `path` is a regular file.
    ///
    /// # Errors
    /// If the path leaves the directory, or cannot be checked.
    fn exists(&self, path: &str) -> Result<bool, FileError> {
        match self.read(path) {
            Ok(_) => Ok(true),
            Err(FileError::NotFound) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// An empty set of files, for manifests without a directory.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoFiles;

impl Files for NoFiles {
    fn read(&self, _path: &str) -> Result<Vec<u8>, FileError> {
        Err(FileError::NotFound)
    }

    fn open(&self, _path: &str) -> Result<Box<dyn io::Read + Send>, FileError> {
        Err(FileError::NotFound)
    }
}

/// Directory of a manifest. It stays open, so that renaming it has no effect.
#[derive(Debug)]
pub struct ManifestDirectory {
    own: Dir,
    /// Directories beside it that contain a role, by name.
    siblings: RwLock<BTreeMap<String, Dir>>,
}

/// Returns the name of the sibling that a path such as `../roles/web` leads to, and the path in it.
pub(crate) fn split_sibling(path: &str) -> Option<(&str, &str)> {
    let path = path.strip_prefix("../")?;
    Some(path.split_once('/').unwrap_or((path, ".")))
        .filter(|(name, _)| !name.starts_with('.') && !name.contains('\\'))
}

impl ManifestDirectory {
    pub fn open(path: &Path) -> io::Result<Self> {
        Dir::open_ambient_dir(path, ambient_authority())
            .map(|own| Self { own, siblings: RwLock::default() })
    }

    /// Calls `access` with the directory that `path` must not leave, and the path in it. The copy
    /// of a git repository is a directory of its own.
    fn with_confining_directory<T>(
        &self,
        path: &str,
        access: impl FnOnce(&Dir, &str) -> io::Result<T>,
    ) -> Result<T, FileError> {
        if Path::new(path).is_absolute() || path.starts_with(['/', '\\']) {
            return Err(FileError::Outside);
        }
        let access = |directory: &Dir, path: &str| {
            refuse_git(directory, path)?;
            access(directory, path)
        };
        if let Some((name, rest)) = split_sibling(path) {
            let siblings = self.siblings.read().unwrap_or_else(PoisonError::into_inner);
            return access(siblings.get(name).ok_or(FileError::Outside)?, rest).map_err(from_io);
        }
        let Some((copy, rest)) = split_copy(path) else {
            return access(&self.own, path).map_err(from_io);
        };
        // The digest of the copy does not cover these directories.
        if rest
            .split(['/', '\\'])
            .rev()
            .skip(1)
            .any(|part| EXCLUDED_DIRECTORIES.iter().any(|name| part.eq_ignore_ascii_case(name)))
        {
            return Err(FileError::Outside);
        }
        open_subdirectory(&self.own, copy).and_then(|copy| access(&copy, rest)).map_err(from_io)
    }

    fn add_files(
        directory: &Dir,
        above: &str,
        depth: usize,
        files: &mut Vec<String>,
    ) -> Result<(), FileError> {
        for entry in directory.entries().map_err(from_io)? {
            let entry = entry.map_err(from_io)?;
            // A name that is not UTF-8 cannot be written in a manifest.
            let Ok(name) = entry.file_name().into_string() else { continue };
            let kind = entry.file_type().map_err(from_io)?;
            let path = format!("{above}{name}");
            if files.len() >= MAX_FILES || depth >= MAX_DIRECTORY_DEPTH {
                return Err(FileError::TooMany);
            }
            if kind.is_file() {
                files.push(path);
            } else if kind.is_dir() && !EXCLUDED_DIRECTORIES.contains(&name.as_str()) {
                Self::add_files(
                    &entry.open_dir().map_err(from_io)?,
                    &format!("{path}/"),
                    depth + 1,
                    files,
                )?;
            }
        }
        Ok(())
    }

    /// Returns the directory at `path` as a tar archive that depends only on names, modes and
    /// content.
    ///
    /// # Errors
    /// If it has a special file, or more than `max_size` bytes.
    pub fn pack(&self, path: &str, max_size: u64) -> Result<Vec<u8>, FileError> {
        if !self.metadata(path)?.is_dir() {
            return Err(FileError::NotADirectory);
        }
        let top = self
            .with_confining_directory(&format!("{path}/."), |above, path| above.open_dir(path))?;
        let mut archive = tar::Builder::new(Vec::new());
        let mut pending = vec![String::from(".")];
        let mut count = 0;
        while let Some(name) = pending.pop() {
            let found = top.symlink_metadata(&name).map_err(from_io)?;
            count += 1;
            if count > MAX_FILES || name.matches('/').count() > MAX_DIRECTORY_DEPTH {
                return Err(FileError::TooMany);
            }
            if (archive.get_ref().len() as u64).saturating_add(found.len()) > max_size {
                return Err(FileError::TooLargeToPack(max_size));
            }
            let mut header = tar::Header::new_gnu();
            header.set_mode(mode_of(&found));
            header.set_size(if found.is_file() { found.len() } else { 0 });
            let appended = if found.is_dir() {
                let names = top.read_dir(&name).and_then(|entries| {
                    entries.map(|entry| Ok(entry?.file_name())).collect::<io::Result<Vec<_>>>()
                });
                let names = names
                    .map_err(from_io)?
                    .into_iter()
                    .map(|name| name.into_string().map_err(|_| FileError::NotText));
                let names = names
                    .collect::<Result<BTreeSet<_>, _>>()?
                    .into_iter()
                    .filter(|inner| !EXCLUDED_DIRECTORIES.contains(&inner.as_str()));
                pending.extend(names.rev().map(|inner| format!("{name}/{inner}")));
                header.set_entry_type(tar::EntryType::Directory);
                archive.append_data(&mut header, &name, io::empty())
            } else if found.is_symlink() {
                header.set_entry_type(tar::EntryType::Symlink);
                top.read_link(&name)
                    .and_then(|target| archive.append_link(&mut header, &name, target))
            } else if found.is_file() {
                top.open(&name).and_then(|file| {
                    archive.append_data(&mut header, &name, file.take(found.len()))
                })
            } else {
                return Err(FileError::NotAFile);
            };
            appended.map_err(from_io)?;
        }
        archive.into_inner().map_err(FileError::Io)
    }

    /// Reads a file of at most `max_bytes` bytes.
    pub(crate) fn read_at_most(&self, path: &str, max_bytes: u64) -> Result<Vec<u8>, FileError> {
        let mut content = Vec::new();
        self.open(path)?.take(max_bytes + 1).read_to_end(&mut content).map_err(FileError::Io)?;
        if content.len() as u64 > max_bytes {
            return Err(FileError::TooLarge { max_bytes });
        }
        Ok(content)
    }

    fn metadata(&self, path: &str) -> Result<cap_std::fs::Metadata, FileError> {
        self.with_confining_directory(path, |directory, path| directory.metadata(path))
    }
}

impl Files for ManifestDirectory {
    fn add_role(&self, directory: &str) -> Result<(), FileError> {
        let Some((name, role)) = split_sibling(directory) else { return Ok(()) };
        let sibling = self
            .own
            .open_parent_dir(ambient_authority())
            .and_then(|parent| open_subdirectory(&parent, name))
            .map_err(from_io)?;
        // Otherwise a `role` block would make any neighbour readable.
        let is_manifest =
            |entry: cap_std::fs::DirEntry| entry.file_name().as_encoded_bytes().ends_with(b".hcl");
        if !sibling.read_dir(role).map_err(from_io)?.flatten().any(is_manifest) {
            return Err(FileError::NoManifest);
        }
        self.siblings
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(name.to_owned(), sibling);
        Ok(())
    }

    fn read(&self, path: &str) -> Result<Vec<u8>, FileError> {
        self.read_at_most(path, MAX_FILE_BYTES)
    }

    fn open(&self, path: &str) -> Result<Box<dyn io::Read + Send>, FileError> {
        // Check the type first: opening a named pipe would wait for its other end.
        if !self.metadata(path)?.is_file() {
            return Err(FileError::NotAFile);
        }
        let file = self.with_confining_directory(path, |directory, path| {
            directory.open_with(path, OpenOptions::new().read(true))
        })?;
        Ok(Box::new(file))
    }

    fn list(&self, directory: &str) -> Result<Vec<String>, FileError> {
        if !self.metadata(directory)?.is_dir() {
            return Err(FileError::NotADirectory);
        }
        let mut files = Vec::new();
        Self::add_files(
            &self.with_confining_directory(&format!("{directory}/."), |above, path| {
                above.open_dir(path)
            })?,
            "",
            0,
            &mut files,
        )?;
        files.sort_unstable();
        Ok(files)
    }

    fn exists(&self, path: &str) -> Result<bool, FileError> {
        match self.metadata(path) {
            Ok(metadata) => Ok(metadata.is_file()),
            Err(FileError::NotFound) => Ok(false),
            Err(error) => Err(error),
        }
    }
}

#[cfg(unix)]
fn mode_of(found: &cap_std::fs::Metadata) -> u32 {
    cap_std::fs::MetadataExt::mode(found) & 0o755
}

#[cfg(not(unix))]
fn mode_of(found: &cap_std::fs::Metadata) -> u32 {
    if found.is_dir() { 0o755 } else { 0o644 }
}

/// Fails as for a path outside `directory` if `path` leads to git's own files.
fn refuse_git(directory: &Dir, path: &str) -> io::Result<()> {
    if is_file_of_git(&directory.canonicalize(path)?) {
        Err(io::ErrorKind::PermissionDenied.into())
    } else {
        Ok(())
    }
}

fn open_subdirectory(directory: &Dir, path: &str) -> io::Result<Dir> {
    refuse_git(directory, path).and_then(|()| directory.open_dir(path))
}

fn from_io(error: io::Error) -> FileError {
    match error.kind() {
        io::ErrorKind::NotFound => FileError::NotFound,
        // cap-std reports this error without an OS code if a path would leave the directory. An
        // unreadable file has an OS code.
        io::ErrorKind::PermissionDenied if error.raw_os_error().is_none() => FileError::Outside,
        _ => FileError::Io(error),
    }
}

/// Directory of git's own files. In a CI job, it has the token of the job.
pub(crate) const GIT_DIRECTORY: &str = ".git";

pub(crate) fn is_file_of_git(path: &Path) -> bool {
    path.iter().any(|part| part.eq_ignore_ascii_case(GIT_DIRECTORY))
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "the test needs a directory of its own")]
mod tests {
    use super::*;

    fn directory() -> (tempfile::TempDir, ManifestDirectory) {
        let temp = tempfile::tempdir().unwrap();
        let dir = Dir::open_ambient_dir(temp.path(), ambient_authority()).unwrap();
        dir.write("secret", b"outside").unwrap();
        dir.create_dir_all("site/files").unwrap();
        dir.write("site/files/motd", b"hello").unwrap();
        dir.write("site/large", vec![b'x'; (MAX_FILE_BYTES + 1) as usize]).unwrap();
        dir.symlink("files/motd", "site/inner").unwrap();
        dir.symlink("../secret", "site/outer").unwrap();
        let directory = ManifestDirectory::open(&temp.path().join("site")).unwrap();
        (temp, directory)
    }

    #[test]
    fn files_in_directory_are_readable() {
        let (_temp, directory) = directory();
        assert_eq!(directory.read("files/motd").unwrap(), b"hello");
        assert_eq!(directory.read("./files/../inner").unwrap(), b"hello");
        assert!(directory.exists("inner").unwrap());
        assert!(!directory.exists("files").unwrap());
        assert!(!directory.exists("none").unwrap());
    }

    #[test]
    fn list_returns_files_beneath_directory() {
        let (temp, directory) = directory();
        std::fs::create_dir_all(temp.path().join("site/files/b/c")).unwrap();
        std::fs::write(temp.path().join("site/files/b/c/d"), "").unwrap();
        std::os::unix::fs::symlink("..", temp.path().join("site/files/b/loop")).unwrap();
        assert_eq!(directory.list("files").unwrap(), ["b/c/d", "motd"]);
        assert!(matches!(directory.list("files/motd"), Err(FileError::NotADirectory)));
        assert!(matches!(directory.list("none"), Err(FileError::NotFound)));
        assert!(matches!(directory.list(".."), Err(FileError::Outside)));
    }

    #[test]
    fn paths_outside_directory_are_rejected() {
        let (temp, directory) = directory();
        let absolute = temp.path().join("secret");
        for path in
            ["../secret", "outer", "files/../../secret", "/etc/passwd", absolute.to_str().unwrap()]
        {
            assert!(
                matches!(directory.read(path), Err(FileError::Outside)),
                "{path}: {:?}",
                directory.read(path)
            );
            assert!(directory.exists(path).is_err(), "{path}");
        }
        assert!(matches!(directory.read("files"), Err(FileError::NotAFile)));
        assert!(matches!(directory.read("none"), Err(FileError::NotFound)));
        assert!(matches!(directory.read("large"), Err(FileError::TooLarge { .. })));
    }
}
