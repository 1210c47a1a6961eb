//! Resource types that read a state, compare it with the desired one, and apply the difference.

use serde::Serialize;
use serde_json::Value;

use crate::node::{NodeResult, not_supported};
use crate::resource_type::{CheckResult, Needed, Reading, ResourceType, Verification};
use crate::{
    Action, Change, Conflict, Context, Definition, InterruptedOperation, Outcome, PlannedObject,
    Prior, ResourceId, Safety, Validation, json,
};

/// A resource type whose object has a state that can be read at any time.
///
/// It implements [`ResourceType`]. The check calls [`read`](Self::read) and then
/// [`expected_changes`](Self::expected_changes). Without changes, the object is in sync.
/// Verification after [`apply`](Self::apply) repeats the two calls, and any remaining change is a
/// failure. So both use the same comparison.
///
/// [`outputs`](Definition::outputs) of [`Definition`] lists the outputs.
/// [`current_outputs`](Self::current_outputs) returns their values for an object that needs no
/// change.
pub trait StateType: Definition {
    /// The state that was read from the node. The host records its JSON as the observed state.
    type State: Serialize + 'static;

    /// Returns the capabilities that this node offers to the type, with the names that `validate`
    /// uses. Empty by default, so that only policy decides.
    fn available() -> Vec<String> {
        Vec::new()
    }

    /// Returns claims and paths that only the node can determine. Unsupported by default, which
    /// means that there are never any.
    fn inspect(_desired: &Self::Desired, _context: &Context) -> NodeResult<Safety> {
        Err(not_supported(format!("`{}` has no claims that depend on the node", Self::TYPE)))
    }

    /// Returns conflicts between the resources of this type on this node. `group` contains all of
    /// them. Unsupported by default, which means that only their claims can conflict.
    fn conflicts(
        _group: &[(ResourceId, Self::Desired)],
        _context: &Context,
    ) -> NodeResult<Vec<Conflict>> {
        Err(not_supported(format!(
            "resources of the type `{}` conflict only through their claims",
            Self::TYPE
        )))
    }

    /// Returns the current state of the object. A missing object is a state and not an error. If
    /// access is denied, the function must return an error and not a missing object.
    fn read(desired: &Self::Desired, context: &Context) -> NodeResult<Self::State>;

    /// Returns the outputs of the object that an earlier run recorded, or `None` if it no longer
    /// exists. Required for types with a [stable id](crate::Rules::stable_id).
    fn read_recorded(_prior: &Prior, _context: &Context) -> NodeResult<Option<Value>> {
        Err(not_supported(format!("`{}` cannot read recorded objects", Self::TYPE)))
    }

    /// Returns each attribute that differs, with an explanation. Pure: no host calls.
    fn expected_changes(desired: &Self::Desired, state: &Self::State) -> NodeResult<Vec<Change>>;

    /// Returns the reason why the changes cannot be made yet, such as a missing file that somebody
    /// else creates. Called only if there are changes. The host tries again after all other
    /// resources. Pure: no host calls.
    fn obstacle(_desired: &Self::Desired, _state: &Self::State) -> Option<String> {
        None
    }

    /// Returns the reason to leave the object of a resource in place that has left its manifest, such as
    /// data that the deletion would take with it. Called only if there are changes. Pure: no host calls.
    fn reason_to_stay(_desired: &Self::Desired, _state: &Self::State) -> Option<String> {
        None
    }

    /// Returns the effect of the changes on the object. Called only if there are changes. Pure: no
    /// host calls.
    fn action(desired: &Self::Desired, state: &Self::State) -> Action;

    /// Returns the state of objects at their paths after the change. Validations of the run see
    /// this state before it is written. Pure: no host calls.
    fn planned(_desired: &Self::Desired, _state: &Self::State) -> Vec<PlannedObject> {
        Vec::new()
    }

    /// Returns a program that must accept the future state of the node before anything is applied.
    /// Pure: no host calls.
    fn validation(_desired: &Self::Desired, _state: &Self::State) -> Option<Validation> {
        None
    }

    /// Returns the outputs of an object that matches the desired state: a JSON object with those
    /// that `outputs()` lists. The default, `None`, keeps the outputs that the last run recorded.
    /// A type with a [stable id](crate::Rules::stable_id) returns them for any object that exists.
    /// Pure: no host calls.
    fn current_outputs(
        _desired: &Self::Desired,
        _state: &Self::State,
    ) -> NodeResult<Option<Value>> {
        Ok(None)
    }

