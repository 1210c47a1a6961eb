//! Checks a directory before a confined program may write it. The program trusts what lies there, so no
//! other user may control it. That of a foreign module can do anything to it, so nothing there may lead
//! further.

use std::collections::BTreeMap;
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};
use std::sync::Arc;

use host_access::text::escape_bytes;
use host_access::{AccessRequest, DenialRule, NodePath, join, split};
use host_base::error::HostCallError;
use host_base::files::resolved_path::ResolvedPath;
use host_base::files::takeover::has_named_entries;
use host_base::tree::protected::is_on_kernel_file_system;
use host_base::tree::resolve::{
    OPEN_DIRECTORY_FLAGS, PathTarget, is_trusted_owner, open_directory,
};
use rustix::fs::{Dir, FileType, Mode, Stat, lgetxattr, openat};

use super::Command;
use crate::shared::context::HostContext;

/// Maximum depth of the tree. Each level holds a descriptor.
const MAX_DEPTH: usize = 128;

/// Files with several names, by device and inode: a path, and the number of names not yet found.
type HardLinks = BTreeMap<(u64, u64), (Vec<u8>, u64)>;

impl HostContext {
    /// Fails if another user than root and that of `command` can change the entries of `directory`, or
    /// replace it. Ignores a missing one.
    pub(super) fn require_control(
        &self,
        command: &Command,
        directory: &NodePath,
    ) -> Result<(), HostCallError> {
        let root = self.node().root();
        let identity = self.identity(command)?;
        let (user, group) =
            identity.map_or(root.run_as(), |identity| (identity.user, identity.group));
        let PathTarget::Opened { path, .. } = open_directory(root, directory.as_bytes())? else {
            return Ok(());
        };
        let upwards = std::iter::successors(Some(&path[..]), |path| Some(split(path)?.0));
        for (height, path) in upwards.enumerate().skip(usize::from(command.others_may_write)) {
            let stat = match open_directory(root, path)? {
                PathTarget::Opened { fd, .. } => rustix::fs::fstat(&fd).ok().map(|stat| (fd, stat)),
                _ => None,
            };
            let is_controlled = |(fd, stat): (OwnedFd, Stat)| {
                // The bits of the group also apply to everybody in an access list.
                let is_own_group = [0, group].contains(&stat.st_gid) && !has_named_entries(&fd);
                let others = if is_own_group { 0o002 } else { 0o022 };
                let is_sticky =
                    height > 0 && Mode::from_raw_mode(stat.st_mode).contains(Mode::SVTX);
                (stat.st_uid == user || is_trusted_owner(root, stat.st_uid))
                    && (stat.st_mode & others == 0 || is_sticky)
            };
            if !stat.is_some_and(is_controlled) {
                return Err(HostCallError::UnsafePath(format!(
                    "another user can change `{}`, and so make the program run their code; run it as that user, or close the directory",
                    escape_bytes(path)
                )));
            }
        }
        Ok(())
    }

    /// Fails unless the grant covers all that `command` can do in the directory at `path`.
    pub(super) fn check_writable_tree(
        &mut self,
        request: &AccessRequest,
        command: &Command,
        directory: OwnedFd,
        path: &[u8],
    ) -> Result<(), HostCallError> {
        let files = &self.permissions().grant.files;
        let lacks_chown = !files.chown && command.user.is_none_or(|user| user == 0);
        if let Some(flag) = lacks_chown.then_some("chown").or((!files.links).then_some("links")) {
            let what = "a program that writes a directory";
            return Err(self.deny(request, DenialRule::PrivilegeFlag { flag, what }));
        }
        if is_on_kernel_file_system(directory.as_fd()) != Ok(false) {
            return Err(refusal(path, "is a file system of the kernel"));
        }
        if self.denied_objects().real_patterns.iter().any(|pattern| pattern.touches_beneath(path)) {
            return Err(refusal(path, "may hold a file that the policy denies"));
        }
        let top = ResolvedPath {
            parent: Arc::new(directory),
            name: b".".to_vec(),
            display_path: escape_bytes(path),
        };
        let mut links = HardLinks::new();
        self.check_entry(&top, path, 0, &mut links)?;
        match links.values().find(|(_, missing)| *missing > 0) {
            Some((path, _)) => Err(refusal(path, "has a hard link outside the directory")),
            None => Ok(()),
        }
    }

