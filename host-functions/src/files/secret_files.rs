//! Files that hold a secret. Their content stays hidden from other resources, in later runs too.
//!
//! A file is marked before a secret is written to it, and loses the mark when the host removes it or replaces its whole
//! content with a plain one. A mark names an entry of a directory, so it holds under every path of that directory.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::sync::{OnceLock, PoisonError, RwLock};
use std::{fmt, io};

use rustix::fs::{AtFlags, FileType, Stat, StatxAttributes};
use serde::{Deserialize, Serialize};

use super::Content;
use super::resolved_path::ResolvedPath;
use crate::access::{AccessRequest, AssetName, NodePath, Rule, is_beneath, split};
use crate::context::HostContext;
use crate::error::CallError;
use crate::tree::identity::Identity;
use crate::tree::resolve::{Target, open_directory};
use crate::tree::root::Root;
use crate::tree::staging::STAGING_PREFIX;

/// Mark of a file that holds a secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SecretFile {
    /// Path under which the secret was written.
    pub path: Vec<u8>,
    /// Widest mode that policy allowed for the secret.
    pub widest_mode: Option<u32>,
}

/// Function that stores all marks durably.
pub type SaveSecretFiles = Box<dyn Fn(&[SecretFile]) -> io::Result<()> + Send + Sync>;

/// All marks of a node.
#[derive(Default)]
pub struct SecretFiles {
    /// Marks by the last name of their path, since most files are looked up by it.
    marks: RwLock<BTreeMap<Vec<u8>, Vec<Mark>>>,
    save: OnceLock<SaveSecretFiles>,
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
    Replaced(Identity),
}

impl SecretFiles {
    /// Marks files.
    ///
    /// # Errors
    /// If the marks have changed and cannot be saved.
    pub fn add(&self, files: impl IntoIterator<Item = SecretFile>) -> io::Result<()> {
        self.update(|marks| {
            for file in files {
                let Some((_, name)) = split(&file.path) else { continue };
                let named = marks.entry(name.to_vec()).or_default();
                named.retain(|mark| mark.file.path != file.path);
                named.push(Mark { file, state: MarkState::Secret });
            }
        })
    }

    /// Saves the marks through `save` from now on. `saved` are those that it has stored last.
    ///
    /// # Errors
    /// If the marks differ from `saved` and cannot be saved.
    pub fn save_with(&self, saved: &[SecretFile], save: SaveSecretFiles) -> io::Result<()> {
        let (save, current) =
            (self.save.get_or_init(|| save), current(&self.marks.read().unwrap_or_else(PoisonError::into_inner)));
        if current == saved { Ok(()) } else { save(&current) }
    }

    fn update(&self, change: impl FnOnce(&mut BTreeMap<Vec<u8>, Vec<Mark>>)) -> io::Result<()> {
        let mut marks = self.marks.write().unwrap_or_else(PoisonError::into_inner);
        let before = current(&marks);
        change(&mut marks);
        let after = current(&marks);
        self.save.get().filter(|_| before != after).map_or(Ok(()), |save| save(&after))
    }

    /// Returns the marked paths at which a regular file exists.
    pub(crate) fn existing(&self, root: &Root) -> Vec<PathBuf> {
        let files = current(&self.marks.read().unwrap_or_else(PoisonError::into_inner));
        let is_file = |stat: Stat| FileType::from_raw_mode(stat.st_mode).is_file();
        let existing = files.iter().filter(|file| entry(root, &file.path).and_then(|(_, stat)| stat).is_some_and(is_file));
        existing.map(|file| OsStr::from_bytes(&file.path).into()).collect()
    }

    /// Returns the mark of the regular file that `stat` describes, and that is at `resolved`.
    pub(crate) fn find(&self, root: &Root, resolved: &ResolvedPath, stat: &Stat) -> Option<SecretFile> {
        let marks = self.marks.read().unwrap_or_else(PoisonError::into_inner);
        if marks.is_empty() {
            return None;
        }
        // Any staged file may be about to become a marked one, or may just have been one.
        if resolved.name.starts_with(STAGING_PREFIX.as_bytes()) {
            return Some(SecretFile { path: resolved.name.clone(), widest_mode: None });
        }
        let identity = Identity::of(stat);
        let is_current = |mark: &&Mark| mark.state != MarkState::Replaced(identity);
        let named = marks.get(&resolved.name).into_iter().flatten().filter(|mark| mark.is_at(root, resolved));
        let has_other_names = stat.st_nlink > 1 || resolved.has(&resolved.name, StatxAttributes::MOUNT_ROOT);
        let is_same = |mark: &&Mark| {
            entry(root, &mark.file.path).and_then(|(_, stat)| stat).is_some_and(|stat| Identity::of(&stat) == identity)
        };
        let linked = has_other_names.then(|| marks.values().flatten().filter(is_same));
        named.chain(linked.into_iter().flatten()).find(is_current).map(|mark| mark.file.clone())
    }
}

impl Mark {
    fn is_at(&self, root: &Root, resolved: &ResolvedPath) -> bool {
        entry(root, &self.file.path).is_some_and(|(directory, _)| Identity::of_fd(&resolved.parent) == Ok(directory))
    }
}

impl fmt::Debug for SecretFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretFiles").finish_non_exhaustive()
    }
}

/// Returns the marks that later runs need, sorted by path.
fn current(marks: &BTreeMap<Vec<u8>, Vec<Mark>>) -> Vec<SecretFile> {
    let marks = marks.values().flatten().filter(|mark| mark.state == MarkState::Secret);
    let mut files: Vec<SecretFile> = marks.map(|mark| mark.file.clone()).collect();
    files.sort_by(|left, right| left.path.cmp(&right.path));
    files
}

