//! Replaces an object that cannot be changed in place: deletes it, then creates it again.
//!
//! Both halves are changes of their own, each with its intent. A run that is killed between them
//! leaves a record without an object, so the next one creates it.

use runtime_engine::declaration::comparison::StateComparison;
use runtime_engine::{Attempt, AttemptError, CheckResult, DefinitionError, RequiredChanges};
use runtime_model::canonical::CanonicalJson;
use runtime_model::catalog::Claim;
use runtime_model::description::ABSENT;
use runtime_model::report::{Action, Change, RunMode};
use runtime_state::journal::JournalError;

use super::decide::{self, Identity, Sighting, identify};
use super::identity::{ADOPT_HINT, RecordedObject, other_object_reason};
use super::{AfterCheck, ResourceTurn};
use crate::apply::verdict::FailureVerdict;
use crate::ending::Ending;
use crate::resolve::ResolvedResource;

/// The reason to replace an object.
pub(super) struct Replacement {
    changes: Vec<Change>,
    /// True if the recorded object gives way to one with another name, or in another place.
    is_relocation: bool,
    /// True if the run has seen the old object.
    is_seen: bool,
}

impl ResourceTurn<'_> {
    /// Returns the reason why the host must replace the object, after a check with this result.
    ///
    /// # Errors
    /// If the check has found an object that the resource may not change in this way.
    pub(super) fn needed_replacement(
        &mut self,
        object: RecordedObject,
        result: &Result<CheckResult, AttemptError>,
    ) -> Result<Option<Replacement>, FailureVerdict> {
        let needed = match result {
            Ok(CheckResult::InSync(_)) => None,
            Ok(CheckResult::NeedsApply(needed)) => Some(needed),
            _ => return Ok(None),
        };

        self.found_id = self.id_found_by(result);
        let action = needed.map_or(Action::Unchanged, |needed| needed.action);

        // An undo or a failed creation may have left our own object with an id that no record has.
        if matches!(object, RecordedObject::Other)
            && self.resolved.admitted().is_for_api()
            && self.recorded().is_some_and(|recorded| recorded.removal.deletes)
            && !self.has_recorded_identity()
        {
            let message =
                "the object under the old name has another id than the recorded one".to_owned();
            let hint = "if a run has created it, apply the old name once with `meta { adopt = true }`; \
                        otherwise give the resource up with `runtime disown`";
            return Err(self.refusal(message, hint));
        }

        let (relocating, is_same_claim) = self.relocating_changes(&object)?;
        let is_for_api = self.resolved.admitted().is_for_api();
        let is_found_after_deletion =
            self.replaced.is_some() && action != Action::Create && (needed.is_some() || is_for_api);
        let is_other = self.finds_other_object(&object, result) || is_found_after_deletion;

        // Neither the claim nor the id tells the objects of two places apart.
        let has_other_place =
            is_for_api && self.recorded().is_some_and(|last| self.has_other_location(last));
        let has_recorded_id = if has_other_place {
            Some(false)
        } else {
            self.found_id.is_some().then(|| self.has_recorded_id())
        };
        let sighting = Sighting {
            action: needed.map(|needed| needed.action),
            adopts: self.resolved.resource().adopts,
            is_absent: self.is_absent(),
            is_moved: !relocating.is_empty(),
            is_same_claim,
            has_recorded_id,
            is_other,
            has_replacing_edit: is_other && needed.is_none() && self.changes_replacing_input()?,
            has_saved_plan: self.run.approval.is_some(),
        };

        match identify(sighting) {
            Identity::Recorded => self.is_adopted = false,
            Identity::Other => self.is_adopted = true,
            Identity::Moved => {
                let is_seen = self.row.was_seen || matches!(object, RecordedObject::Same(_));
                return Ok(Some(Replacement { changes: relocating, is_relocation: true, is_seen }));
            }
            Identity::Missed => {
                let message = format!(
                    "the recorded object has another `{}`, so this declaration does not find it",
                    relocating[0].attribute
                );
                return Err(self.refusal(message, "delete it with its recorded values first"));
            }
            Identity::PlaceTaken => {
                let why = "another object is in the new place";
                return Err(self.replacement_refusal(&relocating, why, ADOPT_HINT));
            }
            Identity::Untouchable => {
                return Err(self.refusal(other_object_reason(self.selectors()), ADOPT_HINT));
            }
        }

        if let Some(needed) = needed
            && action == Action::Replace
        {
            let is_foreign = self.selectors().stable_id.is_some() && !self.owns_object();
            self.check_replacement(
                needed.changes.iter().map(|change| &change.attribute),
                is_foreign,
            )?;
        }

        if !self.follows_rules() || !matches!(action, Action::Unchanged | Action::Update) {
            return Ok(None);
        }

        let changes = self.changes_by_rules(&object, result, needed)?;
        Ok((!changes.is_empty()).then_some(Replacement {
            changes,
            is_relocation: false,
            is_seen: true,
        }))
    }

    /// Returns the changes for which the rules of the type replace the object in its place.
    fn changes_by_rules(
        &self,
        object: &RecordedObject,
        result: &Result<CheckResult, AttemptError>,
        needed: Option<&RequiredChanges>,
    ) -> Result<Vec<Change>, FailureVerdict> {
        // The record of another object says nothing about this one.
        let prior = if self.own_record().is_some() { self.prior() } else { None };

        let recorded = prior.as_ref().map(|prior| prior.inputs.json());
        let found = |name: &str| {
            needed?.changes.iter().find(|change| change.attribute == name)?.before.as_ref()
        };
        let comparison = StateComparison(self.resolved.module());
        let mut changes = comparison
            .replacing(recorded.as_ref(), &self.resolved.desired.json(), found)
            .map_err(|error| self.rule_failure(&error))?;

        let desired = self.resolved.desired.json();
        let observed = match result {
            Ok(CheckResult::InSync(reading)) => reading.observed.as_ref(),
            _ => needed.and_then(|needed| needed.observed.as_ref()),
        };
        let observed = observed.map(CanonicalJson::json).unwrap_or_default();
        changes.retain(|change| !comparison.is_as_declared(&change.attribute, &observed, &desired));

        if let (false, None, Some(recorded)) =
            (changes.is_empty(), &self.selectors().stable_id, &recorded)
        {
            let differences = comparison
                .replacing(None, recorded, found)
                .map_err(|error| self.rule_failure(&error))?;
            if !differences.is_empty() && !self.resolved.resource().adopts {
                return Err(self.replacement_refusal(
                    &changes,
                    &format!("its `{}` is not the recorded one", differences[0].attribute),
                    ADOPT_HINT,
                ));
            }
        }

        if let (Some(recorded), RecordedObject::Same(observed)) =
            (prior.and_then(|prior| prior.outputs), object)
        {
            changes.extend(
                comparison
                    .drifted(&recorded, observed)
                    .map_err(|error| self.rule_failure(&error))?,
            );
        }
        changes.retain(|change| !self.is_pending(change));

        if changes.is_empty() && recorded.is_some() {
            // The manifest asks for no replacement, but the object cannot get back to it in place.
            let impossible = comparison.replacing(None, &desired, found);
            let mut impossible = impossible.map_err(|error| self.rule_failure(&error))?;
            impossible.retain(|change| !self.is_pending(change));
            if !impossible.is_empty() {
                let hint = "declare the value that it has now, or delete it by hand";
                return Err(self.replacement_refusal(
                    &impossible,
                    "only since somebody has changed it",
                    hint,
                ));
            }
        }

        Ok(changes)
    }

    /// Returns true if a rule of the type may replace the object in this turn.
    fn follows_rules(&self) -> bool {
        self.selectors().can_replace() && self.replaced.is_none() && !self.is_absent()
    }

    /// Returns true if the manifest has changed an input that replaces the recorded object.
    pub(super) fn changes_replacing_input(&self) -> Result<bool, FailureVerdict> {
        let Some(prior) = self.prior() else { return Ok(false) };
        if !self.follows_rules() {
            return Ok(false);
        }
        let changes = StateComparison(self.resolved.module()).replacing(
            Some(&prior.inputs.json()),
            &self.resolved.desired.json(),
            |_| None,
        );
        Ok(changes
            .map_err(|error| self.rule_failure(&error))?
            .iter()
            .any(|change| !self.is_pending(change)))
    }

    /// Returns the changes that replace the recorded object by one with another name, or in another
    /// place. There are none if it is gone, or if somebody else declares it now. Also returns true
    /// if both objects have the same claims.
    fn relocating_changes(
        &mut self,
        object: &RecordedObject,
    ) -> Result<(Vec<Change>, bool), FailureVerdict> {
        let may_exist = self.selectors().can_replace()
            && matches!(object, RecordedObject::Unknown | RecordedObject::Same(_));
        let last = may_exist
            .then(|| self.prior())
            .flatten()
            .map(|prior| prior.inputs.json())
            .filter(|last| last["ensure"] != ABSENT);
        let Some(last) = last else { return Ok((Vec::new(), false)) };

        let mut changes = StateComparison(self.resolved.module())
            .relocating(&last, &self.resolved.desired.json())
            .map_err(|error| self.rule_failure(&error))?;
        changes.retain(|change| !self.is_pending(change));

        let removal = if changes.is_empty() {
            None
        } else {
            self.recorded().and_then(|recorded| self.resolved.removal(recorded).ok())
        };
        let left: Vec<&Claim> = removal
            .iter()
            .flat_map(ResolvedResource::claims)
            .filter(|claim| !self.resolved.claims().any(|own| own.overlaps(claim)))
            .collect();
        let is_used = |claim: &&Claim| {
            self.declared_by_others()
                .chain(&self.run.claims_of_others)
                .any(|other| other.overlaps(claim) && !other.can_coexist_with(claim))
        };
        if left.iter().any(is_used) {
            self.warn("the old object stays, because another resource declares it");
            changes.clear();
        }

        Ok((changes, left.is_empty()))
    }

    fn rule_failure(&self, error: &DefinitionError) -> FailureVerdict {
        self.check_refusal(error.to_string(), None)
    }

    /// Fails if the manifest forbids a replacement because of these attributes, or if the object
    /// `is_foreign`.
    fn check_replacement<'a>(
        &self,
        attributes: impl Iterator<Item = &'a String>,
        is_foreign: bool,
    ) -> Result<(), FailureVerdict> {
        let (why, hint) = if self.resolved.resource().forbids_replacement {
            (
                "its `meta` block has `replace = false`",
                "roll the change back, or remove `replace = false` for one run",
            )
        } else if is_foreign {
            ("no run of this node created it", ADOPT_HINT)
        } else {
            return Ok(());
        };
        Err(self.refusal(replacement_message(attributes, why), hint))
    }

    fn replacement_refusal(&self, changes: &[Change], why: &str, hint: &str) -> FailureVerdict {
        self.refusal(replacement_message(changes.iter().map(|change| &change.attribute), why), hint)
    }

    /// Reports a replacement, and returns the resource that deletes the old
    /// object.
    pub(super) fn plan_replacement(
        &mut self,
        Replacement { changes, is_relocation, .. }: Replacement,
    ) -> Result<ResolvedResource, FailureVerdict> {
        self.report.action = Action::Replace;
        self.report.changes = changes;

        let recorded = if is_relocation { self.recorded() } else { self.own_record() };
        let is_created = recorded.is_some_and(|recorded| recorded.removal.is_created)
            && !self.may_see_other_account();
        // `adopt` is about the object that the resource names now.
        if is_relocation && !is_created && !self.resolved.admitted().grant.builtin {
            let hint = "apply its old name once with `meta { adopt = true }`, or keep it with `runtime disown`";
            let why = "no run of this node created it";
            return Err(self.replacement_refusal(&self.report.changes, why, hint));
        }
        // Only that version knows which object its name means, and whether the object holds data.
        if is_relocation
            && self.resolved.admitted().is_for_api()
            && recorded.is_some_and(|last| last.component != self.resolved.module().digest())
        {
            let why = "another version of its module has made it";
            let hint = "apply the new version once without this change";
            return Err(self.replacement_refusal(&self.report.changes, why, hint));
        }

        // Another project may have the same name, and the same address for another object.
        if is_relocation
            && recorded.is_some_and(|last| !self.run.project.may_delete(last.removal.project))
        {
            let why = "this manifest has no name, and the old object may belong to another project";
            let hint = "give each project its own `manifest { name = \"…\" }`; for the same project, pass `--allow-removals`";
            return Err(self.replacement_refusal(&self.report.changes, why, hint));
        }

        let is_foreign = !self.resolved.resource().adopts && !is_created;
        self.check_replacement(
            self.report.changes.iter().map(|change| &change.attribute),
            is_foreign,
        )?;
        if is_relocation && self.would_misdirect_credentials() {
            let hint = "first declare it with `ensure = \"absent\"` on the old server, or keep it there with `runtime disown`";
            return Err(self.replacement_refusal(
                &self.report.changes,
                "the old server would get the credentials of the new one",
                hint,
            ));
        }

        let removal = match recorded.cloned() {
            Some(recorded) => self.resolved.removal(&recorded),
            None => {
                self.adopted_id.clone_from(&self.found_id);
                self.resolved.removal(&self.record(None, None))
            }
        };
        let hint = "delete or rename the object by hand, and apply again";
        let removal =
            removal.map_err(|why| self.replacement_refusal(&self.report.changes, &why, hint))?;

        if removal.claims().any(|claim| {
            self.run
                .claims_of_others
                .iter()
                .any(|other| other.overlaps(claim) && other.covers(claim))
        }) {
            return Err(self.replacement_refusal(
                &self.report.changes,
                "another manifest declares it too",
                "`runtime why` names it",
            ));
        }

        self.approval_refusal().map_or(Ok(removal), Err)
    }

    /// Deletes the object. The next check finds that it must be created.
    pub(super) async fn replace(
        &mut self,
        attempt: &mut Attempt,
        replacement: Replacement,
        result: &Result<CheckResult, AttemptError>,
    ) -> Result<AfterCheck, JournalError> {
        let (validation, planned) = match result {
            Ok(CheckResult::NeedsApply(needed)) => {
                (needed.validation.as_ref(), needed.planned.as_slice())
            }
            Ok(CheckResult::InSync(reading)) => (reading.validation.as_ref(), &[][..]),
            _ => (None, &[][..]),
        };

        let was_found = replacement.is_seen.then_some(true);

        // The old object must still be there if the new one is not valid.
        let removal = self.plan_replacement(replacement).and_then(|removal| {
            validation
                .map_or(Ok(()), |validation| self.validate(attempt, validation, planned))
                .map(|()| removal)
        });
        let removal = match removal {
            Ok(removal) => removal,
            Err(verdict) => return Ok(verdict.into()),
        };

        if self.run.mode == RunMode::Noop {
            self.report.irreversible = match self.irreversibility_reason(Action::Replace) {
                None => self.why_deletion_has_no_undo(&removal).await,
                reason => reason,
            };
            self.report_planned_refresh(false);
            return Ok(Ending::Planned.into());
        }

        let mut deletion = ResourceTurn {
            is_replacement: true,
            was_found,
            recorded: self.recorded.clone(),
            adopted_id: self.adopted_id.take(),
            ..ResourceTurn::new(self.run, &removal, self.started)
        };
        let ending = Box::pin(deletion.converge()).await?.ending;
        self.report.log.extend(deletion.report.log);

        if !matches!(ending, Ending::Changed | Ending::Unchanged) {
            return Ok(ending.into());
        }

        attempt.host().record_replacement();
        self.replaced = Some(std::mem::take(&mut self.report.changes));
        Ok(AfterCheck::CheckAgain)
    }

    /// Asks the type why an undo could not bring the old object back.
    async fn why_deletion_has_no_undo(&self, removal: &ResolvedResource) -> Option<String> {
        let deletion = ResourceTurn::new(self.run, removal, self.started);
        let mut attempt = deletion.attempt().await.ok()?;
        match attempt.check(&removal.desired, &deletion.check_context()).await.ok()? {
            CheckResult::NeedsApply(needed) => needed.irreversible,
            _ => None,
        }
    }

    /// Reports the deletion and the creation of a replacement as one change.
    pub(super) fn with_replacement(&mut self, ending: Ending) -> Ending {
        let Some(changes) = self.replaced.take() else { return ending };
        self.report.action = Action::Replace;
        self.report.changes = changes;
        decide::after_replacement(ending)
    }
}

fn replacement_message<'a>(attributes: impl Iterator<Item = &'a String>, why: &str) -> String {
    format!(
        "the object must be replaced because of `{}`, but {why}",
        attributes.map(String::as_str).collect::<Vec<_>>().join("`, `")
    )
}
