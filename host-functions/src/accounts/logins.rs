//! Host functions of `logins`.
//!
//! The user controls most of these files, and may want to keep the access. So no state of a file makes `read` fail.

use std::collections::BTreeSet;
use std::path::Path;

use host_access::text::{escape, escape_bytes};
use host_access::{AccessRequest, DenialRule, join, split};
use host_base::error::HostCallError;
use host_drivers::accounts::processes::{Person, PersonProcesses};
use host_drivers::accounts::{Password, User, check_lookup};
use host_drivers::systemd::{SystemdJob, UnitName};

use super::requests;
use crate::shared::bindings::runtime::unstable::logins as wit;
use crate::shared::context::HostContext;
use crate::undo::{Extent, ObjectState, PathKind, PathState};

const CRONTAB_DIRECTORIES: [&str; 3] =
    ["/var/spool/cron/crontabs", "/var/spool/cron/tabs", "/var/spool/cron"];
const AT_DIRECTORIES: [&str; 4] =
    ["/var/spool/cron/atjobs", "/var/spool/at", "/var/spool/atd", "/var/spool/atjobs"];
const LINGER_DIRECTORY: &str = "/var/lib/systemd/linger";

/// atd runs only a job that its owner may execute.
const OWNER_EXECUTES: u32 = 0o100;

/// No real crontab or key file is larger. A larger one is deleted without a copy: reading it could take hours.
const MAX_FILE_BYTES: u64 = 4 << 20;
const MAX_NAMES: usize = 20;

/// An existing object, with its path without links.
type FoundObject = (Vec<u8>, PathState);

impl wit::Host for HostContext {
    fn protection(&mut self, name: String) -> Result<Option<String>, HostCallError> {
        let user = self.authorized_user(&name, requests::protection)?;
        user.map_or(Ok(None), |user| self.protection_of(&name, &user))
    }

    fn read(&mut self, name: String) -> Result<wit::Access, HostCallError> {
        let user = self.authorized_user(&name, requests::read_access)?;
        let mut key_files = Vec::new();
        let mut jobs = Vec::new();
        let mut processes = PersonProcesses::default();
        if let Some(user) = &user {
            key_files = self.own_key_files(&name, user)?;
            jobs = [self.active_crontabs(&name), self.active_at_jobs(user)].concat();
            processes =
                self.person(&name, user).map(|person| person.processes()).unwrap_or_default();
        }
        let paths = |objects: Vec<FoundObject>| {
            objects.iter().take(MAX_NAMES).map(|(path, _)| escape_bytes(path)).collect()
        };
        let shown = |names: BTreeSet<String>| {
            names.iter().take(MAX_NAMES).map(|name| escape(name).to_string()).collect()
        };
        Ok(wit::Access {
            has_password: self.has_password(&name)?,
            key_files: paths(key_files),
            lingers: user.is_some() && self.linger_file(&name).is_some(),
            jobs: paths(jobs),
            processes: shown(processes.own.into_values().collect()),
            services: shown(processes.services),
            may_kill: self.authorization().permits(&requests::kill(&name)),
        })
    }

    fn revoke(&mut self, name: String) -> Result<(), HostCallError> {
        let Some(user) = self.unprotected_user(&name, requests::revoke)? else { return Ok(()) };
        let mut results = vec![self.record_leaver()];
        if self.has_password(&name)? {
            results.push(self.erase_password(&name));
        }
        for (path, _) in
            self.linger_file(&name).into_iter().chain(self.own_key_files(&name, &user)?)
        {
            results.push(self.set_state(&path, Extent::Whole, &ObjectState::Absent));
        }
        for (path, _) in self.active_crontabs(&name) {
            results.push(self.comment_out(&path));
        }
        for (path, job) in self.active_at_jobs(&user) {
            let disabled = PathState { mode: job.mode & !OWNER_EXECUTES, ..job };
            results.push(self.set_state(
                &path,
                Extent::Attributes,
                &ObjectState::Path(disabled.into()),
            ));
        }
        results.into_iter().collect()
    }

    fn kill(&mut self, name: String) -> Result<(), HostCallError> {
        let user = self.unprotected_user(&name, requests::kill)?;
        let Some(person) = user.and_then(|user| self.person(&name, &user)) else { return Ok(()) };
        person.kill();
        // The killed manager of the user would count as a failed unit. Most nodes have no such unit.
        if let Ok(manager) = UnitName::parse(&format!("user@{}.service", person.id)) {
            let _ = self.node().systemd().run_job(SystemdJob::Stop, &manager, self.deadline());
            let _ = self.node().systemd().reset_failed(&manager, self.deadline());
        }
        Ok(())
    }
}

impl HostContext {
    fn authorized_user(
        &mut self,
        name: &str,
        request: fn(&str) -> AccessRequest,
    ) -> Result<Option<User>, HostCallError> {
        check_lookup(name)?;
        self.authorize(&request(name))?;
        self.spoil_trace();
        if !self.permissions().grant.builtin {
            return Err(self.deny(
                &request(name),
                DenialRule::Protected { what: "the access of a person".to_owned() },
            ));
        }
        self.node().user(name)
    }

    /// Begins a change of the user's access.
    fn unprotected_user(
        &mut self,
        name: &str,
        request: fn(&str) -> AccessRequest,
    ) -> Result<Option<User>, HostCallError> {
        let Some(user) = self.authorized_user(name, request)? else { return Ok(None) };
        if let Some(reason) = self.protection_of(name, &user)? {
            return Err(HostCallError::invalid(reason));
        }
        self.mark_change();
        Ok(Some(user))
    }

