//! Secrets of the node: one file each, in a directory that only its owner can read.
//!
//! [`read`] returns the secrets that a bundle names. It accepts a file only if no user except root
//! and the user of this process could have written or read it. Policy decides which resources may
//! use a secret.

mod error;
pub(crate) mod generated;
pub(crate) mod places;
pub(crate) mod sensitive_values;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

pub use error::SecretError;
use private_directory::check_private;
use runtime_model::ids::SecretName;
use runtime_model::secret::SecretValue;
use rustix::fd::{AsFd, OwnedFd};
use rustix::fs::{FileType, Mode, OFlags, Stat};
use rustix::io::Errno;
use serde_json::Value as Json;
use zeroize::Zeroizing;

/// Directory of this machine's secrets.
pub const SECRETS_PATH: &str = "/etc/runtime/secrets";

/// Maximum size of a secret, in bytes.
pub const MAX_SECRET_BYTES: u64 = 64 << 10;

/// Maximum number of secrets whose text is searched for in outputs.
const MAX_MASKED_SECRETS: usize = 1_000;

/// Permission bits that a secret and its directory must not have.
const GROUP_AND_OTHER_BITS: u32 = 0o077;

/// Secrets of the node by name.
pub type NodeSecrets = BTreeMap<SecretName, SecretValue>;

/// Returns the secrets `names` from `directory`, without one newline at the end of each file. Does
/// not access the directory if `names` is empty.
///
/// # Errors
/// Returns the first secret that is missing, is not a small text file, or is accessible to other
/// users.
pub fn read(directory: &Path, names: &[SecretName]) -> Result<NodeSecrets, SecretError> {
    if names.is_empty() {
        return Ok(NodeSecrets::new());
    }
    let opened = open_directory(directory, &names[0])?;
    names.iter().map(|name| Ok((name.clone(), read_one(directory, &opened, name)?))).collect()
}

/// Returns the text of every secret in `directory`, and each of its lines, because programs often
/// print single lines. Ignores files that [`read`] would reject, and a missing directory.
#[expect(clippy::disallowed_methods, reason = "lists the directory of secrets")]
pub fn texts_to_mask(directory: &Path) -> Vec<Zeroizing<String>> {
    let names = std::fs::read_dir(directory).into_iter().flatten().take(MAX_MASKED_SECRETS);
    let names =
        names.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<SecretName>().ok());
    let values = names
        .filter_map(|name| read(directory, &[name]).ok())
        .flatten()
        .flat_map(|(_, value)| value.texts());
    // The first and last line of a key are public.
    let lines = |text: Zeroizing<String>| {
        let lines = text
            .lines()
            .filter(|line| !line.starts_with("-----"))
            .map(|line| Zeroizing::new(line.to_owned()));
        lines.chain([text.clone()]).collect::<Vec<_>>()
    };
    values.flat_map(lines).collect()
}

fn open_directory(directory: &Path, first: &SecretName) -> Result<OwnedFd, SecretError> {
    let failed = |errno: Errno| match errno {
        Errno::NOENT => {
            SecretError::Missing { name: first.clone(), path: directory.join(first.as_str()) }
        }
        errno => SecretError::Io { path: directory.to_owned(), source: errno.into() },
    };
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let opened = rustix::fs::open(directory, flags, Mode::empty()).map_err(failed)?;
    check_private(directory).map_err(|source| SecretError::Directory { source })?;
    let stat = rustix::fs::fstat(&opened).map_err(failed)?;
    check_owner_and_mode(directory, &stat)?;
    Ok(opened)
}

fn read_one(
    directory: &Path,
    opened: &OwnedFd,
    name: &SecretName,
) -> Result<SecretValue, SecretError> {
    let path = directory.join(name.as_str());
    // Do not follow a link, and do not wait for a pipe.
    let flags =
        OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = rustix::fs::openat(opened.as_fd(), name.as_str(), flags, Mode::empty()).map_err(
        |errno| match errno {
            Errno::NOENT => SecretError::Missing { name: name.clone(), path: path.clone() },
            Errno::LOOP | Errno::NXIO => SecretError::NotAFile { path: path.clone() },
            errno => SecretError::Io { path: path.clone(), source: errno.into() },
        },
    )?;

    let stat = rustix::fs::fstat(&file)
        .map_err(|errno| SecretError::Io { path: path.clone(), source: errno.into() })?;
    if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
        return Err(SecretError::NotAFile { path });
    }
    check_owner_and_mode(&path, &stat)?;

    let mut bytes =
        Zeroizing::new(Vec::with_capacity(usize::try_from(MAX_SECRET_BYTES).unwrap_or(0) + 1));
    let read = File::from(file).take(MAX_SECRET_BYTES + 1).read_to_end(&mut bytes);
    read.map_err(|source| SecretError::Io { path: path.clone(), source })?;
    if bytes.len() as u64 > MAX_SECRET_BYTES {
        return Err(SecretError::TooLarge { path, cap: MAX_SECRET_BYTES });
    }

    let text = std::str::from_utf8(&bytes).map_err(|_| SecretError::NotText { path })?;
    Ok(SecretValue::of(&Json::String(text.strip_suffix('\n').unwrap_or(text).to_owned())))
}

