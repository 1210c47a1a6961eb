//! Resource type `group`: a group of users, or its absence.
//!
//! Omitted attributes keep their value on the node. Memberships are managed either here for the
//! whole group, or by the type `user` for each user, never by both. Unsupported on purpose: group
//! passwords and administrators, renaming, and changing the group of files after a change of the
//! id.

mod attributes;

mod desired;

mod order;

mod state;

mod apply;

pub use desired::Desired;
use runtime_sdk::{
    Action, Capability, Catalog, Change, Compiled, Conflict, Context, Definition, DefinitionResult,
    Edge, Footprint, InterruptedOperation, NodeResult, Outcome, Parameters, Presence, ResourceId,
    Semantics, StateType,
};
pub use state::State;

pub struct Group;

runtime_sdk::export_resource_type!(Group);

impl Definition for Group {
    const TYPE: &'static str = "group";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A group of users, or its absence.";

    type Attributes = attributes::Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        attributes::capabilities()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        Ok(desired::identity(parameters)?.footprint())
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        desired::compile(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired::validate(desired)
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        order::edges(id, catalog)
    }
}

impl StateType for Group {
    type State = State;

    fn conflicts(group: &[(ResourceId, Desired)], _context: &Context) -> NodeResult<Vec<Conflict>> {
        Ok(order::conflicts(group))
    }

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        let had_members = |last: Desired| {
            last.name == desired.name && last.members.is_some_and(|members| !members.is_empty())
        };
        if desired.members.is_none()
            && desired.ensure == Presence::Present
            && context.last_desired().is_some_and(had_members)
        {
            // Only `members` has the claim and the right to change memberships.
            let error = runtime_sdk::Diagnostic::at(
                "members",
                "without `members`, the users that it has listed would stay in the group",
            );
            return Err(runtime_sdk::node::unchanged(error.hint(
                "apply once with `members = []`; to keep them, run `runtime disown` for the group",
            )));
        }
        state::read(desired)
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        state::changes(desired, state)
    }

    fn action(desired: &Desired, state: &State) -> Action {
        match (desired.ensure, &state.group) {
            (Presence::Absent, _) => Action::Delete,
            (Presence::Present, None) => Action::Create,
            (Presence::Present, Some(_)) => Action::Update,
        }
    }

    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        apply::apply(desired, state)
    }

    /// The account tools change their files completely or not at all, so the resource can safely be
    /// checked and applied again.
    fn recover(
        _desired: &Desired,
        _operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        Ok(())
    }
}
