//! The half of all simple types that runs on the node: compares, changes and verifies an object.

use std::cell::{Cell, RefCell};

use super::definition::is_absent;
use super::simple_type::{ErasedType, Object};
use super::{Error, Need, Result, host};
use crate::attribute::FieldRole;
use crate::node::not_supported;
use crate::parameters::{Values, with_parameters};
use crate::values::masked;
use crate::{
    Action, Capability, Change, CheckResult, Context, EffectClass, Ensure as _, Failure,
    InterruptedOperation, LifecycleError, Needed, NodeResult, Outcome, Presence, Prior, Reading,
    Value, Verification, json,
};

thread_local! {
    static IS_LIVE: Cell<bool> = const { Cell::new(true) };
    static IS_REMOVAL: Cell<bool> = const { Cell::new(false) };
    static LAST_DECLARED: RefCell<Option<Values>> = const { RefCell::new(None) };
}

/// Returns false if the run manages another root than `/`, which has no kernel and no servers.
pub fn is_live() -> bool {
    IS_LIVE.get()
}

/// Returns true if the object is deleted because its resource has left the manifest, and not for `ensure = "absent"`.
pub fn is_removal() -> bool {
    IS_REMOVAL.get()
}

/// Returns the value that the last run has declared for an attribute of this object.
/// `None` if that run has omitted the attribute, or has not declared the object.
pub fn last_declared(attribute: &str) -> Option<Value> {
    LAST_DECLARED.with_borrow(|last| last.as_ref()?.get(attribute).cloned())
}

/// The object on the node, compared with its declaration.
struct Comparison {
    found: Option<Box<dyn Object>>,
    /// Its attributes, with sensitive ones masked.
    observed: Value,
    changes: Vec<Change>,
}

/// The result of checking a [`Simple`](super::Simple) type, for its change.
pub struct SimpleWork {
    /// The desired state, which also ends the dropped rights.
    desired: Values,
    found: Option<Box<dyn Object>>,
    /// True if the change makes a new object, which needs no refresh.
    is_new: bool,
    derives_undo: bool,
}

impl ErasedType {
    pub(super) fn check(
        &self,
        desired: &Values,
        context: &Context,
    ) -> NodeResult<CheckResult<SimpleWork>> {
        IS_LIVE.set(context.live);
        IS_REMOVAL.set(context.is_removal);
        LAST_DECLARED.set(self.last_state(desired, context));
        let desired = self.without_dropped_rights(desired);

        let comparison = match self.compare(&desired, context.precedes_removal()) {
            Err(Error::NotReady(reason)) => return Ok(CheckResult::CannotPlan(reason)),
            Err(Error::Skipped(reason)) => return Ok(CheckResult::Skipped(reason)),
            compared => compared?,
        };
        if !comparison.changes.is_empty() {
            return Ok(CheckResult::NeedsApply(self.needed(desired, comparison, context)?));
        }

        Ok(CheckResult::InSync(Reading {
            observed: Some(comparison.observed),
            outputs: self.outputs(comparison.found.as_deref())?,
            refreshable: comparison.found.is_some(),
            validation: None,
        }))
    }

