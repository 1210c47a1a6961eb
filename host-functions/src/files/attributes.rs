//! Sets owner, group and mode. Works on open objects, never on a path that could have changed.

use host_access::{AccessRequest, Attributes, DenialRule};
use host_base::error::HostCallError;
use host_base::files::atomic_replace::changed_error;
use host_base::files::extended::ExtendedAttributes;
use host_base::files::labels::Label;
use host_base::files::object::{
    FileContent, FileHandle, FileKind, LastObservation, MatchLevel, SET_ID_BITS,
};
use host_base::files::proc_link::ProcLink;
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::{clear_access_lists, is_takeover, label_closed_directory};
use host_base::tree::identity::{FileIdentity, StatFingerprint};
use host_base::tree::resolve::{is_trusted_directory, is_trusted_owner};
use rustix::fd::{AsFd, BorrowedFd, OwnedFd};
use rustix::fs::{AtFlags, FileType, Gid, Mode, OFlags, Stat, Uid};
use rustix::io::Errno;

use crate::log::Level;
use crate::processes::Writers;
use crate::shared::context::HostContext;
use crate::undo::Extent;

const STICKY_BIT: u32 = 0o1000;

/// Fails for invalid values.
pub(crate) fn check_attributes(attributes: Attributes) -> Result<(), HostCallError> {
    if let Some(mode) = attributes.mode.filter(|mode| *mode > 0o7777) {
        return Err(HostCallError::invalid(format!("mode {mode:o} exceeds the maximum of 7777")));
    }
    // For `chown`, this id means "unchanged".
    if attributes.owner == Some(u32::MAX) || attributes.group == Some(u32::MAX) {
        return Err(HostCallError::invalid(format!(
            "invalid id {} of an owner or group",
            u32::MAX
        )));
    }
    Ok(())
}

/// Fills missing values from `stat`. A file that gets another owner or group loses its set-ID bits,
/// or else the program of its old owner would run with the rights of the new one.
pub(super) fn with_defaults_from_stat(attributes: Attributes, stat: &Stat) -> Attributes {
    let loses_bits =
        ownership(stat, attributes).is_some() && !FileType::from_raw_mode(stat.st_mode).is_dir();
    let mode_mask = if loses_bits { 0o7777 & !SET_ID_BITS } else { 0o7777 };
    Attributes {
        owner: attributes.owner.or(Some(stat.st_uid)),
        group: attributes.group.or(Some(stat.st_gid)),
        mode: attributes.mode.or(Some(stat.st_mode & mode_mask)),
    }
}

/// Fills a missing mode from `stat`, without set-ID bits.
pub(super) fn with_plain_mode(attributes: Attributes, stat: &Stat) -> Attributes {
    Attributes {
        mode: attributes.mode.or(Some(stat.st_mode & 0o7777 & !SET_ID_BITS)),
        ..attributes
    }
}

