//! Checks the mounts of containers, and hides the files of engines from modules.

use container_settings::syntax::Mount;
use host_access::objects::{PRIVILEGED, USE};
use host_access::{
    AccessRequest, DenialRule, Domain, KERNEL_DIRECTORIES, ObjectRule, is_beneath, is_for_data,
};
use host_base::error::HostCallError;
use host_base::tree::protected::ObjectImpact;
use host_base::tree::resolve::{self, PathTarget};
use host_drivers::engines::api::docker_settings;
use rustix::fs::{FileType, OFlags};

use super::Redirection;
use crate::log::Level;
use crate::processes::Writers;
use crate::shared::context::HostContext;

/// Directories in which engines keep the variables of containers, besides Docker's `data-root`.
const SECRET_DIRECTORIES: [&str; 7] = [
    "/run/containerd/io.containerd.runtime.v2.task",
    "/run/containers/storage",
    "/run/crun",
    "/run/docker/runtime-runc",
    "/run/runc",
    "/var/lib/containerd",
    "/var/lib/containers/storage",
];

/// Podman, and Docker before version 25, make only the topmost file system of a mount read-only.
fn has_writable_mount_beneath(path: &[u8]) -> bool {
    host_drivers::facts::mounts::read().is_none_or(|mounts| {
        mounts.iter().any(|(place, mount)| {
            is_beneath(place, path) && !mount.options.iter().any(|option| option == "ro")
        })
    })
}

impl HostContext {
    /// Returns the directories of engines that this module may not read.
    pub(crate) fn secret_engine_directories(&self) -> Vec<Vec<u8>> {
        if self.permissions().grant.builtin {
            return Vec::new();
        }
        let of_docker = format!(
            "{}/containers",
            docker_settings(self.node().root())["data-root"]
                .as_str()
                .unwrap_or("/var/lib/docker")
                .trim_end_matches('/')
        );
        let directories = SECRET_DIRECTORIES
            .map(Vec::from)
            .into_iter()
            .chain(self.node().real_directory(of_docker.as_bytes()));
        directories
            .filter(|path| {
                !self
                    .permissions()
                    .grant
                    .files
                    .secrets
                    .iter()
                    .any(|pattern| pattern.covers_beneath(path))
            })
            .collect()
    }

    /// An engine follows links at each start, also after a crash or a reboot, when no run can look at them.
    fn refuse_replaceable_mount(&self, path: &[u8]) -> Result<(), HostCallError> {
        let is_controlled = |path| self.require_control_by_root(path, Some("docker")).is_ok();
        // The first test passes for an entry of root in a sticky directory.
        if is_controlled(path)
            || host_access::split(path).is_none_or(|(parent, _)| is_controlled(parent))
        {
            return Ok(());
        }
        Err(HostCallError::UnsafePath(container_settings::replaceable_mount_error(
            &host_access::text::escape_bytes(path),
        )))
    }

    /// Says who could replace one of the `steps` to a mount of the container `name` with a link.
    fn writer_on_the_way(
        &self,
        name: &str,
        steps: &[Vec<u8>],
    ) -> Result<Option<String>, HostCallError> {
        let root = self.node().root();
        let existing = self.node().existing_mounts()?;
        let written_by_others: Vec<_> = existing
            .iter()
            .filter(|mount| mount.is_writable && mount.container != name)
            .filter_map(|mount| resolve::steps_to(root, mount.source.as_bytes()).pop())
            .collect();

        for step in &steps[..steps.len().saturating_sub(1)] {
            let path = String::from_utf8_lossy(step);
            if written_by_others.contains(step)
                || self.permissions().grant.objects.grants(Domain::Volume, USE, &path)
            {
                return Ok(Some(format!("a container with `{path}` could replace it with a link")));
            }
            // The sticky bit of `/tmp` protects nothing once the entry is gone.
            if let PathTarget::Opened { fd, path: real } = resolve::open_directory(root, step)?
                && real == *step
                && !self.controls_engines(Writers::of(&fd)?)?
            {
                return Ok(Some(format!("another user could put a link into `{path}`")));
            }
        }
        Ok(None)
    }

