//! Changes that the host makes to files for itself: in an [undo](crate::undo), and when it retires a resource.
//!
//! They go through the file functions, like those of a module. This code only selects the function.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use host_access::digest::Digest;
use host_access::{
    Access, AssetName, Attributes, CapabilityRequest, DenialRule, Grant, IntentGate, ModuleLabel,
    NodePath, PATH, PathPattern, Permissions, PermittedEffect, Phase,
};
use host_base::assets::{AssetSource, NoAssets};
use host_base::error::HostCallError;
use host_base::files::extended::{ACCESS_LIST, CAPABILITY, ExtendedAttributes};
use host_base::files::object::{
    FileContent, FileHandle, FileKind, LastObservation, MatchLevel, SET_ID_BITS,
};
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::names_accounts;
use rustix::fd::{AsFd as _, BorrowedFd};
use rustix::fs::Stat;
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

use super::attributes::{reopen, set_attributes_on_fd};
use super::undo::{failed, parents_of};
use super::{SecretFile, requests};
use crate::shared::context::HostContext;
use crate::shared::node::Node;
use crate::undo::{Extent, ObjectState, ParentState, PathKind, PathState};

/// Name under which the host stages objects. It makes one step at a time, and a later one removes what a crash has
/// left.
pub(super) const STAGING_NAME: &str = ".runtime-undo";

/// The log of the undo is the intent of these changes.
struct OpenGate;

impl IntentGate for OpenGate {
    fn is_open(&self) -> bool {
        true
    }
}

/// The copy of an old content, as the only asset of a step.
struct OldContent(PathBuf);

#[expect(clippy::disallowed_methods, reason = "the copy lies in the program's own state directory")]
impl AssetSource for OldContent {
    fn size(&self, _: &Digest) -> Option<u64> {
        None
    }

    fn open(&self, _: &Digest) -> io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(File::open(&self.0)?))
    }

    fn secret(&self, _: &str) -> Option<Zeroizing<Vec<u8>>> {
        std::fs::read(&self.0).ok().map(Zeroizing::new)
    }
}

impl PathState {
    fn attributes(&self) -> Attributes {
        Attributes { owner: Some(self.owner), group: Some(self.group), mode: Some(self.mode) }
    }

    fn access_list(&self) -> Option<&[u8]> {
        self.extended.iter().find(|(name, _)| name.0 == ACCESS_LIST).map(|(_, list)| &list.0[..])
    }

    /// Returns true if a user can enter a directory with this state, but not with the `other` one.
    pub(crate) fn lets_more_enter_than(&self, other: &Self) -> bool {
        let has_new_owner = self.owner != other.owner && self.owner != 0;
        let has_new_group = self.mode & 0o010 != 0
            && self.group != 0
            && (self.group != other.group || other.mode & 0o010 == 0);
        let has_new_list = self.access_list().is_some_and(names_accounts)
            && self.access_list() != other.access_list();
        other.mode & 0o001 == 0
            && (self.mode & 0o001 != 0 || has_new_owner || has_new_group || has_new_list)
    }

    fn has_capabilities(&self) -> bool {
        self.extended.iter().any(|(name, _)| name.0 == CAPABILITY)
    }

    /// Returns true if a program in this file would run with more rights than its caller.
    fn is_privileged(&self) -> bool {
        self.mode & SET_ID_BITS != 0 || self.has_capabilities()
    }

    /// Returns true if the `present` file lacks set-ID bits or capabilities of this state. It must not get them back,
    /// because a user may have mapped it meanwhile, and a write through a map clears neither.
    fn adds_privilege_to(&self, present: &Self) -> bool {
        self.mode & !present.mode & SET_ID_BITS != 0
            || (self.has_capabilities() && !present.has_capabilities())
    }

    /// Returns the copy of the file's content in the directory of a log, if there is one.
    pub(crate) fn copy_in(&self, log: &Path) -> Option<PathBuf> {
        let PathKind::File(Some(digest)) = &self.kind else { return None };
        Some(log.join(digest)).filter(|copy| rustix::fs::stat(copy).is_ok())
    }
}