    fn check_entry(
        &mut self,
        entry: &ResolvedPath,
        path: &[u8],
        depth: usize,
        links: &mut HardLinks,
    ) -> Result<(), HostCallError> {
        self.check_deadline()?;
        // A mount is read-only for the program, which could still move it, or open the directories above it.
        if depth > 0 && entry.is_mount_point() {
            return Err(refusal(path, "is a mount; choose a directory without mounts"));
        }
        let Some(stat) = entry.stat()? else { return Ok(()) };
        if self.permissions().grant.files.deny.iter().any(|pattern| pattern.matches(path)) {
            return Err(refusal(path, "is denied by the policy"));
        }
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::Symlink => return Ok(()),
            FileType::RegularFile => return self.check_file(entry, path, &stat, depth == 1, links),
            FileType::Directory if depth < MAX_DEPTH => {}
            FileType::Directory => return Err(refusal(path, "is nested too deeply")),
            _ => return Err(refusal(path, "is a socket, pipe or device")),
        }
        let failed = |errno| entry.failed("listing", errno);

        let parent = Arc::new(
            openat(&entry.parent, &entry.name, OPEN_DIRECTORY_FLAGS, Mode::empty())
                .map_err(failed)?,
        );
        for found in Dir::read_from(&parent).map_err(failed)? {
            let name = found.map_err(failed)?.file_name().to_bytes().to_vec();
            if name != b"." && name != b".." {
                let path = join(path, &name);
                let display_path = entry.display_path.clone();
                let inner = ResolvedPath { parent: Arc::clone(&parent), name, display_path };
                self.check_entry(&inner, &path, depth + 1, links)?;
            }
        }
        Ok(())
    }

    #[allow(clippy::useless_conversion, reason = "the types of `stat` depend on the architecture")]
    fn check_file(
        &mut self,
        entry: &ResolvedPath,
        path: &[u8],
        stat: &Stat,
        is_at_top: bool,
        links: &mut HardLinks,
    ) -> Result<(), HostCallError> {
        let by_descriptor = format!("/proc/self/fd/{}/", entry.parent.as_raw_fd());
        let by_descriptor = [by_descriptor.as_bytes(), &entry.name].concat();
        let has_rights = stat.st_mode & 0o6000 != 0
            || lgetxattr(by_descriptor, "security.capability", &mut [0; 64]).is_ok();
        if has_rights && !self.permissions().grant.files.setuid {
            return Err(refusal(path, "has a set-ID bit or capabilities"));
        }
        // The sandbox hides a secret at its own path. But the program can open its directory to others, or rename a subdirectory.
        let stays_hidden = stat.st_mode & 0o044 == 0
            && stat.st_nlink == 1
            && is_at_top
            && self.node().secret_files().at(self.node().root(), entry).is_some();
        if !stays_hidden
            && self
                .find_secret_mark(entry, stat)
                .is_some_and(|mark| !self.may_read_secret(&mark.path))
        {
            return Err(refusal(
                path,
                "holds a secret that the module may not read; give it the mode 0600 at the top of the directory, or move it out",
            ));
        }
        if stat.st_nlink > 1 {
            let names = (path.to_vec(), u64::from(stat.st_nlink));
            let (_, missing) = links.entry((stat.st_dev, stat.st_ino)).or_insert(names);
            *missing = missing.saturating_sub(1);
        }
        Ok(())
    }
}

fn refusal(path: &[u8], reason: &str) -> HostCallError {
    let path = escape_bytes(path);
    HostCallError::UnsafePath(format!("the program may not write its directory: `{path}` {reason}"))
}
