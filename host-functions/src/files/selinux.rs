//! Gives SELinux labels to the objects that are not staged one by one: those of archives, programs and new file systems.

use std::collections::BTreeSet;

use host_access::NodePath;
use host_base::error::HostCallError;
use host_base::files::selinux;
use rustix::fd::{AsFd as _, OwnedFd};
use rustix::fs::Stat;

use crate::log::Level;
use crate::shared::context::HostContext;

impl HostContext {
    /// Makes a change, and labels the objects that it has added at the paths from `list`, also if the change fails.
    /// Without SELinux, `list` is not called.
    pub(crate) fn labelling_new<T>(
        &mut self,
        list: impl Fn(&Self) -> Result<Vec<Vec<u8>>, HostCallError>,
        change: impl FnOnce(&mut Self) -> Result<T, HostCallError>,
    ) -> Result<T, HostCallError> {
        if !selinux::is_enabled() {
            return change(self);
        }
        let before: BTreeSet<_> =
            list(self)?.into_iter().filter(|path| self.handle_at(path).is_some()).collect();
        let changed = change(self);
        let added: Vec<_> = list(self)?.into_iter().filter(|path| !before.contains(path)).collect();
        for paths in added.chunks(selinux::BATCH_SIZE) {
            selinux::label_new(
                &paths.iter().filter_map(|path| self.handle_at(path)).collect::<Vec<_>>(),
            )?;
        }
        changed
    }

    /// Labels the directories that `mkfs` has made. No confined service can enter them until then.
    pub(crate) fn label_new_filesystem(&self, mount_point: &[u8]) -> Result<(), HostCallError> {
        let Some(top) =
            selinux::is_enabled().then(|| self.node().real_directory(mount_point)).flatten()
        else {
            return Ok(());
        };
        let is_writable = |handle: &OwnedFd| {
            rustix::fs::fstatvfs(handle)
                .is_ok_and(|mount| !mount.f_flag.contains(rustix::fs::StatVfsMountFlags::RDONLY))
        };
        let objects = [host_access::join(&top, b"lost+found"), top]
            .into_iter()
            .filter_map(|path| self.handle_at(&path));
        selinux::label_new(
            &objects
                .filter(|(handle, _)| {
                    selinux::type_of(handle.as_fd()).is_some_and(|found| found == "unlabeled_t")
                        && is_writable(handle)
                })
                .collect::<Vec<_>>(),
        )
    }

    /// Warns if sshd may not read a file with keys. The policy knows only the usual places for homes.
    pub(super) fn warn_of_unreadable_keys(&mut self, path: &NodePath, file: &OwnedFd) {
        if path.as_bytes().ends_with(b"/.ssh/authorized_keys")
            && let Some(found) = selinux::type_of(file.as_fd())
            && !found.contains("ssh")
        {
            self.log.add(Level::Warning, &format!("sshd cannot read keys with the SELinux type `{found}`; declare a `selinux_fcontext` with `ssh_home_t` for the directory of `{path}`"));
        }
    }

    /// Returns `None` if nothing is at the real `path`, or if a link leads there by now.
    fn handle_at(&self, path: &[u8]) -> Option<(OwnedFd, Stat)> {
        self.resolve_recorded(path).ok()??.handle().ok()?
    }
}
