//! Shares an instance between definition calls, because a new one costs more than most calls (decision 0039).

use std::cell::Cell;

use super::stacks::is_on_large_stack;
use crate::builtins;
use crate::engine::error::DefinitionError;
use crate::engine::resource_type::{Module, TypeSession};

/// Maximum memory of an instance that serves another resource, in bytes. Its memory never shrinks, and
/// counts against the limit of the next call.
const MAX_IDLE_BYTES: usize = 2 << 20;

/// Number of calls after which an instance serves no other resource. Each call can leave a handle in the
/// store, and wasmtime limits their number.
const MAX_CALLS: usize = 1_000;

thread_local! {
    /// Instance of the built-in module that this thread called last.
    static IDLE: Cell<Option<TypeSession>> = const { Cell::new(None) };
}

/// Frees the slot of this thread's idle instance.
pub(super) fn drop_idle() {
    IDLE.take();
}

/// A resource type, with one instance for several calls about one resource. The instance of a built-in
/// module then serves the next resource.
pub struct OneInstance<'m> {
    module: &'m Module,
    session: Cell<Option<TypeSession>>,
}

impl<'m> OneInstance<'m> {
    pub fn new(module: &'m Module) -> Self {
        Self { module, session: Cell::new(IDLE.take().filter(|idle| idle.component.is(module))) }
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
        let state = session.store.data_mut();
        let is_builtin = builtins::with_digest(&self.module.digest()).is_some();
        let has_room = session.calls < MAX_CALLS && state.limiter.memory_used() <= MAX_IDLE_BYTES;
        if is_builtin && has_room && is_on_large_stack() {
            state.close_handles();
            IDLE.set(Some(session));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::engine::{Engine, EngineOptions, on_large_stack};

    /// Returns true if the instance serves the next resource after `calls` calls with an argument of `size` bytes.
    fn is_kept(component: &[u8], calls: usize, size: usize) -> bool {
        let module = Engine::new(EngineOptions::cached()).unwrap().load(component).unwrap();
        on_large_stack(|| {
            for _ in 0..calls {
                let answer = module.validate(&json!("x".repeat(size)));
                assert!(!matches!(answer, Err(DefinitionError::Call(_))), "{answer:?}");
            }
            OneInstance::new(&module).session.take().is_some()
        })
    }

    #[test]
    fn only_builtin_instances_with_room_are_kept() {
        let builtin = builtins::all().iter().find(|builtin| builtin.name == "file").unwrap().bytes;
        assert!(is_kept(builtin, MAX_CALLS - 1, 1));
        assert!(!is_kept(builtin, MAX_CALLS, 1));
        assert!(!is_kept(builtin, 1, MAX_IDLE_BYTES));
        assert!(!is_kept(testkit::guests::REFRESHABLE, 1, 1));
    }
}
