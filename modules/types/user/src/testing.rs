//! Desired and observed states for the tests of this crate.

use runtime_sdk::{AccountName, Presence};

use crate::ages::Ages;
use crate::attributes::Membership;
use crate::desired::Desired;
use crate::state::{ObservedUser, State};

/// Returns the desired state of the user `web`, with no managed attributes.
pub fn desired(ensure: Presence) -> Desired {
    Desired {
        name: AccountName("web".into()),
        ensure,
        uid: None,
        group: None,
        groups: None,
        membership: Membership::Minimum,
        comment: None,
        home: None,
        manage_home: None,
        shell: None,
        expires: None,
        locked: None,
        disabled: None,
        password_hash: None,
        password_ages: Ages::default(),
        system: false,
    }
}

pub fn names(names: &[&str]) -> Option<Vec<AccountName>> {
    Some(names.iter().map(|name| AccountName((*name).into())).collect())
}

/// Returns the user `web` as observed on the node.
pub fn found() -> ObservedUser {
    ObservedUser {
        uid: 1000,
        gid: 1000,
        group: Some("web".into()),
        groups: vec!["adm".into(), "ssl".into()],
        directory_groups: Vec::new(),
        comment: "Web".into(),
        home: "/home/web".into(),
        shell: "/bin/sh".into(),
        local: true,
    }
}

/// Returns a state in which only the user was read.
pub fn state(user: Option<ObservedUser>) -> State {
    State {
        user,
        login: None,
        has_password: None,
        has_home: None,
        home_is_foreign: false,
        home_users: Vec::new(),
        has_own_group: false,
        dropped_groups: Vec::new(),
    }
}
