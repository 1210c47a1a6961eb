//! Builds the command lines of the shadow suite: `useradd`, `usermod` and similar tools.

use super::{AccountChange, NO_PASSWORD, ToolCommand};
use crate::accounts::change::{GroupChange, NewGroup, NewUser, UserChange};
use crate::accounts::entry::{Login, Password, PasswordAges, User};

/// Returns the commands for `account_change`, in order.
pub(super) fn steps(account_change: &AccountChange<'_>) -> Vec<ToolCommand> {
    match account_change {
        AccountChange::CreateUser { name, user } => create_user(name, user),
        AccountChange::ChangeUser { name, change, now, login } => {
            change_user(name, change, now, *login)
        }
        AccountChange::DeleteUser { name } => vec![ToolCommand::new("userdel", [*name])],
        AccountChange::CreateGroup { name, group } => create_group(name, group),
        AccountChange::ChangeGroup { name, change, .. } => change_group(name, change),
        AccountChange::DeleteGroup { name } => vec![ToolCommand::new("groupdel", [*name])],
    }
}

/// Arguments of one command.
#[derive(Default)]
struct Arguments(Vec<String>);

impl Arguments {
    fn flag(&mut self, option: &str, is_set: bool) {
        if is_set {
            self.0.push(option.to_owned());
        }
    }

    /// Adds an option and its value as two arguments. The tools accept any value, even one that
    /// starts with `-`.
    fn value(&mut self, option: &str, value: Option<impl ToString>) {
        if let Some(value) = value {
            self.0.extend([option.to_owned(), value.to_string()]);
        }
    }

    fn into_command(mut self, tool: &'static str, name: &str) -> ToolCommand {
        self.0.push(name.to_owned());
        ToolCommand::new(tool, self.0)
    }
}

fn create_user(name: &str, user: &NewUser) -> Vec<ToolCommand> {
    let mut arguments = Arguments::default();
    arguments.flag("--system", user.system);
    arguments.value("--uid", user.id);
    // Without these options, `/etc/login.defs` and `/etc/default/useradd` of the node would
    // decide.
    arguments.flag("--user-group", user.group.is_none());
    arguments.flag("--no-user-group", user.group.is_some());
    arguments.value("--gid", user.group.as_ref());
    arguments.value("--groups", comma_separated(&user.groups));
    arguments.value("--comment", user.comment.as_ref());
    arguments.value("--home-dir", user.home.as_ref());
    arguments.flag(if user.make_home { "--create-home" } else { "--no-create-home" }, true);
    arguments.value("--shell", user.shell.as_ref());
    arguments.value("--expiredate", user.expires);
    arguments.value("--password", (user.password.is_none() && !user.locked).then_some(NO_PASSWORD));
    let mut steps = vec![arguments.into_command("useradd", name)];
    if user.system && user.expires.is_some() {
        // `useradd --system` ignores the date.
        let mut arguments = Arguments::default();
        arguments.value("--expiredate", user.expires);
        steps.push(arguments.into_command("usermod", name));
    }
    steps.extend(set_ages_command(name, user.ages));
    steps.extend(user.password.as_ref().map(|_| ToolCommand::password(name, user.locked)));
    steps
}

fn change_user(name: &str, change: &UserChange, now: &User, login: Login) -> Vec<ToolCommand> {
    let mut arguments = Arguments::default();
    arguments.value("--uid", change.id);
    arguments.value("--gid", change.group.as_ref());
    if !change.leave.is_empty() {
        let stay =
            now.groups.iter().chain(&change.join).filter(|group| !change.leave.contains(group));
        let mut groups: Vec<String> = stay.cloned().collect();
        groups.sort_unstable();
        groups.dedup();
        arguments.value("--groups", Some(groups.join(",")));
    } else if let Some(join) = comma_separated(&change.join) {
        arguments.flag("--append", true);
        arguments.value("--groups", Some(join));
    }
    arguments.value("--comment", change.comment.as_ref());
    arguments.value("--home", change.home.as_ref());
    arguments.value("--shell", change.shell.as_ref());
    arguments.value(
        "--expiredate",
        change.expires.map(|day| day.map(|day| day.to_string()).unwrap_or_default()),
    );
    if change.password.is_none() {
        arguments.flag("--lock", change.locked == Some(true) && !login.locked);
        let unlocks = change.locked == Some(false) && login.has_lock_mark;
        arguments.flag("--unlock", unlocks && login.password == Password::Hash);
        arguments.value(
            "--password",
            (unlocks && login.password != Password::Hash).then_some(NO_PASSWORD),
        );
    }
    let mut steps = Vec::new();
    if !arguments.0.is_empty() {
        steps.push(arguments.into_command("usermod", name));
    }
    steps.extend(set_ages_command(name, change.ages));
    // A password field without a hash counts as locked, but nobody locked the account. A new hash
    // therefore unlocks it unless the change locks it explicitly.
    let stays_locked = login.locked && login.password == Password::Hash;
    steps.extend(
        change
            .password
            .as_ref()
            .map(|_| ToolCommand::password(name, change.locked.unwrap_or(stays_locked))),
    );
    steps
}

