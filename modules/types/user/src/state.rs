//! Observed state of the user on the node.

use std::collections::BTreeMap;

use runtime_sdk::{
    Conflict, Context, HostCall as _, NodeResult, Presence, ResourceId, Safety, accounts, log,
};
use serde::Serialize;

use crate::ages::Ages;
use crate::expiry::Expiry;
use crate::primary::PrimaryGroup;
use crate::{Desired, home};

/// State that was read from the node for one resource.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct State {
    /// User with the declared name, or `None` if it does not exist.
    pub user: Option<ObservedUser>,
    /// Login settings, if they are managed.
    pub login: Option<LoginState>,
    /// True if the password hash is the desired one. `None` if it is not managed.
    pub has_password: Option<bool>,
    /// True if a directory exists at the managed home. `None` if the home is not managed.
    pub has_home: Option<bool>,
    /// True if the directory would be removed, but is not the home of this account or has another
    /// owner.
    #[serde(skip)]
    pub home_is_foreign: bool,
    /// Other users that own the directory to remove, or have their home in it.
    #[serde(skip)]
    pub home_users: Vec<String>,
    /// True if a new user gets an existing group, because the group has the user's name.
    pub has_own_group: bool,
    /// Result of `dropped_groups`. The user leaves them.
    #[serde(skip)]
    pub dropped_groups: Vec<String>,
}

/// User account on the node.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ObservedUser {
    pub uid: u32,
    /// Id of the primary group.
    pub gid: u32,
    /// Name of the primary group, if it has one.
    pub group: Option<String>,
    /// Groups that list the user, sorted.
    pub groups: Vec<String>,
    /// Groups that only a directory service such as LDAP provides. The user cannot leave them here.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub directory_groups: Vec<String>,
    pub comment: String,
    pub home: String,
    pub shell: String,
    /// True if the user is in the node's own account files, and can be changed there.
    #[serde(skip)]
    pub local: bool,
}

/// Login settings of an account.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct LoginState {
    /// True if no password is accepted.
    pub locked: bool,
    pub expires: Expiry,
    #[serde(skip_serializing_if = "Ages::is_empty")]
    pub password_ages: Ages,
    /// True if somebody has locked the account, or a tool has created it so.
    #[serde(skip)]
    pub has_lock_mark: bool,
}

impl LoginState {
    /// Returns true if the account fits this value of `locked`. One without a password and without
    /// a lock fits both.
    pub fn has_lock(self, locked: bool) -> bool {
        if locked { self.locked } else { !self.has_lock_mark }
    }
}

impl From<accounts::User> for ObservedUser {
    fn from(user: accounts::User) -> Self {
        let accounts::User {
            id,
            group,
            group_name,
            groups,
            directory_groups,
            comment,
            home,
            shell,
            local,
            ..
        } = user;
        Self {
            uid: id,
            gid: group,
            group: group_name,
            groups,
            directory_groups,
            comment,
            // A declared path never ends in a slash.
            home: home
                .strip_suffix('/')
                .filter(|path| !path.is_empty())
                .unwrap_or(&home)
                .to_owned(),
            shell,
            local,
        }
    }
}

impl ObservedUser {
    /// Returns true if `group` is the primary group.
    pub fn has_primary_group(&self, group: &PrimaryGroup) -> bool {
        match group {
            PrimaryGroup::Id(id) => self.gid == *id,
            PrimaryGroup::Name(name) => self.group.as_deref() == Some(name.0.as_str()),
        }
    }
}

impl State {
    /// Returns true if both states are equal, ignoring the groups that list the user.
    pub fn matches_except_groups(&self, other: &State) -> bool {
        let without = |state: &State| {
            let user = state.user.clone().map(|user| ObservedUser { groups: Vec::new(), ..user });
            State { user, ..state.clone() }
        };
        without(self) == without(other)
    }
}

/// Returns true if nobody can log in to a declared account, and the declaration does not say so.
pub fn is_shut_out(desired: &Desired, state: &State) -> bool {
    let is_open = desired.ensure == Presence::Present
        && desired.expires.is_none()
        && desired.locked != Some(true)
        && !desired.is_disabled();
    // Only root can read this.
    let login = || accounts::read_login(&desired.name.0).ok().flatten();
    is_open
        && state.user.is_some()
        && login().is_some_and(|login| login.locked && login.expires == Some(1))
}

/// Returns the groups that the last run has listed for this user, and this run does not.
pub fn dropped_groups(desired: &Desired, context: &Context) -> Vec<String> {
    let last = context.last_desired::<Desired>().filter(|last| last.name == desired.name);
    let earlier = last.and_then(|last| last.groups).unwrap_or_default().into_iter();
    earlier
        .filter(|group| !desired.groups.iter().flatten().any(|listed| listed == group))
        .map(|group| group.0)
        .collect()
}

