//! Distinguishes the recorded object from another one with its name, for types with stable ids.

use std::borrow::Cow;
use std::time::Instant;

use runtime_engine::declaration::comparison::StateComparison;
use runtime_engine::declaration::deletion::with_credentials;
use runtime_engine::{
    Attempt, AttemptError, CheckResult, Fault, GuestCallError, InSyncReading, LifecycleContext,
    PriorState, canonical_json,
};
use runtime_model::canonical::CanonicalJson;
use runtime_model::description::{Attribute, CONFIGURATION_BLOCK, Selectors};
use runtime_model::desired_state::DesiredState;
use runtime_model::report::{Action, ReportedPhase, RunMode};
use runtime_state::journal::{JournalError, ResourceRecord};
use serde_json::Value as Json;

use super::ResourceTurn;
use crate::apply::verdict;
use crate::apply::verdict::{AttemptActivity, FailureVerdict};
use crate::resolve::{ResolvedResource, is_configuration_slot, with_own_slots};

/// The object that a record describes, as it is now.
pub(super) enum RecordedObject {
    /// There is no record, or the type has no stable ids.
    Unknown,
    /// It no longer exists.
    Gone,
    /// It exists, with these outputs.
    Same(Json),
    /// Another object has its name.
    Other,
}

/// Hint for an object that a run may not change, because none has created it.
pub(super) const ADOPT_HINT: &str =
    "delete or rename that object by hand, or let runs manage it with `meta { adopt = true }`";

/// Reason for leaving an object alone that is not the recorded one.
pub(super) fn other_object_reason(selectors: &Selectors) -> String {
    let proof =
        selectors.stable_id.as_ref().map(|id| format!(": its `{id}` is not the recorded one"));
    format!("another object has the same name{}", proof.unwrap_or_default())
}

/// Returns true if the record is of another place, such as another server.
/// The record then says nothing about the object of today, and the secrets of today must not reach the old server.
pub(super) fn is_at_other_place(resolved: &ResolvedResource, recorded: &ResourceRecord) -> bool {
    let description = resolved.module().description();
    let is_other =
        |last: DesiredState| description.has_other_place(&last.desired, &resolved.desired.json());
    description.block(CONFIGURATION_BLOCK).is_some()
        && DesiredState::read(recorded.inputs.json(), description.has_providers).is_ok_and(is_other)
}

