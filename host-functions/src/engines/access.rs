//! Checks the mounts of containers, and hides the files of engines from modules.

use std::os::unix::ffi::OsStrExt as _;

use container_settings::syntax::Mount;
use host_access::objects::{PRIVILEGED, USE};
use host_access::{AccessRequest, DenialRule, Domain, KERNEL_DIRECTORIES, is_beneath};
use host_base::error::HostCallError;
use host_base::tree::protected::ObjectImpact;
use host_base::tree::resolve::{self, PathTarget};
use host_drivers::engines::api::docker_settings;
use rustix::fs::{FileType, OFlags};

use crate::context::HostContext;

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
        let (grant, real) =
            (self.permissions().grant.clone(), String::from_utf8_lossy(target.path()).into_owned());
        self.refuse_replaceable_mount(target.path())?;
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
        let secrets = self.node().secret_files().existing(self.node().root());
        if !grant.builtin
            && let Some(secret) = secrets.iter().find(|secret| {
                secret.starts_with(&real) && !self.may_read_secret(secret.as_os_str().as_bytes())
            })
        {
            return Err(self.deny(
                request,
                DenialRule::SecretFile { path: secret.as_os_str().as_bytes().to_vec() },
            ));
        }
        // The engine follows links at each start. A container that writes a directory above the path could plant one.
        let mut parents = [source, &real]
            .into_iter()
            .flat_map(|path| path.match_indices('/').skip(1).map(|(end, _)| &path[..end]));
        let reason = if let Some(parent) =
            parents.find(|parent| grant.objects.grants(Domain::Volume, USE, parent))
        {
            format!("a container with `{parent}` could replace it with a link")
        } else if container_settings::exposes_node(&real)
            || docker_settings(self.node().root())["data-root"]
                .as_str()
                .is_some_and(|root| std::path::Path::new(root).starts_with(&real))
        {
            "it leads to the kernel or to an engine".to_owned()
        } else if self.may_hold_denied_path(target.path())
            || self.node().protected().find_path(target.path(), ObjectImpact::Displace).is_some()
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
