//! Stops the units, locks the accounts and removes the directories of resources that are no longer
//! declared. No module sees enough of the node for that.

use std::sync::Arc;
use std::time::{Duration, Instant};

use host_access::{PathPattern, join};
use host_base::error::HostCallError;
use host_drivers::accounts::{NewGroup, UserChange};

use crate::context::HostContext;
use crate::node::Node;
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

    /// Returns the units that systemd loses with the file at `path`: none if it has another file
    /// for them.
    pub fn units_of(&self, path: &[u8]) -> Vec<String> {
        self.0.units_lost_with_file(path)
    }

    /// Stops and disables a unit.
    pub fn stop_unit(&mut self, name: &str) -> Result<(), HostCallError> {
        self.0.stop_and_disable(name)
    }

    /// Locks an account and lets it expire, so that no password and no key is accepted. Returns
    /// false for root, and for the login of this run.
    pub fn lock_account(&mut self, name: &str) -> Result<bool, HostCallError> {
        let node = Arc::clone(self.0.node());
        if node.user(name)?.is_none_or(|user| node.is_own_login(user.id)) {
            return Ok(false);
        }
        let login = node.accounts().login(node.root(), name)?;
        if !login.is_some_and(|login| login.locked && login.expires == Some(1)) {
            self.0.record_user(name)?;
            let change =
                UserChange { locked: Some(true), expires: Some(Some(1)), ..UserChange::default() };
            node.accounts().change_user(node.root(), name, &change, None, self.0.deadline())?;
        }
        Ok(true)
    }

    /// Returns true if `path` is the mount point of a file system in memory.
    pub fn is_tmpfs(&self, path: &[u8]) -> bool {
        self.0.node().root().is_system()
            && str::from_utf8(path).is_ok_and(|path| self.0.is_tmpfs(path))
    }

    /// Creates a group again that the tools have deleted with the user of its name.
    pub fn recreate_group(&mut self, name: &str, id: u32) -> Result<(), HostCallError> {
        let node = Arc::clone(self.0.node());
        if node.group(name)?.is_some() {
            return Ok(());
        }
        self.0.record_user(name)?;
        node.accounts().create_group(
            node.root(),
            name,
            &NewGroup { id: Some(id), system: false, members: Vec::new() },
            self.0.deadline(),
        )
    }

    /// Gives a directory or file of a deleted `owner` to root alone. Does nothing to any other
    /// object.
    pub fn give_to_root(&mut self, path: &[u8], owner: u32) -> Result<(), HostCallError> {
        self.0.give_to_root(path, owner)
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

impl Drop for Retirement {
    fn drop(&mut self) {
        self.0.end_change();
    }
}