impl HostContext {
    /// Creates a context in which the host can read and change every file, except protected ones and those in `deny`.
    pub(crate) fn of_host(node: &Arc<Node>, deny: &[PathPattern], deadline: Instant) -> Self {
        let mut grant = Grant::requested(true);
        grant.files.deny = deny.to_vec();
        let accesses = [Access::Read, Access::Write];
        let requests = |pattern: &PathPattern| {
            accesses.map(|access| CapabilityRequest::Files(access, pattern.clone()))
        };
        let effect = |pattern: &PathPattern| PermittedEffect {
            domain: PATH.into(),
            key: pattern.as_str().into(),
            actions: accesses.map(|access| access.as_str().to_owned()).into(),
            qualifier: None,
        };
        let permissions = Permissions {
            resource: String::new(),
            slot_prefix: String::new(),
            module: ModuleLabel { name: String::new(), digest: String::new() },
            requested: Arc::new(grant.files.read.iter().flat_map(requests).collect()),
            effects: grant.files.read.iter().map(effect).collect(),
            grant: Arc::new(grant),
            assets: [].into(),
            reads_secret_files: false,
            secret_limit: None,
            provider: None,
            holds_data: false,
            has_server: false,
        };
        let mut context = Self::new(Arc::clone(node), permissions, Arc::new(NoAssets), deadline);
        context.is_of_host = true;
        context.set_phase(Phase::Apply);
        context.set_intent(Arc::new(OpenGate), STAGING_NAME.parse().expect("it is a valid name"));
        context
    }

    /// Returns a handle on `path` that has observed the object with this `stat`. Removes what a crash has staged there.
    fn observed(&mut self, path: &[u8], stat: Option<&Stat>) -> Result<FileHandle, HostCallError> {
        let object = FileHandle::new(NodePath::parse(path.to_vec())?);
        object.last_observation.set(LastObservation::from(stat));
        self.discard(
            &requests::set_attributes(&object.path, Attributes::default()),
            &object.path,
            STAGING_NAME,
        )?;
        self.node().packages().file_changed(path);
        Ok(object)
    }

    /// Removes what a killed undo has staged beside `path`.
    pub(crate) fn discard_staged_by_undo(&mut self, path: &[u8]) {
        if let Err(error) = self.observed(path, None) {
            tracing::debug!(%error, "cannot remove what an interrupted undo has staged");
        }
    }

    /// Returns true if the file or directory may get the attributes of `earlier` without its content. Another user may
    /// have moved any object to its path, and a file with other names may be any file.
    fn is_recorded_object(
        &self,
        resolved: &ResolvedPath,
        (present, stat): (&PathState, &Stat),
        earlier: &PathState,
    ) -> Result<bool, HostCallError> {
        // The number of a device can change with a reboot.
        let is_same_inode =
            (present.identity.1, present.born) == (earlier.identity.1, earlier.born);
        let has_one_name = stat.st_nlink == 1 || present.kind == PathKind::Directory;
        // The earlier owner and mode were not meant for a secret that a later run has written.
        let has_new_secret = present.secret.is_some() && earlier.secret.is_none();
        Ok(present.kind == earlier.kind
            && !has_new_secret
            && (is_same_inode || (has_one_name && !self.may_be_planted(resolved)?)))
    }

    /// Returns the secrets beneath `directory` that every user could read, if the directory were open.
    pub(crate) fn open_secrets_beneath(&self, directory: &[u8]) -> Vec<Vec<u8>> {
        let is_open = |path: &[u8]| matches!(self.path_state(path, Extent::Attributes, false), Ok(ObjectState::Path(state)) if state.mode & 0o004 != 0);
        let marked = self.node().secret_files().paths().into_iter();
        marked.filter(|path| host_access::is_beneath(path, directory) && is_open(path)).collect()
    }

