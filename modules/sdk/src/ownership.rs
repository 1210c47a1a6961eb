//! Owner, group and mode that a resource declares for a file of which it manages a part.

use serde_json::json;

use crate::files::{Attributes, Observation};
use crate::{Change, DefinitionResult, Mode, NodeResult, Principal, Semantics};

/// Declared attributes of a file. `None` keeps the value on the node.
#[derive(Debug, Clone, Copy, Default)]
pub struct Ownership<'d> {
    /// Owner of the file.
    pub owner: Option<&'d Principal>,
    /// Group of the file.
    pub group: Option<&'d Principal>,
    /// Permissions of the file.
    pub mode: Option<Mode>,
}

impl Ownership<'_> {
    /// Checks the attributes, and adds the capabilities that they need.
    ///
    /// # Errors
    /// If a name is invalid.
    pub fn semantics(self, mut semantics: Semantics) -> DefinitionResult<Semantics> {
        Principal::check("owner", self.owner)?;
        Principal::check("group", self.group)?;
        if [self.owner, self.group]
            .iter()
            .any(|account| matches!(account, Some(Principal::Name(_))))
        {
            semantics = semantics.capability("accounts.read");
        }
        Ok(semantics.file_attributes(self.owner, self.group, self.mode))
    }

    /// Returns the attributes that differ from the file, or all if there is none.
    ///
    /// # Errors
    /// If the accounts cannot be read.
    pub fn changes(self, found: Option<&Observation>) -> NodeResult<Vec<Change>> {
        let owner = self
            .owner
            .map(|owner| owner.look_up_user("owner").map(|id| (json!(owner), id)))
            .transpose()?;
        let group = self
            .group
            .map(|group| group.look_up_group("group").map(|id| (json!(group), id)))
            .transpose()?;
        let mode = self.mode.map(|mode| (json!(mode), Some(mode.bits())));
        let found = found.map(|found| [found.owner, found.group, found.mode]);
        let changes = [("owner", owner), ("group", group), ("mode", mode)]
            .into_iter()
            .enumerate()
            .filter_map(|(index, (name, declared))| {
                let found = found.map(|found| found[index]);
                let (declared, _) = declared
                    .filter(|(_, declared_id)| declared_id.is_none() || *declared_id != found)?;
                let before = found.map(|found| {
                    if name == "mode" { json!(Mode::from_bits(found)) } else { json!(found) }
                });
                Some(Change::new(name, before, Some(declared), format!("the {name} differs")))
            });
        changes.collect()
    }

    /// Returns the attributes for a host call.
    ///
    /// # Errors
    /// If an account does not exist.
    pub fn attributes(self) -> NodeResult<Attributes> {
        Ok(Attributes {
            owner: self.owner.map(|owner| owner.find_user("owner")).transpose()?,
            group: self.group.map(|group| group.find_group("group")).transpose()?,
            mode: self.mode.map(Mode::bits),
        })
    }
}
