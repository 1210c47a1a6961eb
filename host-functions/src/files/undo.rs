//! Reads and restores the state of a file, directory or link, for an [undo](crate::undo).

use std::fs::File;
use std::io::{self, Read, Seek as _};
use std::path::Path;
use std::sync::Arc;

use host_access::text::escape_bytes;
use host_access::{Attributes, join, split};
use rustix::fd::AsFd as _;
use rustix::fs::{AtFlags, Dir, FileType, Gid, Mode, OFlags, Stat, Uid};
use rustix::io::Errno;

use super::attributes::set_attributes_on_fd;
use super::extended::ExtendedAttributes;
use super::labels::Label;
use super::observe::open_file;
use super::resolved_path::ResolvedPath;
use super::secret_files::has_private_key;
use super::{MAX_READ_BYTES, diff};
use crate::context::HostContext;
use crate::error::HostCallError;
use crate::tree::protected::ObjectImpact;
use crate::tree::resolve::{PathTarget, open_directory};
use crate::undo::{Extent, ObjectName, ObjectState, PathKind, PathState, TextOrBytes};

/// Name under which an undo stages objects. It makes one step at a time, and a later one removes
/// what a crash has left.
const STAGING_NAME: &str = ".runtime-undo";

impl HostContext {
    /// Returns the open directory of a recorded path, or `None` if it is missing. Fails if a link
    /// leads there now.
    fn resolve_recorded(&self, path: &[u8]) -> Result<Option<ResolvedPath>, HostCallError> {
        let (directory, name) =
            split(path).ok_or_else(|| HostCallError::invalid("`/` has no record"))?;
        match open_directory(self.node().root(), directory)? {
            PathTarget::Opened { fd, path: real } if real == directory => Ok(Some(ResolvedPath {
                parent: Arc::new(fd),
                name: name.to_vec(),
                display_path: escape_bytes(path),
            })),
            PathTarget::Opened { .. } => Err(HostCallError::UnsafePath(format!(
                "a link leads to `{}` now",
                escape_bytes(path)
            ))),
            PathTarget::Missing { .. } | PathTarget::NotDirectory { .. } => Ok(None),
        }
    }

    /// Returns the state of the object at `path`. With `stores`, it has all that restoring the
    /// object needs.
    pub(crate) fn path_state(
        &self,
        path: &[u8],
        extent: Extent,
        stores: bool,
    ) -> Result<ObjectState, HostCallError> {
        let Some(resolved) = self.resolve_recorded(path)? else { return Ok(ObjectState::Absent) };
        let Some((handle, stat)) = resolved.handle()? else { return Ok(ObjectState::Absent) };
        let file_type = FileType::from_raw_mode(stat.st_mode);
        let has_extended = matches!(file_type, FileType::RegularFile | FileType::Directory);
        let extended = if has_extended {
            ExtendedAttributes::of(&resolved, handle.as_fd())?
        } else {
            ExtendedAttributes::default()
        };
        // Whoever gets such a file may change it, so its rights return only with its content.
        let has_capabilities =
            stores && (stat.st_mode & 0o6000 != 0 || extended.has_capabilities());
        let kind = match file_type {
            FileType::RegularFile if extent == Extent::Attributes && !has_capabilities => {
                PathKind::File(None)
            }
            FileType::RegularFile => {
                let digest =
                    self.node().recorder().digest(&open_existing_file(&resolved, &stat)?, stores);
                PathKind::File(Some(digest.map_err(|error| failed(&resolved, "reading", &error))?))
            }
            FileType::Directory => PathKind::Directory,
            FileType::Symlink => {
                let target = rustix::fs::readlinkat(&handle, "", Vec::new())
                    .map_err(|errno| resolved.failed("reading", errno))?;
                PathKind::Symlink(TextOrBytes(target.into_bytes()))
            }
            _ => PathKind::Special,
        };
        let secret = file_type
            .is_file()
            .then(|| self.node().secret_files().find(self.node().root(), &resolved, &stat))
            .flatten();
        let mut extended: Vec<_> = extended
            .0
            .into_iter()
            .map(|(name, value)| (TextOrBytes(name), TextOrBytes(value)))
            .collect();
        extended.sort();
        let (owner, group, mode) = (stat.st_uid, stat.st_gid, stat.st_mode & 0o7777);
        Ok(ObjectState::Path(Box::new(PathState {
            kind,
            owner,
            group,
            mode,
            identity: identity(&stat),
            extended,
            secret,
        })))
    }

