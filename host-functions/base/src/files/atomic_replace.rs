//! Puts new objects in place and removes old ones, each in one atomic step.
//!
//! `renameat2` exchanges the new object with the old one. The old object is then compared with the
//! observed state before it is deleted. If another process was faster, both objects are put back.
//!
//! Some file systems (NFS, some FUSE) do not support these renames. They get a comparison followed
//! by a plain rename. Readers still see one step, but a change by another process in between is
//! lost.

use crate::error::HostCallError;
use crate::files::object::{LastObservation, MatchLevel};
use crate::files::resolved_path::ResolvedPath;
use crate::tree::identity::{FileIdentity, StatFingerprint};
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustix::fs::{AtFlags, FileType, Mode, OFlags, RenameFlags, Stat};
use rustix::io::Errno;

/// Maximum number of attempts to undo an exchange while another process keeps replacing the
/// target.
const MAX_REVERT_ATTEMPTS: u32 = 100;

/// Object created next to its target, under the staging name. Dropping it removes the object if it
/// is neither in place nor replaced by another process.
#[derive(Debug)]
pub struct StagedObject {
    pub resolved: ResolvedPath,
    name: Vec<u8>,
    identity: FileIdentity,
    /// Kept open so that the kernel does not reuse the inode number.
    object: Option<OwnedFd>,
    is_directory: bool,
    in_place: bool,
}

impl StagedObject {
    /// Takes ownership of the object that was just created under `name`, next to `resolved`, and gives it its SELinux label.
    pub fn new(resolved: ResolvedPath, name: &str, stat: &Stat) -> Result<Self, HostCallError> {
        let is_directory = FileType::from_raw_mode(stat.st_mode) == FileType::Directory;
        let identity = FileIdentity::of(stat);
        let mut staging = Self {
            resolved,
            name: name.as_bytes().to_vec(),
            identity,
            object: None,
            is_directory,
            in_place: false,
        };

        let resolved = &staging.resolved;
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let opened = rustix::fs::openat(&resolved.parent, name, flags, Mode::empty());
        let object =
            opened.map_err(|errno| resolved.failed("opening the staged file next to", errno))?;
        if !staging.is_same_object(&object) {
            return Err(replaced_error(resolved));
        }

        super::selinux::label_staged(resolved, object.as_fd(), stat)?;
        staging.object = Some(object);
        Ok(staging)
    }