impl ResourceTurn<'_> {
    pub(super) fn selectors(&self) -> &Selectors {
        &self.resolved.module().description().selectors
    }

    /// Finds out if the recorded object still exists.
    pub(super) async fn recorded_object(
        &self,
        attempt: &mut Attempt,
    ) -> Result<RecordedObject, FailureVerdict> {
        if self.recorded_id().is_none() {
            return Ok(RecordedObject::Unknown);
        }
        let Some(prior) = self.prior() else {
            return Ok(RecordedObject::Unknown);
        };
        if self.would_misdirect_credentials() {
            return Ok(RecordedObject::Unknown);
        }

        let prior = PriorState {
            inputs: self.with_current_credentials(prior.inputs),
            observed: None,
            outputs: prior.outputs,
        };
        let read = if prior.inputs == self.resolved.desired || self.resolved.is_removal() {
            attempt.read(&prior).await
        } else {
            self.read_recorded(&prior).await
        };

        Ok(
            match read.map_err(|error| {
                verdict::of_error(
                    self.module(),
                    ReportedPhase::Check,
                    error,
                    &AttemptActivity::default(),
                )
            })? {
                Some(observed) if self.stable_id_in(&observed) == self.recorded_id() => {
                    RecordedObject::Same(observed)
                }
                Some(_) => RecordedObject::Other,
                None => RecordedObject::Gone,
            },
        )
    }

    /// Reads the recorded object with the effects that it had. Its resource may name another one
    /// now.
    async fn read_recorded(&self, prior: &PriorState) -> Result<Option<Json>, AttemptError> {
        let removal = self.recorded().and_then(|recorded| self.resolved.removal(recorded).ok());
        let resolved = removal.as_ref().unwrap_or(self.resolved);
        ResourceTurn::new(self.run, resolved, self.started).attempt().await?.read(prior).await
    }

    /// Returns the stable id of the object that a check has found.
    pub(super) fn id_found_by(&self, result: &Result<CheckResult, AttemptError>) -> Option<String> {
        match result {
            Ok(CheckResult::InSync(reading)) => {
                self.stable_id_in(reading.outputs.as_ref()?).map(str::to_owned)
            }
            Ok(CheckResult::NeedsApply(needed)) => needed.stable_id.clone(),
            _ => None,
        }
    }

    /// Returns true if a check has found another object than the recorded one under its name. A
    /// type that looks objects up by their id shows that only in the check.
    pub(super) fn finds_other_object(
        &self,
        object: &RecordedObject,
        result: &Result<CheckResult, AttemptError>,
    ) -> bool {
        let finds_object = match result {
            Ok(CheckResult::InSync(reading)) => reading.outputs.is_some(),
            Ok(CheckResult::NeedsApply(needed)) => needed.action != Action::Create,
            _ => false,
        };
        let expected = self.adopted_id.as_deref().or(self.recorded_id());
        let has_other_id = self
            .id_found_by(result)
            .zip(expected)
            .is_some_and(|(found, expected)| found != expected);
        let is_other = has_other_id
            || (finds_object && matches!(object, RecordedObject::Gone | RecordedObject::Other));
        is_other && (self.resolved.is_removal() || self.has_recorded_name())
    }

    /// Returns true if the first check of a deletion and the reading that has decided on it disagree about the
    /// existence of an object of an API. The run would delete the object without a comparison, or forget it.
    pub(super) fn contradicts_decision(
        &mut self,
        result: &Result<CheckResult, AttemptError>,
    ) -> bool {
        let is_found = match result {
            Ok(CheckResult::NeedsApply(_)) => true,
            Ok(CheckResult::InSync(_)) => false,
            _ => return false,
        };
        self.was_found.take() == Some(!is_found) && self.is_of_api()
    }

    pub(super) fn is_of_api(&self) -> bool {
        let module = self.resolved.admitted();
        module.is_for_api() || (self.selectors().stable_id.is_some() && !module.grant.builtin)
    }

    /// Returns true if a new check shows that a failed creation has left no object.
    pub(super) async fn is_still_missing(&mut self) -> bool {
        self.started = Instant::now();
        let Ok(mut attempt) = self.attempt().await else { return false };
        let result = attempt.check(&self.resolved.desired, &LifecycleContext::default()).await;
        matches!(result, Ok(CheckResult::NeedsApply(needed)) if needed.action == Action::Create)
    }

    /// Returns true if a foreign module has seen an object under the recorded name, and its check has then found none.
    /// A server whose answers lag does that.
    pub(super) fn has_lost_sight_of(
        &self,
        object: &RecordedObject,
        result: &Result<CheckResult, AttemptError>,
    ) -> bool {
        let is_missed = match (object, result) {
            (
                RecordedObject::Same(_) | RecordedObject::Other,
                Ok(CheckResult::NeedsApply(needed)),
            ) => {
                needed.action == Action::Create
                    && self.own_record().is_some_and(|recorded| !self.has_other_location(recorded))
                    && self.changes_replacing_input().is_ok_and(|changes| !changes)
            }
            (RecordedObject::Same(_), Ok(CheckResult::InSync(reading))) => {
                self.is_absent()
                    && reading.outputs.is_none()
                    && (self.resolved.is_removal() || self.has_recorded_identity())
            }
            _ => false,
        };
        is_missed && !self.resolved.admitted().grant.builtin
    }

    /// Returns true if the declaration has the place and all identity attributes of the record, whatever its `ensure` is.
    pub(super) fn has_recorded_identity(&self) -> bool {
        let Some(recorded) = self.recorded() else { return false };
        let last = self.recorded_desired_state(recorded).json();
        let desired = self.resolved.desired.json();
        let mut naming = self.resolved.module().description().naming_attributes();
        !self.has_other_location(recorded)
            && naming.all(|Attribute { name, .. }| last[name] == desired[name])
    }

    /// Returns true if the attribute that names the object is as recorded. Others, such as the path
    /// of a certificate's key, may change without another object.
    pub(super) fn has_recorded_name(&self) -> bool {
        let Some(recorded) = self.recorded() else { return false };
        let recorded = self.recorded_desired_state(recorded).json();
        let desired = self.resolved.desired.json();
        let first = self
            .resolved
            .module()
            .description()
            .naming_attributes()
            .next()
            .map(|attribute| &attribute.name);
        first.is_none_or(|name| recorded[name] == desired[name])
            || StateComparison(self.resolved.module()).has_same_name(&recorded, &desired)
    }

    pub(super) fn stable_id_in<'o>(&self, outputs: &'o Json) -> Option<&'o str> {
        outputs[self.selectors().stable_id.as_ref()?].as_str()
    }

    pub(super) fn recorded_id(&self) -> Option<&str> {
        self.stable_id_in(self.recorded()?.outputs.as_ref()?)
    }

    pub(super) fn has_object_rules(&self) -> bool {
        *self.selectors() != Selectors::default()
    }

    /// Records the object of a creation during which a run was killed. Somebody else may have made
    /// it since, so it does not count as created.
    pub(super) async fn recover_record(&mut self) -> Result<(), JournalError> {
        let version = self.resolved.module().description().schema_version;
        let is_open = self.has_object_rules()
            && !self.is_replacement
            // A removal would take the new record for that of a created object, and delete a stranger's.
            && (!self.is_undeclared() || self.resolved.admitted().grant.builtin)
            && !self.recorded().is_some_and(|recorded| recorded.converged);
        let intended =
            self.row.interrupted_creation.as_ref().filter(|creation| {
                is_open && creation.is_lost && creation.schema_version == version
            });
        let Some(intended) = intended else { return Ok(()) };
        self.record_if_intended(intended.desired.clone(), false).await
    }

    /// Records the object of a creation that has not ended well, if there is one exactly as
    /// `intended`. Any other may be somebody else's.
    pub(super) async fn record_if_intended(
        &mut self,
        intended: CanonicalJson,
        is_created: bool,
    ) -> Result<(), JournalError> {
        // Anybody can create such an object at a server. With its id on record, later runs would change it.
        let is_for_api = self.resolved.admitted().is_for_api();
        if is_for_api && (self.selectors().stable_id.is_some() || self.is_listed_with_other_login())
        {
            return Ok(());
        }

        let mut record = ResourceRecord { inputs: intended, ..self.record(None, None) };
        match self.check_intended(&record).await {
            Some(InSyncReading { outputs, observed, .. })
                if outputs
                    .as_ref()
                    .and_then(|outputs| self.stable_id_in(outputs))
                    .is_none_or(|id| Some(id) != self.recorded_id()) =>
            {
                record = ResourceRecord { inputs: record.inputs, ..self.record(outputs, observed) };
                record.converged = !is_for_api;
                if record.inputs != self.resolved.desired_with_provider {
                    record.removal.api_object = None;
                }
                record.removal.is_created = is_created || self.resolved.resource().adopts;
                self.warn(if is_created {
                    "the object counts as created, since it is as the failed creation intended it"
                } else {
                    "a failed or killed run may have created the object, or somebody else; \
                     no removal or replacement deletes it without `meta { adopt = true }`"
                });
                if self.run.mode == RunMode::Apply {
                    self.run.journal().keep(&self.run.owner, self.resolved.id(), record.clone())?;
                }
                self.recorded = Some(Cow::Owned(record));
            }
            // The recorded object was gone before that creation, and no id tells it from another.
            None if self.selectors().stable_id.is_none() => self.recorded = None,
            _ => {}
        }

        Ok(())
    }

    /// Returns the object that matches the state of `intended`, if there is one.
    async fn check_intended(&self, intended: &ResourceRecord) -> Option<InSyncReading> {
        // No record says which credentials that server has had.
        let has_credentials = self.resolved.secrets.iter().any(is_configuration_slot);
        if is_at_other_place(self.resolved, intended)
            || (has_credentials && self.has_other_location(intended))
        {
            return None;
        }

        let removal = if intended.inputs != self.resolved.desired_with_provider {
            self.resolved.removal(intended).ok()
        } else {
            None
        };
        let mut attempt =
            ResourceTurn::new(self.run, removal.as_ref().unwrap_or(self.resolved), self.started)
                .attempt()
                .await
                .ok()?;
        // Whoever has created the object has chosen its secrets.
        attempt.host().has_new_secrets = true;
        let desired = self.with_current_credentials(self.recorded_desired_state(intended));
        match attempt.check(&desired, &self.check_context()).await {
            Ok(CheckResult::InSync(reading)) => Some(reading),
            _ => None,
        }
    }

    /// Returns true if the recorded object is on another server, which has never seen the current
    /// credentials.
    pub(super) fn would_misdirect_credentials(&self) -> bool {
        let Some(recorded) = self.recorded() else {
            return false;
        };
        if !self.resolved.secrets.iter().any(is_configuration_slot) {
            return false;
        }
        self.has_other_location(recorded)
            && recorded.used_secrets() != self.run.fingerprints.of(self.resolved).as_deref()
    }

    /// Returns true if the block `configuration` of a record names another place than that of today.
    pub(super) fn has_other_location(&self, recorded: &ResourceRecord) -> bool {
        let last = self.recorded_desired_state(recorded).json();
        let desired = self.resolved.desired.json();
        let description = self.resolved.module().description();
        let mut locating = description
            .attributes_of(Some(CONFIGURATION_BLOCK))
            .iter()
            .map(|attribute| &attribute.name)
            .filter(|name| description.is_location_attribute(name));
        locating.any(|name| last[CONFIGURATION_BLOCK][name] != desired[CONFIGURATION_BLOCK][name])
    }

    /// Returns a recorded state with the secrets that this resource can use.
    pub(super) fn with_current_credentials(&self, recorded: CanonicalJson) -> CanonicalJson {
        let desired = self.resolved.desired.json();
        let description = self.resolved.module().description();
        let state = with_credentials(recorded.json(), &desired[CONFIGURATION_BLOCK], description);

        canonical_json(&state).map_or(recorded, |state| with_own_slots(state, self.resolved.id()))
    }

    /// Returns the record, if it describes the object that the resource names now.
    pub(super) fn own_record(&self) -> Option<&ResourceRecord> {
        self.recorded().filter(|recorded| !self.is_adopted && self.names_object_of(recorded))
    }

    /// Returns true if a run may replace the object that the check has found.
    pub(super) fn owns_object(&self) -> bool {
        let is_created =
            !self.is_adopted && self.recorded().is_some_and(|recorded| recorded.removal.is_created);
        self.resolved.resource().adopts
            || (is_created && (self.has_recorded_name() || self.has_recorded_id()))
    }

    pub(super) fn has_recorded_id(&self) -> bool {
        self.found_id.is_some() && self.found_id.as_deref() == self.recorded_id()
    }

    /// Returns true if another object has taken the place of the recorded one.
    pub(super) fn is_displaced(&self) -> bool {
        // Whoever has made the object of a built-in type, such as a certificate, may also renew it.
        let may_be_renewed = self.resolved.admitted().grant.builtin
            && !self.recorded().is_some_and(|recorded| recorded.removal.is_created);
        self.is_adopted && !self.resolved.resource().adopts && !may_be_renewed
    }

    /// Says early that an object in its desired state will not be replaced, such as a certificate
    /// that expires.
    pub(super) fn warn_of_foreign_object(&mut self) {
        if self.is_adopted {
            self.warn("another object has taken the place of the recorded one; it has the declared attributes, as far as they can be read");
        }

        if self.is_displaced() {
            self.warn(format!("no run changes or deletes that object; {ADOPT_HINT}"));
        } else if self.found_id.is_some()
            && !self.owns_object()
            && !self.resolved.resource().forbids_replacement
        {
            let choice = "set `adopt = true` or `replace = false` in its `meta` block";
            self.warn(format!(
                "no run of this node created the object, so none replaces or renews it; {choice}"
            ));
        }
    }

    /// Fails if an update has changed the stable id of the object.
    pub(super) fn check_id(&self, outputs: Option<&Json>) -> Result<(), GuestCallError> {
        let recorded = if self.own_record().is_some() { self.recorded_id() } else { None };
        let before = if self.report.action == Action::Update {
            self.found_id.as_deref().or(recorded)
        } else {
            None
        };
        if before.is_none() || before == outputs.and_then(|outputs| self.stable_id_in(outputs)) {
            return Ok(());
        }

        let message = format!(
            "an update must not change the stable id `{}`",
            self.selectors().stable_id.as_deref().unwrap_or_default()
        );
        Err(GuestCallError {
            module: self.module().to_owned(),
            function: "work.apply",
            fault: Fault::ContractViolation { message },
        })
    }

    /// Returns true if a creation has ended with the recorded id. The server may have hidden the object for a moment.
    pub(super) fn has_found_again(&self, outputs: Option<&Json>) -> bool {
        let id = outputs.and_then(|outputs| self.stable_id_in(outputs));
        self.report.action == Action::Create
            && !self.is_replacement
            && id.is_some()
            && id == self.recorded_id()
    }

    /// Returns the outputs that stay the same although the resource would change.
    pub(super) fn lasting_outputs(&self) -> Option<Json> {
        let recorded_id = if self.own_record().is_some() { self.recorded_id() } else { None };
        let id = self.found_id.as_deref().or(recorded_id)?;
        if !matches!(self.report.action, Action::Update | Action::Unchanged) {
            return None;
        }
        Some(serde_json::json!({ self.selectors().stable_id.as_ref()?: id }))
    }
}