    /// Returns the names in the directory at `path`, or `None` if there is no directory.
    pub(crate) fn entry_names(&self, path: &[u8]) -> Option<Vec<Vec<u8>>> {
        let resolved = self.resolve_recorded(path).ok()??;
        let entries = Dir::new(open_subdirectory(&resolved, &resolved.name).ok()?).ok()?;
        let names = entries.filter_map(|entry| Some(entry.ok()?.file_name().to_bytes().to_vec()));
        Some(
            names
                .filter(|name| {
                    !matches!(name.as_slice(), b"." | b"..") && name != STAGING_NAME.as_bytes()
                })
                .collect(),
        )
    }

    /// Returns the device of the nearest directory above `path` that exists.
    pub(crate) fn device_above(&self, path: &[u8]) -> Option<u64> {
        let mut paths = std::iter::successors(Some(path), |path| Some(split(path)?.0));
        paths.find_map(|path| {
            Some(rustix::fs::fstat(&self.resolve_recorded(path).ok()??.parent).ok()?.st_dev)
        })
    }

    /// Returns the real paths of the object at `path` and all beneath it, each directory before its
    /// contents.
    pub(crate) fn tree_paths(&self, path: &[u8]) -> Result<Vec<Vec<u8>>, HostCallError> {
        let real = split(path).and_then(|(directory, name)| {
            Some(join(&self.node().real_directory(directory)?, name))
        });
        let (mut found, mut next) = (Vec::from_iter(real), 0);
        while let Some(path) = found.get(next).cloned() {
            self.check_deadline()?;
            found.extend(
                self.entry_names(&path).into_iter().flatten().map(|name| join(&path, &name)),
            );
            next += 1;
        }
        Ok(found)
    }

    /// Returns the real path of the object that `path` has led to. Fails if a link on the way leads
    /// elsewhere by now.
    fn real_path_of(
        &self,
        path: &[u8],
        resolved: &ResolvedPath,
    ) -> Result<Option<Vec<u8>>, HostCallError> {
        let path = path.strip_suffix(b"/").unwrap_or(path);
        let real = split(path).and_then(|(directory, name)| {
            Some(join(&self.node().real_directory(directory)?, name))
        });
        let Some(real) = real else { return Ok(None) };
        let directory_of = |candidate: &ResolvedPath| {
            rustix::fs::fstat(&candidate.parent).ok().map(|stat| identity(&stat))
        };
        match self
            .resolve_recorded(&real)?
            .is_some_and(|candidate| directory_of(&candidate) == directory_of(resolved))
        {
            true => Ok(Some(real)),
            false => Err(HostCallError::UnsafePath(format!(
                "another process replaced a directory above `{}`",
                resolved.display_path
            ))),
        }
    }

    /// Records the object that `path` has led to.
    pub(super) fn record_resolved(
        &mut self,
        path: &[u8],
        resolved: &ResolvedPath,
        extent: Extent,
    ) -> Result<(), HostCallError> {
        match self.real_path_of(path, resolved)? {
            Some(real) => self.record_object(ObjectName::Path(TextOrBytes(real)), extent).map(drop),
            None => self.record_unreachable(path),
        }
    }

    /// Records the object that `path` has led to and all beneath it, contents first.
    pub(super) fn record_tree(
        &mut self,
        path: &[u8],
        resolved: &ResolvedPath,
    ) -> Result<(), HostCallError> {
        let Some(real) = self.real_path_of(path, resolved)? else {
            return self.record_unreachable(path);
        };
        let found = self.tree_paths(&real)?;
        found.iter().rev().try_for_each(|path| {
            self.check_deadline().and_then(|()| self.record_path(path, Extent::Whole))
        })
    }

