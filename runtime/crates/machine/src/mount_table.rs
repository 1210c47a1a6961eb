//! Reads the kernel's table of mounts, `/proc/self/mountinfo`.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use rustix::mount::MountFlags;

const FLAGS: [(&str, MountFlags); 4] = [
    ("ro", MountFlags::RDONLY),
    ("nosuid", MountFlags::NOSUID),
    ("nodev", MountFlags::NODEV),
    ("noexec", MountFlags::NOEXEC),
];

/// One line of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MountEntry {
    pub(crate) device: Vec<u8>,
    /// Mounted directory, as a path within its file system.
    pub(crate) source: PathBuf,
    pub point: PathBuf,
    /// Its restrictions, such as read-only.
    pub flags: MountFlags,
    /// Type of the file system.
    pub kind: String,
    /// Options of the file system, with commas between them.
    pub options: String,
}

impl Default for MountEntry {
    fn default() -> Self {
        let (device, source, point, kind, options) = Default::default();
        Self { device, source, point, flags: MountFlags::empty(), kind, options }
    }
}

/// Returns the last mount at each point, parents first.
pub fn topmost(mountinfo: &[u8]) -> Vec<MountEntry> {
    let mut points = BTreeSet::new();
    let entries = mountinfo.split(|byte| *byte == b'\n').rev().filter_map(parse);
    let mut entries: Vec<_> = entries.filter(|entry| points.insert(entry.point.clone())).collect();
    entries.reverse();
    entries.sort_by_key(|entry| entry.point.components().count());
    entries
}

/// Returns `paths` of the node at `root`, with the paths at which other mounts show the same objects. The paths
/// must have no symbolic links.
pub fn with_aliases(paths: &[PathBuf], root: &Path, mountinfo: &[u8]) -> BTreeSet<PathBuf> {
    let mounts: Vec<_> = mountinfo.split(|byte| *byte == b'\n').filter_map(parse).collect();
    let under_root = |path: &PathBuf| root.join(path.strip_prefix("/").unwrap_or(path));
    let aliases = paths.iter().flat_map(|path| aliases(&under_root(path), &mounts));
    let aliases =
        aliases.filter_map(|path| Some(Path::new("/").join(path.strip_prefix(root).ok()?)));
    aliases.chain(paths.iter().cloned()).collect()
}

fn parse(line: &[u8]) -> Option<MountEntry> {
    let mut fields = line.split(|byte| *byte == b' ').skip(2);
    let path = |field| PathBuf::from(OsString::from_vec(unescape(field)));
    let device = fields.next()?.to_vec();
    let source = path(fields.next()?);
    let point = path(fields.next()?);
    let names = String::from_utf8_lossy(fields.next()?);
    let flags = FLAGS.iter().filter(|(name, _)| names.split(',').any(|listed| listed == *name));
    let flags = flags.map(|(_, flag)| *flag).collect();
    let mut rest = fields
        .skip_while(|field| *field != b"-")
        .map(|field| String::from_utf8_lossy(field).into_owned());
    let kind = rest.nth(1).unwrap_or_default();
    let options = rest.nth(1).unwrap_or_default();
    Some(MountEntry { device, source, point, flags, kind, options })
}

/// Replaces escapes such as `\040` with their byte.
fn unescape(field: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(field.len());
    let mut rest = field;
    while let Some((first, tail)) = rest.split_first() {
        let code = if *first == b'\\' {
            tail.get(..3).and_then(|digits| std::str::from_utf8(digits).ok())
        } else {
            None
        };
        match code.and_then(|digits| u8::from_str_radix(digits, 8).ok()) {
            Some(byte) => (bytes.push(byte), rest = &tail[3..]).0,
            None => (bytes.push(*first), rest = tail).0,
        }
    }
    bytes
}

/// Returns all paths at which the object at `path`, or something beneath it, is mounted.
fn aliases(path: &Path, mounts: &[MountEntry]) -> Vec<PathBuf> {
    let own = mounts
        .iter()
        .filter(|mount| path.starts_with(&mount.point))
        .max_by_key(|mount| mount.point.as_os_str().len());
    let own =
        own.and_then(|mount| Some((&mount.device, rebase(path, &mount.point, &mount.source)?)));
    let within = mounts
        .iter()
        .filter(|mount| mount.point.starts_with(path))
        .map(|mount| (&mount.device, mount.source.clone()));
    let mut found = Vec::new();
    for (device, object) in own.into_iter().chain(within) {
        for mount in mounts.iter().filter(|mount| mount.device == *device) {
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