    fn needed(
        &self,
        desired: Values,
        Comparison { found, observed, changes }: Comparison,
        context: &Context,
    ) -> Result<Needed<SimpleWork>> {
        let replaces = changes.iter().any(|it| self.table.replacing.contains(&&*it.attribute));
        let action = match found {
            None => Action::Create,
            Some(_) if is_absent(&desired) => Action::Delete,
            Some(_) if replaces => Action::Replace,
            Some(_) => Action::Update,
        };

        // The host finds no drift in an object that is as the last run has observed it.
        let declared = self.declaration(&desired)?;
        let rules = (self.table.rules)();
        let observed = match &found {
            Some(found) if action == Action::Update && declared.is_outdated(&**found)? => {
                context.prior.as_ref().and_then(|prior| json::parse(prior.observed.as_ref()?).ok())
            }
            _ => rules.can_replace().then_some(observed),
        };

        let stable_id = match &rules.stable_id {
            Some(name) => self.outputs(found.as_deref())?.map(|outputs| outputs[name].clone()),
            None => None,
        };

        let mut irreversible = declared.why_no_undo(action);
        let may_derive_undo = self.derives_undo() && !context.precedes_removal();
        if may_derive_undo && let Some(found) = found.as_deref() {
            irreversible = irreversible.or_else(|| self.why_no_undo(&desired, found, &changes));
        }

        let is_new =
            self.table.accepts_refresh && matches!(action, Action::Create | Action::Replace);
        let requests = self.requests(action, &desired);
        let derives_undo = may_derive_undo && irreversible.is_none();
        Ok(Needed {
            requests,
            handles_refresh: is_new,
            irreversible,
            observed,
            stable_id: stable_id.and_then(|id| Some(id.as_str()?.to_owned())),
            ..Needed::new(action, changes, SimpleWork { desired, found, is_new, derives_undo })
        })
    }

    /// Returns the programs and requests that a change will use.
    fn requests(&self, action: Action, desired: &Values) -> Vec<Capability> {
        let needs = (self.table.needs_of)(action);
        let mut requests: Vec<_> = needs.iter().flat_map(Need::capabilities).collect();
        requests.retain(|request| matches!(request.action.as_str(), "run" | "change"));

        // The plan then fails if the policy allows the program only for other users.
        let user = self.fields.iter().find(|field| field.names_needed_user());
        let user = user.and_then(|field| desired.get(field.name())?.as_str());
        for program in requests.iter_mut().filter_map(|request| request.program.as_mut()) {
            if program.user.as_deref() == Some("*") {
                program.user = Some(user.unwrap_or("*").to_owned());
            }
        }
        requests
    }

    /// Returns the desired state of the last run, if both states want the same object to exist.
    fn last_state(&self, desired: &Values, context: &Context) -> Option<Values> {
        let last = context.last_desired::<Values>()?;
        let mut identity = self.fields.iter().filter(|field| field.is_identity());
        let is_other = identity.any(|field| last.get(field.name()) != desired.get(field.name()));
        (!is_absent(desired) && !is_absent(&last) && !is_other).then_some(last)
    }

    /// Returns `desired`, with an empty value for each of the rights that only the last run has declared.
    fn without_dropped_rights(&self, desired: &Values) -> Values {
        let mut desired = desired.clone();
        for name in self.table.rights {
            let nothing = match last_declared(name).filter(|value| !is_empty(value)) {
                Some(Value::Bool(true)) => Value::Bool(false),
                Some(Value::Array(_)) => serde_json::json!([]),
                Some(Value::Object(_)) => serde_json::json!({}),
                _ => continue,
            };
            desired.entry((*name).to_owned()).or_insert(nothing);

            // The account through which the type works cannot lose its rights.
            if !self.declaration(&desired).is_ok_and(|it| it.check_attributes().is_ok()) {
                desired.remove(*name);
            }
        }
        desired
    }

    pub(super) fn declaration(&self, desired: &Values) -> Result<Box<dyn Object>> {
        self.object(desired, &Values::new()).map_err(|_| invalid_state())
    }

    /// Returns the declaration with the outputs of the `found` object, such as its id.
    pub(super) fn with_outputs(
        &self,
        desired: &Values,
        found: &dyn Object,
    ) -> Result<Box<dyn Object>> {
        let outputs = self.found_values(found, FieldRole::Output)?;
        self.object(desired, &outputs).map_err(|_| invalid_state())
    }

    pub(super) fn found_values(&self, found: &dyn Object, field_role: FieldRole) -> Result<Values> {
        self.values_in(found, field_role).map_err(|_| invalid_value())
    }

