//! Other paths of an object: those through bind mounts and further mounts of its file system.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use super::copy::{path_under_root, unescape};

/// Line of `/proc/self/mountinfo`.
struct Mount<'t> {
    device: &'t [u8],
    /// Mounted directory, as a path within its file system.
    source: PathBuf,
    point: PathBuf,
}

/// Returns `paths` of the node at `root`, with their aliases. `mountinfo` is the content of
/// `/proc/self/mountinfo`.
#[allow(clippy::disallowed_methods, reason = "resolves paths only to hide or watch more")]
pub(super) fn with_aliases(paths: &[PathBuf], root: &Path, mountinfo: &[u8]) -> BTreeSet<PathBuf> {
    let mounts: Vec<Mount<'_>> = mountinfo.split(|byte| *byte == b'\n').filter_map(parse).collect();
    let real =
        paths.iter().filter_map(|path| std::fs::canonicalize(path_under_root(root, path)).ok());
    let aliases = real.flat_map(|path| aliases(&path, &mounts));
    let aliases =
        aliases.filter_map(|path| Some(Path::new("/").join(path.strip_prefix(root).ok()?)));
    aliases.chain(paths.iter().cloned()).collect()
}

fn parse(line: &[u8]) -> Option<Mount<'_>> {
    let mut fields = line.split(|byte| *byte == b' ').skip(2);
    let path = |field| PathBuf::from(OsString::from_vec(unescape(field)));
    Some(Mount {
        device: fields.next()?,
        source: path(fields.next()?),
        point: path(fields.next()?),
    })
}

/// Returns all paths at which the object at `path`, or something beneath it, is mounted.
fn aliases(path: &Path, mounts: &[Mount<'_>]) -> Vec<PathBuf> {
    let own = mounts
        .iter()
        .filter(|mount| path.starts_with(&mount.point))
        .max_by_key(|mount| mount.point.as_os_str().len());
    let own =
        own.and_then(|mount| Some((mount.device, rebase(path, &mount.point, &mount.source)?)));
    let within = mounts
        .iter()
        .filter(|mount| mount.point.starts_with(path))
        .map(|mount| (mount.device, mount.source.clone()));
    let mut found = Vec::new();
    for (device, object) in own.into_iter().chain(within) {
        for mount in mounts.iter().filter(|mount| mount.device == device) {
            let is_part = mount.source.starts_with(&object);
            found.extend(if is_part {
                Some(mount.point.clone())
            } else {
                rebase(&object, &mount.source, &mount.point)
            });
        }
    }
    found
}

/// Returns `path` with `to` in place of its start `from`.
fn rebase(path: &Path, from: &Path, to: &Path) -> Option<PathBuf> {
    Some(to.components().chain(path.strip_prefix(from).ok()?.components()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bind_mounts_are_aliases() {
        let text = "1 0 8:1 / / rw\n2 1 8:1 /etc /mnt/etc rw\n3 1 8:1 /etc/keys/a /srv/a\\040b rw\n\
                    4 1 0:5 / /etc/keys/more rw\n5 1 0:5 / /run/more rw\n6 1 8:2 / /home rw";
        let mounts: Vec<_> = text.lines().filter_map(|line| parse(line.as_bytes())).collect();
        let of = |path: &str| aliases(Path::new(path), &mounts);
        assert_eq!(of("/etc/shadow"), ["/etc/shadow", "/mnt/etc/shadow"].map(PathBuf::from));
        assert_eq!(
            of("/etc/keys"),
            ["/etc/keys", "/mnt/etc/keys", "/srv/a b", "/etc/keys/more", "/run/more"]
                .map(PathBuf::from)
        );
        assert_eq!(of("/home/a"), [PathBuf::from("/home/a")]);
    }
}
