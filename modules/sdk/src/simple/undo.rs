//! Derives the undo of a change: calls `set` or `delete` with the earlier values, and records their
//! requests and programs instead of making them.

use std::cell::RefCell;

use super::definition::is_absent;
use super::simple_type::{ErasedType, Object};
use super::{Error, Need, Result};
use crate::attribute::FieldRole;
use crate::bindings::runtime::host::types::TextPart;
use crate::parameters::Values;
use crate::undo::Step;
use crate::values::secret_slot;
use crate::{Change, Text, json, log};

thread_local! {
    /// The steps so far, while an undo is recorded.
    static RECORDED: RefCell<Option<Vec<Step>>> = const { RefCell::new(None) };
}

/// Adds a step to the undo that is being recorded. Returns false if the caller must make the change.
pub(super) fn record_step(step: impl FnOnce() -> Step) -> bool {
    RECORDED.with_borrow_mut(|steps| steps.as_mut().map(|steps| steps.push(step())).is_some())
}

/// Fails if an answer would not show the recorded steps, since nobody has made them.
pub(super) fn require_current_answer() -> Result<()> {
    if RECORDED.with_borrow(|steps| steps.as_ref().is_some_and(|steps| !steps.is_empty())) {
        return Err(Error::new("the way back needs an answer between two changes"));
    }
    Ok(())
}

/// Fails while an undo is recorded, for a change that no step can stand for.
pub(super) fn require_real_change() -> Result<()> {
    if RECORDED.with_borrow(Option::is_some) {
        return Err(Error::new("the way back needs more than programs and requests"));
    }
    Ok(())
}

/// Returns true if `step` passes on the secret in `slot`, or a hash of any secret.
fn has_slot(step: &Step, slot: &str) -> bool {
    let texts: Vec<&Text> = match step {
        Step::Request(request) => request.body.iter().collect(),
        Step::Program(command) => {
            let variables = command.environment.iter().map(|(_, value)| value);
            command.arguments.iter().chain(variables).chain(&command.stdin).collect()
        }
    };
    texts.iter().flat_map(|text| &text.parts).any(|part| {
        matches!(part, TextPart::Secret(secret) if secret.slot == slot || secret.slot.contains("/#"))
    })
}

fn record(change: impl FnOnce() -> Result<()>) -> Result<Vec<Step>> {
    RECORDED.set(Some(Vec::new()));
    let result = change();
    let steps = RECORDED.take().unwrap_or_default();
    result.map(|()| steps)
}

impl ErasedType {
    /// Returns false also for a type that writes a file. The host restores that by itself, but only
    /// after the steps, which may need it.
    pub(super) fn derives_undo(&self) -> bool {
        let needs = self.needs();
        self.table.offer_undo.is_some()
            && !(self.table.holds_data)()
            && needs.iter().any(Need::is_step)
            && !needs.iter().any(Need::excludes_derived_undo)
    }

    /// Returns the reason why no undo can bring the `found` object back after these changes.
    pub(super) fn why_no_undo(
        &self,
        desired: &Values,
        found: &dyn Object,
        changes: &[Change],
    ) -> Option<String> {
        for attribute in self.fields_in(FieldRole::Attribute) {
            let name = attribute.name();
            let change = changes.iter().find(|change| change.attribute == name);
            if attribute.is_sensitive() {
                if !self.table.is_declared && (change.is_some() || is_absent(desired)) {
                    return Some(format!("nothing records the earlier `{name}`"));
                }
            } else if change.is_some_and(|change| change.before.is_none()) {
                return Some(format!("`{name}` has no value now, and cannot lose one again"));
            } else if change.is_some_and(|change| self.is_one_way(change)) {
                return Some(format!("only a replacement can bring the earlier `{name}` back"));
            }
        }

        if self.table.is_declared {
            return None;
        }
        self.try_undo(desired, found).err().map(|error| error.message().to_owned())
    }