    /// Returns the difference from the file at `path` to the `copy` of its old content, if both are
    /// texts without a secret.
    #[expect(
        clippy::disallowed_methods,
        reason = "the copy lies in the program's own state directory"
    )]
    pub(crate) fn restored_text_diff(&self, path: &[u8], copy: &Path) -> Option<String> {
        let text = |file: File| {
            let mut bytes = Vec::new();
            file.take(u64::from(MAX_READ_BYTES) + 1).read_to_end(&mut bytes).ok()?;
            let is_plain =
                !has_private_key(&bytes) && !self.node().known_secrets().occur_in(&bytes);
            Some(bytes).filter(|bytes| is_plain && bytes.len() <= MAX_READ_BYTES as usize)
        };
        let found = self
            .resolve_recorded(path)
            .ok()?
            .and_then(|resolved| Some((resolved.stat().ok()??, resolved)));
        let present = found.map_or(Some(Vec::new()), |(stat, resolved)| {
            text(open_existing_file(&resolved, &stat).ok()?)
        })?;
        diff::diff_texts(&present, &text(File::open(copy).ok()?)?)
    }

    /// Gives the object at `path` this state. `contents` is the directory with the copies of old
    /// contents.
    #[expect(
        clippy::disallowed_methods,
        reason = "the copy lies in the program's own state directory"
    )]
    pub(crate) fn restore_path(
        &self,
        path: &[u8],
        state: &ObjectState,
        contents: &Path,
    ) -> Result<(), HostCallError> {
        let Some(resolved) = self.resolve_recorded(path)? else {
            let missing = || {
                HostCallError::WrongKind(format!(
                    "the directory of `{}` does not exist",
                    escape_bytes(path)
                ))
            };
            return if *state == ObjectState::Absent { Ok(()) } else { Err(missing()) };
        };
        let touch = if state == &ObjectState::Absent {
            ObjectImpact::Displace
        } else {
            ObjectImpact::InPlace
        };
        if self.node().protected().find_path(path, touch).is_some() {
            return Err(HostCallError::PermissionDenied(format!(
                "`{}` belongs to this program now",
                resolved.display_path
            )));
        }
        self.node().packages().file_changed(path);
        let ObjectState::Path(state) = state else {
            remove(&resolved, &resolved.name)?;
            self.clear_secret_mark(&resolved, None);
            return resolved.sync_directory();
        };
        let found = resolved.stat()?;
        match (&state.kind, found) {
            (PathKind::File(Some(digest)), _) => {
                let read = |error| failed(&resolved, "reading the old content of", &error);
                let mut copy = File::open(contents.join(digest)).map_err(read)?;
                if self.node().recorder().digest(&copy, false).map_err(read)? != *digest {
                    return Err(HostCallError::Other(format!(
                        "the copy of the old content of `{}` is damaged",
                        resolved.display_path
                    )));
                }
                copy.rewind().map_err(read)?;
                self.put_file(&resolved, path, state, &mut copy)
            }
            (PathKind::File(None), Some(stat))
                if stat.st_nlink == 1 || identity(&stat) == state.identity =>
            {
                set_metadata(&resolved, &open_existing_file(&resolved, &stat)?, state)
            }
            (PathKind::Directory, _) => {
                if !found.is_some_and(|stat| FileType::from_raw_mode(stat.st_mode).is_dir()) {
                    remove(&resolved, &resolved.name)?;
                    rustix::fs::mkdirat(&resolved.parent, &resolved.name, Mode::RWXU)
                        .map_err(|errno| resolved.failed("creating", errno))?;
                }
                let directory = open_subdirectory(&resolved, &resolved.name)
                    .map_err(|errno| resolved.failed("opening", errno))?;
                set_metadata(&resolved, &directory.into(), state)
                    .and_then(|()| resolved.sync_directory())
            }
            (PathKind::Symlink(TextOrBytes(target)), _) => {
                remove(&resolved, STAGING_NAME.as_bytes())?;
                let (owner, group) =
                    (Some(Uid::from_raw(state.owner)), Some(Gid::from_raw(state.group)));
                rustix::fs::symlinkat(target, &resolved.parent, STAGING_NAME)
                    .and_then(|()| {
                        rustix::fs::chownat(
                            &resolved.parent,
                            STAGING_NAME,
                            owner,
                            group,
                            AtFlags::SYMLINK_NOFOLLOW,
                        )
                    })
                    .map_err(|errno| resolved.failed("creating the link", errno))?;
                commit(&resolved)
            }
            _ => Err(HostCallError::UnsafePath(format!(
                "`{}` is another object now, or has other hard links",
                resolved.display_path
            ))),
        }
    }

    /// Replaces the content of an existing file of the host, and keeps its attributes.
    pub(crate) fn rewrite_file(&self, path: &[u8], content: &[u8]) -> Result<(), HostCallError> {
        let (ObjectState::Path(state), Some(resolved)) =
            (self.path_state(path, Extent::Attributes, true)?, self.resolve_recorded(path)?)
        else {
            return Err(HostCallError::NotFound);
        };
        self.put_file(&resolved, path, &PathState { secret: None, ..*state }, &mut &*content)
    }

    fn put_file(
        &self,
        resolved: &ResolvedPath,
        path: &[u8],
        state: &PathState,
        content: &mut dyn Read,
    ) -> Result<(), HostCallError> {
        // A mounted file cannot be replaced, and the other names of a file that was overwritten
        // need the old content too.
        let is_file = |stat: &Stat| FileType::from_raw_mode(stat.st_mode).is_file();
        let is_shared = resolved
            .stat()?
            .filter(is_file)
            .is_some_and(|stat| stat.st_nlink > 1 && identity(&stat) == state.identity);
        let is_in_place = resolved.is_mount_point() || (is_shared && state.mode & 0o6000 == 0);
        let (name, how) = match is_in_place {
            true => (resolved.name.as_slice(), OFlags::TRUNC),
            false => remove(resolved, STAGING_NAME.as_bytes())
                .map(|()| (STAGING_NAME.as_bytes(), OFlags::CREATE | OFlags::EXCL))?,
        };
        let file = rustix::fs::openat(
            &resolved.parent,
            name,
            how | OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC,
            Mode::RUSR | Mode::WUSR,
        );
        let mut file = File::from(file.map_err(|errno| resolved.failed("writing", errno))?);
        if let Some(secret) = &state.secret {
            let mark = super::SecretFile { path: path.to_vec(), ..secret.clone() };
            Label::Secret.set(file.as_fd(), mark.label().as_bytes());
            self.node()
                .secret_files()
                .add([mark])
                .map_err(|error| failed(resolved, "recording the secret in", &error))?;
        }
        let written =
            io::copy(content, &mut file).map_err(|error| failed(resolved, "writing", &error));
        let placed = written
            .and_then(|_| set_metadata(resolved, &file, state))
            .and_then(|()| if is_in_place { Ok(()) } else { commit(resolved) });
        placed.inspect_err(|_| drop(remove(resolved, STAGING_NAME.as_bytes())))?;
        if state.secret.is_none() {
            self.clear_secret_mark(resolved, rustix::fs::fstat(&file).ok().as_ref());
        }
        Ok(())
    }

    /// Gives a directory or file of this `owner` to root alone, so that a later user with that id
    /// cannot use it.
    pub(crate) fn give_to_root(&mut self, path: &[u8], owner: u32) -> Result<(), HostCallError> {
        let Some(path) = self.node().real_directory(path).filter(|real| real != b"/") else {
            return Ok(());
        };
        let ObjectState::Path(state) = self.path_state(&path, Extent::Attributes, false)? else {
            return Ok(());
        };
        let mode = match state.kind {
            PathKind::Directory if state.owner == owner => 0o700,
            PathKind::File(_) if state.owner == owner => 0o600,
            _ => return Ok(()),
        };
        self.record_path(&path, Extent::Attributes)?;
        let (owner, group) = self.node().run_as();
        self.restore_path(
            &path,
            &ObjectState::Path(Box::new(PathState { owner, group, mode, ..*state })),
            Path::new(""),
        )
    }
}

