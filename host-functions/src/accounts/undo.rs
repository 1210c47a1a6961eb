//! Reads and restores the lines of an account, for an [undo](crate::undo).
//!
//! No tool can set all fields of a line, so the files are edited under the lock that the tools
//! take.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use host_base::error::HostCallError;
use host_drivers::accounts::processes::kill_user_with_lock;
use host_drivers::accounts::{AccountKind, GroupChange, UserChange, files};
use rustix::fs::{FlockOperation, Mode, OFlags};
use rustix::io::Errno;

use crate::shared::context::HostContext;
use crate::undo::{Extent, ObjectName, ObjectState, TextOrBytes};

const PASSWD: &str = "/etc/passwd";
const GROUP: &str = "/etc/group";
const USER_FILES: [&str; 4] = [PASSWD, "/etc/shadow", "/etc/subuid", "/etc/subgid"];
const GROUP_FILES: [&str; 2] = [GROUP, "/etc/gshadow"];

/// A user can stop their own `passwd` while it holds the lock of the account files. It needs that lock only for a moment.
const MAX_LOCK_TIME_OF_USER: Duration = Duration::from_secs(3);

/// Position of the id in a line of [`PASSWD`] or [`GROUP`].
const ID_FIELD: usize = 2;

/// Positions of the primary group and the home in a line of [`PASSWD`].
const GROUP_FIELD: usize = 3;
const HOME_FIELD: usize = 5;

/// Position of the administrators in a line of `/etc/gshadow`.
const ADMINISTRATORS_FIELD: usize = 2;

/// Position of the members in a line of both [`GROUP_FILES`].
const MEMBERS_FIELD: usize = 3;

type EntryFields = Vec<Vec<u8>>;

fn fields(line: &[u8]) -> EntryFields {
    line.split(|byte| *byte == b':').map(<[u8]>::to_vec).collect()
}

fn field(line: &EntryFields, position: usize) -> String {
    String::from_utf8_lossy(line.get(position).map_or(&[], Vec::as_slice)).into_owned()
}

fn members(line: &EntryFields) -> Vec<String> {
    field(line, MEMBERS_FIELD)
        .split(',')
        .filter(|name| !name.is_empty())
        .map(str::to_owned)
        .collect()
}

fn files_of(kind: AccountKind) -> &'static [&'static str] {
    if kind == AccountKind::User { &USER_FILES } else { &GROUP_FILES }
}

impl HostContext {
    /// Records all that a change of this user can affect: its lines, its memberships, and the group
    /// with its name.
    pub(crate) fn record_user(&mut self, name: &str) -> Result<(), HostCallError> {
        let administers = |line: &&EntryFields| {
            field(line, ADMINISTRATORS_FIELD).split(',').any(|user| user == name)
        };
        // Only root can read that file.
        for line in self.lines(GROUP_FILES[1]).unwrap_or_default().iter().filter(administers) {
            self.record_object(ObjectName::Group(field(line, 0)), Extent::Whole)?;
        }
        let objects = [ObjectName::Group, ObjectName::User, ObjectName::Memberships]
            .map(|object| object(name.to_owned()));
        objects
            .into_iter()
            .try_for_each(|object| self.record_object(object, Extent::Whole).map(drop))
    }

    /// Records a group, and the memberships of its present and its `future` members.
    pub(super) fn record_group(
        &mut self,
        name: &str,
        future: &[String],
    ) -> Result<(), HostCallError> {
        let present = self
            .lines(GROUP)?
            .iter()
            .find(|line| field(line, 0) == name)
            .map(members)
            .unwrap_or_default();
        let users = present.into_iter().chain(future.iter().cloned()).map(ObjectName::Memberships);
        let mut objects = [ObjectName::Group(name.to_owned())].into_iter().chain(users);
        objects.try_for_each(|object| self.record_object(object, Extent::Whole).map(drop))
    }

    fn lines(&self, path: &str) -> Result<Vec<EntryFields>, HostCallError> {
        let text = zeroize::Zeroizing::new(files::read(self.node().root(), path.as_bytes())?);
        Ok(text.split(|byte| *byte == b'\n').filter(|line| !line.is_empty()).map(fields).collect())
    }

