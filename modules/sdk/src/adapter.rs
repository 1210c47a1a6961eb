//! Implements the generated traits for a [`ResourceType`]. Converts canonical JSON, and keeps
//! planned work between calls.

use std::cell::{Cell, OnceCell};
use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::bindings::exports::runtime::module::{self, definition as pure, lifecycle};
use crate::catalog::HostCatalog;
use crate::node::{NodeResult, unchanged};
use crate::resource_type::{CheckResult, Reading, Verification};
use crate::{
    AssetRef, Block, Catalog, Change, Context, Definition, DefinitionResult, Diagnostic, Edge,
    Footprint, InterruptedOperation, Outcome, Parameters, Prior, RecordedState, ResourceId,
    ResourceType, Safety, Semantics, TestedState, Type, json,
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
    let blocks = T::blocks();
    let more = server_key(&blocks);
    let mut description = pure::Description {
        type_name: T::TYPE.into(),
        schema_version: T::SCHEMA_VERSION,
        summary: T::SUMMARY.into(),
        attributes: descriptors(T::attributes()),
        blocks: descriptors(blocks),
        outputs: descriptors(T::outputs()),
        ensure: T::ensure(),
        capabilities: T::capabilities(),
        selectors: T::rules().selectors(),
        has_providers: T::HAS_PROVIDERS,
        holds_data: T::HOLDS_DATA,
        more,
    };
    T::amend(&mut description);
    description
}

fn descriptors<T: Into<W>, W>(items: Vec<T>) -> Vec<W> {
    items.into_iter().map(Into::into).collect()
}

/// Returns the entry of `more` that names the attribute with the server, if the type has one.
fn server_key(blocks: &[Block]) -> Vec<(String, String)> {
    let attributes = blocks.iter().flat_map(Block::described);
    let servers = attributes.filter(|attribute| *attribute.kind() == Type::Origin);
    servers.map(|server| ("!server".to_owned(), Value::from(server.name()).to_string())).collect()
}

fn parse_json(text: &str) -> DefinitionResult<Value> {
    Ok(json::parse(text)?)
}

impl<T: Definition> pure::Guest for Adapter<T> {
    fn describe() -> pure::Description {
        describe::<T>()
    }

    fn identity(id: ResourceId) -> DefinitionResult<Footprint> {
        T::footprint(&Parameters::from_host(&id))
    }

    fn compile(id: ResourceId) -> DefinitionResult<pure::Compiled> {
        let compiled = T::compile(&Parameters::from_host(&id))?;
        Ok(pure::Compiled {
            desired: json::canonical(&compiled.desired)?,
            assets: compiled.assets,
            warnings: compiled.warnings,
        })
    }

    fn validate(desired: String) -> DefinitionResult<Semantics> {
        T::validate(&json::parse_canonical(&desired)?)
    }
}

/// Decodes a desired state. Rejects everything except the canonical form, as `validate` does.
pub(crate) fn decode_desired<D: serde::Serialize + DeserializeOwned>(text: &str) -> NodeResult<D> {
    Ok(json::parse_canonical(text)?)
}

/// Fails if a context has a field of a later contract that the module must understand.
pub(crate) fn check_keys(more: &[(String, String)]) -> NodeResult<()> {
    more.iter().find(|(key, _)| key.starts_with('!')).map_or(Ok(()), |(key, _)| {
        let message = format!("the module does not know the field `{key}` of a later contract");
        Err(unchanged(Diagnostic::new(message).hint("build it again with the SDK of this program")))
    })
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
    type Work = HeldWork;

    fn check(state: String, context: Context) -> NodeResult<lifecycle::CheckResult> {
        check_keys(&context.more)?;
        let desired: T::Desired = decode_desired(&state)?;
        let mut held = None;
        let result = T::check(&desired, &context)?.map_work(|work| {
            let steps = Box::new(StepsOf::<T> { desired, work, applied: OnceCell::new() });
            held = Some(HeldWork { steps, is_applied: Cell::new(false) });
        });
        encode_check(result, held)
    }
}

/// Converts the result of a check. `work` belongs to a result that needs an apply.
fn encode_check(
    result: CheckResult<()>,
    work: Option<HeldWork>,
) -> NodeResult<lifecycle::CheckResult> {
    Ok(match result {
        CheckResult::InSync(Reading { observed, outputs, refreshable, validation }) => {
            lifecycle::CheckResult::InSync(lifecycle::Reading {
                observed: encode_optional(observed.as_ref())?,
                outputs: encode_optional(outputs.as_ref())?,
                refreshable,
                validation,
            })
        }
        CheckResult::Skipped(reason) => lifecycle::CheckResult::Skipped(reason),
        CheckResult::CannotPlan(reason) => lifecycle::CheckResult::CannotPlan(reason),
        CheckResult::NeedsApply(needed) => lifecycle::CheckResult::NeedsApply(lifecycle::Needed {
            action: needed.action,
            changes: sort_by_attribute(needed.changes),
            work: lifecycle::Work::new(work.expect("the result has had work")),
            incomplete_preview: needed.incomplete_preview,
            prerequisite: needed.prerequisite,
            handles_refresh: needed.handles_refresh,
            planned: needed.planned,
            validation: needed.validation,
            stable_id: needed.stable_id,
            observed: encode_optional(needed.observed.as_ref())?,
            requests: needed.requests,
            irreversible: needed.irreversible,
            needs_reboot: needed.needs_reboot,
            more: Vec::new(),
        }),
    })
}

