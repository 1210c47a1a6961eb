//! Permissions for the functions of `accounts`.
//!
//! Every module with access to accounts can look up users and groups. To read login settings or
//! change an account, a resource must name the account in its effects. Joining a group is a
//! separate permission, because some groups give the same power as root.

use host_access::{
    AccessRequest, AssetName, AssetUse, Domain, JOIN, NodePath, Operation, Permission,
};
use host_drivers::accounts::{NewUser, UserChange};

pub(crate) fn find_user(name: &str) -> AccessRequest {
    look_up("accounts.find-user", name)
}

pub(crate) fn find_group(name: &str) -> AccessRequest {
    look_up("accounts.find-group", name)
}

pub(crate) fn read_user(name: &str) -> AccessRequest {
    look_up("accounts.read-user", name)
}

pub(crate) fn read_group(name: &str) -> AccessRequest {
    look_up("accounts.read-group", name)
}

pub(crate) fn users_of_directory(path: &NodePath) -> AccessRequest {
    AccessRequest::new("accounts.users-of-directory", Operation::Metadata, path)
        .needs(Permission::Accounts)
}

pub(crate) fn read_login(name: &str) -> AccessRequest {
    AccessRequest::new("accounts.read-login", Operation::Content, name).needs_object(
        Domain::User,
        "read",
        name,
    )
}

pub(crate) fn password_matches(name: &str, secret: &AssetName) -> AccessRequest {
    AccessRequest::new("accounts.password-matches", Operation::Content, name)
        .needs_object(Domain::User, "read", name)
        .needs(password_permission(secret))
}

pub(crate) fn create_user(name: &str, user: &NewUser) -> AccessRequest {
    let join = |group: &str| {
        if group == name {
            // Policy must grant the user's own group, but the effects need not name it.
            Permission::ImpliedObject { domain: Domain::Group, verb: JOIN, name: group.to_owned() }
        } else {
            join_permission(group)
        }
    };
    change("accounts.create-user", Domain::User, "create", name)
        .needs_all(user.joined_groups().map(join))
        .needs_all(user.password.as_ref().map(password_permission))
}

pub(crate) fn change_user(name: &str, user: &UserChange) -> AccessRequest {
    change("accounts.change-user", Domain::User, "modify", name)
        .needs_all(user.joined_groups().map(join_permission))
        .needs_all(user.password.as_ref().map(password_permission))
}

pub(crate) fn delete_user(name: &str) -> AccessRequest {
    change("accounts.delete-user", Domain::User, "delete", name)
}

pub(crate) fn create_group(name: &str) -> AccessRequest {
    change("accounts.create-group", Domain::Group, "create", name)
}

pub(crate) fn change_group(name: &str) -> AccessRequest {
    change("accounts.change-group", Domain::Group, "modify", name)
}

pub(crate) fn delete_group(name: &str) -> AccessRequest {
    change("accounts.delete-group", Domain::Group, "delete", name)
}

pub(super) fn protection(name: &str) -> AccessRequest {
    look_up("logins.protection", name)
}

pub(super) fn read_access(name: &str) -> AccessRequest {
    AccessRequest::new("logins.read", Operation::Content, name).needs_object(
        Domain::User,
        "read",
        name,
    )
}

pub(super) fn revoke(name: &str) -> AccessRequest {
    change("logins.revoke", Domain::User, "modify", name)
}

pub(super) fn kill(name: &str) -> AccessRequest {
    change("logins.kill", Domain::User, host_access::KILL, name)
}

fn look_up(function: &'static str, name: &str) -> AccessRequest {
    AccessRequest::new(function, Operation::Metadata, name).needs(Permission::Accounts)
}

fn change(function: &'static str, domain: Domain, verb: &'static str, name: &str) -> AccessRequest {
    AccessRequest::new(function, Operation::Change, name).needs_object(domain, verb, name)
}

fn join_permission(group: &str) -> Permission {
    Permission::Object { domain: Domain::Group, verb: JOIN, name: group.to_owned() }
}

fn password_permission(secret: &AssetName) -> Permission {
    Permission::Asset { name: secret.clone(), usage: AssetUse::Write }
}
