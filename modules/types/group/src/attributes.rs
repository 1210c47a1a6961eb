//! Attributes and capabilities that the module's `describe` returns.

use runtime_sdk::{AccountId, AccountName, Capability, Presence};

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Name of the group: at most 32 letters, digits, `_`, `.` and `-`, starting with a letter or
    /// `_`.
    #[attribute(identity, exported)]
    pub name: AccountName,
    /// Presence of the group.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Numeric group id, from 1 to 4294967294. If it changes, existing files keep the old id.
    #[attribute(exported)]
    pub gid: Option<AccountId>,
    /// If true, a new group gets an id from the range of system groups. Has no effect on an
    /// existing group.
    #[attribute(default = false)]
    pub system: bool,
    /// Complete list of the group's members. An empty list removes all members. Users that have
    /// this group as their primary group need not be listed. If `members` is set, no `user`
    /// resource can name this group in `groups`.
    #[attribute(identity, role = NeededUser)]
    pub members: Option<Vec<AccountName>>,
}

pub fn capabilities() -> Vec<Capability> {
    vec![
        Capability::new("accounts", "read", "*", "to compare groups with their declaration"),
        Capability::new("accounts", "create", "*", "to create declared groups"),
        Capability::new("accounts", "modify", "*", "to change declared groups"),
        Capability::new("accounts", "delete", "*", "to remove groups that are declared absent"),
    ]
}

#[cfg(test)]
mod tests {
    use crate::Group;

    #[test]
    fn description_is_valid() {
        runtime_sdk::testing::check_description::<Group>();
    }
}
