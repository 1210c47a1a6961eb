//! Replaces an object that cannot be changed in place: deletes it, then creates it again.
//!
//! Both halves are changes of their own, each with its intent. A run that is killed between them
//! leaves a record without an object, so the next one creates it.

use serde_json::Value as Json;

use super::{Next, Turn};
use crate::engine::{
    Attempt, AttemptError, CallError, CheckResult, DefinitionError, Fault, GuestChange, Module, Prior, on_large_stack,
};
use crate::model::catalog::Claim;
use crate::model::description::{CONFIGURATION, Selectors};
use crate::model::report::{Action, Change, Outcome, Phase, RunMode};
use crate::node::apply::verdict::{self, Seen, Verdict};
use crate::node::journal::{JournalError, Recorded};

/// The object that has the name of the recorded one.
pub(super) enum RecordedObject {
    /// There is no record, or the type has no stable ids.
    Unknown,
    /// The recorded object no longer exists.
    Gone,
    /// The recorded object, with its current outputs.
    Same(Json),
    /// Another object. It may stay as it is, but no run can change it.
    Other(Verdict),
}

/// Reason of a change that replaces the object.
const REPLACES: &str = "cannot be changed in place";

/// Reason for keeping an object that must be replaced.
const NOT_CREATED: &str = "no run of this node created it";

