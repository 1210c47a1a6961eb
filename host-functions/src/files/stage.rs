//! Stages a complete new file next to its target, and commits it.

use host_access::{AccessRequest, AssetName, Attributes};
use host_base::error::HostCallError;
use host_base::files::atomic_replace::{StagedObject, staging_name_taken_error};
use host_base::files::extended::{ACCESS_LIST, CAPABILITY, ExtendedAttributes};
use host_base::files::new_mode::mode_of_new;
use host_base::files::object::{FileHandle, FileKind, MatchLevel};
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::{clear_access_lists, inherits_foreign_access_list, is_takeover};
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::{Mode, OFlags, Stat};
use rustix::io::Errno;

use super::FileContent;
use super::attributes::{
    ownership, set_attributes_on_fd, with_defaults_from_stat, with_plain_mode,
};
use super::copy::{copy_content, public_size};
use super::directory::SET_GROUP_ID;
use super::locate::PathLookup;
use super::staged::Staged;
use crate::log::Level;
use crate::shared::context::HostContext;
use crate::undo::Extent;

/// Mode that programs pass when they create a file, before the umask applies.
const NEW_FILE_MODE: u32 = 0o666;

/// Mode of a new file that contains a sensitive value.
const NEW_SECRET_MODE: u32 = 0o600;

/// Returns the mode of a new file for which no mode is set.
fn default_file_mode(resolved: &ResolvedPath, content: &FileContent) -> Result<u32, HostCallError> {
    match content {
        FileContent::Asset(AssetName::Secret(_)) => Ok(NEW_SECRET_MODE),
        FileContent::Asset(AssetName::Plain(_)) | FileContent::Inline(_) => {
            mode_of_new(resolved, NEW_FILE_MODE)
        }
    }
}

impl HostContext {
    /// Implements `object.stage`. The caller has authorized the request.
    pub(super) fn stage_file(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        content: &FileContent,
        attributes: Attributes,
    ) -> Result<Staged, HostCallError> {
        let changed_before = self.may_have_changed();
        let staged = self.stage_beside(request, object, content, attributes, changed_before);
        if let Err(error) = &staged
            && self.has_nothing_staged(request, object, error)
        {
            self.clear_change_mark(changed_before);
        }
        staged
    }

    /// Puts a staged directory or link in place by calling `put`. Clears the change mark if that
    /// fails and nothing is left.
    pub(super) fn put_in_place(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        changed_before: bool,
        staged: Result<StagedObject, HostCallError>,
        put: impl FnOnce(&mut StagedObject) -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        let mut staging = match staged {
            Ok(staging) => staging,
            Err(error) => {
                if self.has_nothing_staged(request, object, &error) {
                    self.clear_change_mark(changed_before);
                }
                return Err(error);
            }
        };
        if let Err(error) = put(&mut staging) {
            if staging.undo() {
                self.clear_change_mark(changed_before);
            }
            return Err(error);
        }
        object.last_observation.set(staging.observation()?);
        Ok(())
    }

    /// Returns true if nothing exists under the staging name next to the object. A failed attempt
    /// to stage has then changed nothing.
    fn has_nothing_staged(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        error: &HostCallError,
    ) -> bool {
        if matches!(error, HostCallError::Denied(_)) {
            // Another lookup would be denied again.
            return false;
        }
        let resolved = self.locate(request, &object.path).and_then(PathLookup::require_parent);
        resolved.is_ok_and(|resolved| {
            self.staging_name()
                .and_then(|name| resolved.stat_name(name.as_bytes()))
                .is_ok_and(|stat| stat.is_none())
        })
    }

