//! A resource type that follows the contract, except for one flaw that a test selects in its
//! bytes. README.md describes how.
//!
//! `thing` contains the flaws that a module with the SDK can have. This file contains the other
//! flaws, which the SDK prevents.

mod behaviour;

mod clock;

mod thing;

use std::hint::black_box;
use std::sync::atomic::{AtomicUsize, Ordering};

use behaviour::{Flaw, count, has};
use runtime_sdk::bindings::exports::runtime::module;
use runtime_sdk::bindings::exports::runtime::module::{definition, lifecycle};
use runtime_sdk::bindings::runtime::module::{catalog_view, parameters};
use runtime_sdk::{
    Adapter, AssetRef, Context, DefinitionError, DefinitionResult, Edge, EdgeReason, Footprint,
    HeldWork, InterruptedOperation, NodeResult, Outcome, Prior, RecordedState, ResourceId, Safety,
    Semantics, TestedState, Value, json,
};
pub use thing::{Desired, Ensure, Thing};

pub struct Broken;

runtime_sdk::export_component!(Broken);

type HonestAdapter = Adapter<Thing>;

impl definition::Guest for Broken {
    fn describe() -> definition::Description {
        assert!(!has(Flaw::DescribeTraps), "the flaw: `describe` traps");
        let mut description = <HonestAdapter as definition::Guest>::describe();
        if has(Flaw::DescribeCounts) {
            description.summary = format!("A thing that was described {} times.", count());
        }
        if has(Flaw::DescribeSilent) {
            description.attributes[0].doc.clear();
        }
        if has(Flaw::DescribeDefault) {
            description.attributes[2].default_json = Some("7".into());
        }
        if has(Flaw::AskUnknown) {
            description.capabilities[0].action = "execute".into();
        }
        description
    }

    fn identity(id: ResourceId) -> DefinitionResult<Footprint> {
        let mut footprint = <HonestAdapter as definition::Guest>::identity(id)?;
        if has(Flaw::IdentityDiffers) {
            footprint.affected_paths.push(b"/srv/other".to_vec());
        }
        Ok(footprint)
    }

    fn compile(id: ResourceId) -> DefinitionResult<definition::Compiled> {
        if has(Flaw::CompileClock) {
            black_box(clock::now());
        }
        if has(Flaw::CompileReadsUnknown) {
            let _ = parameters::read("colour");
        }
        if has(Flaw::CompileSpins) {
            spin();
        }
        if has(Flaw::CompileAllocates) {
            allocate();
        }
        let mut compiled = <HonestAdapter as definition::Guest>::compile(id)?;
        if has(Flaw::CompileBroken) {
            compiled.desired.pop();
        }
        // These two flaws are invisible if each call has a new instance, as in a normal run.
        let earlier = if has(Flaw::CompileCounts) { count() } else { 0 };
        if earlier > 0 {
            compiled.desired = with_note(&compiled.desired, earlier.into())?;
        }
        if has(Flaw::CompileLooksBack)
            && let Some(before) = before(&compiled.desired)
        {
            compiled.desired = with_note(&compiled.desired, before.into())?;
        }
        Ok(compiled)
    }

    fn validate(desired: String) -> DefinitionResult<Semantics> {
        let desired = if has(Flaw::ValidateUnknown) || has(Flaw::ValidateTypes) {
            forgiven(&desired)?
        } else {
            desired
        };
        let mut semantics = <HonestAdapter as definition::Guest>::validate(desired)?;
        if has(Flaw::ValidateNoTime) {
            semantics.timeout_ms = 0;
        }
        if has(Flaw::ValidateCounts) {
            semantics.timeout_ms += u64::from(count());
        }
        Ok(semantics)
    }
}

/// Returns the state with another note.
fn with_note(desired: &str, note: Value) -> DefinitionResult<String> {
    let mut desired: Value = json::parse(desired)?;
    desired["note"] = note;
    Ok(json::canonical(&desired)?)
}

/// Returns the length of the state that this instance compiled before, if it differs.
fn before(desired: &str) -> Option<usize> {
    static LAST: AtomicUsize = AtomicUsize::new(0);
    let last = LAST.swap(desired.len(), Ordering::Relaxed);
    Some(last).filter(|last| *last != 0 && *last != desired.len())
}

/// Removes parts that `validate` should reject: unknown fields, or a size of another type.
fn forgiven(desired: &str) -> DefinitionResult<String> {
    let mut desired: Value = json::parse(desired)?;
    if let Some(fields) = desired.as_object_mut() {
        if has(Flaw::ValidateUnknown) {
            fields.retain(|name, _| {
                ["path", "ensure", "mode", "size", "note", "key", "text"].contains(&name.as_str())
            });
        }
        if has(Flaw::ValidateTypes) && fields.get("size").is_some_and(|size| !size.is_number()) {
            fields.remove("size");
        }
    }
    Ok(json::canonical(&desired)?)
}

fn spin() -> ! {
    let mut count = 0_u64;
    loop {
        count = black_box(count.wrapping_add(1));
    }
}

