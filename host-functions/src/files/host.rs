//! Host functions of `files`.
//!
//! Each one converts its arguments, builds its request and has it authorized. Only then does it
//! touch the node.

use host_access::{Attributes, NodePath, Permission};
use host_base::error::HostCallError;
use wasmtime::component::Resource;

use super::permissions::{PermissionChange, PermissionDifferences};
use super::symlink::check_target;
use super::{Detail, FileContent, FileHandle, Observation, Staged, requests};
use crate::shared::bindings::runtime::host::files;
use crate::shared::bindings::runtime::unstable::{backups, permissions};
use crate::shared::context::{HostContext, MAX_STAGED_FILES, handle_error};
use crate::shared::trace::Call;

impl files::Host for HostContext {
    fn discard_staged(
        &mut self,
        path: Vec<u8>,
        staging_name: String,
    ) -> Result<bool, HostCallError> {
        let path = NodePath::parse(path)?;
        let request = requests::discard_staged(&path, &staging_name);
        self.authorize(&request)?;
        self.discard(&request, &path, &staging_name)
    }
}

impl backups::Host for HostContext {
    fn commit_keeping(&mut self, staged: Resource<Staged>) -> Result<(), HostCallError> {
        let request =
            requests::commit_keeping(&self.table.get(&staged).map_err(handle_error)?.path);
        self.authorize(&request)?;
        self.run_commit(&staged, |context, staged| context.commit_staged_keeping(&request, staged))
    }
}

impl permissions::Host for HostContext {
    fn compare_permissions(
        &mut self,
        directory: Vec<u8>,
        change: permissions::Permissions,
    ) -> Result<permissions::Differing, HostCallError> {
        let path = NodePath::parse(directory)?;
        let change = PermissionChange::try_from(change)?;
        let request = requests::compare_permissions(&path);
        self.authorize(&request)?;
        let PermissionDifferences { count, first } =
            self.walk_permissions(&request, &path, change, false)?;
        Ok(permissions::Differing { count, first })
    }

    fn set_permissions(
        &mut self,
        directory: Vec<u8>,
        change: permissions::Permissions,
    ) -> Result<(), HostCallError> {
        let path = NodePath::parse(directory)?;
        let change = PermissionChange::try_from(change)?;
        let mode = Some(change.add | change.add_execute).filter(|mode| *mode != 0);
        let attributes = Attributes { owner: change.owner, group: change.group, mode };
        super::attributes::check_attributes(attributes)?;
        let request = requests::set_permissions(&path, attributes);
        self.authorize(&request)?;
        self.mark_change();
        self.walk_permissions(&request, &path, change, true).map(drop)
    }
}

impl TryFrom<permissions::Permissions> for PermissionChange {
    type Error = HostCallError;

    fn try_from(from: permissions::Permissions) -> Result<Self, HostCallError> {
        let permissions::Permissions { owner, group, remove, add, add_execute } = from;
        if (remove | (add & !0o2000) | add_execute) > 0o777 {
            return Err(HostCallError::invalid("permission bits must be from 0 to 0o777"));
        }
        Ok(Self { owner, group, remove, add, add_execute })
    }
}

impl files::HostObject for HostContext {
    fn open(&mut self, path: Vec<u8>) -> Result<Resource<FileHandle>, HostCallError> {
        let object = self.open_traced(path)?;
        self.table.push(object).map_err(handle_error)
    }

    fn observe(
        &mut self,
        object: Resource<FileHandle>,
        detail: files::Detail,
    ) -> Result<Option<files::Observation>, HostCallError> {
        let object = self.object(&object)?;
        Ok(self.observe_traced(&object, detail.into())?.map(Into::into))
    }

    fn destination(&mut self, object: Resource<FileHandle>) -> Result<Vec<u8>, HostCallError> {
        let object = self.object(&object)?;
        self.destination_traced(&object)
    }

    fn read(
        &mut self,
        object: Resource<FileHandle>,
        offset: u64,
        length: u32,
    ) -> Result<Vec<u8>, HostCallError> {
        let object = self.object(&object)?;
        self.read_traced(&object, offset, length)
    }

    fn read_directory(
        &mut self,
        object: Resource<FileHandle>,
    ) -> Result<Vec<Vec<u8>>, HostCallError> {
        let object = self.object(&object)?;
        self.read_directory_traced(&object)
    }

