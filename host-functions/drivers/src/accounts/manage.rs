//! Makes authorised changes of accounts: reads the current state, checks that the change is
//! possible, and runs the tools.

use std::time::Instant;

use host_access::text::escape;
use host_base::error::HostCallError;
use host_base::tree::root::Root;
use zeroize::Zeroizing;

use super::change::{GroupChange, NewGroup, NewUser, UserChange};
use super::name::is_digits;
use super::tools::{self, AccountChange};
use super::{AccountKind, Accounts, entry, files};

/// Returns true if `hash` is the user's current password hash, locked or not.
pub fn password_matches(root: &Root, name: &str, hash: &[u8]) -> Result<bool, HostCallError> {
    let same = files::with_shadow_fields(root, name, |fields| {
        let own = entry::strip_lock_marks(fields.get(1).copied().unwrap_or_default()).as_bytes();
        // Compares all bytes, so that the time does not depend on the number of matching ones. The
        // result itself is no secret from the caller.
        own.len() == hash.len()
            && own.iter().zip(hash).fold(0, |differ, (left, right)| differ | (left ^ right)) == 0
    })?;
    Ok(same.unwrap_or(false))
}

/// Checks that a secret value is a password hash. The error does not reveal the value.
pub fn check_hash(hash: &[u8]) -> Result<(), HostCallError> {
    if std::str::from_utf8(hash).is_ok_and(entry::is_modern_hash) {
        return Ok(());
    }
    Err(HostCallError::invalid("the password is not a hash in crypt(5) format (`$6$…`, `$y$…`)"))
}

impl Accounts {
    /// Creates a user.
    pub fn create_user(
        &self,
        root: &Root,
        name: &str,
        user: &NewUser,
        hash: Option<&Zeroizing<Vec<u8>>>,
        deadline: Instant,
    ) -> Result<(), HostCallError> {
        let _guard = self.lock();
        if self.user(root, name)?.is_some() {
            return Err(HostCallError::AlreadyExists);
        }
        self.check_groups(root, user.joined_groups())?;
        tools::perform(root, &AccountChange::CreateUser { name, user }, hash, deadline)
    }

    /// Changes a user in the account files.
    pub fn change_user(
        &self,
        root: &Root,
        name: &str,
        change: &UserChange,
        hash: Option<&Zeroizing<Vec<u8>>>,
        deadline: Instant,
    ) -> Result<(), HostCallError> {
        let _guard = self.lock();
        // Reads the files only: a user cannot leave groups that come from a directory service.
        let (Some(now), Some(login)) = (files::user(root, name)?, files::login(root, name)?) else {
            return Err(HostCallError::NotFound);
        };
        self.check_groups(root, change.joined_groups())?;
        tools::perform(
            root,
            &AccountChange::ChangeUser { name, change, now: &now, login },
            hash,
            deadline,
        )
    }

    /// Deletes a user from the account files. A missing user is not an error.
    pub fn delete_user(
        &self,
        root: &Root,
        name: &str,
        deadline: Instant,
    ) -> Result<(), HostCallError> {
        let _guard = self.lock();
        match files::user(root, name)? {
            Some(_) => tools::perform(root, &AccountChange::DeleteUser { name }, None, deadline),
            None => Ok(()),
        }
    }

    /// Creates a group.
    pub fn create_group(
        &self,
        root: &Root,
        name: &str,
        group: &NewGroup,
        deadline: Instant,
    ) -> Result<(), HostCallError> {
        let _guard = self.lock();
        if self.group(root, name)?.is_some() {
            return Err(HostCallError::AlreadyExists);
        }
        self.check_members(root, &group.members)?;
        tools::perform(root, &AccountChange::CreateGroup { name, group }, None, deadline)
    }

    /// Changes a group in the account files.
    pub fn change_group(
        &self,
        root: &Root,
        name: &str,
        change: &GroupChange,
        deadline: Instant,
    ) -> Result<(), HostCallError> {
        let _guard = self.lock();
        let now = files::group(root, name)?.ok_or(HostCallError::NotFound)?;
        self.check_members(root, change.members.as_deref().unwrap_or_default())?;
        tools::perform(
            root,
            &AccountChange::ChangeGroup { name, change, now: &now },
            None,
            deadline,
        )
    }

    /// Deletes a group from the account files. A missing group is not an error.
    pub fn delete_group(
        &self,
        root: &Root,
        name: &str,
        deadline: Instant,
    ) -> Result<(), HostCallError> {
        let _guard = self.lock();
        match files::group(root, name)? {
            Some(_) => tools::perform(root, &AccountChange::DeleteGroup { name }, None, deadline),
            None => Ok(()),
        }
    }

    /// Checks that each group exists, by name or ID.
    fn check_groups<'g>(
        &self,
        root: &Root,
        groups: impl Iterator<Item = &'g str>,
    ) -> Result<(), HostCallError> {
        for group in groups {
            let is_there = match group.parse() {
                Ok(id) if is_digits(group) => {
                    if root.is_system() {
                        nix::unistd::Group::from_gid(nix::unistd::Gid::from_raw(id))
                            .is_ok_and(|group| group.is_some())
                    } else {
                        files::group_with_id(root, id)?.is_some()
                    }
                }
                _ => self.find(root, AccountKind::Group, group)?.is_some(),
            };
            if !is_there {
                return Err(HostCallError::invalid(format!(
                    "the group `{}` does not exist on this node",
                    escape(group)
                )));
            }
        }
        Ok(())
    }

    /// Checks that each user exists.
    fn check_members(&self, root: &Root, members: &[String]) -> Result<(), HostCallError> {
        for member in members {
            if self.find(root, AccountKind::User, member)?.is_none() {
                return Err(HostCallError::invalid(format!(
                    "the user `{}` does not exist on this node",
                    escape(member)
                )));
            }
        }
        Ok(())
    }
}
