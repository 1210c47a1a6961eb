//! Files that hold a secret. Their content stays hidden from other resources, in later runs too.
//!
//! A file is marked before a secret is written to it, and loses the mark when the host removes it or replaces its whole
//! content with a plain one.

use rustix::fd::BorrowedFd;
use rustix::fs::{FileType, Stat};

use super::attributes::ownership;
use super::labels::Label;
use super::object::Content;
use super::resolved_path::ResolvedPath;
use crate::access::{AccessRequest, AssetName, Attributes, NodePath, Rule, SecretLimit};
use crate::accounts::Kind;
use crate::context::HostContext;
use crate::error::CallError;
use crate::tree::secret_files::SecretFile;

/// Returns true if `content` has a private key in the format PEM.
pub(super) fn has_private_key(content: &[u8]) -> bool {
    let is_header = |line: &[u8]| line.starts_with(b"-----BEGIN ") && line.ends_with(b"PRIVATE KEY-----");
    content.split(|byte| *byte == b'\n').any(|line| is_header(line.trim_ascii()))
}

impl HostContext {
    /// Returns the mark of the object at `resolved`, if it is a file that holds a secret. No trace is kept then.
    pub(crate) fn secret_file(&mut self, resolved: &ResolvedPath, stat: &Stat) -> Option<SecretFile> {
        if !FileType::from_raw_mode(stat.st_mode).is_file() {
            return None;
        }
        let file = self.node().secret_files().find(self.node().root(), resolved, stat)?;
        self.spoil_trace();
        Some(file)
    }

    /// Returns true if the resource may read the secret that was written to `path`.
    pub(crate) fn may_read_secret(&self, path: &[u8]) -> bool {
        self.permissions().reads_secret_files
            || self.permissions().grant.files.secrets.iter().any(|pattern| pattern.matches(path))
    }

    /// Fails if the file holds a secret that the module may not read.
    pub(super) fn allow_reading(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        stat: &Stat,
    ) -> Result<(), CallError> {
        let Some(SecretFile { path, .. }) = self.secret_file(resolved, stat) else { return Ok(()) };
        if !self.may_read_secret(&path) {
            return Err(self.deny(request, Rule::SecretFile { path }));
        }
        self.has_read_secret = true;
        Ok(())
    }

    /// Fails if the file holds a secret that stays in it, and the module may not give it this mode or another owner.
    pub(super) fn allow_exposing(
        &mut self,
        request: &AccessRequest,
        resolved: &ResolvedPath,
        stat: &Stat,
        wanted: Attributes,
    ) -> Result<(), CallError> {
        let Some(SecretFile { path, widest_mode }) = self.secret_file(resolved, stat) else { return Ok(()) };
        let permissions = self.permissions();
        if !permissions.grant.builtin && !permissions.conceals_content() && !self.may_read_secret(&path) {
            return Err(self.deny(request, Rule::SecretFile { path }));
        }
        let Some(widest) = widest_mode.filter(|widest| *widest != SecretLimit::ANY_MODE) else { return Ok(()) };
        // Only a resource that may use the secret has a row that names accounts.
        let is_given_away = permissions.secret_limit.is_none() && ownership(stat, wanted).is_some();
        if wanted.mode.is_some_and(|mode| mode & 0o777 & !widest & !stat.st_mode != 0) {
            return Err(self.deny(request, Rule::SecretMode { widest }));
        }
        if is_given_away { Err(self.deny(request, Rule::SecretFile { path })) } else { Ok(()) }
    }

    /// Fails if policy does not allow a file with the resource's secrets to have these attributes.
    pub(super) fn allow_secret_readers(&mut self, request: &AccessRequest, attributes: Attributes) -> Result<(), CallError> {
        let Some(SecretLimit { mode: widest, accounts }) = self.permissions().secret_limit.clone() else { return Ok(()) };
        if attributes.mode.is_some_and(|mode| mode & 0o777 & !widest != 0) {
            return Err(self.deny(request, Rule::SecretMode { widest }));
        }
        let (Some(accounts), (own_user, own_group)) = (accounts, self.node().run_as()) else { return Ok(()) };
        let owner = attributes.owner.filter(|owner| *owner != own_user);
        let group = attributes.group.filter(|group| *group != own_group && widest & 0o070 != 0);
        for (kind, id) in owner.map(|id| (Kind::User, id)).into_iter().chain(group.map(|id| (Kind::Group, id))) {
            let name = self.node().accounts().name(self.node().root(), kind, id)?.unwrap_or_else(|| id.to_string());
            if !accounts.contains(&name) && !accounts.contains(&id.to_string()) {
                return Err(self.deny(request, Rule::SecretAccount { name }));
            }
        }
        Ok(())
    }

    /// Returns true if `content` is a secret, or if the guest may have made it from one.
    pub(super) fn is_secret(&self, content: &Content) -> bool {
        match content {
            Content::Asset(asset) => matches!(asset, AssetName::Secret(_)),
            Content::Inline(bytes) => self.has_read_secret || has_private_key(bytes),
        }
    }

    /// Returns true if `content` is a secret that the old file did not hold.
    pub(super) fn is_new_secret(&self, content: &Content) -> bool {
        match content {
            Content::Asset(_) => self.is_secret(content),
            // An editor of a file with a key has read it.
            Content::Inline(bytes) => !self.has_read_secret && bytes.starts_with(b"-----BEGIN ") && has_private_key(bytes),
        }
    }

    /// Marks `path` and labels `file`, if `content` is a secret. Call it before the first byte is written.
    pub(super) fn mark_if_secret(
        &mut self,
        path: &NodePath,
        resolved: &ResolvedPath,
        file: BorrowedFd<'_>,
        content: &Content,
    ) -> Result<(), CallError> {
        if !self.is_secret(content) {
            return Ok(());
        }
        let (root, marks) = (self.node().root(), self.node().secret_files());
        let old = || marks.at(root, resolved).or_else(|| marks.find(root, resolved, &resolved.stat().ok()??));
        // An edit keeps the limit.
        let widest_mode = self.permissions().secret_limit.as_ref().map(|limit| limit.mode).or_else(|| old()?.widest_mode);
        Label::Secret.set(file, widest_mode.map(|mode| format!("{mode:o}")).unwrap_or_default().as_bytes());
        let marked = marks.add([SecretFile { path: path.as_bytes().to_vec(), widest_mode }]);
        marked.map_err(|error| CallError::Other(format!("recording that `{path}` holds a secret: {error}")))
    }

    /// Removes the mark at `resolved`, after the file was removed or `plain` has taken its place.
    pub(super) fn unmark(&self, resolved: &ResolvedPath, plain: Option<&Stat>) {
        self.node().secret_files().unmark(self.node().root(), resolved, plain);
    }
}