    pub(crate) fn account_state(
        &self,
        kind: AccountKind,
        name: &str,
    ) -> Result<ObjectState, HostCallError> {
        let mut state = BTreeMap::new();
        for path in files_of(kind) {
            for mut line in self.lines(path)?.into_iter().filter(|line| field(line, 0) == name) {
                if kind == AccountKind::Group {
                    line.truncate(MEMBERS_FIELD);
                }
                state
                    .entry((*path).to_owned())
                    .or_insert_with(Vec::new)
                    .push(TextOrBytes(line.join(&b':')));
            }
        }
        Ok(if state.is_empty() { ObjectState::Absent } else { ObjectState::Account(state) })
    }

    pub(crate) fn groups_of(&self, user: &str) -> Result<BTreeSet<String>, HostCallError> {
        let lines = self.lines(GROUP)?;
        Ok(lines
            .iter()
            .filter(|line| members(line).iter().any(|member| member == user))
            .map(|line| field(line, 0))
            .collect())
    }

    pub(crate) fn restore_groups_of(
        &self,
        user: &str,
        groups: &BTreeSet<String>,
    ) -> Result<(), HostCallError> {
        self.edit_files(&GROUP_FILES, |_, lines| {
            for line in lines.iter_mut().filter(|line| line.len() > MEMBERS_FIELD) {
                let mut members = members(line);
                let belongs = groups.contains(&field(line, 0));
                if members.iter().any(|member| member == user) != belongs {
                    members.retain(|member| member != user);
                    members.extend(belongs.then(|| user.to_owned()));
                    line[MEMBERS_FIELD] = members.join(",").into_bytes();
                }
            }
        })
    }

    pub(crate) fn restore_account(
        &mut self,
        kind: AccountKind,
        name: &str,
        state: &ObjectState,
    ) -> Result<(), HostCallError> {
        let main = files_of(kind)[0];
        let earlier = |path: &str| match state {
            ObjectState::Account(lines) => {
                lines.get(path).into_iter().flatten().map(|line| fields(&line.0)).collect()
            }
            _ => Vec::new(),
        };
        let all = self.lines(main)?;
        match (earlier(main).first(), all.iter().find(|line| field(line, 0) == name)) {
            (None, Some(present)) => self.prepare_removal(kind, name, present)?,
            (Some(earlier), present)
                if present
                    .is_none_or(|present| field(present, ID_FIELD) != field(earlier, ID_FIELD)) =>
            {
                let id = field(earlier, ID_FIELD);
                if let Some(other) = all.iter().find(|line| field(line, ID_FIELD) == id) {
                    return Err(HostCallError::invalid(format!(
                        "`{}` has its id {id} now",
                        field(other, 0)
                    )));
                }
                // The tools also change the files in a home, and the users whose primary group it
                // is.
                let root = self.node().root();
                let accounts = self.node().accounts();
                let id = id.parse().ok();
                match present.map(|_| kind) {
                    Some(AccountKind::User) => accounts.change_user(
                        root,
                        name,
                        &UserChange { id, ..UserChange::default() },
                        None,
                        self.deadline(),
                    )?,
                    Some(AccountKind::Group) => accounts.change_group(
                        root,
                        name,
                        &GroupChange { id, members: None },
                        self.deadline(),
                    )?,
                    None => {}
                }
            }
            _ => {}
        }
        let primary_group = |line: Option<&EntryFields>| {
            if kind == AccountKind::User { line.map(|line| field(line, GROUP_FIELD)) } else { None }
        };
        let group = primary_group(earlier(main).first());
        let present = primary_group(all.iter().find(|line| field(line, 0) == name));
        if group.is_some() && present.is_some() && group != present {
            let node = self.node();
            let change = UserChange { group, ..UserChange::default() };
            node.accounts().change_user(node.root(), name, &change, None, self.deadline())?;
        }
        self.edit_files(files_of(kind), |path, lines| {
            let position = lines.iter().position(|line| field(line, 0) == name);
            let members = position
                .and_then(|position| lines[position].get(MEMBERS_FIELD).cloned())
                .unwrap_or_default();
            let mut earlier: Vec<EntryFields> = earlier(path);
            if kind == AccountKind::Group {
                earlier.iter_mut().for_each(|line| line.push(members.clone()));
            }
            lines.retain(|line| field(line, 0) != name);
            let position = position.unwrap_or(lines.len());
            lines.splice(position..position, earlier);
        })
    }