impl HostContext {
    /// Implements `object.set-attributes`. The caller has authorized the request.
    pub(super) fn set_object_attributes(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        desired: Attributes,
    ) -> Result<(), HostCallError> {
        let changed_before = self.may_have_changed();
        let resolved =
            self.locate(request, &object.path)?.existing().ok_or(HostCallError::NotFound)?;
        let (handle, stat) = resolved.handle()?.ok_or(HostCallError::NotFound)?;
        object.last_observation.get().expect(
            Some(&stat),
            MatchLevel::Identity,
            &resolved.display_path,
        )?;
        self.guard(request, &stat)?;
        let kind = FileKind::of(&stat)?;
        let is_device = matches!(kind, FileKind::BlockDevice | FileKind::CharacterDevice);
        if is_device && !self.permissions().grant.builtin {
            let message = format!(
                "`{}` is a device, which only a built-in type can change",
                resolved.display_path
            );
            return Err(HostCallError::WrongKind(message));
        }

        if kind != FileKind::Symlink {
            self.authorize_mode(request, with_defaults_from_stat(desired, &stat).mode)?;
            self.authorize_secret_readers(request, with_defaults_from_stat(desired, &stat))?;
        }
        let gains_writer = desired.mode.is_some_and(|mode| mode & !stat.st_mode & 0o022 != 0);
        if kind == FileKind::File && (gains_writer || ownership(&stat, desired).is_some()) {
            self.authorize_capabilities(request, &resolved, handle.as_fd())?;
        }
        if kind == FileKind::Directory {
            let real = self.require_real_path(&object.path, &resolved)?;
            let present = Writers::of(&handle)?;
            self.refuse_new_writer(request, &real, Some(present), present.with(desired))?;
            self.refuse_opened_directory(request, &real, present.with(desired))?;
        }
        // The host has compared the inode, which is more exact.
        if !self.is_of_host {
            self.refuse_hard_links(&resolved, kind, &stat)?;
        }
        self.authorize_secret_exposure(request, &resolved, &stat, desired)?;
        self.record_resolved(object.path.as_bytes(), &resolved, recorded_extent(&stat, desired))?;
        let set = set_attributes_on_handle(&resolved, handle.as_fd(), &stat, desired);
        if set.is_err()
            && rustix::fs::fstat(&handle)
                .is_ok_and(|now| StatFingerprint::of(&now) == StatFingerprint::of(&stat))
        {
            // Any change of an attribute updates the change time, so nothing has changed.
            self.clear_change_mark(changed_before);
        }
        set?;
        resolved.sync_directory()?;
        let now =
            rustix::fs::fstat(&handle).map_err(|errno| resolved.failed("accessing", errno))?;
        object.last_observation.set(LastObservation::from(Some(&now)));
        Ok(())
    }

    /// Fails if policy does not allow the mode that the object would have after the change. Set-ID
    /// bits need the `setuid` flag, because the module could otherwise choose what runs with those
    /// rights.
    pub(super) fn authorize_mode(
        &mut self,
        request: &AccessRequest,
        mode: Option<u32>,
    ) -> Result<(), HostCallError> {
        let allowed = self.permissions().grant.files.setuid
            || mode.is_none_or(|mode| mode & SET_ID_BITS == 0);
        if allowed {
            return Ok(());
        }
        Err(self.deny(
            request,
            DenialRule::PrivilegeFlag {
                flag: "setuid",
                what: "changing a file that has set-user-ID or set-group-ID bits",
            },
        ))
    }

    /// Fails if the file has capabilities and the module lacks the `setuid` flag. The module could
    /// otherwise choose the owner or content of a privileged program.
    pub(super) fn authorize_capabilities(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        handle: BorrowedFd<'_>,
    ) -> Result<(), HostCallError> {
        if self.permissions().grant.files.setuid
            || !ExtendedAttributes::of(resolved, handle)?.has_capabilities()
        {
            return Ok(());
        }
        Err(self.deny(
            request,
            DenialRule::PrivilegeFlag {
                flag: "setuid",
                what: "changing a file that has capabilities",
            },
        ))
    }