    /// Changes the object from `state` to the desired state. Add outputs to the result with
    /// [`Outcome::outputs`]. Here, `observed` in the context's `prior` is `state`.
    fn apply(
        desired: &Self::Desired,
        state: &Self::State,
        context: &Context,
    ) -> NodeResult<Outcome>;

    /// Copies what only the state before a change shows, such as which files existed, into the
    /// state that is recorded.
    fn carry_over(_before: &Self::State, _after: &mut Self::State) {}

    /// Cleans up after an interrupted operation, so that the resource can safely be checked and
    /// applied again. Unsupported by default: an operator must then inspect the node.
    fn recover(
        _desired: &Self::Desired,
        _operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        Err(not_supported(format!("`{}` cannot recover from an interrupted operation", Self::TYPE)))
    }
}

/// Returns the differences, except those between equivalent values.
fn differences<T: StateType>(desired: &T::Desired, state: &T::State) -> NodeResult<Vec<Change>> {
    let mut changes = T::expected_changes(desired, state)?;
    T::rules().drop_equal(&mut changes);
    Ok(changes)
}

/// Uses the state that `check` read as the work.
impl<T: StateType> ResourceType for T {
    type Work = T::State;
    type Applied = ();

    fn available() -> Vec<String> {
        <T as StateType>::available()
    }

    fn inspect(desired: &T::Desired, context: &Context) -> NodeResult<Safety> {
        <T as StateType>::inspect(desired, context)
    }

    fn conflicts(
        group: &[(ResourceId, T::Desired)],
        context: &Context,
    ) -> NodeResult<Vec<Conflict>> {
        <T as StateType>::conflicts(group, context)
    }

    fn check(desired: &T::Desired, context: &Context) -> NodeResult<CheckResult<T::State>> {
        let state = <T as StateType>::read(desired, context)?;
        let changes = differences::<T>(desired, &state)?;
        if changes.is_empty() {
            let observed = Some(json::value(&state)?);
            let outputs = T::current_outputs(desired, &state)?;
            let validation =
                T::rules().can_replace().then(|| T::validation(desired, &state)).flatten();
            return Ok(CheckResult::InSync(Reading {
                observed,
                outputs,
                refreshable: false,
                validation,
            }));
        }
        if context.is_removal
            && let Some(reason) = T::reason_to_stay(desired, &state)
        {
            return Ok(CheckResult::Skipped(reason));
        }
        if let Some(reason) = T::obstacle(desired, &state) {
            return Ok(CheckResult::CannotPlan(reason));
        }
        let planned = T::planned(desired, &state);
        let validation = T::validation(desired, &state);
        let action = T::action(desired, &state);
        let id_output = if action != Action::Create { T::rules().stable_id } else { None };
        let stable_id = match id_output {
            Some(output) => T::current_outputs(desired, &state)?
                .and_then(|outputs| Some(outputs[output].as_str()?.to_owned())),
            None => None,
        };
        Ok(CheckResult::NeedsApply(Needed {
            planned,
            validation,
            stable_id,
            observed: T::rules().can_replace().then(|| json::value(&state)).transpose()?,
            ..Needed::new(action, changes, state)
        }))
    }

    fn apply(
        desired: &T::Desired,
        state: &T::State,
        context: &Context,
    ) -> NodeResult<(Outcome, ())> {
        let mut context = context.clone();
        if let Some(prior) = &mut context.prior {
            prior.observed = Some(json::canonical(state)?);
        }
        Ok((<T as StateType>::apply(desired, state, &context)?, ()))
    }

    fn verify(
        desired: &T::Desired,
        before: &T::State,
        (): &(),
        context: &Context,
    ) -> NodeResult<Verification> {
        let mut state = <T as StateType>::read(desired, context)?;
        T::carry_over(before, &mut state);
        let changes = differences::<T>(desired, &state)?;
        if changes.is_empty() {
            return Ok(Verification::Converged(Some(json::value(&state)?)));
        }
        Ok(Verification::NotConverged(changes))
    }

    fn recover(
        desired: &T::Desired,
        operation: &InterruptedOperation,
        context: &Context,
    ) -> NodeResult<()> {
        <T as StateType>::recover(desired, operation, context)
    }

    fn read(prior: &Prior, context: &Context) -> NodeResult<Option<Value>> {
        T::read_recorded(prior, context)
    }
}
