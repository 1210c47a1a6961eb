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
use wasmtime::Store;

pub use self::one_instance::OneInstance;
pub(crate) use self::peers::PeerQuery;
pub use self::peers::Peers;
pub use self::stacks::{map_on_large_stacks, on_large_stack};
pub(super) use self::state::{DefinitionState, is_identity};
use super::bindings::exports::runtime::module::definition::DefinitionError as WitError;
use super::component::{Component, ComponentWorld, ExportedInterface};
use super::error::{DefinitionError, Fault, GuestCallError};
use super::limits::HOSTCALL_BYTES;
use super::{clock, convert, fault};

/// Memory limit of a definition call, in bytes. It is fixed so that no result depends on the
/// machine.
pub const DEFINITION_MEMORY_BYTES: usize = 64 << 20;

/// An instance of a component for calls of definition functions. It is unusable after a call fails
/// with [`DefinitionError::Call`].
pub struct Session<K: ComponentWorld> {
    pub(super) component: Component<K>,
    pub(super) store: Store<DefinitionState>,
    pub(super) instance: wasmtime::component::Instance,
    pub(super) guest: <K::Definition as ExportedInterface>::Guest,
    /// Function that is being called.
    function: &'static str,
    started: Instant,
}

impl<K: ComponentWorld> Component<K> {
    /// Creates an instance whose first call is `function`. Errors name that function.
    pub fn session(&self, function: &'static str) -> Result<Session<K>, GuestCallError> {
        one_instance::drop_idle();
        let started = Instant::now();
        let mut store = Store::new(self.wasmtime(), DefinitionState::new());
        store.limiter(|state| &mut state.limiter);
        store.set_hostcall_fuel(HOSTCALL_BYTES);
        clock::limit_processor_time(&mut store, self.definition_deadline(), |data| {
            data.evaluation_time
        });
        match self.instantiate_definition(&mut store) {
            Ok((instance, guest)) => {
                Ok(Session { component: self.clone(), store, instance, guest, function, started })
            }
            Err(error) => Err(failure(self, function, &store, &error, started)),
        }
    }
}

fn failure<K: ComponentWorld>(
    component: &Component<K>,
    function: &'static str,
    store: &Store<DefinitionState>,
    error: &wasmtime::Error,
    started: Instant,
) -> GuestCallError {
    let exceeded = store.data().limiter.exceeded().cloned();
    let fault = fault::classify(error, exceeded, started, component.definition_deadline());
    component.call_error(function, fault)
}

impl<K: ComponentWorld> Session<K> {
    /// Starts a call with a new deadline.
    pub(super) fn begin(&mut self, function: &'static str) {
        self.store.data_mut().hide_inputs();
        self.function = function;
        self.started = Instant::now();
        let limit = self.component.definition_deadline();
        clock::limit_processor_time(&mut self.store, limit, |data| data.evaluation_time);
    }

    /// Asks the component to describe itself. The inner error says why the host cannot use the
    /// description.
    pub fn describe(&mut self) -> Result<Result<K::Description, String>, GuestCallError> {
        self.begin("describe");
        K::describe(self)
    }

    /// Converts the result of a function that returns no error.
    pub(super) fn returned<R>(&self, answer: wasmtime::Result<R>) -> Result<R, GuestCallError> {
        answer.map_err(|error| {
            failure(&self.component, self.function, &self.store, &error, self.started)
        })
    }

    /// Converts the result of a function that can return an error.
    pub(super) fn answer<R: Extensible>(
        &self,
        answer: wasmtime::Result<Result<R, WitError>>,
    ) -> Result<R, DefinitionError> {
        let answer = self.returned(answer)?;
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
