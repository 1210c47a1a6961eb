//! Removes objects, and files that an interrupted run staged.

use host_access::{AccessRequest, NodePath};
use host_base::error::HostCallError;
use host_base::files::atomic_replace;
use host_base::files::object::{FileHandle, FileKind, LastObservation, MatchLevel};
use host_base::files::resolved_path::ResolvedPath;
use host_base::tree::identity::FileIdentity;
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::{AtFlags, FileType, Stat};
use rustix::io::Errno;

use super::{requests, tree};
use crate::shared::context::HostContext;
use crate::undo::Extent;

impl HostContext {
    /// Implements `object.remove`. The caller has authorized the request.
    pub(super) fn remove_object(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        recursive: bool,
    ) -> Result<(), HostCallError> {
        let changed_before = self.may_have_changed();
        let found = self
            .find_removable(request, object, recursive)
            .inspect_err(|_| self.clear_change_mark(changed_before))?;
        let Some((resolved, directory, stat)) = found else {
            object.last_observation.set(LastObservation::Absent);
            return Ok(());
        };
        let is_directory = FileKind::of(&stat)? == FileKind::Directory;
        let path = object.path.as_bytes();
        let recorded = if recursive {
            self.record_tree(path, &resolved)
        } else {
            self.record_resolved(path, &resolved, Extent::Whole)
        };
        recorded.inspect_err(|_| self.clear_change_mark(changed_before))?;
        if is_directory && recursive {
            tree::remove_contents(self, request, &resolved, directory.as_fd())?;
        }
        let removed = if is_directory {
            remove_directory(&resolved)
        } else {
            atomic_replace::remove_if_unchanged(
                &resolved,
                self.staging_name()?,
                object.last_observation.get(),
            )
        };
        let is_there = |now: Stat| FileIdentity::of(&now) == FileIdentity::of(&stat);
        if removed.is_err()
            && !(is_directory && recursive)
            && resolved.stat().is_ok_and(|now| now.is_some_and(is_there))
        {
            self.clear_change_mark(changed_before);
        }
        removed?;
        self.clear_secret_mark(&resolved, None);
        self.node().secret_files().unmark_beneath(object.path.as_bytes());
        object.last_observation.set(LastObservation::Absent);
        Ok(())
    }

    /// Finds the object to remove, or `None` if it does not exist. Fails if something forbids the
    /// removal.
    pub(super) fn find_removable(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        recursive: bool,
    ) -> Result<Option<(ResolvedPath, OwnedFd, Stat)>, HostCallError> {
        let Some(resolved) = self.locate(request, &object.path)?.existing() else {
            return Ok(None);
        };
        let Some((handle, stat)) = resolved.handle()? else { return Ok(None) };
        self.guard(request, &stat)?;
        // The content of a directory may change while it stays the observed directory.
        let is_directory = FileKind::of(&stat)? == FileKind::Directory;
        let match_level = if is_directory { MatchLevel::Identity } else { MatchLevel::State };
        object.last_observation.get().expect(Some(&stat), match_level, &resolved.display_path)?;
        if resolved.is_mount_point() {
            return Err(resolved.failed("removing", Errno::BUSY));
        }
        if is_directory && recursive {
            tree::check_removable(self, request, &resolved, handle.as_fd())?;
        }
        Ok(Some((resolved, handle, stat)))
    }

    /// Removes the objects that an interrupted operation staged next to the paths that this
    /// resource may write, and that its module did not remove. Only the module knows about staged
    /// objects beneath trees. If a removal fails, the log reports it. The leftover does no harm.
    pub fn discard_left_over(&mut self) {
        let Some(staging) = self.staging().map(ToString::to_string) else { return };
        let written = self
            .permissions()
            .effects
            .iter()
            .filter_map(|effect| NodePath::parse(effect.written_path()?.to_vec()).ok());
        let paths: Vec<NodePath> = written.collect();
        for path in paths {
            let request = requests::discard_staged(&path, &staging);
            let discarded =
                self.authorize(&request).and_then(|()| self.discard(&request, &path, &staging));
            match discarded {
                Ok(false) => {}
                Ok(true) => tracing::info!(%path, "cleaned up after an interrupted run"),
                Err(error) => {
                    tracing::warn!(%path, %error, "cannot clean up after an interrupted run")
                }
            }
        }
    }

    /// Implements `discard-staged`. The caller has authorized the request. A staged directory is
    /// empty, so at most one staged object is removed.
    pub(super) fn discard(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        staging: &str,
    ) -> Result<bool, HostCallError> {
        let Some(resolved) = self.locate(request, path)?.existing() else { return Ok(false) };
        if resolved.is_root() {
            return Ok(false);
        }
        let was_there = remove_staged(&resolved, staging)?;
        Ok(self.finish_interrupted_backup(path, &resolved)? || was_there)
    }
}

fn remove_staged(resolved: &ResolvedPath, staging: &str) -> Result<bool, HostCallError> {
    let Some(stat) = resolved.stat_name(staging.as_bytes())? else { return Ok(false) };
    let is_directory = FileType::from_raw_mode(stat.st_mode) == FileType::Directory;
    let flags = if is_directory { AtFlags::REMOVEDIR } else { AtFlags::empty() };
    match rustix::fs::unlinkat(&resolved.parent, staging, flags) {
        Ok(()) => resolved.sync_directory().map(|()| true),
        Err(Errno::NOENT) => Ok(false),
        Err(errno) => Err(resolved.failed("removing the staged file next to", errno)),
    }
}

fn remove_directory(resolved: &ResolvedPath) -> Result<(), HostCallError> {
    match rustix::fs::unlinkat(&resolved.parent, &resolved.name, AtFlags::REMOVEDIR) {
        Ok(()) => resolved.sync_directory(),
        Err(Errno::EXIST | Errno::NOTEMPTY) => Err(HostCallError::NotEmpty),
        Err(Errno::NOENT) => Ok(()),
        Err(errno) => Err(resolved.failed("removing", errno)),
    }
}