    /// Warns if a container can replace the source of one of its mounts. Without `privileged`, such a mount is refused.
    pub(super) fn warn_of_nested_mount(&mut self, mounts: &[Mount]) {
        let sources = |is_wanted: fn(&&Mount) -> bool| {
            mounts.iter().filter(is_wanted).filter_map(|mount| mount.source.as_deref())
        };
        let nested = sources(|mount| !mount.is_read_only)
            .filter(|outer| outer.starts_with('/'))
            .find_map(|outer| {
                Some((
                    outer,
                    sources(|_| true)
                        .find(|inner| is_beneath(inner.as_bytes(), outer.as_bytes()))?,
                ))
            });

        if let Some((outer, inner)) = nested {
            let [outer, inner] = [outer, inner].map(host_access::text::escape);
            let message = format!(
                "the container can replace `{inner}` with a link, and so mount any path at its next start; mount `{outer}` with `:ro`, or move `{inner}` out of it"
            );
            let _ = self.log.add(Level::Warning, &message);
        }
    }

    /// Checks a bind mount of the container `name` against the node. The request covers the path as it is written.
    pub(super) fn check_mount(
        &mut self,
        request: &AccessRequest,
        name: &str,
        mount: &Mount,
    ) -> Result<(), HostCallError> {
        let Some(source) = mount.source.as_ref().filter(|source| source.starts_with('/')) else {
            return Ok(());
        };
        self.refuse_denied_path(request, source.as_bytes())?;
        // The request has needed `privileged` for such a path, whose links only the kernel can follow.
        if KERNEL_DIRECTORIES.iter().any(|directory| is_beneath(source.as_bytes(), directory)) {
            return Ok(());
        }
        let target = resolve::open(self.node().root(), source.as_bytes(), OFlags::PATH)?;
        self.refuse_denied_path(request, target.path())?;
        let grant = self.permissions().grant.clone();
        let real = String::from_utf8_lossy(target.path()).into_owned();
        self.refuse_replaceable_mount(target.path())?;
        if !mount.is_read_only {
            self.node().root().untrusted_links().add_directories([target.path().to_vec()])?;
        }
        if grant.objects.grants(Domain::Container, PRIVILEGED, name) {
            return Ok(());
        }
        let mode = match &target {
            PathTarget::Opened { fd, .. } => rustix::fs::fstat(fd).map_or(0, |stat| stat.st_mode),
            _ => 0,
        };
        // `/etc/localtime` is a link to such a file.
        let is_public =
            mount.is_read_only && FileType::from_raw_mode(mode).is_file() && mode & 0o004 != 0;
        let volume = real.clone() + if mount.is_read_only { ":ro" } else { "" };
        if !is_public
            && source.replacen("/var/run/", "/run/", 1) != real
            && !grant.objects.grants(Domain::Volume, USE, &volume)
        {
            return Err(self.deny(
                request,
                DenialRule::ObjectNotGranted { domain: Domain::Volume, verb: USE, name: volume },
            ));
        }
        // Modules cannot redirect what the rule lists. Outside the directories for data, they need the rights of root.
        let steps = resolve::steps_to(self.node().root(), source.as_bytes());
        let mountable: Vec<_> =
            grant.objects.rules.iter().flat_map(ObjectRule::mountable_paths).collect();
        let is_exposed = |step: &&Vec<u8>| {
            is_for_data(step) && Redirection::Link.find(step, &mountable).is_none()
        };
        if let Some(step) = steps.iter().rfind(is_exposed) {
            let name = String::from_utf8_lossy(step).into_owned()
                + if mount.is_read_only { ":ro" } else { "" };
            return Err(self.deny(
                request,
                DenialRule::ObjectNotGranted { domain: Domain::Volume, verb: USE, name },
            ));
        }

        let reason = if let Some(reason) = self.writer_on_the_way(name, &steps)? {
            reason
        } else if mount.is_read_only && has_writable_mount_beneath(target.path()) {
            "`:ro` may not cover the file system that is mounted beneath it".to_owned()
        } else if container_settings::exposes_node(&real)
            || docker_settings(self.node().root())["data-root"]
                .as_str()
                .is_some_and(|root| std::path::Path::new(root).starts_with(&real))
        {
            "it leads to the kernel or to an engine".to_owned()
        } else if self.may_hold_denied_path(target.path())
            || self.protected().find_path(target.path(), ObjectImpact::Displace).is_some()
        {
            "it holds a denied or protected path".to_owned()
        } else {
            return Ok(());
        };
        let request = AccessRequest::new(
            request.function,
            request.operation,
            format_args!("the mount of {source} ({reason})"),
        );
        Err(self.deny(
            &request,
            DenialRule::ObjectNotGranted {
                domain: Domain::Container,
                verb: PRIVILEGED,
                name: name.to_owned(),
            },
        ))
    }
}
