//! `mounts`: mounted file systems of the running system, by mount point. Other roots do not have
//! this fact.

use std::collections::BTreeMap;

use host_access::text::escape_bytes;
use host_base::tree::root::Root;
use serde_json::{Map, Value as Json, json};

use super::machine;

/// Maximum size read from the kernel's list of mounts, in bytes.
const MAX_MOUNTINFO_BYTES: u64 = 4 * 1024 * 1024;

pub(super) fn gather(root: &Root) -> Option<Json> {
    if !root.is_system() {
        return None;
    }
    let to_entry = |(path, mount): (Vec<u8>, Mount)| {
        let size = mount.is_local().then(|| size(&path)).flatten();
        let Mount { kind, source, options, .. } = mount;
        (
            escape_bytes(&path),
            json!({ "type": kind, "source": source, "options": options, "size_bytes": size }),
        )
    };
    Some(read()?.into_iter().map(to_entry).collect::<Map<_, _>>().into())
}

/// A mounted file system.
#[derive(Debug, PartialEq)]
pub struct Mount {
    /// Type, such as `ext4`.
    pub kind: String,
    pub source: String,
    pub options: Vec<String>,
    /// Directory of the file system that a bind mount shows. Empty for the whole file system.
    pub subtree: String,
}

impl Mount {
    /// Returns true if the source is a local device. Reading the size of a network mount could
    /// block.
    fn is_local(&self) -> bool {
        self.source.starts_with("/dev/")
    }
}

/// Returns the visible file systems of the running system, by mount point.
pub fn read() -> Option<BTreeMap<Vec<u8>, Mount>> {
    Some(parse(&machine::read("/proc/self/mountinfo", MAX_MOUNTINFO_BYTES)?))
}

/// Returns the visible mounts: of several on one path, only the last.
fn parse(content: &str) -> BTreeMap<Vec<u8>, Mount> {
    content.lines().filter_map(parse_mount).collect()
}

/// Parses a line of proc_pid_mountinfo(5).
fn parse_mount(line: &str) -> Option<(Vec<u8>, Mount)> {
    let (before, after) = line.split_once(" - ")?;
    let mut before = before.split(' ').skip(3);
    let subtree = before.next()?.trim_start_matches('/');
    let path = before.next()?;
    let options = before.next()?;
    let mut after = after.split(' ');
    let text = |field: &str| escape_bytes(&unescape(field));
    let kind = text(after.next()?);
    let source = text(after.next()?);
    // Those of other file systems may name accounts and paths.
    let own = if kind == "tmpfs" { after.next() } else { None };
    let own = own.into_iter().flat_map(|own| own.split(',')).filter(|option| option.contains('='));
    let options = options.split(',').chain(own).map(text).collect();
    Some((unescape(path), Mount { kind, source, options, subtree: text(subtree) }))
}

/// Decodes the octal escapes of a field, such as `\040` for a space.
fn unescape(field: &str) -> Vec<u8> {
    let mut rest = field.as_bytes();
    let mut out = Vec::with_capacity(rest.len());
    while let [first, after @ ..] = rest {
        let digits = if *first == b'\\' { after.get(..3) } else { None };
        match digits.and_then(octal) {
            Some(byte) => {
                out.push(byte);
                rest = &after[3..];
            }
            None => {
                out.push(*first);
                rest = after;
            }
        }
    }
    out
}

fn octal(digits: &[u8]) -> Option<u8> {
    u8::from_str_radix(std::str::from_utf8(digits).ok()?, 8).ok()
}

fn size(path: &[u8]) -> Option<u64> {
    let statistics = rustix::fs::statvfs(path).ok()?;
    statistics.f_blocks.checked_mul(statistics.f_frsize)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parse_keeps_topmost_mount() {
        let content = "22 1 8:1 / / rw,relatime shared:1 - ext4 /dev/sda1 rw\n\
                       23 22 0:5 / /mnt/a\\040b ro,nosuid - nfs server:/x rw\n\
                       24 22 0:6 / / rw - tmpfs tmpfs rw\n\
                       broken\n";
        let mounts = parse(content);
        assert_eq!(
            mounts.keys().map(|path| String::from_utf8_lossy(path)).collect::<Vec<_>>(),
            ["/", "/mnt/a b"]
        );
        assert_eq!(mounts[&b"/"[..]].kind, "tmpfs", "the last one hides the others");
        assert_eq!(mounts[&b"/mnt/a b"[..]].options, ["ro", "nosuid"]);
        assert!(!mounts[&b"/mnt/a b"[..]].is_local());
    }

    #[test]
    fn unescape_decodes_octal_escapes_only() {
        assert_eq!(unescape("a\\040b\\134"), b"a b\\");
        assert_eq!(unescape("\\04"), b"\\04");
        assert_eq!(unescape("\\xyz"), b"\\xyz");
    }

    #[test]
    fn running_system_reports_root_mount() {
        let root = Root::open(std::path::Path::new("/")).unwrap();
        assert!(gather(&root).unwrap()["/"]["type"].is_string());
    }
}
