//! Shares an instance between definition calls, because a new one costs more than most calls
//! (docs/design/sandbox.md).

use std::cell::Cell;

use super::stacks::is_on_large_stack;
use crate::error::DefinitionError;
use crate::resource_type::{Module, TypeSession};

thread_local! {
    /// Instance of the built-in module that this thread called last.
    static IDLE_SESSION: Cell<Option<TypeSession>> = const { Cell::new(None) };
}

/// Frees the slot of this thread's idle instance.
pub(super) fn drop_idle() {
    IDLE_SESSION.take();
}

/// A resource type, with one instance for several calls about one resource. The instance of a
/// built-in module then serves the next resource.
pub struct OneInstance<'m> {
    module: &'m Module,
    session: Cell<Option<TypeSession>>,
}

impl<'m> OneInstance<'m> {
    /// Maximum memory of an instance that serves another resource, in bytes. Its memory never
    /// shrinks, and counts against the limit of the next call.
    pub const MAX_IDLE_BYTES: usize = 2 << 20;

    pub fn new(module: &'m Module) -> Self {
        Self {
            module,
            session: Cell::new(
                IDLE_SESSION.take().filter(|idle| idle.component.is_clone_of(module)),
            ),
        }
    }

    /// Returns true if the next call uses an instance that exists already.
    pub fn has_instance(&mut self) -> bool {
        self.session.get_mut().is_some()
    }

    /// Returns the answer of `function`, which `run` calls.
    pub fn call<T>(
        &self,
        function: &'static str,
        run: impl FnOnce(&mut TypeSession) -> Result<T, DefinitionError>,
    ) -> Result<T, DefinitionError> {
        let mut session = self.session.take().map_or_else(|| self.module.session(function), Ok)?;
        let answer = run(&mut session);
        if !matches!(answer, Err(DefinitionError::Call(_))) {
            self.session.set(Some(session));
        }
        answer
    }
}

impl Drop for OneInstance<'_> {
    fn drop(&mut self) {
        let Some(mut session) = self.session.take() else { return };
        let state = session.state();
        let has_room = state.limiter.memory_used() <= Self::MAX_IDLE_BYTES;
        if self.module.is_builtin() && has_room && is_on_large_stack() {
            state.hide_inputs();
            IDLE_SESSION.set(Some(session));
        }
    }
}
