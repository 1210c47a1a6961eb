//! Resource type `file`: a file, a directory or a symbolic link at a path, or its absence.
//!
//! Omitted attributes keep their value on the node. The module names file contents by digest, and
//! the host fetches, hashes and writes them. Only `reader` reads the content of well-known files.
//! Unsupported on purpose: recursion into directories, templates (the manifest language has them),
//! access control lists and extended attributes.

mod attributes;
mod discover;

mod source;

mod compile;

mod order;

mod desired;

mod links;

mod validate;

mod concrete;
mod state;

mod compare;

mod write;

mod apply;

mod planned;

mod reader;

#[cfg(test)]
mod testing;

pub use desired::{Desired, Ensure};
pub use links::Links;
pub use runtime_sdk::Mode;
use runtime_sdk::{
    Action, AssetRef, Capability, Catalog, Change, Compiled, Context, Definition, DefinitionResult,
    Edge, Footprint, InterruptedOperation, NodeResult, Outcome, Parameters, PlannedObject,
    ResourceId, Semantics, StateType, TestedState, Validation,
};
pub use state::State;
pub use write::Write;

pub struct File;

runtime_sdk::export_resource_type!(File);

impl Definition for File {
    const TYPE: &'static str = "file";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str =
        "A file, a directory or a symbolic link at a path, or its absence.";

    type Attributes = attributes::Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        attributes::capabilities()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(compile::identity(parameters)?.footprint())
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        compile::compile(parameters)
    }

    fn assign_asset(desired: &mut Desired, slot: &str, asset: AssetRef) -> DefinitionResult<()> {
        compile::assign_asset(desired, slot, asset)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        validate::validate(desired)
    }

    fn absent_state(recorded: Desired, _: &[String]) -> DefinitionResult<Desired> {
        runtime_sdk::Access::require_deletable(&recorded.path)?;
        Err(runtime_sdk::DefinitionError::Unsupported("the path is enough".to_owned()))
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        compile::test_view(desired)
    }

    fn relationships(
        id: &ResourceId,
        desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        order::edges(id, desired, catalog)
    }
}

/// State of the path, with the answers of the program that reads it.
#[derive(Debug, serde::Serialize)]
#[serde(transparent)]
pub struct CheckedState {
    state: State,
    #[serde(skip)]
    answers: reader::ReaderAnswers,
    /// The desired state, as [`concrete::resolve`] has completed it.
    #[serde(skip)]
    desired: Desired,
}

impl StateType for File {
    type State = CheckedState;

    fn read(declared: &Desired, context: &Context) -> NodeResult<CheckedState> {
        let concrete = concrete::resolve(declared)?;
        let lacks_source = concrete.is_none();
        let mut desired = concrete.unwrap_or_else(|| declared.clone());
        if context.precedes_removal() {
            concrete::use_recorded_content(&mut desired, context);
        }
        let state = state::read(&desired)?;
        concrete::drop_inherited_set_id(&mut desired, &state);
        let is_managed = state.object.is_some() || !desired.if_exists;
        let mut answers =
            if is_managed { reader::query(&desired)? } else { reader::ReaderAnswers::default() };
        if lacks_source && is_managed {
            let reason = format!("`{}` does not exist", declared.copied_path().unwrap_or_default());
            // This file may be the last copy.
            if context.precedes_removal() && state.object.is_some() {
                return Err(runtime_sdk::node::unchanged(runtime_sdk::Diagnostic::new(reason)));
            }
            answers.overridden = Some(reason);
        }
        Ok(CheckedState { state, answers, desired })
    }

    fn expected_changes(
        _: &Desired,
        CheckedState { state, answers, desired }: &CheckedState,
    ) -> NodeResult<Vec<Change>> {
        match &answers.overridden {
            Some(reason) => Ok(vec![Change::new("content", None, None, reason.as_str())?]),
            None => compare::changes(desired, state),
        }
    }

    fn obstacle(_desired: &Desired, checked: &CheckedState) -> Option<String> {
        checked.answers.overridden.clone()
    }

    fn action(desired: &Desired, checked: &CheckedState) -> Action {
        compare::action(desired, &checked.state)
    }

    fn planned(_: &Desired, checked: &CheckedState) -> Vec<PlannedObject> {
        planned::objects(&checked.desired, &checked.state)
    }

    fn validation(desired: &Desired, checked: &CheckedState) -> Option<Validation> {
        planned::validation(desired).or_else(|| checked.answers.validation.clone())
    }

    fn apply(_: &Desired, checked: &CheckedState, _context: &Context) -> NodeResult<Outcome> {
        apply::apply(&checked.desired, &checked.state)
    }

    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        apply::recover(desired, operation)
    }
}
