//! The WIT functions of `accounts` and `logins`. They authorise each call, and leave the work to [`host_drivers::accounts`].

mod host;
mod logins;
pub(crate) mod requests;
pub mod rights;
#[cfg(test)]
mod root_tests;
pub(crate) mod sudo;
mod undo;
pub mod ways_in;

use host_base::error::HostCallError;
use host_drivers::accounts::{AccountKind, Accounts, Group, User, files};

use crate::shared::node::Node;

impl Node {
    pub(crate) fn accounts(&self) -> &Accounts {
        self.state(|| Accounts::of(self.root()))
    }

    /// Returns the user called `name`, or `None` if there is none.
    pub fn user(&self, name: &str) -> Result<Option<User>, HostCallError> {
        self.accounts().user(self.root(), name)
    }

    /// Returns the group called `name`, or `None` if there is none.
    pub fn group(&self, name: &str) -> Result<Option<Group>, HostCallError> {
        self.accounts().group(self.root(), name)
    }

    /// Returns the name, the ID and the home of each user in the account files.
    pub(crate) fn local_users(&self) -> Result<Vec<(String, u32, String)>, HostCallError> {
        files::all_users(self.root())
    }

    /// Returns the names of the user and the group with these IDs. `None` for an ID without a name.
    pub fn owner_names(
        &self,
        user: u32,
        group: u32,
    ) -> Result<(Option<String>, Option<String>), HostCallError> {
        let name = |kind, id| self.accounts().name(self.root(), kind, id);
        Ok((name(AccountKind::User, user)?, name(AccountKind::Group, group)?))
    }
}