    pub(super) fn has_output_fields(&self) -> bool {
        self.fields_in(FieldRole::Output).next().is_some()
    }

    /// Returns the outputs of an object, if the type has any.
    fn outputs(&self, found: Option<&dyn Object>) -> Result<Option<Value>> {
        let Some(found) = found else { return Ok(None) };
        if self.described_outputs().is_empty() {
            return Ok(None);
        }

        let mut outputs = found.outputs()?;
        for (name, value) in self.found_values(found, FieldRole::Output)? {
            outputs[name] = value;
        }
        Ok(Some(outputs))
    }

    /// With `precedes_removal`, finds only what a person has changed.
    fn compare(&self, desired: &Values, precedes_removal: bool) -> Result<Comparison> {
        let declared = self.declaration(desired)?;
        let found = if is_absent(desired) && !self.has_output_fields() {
            declared.exists()?.then_some(declared)
        } else {
            declared.get()?
        };

        let values = found
            .as_deref()
            .map(|found| self.found_values(found, FieldRole::Attribute))
            .transpose()?;
        let mut changes = self.changes(desired, values.as_ref(), precedes_removal)?;
        if found.is_some() && !is_absent(desired) && !precedes_removal {
            let problems = self.declaration(desired)?.problems()?.join(", ");
            if !problems.is_empty() {
                let after = "as declared".into();
                changes.push(change("condition", Some(&problems.into()), &after, DIFFERS)?);
            }
        }

        let observed = masked(json::value(&values).map_err(|_| invalid_value())?);
        Ok(Comparison { found, observed, changes })
    }

    fn changes(
        &self,
        desired: &Values,
        found: Option<&Values>,
        precedes_removal: bool,
    ) -> Result<Vec<Change>> {
        let present = Presence::Present.as_str().into();
        let absent = Presence::Absent.as_str().into();
        if is_absent(desired) {
            let deletion =
                found.map(|_| change("ensure", Some(&present), &absent, "the object exists"));
            return deletion.into_iter().collect();
        }

        let mut changes = Vec::new();
        for attribute in self.fields_in(FieldRole::Attribute) {
            let name = attribute.name();
            let is_name = attribute.is_identity() && !self.table.unnaming.contains(&name);
            let is_volatile = precedes_removal && self.table.volatile.contains(&name);
            if is_name || is_volatile {
                continue;
            }
            let Some(value) = desired.get(name) else { continue };

            let before = found.and_then(|found| found.get(name));
            let reason = match found {
                None if is_empty(value) => continue,
                None => MISSING,
                Some(_) if before.is_some_and(|before| is_same(before, value)) => continue,
                Some(_) if self.table.replacing.contains(&name) => "forces replacement",
                Some(_) => DIFFERS,
            };
            changes.push(change(name, before, value, reason)?);
        }

        match found {
            None => changes.push(change("ensure", Some(&absent), &present, MISSING)?),
            Some(_) => (self.table.rules)().drop_equal(&mut changes),
        }
        Ok(changes)
    }

    pub(super) fn apply(&self, work: &SimpleWork) -> NodeResult<Outcome> {
        let desired = &work.desired;
        let declared = self.declaration(desired)?;
        let found = work.found.as_deref();

        if is_absent(desired)
            && let Some(found) = found
        {
            let steps = work.derives_undo.then(|| self.undo_of_deletion(desired, found));
            self.with_outputs(desired, found)?.delete().map_err(Error::during_change)?;
            if let Some(steps) = steps {
                self.offer_undo(steps);
            }
            return Ok(Outcome::changed());
        }

        declared.set(found).map_err(Error::during_change)?;
        let needs_object = work.derives_undo || !self.described_outputs().is_empty();
        let present = if needs_object { declared.get() } else { Ok(None) };
        let present = present.map_err(Error::during_change)?;
        if work.derives_undo {
            self.offer_undo(self.undo_of_set(desired, found, present.as_deref()));
        }

        let outputs = self.outputs(present.as_deref()).map_err(Error::during_change)?;
        let outputs = outputs.as_ref().map(Value::to_string);
        Ok(Outcome { outputs, handled_refresh: work.is_new, ..Outcome::changed() })
    }

