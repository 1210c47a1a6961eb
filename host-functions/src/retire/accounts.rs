//! The work on an account around its creation and its deletion.

use std::sync::Arc;

use host_access::{Domain, Grant};
use host_base::error::HostCallError;
use host_drivers::accounts::{AccountKind, NewGroup, User, UserChange};

use super::Retirement;
use crate::shared::node::Node;

/// Directories in which a file with the name of a user has that user's mail or jobs.
const USER_SPOOL_DIRECTORIES: [&str; 4] =
    ["/var/mail", "/var/spool/mail", "/var/spool/cron/crontabs", "/var/spool/cron"];

/// Returns true if a change of an object of this domain can delete files that other resources edit.
pub fn owns_files(domain: &str) -> bool {
    domain == Domain::User.as_str()
}

/// An account that a resource manages, and that the run may lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account(String);

impl Account {
    /// Returns the account among the objects that a resource claims as a whole, each with its domain.
    ///
    /// The run locks this account and takes its files with the rights of root. A claim is only the module's word, so the
    /// policy must let a foreign module delete the account.
    pub fn among<'c>(
        mut claims: impl Iterator<Item = (&'c str, &'c [u8])>,
        grant: &Grant,
    ) -> Option<Self> {
        let (_, name) = claims.find(|(domain, _)| *domain == Domain::User.as_str())?;
        let name = String::from_utf8_lossy(name).into_owned();
        (grant.builtin || grant.objects.grants(Domain::User, "delete", &name)).then_some(Self(name))
    }

    /// Returns the entry of the user. `None` if it does not exist, or cannot be read.
    pub fn user(&self, node: &Node) -> Option<User> {
        node.user(&self.0).ok()?
    }

    /// Returns the id of the group with the same name. The tools delete that group with the user.
    pub fn own_group(&self, node: &Node) -> Option<u32> {
        Some(node.group(&self.0).ok()??.id)
    }

    /// Returns true if the claim is on that group.
    pub fn is_own_group(&self, domain: &str, key: &[u8]) -> bool {
        domain == Domain::Group.as_str() && key == self.0.as_bytes()
    }
}

/// What is left to do after the deletion of an account.
#[derive(Debug)]
pub struct DeletedAccount<'a> {
    /// The account, which no longer exists.
    pub account: &'a Account,
    /// Its entry before the deletion.
    pub user: &'a User,
    /// Id of its own group, if that must outlive the user.
    pub kept_group: Option<u32>,
    /// Paths besides its mail and its crontab that may still belong to it, such as its home.
    pub paths: Vec<&'a [u8]>,
}

impl Retirement {
    /// Gives the paths, mail and crontab of a deleted user to root, since the next new user gets the same id. Returns a
    /// warning for each step that has failed.
    pub fn clean_up(&mut self, deleted: DeletedAccount<'_>) -> Vec<String> {
        let DeletedAccount { account: Account(name), user, kept_group, paths } = deleted;
        let mut warnings = Vec::new();

        if let Some(id) = kept_group
            && let Err(error) = self.recreate_group(name, id)
        {
            warnings.push(format!("the group {name} is gone with the user: {error}"));
        }

        let spooled = USER_SPOOL_DIRECTORIES.map(|directory| format!("{directory}/{name}"));
        let own_paths = spooled.iter().map(String::as_bytes);
        // No new user gets an id that another account still has, and that account needs the files.
        let node = Arc::clone(self.0.node());
        let is_shared =
            matches!(node.accounts().name(node.root(), AccountKind::User, user.id), Ok(Some(_)));
        let paths = if is_shared { Vec::new() } else { paths };

        for path in paths.into_iter().chain(own_paths) {
            if let Err(error) = self.0.give_to_root(path, user.id) {
                warnings.push(format!("a later user with this id gets its files: {error}"));
            }
        }
        warnings
    }

    /// Locks an account and lets it expire, so that no password and no key is accepted. Returns
    /// false for root, and for the login of this run.
    pub fn lock_account(&mut self, Account(name): &Account) -> Result<bool, HostCallError> {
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

    /// Creates a group again that the tools have deleted with the user of its name.
    fn recreate_group(&mut self, name: &str, id: u32) -> Result<(), HostCallError> {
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
}