impl Turn<'_> {
    /// Finds out if the recorded object still exists.
    ///
    /// # Errors
    /// If the module cannot read it.
    pub(super) async fn recorded_object(&self, attempt: &mut Attempt) -> Result<RecordedObject, Verdict> {
        let Some(id) = &self.selectors().stable_id else { return Ok(RecordedObject::Unknown) };
        let Some(prior) = self.prior().filter(|prior| prior.outputs.is_some()) else { return Ok(RecordedObject::Unknown) };
        let read = if prior.inputs == self.ready.desired || self.ready.is_removal() {
            attempt.read(&prior).await
        } else {
            self.read_recorded(&prior).await
        };
        let observed = read.map_err(|error| verdict::of_error(self.module(), Phase::Check, error, &Seen::default()))?;
        let is_same = |observed: &Json| observed.get(id) == prior.outputs.as_ref().and_then(|outputs| outputs.get(id));
        match observed {
            Some(observed) if !self.may_have_created() && !is_same(&observed) => Ok(self.other_object()),
            observed => Ok(observed.map_or(RecordedObject::Gone, RecordedObject::Same)),
        }
    }

    /// Takes the result of the check into account. A type that looks objects up by their id finds another one only by its name.
    pub(super) fn identified(&self, object: RecordedObject, result: &Result<CheckResult, AttemptError>) -> RecordedObject {
        let finds_object = match result {
            Ok(CheckResult::InSync(reading)) => reading.outputs.is_some(),
            Ok(CheckResult::NeedsApply(needed)) => needed.action != Action::Create,
            _ => false,
        };
        let has_same_name = self.ready.is_removal() || self.own_record().is_some();
        let is_other = matches!(object, RecordedObject::Gone) && finds_object && has_same_name && !self.may_have_created();
        if is_other { self.other_object() } else { object }
    }

    fn other_object(&self) -> RecordedObject {
        let id = self.selectors().stable_id.as_deref().unwrap_or_default();
        let message = format!("another object has the same name: its `{id}` is not the recorded one");
        let release = self.ready.claims().next().map(|claim| {
            let Claim { domain, key, .. } = claim;
            format!("; to manage it instead, run `runtime release {} {domain}:{key}`", self.run.owner)
        });
        let hint = Some(format!("rename or delete that object{}", release.unwrap_or_default()));
        RecordedObject::Other(verdict::refused(self.module(), Phase::Check, message, hint, &Seen::default()))
    }

    /// Returns true if an interrupted or failed run may have created an object that is not on record.
    fn may_have_created(&self) -> bool {
        let is_recorded = self.recorded().is_some_and(|recorded| recorded.converged);
        !is_recorded && self.run.interrupted_creations.contains(self.ready.id())
    }

    /// Reads the recorded object with the effects that it had. Its resource may name another one now.
    async fn read_recorded(&self, prior: &Prior) -> Result<Option<Json>, AttemptError> {
        let removal = self.recorded().and_then(|recorded| self.ready.removal(recorded).ok());
        let ready = removal.as_ref().unwrap_or(self.ready);
        Turn::new(self.run, ready, self.started).attempt().await?.read(prior).await
    }

    /// Returns the changes for which the host must replace the object, after a check with this result.
    pub(super) fn replacing_changes(
        &self,
        object: &RecordedObject,
        result: &Result<CheckResult, AttemptError>,
    ) -> Result<Vec<Change>, DefinitionError> {
        let observed = match object {
            RecordedObject::Unknown | RecordedObject::Gone => None,
            RecordedObject::Same(outputs) => Some(outputs),
            RecordedObject::Other(_) => return Ok(Vec::new()),
        };
        let selectors = self.selectors();
        if !selectors.can_replace() || self.replaced.is_some() || self.ready.is_removal() {
            return Ok(Vec::new());
        }
        // The record of another object says nothing about this one.
        let prior = self.prior().filter(|_| self.own_record().is_some() && !self.may_have_created());
        let recorded = prior.as_ref().map(|prior| prior.inputs.json()).unwrap_or_default();
        let outputs = prior.and_then(|prior| prior.outputs).unwrap_or_default();
        let (comparison, desired) = (Comparison { module: self.ready.module(), selectors }, self.ready.desired.json());
        on_large_stack(|| match result {
            Ok(CheckResult::InSync(_)) => comparison.replacing(&recorded, &desired, (&outputs, observed), &[]),
            Ok(CheckResult::NeedsApply(needed)) => match needed.action {
                Action::Update => comparison.replacing(&recorded, &desired, (&outputs, observed), &needed.changes),
                // The recorded object is somewhere else, such as on another server.
                Action::Create if observed.is_some() => Ok(comparison.configured(&recorded, &desired)),
                _ => Ok(Vec::new()),
            },
            _ => Ok(Vec::new()),
        })
    }

    /// Returns the record, if it describes the object that the resource names now.
    fn own_record(&self) -> Option<&Recorded> {
        self.recorded().filter(|recorded| self.names_object_of(recorded))
    }

    /// Returns the verdict on a module that wants to replace an object which no run has created. Only
    /// types with stable ids know that.
    pub(super) fn replaces_foreign_object(&self, result: &Result<CheckResult, AttemptError>) -> Option<Verdict> {
        let Ok(CheckResult::NeedsApply(needed)) = result else { return None };
        // Other attributes, such as the path of a key, may change without another object.
        let name = self.ready.module().description().naming_attributes().next().map(|attribute| &*attribute.name);
        let is_named = |recorded: &&Recorded| {
            let recorded = self.desired_of(recorded).json();
            name.is_none_or(|name| recorded.get(name) == self.ready.desired.json().get(name))
        };
        let is_ours = self.recorded().filter(is_named).is_some_and(|recorded| recorded.removal.is_created);
        let is_foreign = !is_ours && !self.may_have_created();
        let replaces = needed.action == Action::Replace && self.selectors().stable_id.is_some() && is_foreign;
        replaces.then(|| self.cannot_replace(needed.changes.iter().map(|change| &change.attribute), NOT_CREATED))
    }

    fn cannot_replace<'c>(&self, attributes: impl Iterator<Item = &'c String>, why: &str) -> Verdict {
        let attributes: Vec<&str> = attributes.map(String::as_str).collect();
        let message = format!("the object must be replaced because of `{}`, but {why}", attributes.join("`, `"));
        let hint = Some("delete or rename the object by hand, and apply again".to_owned());
        verdict::refused(self.module(), Phase::Check, message, hint, &Seen::default())
    }

    fn selectors(&self) -> &Selectors {
        &self.ready.module().description().selectors
    }

    /// Deletes the object. The next check finds that it must be created.
    pub(super) async fn replace(&mut self, changes: Vec<Change>) -> Result<Next, JournalError> {
        (self.report.action, self.report.changes) = (Action::Replace, changes);
        if let Some(verdict) = self.not_approved() {
            self.fail(verdict);
            return Ok(Next::Over);
        }
        let recorded = self.own_record().filter(|recorded| recorded.removal.is_created);
        let removal = match recorded.map(|recorded| self.ready.removal(recorded)) {
            Some(Ok(removal)) => removal,
            other => {
                let why = other.and_then(Result::err).unwrap_or_else(|| NOT_CREATED.to_owned());
                self.fail(self.cannot_replace(self.report.changes.iter().map(|change| &change.attribute), &why));
                return Ok(Next::Over);
            }
        };
        if self.run.mode == RunMode::Noop {
            self.report.outcome = Outcome::WouldChange;
            self.would_refresh(false);
            return Ok(Next::Over);
        }
        let mut deletion = Turn { is_replacement: true, ..Turn::new(self.run, &removal, self.started) };
        Box::pin(deletion.go()).await?;
        let report = deletion.report;
        self.report.log.extend(report.log);
        if matches!(report.outcome, Outcome::Changed | Outcome::Unchanged) {
            self.replaced = Some(std::mem::take(&mut self.report.changes));
            return Ok(Next::CheckAgain);
        }
        (self.report.outcome, self.report.reason, self.report.failure) = (report.outcome, report.reason, report.failure);
        Ok(Next::Over)
    }

    /// Completes the report of a replacement.
    pub(super) fn note_replacement(&mut self) {
        let Some(changes) = self.replaced.take() else { return };
        (self.report.action, self.report.changes) = (Action::Replace, changes);
        match &mut self.report.failure {
            Some(failure) => failure.message += "; the old object is deleted, and the next run creates the new one",
            None if self.report.outcome == Outcome::Unchanged => self.report.outcome = Outcome::Changed,
            None => {}
        }
    }

    /// Fails if an update has changed the stable id of the object.
    pub(super) fn check_id(&self, outputs: Option<&Json>) -> Result<(), CallError> {
        let Some(id) = self.selectors().stable_id.as_ref().filter(|_| self.report.action == Action::Update) else {
            return Ok(());
        };
        let recorded = self.recorded().filter(|_| !self.may_have_created()).and_then(|recorded| recorded.outputs.as_ref());
        let before = recorded.and_then(|outputs| outputs.get(id));
        if before.is_none() || before == outputs.and_then(|outputs| outputs.get(id)) {
            return Ok(());
        }
        let message = format!("an update must not change the stable id `{id}`");
        Err(CallError { module: self.module().to_owned(), function: "work.apply", fault: Fault::Answer { message } })
    }

    /// Returns the outputs that stay the same although the resource would change.
    pub(super) fn lasting_outputs(&self) -> Option<Json> {
        let id = self.selectors().stable_id.as_ref()?;
        let recorded = self.recorded().filter(|_| matches!(self.report.action, Action::Update | Action::Unchanged))?;
        Some(serde_json::json!({ id: recorded.outputs.as_ref()?.get(id)? }))
    }
}

