//! Marks of the files that hold a secret.
//!
//! A mark names an entry of a directory, so it holds under every path of that directory. The file
//! itself also has a [label](Label), which stays with it when somebody renames it.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{OnceLock, PoisonError, RwLock, RwLockReadGuard};
use std::{fmt, io};

use host_access::text::escape_bytes;
use host_access::{SecretLimit, is_beneath, join, split};
use runtime_machine::mounts::path_of;
use rustix::fs::{AtFlags, FileType, Mode, OFlags, Stat};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::identity::FileIdentity;
use super::resolve::{PathTarget, open_directory};
use super::root::Root;
use super::staging::STAGING_PREFIX;
use crate::files::labels::Label;
use crate::files::resolved_path::ResolvedPath;

/// Files in which programs of the system keep passwords or their hashes, by directory and name.
const PASSWORD_FILES: [(&[u8], &[u8]); 8] = [
    (b"/root/.docker/", b"config.json"),
    (b"/run/containers/0/", b"auth.json"),
    (b"/etc/", b"shadow"),
    (b"/etc/", b"shadow-"),
    (b"/etc/", b"gshadow"),
    (b"/etc/", b"gshadow-"),
    (b"/var/cache/debconf/", b"passwords.dat"),
    (b"/var/cache/debconf/", b"passwords.dat-old"),
];

/// Mark of a file that holds a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretFile {
    /// Path under which the secret was written.
    pub path: Vec<u8>,
    /// Widest mode that policy allowed for the secret. `None` if it is no secret of the node.
    pub widest_mode: Option<u32>,
    /// Names of the secrets of the node that the file holds. An undo asks the policy about them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub secrets: Vec<String>,
    /// The manifest that has written the secret. `None` if the file is only declared, or if version 0.3.0 has written it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manifest: Option<String>,
    /// The foreign module whose own secret this is. `None` once another type has written or declared a secret there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub foreign_module: Option<String>,
}

/// Function that stores all marks durably.
pub type SaveSecretFiles = Box<dyn Fn(&[SecretFile]) -> io::Result<()> + Send + Sync>;

/// Function that returns the limit of the policy for a secret, by its name, in the file at a path.
pub type LimitOfSecretFile = Box<dyn Fn(&str, &[u8]) -> Option<SecretLimit> + Send + Sync>;

/// All marks of a node.
#[derive(Default)]
pub struct SecretFiles {
    /// Marks by the last name of their path, since most files are looked up by it.
    marks: RwLock<BTreeMap<Vec<u8>, Vec<Mark>>>,
    /// True if an earlier run has saved marks, even if none is left.
    was_saved: AtomicBool,
    save: OnceLock<SaveSecretFiles>,
    policy: OnceLock<LimitOfSecretFile>,
    manifest: OnceLock<String>,
}

struct Mark {
    file: SecretFile,
    state: MarkState,
}

/// A mark stays for the rest of the run, because another resource may still have the old file open.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MarkState {
    Secret,
    Removed,
    /// This file with plain content has taken its place.
    Replaced(FileIdentity),
}

impl SecretFiles {
    /// Lets marked files get the readers that the policy allows now. A mark has the limit of its own day.
    pub fn set_policy(&self, limit_of: LimitOfSecretFile) {
        let _ = self.policy.set(limit_of);
    }

    pub fn current_limit(&self, secret: &str, path: &[u8]) -> Option<SecretLimit> {
        self.policy.get()?(secret, path)
    }

    /// Sets the manifest of this run.
    pub fn set_manifest(&self, name: &str) {
        let _ = self.manifest.set(name.to_owned());
    }

    pub fn manifest(&self) -> Option<&str> {
        self.manifest.get().map(String::as_str)
    }

    /// Returns true if another manifest than that of this run has written a secret to `path`.
    pub fn is_of_other_manifest(&self, path: &[u8]) -> bool {
        let (Some(own), Some((_, name))) = (self.manifest.get(), split(path)) else { return false };
        self.marks().get(name).into_iter().flatten().any(|mark| {
            mark.state == MarkState::Secret
                && mark.file.path == path
                && mark.file.manifest.as_ref().is_some_and(|manifest| manifest != own)
        })
    }

    /// Takes over the marks that an earlier run has saved.
    pub fn load(&self, saved: Vec<SecretFile>) -> io::Result<()> {
        self.was_saved.store(true, Ordering::Relaxed);
        self.add(saved)
    }

