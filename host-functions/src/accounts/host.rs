//! Host functions of `accounts`.

use host_access::text::truncate;
use host_access::{AccessRequest, AssetName, DenialRule, Domain, JOIN, NodePath, Permission};
use host_base::error::HostCallError;
use host_base::tree::resolve::{self, PathTarget};
use host_drivers::accounts::change::{GroupChange, NewGroup, NewUser, UserChange};
use host_drivers::accounts::entry::{Group, Login, PasswordAges, User};
use host_drivers::accounts::name::check_name;
use host_drivers::accounts::{AccountKind, MAX_ACCOUNT_NAME_BYTES, check_lookup, manage};
use rustix::fs::OFlags;
use zeroize::Zeroizing;

use super::requests;
use crate::log::Level;
use crate::shared::bindings::runtime::host::accounts;
use crate::shared::context::HostContext;
use crate::shared::trace::Call;

/// ID of the root user and root group. No call creates or removes an account with this ID, or
/// changes an ID from or to it.
const SUPERUSER_ID: u32 = 0;

impl accounts::Host for HostContext {
    fn find_user(&mut self, name: String) -> Result<Option<u32>, HostCallError> {
        self.find_account_traced(AccountKind::User, &name)
    }

    fn find_group(&mut self, name: String) -> Result<Option<u32>, HostCallError> {
        self.find_account_traced(AccountKind::Group, &name)
    }

    fn read_user(&mut self, name: String) -> Result<Option<accounts::User>, HostCallError> {
        Ok(self.user_traced(&name)?.map(Into::into))
    }

    fn read_group(&mut self, name: String) -> Result<Option<accounts::Group>, HostCallError> {
        Ok(self.group_traced(&name)?.map(Into::into))
    }

    fn users_of_directory(
        &mut self,
        path: String,
        owner: u32,
    ) -> Result<Vec<String>, HostCallError> {
        let path = NodePath::parse(path.into_bytes())?;
        self.authorize(&requests::users_of_directory(&path))?;
        self.node().accounts().users_of_directory(self.node().root(), &path, owner)
    }

    fn read_login(&mut self, name: String) -> Result<Option<accounts::Login>, HostCallError> {
        Ok(self.login_traced(&name)?.map(Into::into))
    }

    fn password_matches(&mut self, name: String, secret: String) -> Result<bool, HostCallError> {
        let secret: AssetName = secret.parse()?;
        self.authorize(&requests::password_matches(
            &truncate(&name, MAX_ACCOUNT_NAME_BYTES),
            &secret,
        ))?;
        check_lookup(&name)?;
        let hash = self.password_hash(&secret)?;
        manage::password_matches(self.node().root(), &name, &hash)
    }

    fn create_user(&mut self, name: String, user: accounts::NewUser) -> Result<(), HostCallError> {
        let mut user = NewUser::try_from(user)?;
        check_name(&name)?;
        user.check()?;
        let ids = self.groups_with_ids(user.joined_groups())?;
        let mut request = requests::create_user(&name, &user).needs_all(ids);
        self.authorize(&request)?;
        if user.group.is_none()
            && self.node().accounts().find(self.node().root(), AccountKind::Group, &name)?.is_some()
        {
            user.group = Some(name.clone());
            request = requests::create_user(&name, &user);
            self.authorize(&request)?;
        }
        self.refuse_superuser(&request, user.id)?;
        if let (true, Some(home)) = (user.make_home, &user.home) {
            self.authorize_new_directory(&NodePath::parse(home.as_bytes().to_vec())?, user.id)?;
        }
        let hash = user.password.as_ref().map(|secret| self.password_hash(secret)).transpose()?;
        self.record_user(&name)?;
        self.with_change_mark(|context| {
            let node = context.node();
            let deadline = context.deadline();
            node.accounts().create_user(node.root(), &name, &user, hash.as_ref(), deadline)
        })?;
        self.warn_of_missing_shell(user.shell.as_deref());
        let home = if user.make_home { user.home.as_ref() } else { None };
        home.map_or(Ok(()), |home| self.record_created(self.tree_paths(home.as_bytes())?))
    }

