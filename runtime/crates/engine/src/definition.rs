//! Calls of definition functions, the pure half of a component. They can read only the declaration
//! and the catalog (I4).
//!
//! Calls nest: reading a parameter can evaluate an export of another resource, which is another
//! call. Run them on a thread made by [`on_large_stack`].

mod catalog_view;
mod one_instance;
mod peers;
mod stacks;
mod state;

use std::time::Instant;

use host_functions::contract::Extensible;
use serde_json::Value as Json;
use wasmtime::component::ComponentNamedList;

pub use self::one_instance::OneInstance;
pub(crate) use self::peers::PeerQuery;
pub use self::peers::Peers;
pub use self::stacks::{map_on_large_stacks, on_large_stack};
pub(super) use self::state::{DefinitionState, is_identity};
use super::bindings::exports::runtime::module::definition::DefinitionError as WitError;
use super::component::{Component, ComponentWorld};
use super::convert;
use super::error::{DefinitionError, Fault, GuestCallError};
use super::instance::GuestInstance;
use super::worker::TimeLimit;
use super::worker::protocol::{Export, Value};

/// Memory limit of a definition call, in bytes. It is fixed so that no result depends on the
/// machine.
pub const DEFINITION_MEMORY_BYTES: usize = 64 << 20;

/// An instance of a component for calls of definition functions. It is unusable after a call fails
/// with [`DefinitionError::Call`].
pub struct Session<K: ComponentWorld> {
    pub(super) component: Component<K>,
    guest: GuestInstance<DefinitionState>,
    /// Function that is being called.
    function: &'static str,
    started: Instant,
}

impl<K: ComponentWorld> Component<K> {
    /// Creates an instance whose first call is `function`. Errors name that function.
    pub fn session(&self, function: &'static str) -> Result<Session<K>, GuestCallError> {
        one_instance::drop_idle();
        let limit = TimeLimit::ProcessorTime(self.definition_deadline());
        let guest = GuestInstance::new(self.code(), DefinitionState::new(), limit);
        let mut session =
            Session { component: self.clone(), guest, function, started: Instant::now() };
        session.guest.instantiate().map_err(|error| session.failure(&error))?;
        Ok(session)
    }
}

impl<K: ComponentWorld> Session<K> {
    /// Starts a call with a new deadline.
    pub(super) fn begin(&mut self, function: &'static str) {
        self.state().hide_inputs();
        self.function = function;
        self.started = Instant::now();
        self.guest.set_time_limit(TimeLimit::ProcessorTime(self.component.definition_deadline()));
    }

    pub(super) fn state(&mut self) -> &mut DefinitionState {
        self.guest.state_mut()
    }

    /// Asks the component to describe itself. The inner error says why the host cannot use the
    /// description.
    pub fn describe(&mut self) -> Result<Result<K::Description, String>, GuestCallError> {
        self.begin("describe");
        K::describe(self)
    }

    /// Calls a function, and returns its result unchecked.
    pub(super) fn call<P: Value + ComponentNamedList, R: Value>(
        &mut self,
        export: Export<P, R>,
        arguments: P,
    ) -> Result<R, GuestCallError> {
        self.guest.call(export, arguments).map_err(|error| self.failure(&error))
    }

    fn failure(&mut self, error: &wasmtime::Error) -> GuestCallError {
        let fault = self.guest.classify(error, self.started, self.component.definition_deadline());
        self.component.call_error(self.function, fault)
    }

    /// Calls a function that can return an error.
    pub(super) fn ask<P: Value + ComponentNamedList, R: Value + Extensible>(
        &mut self,
        export: Export<P, Result<R, WitError>>,
        arguments: P,
    ) -> Result<R, DefinitionError> {
        let answer = self.call(export, arguments)?;
        let type_name = self.component.type_name();
        let answer = answer.map_err(|error| convert::definition_error(type_name, error))?;
        answer.check_keys().map_err(DefinitionError::Other)?;
        Ok(answer)
    }

    /// Converts an argument to canonical JSON.
    pub(super) fn argument(&self, json: &Json) -> Result<String, GuestCallError> {
        convert::canonical(json).map_err(|message| self.broken(message))
    }

    /// Converts a failed check of an answer to the error for a broken contract.
    pub(super) fn checked<T>(&self, converted: Result<T, String>) -> Result<T, DefinitionError> {
        converted.map_err(|message| self.broken(message).into())
    }

    pub(super) fn broken(&self, message: String) -> GuestCallError {
        self.component.call_error(self.function, Fault::ContractViolation { message })
    }
}
