//! Backups of replaced files, under numbered names next to them. `NAME.~1~` is the newest.
//!
//! The old file gets the second name `NAME.~0~` before the exchange, so it always has at least one
//! name. Once the new file is in place, existing backups move up by one number and the oldest
//! surplus one is dropped. Then `NAME.~0~` becomes `NAME.~1~`.
//!
//! After an interrupted run, `NAME.~0~` is therefore one of two things: an extra name of the
//! current file, or a replaced file that has no number yet.
//!
//! A backup is the old file itself with all its attributes, except set-ID bits and capabilities.
//! For a file that is written in place, the backup is a copy.

use std::ops::RangeInclusive;

use host_access::paths::{backup_count, backup_name};
use host_access::{AccessRequest, Attributes, NodePath};
use host_base::error::HostCallError;
use host_base::files::atomic_replace::{changed_error, remove_name, rename};
use host_base::files::extended::CAPABILITY;
use host_base::files::labels::Label;
use host_base::files::object::{LastObservation, MatchLevel, SET_ID_BITS};
use host_base::files::proc_link::ProcLink;
use host_base::files::resolved_path::ResolvedPath;
use host_base::tree::identity::{FileIdentity, StatFingerprint};
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::{AtFlags, FileType, Mode, OFlags, RenameFlags, Stat};
use rustix::io::Errno;

use super::attributes::set_attributes_on_fd;
use super::copy::copy_file;
use super::requests;
use super::staged::Staged;
use crate::log::Level;
use crate::shared::context::HostContext;
use crate::undo::Extent;

/// Highest number that a backup of another program is moved to.
const MAX_FOREIGN_NUMBER: u32 = 10_000;

impl HostContext {
    /// Implements `backups.commit-keeping`. The caller has authorized the request.
    pub(super) fn commit_staged_keeping(
        &mut self,
        request: &AccessRequest,
        staged: &mut Staged,
    ) -> Result<(), HostCallError> {
        let resolved = self.check_commit_target(request, staged)?;
        let backup = self.link_backup(resolved, staged)?;
        let replaced = staged.replace(backup.as_ref().map(|backup| backup.observed));
        match backup {
            Some(backup) if staged.is_in_place() => replaced.and(backup.assign_number()),
            _ => replaced,
        }
    }

    /// Gives the file that is about to be replaced a second name. Returns `None` if there is
    /// nothing to keep: no regular file was observed, or it may hold a sensitive value.
    fn link_backup(
        &mut self,
        resolved: ResolvedPath,
        staged: &Staged,
    ) -> Result<Option<PendingBackup>, HostCallError> {
        if resolved.stat()?.is_some_and(|stat| self.may_hold_secret(&resolved, &stat)) {
            tracing::info!(path = %resolved.display_path, "no backup is kept, because the file may contain a sensitive value");
            return Ok(None);
        }
        let LastObservation::Present(observed) = staged.last_observation() else { return Ok(None) };
        if observed.kind != FileType::RegularFile {
            return Ok(None);
        }
        let count = self.authorize_backups(&staged.path, &resolved)?;
        finish_pending_backup(&resolved, count)?;
        self.move_foreign_backup(&staged.path, &resolved, count)?;
        PendingBackup::new(resolved, count, observed).map(Some)
    }

    /// Gives the backup that would be dropped a number above `count`, unless a run has made it.
    /// `cp --backup=numbered` uses the same names.
    fn move_foreign_backup(
        &mut self,
        path: &NodePath,
        resolved: &ResolvedPath,
        count: u32,
    ) -> Result<(), HostCallError> {
        let name = |number| backup_name(&resolved.name, number);
        let oldest = open_backup(resolved, &name(count));
        let identity = |stat: Option<Stat>| stat.as_ref().map(FileIdentity::of);
        if first_free_number(resolved, 1..=count)?.is_some()
            || identity(resolved.stat_name(&name(count))?) == identity(resolved.stat()?)
            || oldest.is_ok_and(|file| Label::Backup.is_on(file.as_fd()))
        {
            return Ok(());
        }

        let display_path = &resolved.display_path;
        let free =
            first_free_number(resolved, count + 1..=MAX_FOREIGN_NUMBER)?.ok_or_else(|| {
                HostCallError::Other(format!("`{display_path}` has too many backups; delete some"))
            })?;
        let target = ResolvedPath {
            parent: resolved.parent.clone(),
            name: name(free),
            display_path: format!("{display_path}.~{free}~"),
        };
        self.record_resolved(&backup_name(path.as_bytes(), free), &target, Extent::Whole)?;
        rename(resolved, &name(count), &target.name, RenameFlags::NOREPLACE)
            .map_err(|errno| resolved.failed("renaming the backups of", errno))?;

        let message = format!(
            "`{display_path}.~{count}~` may not be the backup of a run, so it is kept as `{}`",
            target.display_path
        );
        self.log.add(Level::Info, &message);
        Ok(())
    }