    /// Returns true unless restoring the object at `path` would give the attributes of `earlier` to another object.
    pub(crate) fn has_recorded_object(
        &self,
        path: &[u8],
        earlier: &PathState,
    ) -> Result<bool, HostCallError> {
        let Some(resolved) = self.resolve_recorded(path)? else { return Ok(true) };
        let Some((handle, stat)) = resolved.handle()? else { return Ok(true) };
        let present = self.state_of_handle(&resolved, (&handle, &stat), earlier.extent(), false)?;
        let is_created = earlier.kind == PathKind::Directory && present.kind != PathKind::Directory;
        Ok(is_created || self.is_recorded_object(&resolved, (&present, &stat), earlier)?)
    }

    /// Returns the mark of the file that is at `path` now.
    pub(crate) fn secret_mark_at(&self, path: &[u8]) -> Option<SecretFile> {
        let resolved = self.resolve_recorded(path).ok()??;
        self.node().secret_files().find(self.node().root(), &resolved, &resolved.stat().ok()??)
    }

    /// Returns the rule of the present secret limit that a file with this state would break.
    pub(crate) fn rule_against(
        &self,
        state: &PathState,
    ) -> Result<Option<DenialRule>, HostCallError> {
        self.broken_secret_rule(state.attributes(), state.access_list().is_some_and(names_accounts))
    }

    /// Gives the object at `path` this state. `log` is the directory with the copies of old contents.
    pub(crate) fn restore_path(
        &mut self,
        path: &[u8],
        state: &ObjectState,
        log: &Path,
    ) -> Result<(), HostCallError> {
        let Some(resolved) = self.resolve_recorded(path)? else {
            let path = host_access::text::escape_bytes(path);
            let missing =
                HostCallError::WrongKind(format!("the directory of `{path}` does not exist"));
            return if *state == ObjectState::Absent { Ok(()) } else { Err(missing) };
        };
        // While the handle is open, no other object gets the number of its inode.
        let found = resolved.handle()?;
        let stat = found.as_ref().map(|(_, stat)| stat);
        let object = self.observed(path, stat)?;
        let kind = stat.map(FileKind::of).transpose()?;
        let replacing = requests::commit(&object.path);
        let modifying = requests::set_attributes(&object.path, Attributes::default());
        let ObjectState::Path(state) = state else {
            return self.remove_object(&replacing, &object, false);
        };
        check_parents(&resolved, state)?;
        let mut copy = state.copy_in(log);
        // A privileged file returns as a new file, since its present owner may hold the old one open. But other names keep the old one.
        if let Some((handle, stat)) = &found
            && copy.is_some()
            && state.is_privileged()
            && stat.st_nlink > 1
            && (stat.st_dev, stat.st_ino) == state.identity
        {
            let present = self.state_of_handle(&resolved, (handle, stat), state.extent(), false)?;
            if present.owner == state.owner
                && present.mode & 0o022 == 0
                && present.kind == state.kind
                && !state.adds_privilege_to(&present)
            {
                copy = None;
            } else {
                let harmless =
                    Attributes { mode: Some(present.mode & !SET_ID_BITS), ..Attributes::default() };
                self.set_object_attributes(&modifying, &object, harmless)?;
            }
        }

        let must_go = match (&state.kind, kind) {
            (PathKind::Directory, Some(kind)) => kind != FileKind::Directory,
            (PathKind::Symlink(_), Some(kind)) => {
                !matches!(kind, FileKind::File | FileKind::Symlink)
            }
            (_, kind) => copy.is_some() && kind == Some(FileKind::Directory),
        };
        if must_go {
            self.remove_object(&replacing, &object, false)?;
        }
        // The bits of the group are those of the mask, which the group must not get before the access list is there.
        let mode = if state.access_list().is_some() { state.mode & !0o070 } else { state.mode };
        let attributes = Attributes { mode: Some(mode), ..state.attributes() };
        let existing = if must_go { None } else { found.as_ref() };
        match (&state.kind, copy, existing) {
            (PathKind::Symlink(target), ..) => {
                return self.make_object_symlink(&replacing, &object, &target.0, attributes);
            }
            (PathKind::Directory, _, None) => {
                self.make_object_directory(&modifying, &object, attributes)?
            }
            (PathKind::File(Some(digest)), Some(copy), found) => {
                self.restored_moved_secret = state.moved_secret_mode;
                let content = self.old_content(&resolved, copy, digest, state.secret.is_some())?;
                // The other names of a file that was overwritten need the old content too.
                let is_shared = found.is_some_and(|(_, stat)| {
                    stat.st_nlink > 1 && (stat.st_dev, stat.st_ino) == state.identity
                }) && !state.is_privileged()
                    && self.is_in_trusted_directory(&resolved)?;
                if !(is_shared || resolved.is_mount_point()) {
                    return self.replace_file(&object, &content, attributes, Some(state));
                }
                self.write_object_in_place(&modifying, &object, &content, attributes)?;
            }
            (_, _, Some((handle, stat))) => {
                let present =
                    self.state_of_handle(&resolved, (handle, stat), state.extent(), false)?;
                if !self.is_recorded_object(&resolved, (&present, stat), state)? {
                    return Err(replaced(&resolved));
                }

                if state.adds_privilege_to(&present) && kind == Some(FileKind::File) {
                    return Err(HostCallError::UnsafePath(format!(
                        "there is no copy of `{}`, and a user may hold it open, so it gets no set-ID bits or capabilities back; install it again",
                        resolved.display_path
                    )));
                }
                self.set_object_attributes(&modifying, &object, attributes)?;
            }
            _ => return Err(replaced(&resolved)),
        }
        let stat = resolved.stat()?.ok_or_else(|| replaced(&resolved))?;
        object.last_observation.get().expect(
            Some(&stat),
            MatchLevel::Identity,
            &resolved.display_path,
        )?;
        let open = reopen(&resolved, FileKind::of(&stat)?, &stat)?;
        open.map_or(Ok(()), |open| restore_extended(&resolved, open.as_fd(), state))
    }