fn identity(stat: &Stat) -> (u64, u64) {
    (stat.st_dev, stat.st_ino)
}

fn open_existing_file(resolved: &ResolvedPath, stat: &Stat) -> Result<File, HostCallError> {
    let file = open_file(resolved, stat)?;
    file.map(File::from).ok_or_else(|| {
        HostCallError::Busy(format!("another process replaced `{}`", resolved.display_path))
    })
}

fn open_subdirectory(resolved: &ResolvedPath, name: &[u8]) -> Result<rustix::fd::OwnedFd, Errno> {
    rustix::fs::openat(
        &resolved.parent,
        name,
        OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC,
        Mode::empty(),
    )
}

/// Sets owner, extended attributes and mode, in the order in which none undoes another, and syncs
/// the object.
fn set_metadata(
    resolved: &ResolvedPath,
    object: &File,
    state: &PathState,
) -> Result<(), HostCallError> {
    let attributes =
        Attributes { owner: Some(state.owner), group: Some(state.group), mode: Some(state.mode) };
    set_attributes_on_fd(resolved, object.as_fd(), Attributes { mode: None, ..attributes })?;
    ExtendedAttributes(
        state.extended.iter().map(|(name, value)| (name.0.clone(), value.0.clone())).collect(),
    )
    .apply_to(resolved, object.as_fd())?;
    set_attributes_on_fd(resolved, object.as_fd(), attributes)?;
    object.sync_all().map_err(|error| failed(resolved, "syncing", &error))
}

/// Removes the entry `name`, if it is there and no directory with contents.
fn remove(resolved: &ResolvedPath, name: &[u8]) -> Result<(), HostCallError> {
    let removed = match rustix::fs::unlinkat(&resolved.parent, name, AtFlags::empty()) {
        Err(Errno::ISDIR) => rustix::fs::unlinkat(&resolved.parent, name, AtFlags::REMOVEDIR),
        removed => removed,
    };
    match removed {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(errno) => Err(resolved.failed("removing", errno)),
    }
}

/// Puts the staged object in place.
fn commit(resolved: &ResolvedPath) -> Result<(), HostCallError> {
    if resolved.stat()?.is_some_and(|stat| FileType::from_raw_mode(stat.st_mode).is_dir()) {
        remove(resolved, &resolved.name)?;
    }
    rustix::fs::renameat(&resolved.parent, STAGING_NAME, &resolved.parent, &resolved.name)
        .map_err(|errno| resolved.failed("replacing", errno))?;
    resolved.sync_directory()
}

fn failed(resolved: &ResolvedPath, doing: &str, error: &io::Error) -> HostCallError {
    resolved.failed(doing, Errno::from_io_error(error).unwrap_or(Errno::IO))
}