    /// Fails if a group is still in use. Takes a user out of its groups, and closes its home.
    fn prepare_removal(
        &mut self,
        kind: AccountKind,
        name: &str,
        line: &EntryFields,
    ) -> Result<(), HostCallError> {
        let id = field(line, ID_FIELD);
        if kind == AccountKind::Group {
            let user = self
                .lines(PASSWD)?
                .into_iter()
                .find(|user| field(user, GROUP_FIELD) == id)
                .map(|user| field(&user, 0));
            let user = user.or_else(|| members(line).into_iter().next());
            return user.map_or(Ok(()), |user| {
                Err(HostCallError::invalid(format!("the user `{user}` is in it")))
            });
        }
        if self.node().root().is_system()
            && let Some(process) =
                id.parse().ok().and_then(host_drivers::accounts::processes::any_of_user)
        {
            return Err(HostCallError::Busy(format!(
                "process {process} runs as this user; end it, and run the undo again"
            )));
        }
        self.record_object(ObjectName::Memberships(name.to_owned()), Extent::Whole)?;
        self.restore_groups_of(name, &BTreeSet::new())?;
        id.parse().map_or(Ok(()), |id| self.give_to_root(field(line, HOME_FIELD).as_bytes(), id))
    }

    /// Replaces the hash of a user by a lock. Not all account tools can do that.
    pub(super) fn erase_password(&mut self, name: &str) -> Result<(), HostCallError> {
        self.record_user(name)?;
        let _guard = self.node().accounts().lock();
        self.edit_files(&USER_FILES[..2], |_, lines| {
            let passwords = lines
                .iter_mut()
                .filter(|line| field(line, 0) == name)
                .filter_map(|line| line.get_mut(1));
            // An `x` points to `/etc/shadow`.
            passwords
                .filter(|password| *password != b"x")
                .for_each(|password| *password = b"!".to_vec());
        })
    }

    /// Calls `edit` with the lines of each existing file, and writes those that it changes.
    fn edit_files(
        &self,
        paths: &[&str],
        edit: impl Fn(&str, &mut Vec<EntryFields>),
    ) -> Result<(), HostCallError> {
        let failed = |errno| HostCallError::system(errno, "locking the account files");
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let host_base::tree::resolve::PathTarget::Opened { fd, .. } =
            host_base::tree::resolve::open_directory(self.node().root(), b"/etc")?
        else {
            return Err(HostCallError::NotFound);
        };
        let lock =
            rustix::fs::openat(&fd, ".pwd.lock", flags, Mode::RUSR | Mode::WUSR).map_err(failed)?;

        let began = Instant::now();
        while let Err(errno) =
            rustix::fs::fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive)
        {
            if !matches!(errno, Errno::AGAIN | Errno::ACCESS) {
                return Err(failed(errno));
            }
            self.check_deadline()?;
            if began.elapsed() > MAX_LOCK_TIME_OF_USER {
                kill_user_with_lock(&lock);
            }
            std::thread::sleep(Duration::from_millis(50));
        }

        for path in paths {
            let before = self.lines(path)?;
            let mut after = before.clone();
            edit(path, &mut after);
            if after != before && self.node().path_exists(path.as_bytes())? {
                let text: Vec<u8> = after
                    .iter()
                    .flat_map(|line| [line.join(&b':'), b"\n".to_vec()])
                    .flatten()
                    .collect();
                self.rewrite_file(path.as_bytes(), &zeroize::Zeroizing::new(text))?;
            }
        }
        Ok(())
    }
}
