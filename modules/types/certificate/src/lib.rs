//! Resource type `certificate`: a TLS certificate with its private key, made by the node's
//! `openssl`.
//!
//! `openssl` only reads files and prints the result. The host writes it in one step, so a server
//! never finds half a certificate. The key stays the same when a certificate is renewed.
//! Unsupported on purpose: keys with a passphrase, and certificates from a public authority (ACME).

mod apply;

mod attributes;

mod desired;

mod name;

mod openssl;

mod state;

pub use desired::Desired;
use runtime_sdk::{
    Action, Capability, Change, Compiled, Context, Definition, DefinitionResult, Footprint,
    InterruptedOperation, NodeResult, Outcome, Output, Parameters, Presence, Prior, Rules,
    Semantics, StateType, TestedState, Value, json,
};
pub use state::State;
use text_files::owned_files;

pub struct Certificate;

runtime_sdk::export_resource_type!(Certificate);

impl Definition for Certificate {
    const TYPE: &'static str = "certificate";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str =
        "A TLS certificate with its private key, renewed before it expires.";

    type Attributes = attributes::Attributes;
    type Desired = Desired;

    fn outputs() -> Vec<Output> {
        attributes::outputs()
    }

    fn capabilities() -> Vec<Capability> {
        attributes::capabilities()
    }

    fn rules() -> Rules {
        // The type replaces certificates itself, so that a server always finds one.
        Rules::new().stable_id("fingerprint")
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        desired::footprint(parameters)
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        desired::compile(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        desired::validate(desired)
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        desired::test_view(desired)
    }
}

impl StateType for Certificate {
    type State = State;

    fn read(desired: &Desired, context: &Context) -> NodeResult<State> {
        state::read(desired, context.prior.as_ref())
    }

    fn read_recorded(prior: &Prior, _context: &Context) -> NodeResult<Option<Value>> {
        let recorded: Desired = json::parse_canonical(&prior.inputs)?;
        let created_key = state::recorded_outputs(prior)?["created_key"] == Value::Bool(true);
        Ok(state::read_certificate(&recorded.path, 0)?.map(|found| found.outputs(created_key)))
    }

    fn expected_changes(desired: &Desired, state: &State) -> NodeResult<Vec<Change>> {
        state::changes(desired, state)
    }

    fn action(desired: &Desired, state: &State) -> Action {
        match (desired.ensure, &state.certificate) {
            (Presence::Absent, _) => Action::Delete,
            (Presence::Present, None) => Action::Create,
            (Presence::Present, Some(_)) if state::needs_new_certificate(desired, state) => {
                Action::Replace
            }
            (Presence::Present, Some(_)) => Action::Update,
        }
    }

    fn current_outputs(_desired: &Desired, state: &State) -> NodeResult<Option<Value>> {
        Ok(state.certificate.as_ref().map(|found| found.outputs(state.created_key)))
    }

    fn apply(desired: &Desired, state: &State, _context: &Context) -> NodeResult<Outcome> {
        apply::apply(desired, state)
    }

    /// Both files are written in one step each. The next check finds a certificate that does not
    /// belong to its key.
    fn recover(
        desired: &Desired,
        operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        owned_files::recover([&desired.key, &desired.path], operation)
    }
}
