//! Implements the generated traits for a [`ResourceType`]. Converts canonical JSON, and keeps
//! planned work between calls.

use std::cell::{Cell, OnceCell};
use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::bindings::exports::runtime::module::{definition as pure, lifecycle};
use crate::bindings::runtime::module::parameters as wit;
use crate::node::{NodeResult, unchanged};
use crate::resource_type::{CheckResult, Needed, Reading, Verification};
use crate::{
    AssetRef, Catalog, CatalogView, Change, Context, Definition, DefinitionResult, Diagnostic,
    Edge, Footprint, InterruptedOperation, Outcome, Parameters, Prior, RecordedState, ResourceId,
    ResourceType, Safety, Semantics, TestedState, json,
};

/// The component of a [`ResourceType`]. See
/// [`export_resource_type!`](crate::export_resource_type).
pub struct Adapter<T>(PhantomData<T>);

/// Returns the result of `describe`.
///
/// # Panics
/// If a rule names a field that the desired state lacks. The host then refuses the module.
pub(crate) fn describe<T: Definition>() -> pure::Description {
    if let Some(field) = T::rules().missing_field::<T::Desired>() {
        panic!("a rule selects `{field}`, but the desired state has no field with this name");
    }
    pure::Description {
        type_name: T::TYPE.into(),
        schema_version: T::SCHEMA_VERSION,
        summary: T::SUMMARY.into(),
        attributes: T::attributes().into_iter().map(Into::into).collect(),
        blocks: T::blocks().into_iter().map(Into::into).collect(),
        outputs: T::outputs().into_iter().map(Into::into).collect(),
        ensure: T::ensure(),
        capabilities: T::capabilities(),
        selectors: T::rules().selectors(),
        has_providers: T::HAS_PROVIDERS,
    }
}

fn parse_json(text: &str) -> DefinitionResult<Value> {
    Ok(json::parse(text)?)
}

impl<T: Definition> pure::Guest for Adapter<T> {
    fn describe() -> pure::Description {
        describe::<T>()
    }

    fn identity(id: ResourceId, parameters: &wit::Parameters) -> DefinitionResult<Footprint> {
        T::footprint(&Parameters::new(&id, parameters))
    }

    fn compile(id: ResourceId, parameters: &wit::Parameters) -> DefinitionResult<pure::Compiled> {
        let compiled = T::compile(&Parameters::new(&id, parameters))?;
        Ok(pure::Compiled { desired: json::canonical(&compiled.desired)?, assets: compiled.assets })
    }

    fn assign_asset(desired: String, slot: String, asset: AssetRef) -> DefinitionResult<String> {
        let mut desired: T::Desired = json::parse_canonical(&desired)?;
        T::assign_asset(&mut desired, &slot, asset)?;
        Ok(json::canonical(&desired)?)
    }

    fn validate(desired: String) -> DefinitionResult<Semantics> {
        T::validate(&json::parse_canonical(&desired)?)
    }

    fn relationships(
        id: ResourceId,
        desired: Option<String>,
        catalog: &CatalogView,
    ) -> DefinitionResult<Vec<Edge>> {
        let desired: Option<T::Desired> =
            desired.as_deref().map(json::parse_canonical).transpose()?;
        T::relationships(&id, desired.as_ref(), &Catalog::new(catalog))
    }

    fn resolve_export(
        id: ResourceId,
        attribute: String,
        parameters: &wit::Parameters,
    ) -> DefinitionResult<String> {
        Ok(json::canonical(&T::resolve_export(&attribute, &Parameters::new(&id, parameters))?)?)
    }

    fn test_view(desired: String) -> DefinitionResult<TestedState> {
        T::test_view(&json::parse_canonical(&desired)?)
    }

    fn migrate(from_version: u32, recorded: RecordedState) -> DefinitionResult<RecordedState> {
        T::migrate(from_version, recorded)
    }

    fn equal(attribute: String, left: String, right: String) -> DefinitionResult<bool> {
        T::rules().is_equal(&attribute, &parse_json(&left)?, &parse_json(&right)?)
    }

    fn must_replace(attribute: String, prior: String, desired: String) -> DefinitionResult<bool> {
        T::rules().must_replace(&attribute, &parse_json(&prior)?, &parse_json(&desired)?)
    }

    fn must_replace_on_drift(
        output: String,
        recorded: String,
        observed: String,
    ) -> DefinitionResult<bool> {
        T::rules().must_replace_on_drift(&output, &parse_json(&recorded)?, &parse_json(&observed)?)
    }
}

/// Decodes a desired state. Rejects everything except the canonical form, as `validate` does.
pub(crate) fn decode_desired<D: serde::Serialize + DeserializeOwned>(text: &str) -> NodeResult<D> {
    Ok(json::parse_canonical(text)?)
}

