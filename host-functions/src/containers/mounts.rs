//! Keeps modules from redirecting the mount of a container.
//!
//! An engine follows the links in the path of a mount at each start, also when it restarts a container by itself. No run
//! can look at that moment. So no module may put a link on the way to a mount, or let somebody else do that.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use container_settings::Engine;
use host_access::{AccessRequest, DenialRule, PathPattern};
use host_base::error::HostCallError;
use host_base::known_secrets::KnownSecrets;
use host_base::native::Runner;
use host_base::tree::Root;
use host_base::tree::resolve;
use host_drivers::engines::{BindMount, EngineApi};

use crate::processes::Writers;
use crate::{HostContext, Node};

const LIST_TIMEOUT: Duration = Duration::from_secs(30);

/// The mounts of the node, until a container changes.
#[derive(Default)]
struct KnownMounts(Mutex<Option<Vec<BindMount>>>);

/// What a change does to a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Redirection {
    /// The path becomes a link.
    Link,
    /// A user or a program can then replace the entries of the directory.
    Entries,
}

impl Redirection {
    /// Returns the pattern of a mount that this change of `path` could redirect.
    pub(crate) fn find<'p>(
        self,
        path: &[u8],
        mountable: &'p [PathPattern],
    ) -> Option<&'p PathPattern> {
        mountable.iter().find(|mount| {
            mount.touches_beneath(path) || (self == Self::Link && mount.matches(path))
        })
    }
}

/// Returns the bind mounts of both engines of the running system.
fn bind_mounts(root: &Root, runner: &Runner) -> Result<Vec<BindMount>, HostCallError> {
    // The containers of an engine that only root may ask cannot harm another user.
    if !root.is_system() || root.run_as().0 != 0 {
        return Ok(Vec::new());
    }
    // The way to a socket may have a link. Checking that link must not ask the engine again.
    let root = Root::open("/".as_ref()).map_err(|error| HostCallError::Other(error.to_string()))?;
    let known_secrets = &KnownSecrets::default();
    let deadline = Instant::now() + LIST_TIMEOUT;

    let mut mounts = Vec::new();
    for engine in [Engine::Docker, Engine::Podman] {
        let listed =
            EngineApi { root: &root, runner, known_secrets, deadline, engine }.bind_mounts();
        mounts.extend(listed.map_err(|error| {
            HostCallError::Other(format!(
                "cannot check a link, because {} does not list its containers ({error}); restart or stop `{}`",
                engine.name(),
                engine.unit()
            ))
        })?);
    }
    Ok(mounts)
}

impl Node {
    /// Lets the resolution of paths ask the engines which directories their containers may write.
    pub(crate) fn watch_container_directories(&self) {
        let path = self.root().path().to_owned();
        let runner = self.runner().clone();
        self.root().untrusted_links().search_with(Box::new(move || {
            let root =
                Root::open(&path).map_err(|error| HostCallError::Other(error.to_string()))?;
            let writable =
                bind_mounts(&root, &runner)?.into_iter().filter(|mount| mount.is_writable);
            Ok(writable
                .filter_map(|mount| {
                    resolve::destination_for_program(&root, mount.source.as_bytes()).ok()?
                })
                .collect())
        }));
    }

    fn known_mounts(&self) -> MutexGuard<'_, Option<Vec<BindMount>>> {
        self.state(KnownMounts::default).0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn existing_mounts(&self) -> Result<Vec<BindMount>, HostCallError> {
        let mut known = self.known_mounts();
        if known.is_none() {
            *known = Some(bind_mounts(self.root(), self.runner())?);
        }
        Ok(known.clone().unwrap_or_default())
    }

    /// Records which directories the containers may write. Call it before and after a change of containers.
    pub(crate) fn note_containers(&self) -> Result<(), HostCallError> {
        *self.known_mounts() = None;
        self.root().untrusted_links().search()
    }
}

impl HostContext {
    /// Fails if this change of `path`, which has no links above it, could redirect the mount of a container.
    pub(crate) fn refuse_redirection(
        &mut self,
        request: &AccessRequest,
        path: &[u8],
        change: Redirection,
    ) -> Result<(), HostCallError> {
        let files = &self.permissions().grant.files;
        if let Some(pattern) = change.find(path, &files.mountable).map(ToString::to_string) {
            return Err(self.deny(request, DenialRule::Mountable { pattern }));
        }
        // Such a module is as powerful as root anyway.
        if files.code {
            return Ok(());
        }

        if self.is_on_way_to_mount(path, change)? {
            let what = "a change that could redirect the mount of a container";
            return Err(self.deny(request, DenialRule::PrivilegeFlag { flag: "code", what }));
        }
        Ok(())
    }

    /// Returns true if this change of `path` could redirect the mount of an existing container.
    pub(crate) fn is_on_way_to_mount(
        &self,
        path: &[u8],
        change: Redirection,
    ) -> Result<bool, HostCallError> {
        Ok(self.node().existing_mounts()?.iter().any(|mount| {
            let mut steps = resolve::steps_to(self.node().root(), mount.source.as_bytes());
            if change == Redirection::Entries {
                steps.pop();
            }
            steps.iter().any(|step| step == path)
        }))
    }

    /// Fails if a directory above a mount would get a writer besides root. `present` is `None` for a new directory.
    pub(crate) fn refuse_new_writer(
        &mut self,
        request: &AccessRequest,
        path: &[u8],
        present: Option<Writers>,
        future: Writers,
    ) -> Result<(), HostCallError> {
        let files = &self.permissions().grant.files;
        if (files.code && files.mountable.is_empty()) || self.controls_engines(future)? {
            return Ok(());
        }
        // No container without `privileged` starts beneath a directory that has such a writer already.
        if let Some(present) = present
            && !self.controls_engines(present)?
        {
            return Ok(());
        }
        self.refuse_redirection(request, path, Redirection::Entries)
    }

    /// Returns true if all writers can start any container anyway.
    pub(crate) fn controls_engines(&self, writers: Writers) -> Result<bool, HostCallError> {
        self.are_trusted(writers, Some("docker"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_on_the_way_to_a_mount_redirect_it() {
        let mountable =
            ["/srv/app/data", "/srv/sites/*"].map(|text| PathPattern::parse(text).unwrap());
        for (path, by_link, by_entries) in [
            ("/srv", true, true),
            ("/srv/app", true, true),
            ("/srv/app/data", true, false),
            ("/srv/app/data/current", false, false),
            ("/srv/app/other", false, false),
            ("/srv/sites/a", true, false),
            ("/srv/sites/a/b", false, false),
        ] {
            let found = [Redirection::Link, Redirection::Entries]
                .map(|change| change.find(path.as_bytes(), &mountable).is_some());
            assert_eq!(found, [by_link, by_entries], "{path}");
        }
    }
}
