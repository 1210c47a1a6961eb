//! Reads and writes the recorded state of a resource.

use std::sync::PoisonError;

use host_access::PATH;
use runtime_engine::declaration::comparison::StateComparison;
use runtime_engine::on_large_stack;
use runtime_engine::{InSyncReading, PriorState, canonical_json};
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Removed;
use runtime_model::description::{ABSENT, Description};
use runtime_model::desired_state::DesiredState;
use runtime_model::key::Key;
use runtime_model::project::ProjectId;
use runtime_model::report::{Action, RunMode};
use runtime_state::journal::{JournalError, Removal, ResourceRecord};
use serde_json::Value as Json;

use super::ResourceTurn;
use super::decide::{Provenance, counts_as_created};
use crate::ending::Ending;
use crate::removals::history::own_claim;

impl ResourceTurn<'_> {
    /// Returns the record of an object that this turn has not changed.
    pub(super) fn record(
        &self,
        outputs: Option<Json>,
        observed: Option<CanonicalJson>,
    ) -> ResourceRecord {
        self.record_after(&Ending::Unchanged, outputs, observed)
    }

    pub(super) fn record_after(
        &self,
        ending: &Ending,
        outputs: Option<Json>,
        observed: Option<CanonicalJson>,
    ) -> ResourceRecord {
        // The server may have answered the creation with the old object, and its old password.
        let secrets = match self.recorded() {
            Some(recorded) if self.has_found_again(outputs.as_ref()) => recorded.secrets.clone(),
            _ => self.run.fingerprints.of(self.resolved),
        };

        ResourceRecord {
            component: self.resolved.module().digest(),
            schema_version: self.resolved.module().description().schema_version,
            inputs: self.resolved.desired_with_provider.clone(),
            outputs: outputs.map(|outputs| {
                let outputs = self.run.without_printed_secrets(self.resolved.module(), outputs);
                without_sensitive_outputs(outputs, self.resolved.module().description())
            }),
            observed,
            secrets,
            removal: self.removal(ending),
            converged: true,
        }
    }

    /// Warns if the last run has applied an attribute in plain text that is now sensitive.
    /// It compares no values, because the warning would then confirm a guess of the secret.
    pub(super) fn warn_of_late_secret(&mut self) {
        let present = &self.resolved.desired_with_provider;
        let Some(last) = self.recorded().map(|record| &record.inputs) else { return };
        if self.resolved.secrets.is_empty() || last == present {
            return;
        }
        let has_provider = self.resolved.provider.is_some();
        let states = [last, present].map(|state| DesiredState::read(state.json(), has_provider));
        let [Ok(last), Ok(present)] = states else { return };
        for (name, plain) in present.newly_sensitive(&last) {
            let mut exposed =
                self.run.exposed_digests.lock().unwrap_or_else(PoisonError::into_inner);
            exposed.extend(
                digests_in(&plain.to_string()).map(|digest| (self.resolved.id().clone(), digest)),
            );
            self.warn(format!("`{name}` was not sensitive in the last run, so earlier reports and the state of the node may show its value; if that value had a secret, change the secret"));
        }
    }

    /// Returns what a later run needs to delete the object.
    fn removal(&self, ending: &Ending) -> Removal {
        let was_created = |recorded: &ResourceRecord| {
            recorded.removal.is_created && self.names_object_of(recorded)
        };
        let provenance = Provenance {
            adopts: self.resolved.resource().adopts && !self.is_absent(),
            has_run_command: *ending == Ending::Changed && self.is_command(),
            is_other_object: self.is_adopted,
            was_created: self.recorded().map(was_created),
            // Somebody else may have made it since. That loses nothing only where a deletion
            // compares the whole object.
            follows_killed_creation: self.row.interrupted_creation.is_some()
                && !self.has_object_rules()
                && self.resolved.module().is_builtin(),
        };
        let action = if self.has_found_again(self.outputs.as_ref()) {
            Action::Update
        } else {
            self.report.action
        };
        let is_created = counts_as_created(action, provenance);

        let mut removal = Removal {
            is_created,
            api_object: crate::api_objects::object_of(self.resolved).map(Box::new),
            project: self.project(),
            created_parts: self.created_parts(is_created),
            access: self.resolved.access().cloned().map(Box::new),
            command_effect: self.resolved.semantics().command_effect.clone(),
            ..Removal::default()
        };

        let earlier = self
            .recorded()
            .filter(|recorded| self.names_object_of(recorded))
            .map(|recorded| &recorded.removal.created_paths);
        let exists = |path: &&Key| {
            self.report.action == Action::Unchanged
                || self.run.node.path_exists(&path.0).unwrap_or(true)
        };
        let new = self.created.paths.iter().cloned().map(Key);
        removal.created_paths = earlier
            .into_iter()
            .flatten()
            .chain(self.inherited_paths())
            .filter(exists)
            .cloned()
            .chain(new)
            .collect();
        removal.former_addresses = self
            .recorded()
            .map(|recorded| recorded.removal.former_addresses.clone())
            .unwrap_or_default();

        self.complete_user_record(&mut removal);

        // Otherwise a key that somebody has added for one night would outlive the hotfix.
        let is_of_hotfix = self.run.project.is_hotfix
            && (self.report.action != Action::Unchanged && !self.report.drift
                || self.recorded().is_some_and(|recorded| recorded.removal.deletes));
        if self.resolved.removed() == Removed::Delete || is_of_hotfix {
            removal.deletes = true;
            removal.overrides_keep = self.resolved.catalog().orders_keep || is_of_hotfix;
            if removal.api_object.is_some() {
                removal.skipped_roles.clone_from(&self.resolved.catalog().skipped_roles);
            }
            removal.has_own_configuration = self.resolved.resource().has_own_configuration;
            removal.requires = self
                .row
                .prerequisites
                .iter()
                .filter(|index| !self.row.chosen_prerequisites.contains(index))
                .map(|index| self.resolved.catalog().resources[*index].id.clone())
                .collect();
            removal.subscribers =
                self.run.subscriptions.subscribers(self.resolved.id()).into_iter().collect();
        }

        // Each later run must notice the credentials of another account.
        let is_for_api = self.resolved.admitted().is_for_api();
        removal.has_adopt = is_for_api && self.resolved.resource().adopts;
        if removal.deletes || is_for_api {
            let slots = self.resolved.secrets.iter();
            removal.secret_origins = slots
                .filter_map(|slot| {
                    Some((slot.clone(), self.run.fingerprints.origin(slot, is_for_api)?))
                })
                .collect();
        }

        removal
    }

    /// Returns the project that may delete the object after this run.
    fn project(&self) -> Option<ProjectId> {
        let project = &self.run.project;
        let Some(recorded) = self.recorded() else { return project.of_new_object() };

        let is_edited = recorded.inputs != self.resolved.desired_with_provider;
        if is_edited && !self.names_object_of(recorded) {
            return project.of_new_object();
        }
        project.of_known_object(recorded.removal.project, is_edited)
    }

    /// Returns true if the resource still manages the object of `recorded`, and not its absence.
    pub(super) fn names_object_of(&self, recorded: &ResourceRecord) -> bool {
        let last = self.recorded_desired_state(recorded);
        if last == self.resolved.desired && !self.is_command() {
            return !self.is_absent();
        }

        let last = last.json();
        let desired = self.resolved.desired.json();
        last["ensure"] != ABSENT
            && desired["ensure"] != ABSENT
            && self.has_same_object(recorded, &last, &desired)
    }

    /// Returns true if the resource names the object that had the state `last`.
    fn has_same_object(&self, recorded: &ResourceRecord, last: &Json, desired: &Json) -> bool {
        if self.is_command() {
            let effects =
                [&recorded.removal.command_effect, &self.resolved.semantics().command_effect];
            let [last, new] = effects.map(|effect| effect.as_ref().map(|effect| &effect.id));
            last == new
        } else {
            self.has_recorded_id()
                || StateComparison(self.resolved.module()).has_same_name(last, desired)
                || self.has_same_claim(last)
        }
    }

    /// Returns true if `last` has claimed the same whole object. Other identity attributes, such as the parameters in a file,
    /// may have changed.
    fn has_same_claim(&self, last: &Json) -> bool {
        let module = self.resolved.module();
        let id = self.resolved.id();
        let object = own_claim(id, &self.resolved.resource().claims).filter(|claim| {
            (claim.domain == PATH || claim.is_in_own_domain()) && claim.qualifier.is_empty()
        });
        module.is_builtin()
            && object.is_some()
            && on_large_stack(|| module.validate(last))
                .is_ok_and(|last| own_claim(id, &last.footprint.claims) == object)
    }

    /// Returns the paths that runs have created for earlier objects of this resource, and that hold its present object.
    fn inherited_paths(&self) -> impl Iterator<Item = &Key> {
        let moves = !self.run.removed_paths.is_empty() && self.report.action != Action::Unchanged;
        let of_old_objects = if moves { self.row.paths_of_old_objects.as_slice() } else { &[] };
        let holds_object = |path: &&Key| {
            self.resolved.claims().any(|claim| {
                claim.key.0.strip_prefix(path.0.as_slice()).is_some_and(|rest| {
                    rest.starts_with(b"/") || (rest.is_empty() && claim.is_on_part_of_file())
                })
            })
        };
        self.recorded()
            .into_iter()
            .flat_map(|record| &record.removal.created_paths)
            .chain(of_old_objects)
            .filter(holds_object)
    }

    /// Returns true if the resource has no object but the effect of a command.
    pub(super) fn is_command(&self) -> bool {
        self.resolved.resource().any_program_effect("run").is_some()
            && self.resolved.claims().next().is_none()
    }

    pub(super) fn is_absent(&self) -> bool {
        let desired = &self.resolved.desired;
        // Every resource asks this in every run, and the search is cheaper than parsing.
        desired.text().contains(ABSENT) && desired.json()["ensure"] == ABSENT
    }

    /// Records a resource that needed no change, so that the next run can detect drift.
    pub(super) fn record_unchanged(&mut self, reading: InSyncReading) -> Result<(), JournalError> {
        // With the id of a stranger's object on record, later runs would change and delete that object.
        if self.run.mode == RunMode::Noop || self.is_displaced() {
            return Ok(());
        }
        if self.is_absent() {
            self.list_as_deleted()?;
        }
        if self.resolved.is_removal() {
            return Ok(());
        }

        let outputs = reading
            .outputs
            .or_else(|| self.recorded().and_then(|recorded| recorded.outputs.clone()));
        let record = self.record(outputs, reading.observed);
        if !self.is_absent() {
            self.list_after_success(&record.removal)?;
        }
        if self.recorded() == Some(&record) {
            return Ok(());
        }
        self.new_record = Some(record.clone());
        self.run.journal().keep(&self.run.owner, self.resolved.id(), record)
    }

    pub(super) fn recorded(&self) -> Option<&ResourceRecord> {
        self.recorded.as_deref()
    }

    /// Returns the recorded desired state without the part of the provider.
    pub(super) fn recorded_desired_state(&self, recorded: &ResourceRecord) -> CanonicalJson {
        if !self.resolved.module().description().has_providers {
            return recorded.inputs.clone();
        }
        let desired = DesiredState::read(recorded.inputs.json(), true)
            .ok()
            .and_then(|desired_state| canonical_json(&desired_state.desired).ok());
        // Another version may have recorded the desired state alone, without a provider.
        desired.unwrap_or_else(|| recorded.inputs.clone())
    }

    pub(super) fn prior(&self) -> Option<PriorState> {
        let version = self.resolved.module().description().schema_version;
        let is_of_object = self.replaced.is_none() && self.adopted_id.is_none();
        self.recorded()
            .filter(|recorded| is_of_object && recorded.schema_version == version)
            .map(|recorded| self.prior_of(recorded))
    }

    pub(super) fn prior_of(&self, recorded: &ResourceRecord) -> PriorState {
        PriorState {
            inputs: self.recorded_desired_state(recorded),
            outputs: recorded.outputs.clone(),
            observed: recorded.observed.clone(),
        }
    }
}

/// Returns the hexadecimal digits of each SHA-256 digest in a text.
fn digests_in(text: &str) -> impl Iterator<Item = String> {
    let words = text.split(|character: char| !character.is_ascii_hexdigit());
    words.filter(|word| word.len() == 64).map(str::to_owned)
}

/// Removes the sensitive outputs, which must not be recorded.
fn without_sensitive_outputs(mut outputs: Json, description: &Description) -> Json {
    if let Some(members) = outputs.as_object_mut() {
        members.retain(|name, _| !description.output(name).is_some_and(|output| output.sensitive));
    }
    outputs
}