/// Returns the command that sets the ages of the password, if there are any to set.
fn set_ages_command(name: &str, ages: PasswordAges) -> Option<ToolCommand> {
    let mut arguments = Arguments::default();
    arguments.value("--mindays", ages.minimum);
    arguments.value("--maxdays", ages.maximum);
    arguments.value("--warndays", ages.warning);
    arguments.value("--inactive", ages.inactive);
    (!ages.is_empty()).then(|| arguments.into_command("chage", name))
}

fn create_group(name: &str, group: &NewGroup) -> Vec<ToolCommand> {
    let mut arguments = Arguments::default();
    arguments.flag("--system", group.system);
    arguments.value("--gid", group.id);
    let mut steps = vec![arguments.into_command("groupadd", name)];
    if !group.members.is_empty() {
        steps.push(set_members_command(name, &group.members));
    }
    steps
}

fn change_group(name: &str, change: &GroupChange) -> Vec<ToolCommand> {
    let mut steps = Vec::new();
    if let Some(id) = change.id {
        steps.push(ToolCommand::new(
            "groupmod",
            ["--gid".to_owned(), id.to_string(), name.to_owned()],
        ));
    }
    steps.extend(change.members.as_deref().map(|list| set_members_command(name, list)));
    steps
}

/// Uses `gpasswd`, because older releases of `groupmod` have no option for the members.
fn set_members_command(name: &str, members: &[String]) -> ToolCommand {
    ToolCommand::new("gpasswd", ["--members".to_owned(), members.join(","), name.to_owned()])
}