    /// Checks the `copy` of an old content against its keyed digest, and makes it an asset.
    #[expect(
        clippy::disallowed_methods,
        reason = "the copy lies in the program's own state directory"
    )]
    fn old_content(
        &mut self,
        resolved: &ResolvedPath,
        copy: PathBuf,
        digest: &str,
        is_secret: bool,
    ) -> Result<FileContent, HostCallError> {
        let digest_with = |key: &str| {
            let digest = File::open(&copy).and_then(|file| {
                host_base::undo_log::hash(&file, Sha256::new_with_prefix(key), |_| {})
            });
            digest.map_err(|error| failed(resolved, "reading the old content of", &error))
        };
        if hex::encode(digest_with(&self.node().recorder().key())?) != digest {
            let path = &resolved.display_path;
            return Err(HostCallError::Other(format!(
                "the copy of the old content of `{path}` is damaged"
            )));
        }
        let name = if is_secret {
            AssetName::Secret(String::new())
        } else {
            AssetName::Plain(Digest(digest_with("")?))
        };
        self.extend_assets(Arc::new(OldContent(copy)), None);
        Ok(FileContent::Asset(name))
    }

    /// Stages and commits a file. Without a `state`, it keeps the extended attributes of the present one.
    fn replace_file(
        &mut self,
        object: &FileHandle,
        content: &FileContent,
        attributes: Attributes,
        state: Option<&PathState>,
    ) -> Result<(), HostCallError> {
        let request = requests::commit(&object.path);
        let mut staged = self.stage_file(&request, object, content, attributes)?;
        state.map_or(Ok(()), |state| {
            restore_extended(&staged.staging.resolved, staged.file.as_fd(), state)
        })?;
        self.commit_with(&mut staged, |context, staged| context.commit_staged(&request, staged))
    }

    /// Replaces the content of a file of the account database, and keeps its attributes.
    pub(crate) fn rewrite_file(&self, path: &[u8], content: &[u8]) -> Result<(), HostCallError> {
        // `deny { files }` keeps the file functions of modules from these files, and not the tools for accounts.
        let mut context = Self::of_host(self.node(), &[], self.deadline());
        let resolved = self.resolve_recorded(path)?.ok_or(HostCallError::NotFound)?;
        let object = context.observed(path, resolved.stat()?.as_ref())?;
        let content = FileContent::Inline(content.into());
        let kept = Attributes::default();
        if resolved.is_mount_point() {
            context.write_object_in_place(
                &requests::set_attributes(&object.path, kept),
                &object,
                &content,
                kept,
            )
        } else {
            context.replace_file(&object, &content, kept, None)
        }
    }

    /// Gives a directory or file of this `owner` to root alone, so that a later user with that id cannot use it.
    pub(crate) fn give_to_root(&mut self, path: &[u8], owner: u32) -> Result<(), HostCallError> {
        let is_allowed =
            |real: &Vec<u8>| real != b"/" && !self.is_denied(path) && !self.is_denied(real);
        let Some(path) = self.node().real_directory(path).filter(is_allowed) else { return Ok(()) };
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
        let extended = Vec::new();
        let state = PathState { owner, group, mode, extended, ..*state };
        self.restore_path(&path, &ObjectState::Path(state.into()), Path::new(""))
    }

    /// Returns true if a pattern in `deny` covers `path`.
    pub(crate) fn is_denied(&self, path: &[u8]) -> bool {
        let mut patterns =
            self.permissions().grant.files.deny.iter().chain(&self.denied_objects().real_patterns);
        patterns.any(|pattern| pattern.matches(path))
    }
}