    /// Returns true if new content must not inherit the set-ID bits or capabilities of the file. A user who has moved a
    /// privileged program to this path would get them for the new content.
    pub(super) fn has_planted_privilege(
        &mut self,
        resolved: &ResolvedPath,
        (handle, stat): (BorrowedFd<'_>, &Stat),
        declared: Attributes,
    ) -> Result<bool, HostCallError> {
        let inherits = (declared.mode.is_none() && stat.st_mode & SET_ID_BITS != 0)
            || ExtendedAttributes::of(resolved, handle)?.has_capabilities();
        let is_planted = inherits && !self.is_of_host && self.may_be_planted(resolved)?;
        if is_planted {
            self.log.add(Level::Warning, "another user could have moved the old file here, so the new content inherits no set-ID bits or capabilities; declare `mode`, or move the file to a directory of root");
        }
        Ok(is_planted)
    }

    /// Fails if the file has other hard links that must not change with it. In a directory that
    /// others can write, a link may lead to a foreign file. Any other module than a built-in one
    /// with `code` could reach files outside its paths.
    pub(super) fn refuse_hard_links(
        &self,
        resolved: &ResolvedPath,
        kind: FileKind,
        stat: &Stat,
    ) -> Result<(), HostCallError> {
        if kind == FileKind::Directory || stat.st_nlink < 2 {
            return Ok(());
        }
        let grant = &self.permissions().grant;
        let is_grantable = grant.builtin && self.is_in_trusted_directory(resolved)?;
        if is_grantable && grant.files.code {
            return Ok(());
        }
        let advice =
            if is_grantable { "; the policy allows that with `files { code = true }`" } else { "" };
        Err(HostCallError::UnsafePath(format!(
            "`{}` has other hard links, so it may be any file{advice}",
            resolved.display_path
        )))
    }

    /// Like [`Self::may_be_planted`], and also true if another manifest under a contained rule could have chosen who can read
    /// the object at `path`. An edit of the file keeps its owner and mode, since its program still needs them.
    pub(super) fn may_be_trap_for_secret(
        &self,
        path: &[u8],
        resolved: &ResolvedPath,
        content: &FileContent,
    ) -> Result<bool, HostCallError> {
        let is_shared = matches!(content, FileContent::Asset(_))
            && !self.permissions().grant.files.code
            && self.node().real_entry(path).is_none_or(|real| host_access::is_for_data(&real))
            && !self.has_own_secret(resolved);
        Ok(is_shared || self.may_be_planted(resolved)?)
    }

    /// Returns true if another user could have created the object or moved a directory above it,
    /// now or before a run closed that directory.
    pub(super) fn may_be_planted(&self, resolved: &ResolvedPath) -> Result<bool, HostCallError> {
        let root = self.node().root();
        let failed = |errno| resolved.failed("accessing a directory above", errno);
        let mut name = if resolved.name == b"." { b"..".to_vec() } else { b".".to_vec() };
        let mut below = None;
        loop {
            let stat = rustix::fs::statat(&resolved.parent, name.as_slice(), AtFlags::empty())
                .map_err(failed)?;
            if below == Some(FileIdentity::of(&stat)) {
                return Ok(false);
            }
            // In a sticky directory, nobody can move a directory of root.
            let is_fixed = below.is_some()
                && is_trusted_owner(root, stat.st_uid)
                && stat.st_mode & STICKY_BIT != 0;
            if !(is_fixed || is_trusted_directory(root, &stat))
                || Label::TakenOver.is_above(resolved, &name)
            {
                return Ok(true);
            }
            below = Some(FileIdentity::of(&stat));
            name.extend(b"/..");
        }
    }

    /// Returns true if no other user can write to the directory of the object.
    pub(super) fn is_in_trusted_directory(
        &self,
        resolved: &ResolvedPath,
    ) -> Result<bool, HostCallError> {
        let failed = |errno| resolved.failed("accessing the parent directory of", errno);
        Ok(is_trusted_directory(
            self.node().root(),
            &rustix::fs::fstat(&resolved.parent).map_err(failed)?,
        ))
    }
}

/// Sets the attributes of the object behind `handle` and flushes them to disk.
fn set_attributes_on_handle(
    resolved: &ResolvedPath,
    handle: BorrowedFd<'_>,
    stat: &Stat,
    desired: Attributes,
) -> Result<(), HostCallError> {
    let kind = FileKind::of(stat)?;
    match (kind, reopen(resolved, kind, stat)?) {
        (FileKind::Symlink, _) => chown_handle(resolved, handle, stat, desired),
        (_, Some(open)) => {
            set_attributes_on_fd(resolved, open.as_fd(), desired)?;
            rustix::fs::fsync(&open).map_err(|errno| resolved.failed("syncing", errno))
        }
        (_, None) => {
            chown_handle(resolved, handle, stat, desired)?;
            chmod_handle(resolved, handle, with_defaults_from_stat(desired, stat).mode)?;
            resolved.sync_file_system()
        }
    }
}

/// Opens a regular file or directory to set its attributes. Returns `None` for other kinds, which
/// are never opened, and for objects that this user may not read.
pub(super) fn reopen(
    resolved: &ResolvedPath,
    kind: FileKind,
    stat: &Stat,
) -> Result<Option<OwnedFd>, HostCallError> {
    let more = match kind {
        FileKind::File => OFlags::empty(),
        FileKind::Directory => OFlags::DIRECTORY,
        _ => return Ok(None),
    };
    let flags = OFlags::RDONLY
        | OFlags::NOFOLLOW
        | OFlags::NONBLOCK
        | OFlags::NOCTTY
        | OFlags::CLOEXEC
        | more;

    match rustix::fs::openat(&resolved.parent, &resolved.name, flags, Mode::empty()) {
        Ok(open) => {
            let same = FileIdentity::of_fd(&open)
                .map_err(|errno| resolved.failed("opening", errno))?
                == FileIdentity::of(stat);
            if same { Ok(Some(open)) } else { Err(changed_error(resolved)) }
        }
        Err(Errno::ACCESS) => Ok(None),
        Err(Errno::NOENT | Errno::LOOP | Errno::NOTDIR | Errno::NXIO) => {
            Err(changed_error(resolved))
        }
        Err(errno) => Err(resolved.failed("opening", errno)),
    }
}

/// Sets the attributes of an open object. The owner comes first, because changing it clears set-ID
/// bits and capabilities.
pub(super) fn set_attributes_on_fd(
    resolved: &ResolvedPath,
    open: BorrowedFd<'_>,
    desired: Attributes,
) -> Result<(), HostCallError> {
    let before = rustix::fs::fstat(open).map_err(|errno| resolved.failed("accessing", errno))?;
    if let Some((owner, group)) = ownership(&before, desired) {
        rustix::fs::fchown(open, owner, group)
            .map_err(|errno| resolved.failed("changing the owner of", errno))?;
    }
    if is_takeover(&before, desired.owner) {
        clear_access_lists(resolved, open)?;
    }
    let after = rustix::fs::fstat(open).map_err(|errno| resolved.failed("accessing", errno))?;
    if let Some(mode) = with_defaults_from_stat(desired, &before)
        .mode
        .filter(|mode| *mode != after.st_mode & 0o7777)
    {
        rustix::fs::fchmod(open, Mode::from_raw_mode(mode))
            .map_err(|errno| resolved.failed("changing the mode of", errno))?;
    }
    label_closed_directory(open, &before);
    Ok(())
}

/// Returns how much an undo must know of an object that gets these attributes. If another user can then write a file,
/// it only gets its old attributes back while it has its old content.
pub(super) fn recorded_extent(stat: &Stat, desired: Attributes) -> Extent {
    let (owner, group) = ownership(stat, desired).unwrap_or_default();
    let mode = desired.mode.unwrap_or(stat.st_mode);
    let has_new_writer = owner.is_some_and(|owner| !owner.is_root())
        || (group.is_some() && mode & 0o020 != 0)
        || mode & !stat.st_mode & 0o022 != 0;
    if has_new_writer { Extent::Digest } else { Extent::Attributes }
}

/// Returns the ids that have to change, or `None` if there are none.
pub(super) fn ownership(stat: &Stat, desired: Attributes) -> Option<(Option<Uid>, Option<Gid>)> {
    let owner = desired.owner.filter(|owner| *owner != stat.st_uid).map(Uid::from_raw);
    let group = desired.group.filter(|group| *group != stat.st_gid).map(Gid::from_raw);
    (owner.is_some() || group.is_some()).then_some((owner, group))
}

pub(super) fn chown_handle(
    resolved: &ResolvedPath,
    handle: BorrowedFd<'_>,
    stat: &Stat,
    desired: Attributes,
) -> Result<(), HostCallError> {
    let Some((owner, group)) = ownership(stat, desired) else { return Ok(()) };
    rustix::fs::chownat(handle, "", owner, group, AtFlags::EMPTY_PATH)
        .map_err(|errno| resolved.failed("changing the owner of", errno))
}

/// Sets the mode of an object that has only an `O_PATH` handle, through its link in
/// `/proc/self/fd`.
fn chmod_handle(
    resolved: &ResolvedPath,
    handle: BorrowedFd<'_>,
    mode: Option<u32>,
) -> Result<(), HostCallError> {
    let Some(mode) = mode else { return Ok(()) };
    let link = ProcLink::to(resolved, handle)?;
    rustix::fs::chmod(link.path(), Mode::from_raw_mode(mode))
        .map_err(|errno| resolved.failed("changing the mode of", errno))
}
