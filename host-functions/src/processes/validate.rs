//! Validations: a program checks the planned state of the node before anything is written.

use std::io::Read as _;
use std::path::PathBuf;
use std::sync::Arc;

use host_access::{Access, AssetName, PermittedEffect, SecretForm, Sensitivity};
use zeroize::Zeroizing;

use super::native::{PlannedContent, PlannedKind, PlannedObject, PrivateCopy, ProcessStatus};
use super::{Command, requests};
use crate::context::HostContext;
use crate::error::HostCallError;
use crate::files::FileContent;

/// Result of a validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorResult {
    /// Exit status of the program. Code 0 accepts the planned state.
    pub ended: ProcessStatus,
    /// Complete output of both streams, not escaped. `None` if the program may have read a secret.
    pub output: Option<String>,
    /// Sockets that the program could not reach.
    pub blocked: Vec<String>,
}

impl HostContext {
    /// Loads the content of an object that this resource plans. Returns `None` if it has more than
    /// `room` bytes, cannot be read, or is not covered by the resource's effects.
    pub fn load_planned(
        &self,
        object: PlannedObject<FileContent>,
        room: usize,
    ) -> Option<PlannedObject> {
        let PlannedObject { path, kind, owner, group, mode } = object;
        let key = path.as_os_str().as_encoded_bytes();
        let is_own = |effect: &PermittedEffect| {
            effect.permits(Access::Write, key) || effect.permits_make_directory(key)
        };
        if !self.permissions().effects.iter().any(is_own) {
            return None;
        }
        let kind = match kind {
            PlannedKind::Absent => PlannedKind::Absent,
            PlannedKind::Directory => PlannedKind::Directory,
            PlannedKind::Symlink(target) => PlannedKind::Symlink(target),
            PlannedKind::File(None) => PlannedKind::File(None),
            PlannedKind::File(Some(content)) => {
                PlannedKind::File(Some(self.load_content(&content, room)?))
            }
        };
        Some(PlannedObject { path, kind, owner, group, mode })
    }

    fn load_content(&self, content: &FileContent, room: usize) -> Option<PlannedContent> {
        let asset = match content {
            FileContent::Asset(asset) => asset,
            FileContent::Inline(bytes) => {
                let bytes = Arc::new(Zeroizing::new(bytes.to_vec()));
                return (bytes.len() <= room)
                    .then_some(PlannedContent { bytes, is_secret: self.has_read_secret });
            }
        };
        let is_secret = *self.permissions().assets.get(asset)? == Sensitivity::Sensitive;
        let bytes = match asset {
            AssetName::Secret(slot) => self.plain_secret(slot)?,
            AssetName::Plain(digest) => {
                let size = usize::try_from(self.assets().size(digest)?)
                    .ok()
                    .filter(|size| *size <= room)?;
                let mut bytes = Zeroizing::new(Vec::with_capacity(size));
                self.assets().open(digest).ok()?.take(size as u64).read_to_end(&mut bytes).ok()?;
                bytes
            }
        };
        (bytes.len() <= room).then(|| PlannedContent { bytes: Arc::new(bytes), is_secret })
    }

    /// Returns the value in `slot`, if policy lets the module pass it on as it is.
    fn plain_secret(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>> {
        self.assets()
            .secret(slot)
            .filter(|_| self.permissions().allows_form(slot, &SecretForm::Plain))
    }

    /// Empties the planned secrets of other resources, and returns the secret files to hide. A
    /// module could learn their content from the exit code of its validator.
    fn hide_foreign_secrets(&self, planned: &mut [PlannedObject]) -> Vec<PathBuf> {
        let mut hidden = self.secret_files_not_granted();
        for object in planned {
            let key = object.path.as_os_str().as_encoded_bytes();
            let PlannedKind::File(Some(content)) = &mut object.kind else { continue };
            let is_own = |bytes: &[u8]| {
                self.permissions().assets.keys().any(|asset| {
                    matches!(asset, AssetName::Secret(slot) if self.plain_secret(slot).is_some_and(|own| **own == *bytes))
                })
            };
            if content.is_secret && !is_own(&content.bytes) && !self.may_read_secret(key) {
                *content = PlannedContent::default();
            }
            hidden.retain(|path| *path != object.path);
        }
        hidden
    }

    /// Runs `command` on a private copy of the node where the `planned` objects already exist.
    /// Needs the rights of `processes.query`.
    pub fn validate(
        &mut self,
        command: &Command,
        mut planned: Vec<PlannedObject>,
    ) -> Result<ValidatorResult, HostCallError> {
        command.check()?;
        let request = requests::query(command, self.inputs(command)?);
        self.authorize(&request)?;
        self.check_files_run(&request, command)?;
        let is_builtin = self.permissions().grant.builtin;
        let hidden = if is_builtin { Vec::new() } else { self.hide_foreign_secrets(&mut planned) };
        let is_secret =
            |object: &&PlannedObject| object.content().is_some_and(|content| content.is_secret);
        let mut watched = self.node().secret_files().existing(self.node().root());
        watched.extend(planned.iter().filter(is_secret).map(|object| object.path.clone()));
        let known_secret_files = self.known_secret_files();
        let report = self.query_program(
            command,
            PrivateCopy {
                objects: planned,
                hidden,
                watched,
                known_secret_files,
                denies_moved_secrets: !is_builtin,
                requires_open_watch: !is_builtin && self.has_movable_secret(),
                ..PrivateCopy::default()
            },
        )?;
        self.refuse_moved_secret(&report, command)?;
        let output = Zeroizing::new([report.stdout.as_slice(), report.stderr.as_slice()].concat());
        let has_read_secret = report.touched_watched
            || report.opened_moved_secret.unwrap_or_else(|| self.has_movable_secret());
        // Validators open private keys that no run wrote, and their messages are needed. So only a
        // printed key counts.
        let has_key = memchr::memmem::find(&output, b"PRIVATE KEY-----")
            .or(memchr::memmem::find(&output, b"KEY BLOCK-----"))
            .is_some();
        let is_withheld = command.withholds_output()
            || self.permissions().conceals_content()
            || has_read_secret
            || has_key;
        let output = (!is_withheld).then(|| String::from_utf8_lossy(&output).into_owned());
        Ok(ValidatorResult { ended: report.ended, output, blocked: report.blocked })
    }
}