/// Fails unless each directory above an object is the recorded one, or gives the same access. Another user can put any
/// of their directories in its place, and so read the object, or have root create it anywhere.
fn check_parents(resolved: &ResolvedPath, earlier: &PathState) -> Result<(), HostCallError> {
    let is_replaced = |(present, earlier): (&ParentState, &ParentState)| {
        present.identity != earlier.identity && present.access != earlier.access
    };
    let present = parents_of(resolved)?;
    let parents = || present.iter().zip(&earlier.parents);
    let depends_on_parents = earlier.secret.is_some() && earlier.mode & 0o044 != 0;

    let path = &resolved.display_path;
    if parents().any(is_replaced) {
        Err(HostCallError::UnsafePath(format!("somebody has replaced a directory above `{path}`")))
    } else if depends_on_parents && parents().any(is_opened) {
        Err(HostCallError::UnsafePath(format!(
            "somebody has opened a directory that protected the secret in `{path}`; close it, and undo again"
        )))
    } else {
        Ok(())
    }
}

/// Returns true if a directory that was closed to other users may let more of them in now.
fn is_opened((present, earlier): (&ParentState, &ParentState)) -> bool {
    let (owner, group, mode, list) = &present.access;
    let (earlier_owner, earlier_group, earlier_mode, earlier_list) = &earlier.access;
    earlier_mode & 0o001 == 0
        && (mode & !earlier_mode & 0o011 != 0
            || (owner, group, list) != (earlier_owner, earlier_group, earlier_list))
}

/// Gives an open object the extended attributes of `state`, and then the mode, which they can change.
fn restore_extended(
    resolved: &ResolvedPath,
    object: BorrowedFd<'_>,
    state: &PathState,
) -> Result<(), HostCallError> {
    let recorded = ExtendedAttributes(
        state.extended.iter().map(|(name, value)| (name.0.clone(), value.0.clone())).collect(),
    );
    if ExtendedAttributes::of(resolved, object)? == recorded && state.access_list().is_none() {
        return Ok(());
    }
    recorded.apply_to(resolved, object)?;
    set_attributes_on_fd(resolved, object, state.attributes())?;
    rustix::fs::fsync(object).map_err(|errno| resolved.failed("syncing", errno))
}

fn replaced(resolved: &ResolvedPath) -> HostCallError {
    HostCallError::Changed(format!("`{}` is another object now", resolved.display_path))
}