fn comma_separated(groups: &[String]) -> Option<String> {
    (!groups.is_empty()).then(|| groups.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accounts::entry::Group;

    fn lines(account_change: &AccountChange<'_>) -> Vec<String> {
        let line = |step: &ToolCommand| {
            let password = match &step.password {
                Some(line) => {
                    format!(" < {}{}", line.name, if line.locked { ":!HASH" } else { ":HASH" })
                }
                None => String::new(),
            };
            format!("{} {}{password}", step.tool, step.arguments.join(" "))
        };
        steps(account_change).iter().map(line).collect()
    }

    fn user(groups: &[&str]) -> User {
        User {
            id: 1000,
            group: 1000,
            group_name: None,
            groups: groups.iter().map(|group| (*group).to_owned()).collect(),
            directory_groups: Vec::new(),
            comment: String::new(),
            home: "/".into(),
            shell: String::new(),
            local: true,
        }
    }

    fn login(password: Password, locked: bool) -> Login {
        Login { password, locked, has_lock_mark: locked, expires: None, ages: PasswordAges::EMPTY }
    }

    fn changed(change: &UserChange, now: &User, login: Login) -> Vec<String> {
        lines(&AccountChange::ChangeUser { name: "web", change, now, login })
    }

    #[test]
    fn create_user_passes_only_given_options() {
        let none = NewUser::default();
        assert_eq!(
            lines(&AccountChange::CreateUser { name: "web", user: &none }),
            ["useradd --user-group --no-create-home --password * web"]
        );
        let all = NewUser {
            id: Some(200),
            system: true,
            group: Some("www".into()),
            groups: vec!["adm".into(), "ssl".into()],
            comment: Some("-r".into()),
            home: Some("/srv/web".into()),
            make_home: true,
            shell: Some("/bin/false".into()),
            expires: Some(20_000),
            ages: PasswordAges {
                minimum: Some(1),
                maximum: Some(90),
                warning: Some(7),
                inactive: Some(30),
            },
            password: Some("secret:user.web/password_hash".parse().unwrap()),
            locked: true,
        };
        assert_eq!(
            lines(&AccountChange::CreateUser { name: "web", user: &all }),
            [
                "useradd --system --uid 200 --no-user-group --gid www --groups adm,ssl --comment -r --home-dir /srv/web --create-home \
                 --shell /bin/false --expiredate 20000 web",
                "usermod --expiredate 20000 web",
                "chage --mindays 1 --maxdays 90 --warndays 7 --inactive 30 web",
                "chpasswd -e < web:!HASH"
            ]
        );
    }

    #[test]
    fn leaving_group_sets_full_list() {
        let now = user(&["adm", "old"]);
        let join = UserChange { join: vec!["ssl".into()], ..UserChange::default() };
        let usable = login(Password::Hash, false);
        assert_eq!(changed(&join, &now, usable), ["usermod --append --groups ssl web"]);
        let both = UserChange { leave: vec!["old".into()], ..join };
        assert_eq!(changed(&both, &now, usable), ["usermod --groups adm,ssl web"]);
        let all = UserChange { leave: vec!["old".into(), "adm".into()], ..UserChange::default() };
        assert_eq!(
            changed(&all, &now, usable),
            ["usermod --groups  web"],
            "an empty list leaves all"
        );
    }

    #[test]
    fn new_hash_preserves_account_lock() {
        let password = || Some("secret:user.web/password_hash".parse().unwrap());
        let hash = UserChange { password: password(), ..UserChange::default() };
        assert_eq!(
            changed(&hash, &user(&[]), login(Password::Hash, true)),
            ["chpasswd -e < web:!HASH"]
        );
        assert_eq!(
            changed(&hash, &user(&[]), login(Password::Hash, false)),
            ["chpasswd -e < web:HASH"]
        );
        assert_eq!(
            changed(&hash, &user(&[]), login(Password::Unusable, true)),
            ["chpasswd -e < web:HASH"],
            "it had no hash"
        );
        let unlock = UserChange { locked: Some(false), ..hash };
        assert_eq!(
            changed(&unlock, &user(&[]), login(Password::Hash, true)),
            ["chpasswd -e < web:HASH"]
        );
        let lock = UserChange { locked: Some(true), ..UserChange::default() };
        assert_eq!(
            changed(&lock, &user(&[]), login(Password::Hash, false)),
            ["usermod --lock web"]
        );
        assert_eq!(changed(&lock, &user(&[]), login(Password::Unusable, true)), [""; 0]);
    }

    #[test]
    fn user_fields_change_in_one_call() {
        let change = UserChange {
            id: Some(7),
            group: Some("10".into()),
            comment: Some(String::new()),
            home: Some("/h".into()),
            shell: Some("/bin/sh".into()),
            expires: Some(None),
            locked: Some(false),
            ..UserChange::default()
        };
        let expected = "usermod --uid 7 --gid 10 --comment  --home /h --shell /bin/sh --expiredate  --unlock web";
        assert_eq!(changed(&change, &user(&[]), login(Password::Hash, true)), [expected]);
        assert_eq!(
            changed(&UserChange::default(), &user(&[]), login(Password::Hash, true)),
            [""; 0]
        );
    }

    #[test]
    fn group_jobs_map_to_commands() {
        let group = NewGroup { id: Some(7), system: true, members: vec!["a".into(), "b".into()] };
        let expected = ["groupadd --system --gid 7 web", "gpasswd --members a,b web"];
        assert_eq!(lines(&AccountChange::CreateGroup { name: "web", group: &group }), expected);
        let change = GroupChange { id: Some(8), members: Some(Vec::new()) };
        let now = Group { id: 7, members: Vec::new(), hidden_members: Vec::new(), local: true };
        let expected = ["groupmod --gid 8 web", "gpasswd --members  web"];
        assert_eq!(
            lines(&AccountChange::ChangeGroup { name: "web", change: &change, now: &now }),
            expected
        );
        assert_eq!(lines(&AccountChange::DeleteGroup { name: "web" }), ["groupdel web"]);
        assert_eq!(lines(&AccountChange::DeleteUser { name: "web" }), ["userdel web"]);
    }
}
