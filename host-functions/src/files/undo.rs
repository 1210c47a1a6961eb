//! Reads the state of a file, directory or link, for an [undo](crate::undo).

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use host_access::text::escape_bytes;
use host_access::{NodePath, join, split};
use host_base::error::HostCallError;
use host_base::files::extended::ExtendedAttributes;
use host_base::files::labels::Label;
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::access_list;
use host_base::tree::identity::birth_time;
use host_base::tree::resolve::{PathTarget, entries, open_directory};
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::{FileType, Mode, OFlags, Stat};
use rustix::io::Errno;

use super::observe::open_file;
use super::restore::STAGING_NAME;
use super::secret_files::has_private_key;
use super::{MAX_READ_BYTES, SecretFile, diff};
use crate::shared::context::HostContext;
use crate::undo::{Extent, ObjectName, ObjectState, ParentState, PathKind, PathState, TextOrBytes};

/// Maximum memory for the paths of a tree that a foreign module changes, in bytes.
const MAX_FOREIGN_TREE_BYTES: usize = 32 << 20;

/// Maximum size of a file that gets a digest for [`Extent::Digest`], unless it is a program, in bytes. A new owner for a
/// directory of data must not read all of it.
const MAX_COMPARED_BYTES: i64 = 1 << 20;

impl HostContext {
    /// Returns the open directory of a recorded path, or `None` if it is missing. Fails if a link
    /// leads there now.
    pub(super) fn resolve_recorded(
        &self,
        path: &[u8],
    ) -> Result<Option<ResolvedPath>, HostCallError> {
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
        Ok(ObjectState::Path(
            self.state_of_handle(&resolved, (&handle, &stat), extent, stores)?.into(),
        ))
    }

    /// Like [`path_state`](Self::path_state), for an open object.
    pub(super) fn state_of_handle(
        &self,
        resolved: &ResolvedPath,
        (handle, stat): (&OwnedFd, &Stat),
        extent: Extent,
        stores: bool,
    ) -> Result<PathState, HostCallError> {
        let file_type = FileType::from_raw_mode(stat.st_mode);
        let has_extended = matches!(file_type, FileType::RegularFile | FileType::Directory);
        let extended = if has_extended {
            ExtendedAttributes::of(resolved, handle.as_fd())?
        } else {
            ExtendedAttributes::default()
        };
        // Whoever gets such a file may change it, so its rights return only with its content.
        let has_capabilities =
            stores && (stat.st_mode & 0o6000 != 0 || extended.has_capabilities());
        let is_compared = match extent {
            Extent::Attributes => has_capabilities,
            Extent::Digest => {
                has_capabilities || stat.st_size <= MAX_COMPARED_BYTES || stat.st_mode & 0o111 != 0
            }
            Extent::Whole => true,
        };
        let kind = match file_type {
            FileType::RegularFile if !is_compared => PathKind::File(None),
            FileType::RegularFile => {
                let keeps_copy = has_capabilities || (stores && extent == Extent::Whole);
                let digest = self.node().recorder().digest(
                    &open_existing_file(resolved, stat)?,
                    keeps_copy,
                    (&self.permissions().resource, self.foreign_module.as_deref()),
                    self.deadline(),
                );
                PathKind::File(Some(digest.map_err(|error| failed(resolved, "reading", &error))?))
            }
            FileType::Directory => PathKind::Directory,
            FileType::Symlink => {
                let target = rustix::fs::readlinkat(handle, "", Vec::new())
                    .map_err(|errno| resolved.failed("reading", errno))?;
                PathKind::Symlink(TextOrBytes(target.into_bytes()))
            }
            _ => PathKind::Special,
        };
        let secret = file_type
            .is_file()
            .then(|| self.node().secret_files().find(self.node().root(), resolved, stat))
            .flatten();
        // A path is marked before the run writes its secret. Only the label shows that the old content is one too.
        let secret = secret.map(|mark| {
            if extent == Extent::Whole && Label::Secret.read(handle.as_fd()).is_none() {
                SecretFile::at(mark.path)
            } else {
                mark
            }
        });
        let mut extended: Vec<_> = extended
            .0
            .into_iter()
            .map(|(name, value)| (TextOrBytes(name), TextOrBytes(value)))
            .collect();
        extended.sort();
        let owner = stat.st_uid;
        let group = stat.st_gid;
        let mode = stat.st_mode & 0o7777;
        let born = birth_time(handle).unwrap_or_default();
        let can_return = stores && (extent == Extent::Whole || has_capabilities);
        let parents = if can_return { parents_of(resolved)? } else { Vec::new() };
        let marks = self.node().secret_files();
        let moved_secret_mode = secret
            .as_ref()
            .and_then(|_| marks.moved_secret_mode(self.node().root(), resolved, stat));
        Ok(PathState {
            kind,
            owner,
            group,
            mode,
            identity: identity(stat),
            born,
            extended,
            secret,
            moved_secret_mode,
            parents,
        })
    }