    /// Returns true if any run has marked a file. A renamed file keeps its secret after the last mark is gone.
    pub fn has_ever_marked(&self) -> bool {
        self.was_saved.load(Ordering::Relaxed) || !self.marks().is_empty()
    }

    /// Marks files.
    pub fn add(&self, files: impl IntoIterator<Item = SecretFile>) -> io::Result<()> {
        self.update(|marks| {
            for file in files {
                let Some((_, name)) = split(&file.path) else { continue };
                let named = marks.entry(name.to_vec()).or_default();
                // The old content may stay, so only another rule of the policy replaces its limit.
                let old = named
                    .iter()
                    .find(|mark| mark.file.path == file.path && mark.state == MarkState::Secret);
                let manifest = file.manifest.clone().or_else(|| old?.file.manifest.clone());
                // Only a write can give the file of another type to a module.
                let is_declared_again = file.manifest.is_none()
                    && old.is_some_and(|old| old.file.foreign_module != file.foreign_module);
                let foreign_module =
                    if is_declared_again { None } else { file.foreign_module.clone() };
                let old = if file.widest_mode.is_none() { old } else { None };
                let file = SecretFile {
                    manifest,
                    foreign_module,
                    ..old.map_or(file, |old| old.file.clone())
                };
                named.retain(|mark| mark.file.path != file.path);
                named.push(Mark { file, state: MarkState::Secret });
            }
        })
    }

    /// Saves the marks through `save` from now on. `saved` are those that it has stored last.
    pub fn save_with(&self, saved: &[SecretFile], save: SaveSecretFiles) -> io::Result<()> {
        let save = self.save.get_or_init(|| save);
        let current = marks_to_save(&self.marks());
        if current == saved { Ok(()) } else { save(&current) }
    }