/// Checks that only root or the user of this process could have written or read the file.
fn check_owner_and_mode(path: &Path, stat: &Stat) -> Result<(), SecretError> {
    if stat.st_uid != 0 && stat.st_uid != rustix::process::geteuid().as_raw() {
        return Err(SecretError::Owner { path: path.to_owned(), owner: stat.st_uid });
    }
    if stat.st_mode & GROUP_AND_OTHER_BITS != 0 {
        return Err(SecretError::Access { path: path.to_owned(), mode: stat.st_mode & 0o7777 });
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files")]
mod tests {
    use std::fs;
    use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
    use std::path::PathBuf;

    use super::*;

    struct Directory(tempfile::TempDir);

    impl Directory {
        fn new() -> Self {
            let directory = Self(tempfile::tempdir().unwrap());
            directory.set_mode("", 0o700);
            directory
        }

        fn path(&self, name: &str) -> PathBuf {
            self.0.path().join(name)
        }

        fn set_mode(&self, name: &str, mode: u32) {
            fs::set_permissions(self.path(name), fs::Permissions::from_mode(mode)).unwrap();
        }

        fn put(&self, name: &str, content: &[u8]) {
            fs::write(self.path(name), content).unwrap();
            self.set_mode(name, 0o600);
        }

        fn read(&self, name: &str) -> Result<Json, SecretError> {
            let name: SecretName = name.parse().unwrap();
            Ok(read(self.0.path(), std::slice::from_ref(&name))?[&name].json())
        }
    }

    #[test]
    fn read_strips_one_final_newline() {
        let directory = Directory::new();
        for (content, value) in
            [("hunter2\n", "hunter2"), ("hunter2", "hunter2"), ("a\nb\n\n", "a\nb\n"), ("", "")]
        {
            directory.put("db", content.as_bytes());
            assert_eq!(directory.read("db").unwrap(), value);
        }
    }

    #[test]
    fn read_without_names_skips_directory() {
        assert!(read(Path::new("/no/such/directory"), &[]).unwrap().is_empty());
    }

    #[test]
    fn read_rejects_secrets_open_to_others() {
        let directory = Directory::new();
        directory.put("db", b"hunter2");
        for mode in [0o640, 0o604, 0o620, 0o660, 0o644] {
            directory.set_mode("db", mode);
            let error = directory.read("db").unwrap_err();
            assert!(
                matches!(error, SecretError::Access { mode: found, .. } if found == mode),
                "{error}"
            );
            assert!(error.hint().unwrap().starts_with("run `chmod go= "), "{error}");
        }
        directory.set_mode("db", 0o400);
        directory.read("db").unwrap();
        for mode in [0o750, 0o705, 0o711] {
            directory.set_mode("", mode);
            assert!(matches!(directory.read("db"), Err(SecretError::Access { .. })), "{mode:o}");
        }
        directory.set_mode("", 0o770);
        let error = directory.read("db").unwrap_err();
        assert!(matches!(error, SecretError::Directory { .. }), "{error}");
        assert!(error.hint().unwrap().ends_with("also change the secret"), "{error}");
        directory.set_mode("", 0o700);
        if rustix::process::geteuid().is_root() {
            chown(directory.path("db"), Some(12345), None).unwrap();
            assert!(matches!(directory.read("db"), Err(SecretError::Owner { owner: 12345, .. })));
        }
    }

    #[test]
    fn read_rejects_unsuitable_files() {
        let directory = Directory::new();
        let missing = directory.read("db").unwrap_err();
        assert!(
            matches!(missing, SecretError::Missing { .. })
                && missing.hint().unwrap().contains("db"),
            "{missing}"
        );
        directory.put("binary", b"\xff\xfe");
        assert!(matches!(directory.read("binary"), Err(SecretError::NotText { .. })));
        directory.put("large", &vec![b'x'; MAX_SECRET_BYTES as usize + 1]);
        assert!(matches!(directory.read("large"), Err(SecretError::TooLarge { .. })));
        directory.put("largest", &vec![b'x'; MAX_SECRET_BYTES as usize]);
        directory.read("largest").unwrap();
        symlink(directory.path("largest"), directory.path("link")).unwrap();
        assert!(matches!(directory.read("link"), Err(SecretError::NotAFile { .. })));
        fs::create_dir(directory.path("directory")).unwrap();
        directory.set_mode("directory", 0o700);
        assert!(matches!(directory.read("directory"), Err(SecretError::NotAFile { .. })));
        rustix::fs::mknodat(rustix::fs::CWD, directory.path("pipe"), FileType::Fifo, Mode::RUSR, 0)
            .unwrap();
        assert!(matches!(directory.read("pipe"), Err(SecretError::NotAFile { .. })));
        let absent = read(Path::new("/no/such/directory"), &["db".parse().unwrap()]).unwrap_err();
        assert!(matches!(absent, SecretError::Missing { .. }), "{absent}");
    }
}