    /// Returns the names in the directory at `path`, or `None` if there is no directory.
    pub(crate) fn entry_names(&self, path: &[u8]) -> Option<Vec<Vec<u8>>> {
        let resolved = self.resolve_recorded(path).ok()??;
        let (directory, stat) = resolved.handle().ok()??;
        let names =
            entries(directory, "*").into_iter().filter(|name| name != STAGING_NAME.as_bytes());
        FileType::from_raw_mode(stat.st_mode).is_dir().then(|| names.collect())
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
        let real = self.node().real_entry(path);
        let mut found: Vec<_> = real.into_iter().collect();
        let mut next = 0;
        let mut size = 0;
        while let Some(path) = found.get(next).cloned() {
            self.check_deadline()?;
            for name in self.entry_names(&path).into_iter().flatten() {
                size += path.len() + name.len() + size_of::<Vec<u8>>();
                if size > MAX_FOREIGN_TREE_BYTES && !self.permissions().grant.builtin {
                    return Err(HostCallError::TooLarge(
                        "the directory has too many entries".into(),
                    ));
                }
                found.push(join(&path, &name));
            }
            next += 1;
        }
        Ok(found)
    }

    /// Returns the real path of the object that `path` has led to. Fails if a link on the way leads
    /// elsewhere by now.
    pub(super) fn real_path_of(
        &self,
        path: &[u8],
        resolved: &ResolvedPath,
    ) -> Result<Option<Vec<u8>>, HostCallError> {
        let path = path.strip_suffix(b"/").unwrap_or(path);
        let Some(real) = self.node().real_entry(path) else { return Ok(None) };
        let directory_of = |candidate: &ResolvedPath| {
            rustix::fs::fstat(&candidate.parent).ok().map(|stat| identity(&stat))
        };
        if self
            .resolve_recorded(&real)?
            .is_some_and(|candidate| directory_of(&candidate) == directory_of(resolved))
        {
            Ok(Some(real))
        } else {
            Err(HostCallError::UnsafePath(format!(
                "another process replaced a directory above `{}`",
                resolved.display_path
            )))
        }
    }

    /// Like [`real_path_of`](Self::real_path_of), for a check that must not be left out.
    pub(crate) fn require_real_path(
        &self,
        path: &NodePath,
        resolved: &ResolvedPath,
    ) -> Result<Vec<u8>, HostCallError> {
        if path.as_bytes() == b"/" {
            return Ok(b"/".to_vec());
        }
        self.real_path_of(path.as_bytes(), resolved)?.ok_or_else(|| {
            HostCallError::Changed(format!("another process replaced a directory above `{path}`"))
        })
    }

    /// Records the object that `path` has led to.
    pub(super) fn record_resolved(
        &mut self,
        path: &[u8],
        resolved: &ResolvedPath,
        extent: Extent,
    ) -> Result<(), HostCallError> {
        if self.is_of_host {
            return Ok(());
        }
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
}

/// Returns the directories above a recorded path, nearest first, up to the node's root.
pub(super) fn parents_of(resolved: &ResolvedPath) -> Result<Vec<ParentState>, HostCallError> {
    let failed = |errno| resolved.failed("reading the directories above", errno);
    let mut directory = Arc::clone(&resolved.parent);
    let mut parents = Vec::new();
    for _ in resolved.display_path.matches('/') {
        let stat = rustix::fs::fstat(&directory).map_err(failed)?;
        parents.push(ParentState {
            identity: (stat.st_ino, birth_time(&directory).unwrap_or_default()),
            access: (stat.st_uid, stat.st_gid, stat.st_mode & 0o7777, access_list(&directory)),
        });
        let above =
            rustix::fs::openat(&directory, "..", OFlags::PATH | OFlags::CLOEXEC, Mode::empty());
        directory = Arc::new(above.map_err(failed)?);
    }
    Ok(parents)
}

fn identity(stat: &Stat) -> (u64, u64) {
    (stat.st_dev, stat.st_ino)
}

pub(super) fn open_existing_file(
    resolved: &ResolvedPath,
    stat: &Stat,
) -> Result<File, HostCallError> {
    let file = open_file(resolved, stat)?;
    file.map(File::from).ok_or_else(|| {
        HostCallError::Busy(format!("another process replaced `{}`", resolved.display_path))
    })
}

pub(super) fn failed(resolved: &ResolvedPath, doing: &str, error: &io::Error) -> HostCallError {
    resolved.failed(doing, Errno::from_io_error(error).unwrap_or(Errno::IO))
}
