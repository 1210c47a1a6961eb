//! Symbolic links: finds their destination, and creates them under the staging name before
//! renaming them.

use host_access::text::escape_bytes;
use host_access::{AccessRequest, Attributes, MAX_PATH_BYTES, NodePath, is_beneath, is_for_data};
use host_base::error::HostCallError;
use host_base::files::atomic_replace::{StagedObject, staging_name_taken_error};
use host_base::files::object::{FileHandle, FileKind, MatchLevel};
use host_base::files::resolved_path::ResolvedPath;
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::{FileType, OFlags, Stat};
use rustix::io::Errno;

use super::attributes::{chown_handle, with_defaults_from_stat};
use crate::containers::Redirection;
use crate::shared::context::HostContext;
use crate::undo::Extent;

impl HostContext {
    /// Implements `object.destination`. The caller has authorized the request. The result is only
    /// a path. Any access to it needs a handle of its own.
    pub(super) fn destination_of(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
    ) -> Result<Vec<u8>, HostCallError> {
        let (path, blocked) =
            match resolve::open(self.node().root(), object.path.as_bytes(), OFlags::PATH)? {
                PathTarget::Opened { path, .. } | PathTarget::Missing { path } => (path, None),
                PathTarget::NotDirectory { at, path } => (path, Some(at)),
            };
        self.authorize_resolved(request, &path)?;
        match blocked {
            None => Ok(path),
            Some(at) => {
                Err(HostCallError::WrongKind(format!("`{}` is not a directory", escape_bytes(&at))))
            }
        }
    }

    /// Implements `object.make-symlink`. The caller has authorized the request.
    pub(super) fn make_object_symlink(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        target: &[u8],
        attributes: Attributes,
    ) -> Result<(), HostCallError> {
        let changed_before = self.may_have_changed();
        let staged = self.stage_symlink(request, object, target, attributes);
        self.put_in_place(request, object, changed_before, staged, |staging| {
            staging.replace(object.last_observation.get())
        })
    }

    /// Records that a foreign module makes a link at `path`, or with `is_tree` beneath it, that may lead anywhere. Another
    /// resource would follow that link with its own rights. `real` is the path without links.
    pub(crate) fn distrust_links(
        &self,
        path: &NodePath,
        real: &[u8],
        is_tree: bool,
    ) -> Result<(), HostCallError> {
        // A module that writes elsewhere is as powerful as root anyway.
        if !is_for_data(real) {
            return Ok(());
        }
        // One entry covers the whole tree of the resource, so that a module cannot fill the list.
        let links = self.node().root().untrusted_links();
        let tree = self
            .permissions()
            .effects
            .iter()
            .find_map(|effect| effect.written_tree_above(path.as_bytes()));
        let granted = &self.permissions().grant.files.write;
        let is_granted = |tree: &[u8]| granted.iter().any(|pattern| pattern.covers_beneath(tree));
        match tree
            .and_then(|tree| self.node().real_directory(tree))
            .filter(|tree| is_for_data(tree) && is_beneath(real, tree))
        {
            Some(tree) if is_granted(&tree) => links.add_directories([tree]),
            // The new link could lead anywhere in that directory.
            Some(tree) => Err(HostCallError::UnsafePath(format!(
                "the tree of `{path}` lies behind a link to `{}`, which the module may not write; declare the real path",
                escape_bytes(&tree)
            ))),
            None if is_tree => links.add_directories([real.to_vec()]),
            None => links.add_link(real),
        }
    }

    fn stage_symlink(
        &mut self,
        request: &AccessRequest,
        object: &FileHandle,
        target: &[u8],
        attributes: Attributes,
    ) -> Result<StagedObject, HostCallError> {
        let resolved = self.locate(request, &object.path)?.require_parent()?;
        let real = self.require_real_path(&object.path, &resolved)?;
        self.refuse_redirection(request, &real, Redirection::Link)?;
        if !self.permissions().grant.builtin {
            self.distrust_links(&object.path, &real, false)?;
        }
        self.record_resolved(object.path.as_bytes(), &resolved, Extent::Whole)?;
        let now = resolved.stat()?;
        // The engine names a mount by its path, which will no longer lead to what the container has written.
        if now.as_ref().is_some_and(|stat| matches!(FileKind::of(stat), Ok(FileKind::Symlink))) {
            self.node().root().untrusted_links().directory_above(&real)?;
        }

        let attributes = match now
            .as_ref()
            .map(|stat| FileKind::of(stat).map(|kind| (kind, stat)))
            .transpose()?
        {
            // A link that replaces a link keeps its owner.
            Some((FileKind::Symlink, stat)) => with_defaults_from_stat(attributes, stat),
            None | Some((FileKind::File, _)) => attributes,
            Some((kind, _)) => {
                return Err(HostCallError::WrongKind(format!(
                    "`{}` is {}, which a symbolic link cannot replace",
                    resolved.display_path,
                    kind.with_article()
                )));
            }
        };
        object.last_observation.get().expect(
            now.as_ref(),
            MatchLevel::State,
            &resolved.display_path,
        )?;
        stage_link(resolved, self.staging_name()?, target, attributes)
    }
}

/// Creates the link next to its target.
fn stage_link(
    resolved: ResolvedPath,
    name: &str,
    target: &[u8],
    attributes: Attributes,
) -> Result<StagedObject, HostCallError> {
    resolved.refuse_append_only()?;
    rustix::fs::symlinkat(target, &resolved.parent, name).map_err(|errno| match errno {
        Errno::EXIST => staging_name_taken_error(&resolved),
        _ => resolved.failed("creating a staged symbolic link next to", errno),
    })?;
    // In a directory of another user, that user can put any object under the name.
    let is_new_link = |stat: &Stat| {
        FileType::from_raw_mode(stat.st_mode).is_symlink()
            && stat.st_uid == rustix::process::geteuid().as_raw()
    };
    let stat = resolved.stat_name(name.as_bytes())?.filter(is_new_link).ok_or_else(|| {
        HostCallError::Changed(format!(
            "another process replaced the staged link next to `{}`",
            resolved.display_path
        ))
    })?;
    let staging = StagedObject::new(resolved, name, &stat)?;
    chown_handle(&staging.resolved, staging.handle(), &stat, attributes)?;
    Ok(staging)
}

/// Fails for a target that no link can have.
pub(super) fn check_target(target: &[u8]) -> Result<(), HostCallError> {
    if target.is_empty() || target.contains(&0) {
        return Err(HostCallError::invalid(
            "the target of a symbolic link must not be empty or contain a NUL byte",
        ));
    }
    if target.len() >= MAX_PATH_BYTES {
        return Err(HostCallError::TooLarge(format!(
            "the target of a symbolic link exceeds the limit of {} bytes",
            MAX_PATH_BYTES - 1
        )));
    }
    Ok(())
}
