//! Writes into existing files. A mounted file cannot be replaced, and some files must stay the
//! same object.
//!
//! This is not atomic. Everything that can fail is therefore checked before the first byte: the
//! asset is read once to verify it, and disk space is reserved. An interrupted run can leave a mix
//! of old and new content. The next run detects this and writes the file again.

use host_access::{AccessRequest, Attributes, DenialRule};
use host_base::error::HostCallError;
use host_base::files::extended::{Capabilities, ExtendedAttributes};
use host_base::files::labels::Label;
use host_base::files::object::{FileHandle, FileKind, LastObservation, MatchLevel, SET_ID_BITS};
use host_base::files::resolved_path::ResolvedPath;
use host_base::tree::identity::FileIdentity;
use host_base::tree::protected;
use host_base::tree::resolve::is_trusted_owner;
use rustix::fd::{AsFd as _, BorrowedFd, OwnedFd};
use rustix::fs::{FallocateFlags, Mode, OFlags, Stat};
use rustix::io::Errno;

use super::FileContent;
use super::attributes::{
    ownership, set_attributes_on_fd, with_defaults_from_stat, with_plain_mode,
};
use super::copy::{copy_content, each_chunk};
use crate::shared::context::HostContext;
use crate::undo::Extent;

/// File that is about to be written.
struct InPlaceTarget {
    resolved: ResolvedPath,
    file: OwnedFd,
    stat: Stat,
    capabilities: Capabilities,
    length: u64,
}

impl HostContext {
    /// Implements `object.write-in-place`. The caller has authorized the request.
    pub(super) fn write_object_in_place(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        content: &FileContent,
        desired: Attributes,
    ) -> Result<(), HostCallError> {
        let changed_before = self.may_have_changed();
        let target = self
            .open_in_place_target(request, object, content, desired)
            .inspect_err(|_| self.clear_change_mark(changed_before))?;
        let InPlaceTarget { resolved, file, stat, capabilities, length } = target;
        let is_planted = self.has_planted_privilege(&resolved, (file.as_fd(), &stat), desired)?;
        let keeps_capabilities = !is_planted && ownership(&stat, desired).is_none();
        let desired = if is_planted { with_plain_mode(desired, &stat) } else { desired };
        let desired = with_defaults_from_stat(desired, &stat);
        // Until the new content is complete, only users who may read both versions have access.
        let both = desired.mode.map(|mode| mode & stat.st_mode & 0o777);
        set_attributes_on_fd(&resolved, file.as_fd(), Attributes { mode: both, ..desired })?;
        copy_content(&resolved, file.as_fd(), content, self.assets().as_ref(), self.deadline())?;
        rustix::fs::ftruncate(&file, length)
            .map_err(|errno| resolved.failed("truncating", errno))?;
        // Writing to a file clears its set-ID bits and capabilities.
        set_attributes_on_fd(&resolved, file.as_fd(), desired)?;
        if keeps_capabilities {
            capabilities.restore(&resolved, file.as_fd())?;
        }
        rustix::fs::fsync(&file)
            .map_err(|errno| resolved.failed("syncing the new content of", errno))?;
        let now = rustix::fs::fstat(&file).map_err(|errno| resolved.failed("accessing", errno))?;
        object.last_observation.set(LastObservation::from(Some(&now)));
        if !self.is_secret(content) {
            Label::Secret.remove(file.as_fd());
            self.clear_secret_mark(&resolved, Some(&now));
        }
        Ok(())
    }

