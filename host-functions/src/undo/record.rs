//! Records the states of objects around a change of a host function.

use std::collections::BTreeSet;
use std::sync::Arc;

use host_base::error::HostCallError;
use host_drivers::accounts::AccountKind;
use host_drivers::systemd::is_read_at_reload;

use super::log::{UndoAction, UndoEntry};
use super::recorder::recording_error;
use super::share::ForeignResource;
use super::state::{ContentCopy, Extent, ObjectName, ObjectState, TextOrBytes};
use crate::log::Level;
use crate::shared::context::HostContext;

/// Returns true for a directory such as `multi-user.target.wants`, and for its entries.
pub(super) fn is_enabling_link(path: &[u8]) -> bool {
    path.split(|byte| *byte == b'/')
        .any(|name| name.ends_with(b".wants") || name.ends_with(b".requires"))
}

/// Returns the number of bytes that a value takes in the log, without a copy of its secrets in memory.
fn size_in_log(value: &impl serde::Serialize) -> u64 {
    struct Counter(u64);

    impl std::io::Write for Counter {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0 += bytes.len() as u64;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    let mut counter = Counter(0);
    let _ = serde_json::to_writer(&mut counter, value);
    counter.0
}

impl HostContext {
    /// Returns the present state of an object. With a `store`, the content of a file is copied
    /// there.
    pub(super) fn state_of(
        &self,
        object: &ObjectName,
        extent: Extent,
        store: ContentCopy,
    ) -> Result<ObjectState, HostCallError> {
        let value = |value: Option<String>| value.map_or(ObjectState::Absent, ObjectState::Value);
        match object {
            ObjectName::Path(TextOrBytes(path)) => {
                self.path_state(path, extent, store == ContentCopy::Content)
            }
            ObjectName::Unit(name) => self.unit_state(name).map(ObjectState::Service),
            ObjectName::OpenrcService(name) => self.openrc_state(name).map(ObjectState::Service),
            ObjectName::UserUnit(name) => self.user_unit_state(name).map(ObjectState::Service),
            ObjectName::Lingering(user) => {
                let is_active = self.lingers(user)?;
                Ok(ObjectState::Service(super::ServiceState {
                    is_active,
                    boot: is_active.then(|| "enabled".to_owned()).into_iter().collect(),
                }))
            }
            ObjectName::Container(engine, name) => Ok(self
                .engine_api(*engine)
                .state(name)?
                .map_or(ObjectState::Absent, |state| ObjectState::Container(state.into()))),
            ObjectName::User(name) => self.account_state(AccountKind::User, name),
            ObjectName::Group(name) => self.account_state(AccountKind::Group, name),
            ObjectName::Memberships(user) => self.groups_of(user).map(ObjectState::Groups),
            ObjectName::Parameter(name) => crate::kernel::undo::parameter_value(name).map(value),
            ObjectName::Firewall(name) => self.firewall_table(name).map(value),
            ObjectName::Mount(path) => Ok(self.mount_state(path)),
            ObjectName::Package(manager, subject) => {
                self.package_state(*manager, subject).map(|(version, _)| value(version))
            }
            ObjectName::Hold(manager, subject) => self
                .package_state(*manager, subject)
                .map(|(_, is_held)| value(is_held.then(String::new))),
        }
    }

    /// Records the state of an object that this resource is about to change. Returns false if it
    /// could not be restored.
    pub(crate) fn record_object(
        &mut self,
        object: ObjectName,
        extent: Extent,
    ) -> Result<bool, HostCallError> {
        let node = Arc::clone(self.node());
        let has_log = node.recorder().log().map_err(recording_error)?.is_some();
        if !has_log && !matches!(object, ObjectName::Path(_)) {
            return Ok(true);
        }
        let is_recorded = node
            .recorder()
            .lock()
            .recorded
            .get(&object)
            .is_some_and(|recorded| *recorded >= extent);
        let state = if has_log && !is_recorded {
            self.state_of(&object, extent, ContentCopy::Content)?
        } else {
            self.state_of(&object, Extent::Attributes, ContentCopy::Nothing)?
        };
        let can_restore = extent == Extent::Digest || node.recorder().can_restore(&state);
        if !can_restore {
            let _ = self.log.add(
                Level::Warning,
                &format!("an undo cannot restore `{object}`: it is too large for the room that is left, or no regular file"),
            );
        }
        self.record_state(object, state).map(|()| can_restore)
    }

    /// Records the state that an object had before this resource changed it.
    pub(crate) fn record_state(
        &self,
        object: ObjectName,
        state: ObjectState,
    ) -> Result<(), HostCallError> {
        let recorder = self.node().recorder();
        let resource = self.permissions().resource.clone();
        // Without a copy, a later change of the content must record the file again.
        let extent = if recorder.can_restore(&state) { state.extent() } else { Extent::Digest };
        {
            let mut recording = recorder.lock();
            let changing = recording.changing.entry(resource.clone()).or_default();
            let is_changing = changing.contains_key(&object);
            changing.entry(object.clone()).or_insert(state == ObjectState::Absent);
            if is_changing
                && recording.recorded.get(&object).is_some_and(|recorded| *recorded >= extent)
            {
                return Ok(());
            }
        }
        if self.permissions().holds_data && state == ObjectState::Absent {
            let reason = "it holds data; only `ensure = \"absent\"` deletes it";
            self.record_action(UndoAction::Irreversible(reason.to_owned()))?;
        } else {
            self.append_to_undo_log(&UndoEntry::Before {
                resource,
                object: object.clone(),
                state,
            })?;
        }
        recorder
            .lock()
            .recorded
            .entry(object)
            .and_modify(|recorded| *recorded = extent.max(*recorded))
            .or_insert(extent);
        Ok(())
    }

    /// Records the object at `path`, which may lie behind symbolic links.
    pub(crate) fn record_path(&mut self, path: &[u8], extent: Extent) -> Result<(), HostCallError> {
        let Some((directory, name)) = host_access::split(path.strip_suffix(b"/").unwrap_or(path))
        else {
            return Ok(());
        };
        match self.node().real_directory(directory) {
            Some(real) => self
                .record_object(
                    ObjectName::Path(TextOrBytes(host_access::join(&real, name))),
                    extent,
                )
                .map(drop),
            None => self.record_unreachable(path),
        }
    }

    /// Records that an undo cannot find the object at `path` again.
    pub(crate) fn record_unreachable(&self, path: &[u8]) -> Result<(), HostCallError> {
        let path = host_access::text::escape_bytes(path);
        self.record_action(UndoAction::Irreversible(format!(
            "`{path}` lies behind a link of another user"
        )))
    }

    /// Records that the objects at these paths, which have no symbolic links, did not exist before
    /// this change.
    pub(crate) fn record_created(
        &self,
        paths: impl IntoIterator<Item = Vec<u8>>,
    ) -> Result<(), HostCallError> {
        paths.into_iter().try_for_each(|path| {
            self.record_state(ObjectName::Path(TextOrBytes(path)), ObjectState::Absent)
        })
    }

    /// Appends an entry that the module has caused. A foreign module pays for it from its share.
    pub(super) fn append_to_undo_log(&self, entry: &UndoEntry) -> Result<(), HostCallError> {
        let recorder = self.node().recorder();
        let resource = &self.permissions().resource;
        if let Some(module) = self.share()? {
            if recorder.lock().shares.add_resource(resource) {
                let foreign =
                    ForeignResource { module: module.to_owned(), time_limit: self.time_limit };
                recorder.append(&UndoEntry::Foreign(resource.clone(), foreign))?;
            }
            // An undo records no more objects than its run has.
            if !self.is_of_host {
                recorder.lock().shares.take_entry(module, size_in_log(entry))?;
            }
        }
        recorder.append(entry)
    }

    /// Returns the foreign module whose share of the log this context uses. `None` for a built-in module, and without a log.
    fn share(&self) -> Result<Option<&str>, HostCallError> {
        let Some(module) = &self.foreign_module else { return Ok(None) };
        Ok(self.node().recorder().log().map_err(recording_error)?.map(|_| module.as_str()))
    }

    pub(crate) fn record_action(&self, action: UndoAction) -> Result<(), HostCallError> {
        self.record_actions(vec![action])
    }

    /// Records all actions, or none if they are too many for a foreign module.
    pub(crate) fn record_actions(&self, mut actions: Vec<UndoAction>) -> Result<(), HostCallError> {
        let resource = &self.permissions().resource;
        if self.share()?.is_some() && !self.is_of_host {
            let (steps, bytes) = actions
                .iter()
                .filter(|action| action.module().is_some())
                .fold((0, 0), |(steps, bytes), step| (steps + 1, bytes + size_in_log(step)));
            let shares = &mut self.node().recorder().lock().shares;
            shares.take_steps(resource, steps, bytes)?;
            actions.retain(|action| {
                !matches!(action, UndoAction::Irreversible(_)) || shares.take_remark(resource)
            });
        }
        actions.into_iter().try_for_each(|action| {
            self.append_to_undo_log(&UndoEntry::Action { resource: resource.clone(), action })
        })
    }

    /// Records that a login needs the objects of this resource. Call it before the change.
    pub fn record_login_resource(&self) {
        let recorder = self.node().recorder();
        let resource = &self.permissions().resource;
        recorder.lock().logins.insert(resource.clone());
        // If the log takes no entry, the change fails at its own entry.
        let _ = recorder.append(&UndoEntry::Login(resource.clone()));
    }

    /// Records the accounts through which the run was started. Call it before a change that may revoke access.
    pub fn record_own_login(&self) {
        let node = self.node();
        if std::mem::replace(&mut node.recorder().lock().has_own_login, true) {
            return;
        }

        // The last id is that of this process. It is the login only if nobody has used sudo.
        let mut ids = node.own_logins();
        if ids.len() > 1 {
            ids.pop();
        }
        // If two names have the id of the login, nobody knows which of them has logged in.
        let users = node.local_users().unwrap_or_default();
        if ids.iter().any(|id| users.iter().filter(|(_, other, _)| other == id).count() > 1) {
            return;
        }

        let names = ids.into_iter().map(|id| node.owner_names(id, 0).ok()?.0);
        if let Some(names) = names.collect() {
            // Without this entry, the rollback after a lock-out restores all access.
            let _ = node.recorder().append(&UndoEntry::OwnLogin(names));
        }
    }

    /// Records that an undo must restore all files of this resource, or none.
    pub(crate) fn record_indivisible(&self) -> Result<(), HostCallError> {
        self.append_to_undo_log(&UndoEntry::Indivisible(self.permissions().resource.clone()))
    }

    /// Records that this resource ends the access of a person.
    pub(crate) fn record_leaver(&self) -> Result<(), HostCallError> {
        self.node().recorder().append(&UndoEntry::Leaver(self.permissions().resource.clone()))
    }

    /// Records that the undo commands of this resource give access back. Call it before the change.
    pub fn record_revoker(&self) {
        let resource = self.permissions().resource.clone();
        // If the log takes no entry, the change fails at its own entry.
        let _ = self.node().recorder().append(&UndoEntry::Revoker(resource));
    }

    /// Records that the service of this unit subscribes to the resource. Call it before the change.
    pub fn record_subscriber(&self, unit: &str) {
        let service = match unit.strip_suffix(".service") {
            Some(name) if !self.node().systemd().is_init() => {
                ObjectName::OpenrcService(name.to_owned())
            }
            _ => ObjectName::Unit(unit.to_owned()),
        };
        // If the log takes no entry, the change fails at its own entry.
        let _ = self.node().recorder().append(&UndoEntry::Subscriber {
            resource: self.permissions().resource.clone(),
            service,
        });
    }

    /// Notes the resources whose changes cause this refresh. Such a change may be of an earlier run, whose undo must then
    /// refresh the same service.
    pub fn begin_refresh(&mut self, causes: Vec<String>) {
        let resource = self.permissions().resource.clone();
        // If the log takes no entry, the refresh fails at its own entry.
        let _ = self.node().recorder().append(&UndoEntry::Causes(resource, causes.clone()));
        self.refresh_causes = Some(causes);
    }

    /// Records that a package manager begins its work for this resource, or has succeeded.
    pub(crate) fn record_transaction(&self, is_open: bool) -> Result<(), HostCallError> {
        self.node().recorder().append(&UndoEntry::Transaction {
            resource: self.permissions().resource.clone(),
            is_open,
        })
    }

    /// Records how the change of this resource has left its objects. Returns the paths that it has
    /// created.
    pub fn end_change(&mut self) -> BTreeSet<Vec<u8>> {
        /// Time for the states that a program or systemd must tell, also after the deadline of the
        /// resource.
        const STATE_QUERY_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);
        self.mark_new_keys();
        let node = Arc::clone(self.node());
        let deadline = self.deadline();
        let changing = node
            .recorder()
            .lock()
            .changing
            .remove(&self.permissions().resource)
            .unwrap_or_default();
        let has_log = node.recorder().lock().log.is_some();
        let mut created = BTreeSet::new();
        // systemd reads the links by itself when it enables a unit.
        let has_unit = changing.keys().any(|object| matches!(object, ObjectName::Unit(_)));
        let is_of_systemd = |object: &ObjectName| matches!(object, ObjectName::Path(TextOrBytes(path)) if is_read_at_reload(path) && !(has_unit && is_enabling_link(path)));
        if changing.keys().any(is_of_systemd) {
            node.systemd().mark_awaiting_reload(&self.permissions().resource);
        }
        let ended = std::time::Instant::now();
        for (object, was_absent) in changing {
            // A foreign module or provider chooses the number of its files, so they share this time.
            let is_path = matches!(object, ObjectName::Path(_));
            let start = if is_path { ended } else { std::time::Instant::now() };
            self.set_deadline(deadline.max(start + STATE_QUERY_TIMEOUT));
            let extent = if has_log {
                node.recorder().lock().recorded.get(&object).copied().unwrap_or(Extent::Attributes)
            } else {
                Extent::Attributes
            };
            // Without an entry, an undo takes the object for unchanged. A foreign module must not be able to cause
            // that, so its paths get a state that no existing object matches.
            let unknown = (is_path && self.foreign_module.is_some())
                .then(|| UndoEntry::After { object: object.clone(), state: ObjectState::Absent });
            let Ok(mut state) = self.state_of(&object, extent, ContentCopy::Nothing) else {
                let _ = unknown.map(|entry| node.recorder().append(&entry));
                continue;
            };
            // An undo only compares this state, so it needs no value of a variable.
            if let ObjectState::Container(container) = &mut state {
                container.forget_request();
            }
            if let (ObjectName::Path(TextOrBytes(path)), true) =
                (&object, was_absent && state != ObjectState::Absent)
            {
                created.insert(path.clone());
            }

            // A foreign module chooses the targets of its links, and its programs can set large extended attributes.
            let entry = UndoEntry::After { object, state };
            let fits = |module| {
                node.recorder().lock().shares.take_later_state(module, size_in_log(&entry))
            };
            let entry =
                if self.foreign_module.as_deref().is_none_or(fits) { Some(entry) } else { unknown };
            let _ = entry.map(|entry| node.recorder().append(&entry));
        }
        self.set_deadline(deadline);
        created
    }
}
