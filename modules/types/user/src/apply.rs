//! Applies the desired state: one host call for the account, and one for its home directory.

use runtime_sdk::accounts::{self, Expiry as HostExpiry, NewUser, UserChange};
use runtime_sdk::node::unchanged;
use runtime_sdk::{Asset, Diagnostic, NodeResult, Outcome, Presence, Progress};

use crate::ages::Ages;
use crate::compare::membership;
use crate::desired::Desired;
use crate::expiry::Expiry;
use crate::primary::PrimaryGroup;
use crate::state::{self, ObservedUser, State};
use crate::{disable, home};

/// Applies the desired state. Fails if the user has changed since it was `checked`, except for its
/// groups: another resource may have changed the memberships in the meantime. The changes follow
/// from the current state.
pub fn apply(desired: &Desired, checked: &State) -> NodeResult<Outcome> {
    let now = State { dropped_groups: checked.dropped_groups.clone(), ..state::read(desired)? };
    // A user must not be able to stay by changing the password or the shell all the time.
    let must_leave = desired.is_disabled() && now.user.is_some();
    if !must_leave && !now.matches_except_groups(checked) {
        return Err(unchanged(
            Diagnostic::at("name", "the user changed after the check").hint("apply again"),
        ));
    }
    let desired = &disable::expand(desired, &now);
    let checked = &now;
    let mut progress = Progress::new();
    match (desired.ensure, &checked.user) {
        (Presence::Absent, found) => remove(desired, checked, found.is_some(), &mut progress),
        (Presence::Present, None) => {
            let mut user = new_user(desired, checked);
            if let Some(home) = desired.identity().first_home() {
                let found = text_files::text_file::observe(&home)?;
                if desired.home.is_none() && found.as_ref().is_some_and(|found| found.owner == 0) {
                    runtime_sdk::log::warning(&format!(
                        "`{home}` belongs to root, as after the deletion of a user; if these are the files of this user, declare `permissions` with an `owner` for them"
                    ));
                }
                user.home = Some(home);
                user.make_home = found.is_none();
            }
            progress.whole("create the user", accounts::create_user(&desired.name.0, &user))
        }
        (Presence::Present, Some(found)) if must_leave => {
            let expired = change(desired, checked, found, &mut progress);
            let ended = disable::end_access(&desired.name.0, &mut progress);
            // A stopped `passwd` or `chsh` of the user can hold the lock of the account files.
            expired.or_else(|_| change(desired, checked, found, &mut progress)).and(ended)
        }
        (Presence::Present, Some(found)) => change(desired, checked, found, &mut progress),
    }?;
    Ok(Outcome::changed())
}

/// Removes the account first. The host refuses this while the user has processes, which then still
/// have their home directory.
fn remove(
    desired: &Desired,
    checked: &State,
    is_there: bool,
    progress: &mut Progress,
) -> NodeResult<()> {
    if is_there {
        progress.whole("remove the user", accounts::delete_user(&desired.name.0))?;
    }
    let home = if checked.has_home == Some(true) { desired.managed_home() } else { None };
    match home {
        Some(home) => home::remove(home, progress),
        None => Ok(()),
    }
}

fn new_user(desired: &Desired, checked: &State) -> NewUser {
    NewUser {
        id: desired.uid.map(|uid| uid.0),
        system: desired.system,
        group: desired.group.as_ref().map(PrimaryGroup::text),
        groups: membership(desired, None).0,
        comment: desired.comment.clone(),
        home: desired.home.as_ref().map(|home| home.0.clone()),
        make_home: checked.has_home == Some(false),
        shell: desired.shell.as_ref().map(|shell| shell.0.clone()),
        expires: desired.expires.and_then(day),
        ages: desired.password_ages.into(),
        password: desired.password_hash.as_ref().and_then(Asset::name).map(str::to_owned),
        locked: desired.locked == Some(true),
    }
}

fn change(
    desired: &Desired,
    checked: &State,
    found: &ObservedUser,
    progress: &mut Progress,
) -> NodeResult<()> {
    let change = user_change(desired, checked, found);
    if !is_empty(&change) {
        progress.whole("change the user", accounts::change_user(&desired.name.0, &change))?;
    }
    let Some(home) = desired.managed_home() else {
        return Ok(());
    };
    if checked.has_home != Some(false) {
        return Ok(());
    }
    // The ids may have just changed.
    let now = progress.harmless("read the user", accounts::read_user(&desired.name.0))?;
    match now {
        Some(user) => home::make(home, user.id, user.group, progress),
        None => Err(progress
            .failed(Diagnostic::at("name", "another process removed the user during the change"))),
    }
}