    fn protection_of(&self, name: &str, user: &User) -> Result<Option<String>, HostCallError> {
        let twin = self
            .node()
            .local_users()?
            .into_iter()
            .find(|(other, id, _)| *id == user.id && other != name);
        let has_started_run = |person: Person| {
            self.node().is_own_login(person.id)
                || person.processes().own.contains_key(&std::process::id())
        };
        Ok(match twin {
            _ if user.id == 0 => Some(format!(
                "`{name}` has the id 0, like root; delete a second root account with `userdel --force`"
            )),
            Some((twin, id, _)) => Some(format!(
                "`{name}` shares the id {id} with `{}`; give one of them another id with `usermod --uid`",
                escape(&twin)
            )),
            None if self.person(name, user).is_some_and(has_started_run) => {
                Some(format!("`{name}` is the login of this run; log in as another user"))
            }
            None => None,
        })
    }

    /// Returns `None` for another root than `/`, whose users have no processes.
    fn person(&self, name: &str, user: &User) -> Option<Person> {
        let range = |line: &str| {
            let (owner, numbers) = line.split_once(':')?;
            let (start, count) = numbers.split_once(':')?;
            let start = start.parse::<u32>().ok()?;
            let count = count.parse().ok()?;
            (owner == name || owner == user.id.to_string())
                .then(|| start..start.saturating_add(count))
        };
        let subordinate_ids = self
            .node()
            .access_lines(b"/etc/subuid")
            .iter()
            .filter_map(|line| range(&line.text))
            .collect();
        self.node().root().is_system().then_some(Person { id: user.id, subordinate_ids })
    }

    fn has_password(&self, name: &str) -> Result<bool, HostCallError> {
        let login = self.node().accounts().login(self.node().root(), name)?;
        Ok(login.is_some_and(|login| login.password != Password::Unusable))
    }

    fn object_at(&self, path: &[u8]) -> Option<FoundObject> {
        let real = self.node().real_entry(path)?;
        let ObjectState::Path(state) = self.path_state(&real, Extent::Attributes, false).ok()?
        else {
            return None;
        };
        (state.kind != PathKind::Directory).then_some((real, *state))
    }

    fn linger_file(&self, name: &str) -> Option<FoundObject> {
        self.object_at(format!("{LINGER_DIRECTORY}/{name}").as_bytes())
    }

    /// Returns the key files that no other account uses. In place of a file behind a link of the user, returns that link.
    fn own_key_files(&self, name: &str, user: &User) -> Result<Vec<FoundObject>, HostCallError> {
        let places = self.node().key_places();
        let mut paths = places.of(name, user.id, &user.home);
        for (other, id, home) in
            self.node().local_users()?.iter().filter(|(other, ..)| other != name)
        {
            paths = &paths - &places.of(other, *id, home);
        }
        let key_file = |path: &String| match self.object_at(split(path.as_bytes())?.0) {
            Some((link, state)) => (state.owner == user.id).then_some((link, state)),
            None => self.object_at(path.as_bytes()),
        };
        let mut files: Vec<_> = paths.iter().filter_map(key_file).collect();
        files.dedup_by(|left, right| left.0 == right.0);
        Ok(files)
    }

    fn active_crontabs(&self, name: &str) -> Vec<FoundObject> {
        let crontabs = CRONTAB_DIRECTORIES
            .iter()
            .filter_map(|directory| self.object_at(format!("{directory}/{name}").as_bytes()));
        let is_active = |(path, _): &FoundObject| {
            let text = self.node().root().read_file(path, MAX_FILE_BYTES);
            text.map_or(true, |text| text.is_some_and(|text| commented_out(&text) != text))
        };
        crontabs.filter(is_active).collect()
    }

    fn active_at_jobs(&self, user: &User) -> Vec<FoundObject> {
        let mut jobs = Vec::new();
        for directory in AT_DIRECTORIES.map(str::as_bytes) {
            jobs.extend(
                self.entry_names(directory)
                    .iter()
                    .flatten()
                    .filter_map(|name| self.object_at(&join(directory, name))),
            );
        }
        jobs.retain(|(_, job)| job.owner == user.id && job.mode & OWNER_EXECUTES != 0);
        jobs
    }

    fn is_oversized(&self, path: &[u8]) -> bool {
        matches!(
            self.node().root().read_file(path, MAX_FILE_BYTES),
            Err(HostCallError::TooLarge(_))
        )
    }

    fn record_unless_denied(&mut self, path: &[u8], extent: Extent) -> Result<(), HostCallError> {
        if self.is_denied(path) {
            return Err(HostCallError::PermissionDenied(format!(
                "the policy denies `{}`",
                escape_bytes(path)
            )));
        }
        if self.is_oversized(path) { Ok(()) } else { self.record_path(path, extent) }
    }

    fn set_state(
        &mut self,
        path: &[u8],
        extent: Extent,
        state: &ObjectState,
    ) -> Result<(), HostCallError> {
        self.record_unless_denied(path, extent)?;
        Self::of_host(self.node(), &[], self.deadline()).restore_path(path, state, Path::new(""))
    }

    fn comment_out(&mut self, path: &[u8]) -> Result<(), HostCallError> {
        if self.is_oversized(path) {
            return self.set_state(path, Extent::Whole, &ObjectState::Absent);
        }
        let text = self.node().root().read_file(path, MAX_FILE_BYTES)?.unwrap_or_default();
        self.record_unless_denied(path, Extent::Whole)?;
        self.rewrite_file(path, &commented_out(&text))
    }
}

fn commented_out(crontab: &[u8]) -> Vec<u8> {
    let comment = |line: &[u8]| match line.trim_ascii().first() {
        None | Some(b'#') => line.to_vec(),
        Some(_) => [b"# disabled: ", line].concat(),
    };
    crontab.split_inclusive(|byte| *byte == b'\n').flat_map(comment).collect()
}
