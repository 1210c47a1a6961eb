//! Host functions of `tools`: the paths of unconfined programs get the checks and the undo of the file functions.

use host_access::objects::{ANY, Domain, PRIVILEGED};
use host_access::text::escape_bytes;
use host_access::{
    AccessRequest, Attributes, DenialRule, KERNEL_DIRECTORIES, NodePath, Operation, PathOperation,
    PathPattern, Permission, is_beneath, split,
};
use host_base::error::HostCallError;
use host_base::files::takeover::has_named_entries;
use host_base::tree::resolve::{self, PathTarget, is_trusted_owner};
use host_base::tree::secret_files::SecretFile;
use host_drivers::accounts::AccountKind;
use rustix::fd::AsFd;
use rustix::fs::{Mode, OFlags};

use crate::shared::bindings::runtime::unstable::tools as wit;
use crate::shared::bindings::runtime::unstable::tools::PathUse;
use crate::shared::context::HostContext;
use crate::undo::Extent;

const MAX_KEY_FILE_BYTES: u64 = 1 << 20;

/// The attributes that decide who may write a file or directory.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Writers {
    pub(crate) owner: u32,
    pub(crate) group: u32,
    pub(crate) mode: u32,
    /// True if an access list names accounts. They get the bits of the group.
    pub(crate) has_access_list: bool,
}

impl Writers {
    /// Those of a new directory of root.
    pub(crate) const ROOT: Self = Self { owner: 0, group: 0, mode: 0o755, has_access_list: false };

    pub(crate) fn of(object: &impl AsFd) -> Result<Self, HostCallError> {
        let stat = rustix::fs::fstat(object)
            .map_err(|errno| HostCallError::system(errno, "reading the owner"))?;
        Ok(Self {
            owner: stat.st_uid,
            group: stat.st_gid,
            mode: stat.st_mode,
            has_access_list: has_named_entries(object),
        })
    }

    /// Returns the writers after a change of these attributes.
    pub(crate) fn with(self, change: Attributes) -> Self {
        Self {
            owner: change.owner.unwrap_or(self.owner),
            group: change.group.unwrap_or(self.group),
            mode: change.mode.unwrap_or(self.mode),
            ..self
        }
    }
}

impl wit::Host for HostContext {
    fn declare_path(&mut self, path: String, usage: PathUse) -> Result<(), HostCallError> {
        let path = NodePath::parse(path.into_bytes())?;
        let (call, operation) = match usage {
            PathUse::Output => (Operation::Change, PathOperation::RemoveTree),
            _ => (Operation::Metadata, PathOperation::Read),
        };
        let mut request = AccessRequest::new("tools.declare-path", call, &path);
        // The answer tells who owns the path, and an undo writes it.
        if !self.permissions().grant.builtin {
            request = request.needs(Permission::Path { path: path.clone(), operation });
        }
        self.authorize(&request)?;
        self.spoil_trace();
        self.refuse_denied_path(&request, path.as_bytes())?;
        // `/proc/1/root` leads to each denied path.
        let leaves_kernel = path
            .as_bytes()
            .split(|byte| *byte == b'/')
            .any(|name| matches!(name, b"root" | b"cwd" | b"fd"));
        if matches!(usage, PathUse::Data)
            && KERNEL_DIRECTORIES.iter().any(|directory| is_beneath(path.as_bytes(), directory))
            && !leaves_kernel
        {
            return Ok(());
        }
        let real =
            resolve::open(self.node().root(), path.as_bytes(), OFlags::PATH)?.path().to_vec();
        self.authorize_resolved(&request, &real)?;
        self.refuse_denied_path(&request, &real)?;
        match usage {
            PathUse::Data => {
                let is_privileged =
                    self.permissions().grant.objects.grants(Domain::Container, PRIVILEGED, ANY);
                let pattern = self
                    .denied_patterns()
                    .find(|pattern| !is_privileged && pattern.touches_beneath(&real))
                    .map(ToString::to_string);
                pattern.map_or(Ok(()), |pattern| {
                    Err(self.deny(&request, DenialRule::PolicyDenies { pattern }))
                })
            }
            PathUse::Configuration(group) => self.require_control_by_root(&real, group.as_deref()),
            // An undo deletes all that appears there, and the path may lead elsewhere by then.
            PathUse::Output if !self.permissions().grant.builtin => Err(
                HostCallError::Unsupported("only built-in types can declare an output".to_owned()),
            ),
            PathUse::Output => {
                self.check_path(&request, &real)?;
                self.require_control_by_root(&real, None)?;
                let existing = self.tree_paths(&real)?;
                existing.iter().try_for_each(|path| self.refuse_denied_path(&request, path))?;
                existing.iter().rev().try_for_each(|path| self.record_path(path, Extent::Whole))?;
                self.record_indivisible()?;
                self.program_outputs.insert(real, existing.into_iter().collect());
                self.has_undo_command = true;
                Ok(())
            }
        }
    }
}

