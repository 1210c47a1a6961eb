//! Files that hold a secret. Their content stays hidden from other resources, in later runs too.
//!
//! A file is marked before a secret is written to it, and loses the mark when the host removes it
//! or replaces its whole content with a plain one.

use std::sync::Arc;

use host_access::text::escape_bytes;
use host_access::{
    Access, AccessRequest, AssetName, Attributes, DenialRule, ForeignWriter, NodePath, PathPattern,
    SecretLimit, is_beneath, split,
};
use host_base::error::HostCallError;
use host_base::files::labels::Label;
use host_base::files::object::{ContentName, FileContent, FileKind, Observation};
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::has_named_entries;
use host_base::tree::identity::FileIdentity;
use host_base::tree::resolve::{OPEN_DIRECTORY_FLAGS, PathTarget, open_directory};
use host_base::tree::secret_files::SecretFile;
use host_drivers::accounts::AccountKind;
use rustix::fd::BorrowedFd;
use rustix::fs::{Dir, FileType, Mode, Stat};

use super::attributes::ownership;
use crate::processes::Writers;
use crate::shared::context::HostContext;
use crate::undo::{Extent, ObjectState, PathState};

/// Returns true if `content` has a private key in the format PEM or OpenPGP, on lines of its own or
/// in a JSON string.
pub(crate) fn has_private_key(content: &[u8]) -> bool {
    let has_header = |line: &[u8]| {
        let Some(start) = memchr::memmem::find(line, b"-----BEGIN ") else { return false };
        let (before, header) = line.split_at(start);
        let end = if before.ends_with(b"\"") { memchr::memmem::find(header, b"\\n") } else { None };
        let header = end
            .map(|end| &header[..end])
            .or(before.trim_ascii().is_empty().then(|| header.trim_ascii()));
        header.is_some_and(|header| {
            header.ends_with(b"PRIVATE KEY-----") || header.ends_with(b"PRIVATE KEY BLOCK-----")
        })
    };
    content.split(|byte| *byte == b'\n').any(has_header)
}

impl HostContext {
    /// Returns the mark of the object at `resolved`, if it is a file that holds a secret.
    pub(crate) fn find_secret_mark(
        &mut self,
        resolved: &ResolvedPath,
        stat: &Stat,
    ) -> Option<SecretFile> {
        if !FileType::from_raw_mode(stat.st_mode).is_file() {
            return None;
        }
        let file = self.node().secret_files().find(self.node().root(), resolved, stat)?;
        self.trace_secret();
        Some(file)
    }

    /// Returns true if the resource may read the secret that was written to `path`.
    pub(crate) fn may_read_secret(&self, path: &[u8]) -> bool {
        self.has_grant_for_secret(path)
            || (self.permissions().reads_secret_files && !self.is_secret_of_other(path))
    }

    /// Returns true if this manifest has written a secret to the file at `resolved` before.
    pub(super) fn has_own_secret(&self, resolved: &ResolvedPath) -> bool {
        let marks = self.node().secret_files();
        marks.at(self.node().root(), resolved).is_some_and(|mark| {
            mark.manifest.is_some() && mark.manifest.as_deref() == marks.manifest()
        })
    }

    /// Returns true if the module is foreign, and the secret of `mark` is neither its own nor granted to it.
    pub(super) fn is_kept_from_module(&self, mark: &SecretFile) -> bool {
        self.permissions().foreign_module().is_some_and(|module| {
            mark.foreign_module.as_deref() != Some(module) && !self.has_grant_for_secret(&mark.path)
        })
    }

    fn has_grant_for_secret(&self, path: &[u8]) -> bool {
        self.permissions().grant.files.secrets.iter().any(|pattern| pattern.matches(path))
    }

    /// Returns true if the secret at `path` is that of another manifest, and this one has no grant for it. With `code`,
    /// this manifest is root anyway.
    pub(crate) fn is_secret_of_other(&self, path: &[u8]) -> bool {
        !self.permissions().grant.files.code
            && !self.has_grant_for_secret(path)
            && self.node().secret_files().is_of_other_manifest(path)
    }

    /// Fails if the file holds the secret of another manifest. Such a file is not shared: a pattern, a mode or a backup
    /// would each give the secret away.
    pub(super) fn refuse_secret_of_other(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
    ) -> Result<(), HostCallError> {
        if self.permissions().grant.files.code {
            return Ok(());
        }
        let paths = self.node().secret_files().marked_paths(self.node().root(), resolved);
        match paths.into_iter().find(|path| self.is_secret_of_other(path)) {
            Some(path) => Err(self.deny(request, DenialRule::SecretFile { path })),
            None => Ok(()),
        }
    }

