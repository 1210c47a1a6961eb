//! Resource type `user`: a user account, or its absence.
//!
//! Omitted attributes keep their value on the node. A password is always a hash, which the host
//! compares and sets: it never enters this module. Unsupported on purpose: renaming, moving a home
//! directory, SSH keys (use `ssh_key`), and subordinate ids.

mod ages;
mod discover;

mod apply;

mod attributes;

mod compare;

mod compile;

mod desired;

mod disable;

mod expiry;

mod hash;

mod home;

mod order;

mod primary;

mod state;

mod validate;

#[cfg(test)]
mod testing;

pub use desired::Desired;
use runtime_sdk::{
    Action, AssetRef, Capability, Catalog, Change, Compiled, Conflict, Context, Definition,
    DefinitionResult, Edge, Footprint, InterruptedOperation, NodeResult, Outcome, Parameters,
    Presence, ResourceId, Safety, Semantics, StateType, TestedState, log,
};
pub use state::State;

pub struct User;

runtime_sdk::export_resource_type!(User);

impl Definition for User {
    const TYPE: &'static str = "user";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A user account, or its absence.";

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

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        compile::test_view(desired)
    }

    fn relationships(
        id: &ResourceId,
        _desired: Option<&Desired>,
        catalog: &Catalog,
    ) -> DefinitionResult<Vec<Edge>> {
        order::edges(id, catalog)
    }
}

impl StateType for User {
    type State = State;

    fn inspect(desired: &Desired, _context: &Context) -> NodeResult<Safety> {
        state::safety(desired)
    }

    fn conflicts(group: &[(ResourceId, Desired)], _context: &Context) -> NodeResult<Vec<Conflict>> {
        let mut conflicts = state::conflicts(group)?;
        // A conflict stops the run before it takes the keys or the sudo rule of such a user.
        for (id, desired) in group {
            conflicts.extend(
                disable::refusal(desired)?
                    .map(|message| Conflict { resources: vec![id.clone()], message }),
            );
        }
        Ok(conflicts)
    }

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        let state = State {
            dropped_groups: state::dropped_groups(desired, context),
            ..state::read(desired)?
        };
        if let Some((user, home)) = state.user.as_ref().zip(desired.home.as_ref())
            && user.home != home.0
            && desired.ensure == Presence::Present
        {
            log::warning(&format!(
                "the files in `{}` are not moved, so the SSH keys there stop working; move them to `{}`",
                user.home, home.0
            ));
        }
        if desired.is_disabled() && state.user.is_none() && context.prior.is_none() {
            log::warning(&format!(
                "there is no account `{}` to disable; if that person had an account here, correct the name",
                desired.name.0
            ));
        }
        let had_password = context
            .last_desired::<Desired>()
            .is_some_and(|last| last.name == desired.name && last.password_hash.is_some());
        let is_open = desired.ensure == Presence::Present
            && desired.locked != Some(true)
            && !desired.is_disabled();
        if had_password && desired.password_hash.is_none() && is_open {
            log::warning(
                "the password is no longer declared, but still works; `locked = true` ends it",
            );
        }
        if state::is_shut_out(desired, &state) {
            log::warning(
                "the account is locked and has expired, as after a removal that has kept it; to let the user \
                 log in, set `expires = \"never\"`, and for a password also `locked = false`",
            );
        }
        Ok(state)
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        if desired.is_disabled() && state.user.is_none() {
            return Ok(Vec::new());
        }
        let desired = &disable::expand(desired, state);
        let mut changes = compare::changes(desired, state)?;
        if desired.is_disabled() {
            changes.extend(disable::remaining_access(&desired.name.0)?);
        }
        if let Some(warning) = compare::remaining_groups_warning(desired, state.user.as_ref()) {
            log::warning(&warning);
        }
        Ok(changes)
    }

    fn action(desired: &Desired, state: &State) -> Action {
        match (desired.ensure, &state.user) {
            (Presence::Absent, _) => Action::Delete,
            (Presence::Present, None) => Action::Create,
            (Presence::Present, Some(_)) => Action::Update,
        }
    }

    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        apply::apply(desired, state)
    }

    /// Cleans up after an interrupted operation. The account tools change their files completely or
    /// not at all, and a home directory is created by one rename. So the resource can safely be
    /// checked and applied again.
    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        home::recover(desired, operation)
    }
}