impl HostContext {
    pub(super) fn denied_patterns(&self) -> impl Iterator<Item = &PathPattern> {
        self.permissions().grant.files.deny.iter().chain(&self.denied_objects().real_patterns)
    }

    /// Returns the pattern in `deny` that covers `path`, or all beneath it.
    pub(crate) fn pattern_that_denies(&self, path: &[u8]) -> Option<&PathPattern> {
        self.denied_patterns().find(|pattern| pattern.matches(path) || pattern.covers_beneath(path))
    }

    pub(crate) fn may_hold_denied_path(&self, directory: &[u8]) -> bool {
        self.denied_patterns().any(|pattern| pattern.touches_beneath(directory))
    }

    pub(crate) fn refuse_denied_path(
        &mut self,
        request: &AccessRequest,
        path: &[u8],
    ) -> Result<(), HostCallError> {
        let pattern = self.pattern_that_denies(path).map(ToString::to_string);
        pattern
            .map_or(Ok(()), |pattern| Err(self.deny(request, DenialRule::PolicyDenies { pattern })))
    }

    /// Returns true if all `writers` are root, or members of `group`.
    pub(crate) fn are_trusted(
        &self,
        writers: Writers,
        group: Option<&str>,
    ) -> Result<bool, HostCallError> {
        let root = self.node().root();
        let accounts = self.node().accounts();
        let is_of_root = is_trusted_owner(root, writers.owner);
        if is_of_root && writers.mode & 0o022 == 0 {
            return Ok(true);
        }

        let group =
            group.map(|name| accounts.find(root, AccountKind::Group, name)).transpose()?.flatten();
        let is_of_member = !is_of_root
            && accounts
                .memberships(root, writers.owner)?
                .zip(group)
                .is_some_and(|(owner, group)| owner.groups.contains(&group));
        // With the usual umask 002, the files of a user are writable for the group of the same name.
        let has_trusted_group = [Some(0), group].contains(&Some(writers.group))
            || (is_of_member
                && accounts.name(root, AccountKind::Group, writers.group)?
                    == accounts.name(root, AccountKind::User, writers.owner)?);
        let others = if has_trusted_group && !writers.has_access_list { 0o002 } else { 0o022 };
        Ok((is_of_root || is_of_member) && writers.mode & others == 0)
    }

    /// Fails if somebody else than root and the members of `group` can change, create or replace the object at the real `path`.
    pub(crate) fn require_control_by_root(
        &self,
        path: &[u8],
        group: Option<&str>,
    ) -> Result<(), HostCallError> {
        let root = self.node().root();
        let mut has_entry = false;
        for path in std::iter::successors(Some(path), |path| Some(split(path)?.0)) {
            let PathTarget::Opened { fd, .. } = resolve::open(root, path, OFlags::PATH)? else {
                continue;
            };
            let mut writers = Writers::of(&fd)?;
            // The sticky bit protects only entries that exist.
            if has_entry && Mode::from_raw_mode(writers.mode).contains(Mode::SVTX) {
                writers.mode &= !0o022;
            }
            if !self.are_trusted(writers, group)? {
                let path = escape_bytes(path);
                return Err(HostCallError::UnsafePath(format!(
                    "another user can change `{path}`, and so become root; give it to root, and let nobody else write to it"
                )));
            }
            has_entry = true;
        }
        Ok(())
    }

    /// Returns the objects in the declared outputs that were not there at first, each directory before its contents.
    fn new_outputs(&self) -> Result<Vec<Vec<u8>>, HostCallError> {
        let mut created = Vec::new();
        for (top, earlier) in &self.program_outputs {
            created
                .extend(self.tree_paths(top)?.into_iter().filter(|path| !earlier.contains(path)));
        }
        Ok(created)
    }

    pub(super) fn record_new_outputs(&self) -> Result<(), HostCallError> {
        self.record_created(self.new_outputs()?)
    }

    /// Marks the private keys that programs have left in the declared outputs. Call it when the change has ended.
    pub(crate) fn mark_new_keys(&mut self) {
        let is_key = |path: &Vec<u8>| {
            let is_link = self.node().real_directory(path).as_ref() != Some(path);
            !is_link
                && self
                    .node()
                    .root()
                    .read_file(path, MAX_KEY_FILE_BYTES)
                    .ok()
                    .flatten()
                    .is_some_and(|text| crate::files::has_private_key(&text))
        };
        let keys: Vec<_> = self
            .new_outputs()
            .unwrap_or_default()
            .into_iter()
            .filter(is_key)
            .map(SecretFile::at)
            .collect();
        if !keys.is_empty()
            && let Err(error) = self.node().secret_files().add(keys)
        {
            let _ = self.log.add(
                crate::log::Level::Warning,
                &format!("cannot record that the new key is a secret: {error}"),
            );
        }
        self.program_outputs.clear();
    }
}