    /// Fails if the directory at the real `path` would let more users reach a secret that is not this module's to show.
    pub(crate) fn refuse_opened_directory(
        &mut self,
        request: &AccessRequest,
        path: &[u8],
        future: Writers,
    ) -> Result<(), HostCallError> {
        let grant = &self.permissions().grant;
        if grant.builtin && grant.files.code {
            return Ok(());
        }
        let state_of = |path: &[u8]| match self.path_state(path, Extent::Attributes, false) {
            Ok(ObjectState::Path(state)) => Some(state),
            _ => None,
        };
        let is_opened = |present: Box<PathState>| {
            future.mode & !present.mode & 0o011 != 0
                || (future.owner, future.group) != (present.owner, present.group)
        };
        // The mode of its own file protects any other secret.
        let depends_on_directory = |secret: &Vec<u8>| {
            let is_guarded = if grant.builtin {
                self.is_secret_of_other(secret)
            } else {
                !self.has_grant_for_secret(secret)
            };
            let real = is_guarded.then(|| self.node().real_entry(secret)).flatten();
            real.is_some_and(|real| {
                is_beneath(&real, path)
                    && state_of(&real).is_some_and(|file| file.mode & 0o044 != 0)
            })
        };

        match self.node().secret_files().paths().into_iter().find(depends_on_directory) {
            Some(secret) if state_of(path).is_some_and(is_opened) => {
                Err(self.deny(request, DenialRule::SecretFile { path: secret }))
            }
            _ => Ok(()),
        }
    }

    /// Fails if the file holds a secret that the module may not read.
    pub(super) fn authorize_secret_read(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        stat: &Stat,
    ) -> Result<(), HostCallError> {
        let Some(SecretFile { path, .. }) = self.find_secret_mark(resolved, stat) else {
            return Ok(());
        };
        // The label of a moved secret does not say which manifest has written it.
        let moved = self.moved_secret_mode(resolved, stat);
        let may_be_of_other = moved.is_some()
            && !self.permissions().grant.files.code
            && !self.has_grant_for_secret(&path);
        if may_be_of_other || !self.may_read_secret(&path) {
            return Err(self.deny(request, DenialRule::SecretFile { path }));
        }

        self.has_read_secret = true;
        self.read_moved_secret = self.read_moved_secret.or(moved);
        Ok(())
    }

    /// Fails if the file holds a secret that stays in it, and the module may not give it this mode
    /// or another owner.
    pub(crate) fn authorize_secret_exposure(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        stat: &Stat,
        desired: Attributes,
    ) -> Result<(), HostCallError> {
        let gained = desired.mode.map_or(0, |mode| mode & 0o777 & !stat.st_mode);
        // Another user may have moved a secret, or its closed directory, to a path that the
        // manifest opens to them.
        if (gained != 0 || ownership(stat, desired).is_some())
            && self.has_moved_secret(resolved, stat)?
        {
            return Err(self.deny(request, DenialRule::SecretExposed));
        }
        let Some(SecretFile { path, widest_mode, .. }) = self.find_secret_mark(resolved, stat)
        else {
            return Ok(());
        };
        self.refuse_secret_of_other(request, resolved)?;
        if gained & 0o004 != 0 && !self.is_of_host {
            let real = self.node().real_entry(&path).unwrap_or_else(|| path.clone());
            self.refuse_foreign_writer(request, &real, gained)?;
        }
        // Any module can get a sensitive value. That lets it take readers away from a file, but add none.
        let permissions = self.permissions();
        let adds_readers = gained != 0 || ownership(stat, desired).is_some();
        if !permissions.grant.builtin
            && (adds_readers || !permissions.conceals_content())
            && !self.may_read_secret(&path)
        {
            return Err(self.deny(request, DenialRule::SecretFile { path }));
        }
        let Some(widest) = widest_mode.filter(|widest| *widest != SecretLimit::ANY_MODE) else {
            return Ok(());
        };
        // Only a resource that may use the secret has a rule that names accounts.
        let is_own = permissions.secret_limit.is_some()
            && self.node().secret_files().at(self.node().root(), resolved).is_some();
        let changes_ownership = !is_own && ownership(stat, desired).is_some();
        let is_widened = gained & !widest != 0;
        if (changes_ownership || is_widened)
            && !self.policy_names_readers(resolved, stat, desired)?
        {
            Err(self.deny(request, DenialRule::SecretExposed))
        } else {
            Ok(())
        }
    }