/// Returns the directory of `path`, and the object at `path` if there is one.
fn entry(root: &Root, path: &[u8]) -> Option<(Identity, Option<Stat>)> {
    let (directory, name) = split(path)?;
    let Target::Opened { fd, .. } = open_directory(root, directory).ok()? else { return None };
    Some((Identity::of_fd(&fd).ok()?, rustix::fs::statat(&fd, name, AtFlags::SYMLINK_NOFOLLOW).ok()))
}

impl HostContext {
    /// Returns the mark of the object at `resolved`, if it is a file that holds a secret. No trace is kept then.
    pub(crate) fn secret_file(&mut self, resolved: &ResolvedPath, stat: &Stat) -> Option<SecretFile> {
        if !FileType::from_raw_mode(stat.st_mode).is_file() {
            return None;
        }
        let file = self.node().secret_files().find(self.node().root(), resolved, stat)?;
        self.spoil_trace();
        Some(file)
    }

    /// Returns true if the resource may read the secret that was written to `path`.
    pub(crate) fn may_read_secret(&self, path: &[u8]) -> bool {
        self.permissions().reads_secret_files
            || self.permissions().grant.files.secrets.iter().any(|pattern| pattern.matches(path))
    }

    /// Fails if the file holds a secret that the module may not read.
    pub(super) fn allow_reading(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        stat: &Stat,
    ) -> Result<(), CallError> {
        let Some(SecretFile { path, .. }) = self.secret_file(resolved, stat) else { return Ok(()) };
        if !self.may_read_secret(&path) {
            return Err(self.deny(request, Rule::SecretFile { path }));
        }
        self.has_read_secret = true;
        Ok(())
    }

    /// Fails if the file holds a secret that stays in it, and the module may not give it this mode or another owner.
    pub(super) fn allow_exposing(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        stat: &Stat,
        mode: Option<u32>,
    ) -> Result<(), CallError> {
        let Some(SecretFile { path, widest_mode }) = self.secret_file(resolved, stat) else { return Ok(()) };
        let permissions = self.permissions();
        if !permissions.grant.builtin && !permissions.conceals_content() && !self.may_read_secret(&path) {
            return Err(self.deny(request, Rule::SecretFile { path }));
        }
        match widest_mode.zip(mode) {
            Some((widest, mode)) if mode & 0o777 & !widest & !stat.st_mode != 0 => {
                Err(self.deny(request, Rule::SecretMode { widest }))
            }
            _ => Ok(()),
        }
    }

    /// Returns true if `content` is a secret, or if the guest may have made it from one.
    pub(super) fn is_secret(&self, content: &Content) -> bool {
        match content {
            Content::Asset(asset) => matches!(asset, AssetName::Secret(_)),
            Content::Inline(_) => self.has_read_secret,
        }
    }

    /// Marks `path` if `content` is a secret. Call it before the first byte is written.
    pub(super) fn mark_if_secret(
        &mut self,
        path: &NodePath,
        resolved: &ResolvedPath,
        content: &Content,
    ) -> Result<(), CallError> {
        if !self.is_secret(content) {
            return Ok(());
        }
        // An edit keeps the mark, with its limit.
        if matches!(content, Content::Inline(_)) && self.is_marked(resolved) {
            return Ok(());
        }
        let file = SecretFile { path: path.as_bytes().to_vec(), widest_mode: self.permissions().widest_mode };
        self.node()
            .secret_files()
            .add([file])
            .map_err(|error| CallError::Other(format!("recording that `{path}` holds a secret: {error}")))
    }

    /// Returns true if a lasting mark names the entry at `resolved` itself.
    fn is_marked(&self, resolved: &ResolvedPath) -> bool {
        let marks = self.node().secret_files().marks.read().unwrap_or_else(PoisonError::into_inner);
        let is_own = |mark: &Mark| mark.state == MarkState::Secret && mark.is_at(self.node().root(), resolved);
        marks.get(&resolved.name).is_some_and(|named| named.iter().any(is_own))
    }

    /// Removes the mark at `resolved`, after the file was removed or `plain` has taken its place.
    pub(super) fn unmark(&self, resolved: &ResolvedPath, plain: Option<&Stat>) {
        let state = plain.map_or(MarkState::Removed, |stat| MarkState::Replaced(Identity::of(stat)));
        self.set_marks(state, |mark| {
            split(&mark.file.path).is_some_and(|(_, name)| name == resolved.name) && mark.is_at(self.node().root(), resolved)
        });
    }

    /// Removes the marks beneath a directory, after it was removed.
    pub(super) fn unmark_beneath(&self, directory: &NodePath) {
        self.set_marks(MarkState::Removed, |mark| is_beneath(&mark.file.path, directory.as_bytes()));
    }

    fn set_marks(&self, state: MarkState, is_selected: impl Fn(&Mark) -> bool) {
        let files = self.node().secret_files();
        if !files.marks.read().unwrap_or_else(PoisonError::into_inner).values().flatten().any(&is_selected) {
            return;
        }
        let saved = files
            .update(|marks| marks.values_mut().flatten().filter(|mark| is_selected(mark)).for_each(|mark| mark.state = state));
        if let Err(error) = saved {
            tracing::warn!(%error, "a file no longer holds a secret, but later runs still hide its content");
        }
    }
}