/// Compares values by the rules of a resource type.
struct Comparison<'m> {
    module: &'m Module,
    selectors: &'m Selectors,
}

impl Comparison<'_> {
    /// Returns the changes that replace the object, each attribute once.
    fn replacing(
        &self,
        recorded: &Json,
        desired: &Json,
        (outputs, observed): (&Json, Option<&Json>),
        needed: &[GuestChange],
    ) -> Result<Vec<Change>, DefinitionError> {
        let mut changes: Vec<Change> = Vec::new();
        for name in self.selectors.replace.iter().chain(&self.selectors.replace_when) {
            // Only a rule for drift replaces an object whose input is the same.
            if !recorded.is_null() && recorded.get(name) == desired.get(name) {
                continue;
            }
            let found = needed.iter().filter(|change| change.attribute == *name);
            let found = found.map(|change| (change.before.as_ref(), change.after.as_ref()));
            for (before, after) in found.chain([(recorded.get(name), desired.get(name))]) {
                // An attribute that is not set stays as it is.
                let (Some(before), Some(after)) = (before, after) else { continue };
                if changes.iter().all(|change| change.attribute != *name) && self.replaces(name, before, after)? {
                    changes.push(change(name.clone(), before, after));
                }
            }
        }
        changes.extend(self.configured(recorded, desired));
        for name in &self.selectors.drift {
            if let (Some(before), Some(after)) = (outputs.get(name), observed.and_then(|observed| observed.get(name)))
                && before != after
                && self.module.session("must-replace-on-drift")?.must_replace_on_drift(name, before, after)?
            {
                changes.push(change(name.clone(), before, after));
            }
        }
        Ok(changes)
    }

    /// Returns the changes in the block `configuration` that replace the object.
    fn configured(&self, recorded: &Json, desired: &Json) -> Vec<Change> {
        let [recorded, desired] = [recorded, desired].map(|state| state.get(CONFIGURATION).unwrap_or(&Json::Null));
        let values = |name: &String| Some((format!("{CONFIGURATION}.{name}"), recorded.get(name)?, desired.get(name)?));
        let changed = self.selectors.configuration.iter().filter_map(values).filter(|(_, before, after)| before != after);
        changed.map(|(name, before, after)| change(name, before, after)).collect()
    }

    fn replaces(&self, name: &String, before: &Json, after: &Json) -> Result<bool, DefinitionError> {
        if before == after {
            return Ok(false);
        }
        if self.selectors.equality.contains(name) && self.module.session("equal")?.equal(name, before, after)? {
            return Ok(false);
        }
        if self.selectors.replace_when.contains(name) {
            return self.module.session("must-replace")?.must_replace(name, before, after);
        }
        Ok(true)
    }
}

fn change(attribute: String, before: &Json, after: &Json) -> Change {
    Change { attribute, before: Some(before.clone()), after: Some(after.clone()), reason: REPLACES.to_owned(), diff: None }
}
