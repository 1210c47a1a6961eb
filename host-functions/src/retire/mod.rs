//! Stops the units, locks the accounts and removes the directories of resources that are no longer
//! declared. No module sees enough of the node for that.

mod accounts;
mod units;

use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::{Domain, PATH, PathPattern, join};
use host_base::error::HostCallError;

pub use self::accounts::{Account, DeletedAccount, owns_files};
pub use self::units::is_service;
use crate::shared::context::HostContext;
use crate::shared::node::Node;
pub use crate::systemd::undo::unit_at;
use crate::undo::{Extent, ObjectState, PathKind};

const TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Returns true if an editor has removed all values from this text. Headers of sections, and names
/// of empty objects, may be left.
fn has_no_values(text: &[u8]) -> bool {
    let is_empty = |line: &str| {
        let line = line.trim().trim_end_matches(',');
        let is_header = line
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
            .is_some_and(|name| !name.contains([',', '"']));
        is_header
            || matches!(line, "" | "{" | "}" | "{}")
            || line.ends_with(": {}")
            || line.ends_with(": {")
    };
    str::from_utf8(text).is_ok_and(|text| text.lines().all(is_empty))
}

/// Changes for one resource whose deletion the policy allows. An undo rolls them back.
pub struct Retirement(HostContext);

impl Retirement {
    /// Begins the changes for `resource`. Paths in `denied` stay as they are.
    pub fn new(node: &Arc<Node>, resource: &str, denied: &[PathPattern]) -> Self {
        let mut context = HostContext::of_host(node, denied, Instant::now() + TIMEOUT);
        context.set_undo_resource(resource, None);
        Self(context)
    }

    /// Returns the paths of the entries of a directory. Anything else has none.
    pub fn entries(&self, path: &[u8]) -> Vec<Vec<u8>> {
        let real = self.0.node().real_entry(path);
        real.and_then(|real| self.0.entry_names(&real))
            .into_iter()
            .flatten()
            .map(|name| join(path, &name))
            .collect()
    }

    /// Returns true if `path` is the mount point of a file system in memory.
    pub fn is_tmpfs(&self, path: &[u8]) -> bool {
        self.0.node().root().is_system()
            && str::from_utf8(path).is_ok_and(|path| self.0.is_tmpfs(path))
    }

    /// Removes a directory without entries, or a file without values. `path` has no symbolic links.
    /// Returns true if nothing is left.
    pub fn remove_if_empty(&mut self, path: &[u8]) -> Result<bool, HostCallError> {
        let is_empty = match self.0.path_state(path, Extent::Attributes, false)?.path_kind() {
            Some(PathKind::Directory) => {
                self.0.entry_names(path).is_some_and(|names| names.is_empty())
            }
            Some(PathKind::File(_)) => self
                .0
                .node()
                .root()
                .read_file(path, 4_096)
                .is_ok_and(|text| text.is_some_and(|text| has_no_values(&text))),
            Some(_) => false,
            None => return Ok(true),
        };
        if !is_empty || self.0.is_denied(path) {
            return Ok(false);
        }
        self.0.record_path(path, Extent::Whole)?;
        self.0.restore_path(path, &ObjectState::Absent, std::path::Path::new("")).map(|()| true)
    }
}

impl Node {
    /// Returns true if the file, user or group of a claim exists, or may. No resource can need any other object.
    pub fn has_object(&self, domain: &str, key: &[u8]) -> bool {
        let name = String::from_utf8_lossy(key);
        match Domain::parse(domain) {
            Some(Domain::User) => !matches!(self.user(&name), Ok(None)),
            Some(Domain::Group) => !matches!(self.group(&name), Ok(None)),
            _ => domain == PATH && self.path_exists(key).unwrap_or(true),
        }
    }

    /// Returns true if somebody has a login or a right through the object of a claim.
    pub fn object_gives_access(&self, domain: &str, key: &[u8]) -> bool {
        let name = String::from_utf8_lossy(key);
        match Domain::parse(domain) {
            Some(Domain::User) => {
                self.person_can_log_in(&name, |_| true) || !self.ssh_keys(&name).is_empty()
            }
            Some(Domain::Group) => {
                self.group(&name).ok().flatten().is_some_and(|group| !group.members.is_empty())
            }
            _ => domain == PATH && self.lists_credentials(key),
        }
    }
}

impl Drop for Retirement {
    fn drop(&mut self) {
        self.0.end_change();
    }
}