    fn change_user(
        &mut self,
        name: String,
        change: accounts::UserChange,
    ) -> Result<(), HostCallError> {
        let change = UserChange::try_from(change)?;
        check_name(&name)?;
        change.check()?;
        let ids = self.groups_with_ids(change.joined_groups())?;
        let request = requests::change_user(&name, &change).needs_all(ids);
        self.authorize(&request)?;
        self.refuse_superuser(&request, change.id)?;
        if change.id.is_some() {
            self.refuse_superusers_account(&request, AccountKind::User, &name)?;
        }
        // With a new id or group, `usermod` walks the home.
        if (change.id.is_some() || change.group.is_some())
            && let Some(user) = self.node().user(&name)?
        {
            for home in [&user.home].into_iter().chain(&change.home) {
                resolve::destination_for_program(self.node().root(), home.as_bytes())?;
            }
        }
        let hash = change.password.as_ref().map(|secret| self.password_hash(secret)).transpose()?;
        self.record_user(&name)?;
        self.with_change_mark(|context| {
            let node = context.node();
            let deadline = context.deadline();
            node.accounts().change_user(node.root(), &name, &change, hash.as_ref(), deadline)
        })?;
        self.warn_of_missing_shell(change.shell.as_deref());
        Ok(())
    }

    fn delete_user(&mut self, name: String) -> Result<(), HostCallError> {
        check_name(&name)?;
        let request = requests::delete_user(&name);
        self.authorize(&request)?;
        self.refuse_superusers_account(&request, AccountKind::User, &name)?;
        // The systemd of a lingering user is a process, which would keep the account from being deleted.
        if self.node().user(&name)?.is_some() {
            self.set_lingering(&name, false)?;
        }
        self.record_user(&name)?;
        self.with_change_mark(|context| {
            let node = context.node();
            let deadline = context.deadline();
            node.accounts().delete_user(node.root(), &name, deadline)
        })
    }

    fn create_group(
        &mut self,
        name: String,
        group: accounts::NewGroup,
    ) -> Result<(), HostCallError> {
        let accounts::NewGroup { id, system, members } = group;
        let group = NewGroup { id, system, members };
        check_name(&name)?;
        group.check()?;
        let request = requests::create_group(&name);
        self.authorize(&request)?;
        self.refuse_superuser(&request, group.id)?;
        self.record_group(&name, &group.members)?;
        self.with_change_mark(|context| {
            let node = context.node();
            let deadline = context.deadline();
            node.accounts().create_group(node.root(), &name, &group, deadline)
        })
    }

    fn change_group(
        &mut self,
        name: String,
        change: accounts::GroupChange,
    ) -> Result<(), HostCallError> {
        let accounts::GroupChange { id, members } = change;
        let change = GroupChange { id, members };
        check_name(&name)?;
        change.check()?;
        let request = requests::change_group(&name);
        self.authorize(&request)?;
        self.refuse_superuser(&request, change.id)?;
        if change.id.is_some() {
            self.refuse_superusers_account(&request, AccountKind::Group, &name)?;
        }
        self.record_group(&name, change.members.as_deref().unwrap_or_default())?;
        self.with_change_mark(|context| {
            let node = context.node();
            let deadline = context.deadline();
            node.accounts().change_group(node.root(), &name, &change, deadline)
        })
    }

    fn delete_group(&mut self, name: String) -> Result<(), HostCallError> {
        check_name(&name)?;
        let request = requests::delete_group(&name);
        self.authorize(&request)?;
        self.refuse_superusers_account(&request, AccountKind::Group, &name)?;
        self.record_group(&name, &[])?;
        self.with_change_mark(|context| {
            let node = context.node();
            let deadline = context.deadline();
            node.accounts().delete_group(node.root(), &name, deadline)
        })
    }
}

