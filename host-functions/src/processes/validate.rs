//! Validations: a program checks the planned state of the node before anything is written.

use std::io::Read as _;
use std::os::unix::ffi::OsStringExt as _;

use host_access::{AssetName, Attributes, NodePath, SecretForm, Sensitivity, join};
use host_base::error::HostCallError;
use host_base::native::{
    PlannedContent, PlannedKind, PlannedObject, PrivateCopy, ProcessReport, ProcessStatus,
    SensitiveBytes,
};
use host_base::tree::resolve::open_directory;
use zeroize::Zeroizing;

use super::{Command, checks, requests};
use crate::files::{self, FileContent};
use crate::shared::context::HostContext;
use crate::undo::RecordedValidator;

/// Result of a validation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValidatorResult {
    /// Exit status of the program. Code 0 accepts the planned state.
    pub ended: ProcessStatus,
    /// Complete output of both streams, not escaped. `None` if the program may have read a secret.
    pub output: Option<String>,
    /// Says how the sandbox may have caused the failure of the program.
    pub sandbox_cause: Option<String>,
}

impl HostContext {
    /// Returns an object that this resource plans, with its content and its path without links. `None` if the content
    /// has more than `room` bytes, or cannot be read.
    ///
    /// # Errors
    /// If the resource could not write the object.
    pub fn load_planned(
        &mut self,
        object: PlannedObject<FileContent>,
        room: usize,
    ) -> Result<Option<PlannedObject>, HostCallError> {
        let PlannedObject { path, kind, owner, group, mode } = object;
        let path = NodePath::parse(path.into_os_string().into_vec())?;
        let plain = Attributes::default();
        let request = match &kind {
            PlannedKind::Directory => files::requests::make_directory(&path, plain),
            PlannedKind::Symlink(target) => {
                files::requests::make_symlink(&path, target.as_os_str().as_encoded_bytes(), plain)
            }
            PlannedKind::Absent | PlannedKind::File(_) => files::requests::commit(&path),
        };
        let real = match path.split() {
            Some((parent, name)) => join(open_directory(self.node().root(), parent)?.path(), name),
            None => b"/".to_vec(),
        };
        self.authorize_planned(&request, &real)?;
        let kind = match kind {
            PlannedKind::Absent => PlannedKind::Absent,
            PlannedKind::Directory => PlannedKind::Directory,
            PlannedKind::Symlink(target) => PlannedKind::Symlink(target),
            PlannedKind::File(None) => PlannedKind::File(None),
            PlannedKind::File(Some(content)) => match self.load_content(&content, room) {
                None => return Ok(None),
                content => {
                    self.planned_files.push(real.clone());
                    PlannedKind::File(content)
                }
            },
        };
        Ok(Some(PlannedObject {
            path: std::ffi::OsString::from_vec(real).into(),
            kind,
            owner,
            group,
            mode,
        }))
    }