    fn may_hold_secret(&mut self, resolved: &ResolvedPath, stat: &Stat) -> bool {
        self.permissions().conceals_content() || self.find_secret_mark(resolved, stat).is_some()
    }

    /// Copies the file at `resolved`, which is about to be written in place. Does nothing if the
    /// effects name no backups, or if the file may hold a sensitive value.
    pub(super) fn copy_to_backup(
        &mut self,
        path: &NodePath,
        resolved: &ResolvedPath,
        stat: &Stat,
    ) -> Result<(), HostCallError> {
        if backup_count(&self.permissions().effects, path.as_bytes()) == 0
            || self.may_hold_secret(resolved, stat)
        {
            return Ok(());
        }
        let count = self.authorize_backups(path, resolved)?;
        finish_pending_backup(resolved, count)?;
        self.move_foreign_backup(path, resolved, count)?;
        let parent = resolved.parent.clone();
        let second = ResolvedPath {
            parent,
            name: backup_name(&resolved.name, 0),
            display_path: resolved.display_path.clone(),
        };
        let (copy, mut staging) = self.create_staged(second)?;
        copy_file(resolved, stat, copy.as_fd(), self.deadline())?;
        let mode = stat.st_mode & 0o777;
        let attributes =
            Attributes { owner: Some(stat.st_uid), group: Some(stat.st_gid), mode: Some(mode) };
        set_attributes_on_fd(resolved, copy.as_fd(), attributes)?;
        rustix::fs::fsync(&copy)
            .map_err(|errno| resolved.failed("syncing the backup of", errno))?;
        staging.create()?;
        rotate_backups(resolved, count)
    }

    /// Completes a backup that an interrupted run left without a number. Returns true if there was
    /// one.
    pub(super) fn finish_interrupted_backup(
        &mut self,
        path: &NodePath,
        resolved: &ResolvedPath,
    ) -> Result<bool, HostCallError> {
        let none = backup_count(&self.permissions().effects, path.as_bytes()) == 0;
        if none || resolved.stat_name(&backup_name(&resolved.name, 0))?.is_none() {
            return Ok(false);
        }
        let count = self.authorize_backups(path, resolved)?;
        finish_pending_backup(resolved, count)
    }

    /// Checks access to each backup name, which must be free or a regular file. Returns the number
    /// of backups to keep.
    fn authorize_backups(
        &mut self,
        path: &NodePath,
        resolved: &ResolvedPath,
    ) -> Result<u32, HostCallError> {
        let count = backup_count(&self.permissions().effects, path.as_bytes());

        for number in 0..=count {
            let path = NodePath::parse(backup_name(path.as_bytes(), number))?;
            let request = requests::commit(&path);
            let backup = self.locate(&request, &path)?.require_parent()?;
            self.record_resolved(path.as_bytes(), &backup, Extent::Whole)?;
            resolved.require_same_parent(&backup)?;
            if backup
                .stat()?
                .is_some_and(|stat| FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile)
            {
                return Err(HostCallError::WrongKind(format!(
                    "the backup path `{}` is not a regular file",
                    backup.display_path
                )));
            }
        }
        Ok(count)
    }
}

/// File that is about to be replaced and has a second name. Dropping it removes that name, unless
/// the file was replaced.
#[derive(Debug)]
struct PendingBackup {
    resolved: ResolvedPath,
    count: u32,
    /// State of the file after it got the second name.
    observed: StatFingerprint,
    replaced: bool,
}

impl PendingBackup {
    fn new(
        resolved: ResolvedPath,
        count: u32,
        observed: StatFingerprint,
    ) -> Result<Self, HostCallError> {
        LastObservation::Present(observed).expect(
            resolved.stat()?.as_ref(),
            MatchLevel::State,
            &resolved.display_path,
        )?;
        let second = backup_name(&resolved.name, 0);
        rustix::fs::linkat(
            &resolved.parent,
            &resolved.name,
            &resolved.parent,
            &second,
            AtFlags::empty(),
        )
        .map_err(|errno| resolved.failed("creating a hard link for the backup of", errno))?;

        let stat = resolved.stat_name(&second)?.ok_or_else(|| changed_error(&resolved))?;
        let backup =
            Self { resolved, count, observed: StatFingerprint::of(&stat), replaced: false };
        if observed.equals_ignoring_change_time(&backup.observed) {
            Ok(backup)
        } else {
            Err(changed_error(&backup.resolved))
        }
    }

