//! Reads and writes the recorded state of a resource.

use serde_json::Value as Json;

use super::Turn;
use crate::engine::{Prior, Reading, canonical_json};
use crate::model::canonical::CanonicalJson;
use crate::model::catalog::Removed;
use crate::model::description::{ABSENT, Description};
use crate::model::desired_state::DesiredState;
use crate::model::key::Key;
use crate::model::report::{Action, RunMode};
use crate::node::journal::{JournalError, Recorded, Removal};

impl Turn<'_> {
    pub(super) fn record(&self, outputs: Option<Json>, observed: Option<CanonicalJson>) -> Recorded {
        Recorded {
            component: self.ready.module().digest(),
            schema_version: self.ready.module().description().schema_version,
            inputs: self.ready.managed.clone(),
            outputs: outputs.map(|outputs| without_sensitive(outputs, self.ready.module().description())),
            observed,
            secrets: self.run.fingerprints.of(self.ready),
            removal: self.removal(),
            converged: true,
        }
    }

    /// Returns what a later run needs to delete the object.
    fn removal(&self) -> Removal {
        let is_created = match self.report.action {
            Action::Create => true,
            Action::Delete => false,
            _ if self.is_adopted => false,
            _ => match self.recorded() {
                Some(recorded) => recorded.removal.is_created && self.names_object_of(recorded),
                None => self.run.interrupted_creations.contains(self.ready.id()),
            },
        };
        let mut removal = Removal { is_created, created_parts: self.created_parts(is_created), ..Removal::default() };
        let earlier =
            self.recorded().filter(|recorded| self.names_object_of(recorded)).map(|recorded| &recorded.removal.created_paths);
        let exists = |path: &&Key| self.report.action == Action::Unchanged || self.run.node.path_exists(&path.0).unwrap_or(true);
        let new = self.created_paths.iter().cloned().map(Key);
        removal.created_paths = earlier.into_iter().flatten().filter(exists).cloned().chain(new).collect();
        self.add_account(&mut removal);
        if self.ready.removed() == Removed::Delete {
            removal.deletes = true;
            removal.requires = self.run.requirements.get(self.ready.id()).cloned().unwrap_or_default();
            removal.subscribers = self.run.subscriptions.subscribers(self.ready.id()).into_iter().collect();
        }
        removal
    }

    /// Returns true if the resource still manages the object of `recorded`, and not its absence.
    pub(super) fn names_object_of(&self, recorded: &Recorded) -> bool {
        let (desired, earlier) = (self.ready.desired.json(), self.desired_of(recorded));
        let mut names = self.ready.module().description().naming_attributes();
        let is_absent = desired.get("ensure").and_then(Json::as_str) == Some(ABSENT);
        !is_absent && names.all(|attribute| desired.get(&attribute.name) == earlier.json().get(&attribute.name))
    }

    /// Records a resource that needed no change, so that the next run can detect drift.
    pub(super) fn keep_unchanged(&mut self, reading: Reading) -> Result<(), JournalError> {
        if self.run.mode == RunMode::Noop || self.ready.is_removal() {
            return Ok(());
        }
        let outputs = reading.outputs.or_else(|| self.recorded().and_then(|recorded| recorded.outputs.clone()));
        let record = self.record(outputs, reading.observed);
        if self.recorded() == Some(&record) {
            return Ok(());
        }
        self.new_record = Some(record.clone());
        self.run.journal().keep(&self.run.owner, self.ready.id(), record)
    }

    pub(super) fn recorded(&self) -> Option<&Recorded> {
        self.run.recorded.get(self.ready.id())
    }

    /// Returns the recorded desired state without the part of the provider.
    pub(super) fn desired_of(&self, recorded: &Recorded) -> CanonicalJson {
        if !self.ready.module().description().has_providers {
            return recorded.inputs.clone();
        }
        let desired =
            DesiredState::read(recorded.inputs.json(), true).ok().and_then(|managed| canonical_json(&managed.desired).ok());
        // Another version may have recorded the desired state alone, without a provider.
        desired.unwrap_or_else(|| recorded.inputs.clone())
    }

    pub(super) fn prior(&self) -> Option<Prior> {
        let version = self.ready.module().description().schema_version;
        self.recorded().filter(|recorded| recorded.schema_version == version).map(|recorded| self.prior_of(recorded))
    }

    pub(super) fn prior_of(&self, recorded: &Recorded) -> Prior {
        Prior { inputs: self.desired_of(recorded), outputs: recorded.outputs.clone(), observed: recorded.observed.clone() }
    }
}

/// Removes the sensitive outputs, which must not be recorded.
fn without_sensitive(mut outputs: Json, description: &Description) -> Json {
    if let Some(members) = outputs.as_object_mut() {
        members.retain(|name, _| !description.output(name).is_some_and(|output| output.sensitive));
    }
    outputs
}
