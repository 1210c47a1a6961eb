//! Resource type `exec`: runs a command only when it is needed.
//!
//! Each declaration says when its command runs: by a guard (`creates`, `unless`, `only_if`), by
//! `refresh_only` or by `always`. An apply runs the guards on the node, and a plan runs them in the
//! sandbox. Unsupported on purpose: a search path for the program, and an implicit
//! shell.

mod attributes;

mod compile;

mod desired;

mod effect;

mod guard;

mod program;

mod umask;
mod undo;

mod validate;

mod word;

mod work;

pub use desired::Desired;
use runtime_sdk::{
    Capability, CheckResult, Compiled, Context, Definition, DefinitionResult, Footprint,
    InterruptedOperation, NodeResult, Outcome, Output, Parameters, Presence, ResourceType,
    Semantics, TestedState, Verification,
};

pub struct Exec;

runtime_sdk::export_resource_type!(Exec);

impl Definition for Exec {
    const TYPE: &'static str = "exec";
    const SCHEMA_VERSION: u32 = 1;
    const SUMMARY: &'static str = "A command that runs only when it is needed.";

    type Attributes = attributes::Attributes;
    type Desired = Desired;

    fn capabilities() -> Vec<Capability> {
        attributes::capabilities()
    }

    fn outputs() -> Vec<Output> {
        attributes::outputs()
    }

    fn footprint(parameters: &Parameters) -> DefinitionResult<Footprint> {
        compile::footprint(parameters)
    }

    fn compile(parameters: &Parameters) -> DefinitionResult<Compiled<Desired>> {
        compile::compile(parameters)
    }

    fn validate(desired: &Desired) -> DefinitionResult<Semantics> {
        validate::validate(desired)
    }

    fn absent_state(recorded: Desired, lost_secrets: &[String]) -> DefinitionResult<Desired> {
        undo::absent_state(recorded, lost_secrets)
    }

    fn test_view(desired: &Desired) -> DefinitionResult<TestedState> {
        compile::test_view(desired)
    }
}

impl ResourceType for Exec {
    type Work = work::Work;
    type Applied = work::Applied;

    fn check(desired: &Desired, context: &Context) -> NodeResult<CheckResult<work::Work>> {
        match desired.ensure {
            Presence::Present => work::check(desired, context.follows_failure),
            Presence::Absent => undo::check(desired, context.prior.as_ref()),
        }
    }

    fn apply(
        desired: &Desired,
        work: &work::Work,
        _context: &Context,
    ) -> NodeResult<(Outcome, work::Applied)> {
        work::apply(&undo::effective_state(desired), work)
    }

    fn verify(
        desired: &Desired,
        _work: &work::Work,
        applied: &work::Applied,
        _context: &Context,
    ) -> NodeResult<Verification> {
        match desired.ensure {
            Presence::Present => work::verify(desired, applied),
            Presence::Absent => undo::verify(desired, applied),
        }
    }

    fn refresh(desired: &Desired, _context: &Context) -> NodeResult<Outcome> {
        work::refresh(desired)
    }

    fn recover(
        desired: &Desired,
        _operation: &InterruptedOperation,
        _context: &Context,
    ) -> NodeResult<()> {
        work::recover(&undo::effective_state(desired))
    }
}