    fn marks(&self) -> RwLockReadGuard<'_, BTreeMap<Vec<u8>, Vec<Mark>>> {
        self.marks.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, change: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<Mark>>)) -> io::Result<()> {
        let mut marks = self.marks.write().unwrap_or_else(PoisonError::into_inner);
        let before = marks_to_save(&marks);
        change(&mut marks);
        let after = marks_to_save(&marks);
        if before != after { self.save.get().map_or(Ok(()), |save| save(&after)) } else { Ok(()) }
    }

    /// Gives each marked file that no run has written what a write would give it: the label, and a mark on its real path.
    pub fn label_found(&self, root: &Root) -> io::Result<()> {
        let marks = marks_to_save(&self.marks());
        let behind_links = marks.into_iter().filter_map(|mark| {
            let (directory, name) = split(&mark.path)?;
            let PathTarget::Opened { fd, path } = open_directory(root, directory).ok()? else {
                return None;
            };
            label_if_missing(&fd, name, &mark)?;
            (path != directory).then(|| SecretFile { path: join(&path, name), ..mark.clone() })
        });
        self.add(behind_links.collect::<Vec<_>>())
    }

    /// Returns the marked paths, also those without a file.
    pub fn paths(&self) -> Vec<Vec<u8>> {
        marks_to_save(&self.marks()).into_iter().map(|file| file.path).collect()
    }

    /// Returns the marked paths and password files at which a regular file exists.
    pub fn existing(&self, root: &Root) -> Vec<PathBuf> {
        let is_file = |stat: Stat| FileType::from_raw_mode(stat.st_mode).is_file();
        let paths = self.paths().into_iter().chain(password_paths());
        let existing = paths.filter(|path| {
            lookup_entry(root, path).and_then(|(_, stat)| stat).is_some_and(is_file)
        });
        existing.map(|path| OsStr::from_bytes(&path).into()).collect()
    }

    /// Returns the mark of the regular file that `stat` describes, and that is at `resolved`.
    pub fn find(&self, root: &Root, resolved: &ResolvedPath, stat: &Stat) -> Option<SecretFile> {
        self.find_marked(root, resolved, stat)
            .or_else(|| password_file(root, resolved, stat))
            .or_else(|| {
                // On a node without secrets, a file that everybody can read is not worth the system
                // calls.
                let may_have_label = stat.st_mode & 0o004 == 0 || self.has_ever_marked();
                let (widest_mode, _) = may_have_label.then(|| read_label(resolved, stat))??;
                Some(SecretFile {
                    widest_mode,
                    ..SecretFile::at(resolved.display_path.clone().into_bytes())
                })
            })
    }

    /// Returns the widest mode of a file whose secret was written under another path. `None` for
    /// any other file.
    pub fn moved_secret_mode(
        &self,
        root: &Root,
        resolved: &ResolvedPath,
        stat: &Stat,
    ) -> Option<u32> {
        let (widest_mode, digest) = read_label(resolved, stat)?;
        let marks = self.marks();
        // A user can rename an open directory back and forth, so only the names show where it was found.
        let is_own = |mark: &Mark| {
            path_digest(&mark.file.path) == digest && mark.has_path(root, &resolved.display_path)
        };
        (!marks.get(&resolved.name).into_iter().flatten().any(is_own))
            .then_some(widest_mode.unwrap_or(0o777))
    }

    fn find_marked(&self, root: &Root, resolved: &ResolvedPath, stat: &Stat) -> Option<SecretFile> {
        let marks = self.marks();
        if marks.is_empty() {
            return None;
        }
        // Any staged file may be about to become a marked one, or may just have been one.
        if resolved.name.starts_with(STAGING_PREFIX.as_bytes()) {
            return Some(SecretFile::at(resolved.name.clone()));
        }

        let identity = FileIdentity::of(stat);
        let is_current = |mark: &&Mark| mark.state != MarkState::Replaced(identity);
        let named = marks
            .get(&resolved.name)
            .into_iter()
            .flatten()
            .filter(|mark| mark.is_at(root, resolved));

        let has_other_names = stat.st_nlink > 1 || resolved.is_mount_point();
        let is_same = |mark: &&Mark| {
            lookup_entry(root, &mark.file.path)
                .and_then(|(_, stat)| stat)
                .is_some_and(|stat| FileIdentity::of(&stat) == identity)
        };
        let linked = has_other_names.then(|| marks.values().flatten().filter(is_same));

        named.chain(linked.into_iter().flatten()).find(is_current).map(|mark| mark.file.clone())
    }

    /// Returns the paths under which secrets were written to the entry at `resolved`. Each link to its directory can give it one.
    pub fn marked_paths(&self, root: &Root, resolved: &ResolvedPath) -> Vec<Vec<u8>> {
        let marks = self.marks();
        let named = marks.get(&resolved.name).into_iter().flatten();
        named.filter(|mark| mark.is_at(root, resolved)).map(|mark| mark.file.path.clone()).collect()
    }

    /// Returns the lasting mark of the entry at `resolved` itself.
    pub fn at(&self, root: &Root, resolved: &ResolvedPath) -> Option<SecretFile> {
        let marks = self.marks();
        let is_own = |mark: &&Mark| mark.state == MarkState::Secret && mark.is_at(root, resolved);
        marks.get(&resolved.name)?.iter().find(is_own).map(|mark| mark.file.clone())
    }

    /// Removes the mark at `resolved`, after the file was removed or `plain` has taken its place.
    pub fn unmark(&self, root: &Root, resolved: &ResolvedPath, plain: Option<&Stat>) {
        let state =
            plain.map_or(MarkState::Removed, |stat| MarkState::Replaced(FileIdentity::of(stat)));
        self.set_state(state, |mark| {
            split(&mark.file.path).is_some_and(|(_, name)| name == resolved.name)
                && mark.is_at(root, resolved)
        });
    }

    /// Removes the marks beneath a directory, after it was removed.
    pub fn unmark_beneath(&self, directory: &[u8]) {
        self.set_state(MarkState::Removed, |mark| is_beneath(&mark.file.path, directory));
    }

    fn set_state(&self, state: MarkState, is_selected: impl Fn(&Mark) -> bool) {
        if !self.marks().values().flatten().any(&is_selected) {
            return;
        }
        let saved = self.update(|marks| {
            marks
                .values_mut()
                .flatten()
                .filter(|mark| is_selected(mark))
                .for_each(|mark| mark.state = state)
        });
        if let Err(error) = saved {
            tracing::warn!(%error, "a file no longer holds a secret, but later runs still hide its content");
        }
    }
}

impl Mark {
    /// Returns true if the escaped `path` is that of the mark, perhaps through other links.
    fn has_path(&self, root: &Root, path: &str) -> bool {
        let real_directory =
            |path: &[u8]| Some(open_directory(root, split(path)?.0).ok()?.path().to_vec());
        escape_bytes(&self.file.path) == path
            || real_directory(&self.file.path)
                .is_some_and(|own| Some(own) == real_directory(path.as_bytes()))
    }

    fn is_at(&self, root: &Root, resolved: &ResolvedPath) -> bool {
        lookup_entry(root, &self.file.path)
            .is_some_and(|(directory, _)| FileIdentity::of_fd(&resolved.parent) == Ok(directory))
    }
}