impl<T: Definition> module::content::Guest for Adapter<T> {
    fn assign_asset(desired: String, slot: String, asset: AssetRef) -> DefinitionResult<String> {
        let mut desired: T::Desired = json::parse_canonical(&desired)?;
        T::assign_asset(&mut desired, &slot, asset)?;
        Ok(json::canonical(&desired)?)
    }
}

impl<T: Definition> module::orders::Guest for Adapter<T> {
    fn relationships(id: ResourceId, desired: Option<String>) -> DefinitionResult<Vec<Edge>> {
        let desired: Option<T::Desired> =
            desired.as_deref().map(json::parse_canonical).transpose()?;
        T::relationships(&id, desired.as_ref(), &Catalog::new(&HostCatalog))
    }
}

impl<T: Definition> module::exports::Guest for Adapter<T> {
    fn resolve_export(id: ResourceId, attribute: String) -> DefinitionResult<String> {
        Ok(json::canonical(&T::resolve_export(&attribute, &Parameters::from_host(&id))?)?)
    }
}

impl<T: Definition> module::test_view::Guest for Adapter<T> {
    fn test_view(desired: String) -> DefinitionResult<TestedState> {
        T::test_view(&json::parse_canonical(&desired)?)
    }
}

impl<T: Definition> module::removal::Guest for Adapter<T> {
    fn absent_state(recorded: String, lost_secrets: Vec<String>) -> DefinitionResult<String> {
        Ok(json::canonical(&T::absent_state(json::parse_canonical(&recorded)?, &lost_secrets)?)?)
    }
}

impl<T: ResourceType> module::records::Guest for Adapter<T> {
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

    fn read(prior: Prior, context: Context) -> NodeResult<Option<String>> {
        check_keys(&context.more)?;
        encode_optional(T::read(&prior, &context)?.as_ref())
    }
}

impl<T: ResourceType> module::safety::Guest for Adapter<T> {
    fn capabilities() -> Vec<String> {
        T::available()
    }

    fn inspect_safety(state: String, context: Context) -> NodeResult<Safety> {
        check_keys(&context.more)?;
        T::inspect(&decode_desired(&state)?, &context)
    }

    fn composition_conflicts(
        group: Vec<module::safety::Declared>,
        context: Context,
    ) -> NodeResult<Vec<module::safety::Conflict>> {
        check_keys(&context.more)?;
        let decoded =
            group.into_iter().map(|declared| Ok((declared.id, decode_desired(&declared.desired)?)));
        T::conflicts(&decoded.collect::<NodeResult<Vec<_>>>()?, &context)
    }
}

impl<T: ResourceType> module::actions::Guest for Adapter<T> {
    fn perform(action: String, state: String, context: Context) -> NodeResult<Outcome> {
        check_keys(&context.more)?;
        T::perform(&action, &decode_desired(&state)?, &context)
    }
}

impl<T: ResourceType> module::refresh::Guest for Adapter<T> {
    fn refresh(state: String, context: Context) -> NodeResult<Outcome> {
        check_keys(&context.more)?;
        T::refresh(&decode_desired(&state)?, &context)
    }
}

impl<T: ResourceType> module::recovery::Guest for Adapter<T> {
    fn recover_interrupted(
        state: String,
        operation: InterruptedOperation,
        context: Context,
    ) -> NodeResult<()> {
        check_keys(&context.more)?;
        T::recover(&decode_desired(&state)?, &operation, &context)
    }
}

/// Work that `check` found necessary. The component keeps it until the host drops it.
pub struct HeldWork {
    steps: Box<dyn Steps>,
    is_applied: Cell<bool>,
}

/// The work of any type.
trait Steps {
    fn apply(&self, context: &Context) -> NodeResult<Outcome>;

    /// Returns `None` unless `apply` has succeeded.
    fn verify(&self, context: &Context) -> Option<NodeResult<Verification>>;
}

struct StepsOf<T: ResourceType> {
    desired: T::Desired,
    work: T::Work,
    applied: OnceCell<T::Applied>,
}

impl<T: ResourceType> Steps for StepsOf<T> {
    fn apply(&self, context: &Context) -> NodeResult<Outcome> {
        let (outcome, applied) = T::apply(&self.desired, &self.work, context)?;
        // The cell is empty, because the work is applied only once.
        let _ = self.applied.set(applied);
        Ok(outcome)
    }

    fn verify(&self, context: &Context) -> Option<NodeResult<Verification>> {
        Some(T::verify(&self.desired, &self.work, self.applied.get()?, context))
    }
}

impl lifecycle::GuestWork for HeldWork {
    fn apply(&self, context: Context) -> NodeResult<Outcome> {
        check_keys(&context.more)?;
        if self.is_applied.replace(true) {
            return Err(unchanged(Diagnostic::new(
                "the host called `apply` twice for the same work",
            )));
        }
        self.steps.apply(&context)
    }

    fn verify(&self, context: Context) -> NodeResult<lifecycle::Verification> {
        check_keys(&context.more)?;
        let Some(verification) = self.steps.verify(&context) else {
            return Err(unchanged(Diagnostic::new(
                "the host called `verify` for work that was not applied",
            )));
        };
        Ok(match verification? {
            Verification::Converged(observed) => {
                lifecycle::Verification::Converged(encode_optional(observed.as_ref())?)
            }
            Verification::NotConverged(changes) => {
                lifecycle::Verification::NotConverged(sort_by_attribute(changes))
            }
        })
    }
}