    /// Returns a handle of the staged object, whichever name it has by now.
    pub fn handle(&self) -> BorrowedFd<'_> {
        self.object.as_ref().expect("`new` has opened it").as_fd()
    }

    /// Returns true if `object` refers to the staged object.
    pub fn is_same_object(&self, object: impl AsFd) -> bool {
        FileIdentity::of_fd(object).is_ok_and(|identity| identity == self.identity)
    }

    /// Returns the state of the target, if it is the staged object.
    pub fn observation(&self) -> Result<LastObservation, HostCallError> {
        Ok(LastObservation::from(
            self.resolved.stat()?.filter(|stat| FileIdentity::of(stat) == self.identity).as_ref(),
        ))
    }

    pub fn is_in_place(&self) -> bool {
        self.in_place
    }

    /// Puts the object in place, where nothing may exist.
    pub fn create(&mut self) -> Result<(), HostCallError> {
        self.require_staged()?;
        let resolved = &self.resolved;
        let renamed = rename(resolved, &self.name, &resolved.name, RenameFlags::NOREPLACE);
        renamed.map_err(|errno| resolved.failed("renaming the staged file to", errno))?;
        self.in_place = true;
        resolved.sync_directory()
    }

    /// Puts the object in place if the target is still in the state `observed`. An existing object
    /// is replaced.
    pub fn replace(&mut self, observed: LastObservation) -> Result<(), HostCallError> {
        let now = self.resolved.stat()?;
        observed.expect(now.as_ref(), MatchLevel::State, &self.resolved.display_path)?;
        match observed {
            LastObservation::Present(observed) => self.exchange(observed),
            LastObservation::Absent | LastObservation::Never => {
                self.create().map_err(|error| match error {
                    HostCallError::AlreadyExists => appeared_error(&self.resolved),
                    error => error,
                })
            }
        }
    }

    /// Exchanges the object with the existing one, which was just compared with `observed`.
    fn exchange(&mut self, observed: StatFingerprint) -> Result<(), HostCallError> {
        self.require_staged()?;
        let resolved = &self.resolved;
        match rename(resolved, &self.name, &resolved.name, RenameFlags::EXCHANGE) {
            Ok(()) => {}
            Err(Errno::NOENT) => return Err(changed_error(resolved)),
            Err(errno) if is_unsupported(errno) => {
                rename(resolved, &self.name, &resolved.name, RenameFlags::empty())
                    .map_err(|errno| resolved.failed("renaming the staged file to", errno))?;
                self.in_place = true;
                return resolved.sync_directory();
            }
            Err(errno) => return Err(resolved.failed("renaming the staged file to", errno)),
        }

        let displaced = self.staged_fingerprint()?;
        if !observed.equals_ignoring_change_time(&displaced) {
            self.revert_exchange(displaced)?;
            return Err(changed_error(&self.resolved));
        }

        self.in_place = true;
        remove_name(resolved, &self.name)?;
        resolved.sync_directory()
    }

    /// Undoes an exchange that returned `staged_fingerprint` instead of the observed object.
    /// Another process may keep replacing the target at the same time. Its last version stays.
    fn revert_exchange(
        &self,
        mut staged_fingerprint: StatFingerprint,
    ) -> Result<(), HostCallError> {
        let resolved = &self.resolved;
        let mut placed: Option<StatFingerprint> = None;
        for _ in 0..MAX_REVERT_ATTEMPTS {
            match rename(resolved, &self.name, &resolved.name, RenameFlags::EXCHANGE) {
                Ok(()) => {}
                // The target was removed in the meantime, so its name is free.
                Err(Errno::NOENT) => {
                    let back = rename(resolved, &self.name, &resolved.name, RenameFlags::NOREPLACE);
                    return back.map_err(|errno| restore_failed(resolved, &self.name, errno));
                }
                Err(errno) => return Err(restore_failed(resolved, &self.name, errno)),
            }

            let out = self.staged_fingerprint()?;
            match placed {
                // The staged object came back, so nobody touched the target since the exchange.
                None if out.identity == self.identity => return resolved.sync_directory(),
                Some(placed) if placed.equals_ignoring_change_time(&out) => {
                    remove_name(resolved, &self.name)?;
                    return resolved.sync_directory();
                }
                // Another process replaced the target. Its object is now the held one, and is
                // newer than the one just put back.
                _ => {
                    placed = Some(staged_fingerprint);
                    staged_fingerprint = out;
                }
            }
        }

        Err(restore_failed(resolved, &self.name, Errno::BUSY))
    }

    /// Fails unless the staging name still has the staged object. A rename does not check that.
    fn require_staged(&self) -> Result<(), HostCallError> {
        if self.staged_fingerprint()?.identity == self.identity {
            Ok(())
        } else {
            Err(replaced_error(&self.resolved))
        }
    }

    /// Returns the state of the object under the staging name.
    fn staged_fingerprint(&self) -> Result<StatFingerprint, HostCallError> {
        let stat = self.resolved.stat_name(&self.name)?;
        stat.map(|stat| StatFingerprint::of(&stat)).ok_or_else(|| changed_error(&self.resolved))
    }
}

impl StagedObject {
    /// Removes the staged object if it is not in place. Returns true if it is certainly gone.
    pub fn undo(mut self) -> bool {
        !self.in_place && self.remove()
    }

    fn remove(&mut self) -> bool {
        let Ok(Some(stat)) = self.resolved.stat_name(&self.name) else { return false };
        if FileIdentity::of(&stat) != self.identity {
            return false;
        }
        let flags = if self.is_directory { AtFlags::REMOVEDIR } else { AtFlags::empty() };
        if let Err(errno) = rustix::fs::unlinkat(&self.resolved.parent, &self.name, flags) {
            tracing::warn!(path = %self.resolved.display_path, %errno, "cannot remove the staged file");
            return false;
        }
        // Stops `drop` from removing it again.
        self.in_place = true;
        true
    }
}

impl Drop for StagedObject {
    fn drop(&mut self) {
        if !self.in_place {
            self.remove();
        }
    }
}

