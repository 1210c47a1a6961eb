//! Requested changes of users and groups, as data that is checked before use.

use host_access::AssetName;
use host_base::error::HostCallError;

use super::entry::PasswordAges;
use super::name::{UserField, check_field, check_group, check_id, check_name};

/// Maximum number of groups or members in one list.
const MAX_LIST_ENTRIES: usize = 1_000;

/// User to create, like `new-user` in the WIT.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(missing_docs, reason = "each field is documented in the WIT")]
pub struct NewUser {
    pub id: Option<u32>,
    pub system: bool,
    pub group: Option<String>,
    pub groups: Vec<String>,
    pub comment: Option<String>,
    pub home: Option<String>,
    pub make_home: bool,
    pub shell: Option<String>,
    pub expires: Option<u32>,
    pub ages: PasswordAges,
    pub password: Option<AssetName>,
    pub locked: bool,
}

/// Changes of a user, like `user-change` in the WIT. `Some(None)` in `expires` means never.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(missing_docs, reason = "each field is documented in the WIT")]
pub struct UserChange {
    pub id: Option<u32>,
    pub group: Option<String>,
    pub join: Vec<String>,
    pub leave: Vec<String>,
    pub comment: Option<String>,
    pub home: Option<String>,
    pub shell: Option<String>,
    pub expires: Option<Option<u32>>,
    pub ages: PasswordAges,
    pub password: Option<AssetName>,
    pub locked: Option<bool>,
}

/// Group to create, like `new-group` in the WIT.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(missing_docs, reason = "each field is documented in the WIT")]
pub struct NewGroup {
    pub id: Option<u32>,
    pub system: bool,
    pub members: Vec<String>,
}

/// Changes of a group, like `group-change` in the WIT.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[allow(missing_docs, reason = "each field is documented in the WIT")]
pub struct GroupChange {
    pub id: Option<u32>,
    pub members: Option<Vec<String>>,
}

impl NewUser {
    /// Returns the groups that the user joins, as names or ids. Each needs a permission.
    pub fn joined_groups(&self) -> impl Iterator<Item = &str> {
        self.group.iter().chain(&self.groups).map(String::as_str)
    }

    /// Checks that all values are safe to pass to an account tool.
    pub fn check(&self) -> Result<(), HostCallError> {
        let Self { id, group, groups, comment, home, make_home, shell, .. } = self;
        check_account(
            *id,
            group.as_deref(),
            comment.as_deref(),
            home.as_deref(),
            shell.as_deref(),
        )?;
        check_names(groups)?;
        if *make_home && home.is_none() {
            Err(HostCallError::invalid("`home` is required to create a home directory"))
        } else {
            Ok(())
        }
    }
}

impl UserChange {
    /// Returns the groups that the user joins, like [`NewUser::joined_groups`].
    pub fn joined_groups(&self) -> impl Iterator<Item = &str> {
        self.group.iter().chain(&self.join).map(String::as_str)
    }

    /// Checks that all values are safe to pass to an account tool.
    pub fn check(&self) -> Result<(), HostCallError> {
        let Self { id, group, join, leave, comment, home, shell, .. } = self;
        check_account(
            *id,
            group.as_deref(),
            comment.as_deref(),
            home.as_deref(),
            shell.as_deref(),
        )?;
        check_names(join)?;
        check_names(leave)
    }
}

impl NewGroup {
    /// Checks that all values are safe to pass to an account tool.
    pub fn check(&self) -> Result<(), HostCallError> {
        self.id.map_or(Ok(()), check_id)?;
        check_names(&self.members)
    }
}

impl GroupChange {
    /// Checks that all values are safe to pass to an account tool.
    pub fn check(&self) -> Result<(), HostCallError> {
        self.id.map_or(Ok(()), check_id)?;
        self.members.as_deref().map_or(Ok(()), check_names)
    }
}

fn check_account(
    id: Option<u32>,
    group: Option<&str>,
    comment: Option<&str>,
    home: Option<&str>,
    shell: Option<&str>,
) -> Result<(), HostCallError> {
    id.map_or(Ok(()), check_id)?;
    group.map_or(Ok(()), check_group)?;
    comment.map_or(Ok(()), |text| check_field(UserField::Comment, text))?;
    home.map_or(Ok(()), |text| check_field(UserField::Home, text))?;
    shell.map_or(Ok(()), |text| check_field(UserField::Shell, text))
}

fn check_names(names: &[String]) -> Result<(), HostCallError> {
    if names.len() > MAX_LIST_ENTRIES {
        return Err(HostCallError::TooLarge(format!(
            "a list of {} accounts exceeds the limit of {MAX_LIST_ENTRIES}",
            names.len()
        )));
    }
    names.iter().try_for_each(|name| check_name(name))
}
