//! Users and groups of the node.
//!
//! On the running system, look-ups include directory services such as LDAP. With another root, they
//! read its account files. Nothing is cached, because a run changes
//! accounts.
//!
//! Changes run the node's own tools in its root, one call at a time. The host never writes the
//! account files itself.
//!
//! | file | content |
//! |---|---|
//! | `entry`, `change`, `name` | data read from the node, requested changes, and checks of texts |
//! | `files`, `system` | the two ways to look up accounts |
//! | `tools` | the command lines of the node's tools, and running them |
//! | `manage` | makes a change: reads the current state, checks the change and calls the tools |
//! | `processes` | ends the processes of a person |

pub mod change;
pub mod entry;
pub mod files;
pub mod manage;
mod memberships;
pub mod name;
pub mod processes;
mod system;
pub mod tools;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use change::{GroupChange, NewGroup, NewUser, UserChange};
pub use entry::{Group, Login, Password, PasswordAges, User};
use host_access::NodePath;
use host_access::text::{escape, truncate};

use host_base::error::HostCallError;
use host_base::tree::root::Root;

/// Maximum length of a user or group name in a look-up, in bytes.
pub const MAX_ACCOUNT_NAME_BYTES: usize = 255;

/// Maximum number of users returned for one directory.
const MAX_USERS_PER_DIRECTORY: usize = 100;

/// Source of accounts on a node, and the lock for changing them.
#[derive(Debug)]
pub struct Accounts {
    source: AccountSource,
    /// Makes the account tools of one run wait for each other. Without it, they would fail on the
    /// lock of the account files.
    changing: Mutex<()>,
}

/// Source of account data.
#[derive(Debug, Clone, Copy)]
enum AccountSource {
    /// Account files and directory services of the running system.
    System,
    /// Account files beneath the root.
    Files,
}

/// Kind of account.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AccountKind {
    User,
    Group,
}

impl Accounts {
    pub fn of(root: &Root) -> Self {
        let source = if root.is_system() { AccountSource::System } else { AccountSource::Files };
        Self { source, changing: Mutex::default() }
    }

    /// Returns the ID of the account called `name`.
    pub fn find(
        &self,
        root: &Root,
        kind: AccountKind,
        name: &str,
    ) -> Result<Option<u32>, HostCallError> {
        check_lookup(name)?;
        match self.source {
            AccountSource::System => system::find(root, kind, name),
            AccountSource::Files => files::find(root, kind, name),
        }
    }

    /// Returns the name of the account with this ID.
    pub fn name(
        &self,
        root: &Root,
        kind: AccountKind,
        id: u32,
    ) -> Result<Option<String>, HostCallError> {
        match (&self.source, kind) {
            (AccountSource::System, AccountKind::User) => system::user_with_id(root, id),
            (AccountSource::System, AccountKind::Group) => system::group_with_id(root, id),
            (AccountSource::Files, AccountKind::User) => files::user_with_id(root, id),
            (AccountSource::Files, AccountKind::Group) => files::group_with_id(root, id),
        }
    }

    /// Returns the user called `name`.
    pub fn user(&self, root: &Root, name: &str) -> Result<Option<User>, HostCallError> {
        check_lookup(name)?;
        match self.source {
            AccountSource::System => system::user(root, name),
            AccountSource::Files => files::user(root, name),
        }
    }

    /// Returns the group called `name`.
    pub fn group(&self, root: &Root, name: &str) -> Result<Option<Group>, HostCallError> {
        check_lookup(name)?;
        match self.source {
            AccountSource::System => system::group(root, name),
            AccountSource::Files => files::group(root, name),
        }
    }

    /// Returns the sorted names of users who have the ID `owner`, or whose home is at `path` or
    /// beneath it.
    pub fn users_of_directory(
        &self,
        root: &Root,
        path: &NodePath,
        owner: u32,
    ) -> Result<Vec<String>, HostCallError> {
        let mut names = files::users_of_directory(root, path, owner)?;
        if let AccountSource::System = self.source {
            names.extend(system::user_with_id(root, owner)?);
        }
        names.sort_unstable();
        names.dedup();
        names.truncate(MAX_USERS_PER_DIRECTORY);
        Ok(names)
    }

    /// Returns the login settings of the user called `name`. Reads only the account files.
    pub fn login(&self, root: &Root, name: &str) -> Result<Option<Login>, HostCallError> {
        check_lookup(name)?;
        files::login(root, name)
    }

    /// Waits until no other attempt of this run changes accounts.
    pub fn lock(&self) -> MutexGuard<'_, ()> {
        self.changing.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Rejects a name that no account can have.
pub fn check_lookup(name: &str) -> Result<(), HostCallError> {
    if name.is_empty() || name.len() > MAX_ACCOUNT_NAME_BYTES || name.contains(['\0', ':', '\n']) {
        let display_name: String = truncate(name, 80);
        return Err(HostCallError::invalid(format!(
            "invalid account name `{}`: expected 1 to {MAX_ACCOUNT_NAME_BYTES} bytes without NUL, `:` or newline",
            escape(&display_name)
        )));
    }
    Ok(())
}