impl fmt::Debug for SecretFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretFiles").finish_non_exhaustive()
    }
}

impl SecretFile {
    /// Returns the mark of a file that has no secret of the node.
    pub fn at(path: Vec<u8>) -> Self {
        Self::limited(path, None)
    }

    /// Returns the mark of a file that a resource with this limit writes.
    pub fn limited(path: Vec<u8>, limit: Option<&SecretLimit>) -> Self {
        let secrets = limit.iter().flat_map(|limit| limit.paths.keys().cloned()).collect();
        Self {
            path,
            widest_mode: limit.map(|limit| limit.mode),
            secrets,
            manifest: None,
            foreign_module: None,
        }
    }

    /// Returns the value of the file's label.
    pub fn label(&self) -> String {
        format!(
            "{}:{}",
            self.widest_mode.map(|mode| format!("{mode:o}")).unwrap_or_default(),
            path_digest(&self.path)
        )
    }
}

/// Returns `None` unless the entry is a regular file without a label.
fn label_if_missing(directory: &OwnedFd, name: &[u8], mark: &SecretFile) -> Option<()> {
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let handle = rustix::fs::openat(directory, name, flags, Mode::empty()).ok()?;
    let is_file = FileType::from_raw_mode(rustix::fs::fstat(&handle).ok()?.st_mode).is_file();
    if !is_file || Label::Secret.read(handle.as_fd()).is_some() {
        return None;
    }

    let flags = OFlags::RDONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = rustix::fs::open(path_of(&handle), flags, Mode::empty()).ok()?;
    Label::Secret.set(file.as_fd(), mark.label().as_bytes());
    Some(())
}

fn path_digest(path: &[u8]) -> String {
    hex::encode(&Sha256::digest(path)[..8])
}

/// Returns the widest mode and the digest of the path in the label of the file that `stat` describes.
fn read_label(resolved: &ResolvedPath, stat: &Stat) -> Option<(Option<u32>, String)> {
    let handle = match resolved.handle() {
        Ok(Some((handle, now))) if FileIdentity::of(&now) == FileIdentity::of(stat) => handle,
        // A user who has swapped the file may be hiding a moved secret.
        _ => return Some((Some(0o600), String::new())),
    };

    let value = String::from_utf8(Label::Secret.read(handle.as_fd())?).unwrap_or_default();
    let (mode, digest) = value.split_once(':').unwrap_or((&value, ""));
    Some((u32::from_str_radix(mode, 8).ok(), digest.to_owned()))
}

/// Returns the marks that later runs need, sorted by path.
fn marks_to_save(marks: &BTreeMap<Vec<u8>, Vec<Mark>>) -> Vec<SecretFile> {
    let marks = marks.values().flatten().filter(|mark| mark.state == MarkState::Secret);
    let mut files: Vec<SecretFile> = marks.map(|mark| mark.file.clone()).collect();
    files.sort_by(|left, right| left.path.cmp(&right.path));
    files
}

fn password_paths() -> impl Iterator<Item = Vec<u8>> {
    PASSWORD_FILES.into_iter().map(|(directory, name)| [directory, name].concat())
}

pub fn is_password_file(path: &Path) -> bool {
    password_paths().any(|known| known == path.as_os_str().as_bytes())
}

fn password_file(root: &Root, resolved: &ResolvedPath, stat: &Stat) -> Option<SecretFile> {
    let has_other_names =
        || stat.st_nlink > 1 || (stat.st_mode & 0o004 == 0 && resolved.is_mount_point());
    if PASSWORD_FILES.iter().all(|(_, name)| *name != resolved.name) && !has_other_names() {
        return None;
    }
    let is_same = |path: &Vec<u8>| {
        lookup_entry(root, path)
            .and_then(|(_, stat)| stat)
            .is_some_and(|found| FileIdentity::of(&found) == FileIdentity::of(stat))
    };
    password_paths().find(is_same).map(SecretFile::at)
}

/// Returns the directory of `path`, and the object at `path` if there is one.
fn lookup_entry(root: &Root, path: &[u8]) -> Option<(FileIdentity, Option<Stat>)> {
    let (directory, name) = split(path)?;
    let PathTarget::Opened { fd, .. } = open_directory(root, directory).ok()? else { return None };
    Some((
        FileIdentity::of_fd(&fd).ok()?,
        rustix::fs::statat(&fd, name, AtFlags::SYMLINK_NOFOLLOW).ok(),
    ))
}