    /// Opens the existing file after checking everything that forbids the write. Makes a backup if
    /// the effects name one.
    fn open_in_place_target(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        content: &FileContent,
        desired: Attributes,
    ) -> Result<InPlaceTarget, HostCallError> {
        let resolved =
            self.locate(request, &object.path)?.existing().ok_or(HostCallError::NotFound)?;
        self.record_resolved(object.path.as_bytes(), &resolved, Extent::Whole)?;
        let (handle, stat) = resolved.handle()?.ok_or(HostCallError::NotFound)?;
        self.guard(request, &stat)?;
        resolved.require_kind(&stat, FileKind::File)?;
        object.last_observation.get().expect(
            Some(&stat),
            MatchLevel::State,
            &resolved.display_path,
        )?;
        self.authorize_mode(request, with_defaults_from_stat(desired, &stat).mode)?;
        self.authorize_secret_readers(request, with_defaults_from_stat(desired, &stat))?;
        self.authorize_capabilities(request, &resolved, handle.as_fd())?;
        self.refuse_hard_links(&resolved, FileKind::File, &stat)?;
        // The old content is still there while the attributes change.
        self.authorize_secret_exposure(
            request,
            &resolved,
            &stat,
            Attributes { mode: None, ..desired },
        )?;
        if self.is_new_secret(content) {
            let is_planted =
                self.may_be_trap_for_secret(object.path.as_bytes(), &resolved, content)?;
            self.refuse_open_file(is_planted, &resolved, handle.as_fd(), &stat, desired)?;
        }
        if protected::is_on_kernel_file_system(handle.as_fd())
            .map_err(|errno| resolved.failed("accessing", errno))?
        {
            return Err(self
                .deny(request, DenialRule::Protected { what: "a kernel file system".to_owned() }));
        }
        let file = open_to_write(&resolved, &stat)?;
        let capabilities = Capabilities::of(&resolved, file.as_fd())?;
        let mut length = 0;
        each_chunk(content, self.assets().as_ref(), self.deadline(), |chunk| {
            length += chunk.len() as u64;
            Ok(())
        })?;
        self.keep_reserve(&resolved.parent, length.saturating_sub(stat.st_size.unsigned_abs()))?;
        // Reserving space already clears set-ID bits and capabilities.
        if stat.st_mode & SET_ID_BITS == 0 && capabilities.is_none() {
            reserve_space(&resolved, file.as_fd(), length)?;
        }
        self.copy_to_backup(&object.path, &resolved, &stat)?;
        let mode = desired.mode.or(Some(stat.st_mode));
        self.mark_if_secret(request, &object.path, &resolved, file.as_fd(), content, mode)?;
        Ok(InPlaceTarget { resolved, file, stat, capabilities, length })
    }

    /// Fails if a user who must not read the secret may have the file open.
    fn refuse_open_file(
        &self,
        is_planted: bool,
        resolved: &ResolvedPath,
        handle: BorrowedFd<'_>,
        stat: &Stat,
        desired: Attributes,
    ) -> Result<(), HostCallError> {
        let display_path = &resolved.display_path;
        let Attributes { owner, group, mode } = if is_planted {
            self.attributes_of_secret(desired)
        } else {
            with_defaults_from_stat(desired, stat)
        };
        let keeps_owner =
            owner == Some(stat.st_uid) || is_trusted_owner(self.node().root(), stat.st_uid);
        let keeps_group = group == Some(stat.st_gid) || stat.st_mode & 0o040 == 0;
        if !keeps_owner
            || !keeps_group
            || mode.is_some_and(|mode| stat.st_mode & 0o044 & !mode != 0)
        {
            return Err(HostCallError::UnsafePath(format!(
                "other users can read `{display_path}` and may have it open, so a secret is not written into it; replace or remove the file"
            )));
        }
        // The owner of a planted file may have changed since its maker opened it.
        let is_known = Label::Secret.is_from_root(handle)
            || !is_trusted_owner(self.node().root(), stat.st_uid);
        if is_planted && (!is_known || ExtendedAttributes::of(resolved, handle)?.has_access_list())
        {
            return Err(HostCallError::UnsafePath(format!(
                "another user could have planted `{display_path}`, so a secret is not written into it; replace or remove the file"
            )));
        }
        Ok(())
    }
}

/// Opens the regular file that `stat` describes for writing, without truncating it.
fn open_to_write(resolved: &ResolvedPath, stat: &Stat) -> Result<OwnedFd, HostCallError> {
    let flags =
        OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    let file = rustix::fs::openat(&resolved.parent, &resolved.name, flags, Mode::empty())
        .map_err(|errno| resolved.failed("writing to", errno))?;
    let same = FileIdentity::of_fd(&file).map_err(|errno| resolved.failed("writing to", errno))?
        == FileIdentity::of(stat);
    if same {
        Ok(file)
    } else {
        Err(HostCallError::Changed(format!("another process replaced `{}`", resolved.display_path)))
    }
}

/// Reserves disk space for `length` bytes, so that a full disk is detected before the first write.
fn reserve_space(
    resolved: &ResolvedPath,
    file: BorrowedFd<'_>,
    length: u64,
) -> Result<(), HostCallError> {
    if length == 0 {
        return Ok(());
    }
    match rustix::fs::fallocate(file, FallocateFlags::KEEP_SIZE, 0, length) {
        Err(errno @ (Errno::NOSPC | Errno::DQUOT | Errno::FBIG)) => {
            Err(resolved.failed("reserving disk space for the new content of", errno))
        }
        // Any other error means that the file system cannot reserve space.
        _ => Ok(()),
    }
}