    /// Returns true if the object is a secret that another user could have moved here, or a closed
    /// directory with one.
    pub(super) fn has_moved_secret(
        &self,
        resolved: &ResolvedPath,
        stat: &Stat,
    ) -> Result<bool, HostCallError> {
        let is_found = match FileType::from_raw_mode(stat.st_mode) {
            FileType::RegularFile => self.moved_secret_mode(resolved, stat).is_some(),
            FileType::Directory if stat.st_mode & 0o001 == 0 => {
                self.may_be_planted(resolved)? && self.contains_moved_secret(resolved, stat, 0)?
            }
            _ => false,
        };
        Ok(is_found && self.may_be_planted(resolved)?)
    }

    /// Returns true if a secret lies, or lay, in a directory from which another user can move it.
    pub(crate) fn has_movable_secret(&self) -> bool {
        self.node().secret_files().paths().iter().any(|path| {
            let mut directories =
                std::iter::successors(split(path), |(directory, _)| split(directory));
            let nearest = directories.find_map(|(directory, name)| {
                match open_directory(self.node().root(), directory) {
                    Ok(PathTarget::Opened { fd, .. }) => Some(ResolvedPath {
                        parent: fd.into(),
                        name: name.to_vec(),
                        display_path: String::new(),
                    }),
                    _ => None,
                }
            });
            nearest.is_none_or(|resolved| self.may_be_planted(&resolved).unwrap_or(true))
        })
    }

