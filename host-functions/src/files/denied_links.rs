//! Finds the symbolic links in a pattern of `deny`. Such a pattern protects nothing once its link has changed.

use host_access::text::escape_bytes;
use host_access::{PathPattern, join};
use host_base::tree::resolve::{self, PathTarget};
use rustix::fs::OFlags;

use crate::shared::node::Node;

/// Standard links of the distributions. Changing one needs the reach `root`.
const SYSTEM_LINKS: [&str; 8] =
    ["/bin", "/sbin", "/lib", "/lib32", "/lib64", "/usr/sbin", "/var/run", "/var/lock"];

/// A link that a pattern names, and behind which `deny` has no pattern.
#[derive(Debug, PartialEq, Eq)]
pub struct DeniedLink {
    /// Path of the link, escaped.
    pub path: String,
    /// The pattern with the link's destination in its place. `None` if the link leads nowhere that may be followed.
    pub real_pattern: Option<String>,
    /// True if the pattern holds behind the link for now: it is root's, and follows no `*`.
    pub is_followed: bool,
}

/// Returns true if `pattern` matches all that the pattern with the text `other` does.
fn covers(pattern: &PathPattern, other: &str) -> bool {
    // No pattern spells out a control character, so only a wildcard matches these names.
    let depth = pattern.as_str().split('/').count();
    let [shallow, deep] = [1, depth].map(|count| vec!["\x01"; count].join("/"));
    [shallow, deep]
        .iter()
        .all(|names| pattern.matches(other.replace("**", names).replace('*', "\x01").as_bytes()))
}

impl Node {
    /// Returns the first link that `pattern` names, unless another pattern of `deny` covers its destination. A link
    /// that only a wildcard matches is itself the denied object, and does not count.
    pub fn link_in_denied(
        &self,
        pattern: &PathPattern,
        deny: &[PathPattern],
    ) -> Option<DeniedLink> {
        let parts: Vec<&str> = pattern.as_str().split('/').skip(1).collect();
        let mut directories = vec![b"/".to_vec()];

        for (index, part) in parts.iter().enumerate().take_while(|(_, part)| **part != "**") {
            let mut entries = Vec::new();
            for (path, is_link) in directories.iter().flat_map(|path| self.entries(path, part)) {
                if !is_link || SYSTEM_LINKS.iter().any(|link| link.as_bytes() == path) {
                    entries.push(path);
                } else if !part.contains('*') {
                    let link = self.denied_link(&path, &parts[..index], &parts[index + 1..]);
                    let is_covered = |real: &String| {
                        deny.iter().any(|other| other != pattern && covers(other, real))
                    };
                    if !link.real_pattern.as_ref().is_some_and(is_covered) {
                        return Some(link);
                    }
                }
            }
            directories = entries;
        }
        None
    }

    /// Returns the paths in `directory` that match `part`, each with true for a link.
    fn entries(&self, directory: &[u8], part: &str) -> Vec<(Vec<u8>, bool)> {
        let Ok(PathTarget::Opened { fd, path }) = resolve::open_directory(self.root(), directory)
        else {
            return Vec::new();
        };
        let is_link = |name: &[u8]| rustix::fs::readlinkat(&fd, name, Vec::new()).is_ok();
        resolve::entries(&fd, part).iter().map(|name| (join(&path, name), is_link(name))).collect()
    }

    /// Describes the link at `path`, which lies between these parts of its pattern.
    fn denied_link(&self, path: &[u8], before: &[&str], after: &[&str]) -> DeniedLink {
        let destination = resolve::destination_for_program(self.root(), path).ok().flatten();
        let real_pattern = destination.map(|destination| {
            let start = escape_bytes(&destination);
            [&[start.trim_end_matches('/')], after].concat().join("/")
        });
        let is_followed = !before.iter().any(|part| part.contains('*'))
            && resolve::open(self.root(), path, OFlags::PATH).is_ok();
        DeniedLink { path: escape_bytes(path), real_pattern, is_followed }
    }
}