/// Returns only the attributes that differ.
fn user_change(desired: &Desired, checked: &State, found: &ObservedUser) -> UserChange {
    let (join, leave) = membership(desired, Some(found));
    let other = |declared: Option<&String>, found: &str| {
        declared.filter(|declared| *declared != found).cloned()
    };
    let login = checked.login;
    UserChange {
        id: desired.uid.map(|uid| uid.0).filter(|uid| *uid != found.uid),
        group: desired
            .group
            .as_ref()
            .filter(|group| !found.has_primary_group(group))
            .map(PrimaryGroup::text),
        join,
        leave,
        comment: other(desired.comment.as_ref(), &found.comment),
        home: other(desired.home.as_ref().map(|home| &home.0), &found.home),
        shell: other(desired.shell.as_ref().map(|shell| &shell.0), &found.shell),
        expires: desired
            .expires
            .filter(|declared| login.is_none_or(|login| login.expires != *declared))
            .map(host_expiry),
        ages: Some(desired.password_ages)
            .filter(|declared| {
                !login.is_some_and(|login| declared.are_met_by(&login.password_ages))
            })
            .unwrap_or_default()
            .into(),
        password: if checked.has_password != Some(true) {
            desired.password_hash.as_ref().and_then(Asset::name).map(str::to_owned)
        } else {
            None
        },
        locked: desired.locked.filter(|locked| {
            checked.has_password == Some(false)
                || login.is_none_or(|login| !login.has_lock(*locked))
        }),
    }
}

fn is_empty(change: &UserChange) -> bool {
    let UserChange {
        id,
        group,
        join,
        leave,
        comment,
        home,
        shell,
        expires,
        ages,
        password,
        locked,
        ..
    } = change;
    let ids = id.is_none() && group.is_none() && join.is_empty() && leave.is_empty();
    let texts = comment.is_none() && home.is_none() && shell.is_none();
    let login =
        expires.is_none() && password.is_none() && locked.is_none() && Ages::from(*ages).is_empty();
    ids && texts && login
}

fn day(expiry: Expiry) -> Option<u32> {
    match expiry {
        Expiry::Never => None,
        Expiry::Day(day) => Some(day),
    }
}

fn host_expiry(expiry: Expiry) -> HostExpiry {
    day(expiry).map_or(HostExpiry::Never, HostExpiry::Day)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::home::{Home, Shell};
    use crate::state::LoginState;
    use crate::testing::{desired, found, names, state};

    #[test]
    fn change_contains_only_differences() {
        let declared = Desired {
            uid: Some(runtime_sdk::AccountId(1000)),
            group: Some(PrimaryGroup::Id(1000)),
            groups: names(&["adm", "new"]),
            comment: Some("Web".into()),
            home: Some(Home("/srv/web".into())),
            shell: Some(Shell("/bin/sh".into())),
            expires: Some(Expiry::Never),
            locked: Some(true),
            ..desired(Presence::Present)
        };
        let login = Some(LoginState {
            locked: true,
            expires: Expiry::Day(1),
            password_ages: Ages::default(),
            has_lock_mark: true,
        });
        let change = user_change(&declared, &State { login, ..state(Some(found())) }, &found());
        assert_eq!(
            (
                change.id,
                change.group.as_deref(),
                change.comment.as_deref(),
                change.shell.as_deref()
            ),
            (None, None, None, None)
        );
        assert_eq!((change.join, change.leave), (vec!["new".to_owned()], Vec::new()));
        assert_eq!(change.home.as_deref(), Some("/srv/web"));
        assert!(matches!(change.expires, Some(HostExpiry::Never)));
        assert_eq!(change.locked, None);
        let nothing = user_change(&desired(Presence::Present), &state(Some(found())), &found());
        assert!(is_empty(&nothing));
    }

    #[test]
    fn new_hash_includes_lock_state() {
        let mut hash = Asset::pending();
        hash.assign("secret:user.web/password_hash".into());
        let declared = Desired {
            locked: Some(false),
            password_hash: Some(hash),
            ..desired(Presence::Present)
        };
        let login = Some(LoginState {
            locked: false,
            expires: Expiry::Never,
            password_ages: Ages::default(),
            has_lock_mark: false,
        });
        let checked = State { login, has_password: Some(false), ..state(Some(found())) };
        let change = user_change(&declared, &checked, &found());
        assert_eq!(
            (change.password.as_deref(), change.locked),
            (Some("secret:user.web/password_hash"), Some(false))
        );
        let same = user_change(&declared, &State { has_password: Some(true), ..checked }, &found());
        assert!(is_empty(&same));
    }
}