    fn stage(
        &mut self,
        object: Resource<FileHandle>,
        content: files::Content,
        attributes: files::Attributes,
    ) -> Result<Resource<Staged>, HostCallError> {
        let object = self.object(&object)?;
        let content = FileContent::try_from(content)?;
        let attributes = validated_attributes(attributes)?;
        let request = requests::stage(&object.path, &content, attributes);
        self.authorize(&request)?;
        if self.foreign_module.is_some() && self.staged_files >= MAX_STAGED_FILES {
            return Err(HostCallError::TooLarge(format!(
                "a resource can hold at most {MAX_STAGED_FILES} staged files; commit and drop one first"
            )));
        }

        let staged = self.stage_file(&request, &object, &content, attributes)?;
        let handle = self.table.push(staged).map_err(handle_error)?;
        self.staged_files += 1;
        Ok(handle)
    }

    fn write_in_place(
        &mut self,
        object: Resource<FileHandle>,
        content: files::Content,
        attributes: files::Attributes,
    ) -> Result<(), HostCallError> {
        let object = self.object(&object)?;
        let content = FileContent::try_from(content)?;
        let attributes = validated_attributes(attributes)?;
        let request = requests::write_in_place(&object.path, &content, attributes);
        self.authorize(&request)?;
        let written = self.write_object_in_place(&request, &object, &content, attributes);
        self.node().packages().file_changed(object.path.as_bytes());
        written
    }

    fn set_attributes(
        &mut self,
        object: Resource<FileHandle>,
        attributes: files::Attributes,
    ) -> Result<(), HostCallError> {
        let object = self.object(&object)?;
        let attributes = validated_attributes(attributes)?;
        let request = requests::set_attributes(&object.path, attributes);
        self.authorize(&request)?;
        self.set_object_attributes(&request, &object, attributes)
    }

    fn make_directory(
        &mut self,
        object: Resource<FileHandle>,
        attributes: files::Attributes,
    ) -> Result<(), HostCallError> {
        let object = self.object(&object)?;
        let attributes = validated_attributes(attributes)?;
        let request = if self.permissions().grant.builtin && attributes.mode.is_none() {
            // `file` gives a parent the owner of the directory above it.
            requests::make_directory(&object.path, Attributes::default())
                .needs(Permission::Attributes(attributes))
        } else {
            requests::make_directory(&object.path, attributes)
        };
        self.authorize(&request)?;
        self.make_object_directory(&request, &object, attributes)
    }

    fn make_symlink(
        &mut self,
        object: Resource<FileHandle>,
        target: Vec<u8>,
        attributes: files::Attributes,
    ) -> Result<(), HostCallError> {
        let object = self.object(&object)?;
        check_target(&target)?;
        // Symbolic links have no mode.
        let attributes = Attributes { mode: None, ..validated_attributes(attributes)? };
        let request = requests::make_symlink(&object.path, &target, attributes);
        self.authorize(&request)?;
        let result = self.make_object_symlink(&request, &object, &target, attributes);
        self.node().packages().file_changed(object.path.as_bytes());
        result
    }

    fn remove(
        &mut self,
        object: Resource<FileHandle>,
        recursive: bool,
    ) -> Result<(), HostCallError> {
        let object = self.object(&object)?;
        let request = requests::remove(&object.path, recursive);
        self.authorize(&request)?;
        let removed = self.remove_object(&request, &object, recursive);
        self.node().packages().file_changed(object.path.as_bytes());
        removed
    }

    fn drop(&mut self, object: Resource<FileHandle>) -> wasmtime::Result<()> {
        self.table.delete(object).map_err(handle_error)?;
        Ok(())
    }
}

impl files::HostStaged for HostContext {
    fn commit(&mut self, staged: Resource<Staged>) -> Result<(), HostCallError> {
        let request = requests::commit(&self.table.get(&staged).map_err(handle_error)?.path);
        self.authorize(&request)?;
        self.run_commit(&staged, |context, staged| context.commit_staged(&request, staged))
    }

    fn drop(&mut self, staged: Resource<Staged>) -> wasmtime::Result<()> {
        let undone = self.table.delete(staged).map_err(handle_error)?.undo();
        self.staged_files -= 1;
        // Removing the staged file restores the old state, unless something else has changed
        // since.
        if let Some((before, changes)) = undone
            && changes == self.changes()
        {
            self.clear_change_mark(before);
        }
        Ok(())
    }
}

