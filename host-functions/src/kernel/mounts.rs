//! Mounted file systems, and the sources that `/etc/fstab` names for them.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use host_access::paths::is_kernel_path;
use host_access::{AccessRequest, DenialRule, NodePath, is_beneath};
use host_base::error::HostCallError;
use host_base::tree::protected::ObjectImpact;
use host_base::tree::resolve::{self, PathTarget};
use host_drivers::facts::mounts::{Mount, read};
use rustix::fs::{FileType, OFlags};

use crate::shared::context::HostContext;

/// Directories with a link for each block device, by the tag in `/etc/fstab`.
const DEVICE_TAG_DIRECTORIES: [(&str, &str); 4] = [
    ("UUID", "/dev/disk/by-uuid"),
    ("LABEL", "/dev/disk/by-label"),
    ("PARTUUID", "/dev/disk/by-partuuid"),
    ("PARTLABEL", "/dev/disk/by-partlabel"),
];

impl HostContext {
    /// Checks a mount point and its source like the paths of file functions. mount(8) takes both by
    /// name, now and at each boot, so no other user may be able to redirect them.
    pub(super) fn check_mount_paths(
        &mut self,
        request: &AccessRequest,
        path: &NodePath,
        source: &str,
    ) -> Result<(), HostCallError> {
        if !is_kernel_path(path.as_bytes()) && path.as_bytes() != b"/" {
            self.locate(request, path)?;
        }
        let real_path = self.resolve_trusted_path(path.as_bytes())?;
        let names = source.split('/').filter(|name| !matches!(*name, "" | "."));
        if names.clone().any(|name| name == "..") {
            return Err(HostCallError::invalid("the source of a mount must not contain `..`"));
        }
        // mount(8) starts in `/`, so `etc` may be a directory. `tmpfs` names nothing there.
        let source_path =
            NodePath::parse(format!("/{}", names.collect::<Vec<_>>().join("/")).into_bytes())?;
        let real_source = self.resolve_trusted_path(source_path.as_bytes())?;
        let source_type = match resolve::open(self.node().root(), &real_source, OFlags::PATH)? {
            PathTarget::Opened { fd, .. } => {
                rustix::fs::fstat(fd).ok().map(|stat| FileType::from_raw_mode(stat.st_mode))
            }
            _ => None,
        };
        // The files of the kernel are recognized under any path.
        if !source.is_empty()
            && !is_kernel_path(&real_source)
            && (source_type.is_some() || source.starts_with('/'))
        {
            self.refuse_guarded_tree(request, &real_source)?;
        }
        // A partition such as `/var` holds the host's own files. Anything else would hide or
        // replace them.
        let is_device = is_beneath(&real_source, b"/dev")
            && source_type.is_none_or(|found| found == FileType::BlockDevice);
        let is_disk = is_device || tagged_device(source).is_some();
        let is_mounted = self.node().root().is_system()
            && find(path, source).is_some_and(|(_, is_from_source)| is_from_source);
        if is_disk || is_mounted || is_kernel_path(&real_path) {
            Ok(())
        } else {
            self.refuse_guarded_tree(request, &real_path)
        }
    }

    /// Fails if `path` is protected or denied, or contains such a path. Under an overlay, they
    /// would have another identity.
    fn refuse_guarded_tree(
        &mut self,
        request: &AccessRequest,
        path: &[u8],
    ) -> Result<(), HostCallError> {
        if let Some(what) = self.protected().find_path(path, ObjectImpact::Displace) {
            return Err(self.deny(request, DenialRule::Protected { what }));
        }
        let denied = self
            .permissions()
            .grant
            .files
            .deny
            .iter()
            .find(|pattern| pattern.matches(path) || pattern.touches_beneath(path));
        denied
            .map(ToString::to_string)
            .map_or(Ok(()), |pattern| Err(self.deny(request, DenialRule::PolicyDenies { pattern })))
    }

    /// Returns `path` without symbolic links, or `None` if another user could redirect it.
    pub(super) fn real_mount_point(&self, path: &NodePath) -> Option<Vec<u8>> {
        // Opening a mounted file system may wait for a server that is gone.
        let is_mounted = self.node().root().is_system()
            && read().is_some_and(|mounts| mounts.contains_key(path.as_bytes()));
        if is_mounted {
            Some(path.as_bytes().to_vec())
        } else {
            self.resolve_trusted_path(path.as_bytes()).ok()
        }
    }