/// Calls that a [trace](crate::shared::trace) can repeat.
impl HostContext {
    fn warn_of_missing_shell(&mut self, shell: Option<&str>) {
        let Some(shell) = shell else { return };
        let prevents_login = ["/nologin", "/false"].iter().any(|name| shell.ends_with(name));
        let found = resolve::open(self.node().root(), shell.as_bytes(), OFlags::PATH);

        if !prevents_login && found.is_ok_and(|found| !matches!(found, PathTarget::Opened { .. })) {
            let message = format!(
                "the shell `{shell}` is not installed, so the user cannot log in; declare its package, and `require` it"
            );
            self.log.add(Level::Warning, &message);
        }
    }

    pub(crate) fn find_account_traced(
        &mut self,
        kind: AccountKind,
        name: &str,
    ) -> Result<Option<u32>, HostCallError> {
        let display_name = truncate(name, MAX_ACCOUNT_NAME_BYTES);
        self.authorize(&if kind == AccountKind::User {
            requests::find_user(&display_name)
        } else {
            requests::find_group(&display_name)
        })?;
        let id = self.node().accounts().find(self.node().root(), kind, name)?;
        let name = || name.to_owned();
        self.trace_answer(&id, || {
            if kind == AccountKind::User {
                Call::FindUser { name: name() }
            } else {
                Call::FindGroup { name: name() }
            }
        });
        Ok(id)
    }

    pub(crate) fn user_traced(&mut self, name: &str) -> Result<Option<User>, HostCallError> {
        self.authorize(&requests::read_user(&truncate(name, MAX_ACCOUNT_NAME_BYTES)))?;
        let user = self.node().accounts().user(self.node().root(), name)?;
        self.trace_answer(&user, || Call::ReadUser { name: name.to_owned() });
        if let Some(user) = &user {
            self.follow_home(name, &user.home)?;
        }
        Ok(user)
    }

    pub(crate) fn group_traced(&mut self, name: &str) -> Result<Option<Group>, HostCallError> {
        self.authorize(&requests::read_group(&truncate(name, MAX_ACCOUNT_NAME_BYTES)))?;
        let group = self.node().accounts().group(self.node().root(), name)?;
        self.trace_answer(&group, || Call::ReadGroup { name: name.to_owned() });
        Ok(group)
    }

    pub(crate) fn login_traced(&mut self, name: &str) -> Result<Option<Login>, HostCallError> {
        self.authorize(&requests::read_login(&truncate(name, MAX_ACCOUNT_NAME_BYTES)))?;
        let login = self.node().accounts().login(self.node().root(), name)?;
        self.trace_debug(&login, || Call::ReadLogin { name: name.to_owned() });
        Ok(login)
    }
}

impl HostContext {
    /// Makes a change and marks the node as possibly changed. Removes the mark if the call was
    /// refused before a tool changed anything.
    fn with_change_mark(
        &mut self,
        change: impl FnOnce(&Self) -> Result<(), HostCallError>,
    ) -> Result<(), HostCallError> {
        let before = self.may_have_changed();
        self.mark_change();
        let result = change(self);
        if result.as_ref().is_err_and(host_drivers::accounts::tools::is_refusal) {
            self.clear_change_mark(before);
        }
        result
    }