    pub(crate) fn load_content(
        &self,
        content: &FileContent,
        room: usize,
    ) -> Option<PlannedContent> {
        let asset = match content {
            FileContent::Asset(asset) => asset,
            FileContent::Inline(bytes) => {
                let bytes = SensitiveBytes::new(bytes.to_vec());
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
        (bytes.len() <= room)
            .then(|| PlannedContent { bytes: SensitiveBytes::new(bytes), is_secret })
    }

    /// Returns the value in `slot`, if policy lets the module pass it on as it is.
    fn plain_secret(&self, slot: &str) -> Option<Zeroizing<Vec<u8>>> {
        if self.permissions().allows_form(slot, &SecretForm::Plain) {
            self.assets().secret(slot)
        } else {
            None
        }
    }

    /// Empties the planned secrets of other resources. A module could learn their content from the exit code of its
    /// validator.
    fn empty_foreign_secrets(&self, planned: &mut [PlannedObject]) {
        for object in planned {
            let key = object.path.as_os_str().as_encoded_bytes();
            let PlannedKind::File(Some(content)) = &mut object.kind else { continue };
            let is_own = |bytes: &[u8]| {
                self.permissions().assets.keys().any(|asset| {
                    matches!(asset, AssetName::Secret(slot) if self.plain_secret(slot).is_some_and(|own| **own == *bytes))
                })
            };
            // A comparison with the secret of another file would confirm a guess.
            let is_own_file = self.planned_files.iter().any(|path| path == key);
            if content.is_secret
                && !(is_own_file && is_own(&content.bytes))
                && !self.may_read_secret(key)
            {
                *content = PlannedContent::default();
            }
        }
    }

    /// Runs `command` on a private copy of the node where the `planned` objects already exist.
    /// Needs the rights of `processes.query`.
    pub fn validate(
        &mut self,
        command: &Command,
        planned: Vec<PlannedObject>,
    ) -> Result<ValidatorResult, HostCallError> {
        command.check()?;
        let request = requests::query(command, self.inputs(command)?);
        self.authorize(&request)?;
        self.check_files_run(&request, command)?;
        self.run_validator(command, planned)
    }

    /// Records that `command` has accepted the files of this resource, so that an undo lets it check the restored files too.
    /// Call it before the change.
    pub fn record_validator(&self, command: &Command) {
        // The program of a foreign module could hold up a rollback.
        if !self.permissions().grant.builtin {
            return;
        }
        let Ok(inputs) = self.inputs(command) else { return };

        let withhold = command.withholds_output() || self.permissions().conceals_content();
        let command = Command { withhold, ..command.clone() };
        self.append_validator(RecordedValidator {
            command,
            inputs,
            module: self.recorded_module(),
        });
    }

    /// Does the work of [`Self::validate`] for a command that is authorized.
    pub(crate) fn run_validator(
        &mut self,
        command: &Command,
        mut planned: Vec<PlannedObject>,
    ) -> Result<ValidatorResult, HostCallError> {
        let denied = &self.permissions().grant.files.deny;
        planned.retain(|object| {
            let path = object.path.as_os_str().as_encoded_bytes();
            !denied.iter().any(|pattern| pattern.matches(path))
        });
        if !self.permissions().grant.builtin {
            // The sandbox shows a planned file even where it would hide the real one.
            let files = &self.permissions().grant.files;
            planned.retain(|object| {
                let path = object.path.as_os_str().as_encoded_bytes();
                let mut granted = files.read.iter().chain(&files.write);
                object.content().is_none() || granted.any(|pattern| pattern.matches(path))
            });
            self.empty_foreign_secrets(&mut planned);
        }

        let is_secret =
            |object: &&PlannedObject| object.content().is_some_and(|content| content.is_secret);
        let mut view = self.private_copy(command)?;
        // The output goes into the report, so even a secret that the module may read counts.
        view.known_secret_files = self.known_secret_files();
        view.watched = self.node().secret_files().existing(self.node().root());
        view.watched.extend(planned.iter().filter(is_secret).map(|object| object.path.clone()));
        view.objects = planned;

        let has_sandbox = !host_base::container::lacks_namespaces();
        let may_read_unseen = !has_sandbox && self.node().secret_files().has_ever_marked();
        let report = self.query_program(command, view.clone())?;
        self.refuse_moved_secret(&report, command)?;

        // The watch slows a program down, and a validator that passes has passed.
        let has_failed = has_sandbox && matches!(report.ended, ProcessStatus::Exited(1..));
        let sandbox_cause =
            if has_failed { self.sandbox_cause(command, view, &report) } else { None };

        let output = Zeroizing::new([&*report.stdout, &*report.stderr].concat());
        let has_read_secret = may_read_unseen
            || report.touched_watched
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

        if is_withheld && report.ended != ProcessStatus::Exited(0) {
            self.reveal(command, &report);
        }
        let output = (!is_withheld).then(|| String::from_utf8_lossy(&output).into_owned());
        Ok(ValidatorResult { ended: report.ended, output, sandbox_cause })
    }

    fn sandbox_cause(
        &mut self,
        command: &Command,
        view: PrivateCopy,
        failed: &ProcessReport,
    ) -> Option<String> {
        if !failed.blocked.is_empty() {
            return Some(format!(
                "the program cannot connect to {} during a validation",
                failed.blocked.join(", ")
            ));
        }
        checks::weakness(failed).or_else(|| {
            let view = PrivateCopy { named_paths: Some(checks::named_paths(command)), ..view };
            checks::blind_spot(&self.query_program(command, view).ok()?, command)
        })
    }
}