/// Removes the object at `resolved`, which must not be a directory. The object is renamed first
/// and compared with `observed`. If it differs, it is put back.
pub fn remove_if_unchanged(
    resolved: &ResolvedPath,
    staging: &str,
    observed: LastObservation,
) -> Result<(), HostCallError> {
    let name = staging.as_bytes();
    rename(resolved, &resolved.name, name, RenameFlags::NOREPLACE).map_err(
        |errno| match errno {
            Errno::NOENT => changed_error(resolved),
            Errno::EXIST => staging_name_taken_error(resolved),
            _ => resolved.failed("removing", errno),
        },
    )?;

    let displaced = resolved.stat_name(name)?.map(|stat| StatFingerprint::of(&stat));
    let same = match (observed, displaced) {
        (LastObservation::Present(observed), Some(displaced)) => {
            observed.equals_ignoring_change_time(&displaced)
        }
        _ => false,
    };

    if !same {
        match rename(resolved, name, &resolved.name, RenameFlags::NOREPLACE) {
            Ok(()) => {}
            // Another process has created a newer object there, so this one can go.
            Err(Errno::EXIST) => remove_name(resolved, name)?,
            Err(errno) => return Err(restore_failed(resolved, name, errno)),
        }
        resolved.sync_directory()?;
        return Err(changed_error(resolved));
    }

    remove_name(resolved, name)?;
    resolved.sync_directory()
}

pub fn remove_name(resolved: &ResolvedPath, name: &[u8]) -> Result<(), HostCallError> {
    rustix::fs::unlinkat(&resolved.parent, name, AtFlags::empty()).map_err(|errno| {
        let doing = format!("removing `{}` next to", host_access::text::escape_bytes(name));
        resolved.failed(&doing, errno)
    })
}

/// Renames an entry within the directory of `resolved`. If the file system does not support
/// `NOREPLACE`, the target is checked first.
pub fn rename(
    resolved: &ResolvedPath,
    from: &[u8],
    to: &[u8],
    flags: RenameFlags,
) -> Result<(), Errno> {
    let rename =
        |flags| rustix::fs::renameat_with(&resolved.parent, from, &resolved.parent, to, flags);
    match rename(flags) {
        Err(errno) if flags == RenameFlags::NOREPLACE && is_unsupported(errno) => {
            match rustix::fs::statat(&resolved.parent, to, AtFlags::SYMLINK_NOFOLLOW) {
                Ok(_) => Err(Errno::EXIST),
                Err(Errno::NOENT) => rename(RenameFlags::empty()),
                Err(errno) => Err(errno),
            }
        }
        renamed => renamed,
    }
}

/// Returns true if the file system does not support `NOREPLACE` and `EXCHANGE`.
fn is_unsupported(errno: Errno) -> bool {
    matches!(errno, Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP)
}

/// Returns the error for a staging name that is already in use.
pub fn staging_name_taken_error(resolved: &ResolvedPath) -> HostCallError {
    HostCallError::Busy(format!(
        "a staged file for `{}` already exists: commit or drop it first",
        resolved.display_path
    ))
}

pub fn changed_error(resolved: &ResolvedPath) -> HostCallError {
    HostCallError::Changed(format!("`{}` was changed since it was observed", resolved.display_path))
}

fn replaced_error(resolved: &ResolvedPath) -> HostCallError {
    let path = &resolved.display_path;
    HostCallError::Changed(format!("another process replaced the staged file next to `{path}`"))
}

fn appeared_error(resolved: &ResolvedPath) -> HostCallError {
    HostCallError::Changed(format!("`{}` was created since it was observed", resolved.display_path))
}