    /// Returns the permissions to join the groups that `joined` names by their ID. Policy knows
    /// groups by name.
    fn groups_with_ids<'g>(
        &self,
        joined: impl Iterator<Item = &'g str>,
    ) -> Result<Vec<Permission>, HostCallError> {
        let name =
            |id: u32| self.node().accounts().name(self.node().root(), AccountKind::Group, id);
        let names = joined.filter_map(|group| name(group.parse().ok()?).transpose());
        names
            .map(|name| {
                Ok(Permission::ImpliedObject { domain: Domain::Group, verb: JOIN, name: name? })
            })
            .collect()
    }

    /// Returns the value of a secret after checking that it is a password hash. Authorisation has
    /// already found it among the resource's assets.
    fn password_hash(&self, secret: &AssetName) -> Result<Zeroizing<Vec<u8>>, HostCallError> {
        let AssetName::Secret(slot) = secret else {
            return Err(HostCallError::invalid(
                "a password must be a sensitive asset, written as `secret:SLOT`",
            ));
        };
        let hash = self.assets().secret(slot);
        let hash = hash.ok_or_else(|| {
            HostCallError::Other(format!("the asset `{secret}` has no text value"))
        })?;
        manage::check_hash(&hash)?;
        Ok(hash)
    }

    /// Refuses to give an account the ID 0.
    fn refuse_superuser(
        &mut self,
        request: &AccessRequest,
        id: Option<u32>,
    ) -> Result<(), HostCallError> {
        match id {
            Some(SUPERUSER_ID) => Err(self.deny(
                request,
                DenialRule::Protected { what: "an account with the id 0".to_owned() },
            )),
            _ => Ok(()),
        }
    }

    /// Refuses to remove the account with the ID 0, or to change its ID.
    fn refuse_superusers_account(
        &mut self,
        request: &AccessRequest,
        kind: AccountKind,
        name: &str,
    ) -> Result<(), HostCallError> {
        let found = self.node().accounts().find(self.node().root(), kind, name)?;
        match found {
            Some(SUPERUSER_ID) => Err(self.deny(
                request,
                DenialRule::Protected { what: "the account with the id 0".to_owned() },
            )),
            _ => Ok(()),
        }
    }
}

impl TryFrom<accounts::NewUser> for NewUser {
    type Error = HostCallError;

    fn try_from(user: accounts::NewUser) -> Result<Self, HostCallError> {
        let accounts::NewUser {
            id,
            system,
            group,
            groups,
            comment,
            home,
            make_home,
            shell,
            expires,
            ages,
            password,
            locked,
        } = user;
        let password = password.as_deref().map(str::parse::<AssetName>).transpose()?;
        let ages = ages.into();
        Ok(Self {
            id,
            system,
            group,
            groups,
            comment,
            home,
            make_home,
            shell,
            expires,
            ages,
            password,
            locked,
        })
    }
}

impl TryFrom<accounts::UserChange> for UserChange {
    type Error = HostCallError;

    fn try_from(change: accounts::UserChange) -> Result<Self, HostCallError> {
        let accounts::UserChange {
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
        let expires = expires.map(|expiry| match expiry {
            accounts::Expiry::Never => None,
            accounts::Expiry::Day(day) => Some(day),
        });
        let password = password.as_deref().map(str::parse::<AssetName>).transpose()?;
        let ages = ages.into();
        Ok(Self { id, group, join, leave, comment, home, shell, expires, ages, password, locked })
    }
}

impl From<User> for accounts::User {
    fn from(user: User) -> Self {
        let User { id, group, group_name, groups, directory_groups, comment, home, shell, local } =
            user;
        Self { id, group, group_name, groups, directory_groups, comment, home, shell, local }
    }
}

impl From<Group> for accounts::Group {
    fn from(group: Group) -> Self {
        let Group { id, members, hidden_members, local } = group;
        Self { id, members, hidden_members, local }
    }
}

impl From<Login> for accounts::Login {
    fn from(login: Login) -> Self {
        let Login { password, locked, has_lock_mark, expires, ages } = login;
        let password = match password {
            host_drivers::accounts::Password::Empty => accounts::Password::Empty,
            host_drivers::accounts::Password::Unusable => accounts::Password::Unusable,
            host_drivers::accounts::Password::Hash => accounts::Password::Hash,
        };
        Self { password, locked, has_lock_mark, expires, ages: ages.into() }
    }
}

impl From<accounts::PasswordAges> for PasswordAges {
    fn from(ages: accounts::PasswordAges) -> Self {
        let accounts::PasswordAges { minimum, maximum, warning, inactive, .. } = ages;
        Self { minimum, maximum, warning, inactive }
    }
}

impl From<PasswordAges> for accounts::PasswordAges {
    fn from(ages: PasswordAges) -> Self {
        let PasswordAges { minimum, maximum, warning, inactive } = ages;
        Self { minimum, maximum, warning, inactive }
    }
}