/// Reads the managed parts of the account.
pub fn read(desired: &Desired) -> NodeResult<State> {
    let user = find(desired)?;
    let manages_login = desired.locked.is_some()
        || desired.disabled.is_some()
        || desired.expires.is_some()
        || !desired.password_ages.is_empty();
    let login = if user.is_some() && manages_login {
        accounts::read_login(&desired.name.0)
            .before_change("read the login settings of the user")?
            .map(login_state)
    } else {
        None
    };
    let hash = desired.password_hash.as_ref().and_then(|hash| hash.name());
    let hash = if user.is_some() { hash } else { None };
    let has_password = match hash {
        Some(hash) => Some(
            accounts::password_matches(&desired.name.0, hash)
                .before_change("compare the password hash")?,
        ),
        None => None,
    };
    let removed = desired.ensure == Presence::Absent;
    let owner = desired.managed_home().map(|home| home::owner(home, removed)).transpose()?;
    let mut state = State {
        login,
        has_password,
        has_home: owner.map(|owner| owner.is_some()),
        home_is_foreign: false,
        home_users: Vec::new(),
        dropped_groups: Vec::new(),
        has_own_group: !removed
            && user.is_none()
            && desired.group.is_none()
            && has_group(&desired.name.0)?,
        user,
    };
    if let (true, Some(Some(owner)), Some(home)) = (removed, owner, desired.managed_home()) {
        state.home_is_foreign =
            state.user.as_ref().is_some_and(|user| (user.uid, user.home.as_str()) != (owner, home));
        state.home_users = accounts::users_of_directory(home, owner)
            .before_change("find the users of the home directory")?;
        state.home_users.retain(|user| *user != desired.name.0);
    }
    // That may be intended, as for the root of a chroot.
    if let (false, Some(Some(owner)), Some(user)) = (removed, owner, &state.user)
        && owner != user.uid
        && desired.uid.is_none_or(|uid| uid.0 == user.uid)
    {
        log::warning(&format!(
            "the home directory belongs to the user {owner}; a `file` or `permissions` can give it to this one"
        ));
    }
    Ok(state)
}

fn has_group(name: &str) -> NodeResult<bool> {
    Ok(accounts::find_group(name)
        .before_change("look up the group with the user's name")?
        .is_some())
}

/// Looks up the user on the node.
pub fn find(desired: &Desired) -> NodeResult<Option<ObservedUser>> {
    Ok(accounts::read_user(&desired.name.0).before_change("read the user")?.map(ObservedUser::from))
}

fn login_state(login: accounts::Login) -> LoginState {
    LoginState {
        locked: login.locked,
        expires: Expiry::of(login.expires),
        password_ages: login.ages.into(),
        has_lock_mark: login.has_lock_mark,
    }
}

/// Returns the home directory if the user's id or primary group is about to change: the account
/// tool then changes the owner of the files in it.
pub fn safety(desired: &Desired) -> NodeResult<Safety> {
    let mut safety = Safety { claims: Vec::new(), affected_paths: Vec::new() };
    if desired.ensure == Presence::Absent || desired.uid.is_none() && desired.group.is_none() {
        return Ok(safety);
    }
    let Some(found) = find(desired)? else { return Ok(safety) };
    let stays = desired.uid.is_none_or(|uid| uid.0 == found.uid)
        && desired.group.as_ref().is_none_or(|group| found.has_primary_group(group));
    if !stays && home::is_path(&found.home) {
        safety.affected_paths.push(found.home.into_bytes());
    }
    Ok(safety)
}

/// Finds users that would share one id, either the declared one or the one on this node.
pub fn conflicts(group: &[(ResourceId, Desired)]) -> NodeResult<Vec<Conflict>> {
    let present: Vec<_> =
        group.iter().filter(|(_, desired)| desired.ensure == Presence::Present).collect();
    if present.iter().all(|(_, desired)| desired.uid.is_none()) {
        return Ok(Vec::new());
    }
    let mut by_id: BTreeMap<u32, Vec<ResourceId>> = BTreeMap::new();
    for (id, desired) in present {
        let uid = match desired.uid {
            Some(uid) => Some(uid.0),
            None => find(desired)?.map(|found| found.uid),
        };
        if let Some(uid) = uid {
            by_id.entry(uid).or_default().push(id.clone());
        }
    }
    let shared = by_id.into_iter().filter(|(_, resources)| resources.len() > 1);
    let conflict = |(uid, resources)| Conflict {
        resources,
        message: format!("more than one user has the id {uid}"),
    };
    Ok(shared.map(conflict).collect())
}