    fn contains_moved_secret(
        &self,
        resolved: &ResolvedPath,
        stat: &Stat,
        depth: usize,
    ) -> Result<bool, HostCallError> {
        /// Maximum depth of a secret that a manifest has put into the directory.
        const MAX_DEPTH: usize = 32;
        self.check_deadline()?;

        let kind = FileType::from_raw_mode(stat.st_mode);
        if !kind.is_dir() || depth == MAX_DEPTH {
            return Ok(kind.is_file() && self.moved_secret_mode(resolved, stat).is_some());
        }

        let failed = |errno| resolved.failed("listing", errno);
        let parent = rustix::fs::openat(
            &resolved.parent,
            &resolved.name,
            OPEN_DIRECTORY_FLAGS,
            Mode::empty(),
        )
        .map(Arc::new)
        .map_err(failed)?;
        if FileIdentity::of_fd(&parent) != Ok(FileIdentity::of(stat)) {
            return Ok(true);
        }

        for entry in Dir::read_from(&parent).map_err(failed)? {
            let name = entry.map_err(failed)?.file_name().to_bytes().to_vec();
            let display_path = format!("{}/{}", resolved.display_path, escape_bytes(&name));
            let inner = ResolvedPath { parent: Arc::clone(&parent), name, display_path };
            if !matches!(inner.name.as_slice(), b"." | b"..")
                && let Some(stat) = inner.stat()?
                && self.contains_moved_secret(&inner, &stat, depth + 1)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn moved_secret_mode(&self, resolved: &ResolvedPath, stat: &Stat) -> Option<u32> {
        self.node().secret_files().moved_secret_mode(self.node().root(), resolved, stat)
    }

    /// Fails if policy does not allow a file with the resource's secrets to have these attributes.
    pub(super) fn authorize_secret_readers(
        &mut self,
        request: &AccessRequest,
        attributes: Attributes,
    ) -> Result<(), HostCallError> {
        self.broken_secret_rule(attributes, false)?
            .map_or(Ok(()), |rule| Err(self.deny(request, rule)))
    }

    /// Returns true if the `secret` rules of today's policy list the accounts and the mode that a marked
    /// file would get. A rule without `accounts` names nobody.
    fn policy_names_readers(
        &self,
        resolved: &ResolvedPath,
        stat: &Stat,
        desired: Attributes,
    ) -> Result<bool, HostCallError> {
        let files = self.node().secret_files();
        let Some(mark) = files.at(self.node().root(), resolved) else { return Ok(false) };
        let limits: Option<Vec<_>> =
            mark.secrets.iter().map(|name| files.current_limit(name, &mark.path)).collect();
        let limit = limits.and_then(|limits| limits.into_iter().reduce(SecretLimit::intersection));
        let Some(limit) = limit.filter(|limit| limit.accounts.is_some()) else { return Ok(false) };
        let future = Attributes {
            owner: desired.owner.or(Some(stat.st_uid)),
            group: desired.group.or(Some(stat.st_gid)),
            mode: desired.mode.or(Some(stat.st_mode)),
        };
        let names_accounts = resolved.handle()?.is_some_and(|(file, _)| has_named_entries(file));
        Ok(self.broken_rule_of(limit, future, names_accounts)?.is_none())
    }

    /// Marks a file that has the secret of the resource already, and that no run will write.
    pub(super) fn mark_found_secret(
        &self,
        path: &NodePath,
        resolved: &ResolvedPath,
    ) -> Result<(), HostCallError> {
        let permissions = self.permissions();
        let is_managed = permissions.grant.builtin
            && permissions
                .effects
                .iter()
                .any(|effect| effect.permits(Access::Write, path.as_bytes()));
        let marks = self.node().secret_files();
        let is_marked = || {
            marks.at(self.node().root(), resolved).is_some_and(|mark| mark.foreign_module.is_none())
        };
        if !is_managed || is_marked() {
            return Ok(());
        }

        let mark = SecretFile::limited(path.as_bytes().to_vec(), permissions.secret_limit.as_ref());
        marks.add([mark]).map_err(|error| {
            HostCallError::Other(format!("recording that `{path}` holds a secret: {error}"))
        })
    }

    /// Notes a file that has the resource's secret already, and more readers than policy allows.
    pub(super) fn note_exposed_secret(
        &mut self,
        path: &NodePath,
        resolved: &ResolvedPath,
        found: &Observation,
    ) -> Result<(), HostCallError> {
        if self.permissions().secret_limit.is_none() || found.kind != FileKind::File {
            return Ok(());
        }
        let is_written = self
            .permissions()
            .effects
            .iter()
            .any(|effect| effect.permits(Access::Write, path.as_bytes()));
        let has_limit = self
            .node()
            .secret_files()
            .at(self.node().root(), resolved)
            .is_some_and(|mark| mark.widest_mode.is_some());
        let has_secret = matches!(found.digest, Some(ContentName::Asset(AssetName::Secret(_))));
        let attributes = Attributes {
            owner: Some(found.owner),
            group: Some(found.group),
            mode: Some(found.mode),
        };
        let names_accounts =
            || resolved.handle().ok().flatten().is_some_and(|(file, _)| has_named_entries(file));
        if is_written
            && (has_limit || has_secret)
            && let Some(rule) = self.broken_secret_rule(attributes, names_accounts())?
        {
            self.spoil_trace();
            self.exposed_secret =
                Some(format!("`{path}` holds a secret, and has too many readers: {rule}"));
        }
        Ok(())
    }

    /// `names_accounts` is true if the access list of the file names a user or a group.
    pub(super) fn broken_secret_rule(
        &self,
        attributes: Attributes,
        names_accounts: bool,
    ) -> Result<Option<DenialRule>, HostCallError> {
        let limit = self.permissions().secret_limit.clone();
        limit.map_or(Ok(None), |limit| self.broken_rule_of(limit, attributes, names_accounts))
    }

    fn broken_rule_of(
        &self,
        SecretLimit { mode: widest, accounts, .. }: SecretLimit,
        attributes: Attributes,
        names_accounts: bool,
    ) -> Result<Option<DenialRule>, HostCallError> {
        if attributes.mode.is_some_and(|mode| mode & 0o777 & !widest != 0) {
            return Ok(Some(DenialRule::SecretMode { widest }));
        }
        let (Some(accounts), (own_user, own_group)) = (accounts, self.node().run_as()) else {
            return Ok(None);
        };
        // The bits of the group are the most that such an account gets.
        if names_accounts && attributes.mode.is_some_and(|mode| mode & 0o070 != 0) {
            return Ok(Some(DenialRule::SecretAccessList));
        }
        let owner = attributes.owner.filter(|owner| *owner != own_user);
        let group = attributes.group.filter(|group| *group != own_group && widest & 0o070 != 0);
        for (kind, id) in owner
            .map(|id| (AccountKind::User, id))
            .into_iter()
            .chain(group.map(|id| (AccountKind::Group, id)))
        {
            let name = self
                .node()
                .accounts()
                .name(self.node().root(), kind, id)?
                .unwrap_or_else(|| id.to_string());
            if !accounts.contains(&name) && !accounts.contains(&id.to_string()) {
                return Ok(Some(DenialRule::SecretAccount { name }));
            }
        }
        Ok(None)
    }

    /// Returns true if `content` is a secret, or if the guest may have made it from one.
    pub(super) fn is_secret(&self, content: &FileContent) -> bool {
        match content {
            FileContent::Asset(asset) => matches!(asset, AssetName::Secret(_)),
            FileContent::Inline(bytes) => self.has_read_secret || has_private_key(bytes),
        }
    }

    /// Returns true if `content` is a secret that the old file did not hold.
    pub(super) fn is_new_secret(&self, content: &FileContent) -> bool {
        match content {
            FileContent::Asset(_) => self.is_secret(content),
            FileContent::Inline(_) if self.adds_secret => true,
            // An editor of a file with a key has read it.
            FileContent::Inline(bytes) => {
                !self.has_read_secret && bytes.starts_with(b"-----BEGIN ") && has_private_key(bytes)
            }
        }
    }

    /// Marks `path` and labels `file`, if `content` is a secret. Call it before the first byte is
    /// written.
    pub(super) fn mark_if_secret(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        resolved: &ResolvedPath,
        file: BorrowedFd<'_>,
        content: &FileContent,
        mode: Option<u32>,
    ) -> Result<(), HostCallError> {
        if !self.is_secret(content) {
            return Ok(());
        }
        // Admission has compared the path as it is written, and without the number of a backup. A module may have put a link on it.
        let real = self
            .real_path_of(path.as_bytes(), resolved)?
            .unwrap_or_else(|| path.as_bytes().to_vec());
        if let Some(limit) = &self.permissions().secret_limit
            && (real != path.as_bytes() || !self.permissions().grant.builtin)
            && !limit.allows_path(&real)
        {
            return Err(self.deny(request, DenialRule::SecretPath { path: real }));
        }
        if self.is_new_secret(content) {
            self.refuse_foreign_writer(request, &real, mode.unwrap_or_default())?;
        }

        let root = self.node().root();
        let marks = self.node().secret_files();
        let old = || {
            marks.at(root, resolved).or_else(|| marks.find(root, resolved, &resolved.stat().ok()??))
        };
        // An edit keeps the limit.
        let mut mark =
            SecretFile::limited(path.as_bytes().to_vec(), self.permissions().secret_limit.as_ref());
        mark.widest_mode = mark.widest_mode.or_else(|| old()?.widest_mode);
        // Only a write gives a file to a manifest. An edit leaves it with the manifest that it has.
        let is_edit = matches!(content, FileContent::Inline(_)) && self.has_read_secret;
        let earlier = if is_edit { old().and_then(|old| old.manifest) } else { None };
        mark.manifest = earlier.or_else(|| marks.manifest().map(str::to_owned));
        mark.foreign_module = self.permissions().foreign_module().map(str::to_owned);
        // An edit of a moved secret leaves it one.
        let moved = if is_edit { self.read_moved_secret } else { None };
        let moved = moved.or(self.restored_moved_secret);
        let label = moved.map_or_else(
            || mark.label(),
            |widest| SecretFile { widest_mode: Some(widest), ..SecretFile::at(Vec::new()) }.label(),
        );
        Label::Secret.set(file, label.as_bytes());
        // The link on the declared path may go, or lead elsewhere.
        let behind_link = (real != mark.path).then(|| SecretFile { path: real, ..mark.clone() });
        let marked = marks.add([mark].into_iter().chain(behind_link));
        marked.map_err(|error| {
            HostCallError::Other(format!("recording that `{path}` holds a secret: {error}"))
        })
    }

    /// Fails if a foreign module that may not read a secret at the real `path` could change that file. If `mode` lets
    /// every user read the file, only its directories protect the secret. The module must then not be able to open one.
    fn refuse_foreign_writer(
        &mut self,
        request: &AccessRequest,
        path: &[u8],
        mode: u32,
    ) -> Result<(), HostCallError> {
        let grant = Arc::clone(&self.permissions().grant);
        let upwards = std::iter::successors(Some(path), |path| Some(split(path)?.0));
        let protecting: Vec<&[u8]> = if mode & 0o004 == 0 { vec![path] } else { upwards.collect() };
        let covers =
            |patterns: &[PathPattern], path| patterns.iter().any(|pattern| pattern.matches(path));
        let could_get_secret = |writer: &&ForeignWriter| {
            protecting.iter().any(|path| covers(&writer.write, path))
                && !covers(&writer.secrets, path)
        };

        match grant.files.foreign_writers.iter().find(could_get_secret) {
            Some(writer) => {
                let rule = DenialRule::SecretBesideModule {
                    module: writer.module.clone(),
                    path: path.to_vec(),
                };
                Err(self.deny(request, rule))
            }
            None => Ok(()),
        }
    }

    /// Removes the mark at `resolved`, after the file was removed or `plain` has taken its place.
    pub(super) fn clear_secret_mark(&self, resolved: &ResolvedPath, plain: Option<&Stat>) {
        self.node().secret_files().unmark(self.node().root(), resolved, plain);
    }
}
