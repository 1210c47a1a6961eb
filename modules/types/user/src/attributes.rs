//! Attributes and capabilities that the module's `describe` returns.

use runtime_sdk::{AccountId, AccountName, AttributeType, Capability, Presence, Sensitive};

use crate::expiry::Expiry;
use crate::hash::PasswordHash;
use crate::home::{Home, Shell};
use crate::primary::PrimaryGroup;

/// Attributes of a declaration. Each is read only on demand.
#[derive(runtime_sdk::Attributes)]
pub struct Attributes {
    /// Name of the user: at most 32 letters, digits, `_`, `.` and `-`, starting with a letter or
    /// `_`.
    #[attribute(identity, exported)]
    pub name: AccountName,
    /// Presence of the user account.
    #[attribute(ensure, identity, exported)]
    pub ensure: Presence,
    /// Numeric user id, from 1 to 4294967294. If it changes, files in the home directory get the
    /// new id as their owner.
    #[attribute(exported)]
    pub uid: Option<AccountId>,
    /// Primary group: a name or a numeric id. The group must exist or be declared. If omitted, a
    /// new user gets the group with the user's own name, which is created if it is missing. If it
    /// changes, files in the home directory get the new group. They do not follow a new id of the same group.
    #[attribute(alias = "gid", identity, exported, role = NeededGroup)]
    pub group: Option<PrimaryGroup>,
    /// Names of the supplementary groups of the user.
    #[attribute(identity, role = NeededGroup)]
    pub groups: Option<Vec<AccountName>>,
    /// Handling of groups that `groups` does not list: `minimum` keeps the user in them, `exact`
    /// removes the user from them. Groups from a directory service such as LDAP always remain, and
    /// a warning names them.
    #[attribute(default = "minimum")]
    pub membership: Membership,
    /// Comment (GECOS field), usually the full name: at most 255 bytes, without `:` and control
    /// characters.
    #[attribute(exported)]
    pub comment: Option<String>,
    /// Absolute path of the home directory. Changing it moves no files.
    #[attribute(identity, exported, role = Home)]
    pub home: Option<Home>,
    /// If true, the directory at `home` is created if it is missing, with the contents of
    /// `/etc/skel` for a new user. If `ensure` is `absent`, it is removed with all its contents.
    /// The resource fails instead if another user owns the directory or has a home in it, if
    /// something is mounted in it, or if the account has another home. Requires `home`.
    /// If omitted, only a new user that is no `system` user gets a home.
    #[attribute(identity, destructive)]
    pub manage_home: Option<bool>,
    /// Absolute path of the login shell.
    #[attribute(exported)]
    pub shell: Option<Shell>,
    /// First day on which the account cannot be used, as `2030-06-30`, or `never`.
    pub expires: Option<Expiry>,
    /// If true, no password is accepted. SSH keys still work if sshd uses PAM: to block them as
    /// well, let the account expire with `expires`. False removes the lock, and an account without
    /// a password still accepts none.
    pub locked: Option<bool>,
    /// If true, all access of the user ends, also in open sessions. The account and its files are kept, and a missing
    /// account is not created. False opens an account again that this attribute has disabled.
    #[attribute(identity)]
    pub disabled: Option<bool>,
    /// Password hash in the format of crypt(5) (`$6$…`, `$y$…`). Without `locked`, a locked
    /// password stays locked.
    pub password_hash: Option<Sensitive<PasswordHash>>,
    /// Days before the user can change a new password again.
    pub password_min_age: Option<u32>,
    /// Days after which the user must change the password, counted from its last change. `99999`
    /// means never.
    pub password_max_age: Option<u32>,
    /// Days before `password_max_age` on which a login shows a warning.
    pub password_warn_days: Option<u32>,
    /// Days after `password_max_age` on which the user can still log in to change the password.
    /// After that, the account is disabled.
    pub password_inactive_days: Option<u32>,
    /// If true, a new user gets an id from the range of system users. Has no effect on an existing
    /// user.
    #[attribute(identity, default = false)]
    pub system: bool,
}

/// Handling of groups that `groups` does not list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, AttributeType)]
pub enum Membership {
    /// The user stays in them.
    Minimum,
    /// The user is removed from them.
    Exact,
}

pub fn capabilities() -> Vec<Capability> {
    vec![
        Capability::new("accounts", "read", "*", "to compare users with their declaration"),
        Capability::new("accounts", "create", "*", "to create declared users"),
        Capability::new("accounts", "modify", "*", "to change declared users"),
        Capability::new("accounts", "delete", "*", "to remove users that are declared absent"),
        Capability::new("accounts", "join", "*", "to add users to declared groups"),
        Capability::new("accounts", "kill", "*", "to end the processes of disabled users"),
        Capability::new("files", "read", "/**", "to check if managed home directories exist"),
        Capability::new("files", "write", "/**", "to create and remove managed home directories"),
    ]
}

#[cfg(test)]
mod tests {
    use crate::User;

    #[test]
    fn description_is_valid() {
        runtime_sdk::testing::check_description::<User>();
    }
}