    pub(super) fn verify(&self, work: &SimpleWork) -> NodeResult<Verification> {
        let Comparison { observed, changes, .. } =
            self.compare(&work.desired, false).map_err(Error::during_change)?;
        Ok(if changes.is_empty() {
            Verification::Converged(Some(observed))
        } else {
            Verification::NotConverged(changes)
        })
    }

    pub(super) fn refresh(&self, desired: &Values) -> NodeResult<Outcome> {
        self.declaration(desired)?.refresh().map_err(Error::during_change)?;
        Ok(Outcome { executed: true, ..Outcome::changed() })
    }

    pub(super) fn recover(
        &self,
        desired: &Values,
        operation: &InterruptedOperation,
    ) -> NodeResult<()> {
        let declared = self.declaration(desired).map_err(Error::during_change)?;
        let footprint = with_parameters(desired, |parameters| self.footprint(parameters));
        for path in footprint.iter().flat_map(|footprint| &footprint.affected_paths) {
            host::files::discard_staged(path, &operation.staging_name)
                .map_err(|error| Error::from(error).during_change())?;
        }
        declared.recover().map_err(Error::during_change)
    }

    /// Returns the outputs of the object that has the recorded name.
    pub(super) fn read_recorded(
        &self,
        prior: &Prior,
        context: &Context,
    ) -> NodeResult<Option<Value>> {
        if (self.table.rules)().stable_id.is_none() {
            return Err(not_supported(format!(
                "`{}` cannot read recorded objects",
                self.table.name
            )));
        }

        IS_LIVE.set(context.live);
        let found = self.declaration(&json::parse(&prior.inputs)?)?.get()?;
        Ok(self.outputs(found.as_deref())?)
    }
}

const DIFFERS: &str = "the value differs";

const MISSING: &str = "the object is missing";

fn change(name: &str, before: Option<&Value>, after: &Value, reason: &str) -> Result<Change> {
    let before = before.cloned().map(masked);
    Change::new(name, before, Some(masked(after.clone())), reason).map_err(|_| invalid_value())
}

/// Compares the canonical forms, so that 1.0 equals 1.
fn is_same(left: &Value, right: &Value) -> bool {
    json::canonical(left).ok() == json::canonical(right).ok()
}

/// Returns true for an empty text, list or map, which the plan of a new object leaves out.
fn is_empty(value: &Value) -> bool {
    value == ""
        || value.as_array().is_some_and(Vec::is_empty)
        || value.as_object().is_some_and(|members| members.is_empty())
}

fn invalid_state() -> Error {
    Error::new("the desired state is invalid")
}

fn invalid_value() -> Error {
    Error::new("the object has a value that JSON cannot hold")
}

impl From<Error> for LifecycleError {
    /// Converts an error from before any change.
    fn from(error: Error) -> Self {
        error.with_class(EffectClass::BeforeChange)
    }
}

impl Error {
    /// Converts the error of a change, of which nobody knows how far it has got.
    pub fn during_change(self) -> LifecycleError {
        self.with_class(EffectClass::UnknownOutcome)
    }

    fn with_class(self, effect_class: EffectClass) -> LifecycleError {
        let failure = |diagnostic| Failure { effect_class, diagnostic };
        match self {
            Self::Failed(diagnostic) => LifecycleError::Failed(failure(diagnostic)),
            Self::Denied(diagnostic) => LifecycleError::Denied(failure(diagnostic)),
            Self::NotReady(reason) | Self::Skipped(reason) => {
                LifecycleError::Failed(failure(crate::Diagnostic::new(reason)))
            }
        }
    }
}
