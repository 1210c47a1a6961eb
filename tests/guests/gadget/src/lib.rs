//! A resource type that delegates its work on the node to a provider.

use std::time::Duration;

use runtime_sdk::{
    Action, Attribute, Capability, Change, Compiled, Context, Definition, DefinitionError,
    DefinitionResult, Diagnostic, Effect, Footprint, InterruptedOperation, NodeResult, Outcome,
    Parameters, Safety, Semantics, StateType, TestedState, Value, selected_provider,
};
use serde::{Deserialize, Serialize};

pub struct Gadget;

/// The desired state, which providers read too.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Desired {
    /// Path where the provider stores the text.
    pub path: String,
    /// Text to store.
    pub text: String,
}

/// The state that a provider observes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Observation {
    /// The stored text, or `None` if there is none.
    pub text: Option<String>,
    /// Descriptions of other differences from the provider's options.
    pub more: Vec<String>,
}

fn path(parameters: &Parameters) -> DefinitionResult<String> {
    let path: String = parameters.required("path")?;
    if path.starts_with('/') {
        Ok(path)
    } else {
        Err(Diagnostic::at("path", "the path is not absolute").into())
    }
}

fn footprint(path: &str) -> Footprint {
    Footprint::empty().effect(Effect::write_path(path)).affects(path)
}

impl Definition for Gadget {
    const TYPE: &'static str = "gadget";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "Has a provider keep a text.";
    const HAS_PROVIDERS: bool = true;

    type Attributes = ();
    type Desired = Desired;

    fn attributes() -> Vec<Attribute> {
        vec![
            Attribute::string("path")
                .required()
                .identity()
                .exported()
                .doc("Where the provider may keep things."),
            Attribute::string("text").required().doc("What it is to keep."),
        ]
    }

    fn capabilities() -> Vec<Capability> {
        vec![
            Capability::new("files", "read", "/srv/*", "to let a provider compare the text"),
            Capability::new("files", "write", "/srv/*", "to let a provider store it"),
        ]
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(footprint(&path(parameters)?))
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        Ok(Compiled::new(Desired { path: path(parameters)?, text: parameters.required("text")? }))
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        if !desired.path.starts_with('/') {
            return Err(Diagnostic::at("path", "the path is not absolute").into());
        }
        Ok(Semantics::new(footprint(&desired.path), Duration::from_secs(60)))
    }

    fn resolve_export(attribute: &str, parameters: &Parameters) -> DefinitionResult<Value> {
        match attribute {
            "path" => Ok(path(parameters)?.into()),
            _ => Err(DefinitionError::Unsupported(format!("`{attribute}` is not exported"))),
        }
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        TestedState::new(desired)
    }
}

impl StateType for Gadget {
    type State = Observation;

    fn inspect(desired: &Desired, _context: &Context) -> NodeResult<Safety> {
        // The result is unused. The call tests that the provider is asked, and that it can read
        // only metadata.
        let _: Value = selected_provider::inspect(desired)?;
        Ok(Safety { claims: Vec::new(), affected_paths: Vec::new() })
    }

    fn read(desired: &Desired, _context: &Context) -> NodeResult<Observation> {
        selected_provider::read(desired)
    }

    fn expected_changes(desired: &Desired, state: &Observation) -> NodeResult<Vec<Change>> {
        let mut changes = Vec::new();
        if state.text.as_ref() != Some(&desired.text) {
            let before = state.text.clone().map(Value::from);
            changes.push(Change::new(
                "text",
                before,
                Some(desired.text.clone().into()),
                "it keeps another text",
            )?);
        }
        if !state.more.is_empty() {
            changes.push(Change::new("more", None, None, state.more.join(", "))?);
        }
        Ok(changes)
    }

    fn action(_desired: &Desired, state: &Observation) -> Action {
        if state.text.is_some() { Action::Update } else { Action::Create }
    }

    fn apply(desired: &Desired, state: &Observation, _context: &Context) -> NodeResult<Outcome> {
        selected_provider::apply(desired, state)
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        selected_provider::recover(desired, operation)
    }
}

runtime_sdk::export_resource_type!(Gadget);