    /// Gives the backup its number, after the file was replaced.
    fn assign_number(mut self) -> Result<(), HostCallError> {
        self.replaced = true;
        rotate_backups(&self.resolved, self.count).map_err(|error| {
            let display_path = &self.resolved.display_path;
            HostCallError::Other(format!(
                "`{display_path}` was replaced, but its backup is still named `{display_path}.~0~`: {error}"
            ))
        })
    }
}

impl Drop for PendingBackup {
    fn drop(&mut self) {
        let second = backup_name(&self.resolved.name, 0);
        let is_it = |stat: &Stat| FileIdentity::of(stat) == self.observed.identity;
        if !self.replaced
            && self.resolved.stat_name(&second).is_ok_and(|stat| stat.as_ref().is_some_and(is_it))
            && let Err(error) = remove_name(&self.resolved, &second)
        {
            tracing::warn!(path = %self.resolved.display_path, %error, "cannot remove the unused backup link `.~0~`");
        }
    }
}

/// Completes the backup under the name `NAME.~0~`. If it is still the current file, the extra name
/// is removed. Otherwise it was replaced and gets its number. Returns true if the name existed.
fn finish_pending_backup(resolved: &ResolvedPath, count: u32) -> Result<bool, HostCallError> {
    let second = backup_name(&resolved.name, 0);
    let Some(stat) = resolved.stat_name(&second)? else { return Ok(false) };
    if resolved.stat()?.is_some_and(|now| FileIdentity::of(&now) == FileIdentity::of(&stat)) {
        remove_name(resolved, &second)?;
        resolved.sync_directory()?;
    } else {
        rotate_backups(resolved, count)?;
    }
    Ok(true)
}

/// Moves existing backups up by one, as far as the first free number, and gives number 1 to
/// `NAME.~0~`.
fn rotate_backups(resolved: &ResolvedPath, count: u32) -> Result<(), HostCallError> {
    let name = |number| backup_name(&resolved.name, number);
    let failed = |errno| resolved.failed("renaming the backups of", errno);
    strip_privileges(resolved, &name(0))?;
    if let Ok(file) = open_backup(resolved, &name(0)) {
        Label::Backup.set(file.as_fd(), b"");
    }

    let free = first_free_number(resolved, 1..=count)?.unwrap_or(count);
    for number in (0..free).rev() {
        rename(resolved, &name(number), &name(number + 1), RenameFlags::empty()).map_err(failed)?;
    }
    // A rename does nothing if both names belong to the same object. The backup then already has
    // its number.
    match rustix::fs::unlinkat(&resolved.parent, name(0), AtFlags::empty()) {
        Ok(()) | Err(Errno::NOENT) => resolved.sync_directory(),
        Err(errno) => Err(failed(errno)),
    }
}

fn first_free_number(
    resolved: &ResolvedPath,
    numbers: RangeInclusive<u32>,
) -> Result<Option<u32>, HostCallError> {
    for number in numbers {
        if resolved.stat_name(&backup_name(&resolved.name, number))?.is_none() {
            return Ok(Some(number));
        }
    }
    Ok(None)
}

fn open_backup(resolved: &ResolvedPath, name: &[u8]) -> Result<OwnedFd, Errno> {
    let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC;
    rustix::fs::openat(&resolved.parent, name, flags | OFlags::RDONLY, Mode::empty())
}

/// Removes set-ID bits and capabilities from a backup, so that an outdated program no longer runs
/// with them. A file with other hard links keeps them, because it is still in use under those
/// names.
fn strip_privileges(resolved: &ResolvedPath, name: &[u8]) -> Result<(), HostCallError> {
    let failed =
        |errno| resolved.failed("removing set-id bits and capabilities from the backup of", errno);
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let handle =
        rustix::fs::openat(&resolved.parent, name, flags, Mode::empty()).map_err(failed)?;
    let stat = rustix::fs::fstat(&handle).map_err(failed)?;
    if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile || stat.st_nlink > 1 {
        return Ok(());
    }
    let link = ProcLink::to(resolved, handle.as_fd())?;
    if stat.st_mode & SET_ID_BITS != 0 {
        let mode = Mode::from_raw_mode(stat.st_mode & 0o7777 & !SET_ID_BITS);
        rustix::fs::chmod(link.path(), mode).map_err(failed)?;
    }
    // Only root may remove a missing attribute, so check that it exists.
    match rustix::fs::getxattr(link.path(), CAPABILITY, &mut [0_u8; 0][..]) {
        Ok(_) => rustix::fs::removexattr(link.path(), CAPABILITY).map_err(failed),
        Err(Errno::NODATA | Errno::OPNOTSUPP) => Ok(()),
        Err(errno) => Err(failed(errno)),
    }
}
