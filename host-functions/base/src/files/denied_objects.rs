//! Objects that the `deny` patterns of policy name, by inode.

use std::collections::HashMap;

use host_access::PathPattern;
use rustix::fs::OFlags;

use crate::tree::identity::FileIdentity;
use crate::tree::resolve::{self, PathTarget};
use crate::tree::root::Root;

/// Objects of the patterns without `*`, and the directories of those that end in `/**`. Both with
/// their pattern.
#[derive(Debug, Default)]
pub struct DeniedObjects {
    pub named: HashMap<FileIdentity, String>,
    pub directories: HashMap<FileIdentity, String>,
    /// Patterns whose directory lies behind a link, such as `/lib` on Debian, with its real path in its place.
    pub real_patterns: Vec<PathPattern>,
}

impl DeniedObjects {
    pub fn of(root: &Root, patterns: &[PathPattern]) -> Self {
        let mut found = Self::default();
        for pattern in patterns {
            found.real_patterns.extend(real_pattern(root, pattern));

            let text = pattern.as_str();
            let (path, is_tree) =
                text.strip_suffix("/**").map_or((text, false), |directory| (directory, true));
            if path.is_empty() || path.contains('*') {
                continue;
            }

            let Ok(PathTarget::Opened { fd, .. }) =
                resolve::open(root, path.as_bytes(), OFlags::PATH)
            else {
                continue;
            };
            let Ok(identity) = FileIdentity::of_fd(&fd) else { continue };

            let objects = if is_tree { &mut found.directories } else { &mut found.named };
            objects.insert(identity, text.to_owned());
        }
        found
    }
}

fn real_pattern(root: &Root, pattern: &PathPattern) -> Option<PathPattern> {
    let text = pattern.as_str();
    let (directory, rest) = text
        .split_at(text[..text.find('*').unwrap_or(text.len())].rfind('/').filter(|end| *end > 0)?);
    let found = resolve::open_directory(root, directory.as_bytes()).ok()?;
    let real = str::from_utf8(found.path()).ok().filter(|real| *real != directory)?;
    format!("{}{rest}", real.trim_end_matches('/').replace('*', "[*]")).parse().ok()
}