fn encode_optional(value: Option<&Value>) -> NodeResult<Option<String>> {
    Ok(value.map(json::canonical).transpose()?)
}

/// Sorts changes by attribute, which the contract requires.
fn sort_by_attribute(mut changes: Vec<Change>) -> Vec<Change> {
    changes.sort_by(|left, right| left.attribute.cmp(&right.attribute));
    changes
}

impl<T: ResourceType> lifecycle::Guest for Adapter<T> {
    type Work = HeldWork<T>;

    fn capabilities() -> Vec<String> {
        T::available()
    }

    fn inspect_safety(state: String, context: Context) -> NodeResult<Safety> {
        T::inspect(&decode_desired(&state)?, &context)
    }

    fn composition_conflicts(
        group: Vec<lifecycle::Declared>,
        context: Context,
    ) -> NodeResult<Vec<lifecycle::Conflict>> {
        let decoded =
            group.into_iter().map(|declared| Ok((declared.id, decode_desired(&declared.desired)?)));
        T::conflicts(&decoded.collect::<NodeResult<Vec<_>>>()?, &context)
    }

    fn check(state: String, context: Context) -> NodeResult<lifecycle::CheckResult> {
        let desired: T::Desired = decode_desired(&state)?;
        Ok(match T::check(&desired, &context)? {
            CheckResult::InSync(Reading { observed, outputs, refreshable, validation }) => {
                let (observed, outputs) =
                    (encode_optional(observed.as_ref())?, encode_optional(outputs.as_ref())?);
                lifecycle::CheckResult::InSync(lifecycle::Reading {
                    observed,
                    outputs,
                    refreshable,
                    validation,
                })
            }
            CheckResult::Skipped(reason) => lifecycle::CheckResult::Skipped(reason),
            CheckResult::CannotPlan(reason) => lifecycle::CheckResult::CannotPlan(reason),
            CheckResult::NeedsApply(needed) => {
                let Needed {
                    action,
                    changes,
                    work,
                    incomplete_preview,
                    prerequisite,
                    handles_refresh,
                    planned,
                    validation,
                    stable_id,
                } = needed;
                let held = HeldWork::<T> {
                    desired,
                    work,
                    is_applied: Cell::new(false),
                    applied: OnceCell::new(),
                };
                lifecycle::CheckResult::NeedsApply(lifecycle::Needed {
                    action,
                    changes: sort_by_attribute(changes),
                    work: lifecycle::Work::new(held),
                    incomplete_preview,
                    prerequisite,
                    handles_refresh,
                    planned,
                    validation,
                    stable_id,
                })
            }
        })
    }

    fn perform(action: String, state: String, context: Context) -> NodeResult<Outcome> {
        T::perform(&action, &decode_desired(&state)?, &context)
    }

    fn refresh(state: String, context: Context) -> NodeResult<Outcome> {
        T::refresh(&decode_desired(&state)?, &context)
    }

    fn recover_interrupted(
        state: String,
        operation: InterruptedOperation,
        context: Context,
    ) -> NodeResult<()> {
        T::recover(&decode_desired(&state)?, &operation, &context)
    }

    fn read(prior: Prior, context: Context) -> NodeResult<Option<String>> {
        encode_optional(T::read(&prior, &context)?.as_ref())
    }
}

/// Work that `check` found necessary. The component keeps it until the host drops it.
pub struct HeldWork<T: ResourceType> {
    desired: T::Desired,
    work: T::Work,
    is_applied: Cell<bool>,
    applied: OnceCell<T::Applied>,
}

impl<T: ResourceType> lifecycle::GuestWork for HeldWork<T> {
    fn apply(&self, context: Context) -> NodeResult<Outcome> {
        if self.is_applied.replace(true) {
            return Err(unchanged(Diagnostic::new(
                "the host called `apply` twice for the same work",
            )));
        }
        let (outcome, applied) = T::apply(&self.desired, &self.work, &context)?;
        // The cell is empty, because the work is applied only once.
        let _ = self.applied.set(applied);
        Ok(outcome)
    }

    fn verify(&self, context: Context) -> NodeResult<lifecycle::Verification> {
        let Some(applied) = self.applied.get() else {
            return Err(unchanged(Diagnostic::new(
                "the host called `verify` for work that was not applied",
            )));
        };
        Ok(match T::verify(&self.desired, &self.work, applied, &context)? {
            Verification::Converged(observed) => {
                lifecycle::Verification::Converged(encode_optional(observed.as_ref())?)
            }
            Verification::NotConverged(changes) => {
                lifecycle::Verification::NotConverged(sort_by_attribute(changes))
            }
        })
    }
}