    /// Returns true if the rules of the type do not allow the reverse of `change` in place.
    fn is_one_way(&self, change: &Change) -> bool {
        let [before, after] = [&change.before, &change.after].map(|text| {
            text.as_deref().and_then(|text| json::parse(text).ok()).unwrap_or_default()
        });
        (self.table.rules)().must_replace(&change.attribute, &after, &before).unwrap_or(false)
    }

    /// Records the undo before the change, with the object as the change will leave it.
    fn try_undo(&self, desired: &Values, found: &dyn Object) -> Result<Vec<Step>> {
        if is_absent(desired) {
            // This may be the first half of a replacement, whose undo begins with a deletion.
            let object = self.with_outputs(desired, found)?;
            record(|| object.delete())?;
            return self.undo_of_deletion(desired, found);
        }

        self.undo_of_set(desired, Some(found), Some(found))
    }

    /// Returns the steps back to the `earlier` object. The `present` one may come from an answer that lags behind the
    /// change, so the declared values take the place of its own.
    pub(super) fn undo_of_set(
        &self,
        desired: &Values,
        earlier: Option<&dyn Object>,
        present: Option<&dyn Object>,
    ) -> Result<Vec<Step>> {
        let present = present.ok_or_else(|| Error::new("the object has vanished"))?;
        let mut changed = self.found_values(present, FieldRole::Attribute)?;
        changed.extend(desired.clone());
        self.undo_steps(desired, earlier, Some(&*self.with_outputs(&changed, present)?))
    }

    /// Returns the steps that create the `found` object again.
    pub(super) fn undo_of_deletion(
        &self,
        desired: &Values,
        found: &dyn Object,
    ) -> Result<Vec<Step>> {
        if self.has_output_fields() {
            return self.undo_steps(desired, Some(found), None);
        }
        // The check has only asked whether the object exists, but its undo needs all attributes.
        self.undo_steps(desired, self.declaration(desired)?.get()?.as_deref(), None)
    }

    /// Returns the steps that lead from the `present` object to the `earlier` one.
    fn undo_steps(
        &self,
        desired: &Values,
        earlier: Option<&dyn Object>,
        present: Option<&dyn Object>,
    ) -> Result<Vec<Step>> {
        let Some(earlier) = earlier else {
            let created = present.ok_or_else(|| Error::new("the object has vanished"))?;
            let created = self.with_outputs(desired, created)?;
            return record(|| created.delete());
        };

        let mut values = self.found_values(earlier, FieldRole::Attribute)?;
        let mut restored = desired.clone();
        let mut secrets = Vec::new();
        for attribute in self.fields_in(FieldRole::Attribute) {
            let name = attribute.name();
            if attribute.is_sensitive() && !self.table.is_declared {
                secrets.extend(desired.get(name).and_then(secret_slot).map(|slot| (name, slot)));
                if !attribute.is_required() {
                    restored.remove(name);
                }
            } else if !attribute.is_sensitive() {
                match values.remove_entry(name) {
                    Some(entry) => restored.extend([entry]),
                    None => drop(restored.remove(name)),
                }
            }
        }

        let restored = self.declaration(&restored)?;
        let steps = record(|| restored.set(present))?;

        // Somebody may change a leaked password before the undo, which could not notice that.
        match secrets.iter().find(|(_, slot)| steps.iter().any(|step| has_slot(step, slot))) {
            Some((name, _)) => Err(Error::new(format!("the way back would set `{name}` again"))),
            None => Ok(steps),
        }
    }

    /// Gives the host the steps. The change itself has succeeded, so a failure is only a warning.
    pub(super) fn offer_undo(&self, steps: Result<Vec<Step>>) {
        let Some(offer) = self.table.offer_undo else { return };
        let reason = match steps.and_then(|steps| Ok(offer(&steps)?)) {
            Ok(true) => return,
            Ok(false) => Error::new("the policy does not allow the way back"),
            Err(error) => error,
        };
        log::warning(&format!("an undo cannot roll this change back: {}", reason.message()));
    }
}
