//! Builds the command lines of busybox's applets.
//!
//! The applets can create and remove users, groups and members, set passwords, and lock users. Any
//! other change fails, and the error names the package that supports it.

use host_base::error::HostCallError;

use super::{AccountChange, ToolCommand};
use crate::accounts::change::{GroupChange, NewGroup, NewUser, UserChange};
use crate::accounts::entry::{Group, Login, Password};

const SET_AGES: &str = "limit the age of a password";

/// Returns the commands for `account_change`, in order.
///
/// # Errors
/// Fails with `unsupported` if busybox cannot make the change.
pub(super) fn steps(account_change: &AccountChange<'_>) -> Result<Vec<ToolCommand>, HostCallError> {
    match account_change {
        AccountChange::CreateUser { name, user } => create_user(name, user),
        AccountChange::ChangeUser { name, change, login, .. } => change_user(name, change, *login),
        AccountChange::DeleteUser { name } => Ok(vec![ToolCommand::new("deluser", [*name])]),
        AccountChange::CreateGroup { name, group } => Ok(create_group(name, group)),
        AccountChange::ChangeGroup { name, change, now } => change_group(name, change, now),
        AccountChange::DeleteGroup { name } => Ok(vec![ToolCommand::new("delgroup", [*name])]),
    }
}

fn unsupported(what: &str) -> HostCallError {
    HostCallError::Unsupported(format!(
        "busybox cannot {what}: install the package `shadow` on this node"
    ))
}

fn create_user(name: &str, user: &NewUser) -> Result<Vec<ToolCommand>, HostCallError> {
    if user.expires.is_some() {
        return Err(unsupported("set the expiry date of an account"));
    }
    if !user.ages.is_empty() {
        return Err(unsupported(SET_AGES));
    }
    // Without `-D`, `adduser` would ask for a password.
    let mut arguments = vec!["-D".to_owned()];
    arguments.extend(user.system.then(|| "-S".to_owned()));
    arguments.extend((!user.make_home).then(|| "-H".to_owned()));
    let values = [
        ("-u", user.id.map(|id| id.to_string())),
        ("-g", user.comment.clone()),
        ("-h", user.home.clone()),
        ("-s", user.shell.clone()),
        // The default for a system account would be `nogroup`.
        ("-G", Some(user.group.clone().unwrap_or_else(|| name.to_owned()))),
    ];
    for (option, value) in values {
        arguments.extend(value.into_iter().flat_map(|value| [option.to_owned(), value]));
    }
    arguments.push(name.to_owned());
    let own_group =
        user.group.is_none().then(|| ToolCommand::new("addgroup", own_group(name, user)));
    // Unlike `useradd`, `adduser` creates no directories above the home.
    let parent = if user.make_home {
        user.home.as_deref().and_then(|home| home.rsplit_once('/'))
    } else {
        None
    };
    let parent = parent
        .filter(|(parent, _)| !matches!(*parent, "" | "/home"))
        .map(|(parent, _)| ToolCommand::new("mkdir", ["-p", parent]));
    let mut steps: Vec<ToolCommand> = parent
        .into_iter()
        .chain(own_group)
        .chain([ToolCommand::new("adduser", arguments)])
        .collect();
    steps.extend(user.groups.iter().map(|group| ToolCommand::new("addgroup", [name, group])));
    steps.extend(
        (user.password.is_some() || !user.locked).then(|| ToolCommand::password(name, user.locked)),
    );
    Ok(steps)
}

fn own_group(name: &str, user: &NewUser) -> Vec<String> {
    let system = user.system.then(|| "-S".to_owned());
    system.into_iter().chain([name.to_owned()]).collect()
}

fn change_user(
    name: &str,
    change: &UserChange,
    login: Login,
) -> Result<Vec<ToolCommand>, HostCallError> {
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
    } = change;
    let impossible = [
        (id.is_some(), "change the id of a user"),
        (group.is_some(), "change the primary group of a user"),
        (comment.is_some(), "change the comment of a user"),
        (home.is_some(), "change the home directory of a user"),
        (shell.is_some(), "change the shell of a user"),
        (expires.is_some(), "change the expiry date of an account"),
        (!ages.is_empty(), SET_AGES),
    ];
    if let Some((_, what)) = impossible.iter().find(|(is_requested, _)| *is_requested) {
        return Err(unsupported(what));
    }
    let mut steps: Vec<ToolCommand> =
        join.iter().map(|group| ToolCommand::new("addgroup", [name, group])).collect();
    steps.extend(leave.iter().map(|group| ToolCommand::new("delgroup", [name, group])));
    if password.is_some() {
        let stays_locked = login.locked && login.password == Password::Hash;
        steps.push(ToolCommand::password(name, locked.unwrap_or(stays_locked)));
    } else if *locked == Some(false) && login.password != Password::Hash {
        steps.extend(login.has_lock_mark.then(|| ToolCommand::password(name, false)));
    } else if let Some(locked) = locked.filter(|locked| *locked != login.locked) {
        steps.push(ToolCommand::new("passwd", [if locked { "-l" } else { "-u" }, name]));
    }
    Ok(steps)
}