    /// Returns `path` without symbolic links. Fails if another user can write to a directory above
    /// it.
    fn resolve_trusted_path(&self, path: &[u8]) -> Result<Vec<u8>, HostCallError> {
        let real = resolve::open(self.node().root(), path, OFlags::PATH)?.path().to_vec();
        self.check_directories_above(path)?;
        self.check_directories_above(&real).map(|()| real)
    }
}

/// Returns the file system that is mounted at `path`. The flag is true if it comes from `source`.
pub(super) fn find(path: &NodePath, source: &str) -> Option<(Mount, bool)> {
    let path = canonical_path(Path::new(OsStr::from_bytes(path.as_bytes())))?;
    let mount = read()?.remove(path.as_os_str().as_bytes())?;
    let is_from_source = is_source(source, &mount, &path);
    Some((mount, is_from_source))
}

/// Returns the link to the device of a source such as `UUID=…`.
fn tagged_device(source: &str) -> Option<PathBuf> {
    let (tag, value) = source.split_once('=')?;
    let (_, directory) = DEVICE_TAG_DIRECTORIES.iter().find(|(name, _)| *name == tag)?;
    Some(Path::new(directory).join(value.trim_matches('"')))
}

/// Returns true if `source` names a device that the node does not have.
pub(super) fn is_missing_device(source: &str) -> bool {
    let device =
        tagged_device(source).or_else(|| source.starts_with("/dev/").then(|| source.into()));
    device.is_some_and(|device| canonical_path(&device).is_none())
}

fn is_source(declared: &str, mount: &Mount, path: &Path) -> bool {
    let Some(device) =
        tagged_device(declared).or_else(|| declared.starts_with('/').then(|| declared.into()))
    else {
        // A remote directory, or the name of a file system without a device.
        return declared.trim_end_matches('/') == mount.source.trim_end_matches('/');
    };
    let Some(device) = canonical_path(&device) else { return false };
    let mounted = Path::new(&mount.source);
    canonical_path(mounted).is_some_and(|mounted| mounted == device)
        || loop_backing_file(mounted).is_some_and(|image| image == device)
        || is_same_object(&device, path)
}

/// Returns the file of a loop device.
#[expect(clippy::disallowed_methods, reason = "reads the state of the running kernel")]
fn loop_backing_file(device: &Path) -> Option<PathBuf> {
    let name = device.file_name()?;
    let text = std::fs::read(Path::new("/sys/block").join(name).join("loop/backing_file")).ok()?;
    Some(OsStr::from_bytes(text.trim_ascii_end()).into())
}

/// Returns true for a directory or file and its bind mount.
fn is_same_object(source: &Path, path: &Path) -> bool {
    let identity = |path: &Path| rustix::fs::stat(path).ok().map(|stat| (stat.st_dev, stat.st_ino));
    identity(source).is_some_and(|source| Some(source) == identity(path))
}

#[expect(clippy::disallowed_methods, reason = "mounts and devices belong to the running system")]
fn canonical_path(path: &Path) -> Option<PathBuf> {
    std::fs::canonicalize(path).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount(source: &str) -> Mount {
        Mount {
            kind: "x".into(),
            source: source.into(),
            options: Vec::new(),
            subtree: String::new(),
        }
    }

    #[test]
    fn source_is_compared_by_object() {
        let is_source =
            |declared: &str, found: &str| is_source(declared, &mount(found), Path::new("/proc"));
        assert!(is_source("server:/export/", "server:/export") && is_source("tmpfs", "tmpfs"));
        assert!(is_source("/dev/null", "/dev/../dev/null") && !is_source("/dev/null", "/dev/zero"));
        assert!(is_source("/proc/../proc", "/dev/sda1"), "a bind mount");
        assert!(!is_source("UUID=none", "/dev/null") && !is_source("/none", "/none"));
    }

    #[test]
    fn only_mount_points_are_found() {
        let find = |path: &str| find(&NodePath::parse(path.into()).unwrap(), "proc");
        assert!(
            find("/proc")
                .is_some_and(|(mount, is_from_source)| mount.kind == "proc" && is_from_source)
        );
        assert!(find("/proc/self").is_none() && find("/none").is_none());
    }
}
