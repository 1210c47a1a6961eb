//! Compares the node with the one that the state was written on.

use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use rusqlite::{OptionalExtension as _, params};

use super::error::StoreError;
use super::schema::RootIdentity;
use super::store::{StateView, Store};

/// Differences between this run and earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StateOrigin {
    /// True if the state was written on another machine, and then copied.
    pub is_copied: bool,
    /// True if the last run had a policy file.
    pub had_policy: bool,
}

/// Returns a digest of the machine ID of the node at `root`, if it has one.
pub fn machine(root: &Path) -> Result<Option<String>, StoreError> {
    Ok(RootIdentity::of(root)?.machine)
}

impl StateView {
    /// Compares the recorded node with the one at `root`.
    pub fn origin(&self, root: &Path) -> Result<StateOrigin, StoreError> {
        let sql = "SELECT machine, policy FROM binding";
        let recorded = self
            .connection
            .query_row(sql, [], |row| Ok((row.get::<_, Option<String>>(0)?, row.get(1)?)));
        let Some((machine, had_policy)) =
            recorded.optional().map_err(self.failed("read the origin of the state"))?
        else {
            return Ok(StateOrigin::default());
        };
        let here = RootIdentity::of(root)?.machine;
        Ok(StateOrigin {
            is_copied: machine.is_some() && here.is_some() && machine != here,
            had_policy,
        })
    }

    /// Returns the random name of the state. `None` if there is no state yet.
    pub fn id(&self) -> Result<Option<String>, StoreError> {
        let found = self.connection.query_row("SELECT id FROM binding", [], |row| row.get(0));
        found.optional().map_err(self.failed("read the name of the state"))
    }
}

impl Store {
    /// Records this node as the one that the state belongs to.
    pub fn set_origin(&mut self, root: &Path, has_policy: bool) -> Result<(), StoreError> {
        let root = RootIdentity::of(root)?;
        let sql = "UPDATE binding SET root = ?1, device = ?2, inode = ?3, machine = coalesce(?4, machine), policy = ?5 \
                   WHERE (root, machine, policy) IS NOT (?1, coalesce(?4, machine), ?5)";
        let values = params![
            root.path.as_os_str().as_bytes(),
            root.device,
            root.inode,
            root.machine,
            has_policy
        ];
        self.view
            .connection
            .execute(sql, values)
            .map(drop)
            .map_err(self.view.failed("record the origin of the state"))
    }
}
