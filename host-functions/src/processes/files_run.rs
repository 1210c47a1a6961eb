//! Checks the files that a command runs by what they are, not by the names that the guest used: a
//! program has other names through links and mounts.

use host_access::objects::pattern::words;
use host_access::text::escape_bytes;
use host_access::{
    AccessRequest, DenialRule, Domain, Grant, MAX_NAME, MAX_PATH_BYTES, NamePattern, NodePath,
    Permission, ProgramInputs,
};
use host_base::error::HostCallError;
use host_base::tree::identity::FileIdentity;
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::{FileType, OFlags};

use super::Command;
use crate::secrets::text::GuestText;
use crate::shared::context::HostContext;

impl HostContext {
    /// Checks the program of an authorized command, and outside the sandbox its directory and the absolute
    /// paths in its arguments. Policy must not deny them, and a module that is not built in must
    /// not be able to write them. A confined program that writes directories works on such files.
    pub(super) fn check_files_run(
        &mut self,
        request: &AccessRequest,
        command: &Command,
    ) -> Result<(), HostCallError> {
        let permissions = self.permissions();
        let is_foreign = !permissions.grant.builtin;
        let denied =
            permissions.grant.objects.deny.get(&Domain::Process).cloned().unwrap_or_default();
        if !is_foreign && denied.is_empty() {
            return Ok(());
        }
        let verb = request.permissions.iter().find_map(|permission| match permission {
            Permission::Command { verb, .. } => Some(*verb),
            _ => None,
        });
        let verb = verb.unwrap_or("run");
        let arguments = command.arguments.iter().flat_map(GuestText::plain_parts);
        let mut paths = vec![command.program.as_bytes()];
        // An error about an argument would tell a contained module of paths that its sandbox hides.
        let is_confined =
            command.writes.as_ref().is_some_and(|writes| is_foreign || !writes.is_empty());
        if verb != "query" && !is_confined {
            let named = arguments.flat_map(words).filter(|word| word.starts_with('/'));
            paths.extend(named.map(str::as_bytes));
            paths.extend(command.directory.as_ref().map(NodePath::as_bytes));
        }

        for path in paths {
            let Some(found) = self.find(path)? else { continue };
            if let Some(pattern) = self.find_deny_pattern(&denied, path, &found) {
                return Err(
                    self.deny(request, DenialRule::PolicyDenies { pattern: pattern.to_string() })
                );
            }
            let files = &self.permissions().grant.files;
            if is_foreign && files.may_write(&found.path, found.is_directory) {
                let missing = Some(format!(
                    "the file `{}`, which the module may write",
                    escape_bytes(&found.path)
                ));
                let rule = DenialRule::CommandNotGranted {
                    verb,
                    arguments: command.line(),
                    inputs: ProgramInputs::default(),
                    missing,
                };
                return Err(self.deny(request, rule));
            }
        }
        Ok(())
    }

    /// Returns true if `grant` denies the program at `path`, under this name or another.
    pub(crate) fn is_denied_program(&self, grant: &Grant, path: &[u8]) -> bool {
        let found = grant.objects.deny.get(&Domain::Process).zip(self.find(path).ok().flatten());
        found.is_some_and(|(denied, found)| self.find_deny_pattern(denied, path, &found).is_some())
    }

    /// Returns the pattern of `denied` that covers the program `found` at `path`: by its path after
    /// links, or because it is the same file. Some programs, such as busybox, do something else
    /// under each name. If a denied name is a link to such a file, only that name is denied.
    fn find_deny_pattern(
        &self,
        denied: &[NamePattern],
        path: &[u8],
        found: &ResolvedFile,
    ) -> Option<NamePattern> {
        let real_path = String::from_utf8_lossy(&found.path);
        let is_same = |pattern: &&NamePattern| {
            let name = pattern.as_str();
            if pattern.matches(&real_path) {
                return true;
            }
            if !name.starts_with('/') || name.contains('*') {
                return false;
            }
            let Ok(Some(other)) = self.find(name.as_bytes()) else { return false };
            let is_program = base_name(&other.path) == base_name(name.as_bytes());
            other.identity == found.identity
                && (is_program || base_name(path) == base_name(name.as_bytes()))
        };
        denied.iter().find(is_same).cloned()
    }

    /// Returns the object at `path`. `None` if there is none.
    fn find(&self, path: &[u8]) -> Result<Option<ResolvedFile>, HostCallError> {
        // An argument may look like a path, but be too long for one.
        if path.len() > MAX_PATH_BYTES
            || path.split(|byte| *byte == b'/').any(|name| name.len() > MAX_NAME)
        {
            return Ok(None);
        }
        match resolve::open(self.node().root(), path, OFlags::PATH)? {
            PathTarget::Opened { fd, path } => {
                let stat = rustix::fs::fstat(&fd)
                    .map_err(|errno| HostCallError::system(errno, "accessing a program"))?;
                let is_directory = FileType::from_raw_mode(stat.st_mode).is_dir();
                Ok(Some(ResolvedFile { identity: FileIdentity::of(&stat), path, is_directory }))
            }
            PathTarget::Missing { .. } | PathTarget::NotDirectory { .. } => Ok(None),
        }
    }
}

/// Existing file, with its path after links.
struct ResolvedFile {
    identity: FileIdentity,
    path: Vec<u8>,
    is_directory: bool,
}

fn base_name(path: &[u8]) -> Option<&[u8]> {
    path.rsplit(|byte| *byte == b'/').next()
}