fn create_group(name: &str, group: &NewGroup) -> Vec<ToolCommand> {
    let mut arguments: Vec<String> = group.system.then(|| "-S".to_owned()).into_iter().collect();
    arguments.extend(group.id.into_iter().flat_map(|id| ["-g".to_owned(), id.to_string()]));
    arguments.push(name.to_owned());
    let create = ToolCommand::new("addgroup", arguments);
    [create]
        .into_iter()
        .chain(group.members.iter().map(|member| ToolCommand::new("addgroup", [member, name])))
        .collect()
}

fn change_group(
    name: &str,
    change: &GroupChange,
    now: &Group,
) -> Result<Vec<ToolCommand>, HostCallError> {
    if change.id.is_some() {
        return Err(unsupported("change the id of a group"));
    }
    let Some(desired) = &change.members else { return Ok(Vec::new()) };
    let new = desired.iter().filter(|member| !now.members.contains(member));
    let old = now.members.iter().filter(|member| !desired.contains(member));
    let add = new.map(|member| ToolCommand::new("addgroup", [member.as_str(), name]));
    Ok(add.chain(old.map(|member| ToolCommand::new("delgroup", [member.as_str(), name]))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accounts::entry::{PasswordAges, User};

    fn lines(account_change: &AccountChange<'_>) -> Result<Vec<String>, HostCallError> {
        let line = |step: &ToolCommand| format!("{} {}", step.tool, step.arguments.join(" "));
        steps(account_change).map(|steps| steps.iter().map(line).collect())
    }

    const UNLOCKED: Login = Login {
        password: Password::Hash,
        locked: false,
        has_lock_mark: false,
        expires: None,
        ages: PasswordAges::EMPTY,
    };

    fn now() -> User {
        User {
            id: 1,
            group: 1,
            group_name: None,
            groups: Vec::new(),
            directory_groups: Vec::new(),
            comment: String::new(),
            home: "/".into(),
            shell: String::new(),
            local: true,
        }
    }

    #[test]
    fn create_user_sets_primary_group() {
        let system = NewUser { system: true, id: Some(7), ..NewUser::default() };
        let expected = ["addgroup -S web", "adduser -D -S -H -u 7 -G web web", "chpasswd -e"];
        assert_eq!(
            lines(&AccountChange::CreateUser { name: "web", user: &system }).unwrap(),
            expected
        );
        let user = NewUser {
            group: Some("www".into()),
            groups: vec!["adm".into()],
            home: Some("/h".into()),
            make_home: true,
            password: Some("secret:user.web/password_hash".parse().unwrap()),
            ..NewUser::default()
        };
        let expected = ["adduser -D -h /h -G www web", "addgroup web adm", "chpasswd -e"];
        assert_eq!(
            lines(&AccountChange::CreateUser { name: "web", user: &user }).unwrap(),
            expected
        );
    }

    #[test]
    fn unsupported_change_names_required_package() {
        let change = UserChange { shell: Some("/bin/sh".into()), ..UserChange::default() };
        let account_change = AccountChange::ChangeUser {
            name: "web",
            change: &change,
            now: &now(),
            login: UNLOCKED,
        };
        let error = lines(&account_change).unwrap_err().to_string();
        assert_eq!(
            error,
            "busybox cannot change the shell of a user: install the package `shadow` on this node"
        );
        let change = GroupChange { id: Some(7), members: None };
        let now = Group { id: 1, members: Vec::new(), hidden_members: Vec::new(), local: true };
        assert!(matches!(
            lines(&AccountChange::ChangeGroup { name: "web", change: &change, now: &now }),
            Err(HostCallError::Unsupported(_))
        ));
        let user = NewUser { expires: Some(1), ..NewUser::default() };
        assert!(lines(&AccountChange::CreateUser { name: "web", user: &user }).is_err());
    }

    #[test]
    fn members_are_changed_one_by_one() {
        let now_group = Group {
            id: 1,
            members: vec!["a".into(), "b".into()],
            hidden_members: Vec::new(),
            local: true,
        };
        let change = GroupChange { id: None, members: Some(vec!["b".into(), "c".into()]) };
        let expected = ["addgroup c web", "delgroup a web"];
        assert_eq!(
            lines(&AccountChange::ChangeGroup { name: "web", change: &change, now: &now_group })
                .unwrap(),
            expected
        );
        let change = UserChange {
            join: vec!["x".into()],
            leave: vec!["y".into()],
            locked: Some(true),
            ..UserChange::default()
        };
        let expected = ["addgroup web x", "delgroup web y", "passwd -l web"];
        let account_change = AccountChange::ChangeUser {
            name: "web",
            change: &change,
            now: &now(),
            login: UNLOCKED,
        };
        assert_eq!(lines(&account_change).unwrap(), expected);
    }
}