/// Calls that a [trace](crate::shared::trace) can repeat.
impl HostContext {
    pub(crate) fn open_traced(&mut self, path: Vec<u8>) -> Result<FileHandle, HostCallError> {
        let path = NodePath::parse(path)?;
        self.authorize(&requests::open(&path))?;
        self.trace_answer(&(), || Call::Open { path: path.as_bytes().to_vec() });
        Ok(FileHandle::new(path))
    }

    pub(crate) fn observe_traced(
        &mut self,
        object: &FileHandle,
        detail: Detail,
    ) -> Result<Option<Observation>, HostCallError> {
        let request = requests::observe(&object.path, detail);
        self.authorize(&request)?;
        let found = self.observe_object(&request, object, detail)?;
        let Detail { digest, removal } = detail;
        let file = self.tracer.as_mut().and_then(|tracer| tracer.file.take());
        let metadata = found.clone().map(|found| {
            if file.is_some() { Observation { size: 0, digest: None, ..found } } else { found }
        });
        self.trace_answer(&(metadata, file), || Call::Observe {
            path: object.path.as_bytes().to_vec(),
            digest,
            removal,
        });
        Ok(found)
    }

    pub(crate) fn destination_traced(
        &mut self,
        object: &FileHandle,
    ) -> Result<Vec<u8>, HostCallError> {
        let request = requests::destination(&object.path);
        self.authorize(&request)?;
        let destination = self.destination_of(&request, object)?;
        self.trace_answer(&destination, || Call::Destination {
            path: object.path.as_bytes().to_vec(),
        });
        Ok(destination)
    }

    pub(crate) fn read_traced(
        &mut self,
        object: &FileHandle,
        offset: u64,
        length: u32,
    ) -> Result<Vec<u8>, HostCallError> {
        let request = requests::read(&object.path);
        self.authorize(&request)?;
        let bytes = self.read_object(&request, object, offset, length)?;
        self.trace_answer(&bytes, || Call::Read {
            path: object.path.as_bytes().to_vec(),
            offset,
            length,
        });
        Ok(bytes)
    }

    pub(crate) fn read_directory_traced(
        &mut self,
        object: &FileHandle,
    ) -> Result<Vec<Vec<u8>>, HostCallError> {
        let request = requests::read_directory(&object.path);
        self.authorize(&request)?;
        let names = self.read_object_directory(&request, object)?;
        self.trace_answer(&names, || Call::ReadDirectory { path: object.path.as_bytes().to_vec() });
        Ok(names)
    }
}

impl HostContext {
    /// Returns a copy of the handle, which shares the observed state with the original.
    fn object(&self, object: &Resource<FileHandle>) -> Result<FileHandle, HostCallError> {
        let FileHandle { path, last_observation } = self.table.get(object).map_err(handle_error)?;
        Ok(FileHandle { path: path.clone(), last_observation: last_observation.clone() })
    }

    /// Calls `commit` with both the context and the staged file.
    fn run_commit(
        &mut self,
        staged: &Resource<Staged>,
        commit: impl FnOnce(&mut Self, &mut Staged) -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        // The table is taken out while both are borrowed. The handle stays valid.
        let mut table = std::mem::take(&mut self.table);
        let result = table
            .get_mut(staged)
            .map_err(handle_error)
            .and_then(|staged| self.commit_with(staged, commit));
        self.table = table;
        result
    }

    /// Calls `commit`, and notes what it has changed.
    pub(super) fn commit_with(
        &mut self,
        staged: &mut Staged,
        commit: impl FnOnce(&mut Self, &mut Staged) -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        let changes = self.changes();
        let committed = commit(self, staged);
        if staged.is_in_place() && !staged.is_secret {
            self.clear_secret_mark(
                &staged.staging.resolved,
                rustix::fs::fstat(&staged.file).ok().as_ref(),
            );
        }
        if !staged.is_in_place() {
            // Nothing has changed yet, so dropping the staged file can still clear the change mark.
            self.forget_changes_since(changes);
        }
        self.node().packages().file_changed(staged.path.as_bytes());
        committed
    }
}

fn validated_attributes(attributes: files::Attributes) -> Result<Attributes, HostCallError> {
    let attributes = Attributes::from(attributes);
    super::attributes::check_attributes(attributes)?;
    Ok(attributes)
}
