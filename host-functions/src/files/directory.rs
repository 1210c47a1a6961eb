//! Creates directories. Each one is completed under the staging name and then renamed.

use host_access::text::escape_bytes;
use host_access::{AccessRequest, Attributes, NodePath};
use host_base::error::HostCallError;
use host_base::files::atomic_replace::{StagedObject, staging_name_taken_error};
use host_base::files::new_mode::mode_of_new;
use host_base::files::object::FileHandle;
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::{
    clear_access_lists, inherits_foreign_access_list, is_new_directory,
};
use host_base::tree::resolve::{self, OPEN_DIRECTORY_FLAGS, PathTarget};
use rustix::fd::AsFd as _;
use rustix::fs::Mode;
use rustix::io::Errno;

use super::attributes::set_attributes_on_fd;
use super::requests;
use crate::processes::Writers;
use crate::shared::context::HostContext;
use crate::undo::Extent;

/// Mode that programs pass to `mkdir`, before the umask applies.
const NEW_DIRECTORY_MODE: u32 = 0o777;

pub(super) const SET_GROUP_ID: u32 = 0o2000;

impl HostContext {
    /// Checks that a program of the node may create the directory `path` for the user `owner`. The
    /// rules are those of `object.make-directory`. Such a program resolves names instead of using
    /// open descriptors, so nobody else may be able to change the directories above.
    pub(crate) fn authorize_new_directory(
        &mut self,
        path: &NodePath,
        owner: Option<u32>,
    ) -> Result<(), HostCallError> {
        // A new user has no id yet. This placeholder differs from the id of the run, so the check
        // requires the right to change owners.
        let attributes =
            Attributes { owner: owner.or(Some(u32::MAX - 1)), ..Attributes::default() };
        let request = requests::make_directory(path, Attributes::default())
            .needs(host_access::Permission::Attributes(attributes));
        self.authorize(&request)?;
        if let Some(resolved) = self.locate(&request, path)?.existing()
            && resolved.stat()?.is_some()
        {
            return Err(HostCallError::AlreadyExists);
        }
        self.check_directories_above(path.as_bytes())
    }

    /// Fails unless every existing directory above `path` belongs to root or the user of this
    /// process, and only its owner can write to it.
    pub(crate) fn check_directories_above(&self, path: &[u8]) -> Result<(), HostCallError> {
        let root = self.node().root();
        let real = self.node().real_entry(path).unwrap_or_else(|| path.to_vec());
        if let Some(directory) = root.untrusted_links().directory_above(&real)? {
            return Err(HostCallError::UnsafePath(format!(
                "a container or a third-party module can change `{}`, and so make `{}` lead anywhere; create that directory with a `file` resource",
                escape_bytes(&directory),
                escape_bytes(path)
            )));
        }

        let ends = path
            .iter()
            .enumerate()
            .filter(|(_, byte)| **byte == b'/')
            .map(|(index, _)| index.max(1));
        for end in ends {
            let directory = &path[..end];
            let PathTarget::Opened { fd, .. } = resolve::open_directory(root, directory)? else {
                return Ok(());
            };
            let doing = || format!("accessing `{}`", escape_bytes(directory));
            let stat =
                rustix::fs::fstat(&fd).map_err(|errno| HostCallError::system(errno, &doing()))?;
            if !resolve::is_trusted_directory(root, &stat) {
                return Err(HostCallError::UnsafePath(format!(
                    "`{}` can be changed by users other than root, who could make `{}` lead anywhere",
                    escape_bytes(directory),
                    escape_bytes(path)
                )));
            }
        }
        Ok(())
    }

    /// Implements `object.make-directory`. The caller has authorized the request.
    pub(super) fn make_object_directory(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        attributes: Attributes,
    ) -> Result<(), HostCallError> {
        let changed_before = self.may_have_changed();
        let staged = self.stage_directory(request, object, attributes);
        self.put_in_place(request, object, changed_before, staged, StagedObject::create)
    }

    fn stage_directory(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        attributes: Attributes,
    ) -> Result<StagedObject, HostCallError> {
        let resolved = self.locate(request, &object.path)?.require_parent()?;
        if resolved.stat()?.is_some() {
            return Err(HostCallError::AlreadyExists);
        }
        resolved.refuse_append_only()?;
        // The directory may inherit a group and an access list.
        let inherited = Writers {
            owner: self.node().run_as().0,
            mode: Writers::ROOT.mode,
            ..Writers::of(&resolved.parent)?
        };
        let real = self.require_real_path(&object.path, &resolved)?;
        self.refuse_new_writer(request, &real, None, inherited.with(attributes))?;
        self.record_resolved(object.path.as_bytes(), &resolved, Extent::Whole)?;
        let name = self.staging_name()?;
        rustix::fs::mkdirat(&resolved.parent, name, Mode::RWXU).map_err(|errno| match errno {
            Errno::EXIST => staging_name_taken_error(&resolved),
            _ => resolved.failed("creating a staged directory next to", errno),
        })?;
        let replaced = |resolved: &ResolvedPath| {
            HostCallError::Changed(format!(
                "another process replaced the staged directory next to `{}`",
                resolved.display_path
            ))
        };
        let stat = resolved.stat_name(name.as_bytes())?.ok_or_else(|| replaced(&resolved))?;
        // If others can write to the parent, one of them may already have replaced the directory.
        if stat.st_uid != self.node().run_as().0 {
            return Err(replaced(&resolved));
        }
        let staging = StagedObject::new(resolved, name, &stat)?;
        let resolved = &staging.resolved;

        let directory =
            rustix::fs::openat(&resolved.parent, name, OPEN_DIRECTORY_FLAGS, Mode::empty())
                .map_err(|errno| resolved.failed("opening the staged directory next to", errno))?;
        if !staging.is_same_object(&directory) || is_new_directory(&directory) != Ok(true) {
            return Err(replaced(resolved));
        }
        let mode = match attributes.mode {
            Some(mode) => mode,
            // The kernel has set this bit if the parent directory has it.
            None => mode_of_new(resolved, NEW_DIRECTORY_MODE)? | (stat.st_mode & SET_GROUP_ID),
        };
        if inherits_foreign_access_list(&resolved.parent, attributes.owner) {
            clear_access_lists(resolved, directory.as_fd())?;
        }
        set_attributes_on_fd(
            resolved,
            directory.as_fd(),
            Attributes { mode: Some(mode), ..attributes },
        )?;
        rustix::fs::fsync(&directory).map_err(|errno| resolved.failed("syncing", errno))?;
        Ok(staging)
    }
}
