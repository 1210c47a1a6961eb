//! Reads the policy file, which only its owner may be able to change.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use runtime_model::builtins::Builtins;

use super::error::PolicyError;
use super::{Policy, parse};

/// Maximum size of a policy file, in bytes.
pub const MAX_POLICY_BYTES: u64 = 1 << 20;

impl Policy {
    /// Returns the policy in `text`, without its limits for built-in modules. A text with errors
    /// gives the default policy.
    pub fn with_unrestricted_builtins(text: &str, builtins: Builtins) -> Self {
        let mut policy = parse(text, builtins).unwrap_or_else(|_| Self::without_file(builtins));
        policy.modules.retain(|rule| rule.digest.is_some());
        Self { unrestricted_builtins: None, is_from_file: false, ..policy }
    }

    /// Parses the policy at `path`.
    ///
    /// # Errors
    /// If the file cannot be read, is not a regular file, or has errors. Also if it belongs to
    /// neither root nor the current user, or if other users can write or replace it.
    pub fn load(path: &Path, builtins: Builtins) -> Result<Self, PolicyError> {
        let text = read(path)?;
        parse(&text, builtins)
            .map_err(|problems| PolicyError::Invalid { path: path.to_owned(), problems })
    }
}

#[expect(clippy::disallowed_methods, reason = "reads the policy file, with a size limit")]
fn read(path: &Path) -> Result<String, PolicyError> {
    let failed = |source| PolicyError::Io { path: path.to_owned(), source };
    // Opening a pipe would wait for a writer, so check the type first. The opened file is checked
    // again.
    let before = path.metadata().map_err(failed)?;
    if !before.is_file() {
        return Err(PolicyError::NotAFile { path: path.to_owned() });
    }
    let file = File::open(check_ancestors(path)?).map_err(failed)?;
    check_file(path, &file.metadata().map_err(failed)?)?;
    let mut bytes = Vec::new();
    file.take(MAX_POLICY_BYTES + 1).read_to_end(&mut bytes).map_err(failed)?;
    if bytes.len() as u64 > MAX_POLICY_BYTES {
        return Err(PolicyError::TooLarge { path: path.to_owned(), cap: MAX_POLICY_BYTES });
    }
    String::from_utf8(bytes).map_err(|_| PolicyError::NotText { path: path.to_owned() })
}

/// Returns the path without links, if no other user can replace the file.
fn check_ancestors(path: &Path) -> Result<std::path::PathBuf, PolicyError> {
    private_directory::check_ancestors(path).map_err(|source| PolicyError::Directory {
        path: path.to_owned(),
        source: Box::new(source),
    })
}

fn check_file(path: &Path, metadata: &std::fs::Metadata) -> Result<(), PolicyError> {
    use std::os::unix::fs::MetadataExt as _;
    if !metadata.is_file() {
        return Err(PolicyError::NotAFile { path: path.to_owned() });
    }
    let owner = metadata.uid();
    if owner != 0 && owner != rustix::process::geteuid().as_raw() {
        return Err(PolicyError::Owner { path: path.to_owned(), owner });
    }
    let mode = metadata.mode() & 0o7777;
    if private_directory::others_can_write(path, mode, metadata.gid()) {
        return Err(PolicyError::Writable { path: path.to_owned(), mode });
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests create files")]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn file(text: &[u8], mode: u32) -> (tempfile::TempDir, std::path::PathBuf) {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("policy.hcl");
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
        (directory, path)
    }

    /// The group of an ordinary user may be private.
    fn is_always_refused(mode: &u32) -> bool {
        mode & 0o002 != 0 || rustix::process::geteuid().is_root()
    }

    #[test]
    fn load_accepts_own_file() {
        let (_directory, path) = file(b"# nothing\n", 0o644);
        assert_eq!(
            Policy::load(&path, Builtins::default()).unwrap(),
            Policy {
                health: Some(Vec::new()),
                queries: Some(Vec::new()),
                is_from_file: true,
                unrestricted_builtins: Some([].into()),
                ..Policy::default()
            }
        );
    }

    #[test]
    fn load_rejects_writable_file() {
        for mode in [0o664, 0o646, 0o666, 0o620].into_iter().filter(is_always_refused) {
            let (_directory, path) = file(b"", mode);
            let error = Policy::load(&path, Builtins::default()).unwrap_err();
            assert!(
                matches!(error, PolicyError::Writable { mode: found, .. } if found == mode),
                "{error}"
            );
            assert!(error.hint().unwrap().contains("`chmod go-w /"));
        }
    }

    #[test]
    fn load_rejects_foreign_owner() {
        if !rustix::process::geteuid().is_root() {
            // Only root can change the owner of a file. Other users test that a file of root is
            // accepted.
            assert!(
                check_file(Path::new("/"), &Path::new("/etc/passwd").metadata().unwrap()).is_ok()
            );
            return;
        }
        let (_directory, path) = file(b"", 0o644);
        std::os::unix::fs::chown(&path, Some(12345), None).unwrap();
        let error = Policy::load(&path, Builtins::default()).unwrap_err();
        assert!(matches!(error, PolicyError::Owner { owner: 12345, .. }), "{error}");
    }

    #[test]
    fn load_rejects_replaceable_file() {
        let directory = tempfile::tempdir().unwrap();
        let open = directory.path().join("open");
        std::fs::create_dir_all(open.join("closed")).unwrap();
        let path = open.join("closed/policy.hcl");
        std::fs::write(&path, "").unwrap();
        let set =
            |mode| std::fs::set_permissions(&open, std::fs::Permissions::from_mode(mode)).unwrap();
        let link = directory.path().join("link.hcl");
        std::os::unix::fs::symlink(&path, &link).unwrap();
        for mode in [0o777, 0o775].into_iter().filter(is_always_refused) {
            set(mode);
            for policy_path in [&path, &link] {
                let error = Policy::load(policy_path, Builtins::default()).unwrap_err();
                let PolicyError::Directory { source, .. } = &error else { panic!("{error}") };
                assert!(
                    source
                        .to_string()
                        .ends_with(&format!("`{}` can be written by other users", open.display())),
                    "{source}"
                );
                assert!(
                    error.hint().unwrap().contains("every directory from `/` down"),
                    "{error:?}"
                );
            }
        }
        // With the sticky bit, users cannot replace files of others in the directory.
        set(0o1777);
        assert!(
            Policy::load(&path, Builtins::default()).is_ok()
                && Policy::load(&link, Builtins::default()).is_ok()
        );
    }

    #[test]
    fn load_rejects_unsuitable_files() {
        let (directory, path) = file(b"\xff", 0o644);
        assert!(matches!(
            Policy::load(&path, Builtins::default()),
            Err(PolicyError::NotText { .. })
        ));
        assert!(matches!(
            Policy::load(directory.path(), Builtins::default()),
            Err(PolicyError::NotAFile { .. })
        ));
        assert!(matches!(
            Policy::load(&directory.path().join("missing"), Builtins::default()),
            Err(PolicyError::Io { .. })
        ));
        let (_directory, path) = file(&vec![b'\n'; MAX_POLICY_BYTES as usize + 1], 0o644);
        assert!(matches!(
            Policy::load(&path, Builtins::default()),
            Err(PolicyError::TooLarge { .. })
        ));
    }

    #[test]
    fn load_reports_error_positions() {
        let (_directory, path) = file(b"\nmodul \"x\" {}\n", 0o600);
        let error = Policy::load(&path, Builtins::default()).unwrap_err();
        assert_eq!((error.problems().len(), error.problems()[0].line), (1, 2));
        assert!(error.to_string().ends_with("has 1 error"), "{error}");
    }
}