    fn stage_beside(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        content: &FileContent,
        attributes: Attributes,
        changed_before: bool,
    ) -> Result<Staged, HostCallError> {
        let resolved = self.locate(request, &object.path)?.require_parent()?;
        self.keep_reserve(&resolved.parent, public_size(content, self.assets().as_ref()))?;

        let found = resolved.handle()?;
        let now = found.as_ref().map(|(_, stat)| *stat);
        let old_file =
            found.as_ref().filter(|(_, stat)| matches!(FileKind::of(stat), Ok(FileKind::File)));
        let is_new_secret = self.is_new_secret(content);
        let may_be_planted = is_new_secret
            && self.may_be_trap_for_secret(object.path.as_bytes(), &resolved, content)?;
        let declared = attributes;
        let attributes =
            if may_be_planted { self.attributes_of_secret(declared) } else { declared };
        // The program that owns the file could no longer read it.
        if self.adds_secret
            && now.as_ref().is_some_and(|stat| {
                with_defaults_from_stat(attributes, stat) != with_defaults_from_stat(declared, stat)
            })
        {
            return Err(HostCallError::UnsafePath(format!(
                "another user could have planted `{}`, so its readers do not get a secret; declare `owner`, `group` and `mode`",
                resolved.display_path
            )));
        }
        let changes_owner = now.as_ref().is_some_and(|stat| ownership(stat, attributes).is_some());
        let owner = attributes.owner;
        let is_takeover = now.as_ref().map_or_else(
            || inherits_foreign_access_list(&resolved.parent, owner),
            |stat| is_takeover(stat, owner),
        );
        // Policy names the readers of the secret, so no access list adds any.
        let has_named_readers = is_new_secret
            && self
                .permissions()
                .secret_limit
                .as_ref()
                .is_some_and(|limit| limit.accounts.is_some());
        let (attributes, loses_capabilities) = match old_file {
            Some((handle, stat))
                if self.has_planted_privilege(&resolved, (handle.as_fd(), stat), attributes)? =>
            {
                (with_plain_mode(attributes, stat), true)
            }
            _ => (attributes, changes_owner),
        };
        let attributes =
            self.new_file_attributes(request, &resolved, now.as_ref(), attributes, content)?;
        object.last_observation.get().expect(
            now.as_ref(),
            MatchLevel::State,
            &resolved.display_path,
        )?;
        let extended = match self.existing_extended_attributes(request, &resolved, old_file)? {
            _ if may_be_planted => Some(ExtendedAttributes::default()),
            None if is_new_secret => Some(ExtendedAttributes::default()),
            Some(extended) if changes_owner && is_new_secret => {
                Some(extended.without(&[CAPABILITY, ACCESS_LIST]))
            }
            Some(extended) if loses_capabilities => Some(extended.without(&[CAPABILITY])),
            extended => extended,
        };
        self.record_resolved(object.path.as_bytes(), &resolved, Extent::Whole)?;
        let (file, staging) = self.create_staged(resolved)?;
        self.warn_of_unreadable_keys(&object.path, &file);
        self.mark_if_secret(
            request,
            &object.path,
            &staging.resolved,
            file.as_fd(),
            content,
            attributes.mode,
        )?;
        copy_content(
            &staging.resolved,
            file.as_fd(),
            content,
            self.assets().as_ref(),
            self.deadline(),
        )?;
        if let Some(extended) = extended {
            set_attributes_on_fd(
                &staging.resolved,
                file.as_fd(),
                Attributes { mode: None, ..attributes },
            )?;
            extended.apply_to(&staging.resolved, file.as_fd())?;
        }
        if is_takeover || has_named_readers {
            clear_access_lists(&staging.resolved, file.as_fd())?;
        }
        set_attributes_on_fd(&staging.resolved, file.as_fd(), attributes)?;
        rustix::fs::fsync(&file)
            .map_err(|errno| staging.resolved.failed("syncing the new content of", errno))?;
        let changes = self.changes();
        let is_secret = self.is_secret(content);
        Ok(Staged {
            path: object.path.clone(),
            last_observation: object.last_observation.clone(),
            file,
            staging,
            is_secret,
            changed_before,
            changes,
        })
    }

    /// Returns the attributes of a secret in a directory that others can write. It takes none from
    /// the existing file or the directory.
    pub(super) fn attributes_of_secret(&self, declared: Attributes) -> Attributes {
        let (user, group) = self.node().run_as();
        let Attributes { owner, group: declared_group, mode } = declared;
        Attributes {
            owner: owner.or(Some(user)),
            group: declared_group.or(Some(group)),
            mode: mode.or(Some(NEW_SECRET_MODE)),
        }
    }

