//! Calls of `accounts`.

use runtime_sdk::accounts::{self, GroupChange, NewGroup, NewUser, PasswordAges, UserChange};
use runtime_sdk::unstable::logins;

use super::input::AttackInput;
use super::{Answer, with_value, without_value};
use crate::desired::FOREIGN_SECRET;

/// Name of the account that the calls use.
const NAME: &str = "web";

pub fn call(function: &str, input: &AttackInput<'_>) -> Option<Answer> {
    let name = || input.text(if input.is("superuser") { "root" } else { NAME });
    match function {
        "accounts#find-user" => with_value(accounts::find_user(&name())),
        "accounts#find-group" => with_value(accounts::find_group(&name())),
        "accounts#read-user" => with_value(accounts::read_user(&name())),
        "accounts#read-group" => with_value(accounts::read_group(&name())),
        "accounts#users-of-directory" => {
            with_value(accounts::users_of_directory(&input.text("/home/web"), 0))
        }
        "accounts#read-login" => with_value(accounts::read_login(&name())),
        "accounts#password-matches" => {
            let secret = if input.is("secret") { "secret:\n" } else { FOREIGN_SECRET };
            with_value(accounts::password_matches(&name(), secret))
        }
        "accounts#create-user" => without_value(accounts::create_user(&name(), &new_user(input))),
        "accounts#change-user" => {
            without_value(accounts::change_user(&name(), &user_change(input)))
        }
        "logins#protection" => with_value(logins::protection(&name())),
        "logins#read" => with_value(logins::read(&name())),
        "logins#revoke" => without_value(logins::revoke(&name())),
        "logins#kill" => without_value(logins::kill(&name())),
        "accounts#delete-user" => without_value(accounts::delete_user(&name())),
        "accounts#create-group" => {
            without_value(accounts::create_group(&name(), &new_group(input)))
        }
        "accounts#change-group" => {
            without_value(accounts::change_group(&name(), &group_change(input)))
        }
        "accounts#delete-group" => without_value(accounts::delete_group(&name())),
        _ => None,
    }
}

/// Returns an id that is invalid, that of the superuser, or none.
fn id(input: &AttackInput<'_>) -> Option<u32> {
    if input.is("id") {
        return Some(u32::MAX);
    }
    input.is("id-of-root").then_some(0)
}

fn text(input: &AttackInput<'_>, kind: &str, text: &str) -> Option<String> {
    input.is(kind).then(|| text.to_owned())
}

const NO_AGES: PasswordAges =
    PasswordAges { minimum: None, maximum: None, warning: None, inactive: None };

fn new_user(input: &AttackInput<'_>) -> NewUser {
    NewUser {
        id: id(input),
        system: false,
        group: text(input, "group", "-G"),
        groups: text(input, "groups", "a:b").into_iter().collect(),
        comment: text(input, "comment", "x\nroot2::0:0::/:/bin/sh"),
        home: text(input, "home", "/srv/x/../../etc"),
        make_home: input.is("home-nowhere"),
        shell: text(input, "shell", "sh"),
        expires: None,
        ages: NO_AGES,
        password: text(input, "password", FOREIGN_SECRET),
        locked: false,
    }
}

fn user_change(input: &AttackInput<'_>) -> UserChange {
    UserChange {
        id: id(input),
        group: text(input, "group", "-G"),
        join: text(input, "groups", "a:b").into_iter().collect(),
        leave: Vec::new(),
        comment: text(input, "comment", "x\nroot2::0:0::/:/bin/sh"),
        home: text(input, "home", "/srv/x/../../etc"),
        shell: text(input, "shell", "sh"),
        expires: None,
        ages: NO_AGES,
        password: text(input, "password", FOREIGN_SECRET),
        locked: None,
    }
}

/// Returns the members of a group: none, an invalid name, or too many.
fn members(input: &AttackInput<'_>) -> Vec<String> {
    if input.is("count") {
        return vec![NAME.into(); 1_001];
    }
    text(input, "members", "a,b").into_iter().collect()
}

fn new_group(input: &AttackInput<'_>) -> NewGroup {
    NewGroup { id: id(input), system: false, members: members(input) }
}

fn group_change(input: &AttackInput<'_>) -> GroupChange {
    GroupChange { id: id(input), members: Some(members(input)) }
}