/// Returns the error for an object of another process that could not be put back. The object is
/// intact, but still has the staging name.
fn restore_failed(resolved: &ResolvedPath, name: &[u8], errno: Errno) -> HostCallError {
    let name = host_access::text::escape_bytes(name);
    let doing = format!("restoring the file of another process, which is now named `{name}`, to");
    match resolved.failed(&doing, errno) {
        HostCallError::AlreadyExists | HostCallError::NotFound => {
            HostCallError::Other(format!("{doing} `{}` failed", resolved.display_path))
        }
        error => error,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    const STAGING: &str = ".staged";

    fn resolved(directory: &Path) -> ResolvedPath {
        let parent =
            rustix::fs::open(directory, OFlags::PATH | OFlags::DIRECTORY, Mode::empty()).unwrap();
        ResolvedPath { parent: parent.into(), name: b"f".to_vec(), display_path: "/f".into() }
    }

    fn fingerprint(directory: &Path, name: &str) -> StatFingerprint {
        StatFingerprint::of(&rustix::fs::lstat(directory.join(name)).unwrap())
    }

    /// Creates a staged file with the content `ours`.
    fn staged(directory: &Path) -> StagedObject {
        fs::write(directory.join(STAGING), "ours").unwrap();
        StagedObject::new(
            resolved(directory),
            STAGING,
            &rustix::fs::lstat(directory.join(STAGING)).unwrap(),
        )
        .unwrap()
    }

    /// Returns the names and contents of all files in the directory.
    fn content(directory: &Path) -> Vec<(String, String)> {
        let mut all: Vec<_> = fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap())
            .map(|entry| {
                (
                    entry.file_name().into_string().unwrap(),
                    fs::read_to_string(entry.path()).unwrap(),
                )
            })
            .collect();
        all.sort();
        all
    }

    fn only(text: &str) -> Vec<(String, String)> {
        vec![("f".to_owned(), text.to_owned())]
    }

    #[test]
    fn exchange_restores_foreign_file() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        fs::write(directory.join("f"), "old").unwrap();
        let old = fingerprint(directory, "f");
        // Another process replaces the file between the observation and the exchange.
        fs::write(directory.join("g"), "theirs").unwrap();
        fs::rename(directory.join("g"), directory.join("f")).unwrap();
        let mut staging = staged(directory);
        assert!(matches!(staging.exchange(old), Err(HostCallError::Changed(_))));
        drop(staging);
        assert_eq!(content(directory), only("theirs"));
    }

    #[test]
    fn other_object_with_staging_name_is_not_put_in_place() {
        for has_target in [false, true] {
            let directory = tempfile::tempdir().unwrap();
            let directory = directory.path();
            let mut observed = LastObservation::Absent;
            if has_target {
                fs::write(directory.join("f"), "old").unwrap();
                observed = LastObservation::Present(fingerprint(directory, "f"));
            }
            let mut staging = staged(directory);
            fs::remove_file(directory.join(STAGING)).unwrap();
            std::os::unix::fs::symlink("/", directory.join(STAGING)).unwrap();

            assert!(matches!(staging.replace(observed), Err(HostCallError::Changed(_))));
            assert!(!directory.join("f").is_symlink());
        }
    }

    #[test]
    fn put_back_keeps_newest_file() {
        for (now, expected) in [(Some("newer"), "newer"), (None, "theirs")] {
            let directory = tempfile::tempdir().unwrap();
            let directory = directory.path();
            fs::write(directory.join("f"), "theirs").unwrap();
            let staging = staged(directory);
            rename(&staging.resolved, STAGING.as_bytes(), b"f", RenameFlags::EXCHANGE).unwrap();
            // The staged file is replaced or removed before the exchange is undone.
            fs::remove_file(directory.join("f")).unwrap();
            now.inspect(|text| fs::write(directory.join("f"), text).unwrap());
            staging.revert_exchange(staging.staged_fingerprint().unwrap()).unwrap();
            drop(staging);
            assert_eq!(content(directory), only(expected));
        }
    }

    #[test]
    fn take_out_restores_changed_file() {
        let directory = tempfile::tempdir().unwrap();
        let directory = directory.path();
        fs::write(directory.join("f"), "old").unwrap();
        let old = LastObservation::Present(fingerprint(directory, "f"));
        fs::write(directory.join("f"), "theirs").unwrap();
        assert!(matches!(
            remove_if_unchanged(&resolved(directory), STAGING, old),
            Err(HostCallError::Changed(_))
        ));
        assert_eq!(content(directory), only("theirs"));
        remove_if_unchanged(
            &resolved(directory),
            STAGING,
            LastObservation::Present(fingerprint(directory, "f")),
        )
        .unwrap();
        assert!(content(directory).is_empty());
    }
}