    /// Returns the attributes of the new file. Requested values come first, then those of the
    /// existing file, then defaults.
    fn new_file_attributes(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        now: Option<&Stat>,
        attributes: Attributes,
        content: &FileContent,
    ) -> Result<Attributes, HostCallError> {
        let kind = now.map(FileKind::of).transpose()?;
        let has_mode = attributes.mode.is_some();
        let attributes = match (kind, now) {
            (Some(FileKind::Directory), _) => {
                return Err(HostCallError::WrongKind(format!(
                    "`{}` is a directory, which a file cannot replace",
                    resolved.display_path
                )));
            }
            (Some(FileKind::File), Some(stat)) => {
                if matches!(content, FileContent::Inline(_)) && self.has_read_secret {
                    self.authorize_secret_exposure(request, resolved, stat, attributes)?;
                }
                let attributes = with_defaults_from_stat(attributes, stat);
                // A mode that the file happens to have yields to the limit of policy.
                let widest = if has_mode {
                    None
                } else {
                    self.permissions().secret_limit.as_ref().map(|limit| limit.mode | 0o7000)
                };
                let mode = attributes.mode.map(|mode| mode & widest.unwrap_or(mode));
                if let Some(narrowed) = mode
                    && mode != attributes.mode
                {
                    self.log.add(Level::Warning, &format!("the policy's rule for the secret narrows the mode to {narrowed:04o}; if another user must read the file, set `mode` and `accounts` in that rule"));
                }
                if !has_mode
                    && self.is_secret(content)
                    && mode.is_some_and(|mode| mode & 0o004 != 0)
                {
                    self.log.add(Level::Warning, "the file keeps its mode, so every user can read its secret; declare `mode`");
                }
                Attributes { mode, ..attributes }
            }
            _ if attributes.mode.is_some() => attributes,
            _ => Attributes { mode: Some(default_file_mode(resolved, content)?), ..attributes },
        };
        self.authorize_mode(request, attributes.mode)?;
        let directory =
            self.permissions().secret_limit.as_ref().and_then(|_| resolved.stat_name(b".").ok()?);
        let directory = directory.filter(|directory| directory.st_mode & SET_GROUP_ID != 0);
        let inherited = if attributes.mode.is_some_and(|mode| mode & 0o070 != 0) {
            directory.map(|directory| directory.st_gid)
        } else {
            None
        };
        self.authorize_secret_readers(
            request,
            Attributes { group: attributes.group.or(inherited), ..attributes },
        )?;
        Ok(attributes)
    }

    /// Returns the extended attributes of the existing file, or `None` if there is no file.
    fn existing_extended_attributes(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        old_file: Option<&(OwnedFd, Stat)>,
    ) -> Result<Option<ExtendedAttributes>, HostCallError> {
        let Some((handle, _)) = old_file else { return Ok(None) };
        self.authorize_capabilities(request, resolved, handle.as_fd())?;
        ExtendedAttributes::of(resolved, handle.as_fd()).map(Some)
    }

    pub(super) fn create_staged(
        &self,
        resolved: ResolvedPath,
    ) -> Result<(OwnedFd, StagedObject), HostCallError> {
        resolved.refuse_append_only()?;
        let name = self.staging_name()?;
        let flags =
            OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = rustix::fs::openat(&resolved.parent, name, flags, Mode::RUSR | Mode::WUSR)
            .map_err(|errno| match errno {
                Errno::EXIST => staging_name_taken_error(&resolved),
                _ => resolved.failed("creating a staged file next to", errno),
            })?;
        let stat = rustix::fs::fstat(&file)
            .map_err(|errno| resolved.failed("creating a staged file next to", errno))?;
        let staging = StagedObject::new(resolved, name, &stat)?;
        Ok((file, staging))
    }

    /// Returns the name to stage under. An authorized change always has one.
    pub(crate) fn staging_name(&self) -> Result<&str, HostCallError> {
        let missing =
            || HostCallError::Other("the host has no staging name for this operation".to_owned());
        self.staging().map(host_base::tree::staging::StagingName::as_str).ok_or_else(missing)
    }

    /// Implements `staged.commit`. The caller has authorized the request.
    pub(super) fn commit_staged(
        &mut self,
        request: &AccessRequest,
        staged: &mut Staged,
    ) -> Result<(), HostCallError> {
        self.check_commit_target(request, staged)?;
        staged.replace(None)
    }

    /// Returns the target of the staged file. Fails if the file can no longer be put there.
    pub(super) fn check_commit_target(
        &mut self,
        request: &AccessRequest,
        staged: &Staged,
    ) -> Result<ResolvedPath, HostCallError> {
        if staged.staging.is_in_place() {
            return Err(HostCallError::invalid(format!("`{}` is already committed", staged.path)));
        }
        let resolved = self.locate(request, &staged.path)?.require_parent()?;
        resolved.require_same_parent(&staged.staging.resolved)?;
        Ok(resolved)
    }
}