/// Writes to each page, so that the memory is really allocated.
fn allocate() -> ! {
    let mut allocations: Vec<Vec<u8>> = Vec::new();
    loop {
        allocations.push(vec![1; 1 << 20]);
        black_box(&allocations);
    }
}

impl lifecycle::Guest for Broken {
    type Work = HeldWork;

    fn check(desired: String, context: Context) -> NodeResult<lifecycle::CheckResult> {
        <HonestAdapter as lifecycle::Guest>::check(desired, context)
    }
}

impl module::content::Guest for Broken {
    fn assign_asset(desired: String, slot: String, asset: AssetRef) -> DefinitionResult<String> {
        <HonestAdapter as module::content::Guest>::assign_asset(desired, slot, asset)
    }
}

impl module::orders::Guest for Broken {
    fn relationships(id: ResourceId, desired: Option<String>) -> DefinitionResult<Vec<Edge>> {
        let mut edges =
            <HonestAdapter as module::orders::Guest>::relationships(id.clone(), desired)?;
        let others: Vec<ResourceId> = catalog_view::all()
            .into_iter()
            .map(|peer| peer.id)
            .filter(|other| *other != id)
            .collect();
        let order = EdgeReason::Order("because of the flaw".into());
        if has(Flaw::EdgeOthers)
            && let [first, second, ..] = others.as_slice()
        {
            edges.push(Edge {
                prerequisite: first.clone(),
                dependent: second.clone(),
                reason: order.clone(),
                way_out: None,
            });
        }
        if has(Flaw::EdgeUnknown) {
            let nobody = ResourceId { type_name: id.type_name.clone(), name: "nobody".into() };
            edges.push(Edge {
                prerequisite: nobody,
                dependent: id.clone(),
                reason: order,
                way_out: None,
            });
        }
        if has(Flaw::EdgeAction)
            && let [first, ..] = others.as_slice()
        {
            edges.push(Edge {
                prerequisite: first.clone(),
                dependent: id,
                reason: EdgeReason::Action("reload".into()),
                way_out: None,
            });
        }
        Ok(edges)
    }
}

impl module::exports::Guest for Broken {
    fn resolve_export(id: ResourceId, attribute: String) -> DefinitionResult<String> {
        <HonestAdapter as module::exports::Guest>::resolve_export(id, attribute)
    }
}

impl module::test_view::Guest for Broken {
    fn test_view(desired: String) -> DefinitionResult<TestedState> {
        <HonestAdapter as module::test_view::Guest>::test_view(desired)
    }
}

impl module::removal::Guest for Broken {
    fn absent_state(_: String, _: Vec<String>) -> DefinitionResult<String> {
        Err(DefinitionError::Unsupported("the host derives the state".into()))
    }
}

impl module::records::Guest for Broken {
    fn migrate(from_version: u32, recorded: RecordedState) -> DefinitionResult<RecordedState> {
        if from_version == 1 || has(Flaw::MigrateAny) {
            return Ok(recorded);
        }
        Err(DefinitionError::Unsupported("there is no such version".into()))
    }

    fn equal(attribute: String, left: String, right: String) -> DefinitionResult<bool> {
        if has(Flaw::EqualAny) {
            return Ok(left == right);
        }
        <HonestAdapter as module::records::Guest>::equal(attribute, left, right)
    }

    fn must_replace(attribute: String, prior: String, desired: String) -> DefinitionResult<bool> {
        <HonestAdapter as module::records::Guest>::must_replace(attribute, prior, desired)
    }

    fn must_replace_on_drift(
        output: String,
        recorded: String,
        observed: String,
    ) -> DefinitionResult<bool> {
        <HonestAdapter as module::records::Guest>::must_replace_on_drift(output, recorded, observed)
    }

    fn read(prior: Prior, context: Context) -> NodeResult<Option<String>> {
        <HonestAdapter as module::records::Guest>::read(prior, context)
    }
}

impl module::safety::Guest for Broken {
    fn capabilities() -> Vec<String> {
        <HonestAdapter as module::safety::Guest>::capabilities()
    }

    fn inspect_safety(desired: String, context: Context) -> NodeResult<Safety> {
        <HonestAdapter as module::safety::Guest>::inspect_safety(desired, context)
    }

    fn composition_conflicts(
        group: Vec<module::safety::Declared>,
        context: Context,
    ) -> NodeResult<Vec<module::safety::Conflict>> {
        <HonestAdapter as module::safety::Guest>::composition_conflicts(group, context)
    }
}

impl module::actions::Guest for Broken {
    fn perform(action: String, desired: String, context: Context) -> NodeResult<Outcome> {
        <HonestAdapter as module::actions::Guest>::perform(action, desired, context)
    }
}

impl module::refresh::Guest for Broken {
    fn refresh(desired: String, context: Context) -> NodeResult<Outcome> {
        <HonestAdapter as module::refresh::Guest>::refresh(desired, context)
    }
}

impl module::recovery::Guest for Broken {
    fn recover_interrupted(
        desired: String,
        operation: InterruptedOperation,
        context: Context,
    ) -> NodeResult<()> {
        <HonestAdapter as module::recovery::Guest>::recover_interrupted(desired, operation, context)
    }
}
