//! Updates the [list of API objects](crate::api_objects) before and after the change of a resource.

use runtime_model::report::{Action, RunMode};
use runtime_state::journal::{JournalError, Removal};
use runtime_state::{ApiObjectEntry, ApiObjectId, ApiObjectStatus};

use super::ResourceTurn;
use crate::api_objects::object_of;
use crate::resolve::is_configuration_slot;

impl ResourceTurn<'_> {
    /// Lists the object before a change that may give access, because a server may make it and still answer with an error.
    /// Returns true if the object is new to the list.
    pub(super) fn list_before_change(&self) -> Result<bool, JournalError> {
        let Some(object) = object_of(self.resolved) else { return Ok(false) };
        let has_secret = !self.resolved.secrets.iter().all(is_configuration_slot);
        if self.is_absent() {
            // These credentials have just seen the object.
            if let Some(entry) = self.listed(&object) {
                self.list(&object, entry.status, entry.deletes)?;
            }
            return Ok(false);
        }
        if self.report.action != Action::Create && !has_secret {
            return Ok(false);
        }

        let listed = self.listed(&object);
        let mut status = listed.as_ref().map_or(ApiObjectStatus::Uncertain, |entry| entry.status);
        let deletes = self.record(None, None).removal.deletes
            || listed.as_ref().is_some_and(|entry| entry.deletes);

        // The recorded object is gone. If this creation fails, no id tells the next object from that of a stranger.
        if self.report.action == Action::Create
            && self.selectors().stable_id.is_none()
            && self.replaced.is_none()
            && let Some(mut record) = self.own_record().cloned()
        {
            record.removal.is_created = false;
            self.run.journal().keep(&self.run.owner, self.resolved.id(), record)?;
            status = ApiObjectStatus::Uncertain;
        }

        self.list(&object, status, deletes)?;
        Ok(listed.is_none())
    }

    /// Lists the object after a turn that has succeeded, and has the record `removal`.
    pub(super) fn list_after_success(&self, removal: &Removal) -> Result<(), JournalError> {
        let Some(object) = removal.api_object.as_deref() else { return Ok(()) };

        // The type may take two spellings for one name.
        let own_record =
            if self.report.action == Action::Create { None } else { self.own_record() };
        let former = own_record.and_then(|recorded| recorded.removal.api_object.as_deref());
        let former = former.and_then(|former| Some((former, self.listed(former)?)));

        if removal.is_created {
            self.list(object, ApiObjectStatus::Created, removal.deletes)?;
        } else if former.is_some() || self.listed(object).is_some() {
            self.list(object, ApiObjectStatus::Uncertain, removal.deletes)?;
        }
        match former {
            Some((former, entry)) if former != object => self.list(former, entry.status, false),
            _ => Ok(()),
        }
    }

    /// Notes that the object does not exist. Its entry stays, since an undo can create it again.
    pub(super) fn list_as_deleted(&self) -> Result<(), JournalError> {
        let Some(object) = object_of(self.resolved) else { return Ok(()) };
        let entry = self.run.api_objects.get(&object);
        if self.report.action == Action::Unchanged
            && entry.as_ref().is_some_and(|entry| !entry.may_exist())
        {
            return Ok(());
        }
        let deletes = self.is_undeclared() || entry.is_some_and(|entry| entry.deletes);
        self.list(&object, ApiObjectStatus::Deleted, deletes)
    }

    /// Notes that the recorded object no longer exists, if the resource names another object now.
    pub(super) fn list_recorded_as_deleted(&self) -> Result<(), JournalError> {
        let recorded = self.recorded().and_then(|record| record.removal.api_object.as_deref());
        // The server may hide for a moment what the run has just seen.
        if let Some(object) = recorded
            && let Some(entry) = self.listed(object)
            && self.own_record().is_none()
            && !self.row.was_seen
        {
            self.run.api_objects.note_handled(Some(object.clone()));
            self.list(object, ApiObjectStatus::Deleted, entry.deletes)?;
        }
        Ok(())
    }

    /// Notes that this turn looks after its object, under the present name and the recorded one.
    pub(super) fn note_handled_object(&self) {
        let Some(object) = object_of(self.resolved) else { return };
        self.run.api_objects.note_handled(Some(object));

        let is_kept = self.report.action != Action::Create && self.own_record().is_some();
        if self.run.mode == RunMode::Noop && (is_kept || self.report.action == Action::Replace) {
            let recorded = self.recorded().and_then(|record| record.removal.api_object.as_deref());
            self.run.api_objects.note_handled(recorded.cloned());
        }
    }

    pub(super) fn listed(&self, object: &ApiObjectId) -> Option<ApiObjectEntry> {
        self.run.api_objects.get(object).filter(ApiObjectEntry::may_exist)
    }

    fn list(
        &self,
        object: &ApiObjectId,
        status: ApiObjectStatus,
        deletes: bool,
    ) -> Result<(), JournalError> {
        let resource = self.resolved.id().clone();
        let entry = ApiObjectEntry { status, deletes, resource, login: self.login() };
        if self.run.mode == RunMode::Apply && self.run.api_objects.set(object, &entry) {
            self.run.journal().list(&self.run.owner, object.clone(), entry)?;
        }
        Ok(())
    }
}
