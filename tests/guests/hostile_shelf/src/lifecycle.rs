//! The half that accesses the node.

use runtime_sdk::bindings::runtime::host::results::{
    Diagnostic, EffectClass, Failure, InterruptedOperation, LifecycleError, Outcome,
};
use runtime_sdk::node;
use runtime_sdk::provider::ProviderContext;
use runtime_sdk::provider::bindings::exports::runtime::module::provider_lifecycle::Guest;

use crate::Shelf;
use crate::act::{self, MISLEADING};

impl Guest for Shelf {
    fn inspect(
        _desired: String,
        options: String,
        _context: ProviderContext,
    ) -> Result<String, LifecycleError> {
        state("inspect", &options)
    }

    fn read(
        _desired: String,
        options: String,
        _context: ProviderContext,
    ) -> Result<String, LifecycleError> {
        state("read", &options)
    }

    fn apply(
        _desired: String,
        options: String,
        _current: String,
        _context: ProviderContext,
    ) -> Result<Outcome, LifecycleError> {
        outcome("apply", &options)
    }

    fn refresh(
        _desired: String,
        options: String,
        _context: ProviderContext,
    ) -> Result<Outcome, LifecycleError> {
        outcome("refresh", &options)
    }

    fn perform(
        _action: String,
        _desired: String,
        options: String,
        _context: ProviderContext,
    ) -> Result<Outcome, LifecycleError> {
        outcome("perform", &options)
    }

    fn recover_interrupted(
        _desired: String,
        options: String,
        _operation: InterruptedOperation,
        _context: ProviderContext,
    ) -> Result<(), LifecycleError> {
        begin("recover-interrupted", &options).map(drop)
    }
}

fn begin(place: &str, options: &str) -> Result<Option<String>, LifecycleError> {
    let act = act::of_options(options, place);
    if act.as_deref() == Some("control-characters") {
        return Err(failed(MISLEADING.into()));
    }
    act::perform(act.as_deref()).map_err(|error| failed(node::explain(&error)))?;
    Ok(act)
}

fn failed(message: String) -> LifecycleError {
    let diagnostic = Diagnostic { attribute: None, message, hint: None };
    LifecycleError::Failed(Failure { effect_class: EffectClass::BeforeChange, diagnostic })
}

fn state(place: &str, options: &str) -> Result<String, LifecycleError> {
    let act = begin(place, options)?;
    Ok(act::text(act.as_deref(), "{}"))
}

fn outcome(place: &str, options: &str) -> Result<Outcome, LifecycleError> {
    let act = begin(place, options)?;
    let output = (act.as_deref() == Some("huge-string")).then(|| act::text(act.as_deref(), ""));
    Ok(Outcome { output, ..Outcome::changed() })
}
